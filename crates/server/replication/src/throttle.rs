//! Limits how fast replicas that are not in sync are copied (KIP-73).
//!
//! A [`Throttle`] has one rate for all its users. A user asks for an [`Allowance`], transfers about
//! so much, and is charged with what it really was. It then pauses until the rate has paid for
//! that, and for all that was charged before. So users take turns, the bytes flow in small pieces,
//! and a batch that is larger than an allowance only makes the next pause longer.
//!
//! Kafka measures the rate over windows of seconds, which lets a move begin with a burst. There are
//! no windows here.
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// An allowance is what the rate gives in this time.
const SLICE: Duration = Duration::from_millis(20);
/// Time that a user did not use counts for its next allowance, so that a long round trip does not
/// lower the rate. After a longer time without a transfer, nothing counts.
const MAX_CREDIT: Duration = Duration::from_secs(1);

/// What a user of a throttle may do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowance {
    /// There is no rate.
    Unlimited,
    /// Transfer this many bytes, or one batch if that is more.
    Bytes(usize),
    /// Transfer nothing before this time.
    PausedUntil(Instant),
}

/// A rate in bytes per second that users share. The default has no limit.
#[derive(Clone, Debug)]
pub struct Throttle<User> {
    rate: Option<u64>,
    /// When the rate has paid for everything that was charged.
    paid_at: Option<Instant>,
    paused_until: BTreeMap<User, Instant>,
}

impl<User> Default for Throttle<User> {
    fn default() -> Self {
        Self {
            rate: None,
            paid_at: None,
            paused_until: BTreeMap::new(),
        }
    }
}

impl<User: Ord> Throttle<User> {
    /// Returns the bytes per second, or `None` if there is no limit.
    pub fn rate(&self) -> Option<u64> {
        self.rate
    }

    /// Sets the bytes per second, where 0 counts as 1. Another rate ends all pauses, which may be
    /// long at a low rate.
    pub fn set_rate(&mut self, rate: Option<u64>) {
        let rate = rate.map(|rate| rate.max(1));
        if rate != self.rate {
            *self = Self {
                rate,
                ..Self::default()
            };
        }
    }

    /// Returns what a user may transfer now.
    pub fn allowance(&self, user: &User, now: Instant) -> Allowance {
        let Some(rate) = self.rate else {
            return Allowance::Unlimited;
        };
        if let Some(until) = self.paused_until.get(user).filter(|until| **until > now) {
            return Allowance::PausedUntil(*until);
        }
        let time = SLICE + now.saturating_duration_since(self.unpaid_from(now));
        let bytes = u128::from(rate) * time.as_micros() / 1_000_000;
        Allowance::Bytes(usize::try_from(bytes).unwrap_or(usize::MAX).max(1))
    }

    /// Charges a user with the bytes that it has transferred.
    pub fn charge(&mut self, user: User, bytes: usize, now: Instant) {
        let Some(rate) = self.rate.filter(|_| bytes > 0) else {
            return;
        };
        let cost =
            u64::try_from(bytes as u128 * 1_000_000_000 / u128::from(rate)).unwrap_or(u64::MAX);
        let paid_at = self.unpaid_from(now) + Duration::from_nanos(cost);
        self.paid_at = Some(paid_at);
        self.paused_until.retain(|_, until| *until > now);
        self.paused_until.insert(user, paid_at);
    }

    /// The time from which the rate is not used up.
    fn unpaid_from(&self, now: Instant) -> Instant {
        self.paid_at
            .filter(|paid_at| now <= *paid_at + MAX_CREDIT)
            .unwrap_or(now)
    }
}

/// The value of `leader.replication.throttled.replicas` or
/// `follower.replication.throttled.replicas`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThrottledReplicas {
    has_all: bool,
    /// By partition and broker.
    named: BTreeSet<(i32, i32)>,
}

impl ThrottledReplicas {
    /// Reads the elements of the list: `*`, or `partition:broker`. Other elements name no replica.
    pub fn parse(elements: &[String]) -> Self {
        let pair = |element: &String| {
            let (partition, broker) = element.split_once(':')?;
            Some((partition.trim().parse().ok()?, broker.trim().parse().ok()?))
        };
        Self {
            has_all: elements.iter().any(|element| element.trim() == "*"),
            named: elements.iter().filter_map(pair).collect_set(),
        }
    }

    /// Whether the list names the replica of a partition on a broker.
    pub fn contains(&self, partition: i32, broker: base::NodeId) -> bool {
        self.has_all || self.named.contains(&(partition, broker.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::NodeId;

    const RATE: usize = 1_000_000;

    /// Lets users transfer whole batches for 20 s, each with a round trip between two transfers.
    /// Expects the rate, equal shares, and no transfer that is larger than `max_piece`.
    #[track_caller]
    fn check(users: usize, batch: usize, round_trip_ms: u64, max_piece: usize) {
        let start = Instant::now();
        let mut throttle = Throttle::default();
        throttle.set_rate(Some(RATE as u64));
        let mut ready = vec![0; users];
        let mut totals = vec![0; users];
        for ms in 0..20_000 {
            let now = start + Duration::from_millis(ms);
            for user in 0..users {
                let Allowance::Bytes(allowed) = throttle.allowance(&user, now) else {
                    continue;
                };
                if ready[user] <= ms {
                    let piece = (allowed / batch).max(1) * batch;
                    assert!(piece <= max_piece, "{piece} bytes at {ms} ms");
                    throttle.charge(user, piece, now);
                    (ready[user], totals[user]) = (ms + round_trip_ms, totals[user] + piece);
                }
            }

            let total: usize = totals.iter().sum();
            assert!(
                total <= RATE * ms as usize / 1000 + users * max_piece,
                "{total} bytes at {ms} ms"
            );
        }

        let share = RATE * 20 / users;
        assert!(
            totals
                .iter()
                .all(|total| total.abs_diff(share) <= share / 20 + batch),
            "{totals:?}"
        );
    }

    #[test]
    fn the_rate_is_kept_in_small_pieces_and_shared() {
        check(1, 100, 1, 22_000);
        check(3, 100, 1, 22_000);
        check(3, 16_000, 2, 16_000);
        check(2, 1_000_000, 1, 1_000_000);
        check(1, 100, 300, 320_000);
    }

    #[test]
    fn idle_time_allows_no_burst_and_another_rate_ends_a_pause() {
        let start = Instant::now();
        let mut throttle = Throttle::default();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(throttle.allowance(&1, at(0)), Allowance::Unlimited);
        throttle.set_rate(Some(1000));
        throttle.charge(1, 5000, at(0));
        throttle.set_rate(Some(1000));
        assert_eq!(throttle.allowance(&1, at(1)), Allowance::PausedUntil(at(5)));
        assert_eq!(throttle.allowance(&1, at(60)), Allowance::Bytes(20));
        throttle.set_rate(Some(0));
        assert_eq!(
            (throttle.rate(), throttle.allowance(&1, at(1))),
            (Some(1), Allowance::Bytes(1))
        );
    }

    #[test]
    fn a_list_names_replicas_or_all() {
        let list = |text: &str| {
            ThrottledReplicas::parse(&text.split(',').map(String::from).collect::<Vec<_>>())
        };
        assert!(list("0:1,2:3").contains(2, NodeId(3)));
        assert!(!list("0:1,2:3").contains(0, NodeId(3)));
        assert!(list("*").contains(7, NodeId(7)));
        assert!(!list("").contains(0, NodeId(0)));
    }
}
