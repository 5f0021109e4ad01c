//! Limits the UDP answers to each network, so that forged source addresses cannot turn the name
//! server on a victim.

use std::{
    hash::{BuildHasher as _, RandomState},
    net::IpAddr,
};

/// Networks share so many counters, which bounds the memory.
const BUCKETS: u16 = 16_384;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Answer,
    /// A real client then asks over TCP.
    Truncate,
    Drop,
}

pub(super) struct RateLimit {
    /// 0 for no limit.
    per_second: u32,
    second: u64,
    counts: Vec<u32>,
    hasher: RandomState,
}

impl RateLimit {
    pub(super) fn new(per_second: u32) -> Self {
        Self {
            per_second,
            second: 0,
            counts: vec![0; BUCKETS.into()],
            hasher: RandomState::new(),
        }
    }

    pub(super) fn admit(&mut self, client: IpAddr, second: u64) -> Verdict {
        if std::mem::replace(&mut self.second, second) != second {
            self.counts.fill(0);
        }
        let network = match client.to_canonical() {
            IpAddr::V4(address) => u128::from(address.to_bits() >> 8),
            IpAddr::V6(address) => address.to_bits() >> 72,
        };
        let bucket =
            usize::try_from(self.hasher.hash_one(network) % u64::from(BUCKETS)).unwrap_or(0);
        self.counts[bucket] += 1;
        match self.counts[bucket] {
            count if count <= self.per_second || self.per_second == 0 => Verdict::Answer,
            count if count.is_multiple_of(2) => Verdict::Truncate,
            _ => Verdict::Drop,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_over_its_limit_is_sent_to_tcp_until_the_next_second() {
        let mut limit = RateLimit::new(1);
        let verdicts = [(1, 0), (2, 0), (3, 0), (4, 1)]
            .map(|(host, second)| limit.admit([192, 0, 2, host].into(), second));
        assert_eq!(
            verdicts,
            [
                Verdict::Answer,
                Verdict::Truncate,
                Verdict::Drop,
                Verdict::Answer
            ]
        );
    }
}
