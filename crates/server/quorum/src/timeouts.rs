//! Pure: the timers of the quorum, as they follow from Kafka's settings.
//!
//! openraft has three times, and uses each for several purposes:
//!
//! | openraft | is also | here |
//! |---|---|---|
//! | `election_timeout_min` | the timeout of a vote | the election timeout, or half the fetch timeout if that is more |
//! | `election_timeout_max` | the lease of a leader | that and half the backoff |
//! | `heartbeat_interval` | the timeout of a heartbeat | the request timeout, but less than the timeout of a vote |
//!
//! A follower gives a silent leader its lease, and then waits for a random time between the first
//! two. Together that is at least the fetch timeout. Heartbeats at openraft's interval would be too
//! rare, so the leader triggers them itself (`watchdog`).
use crate::{Error, QuorumConfig};
use openraft::{Config, SnapshotPolicy};
use std::time::Duration;

/// Longest time between two heartbeats of a leader.
const MAX_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// Shorter election timeouts leave no room for a heartbeat.
const MIN_ELECTION_TIMEOUT: Duration = Duration::from_millis(4);
const MILLISECOND: Duration = Duration::from_millis(1);
/// The slowest link over which a controller can catch up.
const MIN_BYTES_PER_SECOND: u64 = 128 << 10;

/// How long a voter waits for the others. [`QuorumConfig`] has the times of elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumTimeouts {
    /// `controller.quorum.fetch.timeout.ms`
    pub fetch: Duration,
    /// `controller.quorum.request.timeout.ms`
    pub request: Duration,
}

impl QuorumTimeouts {
    /// Returns Kafka's defaults for an election timeout of one second, and their proportions for
    /// any other.
    pub fn for_election_timeout(election_timeout: Duration) -> Self {
        let twice = election_timeout.saturating_mul(2);
        Self {
            fetch: twice,
            request: twice,
        }
    }
}

/// Returns the time that a message of this size gets in addition to the request timeout.
pub fn transfer_time(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1000 / MIN_BYTES_PER_SECOND)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timers {
    pub(crate) heartbeat_interval: Duration,
    /// The time for a vote, and for other small messages.
    pub(crate) election: Duration,
    /// For how long a heartbeat confirms a leader.
    pub(crate) lease: Duration,
    /// After this silence a leader steps down, and a follower knows no leader.
    pub(crate) fetch: Duration,
    /// The time for entries of the log and parts of a snapshot, without their [`transfer_time`].
    pub(crate) request: Duration,
}

impl Timers {
    pub(crate) fn new(config: &QuorumConfig, timeouts: QuorumTimeouts) -> Self {
        let configured = config.election_timeout.max(MIN_ELECTION_TIMEOUT);
        let election = configured.max(timeouts.fetch / 2);
        Self {
            heartbeat_interval: (configured / 4).min(MAX_HEARTBEAT_INTERVAL),
            election,
            lease: election.saturating_add((config.election_backoff_max / 2).max(MILLISECOND)),
            fetch: election.saturating_mul(2),
            request: timeouts.request.max(MILLISECOND),
        }
    }

    pub(crate) fn raft_config(&self, cluster_id: &str) -> Result<Config, Error> {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let config = Config {
            cluster_name: cluster_id.to_owned(),
            heartbeat_interval: ms(self.request).min(ms(self.election) - 1),
            election_timeout_min: ms(self.election),
            election_timeout_max: ms(self.lease),
            // The snapshot timer decides, by bytes and time.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: 0,
            purge_batch_size: 1,
            // Every start is a new epoch, as in Kafka, so that two runs of a node are never the
            // same leader.
            enable_leader_restore: Some(false),
            // A controller that was cut off for a while does not end the term of the others when it
            // is back.
            enable_pre_vote: Some(true),
            // A controller that lost its disk gets the log again. Where the settings name the
            // voters, it comes back as the same one.
            allow_log_reversion: Some(true),
            ..Config::default()
        };
        config
            .validate()
            .map_err(|error| Error::Raft(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::NodeId;
    use uuid::Uuid;

    /// From election timeout, backoff, fetch timeout and request timeout to the interval of
    /// heartbeats and openraft's three times.
    #[track_caller]
    fn check(settings: [u64; 4], expected: [u64; 4]) {
        let [election_timeout, election_backoff_max, fetch, request] =
            settings.map(Duration::from_millis);
        let config = QuorumConfig::new("x", NodeId(1), Uuid::nil(), "c");
        let config = QuorumConfig {
            election_timeout,
            election_backoff_max,
            ..config
        };
        let timers = Timers::new(&config, QuorumTimeouts { fetch, request });
        let raft = timers.raft_config("c").expect("any times will do");
        let interval = u64::try_from(timers.heartbeat_interval.as_millis()).unwrap();
        let found = [
            interval,
            raft.heartbeat_interval,
            raft.election_timeout_min,
            raft.election_timeout_max,
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn timers_follow_the_settings() {
        check([1000, 1000, 2000, 2000], [250, 999, 1000, 1500]);
        check([1000, 1000, 10_000, 2000], [250, 2000, 5000, 5500]);
        check([5000, 1000, 2000, 10_000], [250, 4999, 5000, 5500]);
        check([100, 5000, 0, 2000], [25, 99, 100, 2600]);
        check([0, 0, 0, 0], [1, 1, 4, 5]);
    }
}
