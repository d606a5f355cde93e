//! Pure: which broker to ask about a silent one and when, and what the responses prove.
use crate::{Broker, Metadata, Partition, Topic};
use base::NodeId;
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// A witness that does not respond is asked again after this time. Others are asked meanwhile.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// A witness whose probe has failed is asked again after this time.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// How long a broker that a witness doubts has to respond to a probe of its own.
const SUSPECT_TIMEOUT: Duration = Duration::from_millis(300);
/// Probes do not ask about larger topics, so that they stay cheap.
const MAX_PARTITIONS: usize = 500;

/// Returns the names of a few small topics whose in-sync replicas show the state of all brokers.
pub(super) fn sample_topics(metadata: &Metadata) -> Vec<&str> {
    let mut names = Vec::new();
    for id in metadata.brokers.keys() {
        let small = metadata
            .topics
            .values()
            .filter(|topic| topic.partitions.len() <= MAX_PARTITIONS);
        let replicated = small.filter(|topic| replicated_on(topic, *id).next().is_some());
        if let Some(topic) = replicated.min_by_key(|topic| topic.partitions.len())
            && !names.contains(&&*topic.name)
        {
            names.push(&*topic.name);
        }
    }
    names
}

/// Returns the partitions that have a replica on this broker, and one in sync on another.
fn replicated_on(topic: &Topic, id: NodeId) -> impl Iterator<Item = &Partition> {
    topic
        .partitions
        .iter()
        .filter(move |it| it.replicas.contains(&id) && it.isr.iter().any(|other| *other != id))
}

/// Returns the time between probes. It grows, because a rebalance or a quota can delay a response
/// for minutes.
pub(super) fn interval(overdue_for: Duration) -> Duration {
    (overdue_for / 20).clamp(Duration::from_millis(150), Duration::from_secs(1))
}

#[derive(Debug)]
pub(super) struct Witnesses {
    /// Differs between clients, so that they do not all ask the same broker.
    rotation: u16,
    /// The last probe of each witness, with the time at which it began.
    probes: HashMap<NodeId, (Instant, Probe)>,
}

#[derive(Debug)]
enum Probe {
    Pending,
    Failed,
    Responded(Metadata),
}

impl Witnesses {
    pub(super) fn new(rotation: u16) -> Self {
        Self {
            rotation,
            probes: HashMap::new(),
        }
    }

    /// Returns the one of these brokers that must be asked now. That is always the same one while
    /// it responds in time.
    pub(super) fn begin_probe(
        &mut self,
        now: Instant,
        brokers: &[NodeId],
        interval: Duration,
    ) -> Option<NodeId> {
        let (last, first) =
            brokers.split_at(usize::from(self.rotation).checked_rem(brokers.len())?);
        for id in first.iter().chain(last) {
            match self.probes.get(id) {
                Some((at, Probe::Failed)) if now < *at + RETRY_AFTER => {}
                Some((at, _)) if now < *at + interval => return None,
                // The task of a probe can end with its runtime, without a result.
                Some((at, Probe::Pending)) if now < *at + PROBE_TIMEOUT + RETRY_AFTER => {}
                _ => {
                    self.probes.insert(*id, (now, Probe::Pending));
                    return Some(*id);
                }
            }
        }
        None
    }

    /// Records the response of a witness. One that does not name itself is fenced or starting, and
    /// proves nothing.
    pub(super) fn end_probe(&mut self, witness: NodeId, response: Option<Metadata>) {
        if let Some((_, probe)) = self.probes.get_mut(&witness) {
            *probe = response
                .filter(|it| it.brokers.contains_key(&witness))
                .map_or(Probe::Failed, Probe::Responded);
        }
    }

    /// Whether the last probe of this broker has failed or is overdue.
    pub(super) fn is_unresponsive(&self, now: Instant, id: NodeId) -> bool {
        match self.probes.get(&id) {
            Some((at, Probe::Pending)) => now >= *at + SUSPECT_TIMEOUT,
            Some((_, Probe::Failed)) => true,
            Some((_, Probe::Responded(_))) | None => false,
        }
    }

    /// Whether two witnesses miss the broker, or one doubts it and it does not respond to a probe
    /// either. One witness alone may have old metadata.
    pub(super) fn is_gone(&self, now: Instant, id: NodeId, since: Instant) -> bool {
        let is_silent = matches!(
            self.probes.get(&id),
            Some((at, Probe::Pending)) if (*at + SUSPECT_TIMEOUT..*at + PROBE_TIMEOUT).contains(&now)
        );
        let missing = self
            .responses(since)
            .filter(|(_, response)| !response.brokers.contains_key(&id));
        missing.count() >= 2 || (is_silent && self.doubting(id, since).is_some())
    }

    /// Returns a witness that misses the broker, or says that all its partitions go on without it.
    pub(super) fn doubting(&self, id: NodeId, since: Instant) -> Option<NodeId> {
        self.responses(since).find_map(|(witness, response)| {
            let mut partitions = response
                .topics
                .values()
                .flat_map(|topic| replicated_on(topic, id))
                .peekable();
            let is_out_of_sync =
                partitions.peek().is_some() && partitions.all(|it| !it.isr.contains(&id));
            (is_out_of_sync || !response.brokers.contains_key(&id)).then_some(witness)
        })
    }

    /// Returns the brokers in the responses of all witnesses.
    pub(super) fn named_brokers(&self, since: Instant) -> Vec<Broker> {
        self.responses(since)
            .flat_map(|(_, response)| response.brokers.values().cloned())
            .collect()
    }

    /// Earlier probes do not count, because the broker may have come back.
    fn responses(&self, since: Instant) -> impl Iterator<Item = (NodeId, &Metadata)> {
        self.probes
            .iter()
            .filter_map(move |(witness, (at, probe))| match probe {
                Probe::Responded(response) if *at >= since => Some((*witness, response)),
                _ => None,
            })
    }
}
