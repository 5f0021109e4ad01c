//! Makes clusters a federation as their owners would: one member founds it and invites the others,
//! which join.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use futures::future::{join_all, try_join_all};
use hanse_crds::{Federation, FederationStatus, Lease, Member, Quorum, names};
use kube::Api;
use tokio::{process::Command, time::timeout};

use super::{Fleet, loopback};
use crate::{
    condition::await_condition,
    operator::{Entry, Operator, OperatorFlags},
    port::free_ports,
};

/// Ten times what joining takes, because another fleet may run on the machine.
pub(super) const SETTLES_WITHIN: Duration = Duration::from_mins(1);
/// A healthy API server on the loopback answers in milliseconds. A paused one does not answer.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// The most voters a federation has.
const MAX_VOTERS: usize = 7;

const OPERATOR_NAME: &str = "--operator-name=";
/// The Secret and the Lease that the operators of a member share, named as in the chart.
const SHARED_NAME: &str = "hanse-member";

/// The flags of an operator that is called `first` and shares its member with a standby.
#[must_use]
pub fn shared() -> Vec<String> {
    vec![
        format!("--shared-name={SHARED_NAME}"),
        format!("{OPERATOR_NAME}first"),
    ]
}

impl Fleet {
    /// Makes all members one federation, founded by the first, and waits for its quorum.
    pub async fn federate(&mut self) -> Result<()> {
        let members: Vec<_> = self.members().map(str::to_owned).collect();
        let (founder, others) = members.split_first().context("a fleet has a member")?;
        self.found(founder).await?;
        for (earlier, member) in others.iter().enumerate() {
            let owner = self.plan(member)?.owner.clone();
            // Only a member of the same owner may invite a further cluster of it. Any member may
            // invite a new owner.
            let mut inside = members.iter().take(earlier + 1);
            let of_owner =
                inside.find(|name| self.plan(name).is_ok_and(|plan| plan.owner == owner));
            let sponsor = of_owner.unwrap_or(founder).clone();
            let invitation = self.invite(&sponsor, &owner, &[]).await?;
            self.join(member, &invitation).await?;
            self.endorse(member).await?;
        }
        self.await_quorum().await
    }

    /// Has the voters endorse the owner of a newcomer, if its invitation was not enough.
    async fn endorse(&self, newcomer: &str) -> Result<()> {
        let owner = &self.plan(newcomer)?.owner;
        let status = await_condition(
            format!("{newcomer} knows the voters"),
            SETTLES_WITHIN,
            async || {
                let status = self.federation(newcomer).await?;
                ensure!(!status.voters.is_empty(), "it knows none");
                Ok(status)
            },
        )
        .await?;
        if status.requests.iter().any(|it| it.owner == *owner) {
            let endorse = ["endorse", owner];
            try_join_all(
                status
                    .voters
                    .iter()
                    .map(|voter| self.hanse(voter, &endorse)),
            )
            .await?;
        }
        Ok(())
    }

    /// Starts the operator of a member as the founder of a federation.
    pub async fn found(&mut self, member: &str) -> Result<()> {
        self.start_operator(member, &Entry::Found).await?;
        self.await_admission(member, member).await
    }

    /// Starts the operator of a member with an invitation and waits until it is admitted.
    pub async fn join(&mut self, member: &str, invitation: &str) -> Result<()> {
        self.start_operator(member, &Entry::Join(invitation.to_owned()))
            .await?;
        self.await_admission(member, member).await
    }

    /// Issues an invitation for an owner in a member, with `kubectl hanse invite` and further flags
    /// of it.
    pub async fn invite(&self, sponsor: &str, owner: &str, flags: &[&str]) -> Result<String> {
        let arguments = [&["invite", "--owner", owner], flags].concat();
        let stdout = self.hanse(sponsor, &arguments).await?;
        let invitation = stdout
            .split_whitespace()
            .find(|word| word.starts_with("hanse1."));
        invitation
            .map(str::to_owned)
            .with_context(|| format!("no invitation in {stdout:?}"))
    }

    /// Runs the kubectl plugin in a member and returns what it prints.
    pub async fn hanse(&self, member: &str, arguments: &[&str]) -> Result<String> {
        let output = self.cli(member, arguments)?.output().await?;
        ensure!(
            output.status.success(),
            "kubectl hanse {} ended with {}: {}",
            arguments.join(" "),
            output.status,
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// A command that runs the kubectl plugin in a member.
    pub fn cli(&self, member: &str, arguments: &[&str]) -> Result<Command> {
        let mut command = Command::new(self.release.binaries.cli());
        command
            .args(arguments)
            .env("KUBECONFIG", self.kubeconfig(member)?)
            .kill_on_drop(true);
        Ok(command)
    }

    /// Starts the operator of a member. Before that, installs the chart's CRDs and RBAC.
    pub async fn start_operator(&mut self, member: &str, entry: &Entry) -> Result<()> {
        self.install_chart(self.plan(member)?).await?;
        let flags = self.operator_flags(member)?;
        let (binary, testbed) = (
            self.release.binaries.operator().to_owned(),
            self.testbed.clone(),
        );
        let seat = self.seat_mut(member)?;
        let log = seat.cluster.logs().join("hanse-operator.log");
        seat.operator = Some(Operator::start(&binary, &testbed, flags, Some(entry), log)?);
        Ok(())
    }

    /// Starts a second operator of a member whose first one has the flags of [`shared`]. It ends
    /// with the returned value. It connects to other members directly, so a link that the test has
    /// broken cuts off the first one alone.
    pub async fn start_standby(&self, member: &str) -> Result<Operator> {
        let [admin] = free_ports().await?.map(loopback);
        let mut flags = self.operator_flags(member)?;
        flags.others.retain(|flag| !flag.starts_with(OPERATOR_NAME));
        flags.others.push(format!("{OPERATOR_NAME}standby"));
        let seat = self.seat(member)?;
        let flags = OperatorFlags {
            data_dir: seat.directory.join("hanse-standby"),
            peer_address: None,
            peer_via: Vec::new(),
            admin_listen: admin,
            ..flags
        };
        let log = seat.cluster.logs().join("hanse-operator-standby.log");
        let binary = self.release.binaries.operator();
        let standby = Operator::start(binary, &self.testbed, flags, None, log)?;
        Ok(standby)
    }

    /// Gives the operator of a member the pod that the chart would: `kubectl exec` in it runs the
    /// operator's program with its volume.
    pub async fn create_pod(&mut self, member: &str) -> Result<()> {
        let programs = self.release.binaries.operator().parent();
        let programs = programs.context("a program is in a folder")?.to_owned();
        let volume = self.operator_flags(member)?.data_dir;
        let cluster = &mut self.seat_mut(member)?.cluster;
        let variable = ("HANSE_DATA_DIR", volume.as_path());
        cluster.allow_exec(&programs, variable).await?;
        let pod = format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: hanse-0, namespace: {}}}, spec: {{containers: [{{name: operator, image: hanse}}]}}}}",
            names::DEFAULT_NAMESPACE
        );
        self.apply_yaml(member, &pod).await?;
        let ready = [
            "wait",
            "--for=condition=Ready",
            "pod/hanse-0",
            "--timeout=60s",
        ];
        let within = ["--namespace", names::DEFAULT_NAMESPACE];
        let wait = [&ready[..], &within].concat();
        self.kubectl(member, &wait).await.map(drop)
    }

    /// The Secret with the identity of a member whose operator has the flags of [`shared`], as
    /// `docs/operations/backups.md` saves it.
    pub async fn identity(&self, member: &str) -> Result<String> {
        let namespace = format!("--namespace={}", names::DEFAULT_NAMESPACE);
        let get = ["get", "secret", SHARED_NAME, "--output=yaml", &namespace];
        let secret = self.kubectl(member, &get).await?;
        let of_its_cluster = ["  uid:", "  resourceVersion:", "  creationTimestamp:"];
        let lines = secret.lines();
        let kept = lines.filter(|line| !of_its_cluster.iter().any(|it| line.starts_with(it)));
        Ok(kept.collect::<Vec<_>>().join("\n"))
    }

    /// Starts the operator of a killed member in another cluster, with nothing of the first one but
    /// this [`identity`](Self::identity).
    pub async fn move_operator(&mut self, member: &str, to: &str, identity: &str) -> Result<()> {
        self.install_chart(self.plan(to)?).await?;
        self.apply_yaml(to, identity).await?;
        let cluster = &self.seat(to)?.cluster;
        let kubeconfig = cluster.kubeconfig_through(cluster.api_port())?;
        let operator = self.operator(member)?;
        operator.lose_volume()?;
        operator.use_cluster(kubeconfig);
        operator.restart()?;
        Ok(())
    }

    fn operator_flags(&self, member: &str) -> Result<OperatorFlags> {
        let seat = self.seat(member)?;
        let kubeconfig = match &seat.api_link {
            Some(link) => seat.cluster.kubeconfig_through(link.address().port())?,
            None => seat.cluster.kubeconfig_through(seat.cluster.api_port())?,
        };
        let peer_via = self
            .links
            .dialled_by(member)
            .map(|(to, proxy)| Ok((self.seat(to)?.peer_address, proxy)))
            .collect::<Result<_>>()?;
        Ok(OperatorFlags {
            name: seat.plan.name.clone(),
            owner: seat.plan.owner.clone(),
            data_dir: seat.directory.join("hanse"),
            kubeconfig,
            peer_listen: seat.peer_address,
            peer_address: (!seat.plan.dials_out_only).then_some(seat.peer_address),
            peer_via,
            admin_listen: seat.admin_address,
            others: seat.plan.flags(),
        })
    }

    /// Waits until the cluster of `witness` shows `member` with a held lease.
    pub async fn await_admission(&mut self, witness: &str, member: &str) -> Result<()> {
        let members: Api<Member> = Api::all(self.client(witness)?);
        let operator = self.operator(member)?;
        let admitted = await_condition(
            format!("{member} is admitted"),
            SETTLES_WITHIN,
            async || {
                if let Err(ended) = operator.ensure_running() {
                    return Ok(Err(ended));
                }
                operator.ready().await?;
                let row = members.get(member).await?;
                let lease = row.status.and_then(|status| status.lease);
                ensure!(lease == Some(Lease::Held), "its lease is {lease:?}");
                Ok(Ok(()))
            },
        );
        Ok(admitted.await??)
    }

    /// Waits until every member reports the same leader and the expected number of voters.
    pub async fn await_quorum(&self) -> Result<()> {
        let expected = self.expected_voters();
        await_condition(
            format!("{expected} voters agree on a leader"),
            SETTLES_WITHIN,
            async || {
                let mut leaders = BTreeSet::new();
                for member in self.members() {
                    let seen = self.federation(member).await?;
                    ensure!(
                        seen.quorum == Some(Quorum::Healthy),
                        "the quorum in {member} is {:?}",
                        seen.quorum
                    );
                    ensure!(
                        seen.voters.len() == expected,
                        "the voters in {member} are {:?}",
                        seen.voters
                    );
                    leaders.insert(seen.leader);
                }
                ensure!(
                    leaders.len() == 1 && !leaders.contains(&None),
                    "the reported leaders are {leaders:?}"
                );
                Ok(())
            },
        )
        .await?;
        Ok(())
    }

    /// The status of the `Federation` object in a member's cluster.
    pub async fn federation(&self, member: &str) -> Result<FederationStatus> {
        let federations: Api<Federation> = Api::all(self.client(member)?);
        let federation = answer_of(member, federations.get(names::FEDERATION_NAME)).await?;
        federation
            .status
            .with_context(|| format!("the federation in {member} has no status yet"))
    }

    /// The `Member` object of `member` in the cluster of `witness`.
    pub async fn row(&self, witness: &str, member: &str) -> Result<Member> {
        let members: Api<Member> = Api::all(self.client(witness)?);
        answer_of(witness, members.get(member)).await
    }

    /// The lease of `member` in the cluster of `witness`; `None` if it is not in the status yet.
    pub async fn lease(&self, witness: &str, member: &str) -> Result<Option<Lease>> {
        let row = self.row(witness, member).await?;
        Ok(row.status.and_then(|status| status.lease))
    }

    /// The leader that most members with a running operator report.
    pub async fn leader(&self) -> Result<String> {
        let running = self
            .seats
            .iter()
            .filter(|seat| seat.operator.iter().any(|o| o.process().is_some()));
        let seen = join_all(running.map(|seat| self.federation(&seat.plan.name))).await;
        let named: Vec<_> = seen
            .into_iter()
            .flatten()
            .filter_map(|status| status.leader)
            .collect();
        let votes = |leader: &String| named.iter().filter(|other| *other == leader).count();
        match named.iter().max_by_key(|leader| votes(leader)) {
            Some(leader) => Ok(leader.clone()),
            None => bail!("no member reports a leader"),
        }
    }

    /// All that can vote, but an odd number and at most seven.
    fn expected_voters(&self) -> usize {
        let eligible = self
            .seats
            .iter()
            .filter(|seat| !seat.plan.dials_out_only)
            .count();
        let odd = if eligible.is_multiple_of(2) {
            eligible.saturating_sub(1)
        } else {
            eligible
        };
        odd.min(MAX_VOTERS)
    }
}

/// The answer of a member's API server, or an error if it is paused or dead.
pub(super) async fn answer_of<T>(
    member: &str,
    request: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T> {
    let answer = timeout(ANSWERS_WITHIN, request).await;
    Ok(answer.with_context(|| format!("the API server of {member} does not answer"))??)
}
