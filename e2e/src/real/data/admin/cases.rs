//! Fixed sequences, each of which has cost a copy, a write or the service.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::{
    Administrator, Report,
    faults::Fault,
    release::{Release, false_condition, ready_pods},
    rules::FAILOVER_WITHIN,
    shape::{Shape, Storage},
    steps::{Sequel, Step},
};
use crate::{
    condition::{await_condition, hold_condition},
    real::{RealFleet, data::HOME},
};

/// A fenced Deployment with a claim, whose follower belongs to another owner.
const GUEST: Shape = Shape {
    storage: Storage::Claim,
    has_cron_job: false,
    has_hook: false,
    has_budget: false,
    lacks_cluster_dns: false,
    has_made_secret: false,
    has_limits: false,
    is_fenced: true,
    is_guest: true,
};

pub(super) const OWN: Shape = Shape {
    is_guest: false,
    ..GUEST
};

const fn stateful_set(deletes: bool) -> Storage {
    Storage::Templates {
        deletes_when_scaled: deletes,
        deletes_when_deleted: deletes,
    }
}

/// The name and the shape of each release, and its steps.
const CASES: [(&str, Shape, &[Step]); 7] = [
    (
        "gone",
        GUEST,
        &[
            Step::DeleteNamespace(Sequel::Restore),
            Step::Uninstall(Sequel::InstallAnew),
        ],
    ),
    (
        "slips",
        Shape {
            lacks_cluster_dns: true,
            ..GUEST
        },
        &[
            Step::DeleteSetting("secret/login"),
            Step::DeleteLabel,
            Step::Enlarge,
            Step::DeleteClaim,
            Step::Leave { orphans: false },
        ],
    ),
    (
        "shrink",
        Shape {
            storage: stateful_set(false),
            ..GUEST
        },
        &[
            Step::Scale(1),
            Step::Promote,
            Step::Scale(2),
            Step::Rewind,
            Step::Scale(3),
        ],
    ),
    (
        "store",
        Shape {
            storage: stateful_set(true),
            ..OWN
        },
        &[
            Step::Promote,
            Step::TakeOver,
            Step::Promote,
            Step::Promote,
            Step::Leave { orphans: false },
            Step::Scale(1),
            Step::Scale(2),
            Step::Scale(0),
        ],
    ),
    (
        "made",
        Shape {
            has_made_secret: true,
            ..OWN
        },
        &[
            Step::Promote,
            Step::DeleteNamespace(Sequel::Restore),
            Step::Reinstall,
            Step::TogglePin,
            Step::Promote,
        ],
    ),
    (
        "grow",
        Shape {
            storage: stateful_set(false),
            is_fenced: false,
            ..OWN
        },
        &[
            Step::Reinstall,
            Step::Reinstall,
            Step::Scale(3),
            Step::Scale(1),
            Step::TakeOver,
            Step::Scale(2),
        ],
    ),
    (
        "plain",
        Shape {
            storage: Storage::None,
            is_fenced: false,
            ..OWN
        },
        &[Step::DeleteNamespace(Sequel::Restore)],
    ),
];

/// Plays the mistakes, and then lets the source return from a backup and stay away for long.
pub async fn mistakes() -> Result<Report> {
    let mut admin = Box::pin(Administrator::start(None)).await?;
    for (name, shape, _) in CASES {
        admin.releases.push(Release::new(name.to_owned(), shape, 0));
    }
    let round = admin.work(async |release, fleet| {
        let case = CASES.iter().find(|(name, ..)| *name == release.name);
        let (.., steps) = case.context("it is no case")?;
        for step in [&Step::Install].into_iter().chain(*steps) {
            release.take_turn(fleet, &[*step]).await?;
        }
        Ok(())
    });
    Box::pin(round).await?;
    Box::pin(admin.endure(Fault::RestoredSource)).await?;
    Box::pin(admin.endure(Fault::LongOutage)).await?;
    admin.end().await
}

/// A new install replaces the password in a held source, and the administrator then deletes the
/// workload. The application has to return with the password of its data.
pub async fn deletion_after_a_new_install() -> Result<Report> {
    let mut admin = Box::pin(Administrator::start(None)).await?;
    for (name, shape) in [("own", OWN), ("guest", GUEST)] {
        admin.releases.push(Release::new(name.to_owned(), shape, 0));
    }
    let round = admin.work(async |release, fleet| {
        release.take_turn(fleet, &[Step::Install]).await?;
        release.take_turn(fleet, &[Step::Promote]).await?;
        let hasty = [Step::Reinstall, Step::Leave { orphans: false }];
        release.take_turn(fleet, &hasty).await
    });
    Box::pin(round).await?;
    admin.end().await
}

/// A new install replaces the password, and the administrator promotes the follower before any
/// repair. The commands in the status have to protect the application again.
pub async fn promotion_after_a_new_install() -> Result<Report> {
    let mut admin = Box::pin(Administrator::start(None)).await?;
    let limited = Shape {
        storage: stateful_set(false),
        has_limits: true,
        is_fenced: false,
        ..OWN
    };
    for (name, shape) in [("own", OWN), ("guest", GUEST), ("limited", limited)] {
        admin.releases.push(Release::new(name.to_owned(), shape, 0));
    }
    let round = admin.work(async |release, fleet| {
        release.take_turn(fleet, &[Step::Install]).await?;
        release.write(fleet).await?;
        release.reinstall(fleet).await?;
        let promote = format!(
            "kubectl hanse promote {0}/{0} {1} --yes",
            release.name,
            release.follower()
        );
        release.run(fleet, release.source, &promote).await?;
        release.judge(fleet).await
    });
    Box::pin(round).await?;
    admin.end().await
}

/// A new install replaces the password in a new source, before that source's first capture. The
/// commands in the status have to bring the password of the data back.
pub async fn new_install_after_a_takeover() -> Result<Report> {
    let mut admin = Box::pin(Administrator::start(None)).await?;
    let unfenced = Shape {
        is_fenced: false,
        ..OWN
    };
    for (name, shape) in [("fenced", OWN), ("unfenced", unfenced)] {
        admin.releases.push(Release::new(name.to_owned(), shape, 0));
    }
    let round = admin.work(async |release, fleet| {
        release.take_turn(fleet, &[Step::Install]).await?;
        release.write(fleet).await?;
        release.take_over(fleet).await?;
        release.reinstall(fleet).await?;
        release.judge(fleet).await
    });
    Box::pin(round).await?;
    admin.end().await
}

/// A second `promote` arrives in the middle of a handover to the same member. Both commands have to
/// succeed, and no write may be lost.
pub async fn promotion_during_a_handover() -> Result<Report> {
    let mut admin = Box::pin(Administrator::start(None)).await?;
    for (name, shape) in [("own", OWN), ("guest", GUEST)] {
        admin.releases.push(Release::new(name.to_owned(), shape, 0));
    }
    let round = admin.work(async |release, fleet| {
        release.take_turn(fleet, &[Step::Install]).await?;
        release.write(fleet).await?;
        let (name, member) = (release.name.clone(), release.follower());
        let promote = format!("kubectl hanse promote {name}/{name} {member} --yes");
        let twice = format!(
            "{promote} & kubectl -n {name} wait fwl {name} --for=condition=Placed=false; {promote}; wait $!"
        );
        let output = release.run(fleet, release.source, &twice).await?;
        ensure!(!output.contains("may be lost"), "{output}");
        release.judge(fleet).await
    });
    Box::pin(round).await?;
    admin.end().await
}

/// A restore overwrites the password of a new install, and a later `helm rollback` brings that
/// password back. The application has to keep the password of its data, also if the administrator
/// deletes the workload at once, and also in a new source.
pub async fn rollback_to_a_new_install() -> Result<Report> {
    let mut admin = Box::pin(Administrator::start(None)).await?;
    for (name, shape) in [
        ("own", OWN),
        ("guest", GUEST),
        ("deleted", GUEST),
        ("moved", OWN),
    ] {
        admin.releases.push(Release::new(name.to_owned(), shape, 0));
    }
    let round = admin.work(async |release, fleet| {
        release.take_turn(fleet, &[Step::Install]).await?;
        release.take_turn(fleet, &[Step::Reinstall]).await?;
        if release.name == "moved" {
            release.take_turn(fleet, &[Step::TakeOver]).await?;
        }
        // A held source denies Helm.
        release.move_to_source(fleet).await?;
        release.take_turn(fleet, &[Step::Upgrade]).await?;
        let mut steps = vec![Step::Rollback];
        if release.name == "deleted" {
            steps.push(Step::Leave { orphans: false });
        }
        release.take_turn(fleet, &steps).await?;
        release.take_turn(fleet, &[Step::Promote]).await
    });
    Box::pin(round).await?;
    admin.end().await
}

/// Two releases get no fences: a disruption budget forbids one restart, and the other pods reach no
/// operator. Both run on in their source alone, also without operators, and can leave.
pub async fn missing_fences() -> Result<Report> {
    const REFUSE: &str = "PREROUTING -t raw -p tcp --dport 7444 -s 10.244.0.0/16 -j DROP";
    let mut admin = Box::pin(Administrator::start(None)).await?;
    admin.releases.push(Release::new(
        "budget".to_owned(),
        Shape {
            has_budget: true,
            ..GUEST
        },
        0,
    ));
    let install = admin.work(async |release, fleet| {
        release
            .install_without_fences(fleet, "PodDisruptionBudget")
            .await
    });
    Box::pin(install).await?;

    admin
        .releases
        .push(Release::new("denied".to_owned(), GUEST, 0));
    admin
        .fleet
        .machine(HOME)?
        .shell(&format!("iptables -I {REFUSE}"))
        .await?;
    let install = admin.work(async |release, fleet| match release.name.as_str() {
        "denied" => release.install_without_fences(fleet, "port 7444").await,
        _ => Ok(()),
    });
    Box::pin(install).await?;

    admin.remove_operators().await?;
    let check = admin.on_each(async |release, fleet| {
        let servers = release.all_servers(fleet, HOME, &release.name).await;
        servers.map(drop).context("Service")
    });
    Box::pin(check).await?;
    admin
        .fleet
        .machine(HOME)?
        .shell(&format!("iptables -D {REFUSE}"))
        .await?;
    admin.return_operators().await?;

    let leave = admin.work(async |release, fleet| {
        release.judge(fleet).await?;
        release
            .take_turn(fleet, &[Step::Leave { orphans: false }])
            .await
    });
    Box::pin(leave).await?;
    admin.end().await
}

impl Release {
    /// Federates the release, and waits until its copy is current and `Protected` names the
    /// `obstacle`. Its pod has to stay meanwhile.
    async fn install_without_fences(&mut self, fleet: &RealFleet, obstacle: &str) -> Result<()> {
        self.install(fleet).await?;
        let before = ready_pods(fleet, HOME, &self.name).await?;
        await_condition(
            "the status names the obstacle",
            FAILOVER_WITHIN,
            async || {
                let workload = self.workload(fleet).await?;
                let protected =
                    false_condition(&workload, "Protected").context("it is protected")?;
                ensure!(
                    protected["reason"] == "Unprepared" && protected.to_string().contains(obstacle),
                    "{protected}"
                );
                Ok(())
            },
        )
        .await?;
        hold_condition("the pod stays", Duration::from_secs(3), async || {
            let now = ready_pods(fleet, HOME, &self.name).await?;
            ensure!(now == before, "{before:?} became {now:?}");
            Ok(())
        })
        .await
    }
}
