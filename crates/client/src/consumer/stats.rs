use super::Consumer;
use std::time::Duration;

/// What a consumer has done since it was created. Call [`Consumer::stats`] again after some time
/// for rates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Records of the batches that were returned, or from which records were returned.
    pub records: u64,
    /// The bytes of these batches, as they were fetched.
    pub bytes: u64,
    /// Record batches that were fetched.
    pub batches: u64,
    /// Fetch requests that were answered.
    pub fetches: u64,
    /// Fetch requests that have failed.
    pub failed_fetches: u64,
    /// The time between each fetch and its response, added up. Brokers hold a response back until
    /// they have records.
    pub fetch_latency: Duration,
    /// The maximum time from a fetch request to its response.
    pub longest_fetch_latency: Duration,
    /// How long brokers have slowed the consumer down because of quotas.
    pub throttled: Duration,
    /// How far the consumer is behind the end of a partition, for the partition where that is most.
    /// See [`Consumer::current_lag`]. `None` if no partition was fetched yet.
    pub most_lag: Option<i64>,
    /// Commits that were stored.
    pub commits: u64,
    /// Offset commits that have failed.
    pub failed_commits: u64,
    /// How often partitions were assigned, revoked or lost.
    pub changes: u64,
}

impl Stats {
    pub(super) fn fetched(&mut self, latency: Duration, throttled: Option<Duration>) {
        match throttled {
            Some(throttled) => {
                self.fetches += 1;
                self.throttled += throttled;
                self.fetch_latency += latency;
                self.longest_fetch_latency = self.longest_fetch_latency.max(latency);
            }
            None => self.failed_fetches += 1,
        }
    }
}

impl Consumer {
    /// Returns counters of what this consumer has done.
    ///
    /// ```no_run
    /// # fn show(consumer: &mainstem_client::Consumer) {
    /// let stats = consumer.stats();
    /// println!("{} records, {} behind", stats.records, stats.most_lag.unwrap_or(0));
    /// # }
    /// ```
    pub fn stats(&self) -> Stats {
        let assigned = self.assignment();
        let most_lag = assigned.iter().filter_map(|at| self.current_lag(at)).max();
        Stats {
            most_lag,
            ..self.state().stats
        }
    }
}
