//! Replicas leave the hosts of their Services where gateways lead back, and each gateway learns its
//! own tenants.

use super::*;
use crate::{
    gateway::{Gateway, Tenant, View},
    slice::{Slice, Slices},
    statement::Statement,
};

const NAMES: [&str; 3] = ["acme-1", "acme-2", "acme-3"];

/// Three members, each without a gateway (`-`), with a gateway that only calls out (`o`), or with
/// an address (`A`).
fn with_gateways(kinds: &str) -> Federation {
    let mut federation = Federation::of(&NAMES);
    federation.set_gateways(kinds);
    federation
}

impl Federation {
    fn set_gateways(&mut self, kinds: &str) {
        for (name, kind) in NAMES.into_iter().zip(kinds.chars()) {
            self.set_gateway(name, kind);
        }
    }

    fn set_gateway(&mut self, name: &str, kind: char) {
        self.change(name, |row| {
            row.level = Level::NEWEST;
            row.gateway = (kind != '-').then(|| Gateway {
                key: row.key,
                address: (kind == 'A').then(|| format!("{name}:7445")),
            });
        });
    }

    /// Deployments `t0`, `t1`, … with these counts, each behind a Service of this type.
    fn put_services(&mut self, key: &str, tiers: &[(u32, &str)]) {
        let mut manifests = Vec::new();
        for (index, (replicas, kind)) in tiers.iter().enumerate() {
            let name = format!("t{index}");
            let spec =
                json!({"replicas": replicas, "template": {"metadata": {"labels": {"app": name}}}});
            manifests.push(json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}));
            let spec = json!({"type": kind, "selector": {"app": name}, "ports": [{"port": 80}]});
            manifests.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}));
        }
        self.put_named(key, manifests, PlacementRules::new(Mode::Divided));
        let row = self
            .state
            .workloads
            .get_mut(&key.parse::<WorkloadKey>().unwrap())
            .unwrap();
        Arc::make_mut(&mut row.spec).choose_edition(None, Level::NEWEST);
    }

    /// Plans until nothing moves. Returns each host's counts, as digits.
    fn spread_out(&mut self) -> String {
        self.step();
        assert_eq!(self.step(), "");
        self.state.removals = PerHost::default();
        let key = WEB.parse().unwrap();
        assert_eq!(self.fresh().1.found(&key).unwrap().0.missing_endpoint, None);
        let rows = self.state.placements.of(&key).map(|(host, row)| {
            let counts: String = row
                .share
                .iter()
                .map(|(_, count)| count.to_string())
                .collect();
            format!("{host}:{counts}")
        });
        rows.collect::<Vec<_>>().join(" ")
    }
}

const WEB_AND_CACHE: [(u32, &str); 2] = [(3, "LoadBalancer"), (1, "ClusterIP")];

#[test]
fn a_web_tier_is_divided_as_far_as_gateways_reach_its_cache() {
    for (gateways, expected) in [
        ("AAA", "acme-1:11 acme-2:10 acme-3:10"),
        ("AA-", "acme-1:21 acme-2:10"),
        ("ooA", "acme-1:10 acme-2:10 acme-3:11"),
        ("-Ao", "acme-2:21 acme-3:10"),
        ("ooo", "acme-1:31"),
        ("A--", "acme-1:31"),
    ] {
        let mut federation = with_gateways(gateways);
        federation.put_services(WEB, &WEB_AND_CACHE);
        assert_eq!(federation.spread_out(), expected, "{gateways}");
    }
}

#[test]
fn a_service_for_callers_from_outside_needs_an_endpoint_in_each_host() {
    let mut federation = with_gateways("AAA");
    federation.put_services(WEB, &[(3, "ClusterIP"), (1, "LoadBalancer")]);
    assert_eq!(federation.spread_out(), "acme-1:31");
    let mut federation = with_gateways("AAA");
    federation.put_services(
        WEB,
        &[(6, "ClusterIP"), (2, "LoadBalancer"), (1, "ClusterIP")],
    );
    assert_eq!(federation.spread_out(), "acme-1:311 acme-2:310");
}

#[test]
fn no_host_lacks_a_service_whichever_gateways_come_and_go() {
    let all: Vec<String> = (0..27)
        .map(|number: usize| {
            [1, 3, 9]
                .map(|it| ["-", "o", "A"][number / it % 3])
                .concat()
        })
        .collect();
    for (before, after) in all
        .iter()
        .flat_map(|before| all.iter().map(move |after| (before, after)))
    {
        let mut federation = with_gateways(before);
        federation.put_services(
            WEB,
            &[(4, "LoadBalancer"), (2, "ClusterIP"), (1, "ClusterIP")],
        );
        federation.spread_out();
        federation.set_gateways(after);
        federation.spread_out();
        federation.lose("acme-1").spread_out();
    }
}

#[test]
fn a_guest_is_divided_only_if_the_grant_includes_the_gateway() {
    for (gateway, expected) in [(false, "acme-1:31"), (true, "acme-1:21 beta-1:10")] {
        let mut federation = Federation::of(&["acme-1", "beta-1"]);
        for name in ["acme-1", "beta-1"] {
            federation.set_gateway(name, 'A');
        }
        federation.change("beta-1", |row| {
            let grant = &mut grants(row)[0];
            grant.kinds.insert(GroupKind {
                group: String::new(),
                kind: "Service".into(),
            });
            grant.limits.gateway = gateway;
        });
        federation.put_services(WEB, &WEB_AND_CACHE);
        assert_eq!(federation.spread_out(), expected);
    }
}

/// The slices of all members. Checks that following each change gives the same slices as starting
/// anew, and that voters certify their rows.
fn slices_of(federation: &mut Federation, followed: &mut Slices) -> [Slice; 3] {
    federation.state.federation = Some(FederationId([0; 16]));
    let state = Arc::new(federation.state.clone());
    let mut fresh = Slices::new(NAMES[0].parse().unwrap(), 1);
    for slices in [&mut fresh, &mut *followed] {
        slices.advance(state.clone(), Arc::default());
    }
    NAMES.map(|name| {
        let name = name.parse().unwrap();
        let slice = followed.of(&name).unwrap();
        assert_eq!(Some(&slice), fresh.of(&name).as_ref());
        let exports = slice
            .exports
            .iter()
            .map(|(workload, export)| Statement::Export {
                workload: workload.clone(),
                digest: export.digest(),
            });
        let peers = slice.peers.iter().flat_map(|(tenant, peers)| {
            peers.iter().map(|(member, peer)| Statement::Gateway {
                tenant: tenant.clone(),
                member: member.clone(),
                gateway: peer.gateway.clone(),
            })
        });
        for statement in exports.chain(peers) {
            assert!(
                statement.holds(&state) && statement.is_open_to(&name, &state),
                "{statement:?}"
            );
        }
        slice
    })
}

/// The members that the gateway of `acme-2` calls for Service `t1`.
fn targets(slice: &Slice) -> Vec<String> {
    let tenant: Tenant = "acme/shop".parse().unwrap();
    let peers = slice.peers.get(&tenant).map_or_default(|it| (**it).clone());
    let exports = tenant
        .rows(&slice.exports)
        .map(|(key, it)| (key, it.as_ref()))
        .collect();
    let view = View::new(&NAMES[1].parse().unwrap(), tenant.clone(), peers, exports);
    view.targets("t1", 0)
        .iter()
        .map(|it| it.0.to_string())
        .collect()
}

#[test]
fn a_gateway_learns_only_the_tenants_that_its_member_hosts() {
    let mut federation = with_gateways("---");
    let mut followed = Slices::new(NAMES[0].parse().unwrap(), 1);
    federation.put_services("acme/bank/vault", &[(1, "ClusterIP")]);
    federation.step();
    assert!(
        slices_of(&mut federation, &mut followed)
            .iter()
            .all(|it| it.exports.is_empty())
    );

    federation.set_gateways("AoA");
    federation.put_services(WEB, &WEB_AND_CACHE);
    assert_eq!(federation.spread_out(), "acme-1:10 acme-2:10 acme-3:11");
    let slices = slices_of(&mut federation, &mut followed);
    assert_eq!(slices.each_ref().map(|it| it.exports.len()), [2, 1, 1]);
    assert_eq!(targets(&slices[1]), ["acme-3"]);

    federation.lose("acme-3");
    assert_eq!(
        targets(&slices_of(&mut federation, &mut followed)[1]),
        [""; 0]
    );
    federation.spread_out();
    assert_eq!(
        targets(&slices_of(&mut federation, &mut followed)[1]),
        ["acme-1"]
    );

    let vault = "acme/bank/vault".parse().unwrap();
    federation.state.removals.insert(
        vault,
        NAMES[1].parse().unwrap(),
        crate::state::Removal {
            epoch: Epoch(1),
            born: Generation(1),
            keep: crate::state::Keep::Volumes,
            stops: false,
            deleted: false,
            erases: false,
            idle: false,
            moves: false,
        },
    );
    assert_eq!(slices_of(&mut federation, &mut followed)[1].peers.len(), 1);
    let stranger = Statement::Gateway {
        tenant: "acme/bank".parse().unwrap(),
        member: NAMES[1].parse().unwrap(),
        gateway: slices[1].members[&NAMES[1].parse::<MemberName>().unwrap()]
            .gateway
            .clone()
            .unwrap(),
    };
    assert!(!stranger.holds(&federation.state));

    for gateways in ["-oA", "---"] {
        federation.set_gateways(gateways);
        assert!(
            slices_of(&mut federation, &mut followed)[0]
                .exports
                .is_empty()
        );
    }
}
