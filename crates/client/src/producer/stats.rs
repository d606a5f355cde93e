use std::time::Duration;

/// What a producer has done since it was created. Call [`Producer::stats`](super::Producer::stats)
/// again after some time for rates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Records that were delivered.
    pub records: u64,
    /// The bytes of these records in their batches, without compression.
    pub bytes: u64,
    /// The batches of these records.
    pub batches: u64,
    /// Records that were given up.
    pub failed_records: u64,
    /// Records that were sent again, each time counted.
    pub repeated_records: u64,
    /// Produce requests that were answered or have failed.
    pub requests: u64,
    /// Requests that have failed as a whole, for example because the connection broke.
    pub failed_requests: u64,
    /// The time between each request and its response, added up.
    pub latency: Duration,
    /// The maximum latency so far.
    pub longest_latency: Duration,
    /// How long brokers have slowed the producer down because of quotas.
    pub throttled: Duration,
    /// The bytes of records that are not delivered yet.
    pub buffered: usize,
    /// Calls that wait for free memory at the moment.
    pub waiting: usize,
}

impl Stats {
    /// Counts a request. `throttled` is `None` if the request has failed as a whole.
    pub(super) fn request_ended(&mut self, latency: Duration, throttled: Option<Duration>) {
        self.requests += 1;
        self.latency += latency;
        self.longest_latency = self.longest_latency.max(latency);
        match throttled {
            Some(throttled) => self.throttled += throttled,
            None => self.failed_requests += 1,
        }
    }
}
