//! The report as one screen: the verdict and its reasons, the federation, the members, and the
//! workloads, each with the reasons why it is not healthy.

use hanse_crds::{Fencing, Lease, PlacementState, Quorum, Survives};
use k8s_openapi::jiff::Timestamp;

use super::{
    finding::{LostMember, Safety},
    quorum::FederationRow,
    report::{MemberCounts, Report, WorkloadRow},
};
use crate::{
    prose::{ago, count, wrap},
    table::{Cell, Highlight, Paint, Table},
    vote::describe,
};

/// Explanations are broken at this many characters.
const WIDTH: usize = 100;

/// Lines of explanation under one workload, and findings at the top. More would push the rest off
/// the screen; all of it is in `-o yaml`.
const MOST_LINES: usize = 8;

/// Hosts named in a row.
const MOST_HOSTS: usize = 4;

pub(super) fn render(report: &Report, now: Timestamp, paint: Paint) -> String {
    [
        verdict(report, paint),
        federation(&report.federation, paint) + &requests(&report.federation),
        members(&report.members, &report.lost_members, now, paint),
        workloads(&report.workloads, paint) + &kept_copies(report),
    ]
    .join("\n")
}

fn kept_copies(report: &Report) -> String {
    if report.kept_copies.is_empty() {
        return String::new();
    }
    let lines: String = report
        .kept_copies
        .iter()
        .map(|line| wrap("  - ", line, WIDTH))
        .collect();
    format!(
        "\nKept copies of deleted workloads: see `kubectl hanse federate --restore` and `kubectl hanse erase`\n{lines}"
    )
}

fn requests(row: &FederationRow) -> String {
    if row.requests.is_empty() {
        return String::new();
    }
    format!(
        "\nPending requests\n{}",
        first_few(
            row.requests
                .iter()
                .map(|it| wrap("  - ", &describe(it), WIDTH))
        )
    )
}

fn verdict(report: &Report, paint: Paint) -> String {
    let (word, highlight) = match report.safety {
        Safety::Safe => ("SAFE", Highlight::Good),
        Safety::AtRisk => ("AT RISK", Highlight::Warning),
        Safety::Failing => ("FAILING", Highlight::Bad),
    };
    let word = paint.text(highlight, word);
    if report.findings.is_empty() {
        let told = match report.workloads.len() {
            0 if report.federation.hosting > 0 => {
                let hosted = usize::try_from(report.federation.hosting).unwrap_or_default();
                format!(
                    "this cluster hosts {} of other owners or namespaces",
                    count(hosted, "workload")
                )
            }
            0 if !report.kept_copies.is_empty() => {
                "no workload runs, and only kept copies are left".to_owned()
            }
            0 => "there is no workload yet".to_owned(),
            number => format!(
                "{} ready, able to survive the loss of any one member",
                count(number, "workload")
            ),
        };
        let unprotected = report
            .workloads
            .iter()
            .filter(|it| it.protected == Some(false));
        return match unprotected.count() {
            0 => format!("{word}: {told}\n"),
            number => format!(
                "{word}: {told}; the data of {} would be lost\n",
                count(number, "workload")
            ),
        };
    }
    let findings = report
        .findings
        .iter()
        .map(|finding| wrap("  - ", &finding.message, WIDTH));
    format!("{word}\n{}", first_few(findings))
}

fn federation(row: &FederationRow, paint: Paint) -> String {
    let quorum = match row.quorum {
        Some(Quorum::Healthy) => paint.text(Highlight::Good, "Healthy"),
        Some(Quorum::Degraded) => paint.text(Highlight::Warning, "Degraded"),
        Some(Quorum::Lost) => paint.text(Highlight::Bad, "Lost"),
        None => paint.text(Highlight::Warning, "Unknown"),
    };
    let voters: Vec<String> = row
        .voters
        .iter()
        .map(|voter| {
            let leads = row.leader.as_ref() == Some(voter);
            let is_silent = row.silent_voters.contains(voter);
            let part = match (leads, is_silent) {
                (true, _) => " (leader)",
                (false, true) => " (does not vote)",
                (false, false) => "",
            };
            format!("{voter}{part}")
        })
        .collect();
    let voters = format!("{}: {}", count(voters.len(), "voter"), voters.join(", "));
    let number =
        |number: Option<i64>| number.map_or_else(|| "unknown".to_owned(), |n| n.to_string());
    let head: String = row
        .head
        .as_deref()
        .unwrap_or("unknown")
        .chars()
        .take(8)
        .collect();
    let height = format!(
        "height {}, term {}, head {head}",
        number(row.height),
        number(row.term)
    );
    [
        field("Federation", row.id.as_deref().unwrap_or("unknown")),
        field("Quorum", &format!("{quorum}, {voters}")),
        majority(row),
        field("Ledger", &height),
        field("This member", &this_member(row, paint)),
    ]
    .concat()
}

fn majority(row: &FederationRow) -> String {
    let holders = row.majority.iter();
    let holders: Vec<_> = holders
        .map(|(domain, name)| format!("{domain} {name}"))
        .collect();
    if holders.is_empty() {
        return String::new();
    }
    field(
        "Majority",
        &format!("the loss of {} ends the quorum", holders.join(" or ")),
    )
}

fn this_member(row: &FederationRow, paint: Paint) -> String {
    let name = row.member.as_deref().unwrap_or("unknown");
    let owner = row.owner.as_deref().unwrap_or("unknown");
    let role = row
        .role
        .map_or_else(|| "role unknown".to_owned(), |role| format!("{role:?}"));
    format!(
        "{name} of {owner}, {role}, lease {}",
        lease(row.lease, paint)
    )
}

pub(crate) fn lease(lease: Option<Lease>, paint: Paint) -> String {
    let (word, highlight) = match lease {
        Some(Lease::Held) => ("Held", Highlight::Good),
        Some(Lease::Lost) => ("Lost", Highlight::Bad),
        Some(Lease::Revoked) => ("Revoked", Highlight::Faint),
        None => ("Unknown", Highlight::Warning),
    };
    paint.text(highlight, word)
}

fn members(counts: &MemberCounts, lost: &[LostMember], now: Timestamp, paint: Paint) -> String {
    let MemberCounts {
        held,
        lost: _,
        revoked,
        unknown,
    } = counts;
    let lost: Vec<String> = lost
        .iter()
        .map(|member| match &member.since {
            Some(since) => format!("{} for {}", member.name, ago(since.0, now)),
            None => member.name.clone(),
        })
        .collect();
    let mut parts = vec![format!("{held} held")];
    if !lost.is_empty() {
        let lost = format!("{} lost ({})", lost.len(), lost.join(", "));
        parts.push(paint.text(Highlight::Bad, &lost));
    }
    if *unknown > 0 {
        parts.push(paint.text(
            Highlight::Warning,
            &format!("{unknown} without a report yet"),
        ));
    }
    if *revoked > 0 {
        parts.push(paint.text(Highlight::Faint, &format!("{revoked} revoked")));
    }
    field("Members", &parts.join(", "))
}

fn workloads(rows: &[WorkloadRow], paint: Paint) -> String {
    if rows.is_empty() {
        return field(
            "Workloads",
            "none of your own; kubectl apply a FederatedWorkload",
        );
    }
    let mut table = Table::new(&["NAMESPACE", "NAME", "READY", "DESIRED", "HOSTS", "SURVIVES"]);
    for row in rows {
        let cells = vec![
            Cell::new(&row.namespace),
            Cell::new(&row.name),
            Cell::new(row.ready).highlight(readiness(row)),
            Cell::new(row.desired),
            Cell::or_dash(hosts(row)),
            survival(row),
        ];
        table.row(
            cells,
            [
                reasons(row, paint),
                rollout(row, paint),
                remarks(row, paint),
            ]
            .concat(),
        );
    }
    table.render(paint)
}

fn remarks(row: &WorkloadRow, paint: Paint) -> String {
    let mut remarks = Vec::new();
    remarks.extend(row.renamed.iter().map(|why| format!("Warning: {why}")));
    if row.has_live_copies {
        remarks.push("Its copies are Live, so the copy of a database may not open".to_owned());
    }
    if let Some(drill) = &row.last_drill {
        let time = drill.return_time.as_ref().map_or_default(|time| time.0);
        let line = format!(
            "Last drill without {}, until {time}: {:?} {}",
            drill.member, drill.result, drill.message
        );
        remarks.push(crate::prose::clean(line.trim_end()));
    }
    if let Some(last) = &row.last_rehearsal {
        let time = last.time.as_ref().map_or_default(|time| time.0);
        let line = format!(
            "Last rehearsal in {}, at {time}: {:?} after {} s",
            last.member, last.result, last.duration_seconds
        );
        remarks.push(crate::prose::clean(&line));
    }
    remarks
        .iter()
        .map(|remark| faint(&wrap("    ", remark, WIDTH), paint))
        .collect()
}

fn readiness(row: &WorkloadRow) -> Highlight {
    if row.healthy {
        Highlight::Good
    } else {
        Highlight::Bad
    }
}

fn hosts(row: &WorkloadRow) -> Option<String> {
    let (named, rest) = row
        .placements
        .split_at(row.placements.len().min(MOST_HOSTS));
    let mut hosts: Vec<String> = named
        .iter()
        .map(|placement| placement.member.clone())
        .collect();
    if !rest.is_empty() {
        hosts.push(format!("+{}", rest.len()));
    }
    let standbys = row.standbys.iter().map(|standby| match standby.state {
        PlacementState::Ready => format!("standby {}", standby.member),
        state => format!("standby {} ({state:?})", standby.member),
    });
    hosts.extend(standbys);
    (!hosts.is_empty()).then(|| hosts.join(", "))
}

fn survival(row: &WorkloadRow) -> Cell {
    let highlight = match row.survives {
        None | Some(Survives::Nothing) => Highlight::Warning,
        Some(Survives::Cluster | Survives::Region | Survives::Provider | Survives::Owner) => {
            Highlight::Neutral
        }
    };
    let data = if row.protected == Some(false) {
        ", unprotected"
    } else if row
        .failover
        .as_ref()
        .is_some_and(|failover| failover.after == hanse_crds::NEVER)
    {
        ", by hand"
    } else {
        ""
    };
    let survives = row.survives.map(|survives| format!("{survives:?}{data}"));
    // "Never two copies" depends on the fencing, so both are shown together.
    let fencing = match row.fencing {
        Some(Fencing::Cooperative) => " (fencing: Cooperative)",
        Some(Fencing::Sidecar) => " (fencing: Sidecar)",
        Some(Fencing::None) | None => "",
    };
    Cell::or_dash(survives.map(|survives| survives + fencing)).highlight(highlight)
}

/// Why a workload is not healthy: its condition, then the hosts that are not ready, or the members
/// that were excluded.
fn reasons(row: &WorkloadRow, paint: Paint) -> String {
    let Some(because) = &row.because else {
        return String::new();
    };
    let condition = format!(
        "{}={:?} {}",
        because.condition, because.status, because.reason
    );
    let message = match &*because.message {
        "" => condition,
        message => format!("{condition}: {message}"),
    };
    let troubled = row.troubled().map(|placement| {
        let first = format!("      {}: {:?}, ", placement.member, placement.state);
        let ready = format!("{} of {} ready", placement.ready, placement.replicas);
        match &*placement.message {
            "" => wrap(&first, &ready, WIDTH),
            message => wrap(&first, &format!("{ready}: {message}"), WIDTH),
        }
    });
    let excluded = row
        .excluded
        .iter()
        .filter(|_| row.lacks_places())
        .map(|exclusion| {
            let first = format!("      {}: {}", exclusion.member, exclusion.reason);
            match &*exclusion.message {
                "" => format!("{first}\n"),
                message => wrap(&format!("{first}: "), message, WIDTH),
            }
        });
    let unnamed = row.excluded_members - length(row.excluded.len());
    let unnamed = (unnamed > 0 && row.lacks_places())
        .then(|| format!("      and {unnamed} more members, for the same reasons\n"));
    let reasons = wrap("    ", &message, WIDTH) + &first_few(troubled.chain(excluded));
    faint(&(reasons + &unnamed.unwrap_or_default()), paint)
}

/// An unsettled rollout: its phase and stage, then each host's revision. The hosts with a failing
/// gate come first.
fn rollout(row: &WorkloadRow, paint: Paint) -> String {
    let Some(rollout) = &row.rollout else {
        return String::new();
    };
    let mut hosts: Vec<_> = rollout.hosts.iter().collect();
    hosts.sort_by_key(|host| host.gate.is_empty());
    let hosts = hosts.into_iter().map(|host| {
        let first = format!(
            "      {}: revision {}, {:?}",
            host.member, host.revision, host.state
        );
        match &*host.gate {
            "" => format!("{first}\n"),
            gate => wrap(&format!("{first}: "), gate, WIDTH),
        }
    });
    let lines = format!(
        "    Rollout of revision {}: {:?}, stage {}\n{}",
        rollout.revision,
        rollout.phase,
        rollout.stage,
        first_few(hosts)
    );
    faint(&lines, paint)
}

fn faint(lines: &str, paint: Paint) -> String {
    let painted = lines
        .lines()
        .map(|line| paint.text(Highlight::Faint, line) + "\n");
    painted.collect()
}

fn length(length: usize) -> i32 {
    i32::try_from(length).unwrap_or(i32::MAX)
}

fn first_few(entries: impl Iterator<Item = String>) -> String {
    let mut entries: Vec<String> = entries.collect();
    if entries.len() > MOST_LINES {
        let more = entries.split_off(MOST_LINES - 1);
        let indent: String = more[0].chars().take_while(|c| *c == ' ').collect();
        let more = more.len();
        entries.push(format!(
            "{indent}and {more} more: kubectl hanse status -o yaml\n"
        ));
    }
    entries.concat()
}

fn field(name: &str, value: &str) -> String {
    format!("{name:<13}{value}\n")
}

#[cfg(test)]
mod tests {
    use hanse_crds::ConditionStatus::{False, True};
    use k8s_openapi::{
        apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, Time},
        jiff::SignedDuration,
    };

    use super::*;
    use crate::{
        status::Objects,
        testing::{self, federation, member, now, placement, workload},
    };

    fn screen(objects: Objects) -> String {
        render(&Report::of(objects, now()), now(), Paint::Plain)
    }

    fn three_members() -> Vec<hanse_crds::Member> {
        vec![
            member("acme-eu-1", "acme", Lease::Held),
            member("beta-us-1", "beta", Lease::Held),
            member("gamma-ap-1", "gamma", Lease::Held),
        ]
    }

    fn web() -> hanse_crds::FederatedWorkload {
        let mut web = workload("shop", "web", 6, 6, Survives::Owner);
        testing::status(&mut web).placements = vec![
            placement("acme-eu-1", 3, 3, PlacementState::Ready),
            placement("beta-us-1", 3, 3, PlacementState::Ready),
        ];
        web
    }

    #[test]
    fn a_healthy_federation_is_safe() {
        let single = {
            let mut single = workload("shop", "orders-database", 1, 1, Survives::Cluster);
            testing::status(&mut single).placements =
                vec![placement("acme-eu-1", 1, 1, PlacementState::Ready)];
            testing::status(&mut single).fencing = Some(Fencing::Cooperative);
            testing::status(&mut single).standbys =
                vec![testing::standby("beta-us-1", PlacementState::Ready)];
            single
        };
        insta::assert_snapshot!(screen(Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]),
            members: three_members(),
            workloads: vec![single, web()],
        }));
    }

    #[test]
    fn a_workload_with_unprotected_claims_is_at_risk() {
        let mut web = web();
        testing::condition(&mut web, "Protected", False, "NoCopy", "");
        let shown = screen(Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]),
            members: three_members(),
            workloads: vec![web],
        });
        assert_eq!(shown.lines().next(), Some("AT RISK"));
        assert!(shown.contains("Owner, unprotected"), "{shown}");
    }

    #[test]
    fn a_workload_that_asked_for_copies_and_has_none_is_at_risk() {
        let mut web = web();
        web.spec.data = serde_json::from_str(r#"{"driver": "Volumes"}"#).unwrap();
        testing::condition(
            &mut web,
            "Protected",
            False,
            "CopyFailing",
            "b: a volume is full",
        );
        let shown = screen(Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]),
            members: three_members(),
            workloads: vec![web],
        });
        assert_eq!(
            shown.lines().take(2).collect::<Vec<_>>(),
            [
                "AT RISK",
                "  - shop/web is not protected (CopyFailing): b: a volume is full"
            ]
        );
    }

    #[test]
    fn a_new_federation_is_at_risk_until_three_vote() {
        insta::assert_snapshot!(screen(Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1"]),
            members: vec![member("acme-eu-1", "acme", Lease::Held)],
            workloads: vec![],
        }));
    }

    #[test]
    fn after_a_loss_it_says_what_is_lost_and_how_far_the_takeover_is() {
        let mut members = three_members();
        members[1] = member("beta-us-1", "beta", Lease::Lost);
        let mut web = workload("shop", "web", 3, 6, Survives::Nothing);
        testing::condition(
            &mut web,
            "Ready",
            False,
            "Starting",
            "3 of 6 replicas are ready",
        );
        let status = testing::status(&mut web);
        status.placements = vec![
            placement("acme-eu-1", 3, 3, PlacementState::Ready),
            placement("beta-us-1", 0, 0, PlacementState::Lost),
            placement("gamma-ap-1", 3, 0, PlacementState::Applied),
        ];
        status.placements[2].message = "Deployment/web: 0 of 3 replicas are available; the newest pod says \
             \u{1b}[31mImagePullBackOff: registry.example/web:1.4 took longer than expected to answer"
            .into();
        insta::assert_snapshot!(screen(Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]),
            members,
            workloads: vec![web],
        }));
    }

    #[test]
    fn a_workload_nobody_may_host_says_so_member_by_member() {
        let mut web = workload("shop", "web", 0, 6, Survives::Nothing);
        testing::condition(
            &mut web,
            "Ready",
            False,
            "NotPlaced",
            "0 of 6 replicas are ready",
        );
        testing::condition(
            &mut web,
            "Placed",
            False,
            "NoEligibleMember",
            "no member may host it",
        );
        testing::status(&mut web).excluded_members = 9;
        testing::status(&mut web).excluded = vec![
            testing::exclusion(
                "beta-us-1",
                "NotGranted",
                "no HostingPolicy there lets owner acme run apps/Deployment from namespace shop",
            ),
            testing::exclusion(
                "gamma-ap-1",
                "OutsideDomicile",
                "jurisdiction SG is not one of CH, EU",
            ),
        ];
        insta::assert_snapshot!(screen(Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]),
            members: three_members(),
            workloads: vec![web],
        }));
    }

    #[test]
    fn a_lost_quorum_is_the_first_thing_said() {
        let mut members = three_members();
        members[1] = member("beta-us-1", "beta", Lease::Lost);
        insta::assert_snapshot!(screen(Objects {
            federation: federation(Quorum::Lost, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]),
            members,
            workloads: vec![web()],
        }));
    }

    #[test]
    fn a_voter_that_does_not_vote_is_named_though_it_hosts() {
        let mut federation =
            federation(Quorum::Degraded, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]);
        if let Some(status) = &mut federation.status {
            status.silent_voters = ["gamma-ap-1".to_owned()].into();
        }
        insta::assert_snapshot!(screen(Objects {
            federation,
            members: three_members(),
            workloads: vec![web()],
        }));
    }

    #[test]
    fn what_would_not_fit_is_counted() {
        let mut web = workload("shop", "web", 0, 60, Survives::Nothing);
        testing::condition(&mut web, "Placed", False, "NoEligibleMember", "");
        testing::condition(&mut web, "Stalled", True, "NoEligibleMember", "");
        testing::status(&mut web).excluded = (0..20)
            .map(|n| testing::exclusion(&format!("member-{n:02}"), "NotGranted", ""))
            .collect();
        testing::status(&mut web).placements = (0..6)
            .map(|n| placement(&format!("host-{n}"), 10, 10, PlacementState::Ready))
            .collect();
        insta::assert_snapshot!(screen(Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1", "beta-us-1", "gamma-ap-1"]),
            members: three_members(),
            workloads: vec![web],
        }));
    }

    #[test]
    fn programs_get_the_same_report_as_json() {
        let objects = Objects {
            federation: federation(Quorum::Healthy, &["acme-eu-1"]),
            members: vec![member("acme-eu-1", "acme", Lease::Held)],
            workloads: vec![web()],
        };
        insta::assert_json_snapshot!(Report::of(objects, now()));
    }

    #[test]
    fn nothing_is_safe_that_is_from_an_operator_which_does_not_report_any_more() {
        for (minutes, safety) in [(3, Safety::AtRisk), (4, Safety::Failing)] {
            let mut federation = federation(Quorum::Healthy, &["acme-eu-1"]);
            let reported = now() - SignedDuration::from_mins(minutes);
            let status = federation.status.as_mut().unwrap();
            // By the clock of the operator, which is wrong.
            status.reported_time = Some(Time(now() - SignedDuration::from_hours(1)));
            federation.metadata.managed_fields = Some(vec![ManagedFieldsEntry {
                subresource: Some("status".into()),
                time: Some(Time(reported)),
                ..ManagedFieldsEntry::default()
            }]);
            let objects = Objects {
                federation,
                members: vec![member("acme-eu-1", "acme", Lease::Held)],
                workloads: Vec::new(),
            };
            let report = Report::of(objects, now());
            assert_eq!(report.safety, safety, "{minutes}");
            if safety == Safety::Failing {
                insta::assert_snapshot!(render(&report, now(), Paint::Plain));
            }
        }
    }
}
