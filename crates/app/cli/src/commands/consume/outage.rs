//! Notices that nothing comes any more because no broker sends it.
//!
//! The client retries for as long as it is polled, and reports nothing meanwhile. But a person who
//! waits must learn that the broker is gone, and a command with an end must not wait for ever.
use crate::failure::{Exit, Failure, connection, description_of};
use client::{Cluster, Consumer, Error, TopicPartition};
use protocol::MetadataRequest;
use std::{
    future::pending,
    mem,
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, task::JoinSet};

/// How long a command with an end waits for a broker, unless `default.api.timeout.ms` is set.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// An outage is reported after this time without a response.
const REPORT_DELAY: Duration = Duration::from_secs(3);

/// Time between two probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// A change that the user must know about.
#[derive(Debug)]
pub(super) enum OutageEvent {
    Start,
    /// A broker responds again, after a [`OutageEvent::Start`].
    End,
    /// The outage has lasted for the timeout.
    Timeout(Failure),
}

/// Probes in the background whether any broker responds. Ends when it is dropped.
#[derive(Debug)]
pub(super) struct OutageDetector {
    event: mpsc::Receiver<OutageEvent>,
    _task: JoinSet<()>,
}

impl OutageDetector {
    pub(super) fn start(cluster: &Cluster, limit: Option<Duration>) -> Self {
        let (report, event) = mpsc::channel(1);
        let mut task = JoinSet::new();
        task.spawn(watch(cluster.clone(), limit, report));
        Self { event, _task: task }
    }

    pub(super) async fn next_event(&mut self) -> OutageEvent {
        match self.event.recv().await {
            Some(event) => event,
            None => pending().await,
        }
    }
}

async fn watch(cluster: Cluster, limit: Option<Duration>, report: mpsc::Sender<OutageEvent>) {
    let mut outage = Outage {
        limit,
        ..Outage::default()
    };
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let sent_at = Instant::now();
        let error = probe(&cluster).await;
        if let Some(event) = outage.record_probe(sent_at, Instant::now(), error)
            && report.send(event).await.is_err()
        {
            return;
        }
    }
}

/// Returns the error if no broker responds. A response with an error code counts, too.
async fn probe(cluster: &Cluster) -> Option<Error> {
    let response = async {
        let request = MetadataRequest {
            topics: Some(Vec::new()),
            ..Default::default()
        };
        cluster.any().await?.request(&request).await
    };
    response
        .await
        .err()
        .filter(|error| error.is_connection() || matches!(error, Error::RequestTimeout { .. }))
}

#[derive(Debug, Default)]
struct Outage {
    limit: Option<Duration>,
    /// When the first probe without a response was sent.
    since: Option<Instant>,
    is_reported: bool,
}

impl Outage {
    fn record_probe(
        &mut self,
        sent_at: Instant,
        now: Instant,
        error: Option<Error>,
    ) -> Option<OutageEvent> {
        let Some(error) = error else {
            self.since = None;
            return mem::take(&mut self.is_reported).then_some(OutageEvent::End);
        };
        let lasted = now - *self.since.get_or_insert(sent_at);
        if let Some(limit) = self.limit.filter(|limit| lasted >= *limit) {
            return Some(OutageEvent::Timeout(gone(&error, limit)));
        }
        let is_new = !self.is_reported && lasted >= REPORT_DELAY;
        self.is_reported |= is_new;
        is_new.then_some(OutageEvent::Start)
    }
}

/// Returns the addresses of the brokers for a message.
pub(super) fn addresses() -> String {
    connection::bootstrap_state().addresses.join(", ")
}

fn gone(error: &Error, limit: Duration) -> Failure {
    let what = format!(
        "no broker answered for {} s: {}",
        limit.as_secs_f64(),
        description_of(error)
    );
    Failure::new(Exit::Connection, what)
        .next_step("to wait longer, set -X default.api.timeout.ms=MILLISECONDS")
}

/// What a command with an end waits for although there are brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Missing {
    /// The records of a partition, such as one without a leader.
    Records(TopicPartition),
    /// A partition for this member of the group.
    Partition,
}

/// Notices that a command with an end comes no closer to it.
#[derive(Debug)]
pub(super) struct Progress {
    limit: Option<Duration>,
    /// Whether a member of a group needs a partition to reach its end.
    needs_partition: bool,
    /// How long polls have waited in vain. Time in which the command itself was stopped does not
    /// count.
    waited: Duration,
    /// The sum of all positions, and the number of partitions.
    position: (i64, usize),
}

impl Progress {
    pub(super) fn new(limit: Option<Duration>, needs_partition: bool) -> Self {
        Self {
            limit,
            needs_partition,
            waited: Duration::ZERO,
            position: (0, 0),
        }
    }

    /// Must be called after each poll that returned nothing, with the time that it waited. Returns
    /// what has been missing for as long as the limit.
    pub(super) fn missing(&mut self, waited: Duration, consumer: &Consumer) -> Option<Missing> {
        let limit = self.limit?;
        let assigned = consumer.assignment();
        let positions = consumer.positions();
        let position = (
            positions.values().map(|position| position.offset).sum(),
            assigned.len(),
        );

        // A member that still joins waits for the others, which may take longer.
        let is_member = || {
            consumer
                .group_metadata()
                .is_some_and(|member| member.generation > 0)
        };
        let missing = if assigned.is_empty() {
            (self.needs_partition && is_member()).then_some(Missing::Partition)
        } else {
            assigned
                .into_iter()
                .find(|at| consumer.current_lag(at) != Some(0))
                .map(Missing::Records)
        };

        if missing.is_none() || self.position != position {
            self.waited = Duration::ZERO;
        }
        self.position = position;
        self.waited += waited;
        missing.filter(|_| self.waited >= limit)
    }
}

/// Returns why something is missing.
pub(super) async fn explain(cluster: &Cluster, missing: &Missing, limit: Duration) -> Failure {
    if let Some(error) = probe(cluster).await {
        return gone(&error, limit);
    }
    let seconds = limit.as_secs_f64();
    let Missing::Records(at) = missing else {
        let what = format!(
            "this member got no partition for {seconds} s, because other members of the group \
             have all"
        );
        return Failure::new(Exit::Timeout, what).next_step("`mainstem group describe` shows them");
    };

    let metadata = cluster.metadata();
    let partition = metadata
        .topics
        .get(&at.topic)
        .and_then(|topic| topic.partition(at.partition));
    let (reason, next_step) = match partition.and_then(|partition| partition.leader) {
        Some(leader) => (
            format!("its leader is broker {leader}"),
            "look at the log of this broker",
        ),
        None => (
            "it has no leader".to_owned(),
            "start the brokers that have its replicas",
        ),
    };

    let what = format!("{at} sent no records for {seconds} s; {reason}");
    Failure::new(Exit::Timeout, what).next_step(next_step)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays probes as `(second, is there a response)`, and returns the events.
    fn play(limit: Option<u64>, probes: &[(u64, bool)]) -> Vec<(u64, &'static str)> {
        let start = Instant::now();
        let mut outage = Outage {
            limit: limit.map(Duration::from_secs),
            ..Outage::default()
        };
        let mut all = Vec::new();

        for (second, has_response) in probes {
            let now = start + Duration::from_secs(*second);
            let error = (!has_response).then(|| Error::Disconnected {
                address: "a:1".into(),
            });
            let event = outage.record_probe(now, now, error);
            all.extend(event.map(|event| match event {
                OutageEvent::Start => (*second, "silence"),
                OutageEvent::End => (*second, "answer"),
                OutageEvent::Timeout(_) => (*second, "too long"),
            }));
        }
        all
    }

    #[test]
    fn an_outage_is_reported_once() {
        let gone = |from, until| (from..until).map(|second| (second, false));
        let probes: Vec<_> = gone(0, 9)
            .chain([(9, true)])
            .chain(gone(10, 12))
            .chain([(12, true)])
            .collect();
        assert_eq!(play(None, &probes), [(3, "silence"), (9, "answer")]);
        let probes: Vec<_> = gone(0, 11).collect();
        assert_eq!(play(Some(10), &probes), [(3, "silence"), (10, "too long")]);
        assert_eq!(play(Some(1), &probes[..2]), [(1, "too long")]);
    }
}
