//! Pure: limits the rate of wrong passwords.
//!
//! The cluster sees only the address of the HTTP server, so this is the only place that can tell
//! callers apart. Each address has a limit for each user, and a higher one for all users together.
//! So one client with an old password locks out no other user behind the same proxy, and nobody can
//! lock a user out from another address.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
    time::{Duration, Instant},
};

/// The time that a failure costs the user at an address, and the address as a whole.
const COSTS: [Duration; 2] = [Duration::from_secs(1), Duration::from_millis(100)];
/// The debt at which attempts are refused: 10 failures of a user, or 100 of an address.
const MAX_DEBT: Duration = Duration::from_secs(10);
const MAX_ENTRIES: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Failures {
    /// When the debt of each address, alone and with the hash of a user, will be paid off.
    paid_at: HashMap<(IpAddr, Option<u64>), Instant>,
}

impl Failures {
    /// Whether another attempt must be refused unchecked.
    pub(super) fn is_exhausted(&self, address: IpAddr, user: u64, now: Instant) -> bool {
        keys(address, user).any(|(key, cost)| {
            self.paid_at
                .get(&key)
                .is_some_and(|&paid_at| paid_at + cost > now + MAX_DEBT)
        })
    }

    pub(super) fn record(&mut self, address: IpAddr, user: u64, now: Instant) {
        if self.paid_at.len() >= MAX_ENTRIES {
            // The larger debts stay.
            let mut times: Vec<_> = self.paid_at.values().copied().collect();
            let median = *times.select_nth_unstable(MAX_ENTRIES / 2).1;
            self.paid_at.retain(|_, paid_at| *paid_at > median);
        }
        for (key, cost) in keys(address, user) {
            let paid_at = self.paid_at.entry(key).or_insert(now);
            *paid_at = now.max(*paid_at) + cost;
        }
    }
}

fn keys(address: IpAddr, user: u64) -> impl Iterator<Item = ((IpAddr, Option<u64>), Duration)> {
    // One machine usually has a whole /64 network.
    let address = match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    };
    [(address, Some(user)), (address, None)]
        .into_iter()
        .zip(COSTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_hold_up_only_their_user_and_address() {
        let mut failures = Failures::default();
        let now = Instant::now();
        let [here, there] = ["192.0.2.1", "192.0.2.2"].map(|address| address.parse().unwrap());
        for _ in 0..10 {
            assert!(!failures.is_exhausted(here, 0, now));
            failures.record(here, 0, now);
        }
        assert!(failures.is_exhausted(here, 0, now));
        assert!(!failures.is_exhausted(here, 1, now) && !failures.is_exhausted(there, 0, now));
        assert!(!failures.is_exhausted(here, 0, now + Duration::from_secs(1)));
        (1..=90).for_each(|user| failures.record(here, user, now));
        assert!(failures.is_exhausted(here, 1000, now));
    }

    #[test]
    fn many_addresses_take_bounded_memory_and_clear_no_large_debt() {
        let mut failures = Failures::default();
        let now = Instant::now();
        let guesser = "192.0.2.1".parse().unwrap();
        (0..10).for_each(|_| failures.record(guesser, 0, now));
        (0..20_000).for_each(|number| failures.record(IpAddr::V4(number.into()), 0, now));
        assert!(
            failures.paid_at.len() <= MAX_ENTRIES + 1 && failures.is_exhausted(guesser, 0, now)
        );
    }
}
