//! What the fetch handler, the fetchers and the tasks of a leader share: throttles, and which
//! followers have fetched.
use super::capabilities::Capabilities;
use base::NodeId;
use config::{ServerConfig, TopicConfig};
use parking_lot::Mutex;
use replication::{Allowance, Throttle, ThrottledReplicas};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    time::{Duration, Instant},
};

/// How long a follower's offer to serve the remote tier outlasts the wait of its fetch. The next
/// fetch renews or withdraws it.
pub(super) const OFFER_MARGIN: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct ReplicationState {
    /// Limits what is sent to followers, which take turns.
    pub leader_throttle: SharedThrottle<NodeId>,
    /// Limits what is copied from leaders. Its users are the fetchers, by leader and number.
    pub follower_throttle: SharedThrottle<(NodeId, u32)>,
    /// New replicas that are not copied, because their disk is nearly full.
    pub paused_moves: AtomicUsize,
    /// What was sent to followers in other racks.
    pub cross_rack_bytes: AtomicU64,
    fetches: Mutex<Fetches>,
}

#[derive(Debug, Default)]
struct Fetches {
    count: u64,
    /// Who has fetched since the previous check.
    followers: BTreeSet<NodeId>,
    /// Whose last fetch has offered to serve consumers of the remote tier, and until when.
    tier_offers: BTreeMap<NodeId, Instant>,
}

impl ReplicationState {
    /// Takes over the rates of the throttles.
    pub(crate) fn configure(&self, config: &ServerConfig) {
        let rate = |key| {
            config
                .number(key)
                .ok()
                .filter(|rate| *rate != i64::MAX)
                .map(i64::unsigned_abs)
        };
        self.leader_throttle
            .set_rate("leader", rate("leader.replication.throttled.rate"));
        self.follower_throttle
            .set_rate("follower", rate("follower.replication.throttled.rate"));
    }

    /// Takes note of a follower's request, which waits until `deadline` at most. Returns a number
    /// that is larger than those of all earlier ones.
    pub(crate) fn note_fetch(
        &self,
        follower: NodeId,
        capabilities: Capabilities,
        deadline: Instant,
    ) -> u64 {
        let mut fetches = self.fetches.lock();
        fetches.followers.insert(follower);
        if capabilities.serves_tier {
            fetches
                .tier_offers
                .insert(follower, deadline + OFFER_MARGIN);
        } else {
            fetches.tier_offers.remove(&follower);
        }

        fetches.count += 1;
        fetches.count
    }

    pub(crate) fn serves_tier(&self, follower: NodeId, now: Instant) -> bool {
        let fetches = self.fetches.lock();
        fetches
            .tier_offers
            .get(&follower)
            .is_some_and(|end| now < *end)
    }

    /// Returns the followers that have fetched since the previous call.
    pub(super) fn take_followers(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.fetches.lock().followers)
    }
}

/// A throttle that several threads use, and that counts its bytes.
#[derive(Debug)]
pub(crate) struct SharedThrottle<User> {
    throttle: Mutex<Throttle<User>>,
    bytes: AtomicU64,
}

impl<User> Default for SharedThrottle<User> {
    fn default() -> Self {
        Self {
            throttle: Mutex::default(),
            bytes: AtomicU64::new(0),
        }
    }
}

impl<User: Ord> SharedThrottle<User> {
    pub(crate) fn allowance(&self, user: &User) -> Allowance {
        self.throttle.lock().allowance(user, Instant::now())
    }

    pub(crate) fn charge(&self, user: User, bytes: usize) {
        if bytes > 0 {
            self.bytes.fetch_add(bytes as u64, Relaxed);
            self.throttle.lock().charge(user, bytes, Instant::now());
        }
    }

    pub(crate) fn rate(&self) -> Option<u64> {
        self.throttle.lock().rate()
    }

    /// All bytes that were charged.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    fn set_rate(&self, side: &str, rate: Option<u64>) {
        let mut throttle = self.throttle.lock();
        let before = throttle.rate();
        throttle.set_rate(rate);
        match throttle.rate() {
            rate if rate == before => {}
            Some(bytes_per_second) => {
                tracing::info!(side, bytes_per_second, "replication is throttled");
            }
            None => tracing::info!(side, "replication is no longer throttled"),
        }
    }
}

/// The throttled replicas of a topic.
#[derive(Debug)]
pub(crate) struct ThrottledTopic {
    pub leaders: ThrottledReplicas,
    pub followers: ThrottledReplicas,
}

impl ThrottledTopic {
    /// Returns `None` if the settings name no replica.
    pub(crate) fn of(config: &TopicConfig) -> Option<Self> {
        let leaders = &config.leader_replication_throttled_replicas;
        let followers = &config.follower_replication_throttled_replicas;
        (!leaders.is_empty() || !followers.is_empty()).then(|| Self {
            leaders: ThrottledReplicas::parse(leaders),
            followers: ThrottledReplicas::parse(followers),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: NodeId = NodeId(2);

    fn fetch(state: &ReplicationState, serves_tier: bool, deadline: Instant) {
        let capabilities = Capabilities {
            takes_extents: false,
            serves_tier,
        };
        state.note_fetch(FOLLOWER, capabilities, deadline);
    }

    #[test]
    fn an_offer_to_serve_the_tier_ends_if_no_fetch_renews_it() {
        let state = ReplicationState::default();
        let deadline = Instant::now();
        let later = deadline + OFFER_MARGIN;

        fetch(&state, true, deadline);
        assert!(state.serves_tier(FOLLOWER, deadline));
        assert!(!state.serves_tier(FOLLOWER, later));

        fetch(&state, true, later);
        assert!(state.serves_tier(FOLLOWER, later));
    }

    #[test]
    fn a_fetch_without_the_offer_withdraws_it() {
        let state = ReplicationState::default();
        let deadline = Instant::now();

        fetch(&state, true, deadline);
        fetch(&state, false, deadline);

        assert!(!state.serves_tier(FOLLOWER, deadline));
    }
}
