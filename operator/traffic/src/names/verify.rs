//! Checks a row from the leader. The leader is trusted to say which hosts are alive, but not to
//! supply a name or an address. Pure.

use hanse_core::{
    id::{FederationId, WorkloadKey},
    statement::Statement,
    traffic::{Presence, Routed},
};

/// The check of one workload.
pub(super) struct Check<'a> {
    pub(super) federation: &'a FederationId,
    pub(super) workload: &'a WorkloadKey,
    pub(super) certified: &'a [Statement],
    /// The statements that still need a certificate.
    pub(super) missing: Vec<Statement>,
}

impl Check<'_> {
    /// The believed part of `told`. A part that is not proven, or not reported, keeps its value of
    /// `before`.
    pub(super) fn believe(&mut self, told: &Routed, before: Option<&Routed>) -> Option<Routed> {
        let mut row = told.clone();
        for (name, host) in &mut row.hosts {
            let known = before.and_then(|it| it.hosts.get(name));
            // A new leader suspects nobody at first.
            if host.endpoints.is_none() && host.presence == Presence::Heard {
                host.presence = known.map_or(Presence::Heard, |it| it.presence);
            }
            let last = known.and_then(|it| it.endpoints.clone());
            let is_proven = host.endpoints == last
                || host.endpoints.as_ref().is_some_and(|signed| {
                    // A certificate outlives a placement, so each new challenge needs a new proof
                    // that its host may still host.
                    let is_known_key = last.as_ref().is_some_and(|last| {
                        let challenges = signed.challenges();
                        last.key == signed.key
                            && (challenges.is_none() || challenges == last.challenges())
                    });
                    signed.is_valid(self.federation, self.workload)
                        && (is_known_key
                            || self.has(Statement::Hosts {
                                workload: self.workload.clone(),
                                key: signed.key,
                            }))
                });
            if !is_proven {
                host.endpoints = last;
            }
        }
        if before.is_none_or(|it| it.claim != told.claim)
            && !self.has(Statement::Claim {
                workload: self.workload.clone(),
                digest: told.claim.digest(),
            })
        {
            row.claim.clone_from(&before?.claim);
        }
        Some(row)
    }

    fn has(&mut self, statement: Statement) -> bool {
        let is_certified = self.certified.contains(&statement);
        if !is_certified {
            self.missing.push(statement);
        }
        is_certified
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        id::{Generation, PrivateKey},
        traffic::{Backend, Claim, SignedEndpoints},
    };

    use super::*;

    #[test]
    fn a_claim_and_a_host_count_only_with_certificates() {
        let (federation, workload) = (&FederationId([7; 16]), &"acme/shop/web".parse().unwrap());
        let row = |seed: u8| {
            let signed = SignedEndpoints::sign(
                federation,
                workload,
                [].into(),
                &PrivateKey::from_seed(&[seed; 32]),
            );
            let host = Backend {
                presence: Presence::Heard,
                rank: 0,
                endpoints: Some(signed.into()),
            };
            Routed {
                claim: Claim {
                    routes: Vec::new(),
                    born: Generation(seed.into()),
                    stops_with_lease: false,
                },
                hosts: [("riga".parse().unwrap(), host)].into(),
            }
        };
        let mut first = Check {
            federation,
            workload,
            certified: &[],
            missing: Vec::new(),
        };
        assert_eq!(first.believe(&row(1), None), None);
        let mut second = Check {
            federation,
            workload,
            certified: &first.missing,
            missing: Vec::new(),
        };
        assert_eq!(second.believe(&row(1), None), Some(row(1)));
        assert_eq!(second.believe(&row(66), Some(&row(1))), Some(row(1)));

        let with_challenge = |seed: u8| {
            let mut row = row(1);
            let host = row.hosts.values_mut().next().unwrap();
            let signed = SignedEndpoints::clone(host.endpoints.as_ref().unwrap());
            let challenges = [("shop.example".to_owned(), ["a".repeat(43)].into())].into();
            let key = PrivateKey::from_seed(&[seed; 32]);
            let signed = signed.with_challenges(federation, workload, challenges, &key);
            host.endpoints = Some(signed.into());
            row
        };
        let (own, forged) = (with_challenge(1), with_challenge(66));
        assert_eq!(second.believe(&own, Some(&row(1))), Some(own.clone()));
        assert_eq!(second.believe(&forged, Some(&row(1))), Some(row(1)));
        second.certified = &[];
        assert_eq!(second.believe(&own, Some(&row(1))), Some(row(1)));
    }
}
