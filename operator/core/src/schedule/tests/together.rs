//! Objects of which one member runs all replicas, beside others that are divided.

use super::*;
use crate::workload::DIVIDE_ANNOTATION;

/// `web` is divided, and `db` is not.
fn web_and_db(members: &[&str], db: u32) -> Federation {
    let mut federation = Federation::of(members);
    federation.put_web_and_db(db);
    federation
}

impl Federation {
    fn put_web_and_db(&mut self, db: u32) {
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 4}});
        let db = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "spec": {"replicas": db},
            "metadata": {"name": "db", "annotations": {DIVIDE_ANNOTATION: "Never"}},
        });
        self.put_objects(vec![web, db], PlacementRules::new(Mode::Divided));
    }

    /// The replicas of `db` and of `web` in each member, such as `acme-1 3+2`.
    fn runs(&self) -> String {
        let rows = self.state.placements.rows(&WEB.parse().unwrap());
        let of = |row: &Placement, name: &str| row.share.of(&name.parse().unwrap());
        let runs = rows.iter().map(|(name, row)| {
            let (db, web) = (
                of(row, "Deployment.apps/db"),
                of(row, "Deployment.apps/web"),
            );
            format!("{name} {db}+{web}")
        });
        runs.collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn what_is_not_divided_is_in_one_member_and_moves_as_a_whole() {
    let mut federation = web_and_db(&["acme-1", "beta-1", "gamma-1"], 3);
    federation.step();
    assert_eq!(federation.runs(), "acme-1 3+2, beta-1 0+1, gamma-1 0+1");
    assert_eq!(federation.step(), "");
    federation.put_web_and_db(5);
    federation.step();
    assert_eq!(federation.runs(), "acme-1 5+2, beta-1 0+1, gamma-1 0+1");
    federation.lose("acme-1").step();
    assert_eq!(federation.runs(), "beta-1 5+2, gamma-1 0+2");
    assert_eq!(federation.step(), "");
}

#[test]
fn replicas_in_addition_are_of_the_whole_too() {
    let mut federation = web_and_db(&["acme-1", "beta-1", "gamma-1"], 3);
    federation.step();
    federation.silent = BTreeSet::from(["acme-1".parse().unwrap()]);
    federation.step();
    assert_eq!(federation.runs(), "acme-1 3+2, beta-1 3+2, gamma-1 0+2");
    // Once it is lost, everything is in place.
    federation.silent.clear();
    federation.lose("acme-1").step();
    assert_eq!(federation.runs(), "beta-1 3+2, gamma-1 0+2");
    assert_eq!(federation.step(), "");
}

#[test]
fn rules_about_domains_are_for_what_is_divided() {
    let mut federation = web_and_db(&["acme-1", "beta-1"], 3);
    let spread = crate::workload::Spread {
        by: Some(FailureDomain::Cluster),
        label: None,
        min: Some(2),
        max: None,
        max_skew: Some(1),
    };
    let row = federation
        .state
        .workloads
        .get_mut(&WEB.parse::<WorkloadKey>().unwrap())
        .unwrap();
    Arc::make_mut(&mut row.spec).placement.spread = vec![spread];
    federation.step();
    assert_eq!(federation.runs(), "acme-1 3+2, beta-1 0+2");
    assert_eq!(federation.unplaced(), None);
}
