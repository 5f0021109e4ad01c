//! How a gateway spreads the connections to one Service over hosts and pods.

use std::{collections::BTreeMap, fmt::Display, net::IpAddr};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{id::MemberName, workload::is_default};

/// The order of a Service's hosts. It only sorts certified hosts, so the leader is believed about
/// it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Balance {
    /// Whether the Service has `sessionAffinity: ClientIP`.
    #[serde(skip_serializing_if = "is_default")]
    pub has_affinity: bool,
    /// The ready pods of each host that has more than one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) ready: BTreeMap<MemberName, u32>,
}

impl Balance {
    /// Sorts `hosts` for one connection. `turn` is random, or with affinity the [`client_hash`].
    pub(super) fn sort(&self, hosts: &mut [&MemberName], turn: usize) {
        if self.has_affinity {
            return sort_for_client(hosts, turn);
        }
        let weight = |host: &MemberName| self.ready.get(host).map_or(1, |ready| *ready as usize);
        let total = hosts.iter().map(|host| weight(host)).sum();
        let mut ticket = turn.checked_rem(total).unwrap_or(0);
        for first in 0..hosts.len() {
            match ticket.checked_sub(weight(hosts[first])) {
                Some(rest) => ticket = rest,
                None => return hosts.rotate_left(first),
            }
        }
    }
}

/// Stands for a client in requests to other members, and is equal in all gateway pods.
#[must_use]
pub fn client_hash(address: IpAddr) -> usize {
    let digest = Sha256::digest(address.to_string());
    u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]) as usize
}

/// Rendezvous hashing: a client keeps its first choice while that exists, and a new choice takes
/// only its own part of the clients.
pub fn sort_for_client(choices: &mut [impl Display], client: usize) {
    choices.sort_by_cached_key(|choice| {
        <[u8; 32]>::from(Sha256::digest(format!("{client} {choice}")))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_host(balance: &Balance, hosts: &[&str], turn: usize) -> String {
        let names: Vec<MemberName> = hosts.iter().map(|name| name.parse().unwrap()).collect();
        let mut sorted: Vec<_> = names.iter().collect();
        balance.sort(&mut sorted, turn);
        sorted[0].to_string()
    }

    #[test]
    fn a_host_gets_connections_in_proportion_to_its_ready_pods() {
        let balance = Balance {
            has_affinity: false,
            ready: [("b".parse().unwrap(), 3)].into(),
        };
        let firsts: String = (0..10)
            .map(|turn| first_host(&balance, &["a", "b", "c"], turn))
            .collect();
        assert_eq!(firsts, "abbbcabbbc");
    }

    #[test]
    fn only_the_clients_of_a_lost_host_change_their_host() {
        let balance = Balance {
            has_affinity: true,
            ready: BTreeMap::new(),
        };
        let mut moved = 0;
        for client in (0..=255).map(|last| client_hash([10, 0, 0, last].into())) {
            let before = first_host(&balance, &["a", "b", "c"], client);
            if before == "c" {
                moved += 1;
            } else {
                assert_eq!(first_host(&balance, &["a", "b"], client), before);
            }
        }
        assert!((60..110).contains(&moved), "{moved}");
    }
}
