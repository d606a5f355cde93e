//! Finds out whether a broker that does not respond has left the cluster.
//!
//! A machine that loses its power or its network closes no connection, and the cluster replaces it
//! long before a request times out. So while a response is overdue, the client asks another broker,
//! a witness, for the list of brokers. It gives the request up only if a second witness confirms
//! that the broker is missing there. A broker that is merely slow keeps its requests.
//!
//! A silent broker with the only replica of some partition stays in that list until its session
//! ends, and loses all other partitions earlier. So a broker also counts as gone if it is missing
//! or out of sync, and does not respond on a second connection.
//!
//! All overdue requests share the probes. Nothing is sent, and no task runs, while responses come
//! in time. The exception is a fetch that may wait for seconds: see [`idle`].
//!
//! Not here: a broker that is still in sync and no longer leads. See `producer/flights.rs` and
//! `consumer/overdue.rs`.
mod idle;
mod witnesses;

use crate::{
    Broker, Connection, Error, Metadata,
    connection::Dialer,
    future::{BoxFuture, boxed},
    retry::within,
};
use base::NodeId;
use protocol::{MetadataRequest, metadata::request::MetadataRequestTopic};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, RwLock},
    time::{Duration, Instant},
};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use witnesses::Witnesses;

/// How much later than expected a response must be before other brokers are asked.
const OVERDUE_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct SilenceDetector {
    dialer: Arc<Dialer>,
    metadata: Arc<RwLock<Arc<Metadata>>>,
    state: Mutex<State>,
    /// Signals the end of a probe.
    probed: Notify,
    /// Signals that a broker was found to be gone.
    removed: Notify,
}

#[derive(Debug)]
struct State {
    witnesses: Witnesses,
    /// Only probes use these, so that they wait behind no other request.
    connections: HashMap<NodeId, Connection>,
    /// When each broker was last found to be gone.
    gone_at: HashMap<NodeId, Instant>,
}

impl SilenceDetector {
    pub(crate) fn new(dialer: Arc<Dialer>, metadata: Arc<RwLock<Arc<Metadata>>>) -> Self {
        let witnesses = Witnesses::new(rand::random());
        let state = State {
            witnesses,
            connections: HashMap::new(),
            gone_at: HashMap::new(),
        };
        Self {
            dialer,
            metadata,
            state: Mutex::new(state),
            probed: Notify::new(),
            removed: Notify::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state
            .lock()
            .expect("nothing panics while it holds this lock")
    }

    fn metadata(&self) -> Arc<Metadata> {
        self.metadata
            .read()
            .expect("nothing panics while it holds this lock")
            .clone()
    }

    /// Returns when one of the suspects is gone. `known` is from the time of the request, so it
    /// still has their addresses.
    fn until_gone(
        self: Arc<Self>,
        suspects: Vec<NodeId>,
        known: Arc<Metadata>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let since = Instant::now();
            loop {
                let probed = self.probed.notified();
                let now = Instant::now();
                let interval = witnesses::interval(now.saturating_duration_since(since));
                let gone = suspects
                    .iter()
                    .copied()
                    .find(|id| self.state().witnesses.is_gone(now, *id, since));
                if let Some(gone) = gone {
                    let named = self.state().witnesses.named_brokers(since);
                    self.learn_brokers(named);
                    return self.remove(gone, now);
                }

                let mut others: Vec<_> = known
                    .brokers
                    .keys()
                    .copied()
                    .filter(|id| suspects != [*id])
                    .collect();
                let doubt = |id: &NodeId| {
                    self.state()
                        .witnesses
                        .doubting(*id, since)
                        .map(|by| (*id, by))
                };
                let doubts: Vec<_> = suspects.iter().filter_map(doubt).collect();
                self.probe_one_of(&others, &known, interval);
                for (suspect, witness) in doubts {
                    others.retain(|id| ![suspect, witness].contains(id));
                    self.probe_one_of(&others, &known, interval);
                    self.probe_one_of(&[suspect], &known, interval);
                }
                let _ = timeout(interval, probed).await;
            }
        })
    }

    /// Adds the brokers that witnesses have named. Otherwise a client that needs no new metadata
    /// would lose a witness with each failover, although that broker has come back.
    fn learn_brokers(&self, named: Vec<Broker>) {
        let mut metadata = self
            .metadata
            .write()
            .expect("nothing panics while it holds this lock");
        for broker in named {
            // Without any broker, the client is starting over from the bootstrap addresses.
            if !metadata.brokers.is_empty() && !metadata.brokers.contains_key(&broker.id) {
                Arc::make_mut(&mut *metadata)
                    .brokers
                    .insert(broker.id, broker);
            }
        }
    }

    /// Keeps further requests away from a broker, until metadata names it again.
    fn remove(&self, node: NodeId, now: Instant) {
        tracing::debug!(%node, "a broker does not respond, and has left the cluster");
        self.state().gone_at.insert(node, now);
        let mut metadata = self
            .metadata
            .write()
            .expect("nothing panics while it holds this lock");
        if metadata.brokers.contains_key(&node) {
            Arc::make_mut(&mut *metadata).brokers.remove(&node);
        }
        drop(metadata);
        self.removed.notify_waiters();
    }

    /// Starts a probe if one is due. It has a task of its own, because other requests wait for it
    /// as well.
    fn probe_one_of(
        self: &Arc<Self>,
        brokers: &[NodeId],
        known: &Arc<Metadata>,
        interval: Duration,
    ) {
        let Some(id) = self
            .state()
            .witnesses
            .begin_probe(Instant::now(), brokers, interval)
        else {
            return;
        };

        let detector = self.clone();
        let known = known.clone();
        tokio::spawn(boxed(async move {
            let response = within(
                witnesses::PROBE_TIMEOUT,
                "a witness",
                detector.request_metadata(id, &known),
            )
            .await;
            // Another cluster may have the address of the witness by now.
            let response = response
                .ok()
                .filter(|response| response.cluster_id == known.cluster_id);
            detector.state().witnesses.end_probe(id, response);
            detector.probed.notify_waiters();
        }));
    }

    async fn request_metadata(&self, id: NodeId, known: &Metadata) -> Result<Metadata, Error> {
        let witness = known.brokers.get(&id).ok_or(Error::UnknownBroker(id))?;
        let open = self
            .state()
            .connections
            .remove(&witness.id)
            .filter(Connection::is_open);
        let connection = match open {
            Some(connection) => connection,
            None => self.dialer.open(&witness.address).await?,
        };
        let topic = |name: &str| MetadataRequestTopic {
            name: Some(name.into()),
            ..Default::default()
        };
        let topics = Some(
            witnesses::sample_topics(known)
                .into_iter()
                .map(topic)
                .collect(),
        );
        let request = MetadataRequest {
            topics,
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let response = connection.request(&request).await?;
        self.state().connections.insert(witness.id, connection);
        Ok(Metadata::of(&response))
    }
}

/// The broker at the other end of a connection.
#[derive(Debug)]
pub(crate) struct Peer {
    detector: Arc<SilenceDetector>,
    /// It is one of these. A bootstrap address that no broker advertises can lead to any of them.
    candidates: Mutex<Vec<NodeId>>,
    connected_at: Instant,
}

impl Peer {
    pub(crate) fn new(detector: &Arc<SilenceDetector>, id: Option<NodeId>) -> Self {
        let candidates = Mutex::new(id.into_iter().collect());
        Self {
            detector: detector.clone(),
            candidates,
            connected_at: Instant::now(),
        }
    }

    fn candidates(&self) -> MutexGuard<'_, Vec<NodeId>> {
        self.candidates
            .lock()
            .expect("nothing panics while it holds this lock")
    }

    /// Looks in the metadata for the broker that has this address.
    pub(crate) fn identify(&self, address: &str) {
        let metadata = self.detector.metadata();
        if self.is_identified() {
            return;
        }
        let matching = metadata
            .brokers
            .values()
            .filter(|broker| broker.address.to_string() == address);
        let matching: Vec<NodeId> = matching.map(|broker| broker.id).collect();
        *self.candidates() = if matching.is_empty() {
            metadata.brokers.keys().copied().collect()
        } else {
            matching
        };
    }

    pub(crate) fn is_identified(&self) -> bool {
        self.candidates().len() == 1
    }

    /// Whether the broker may have left the cluster since the connection was opened.
    pub(crate) fn may_be_gone(&self) -> bool {
        self.has_left_since(self.connected_at)
    }

    fn has_left_since(&self, since: Instant) -> bool {
        let candidates = self.candidates();
        let state = self.detector.state();
        candidates
            .iter()
            .filter_map(|id| state.gone_at.get(id))
            .any(|at| *at > since)
    }

    /// Returns when something that is `expected_after` this time is overdue, and a candidate has
    /// left the cluster. It returns earlier if another request or a probe finds that out.
    pub(crate) async fn until_gone(&self, expected_after: Duration) {
        let known = self.detector.metadata();
        if !self.has_witness(&known) {
            return std::future::pending().await;
        }

        let sent_at = Instant::now();
        let found_by_others = async {
            loop {
                self.detector.removed.notified().await;
                if self.is_identified() && self.has_left_since(sent_at) {
                    return;
                }
            }
        };

        let found_here = async {
            let overdue_after = expected_after.saturating_add(OVERDUE_AFTER);
            if expected_after > idle::PROBE_INTERVAL && self.is_identified() {
                let id = self.candidates()[0];
                if timeout(
                    overdue_after,
                    Box::pin(idle::until_gone(&self.detector, id, &known)),
                )
                .await
                .is_ok()
                {
                    return;
                }
            } else {
                sleep(overdue_after).await;
            }

            let suspects = self.candidates().clone();
            self.detector.clone().until_gone(suspects, known).await;
        };
        tokio::select! {
            biased;
            () = found_by_others => {}
            () = found_here => {}
        }
    }

    fn has_witness(&self, metadata: &Metadata) -> bool {
        let first = self.candidates().first().copied();
        // Controllers do not respond to probes.
        !self.detector.dialer.config.controllers
            && first.is_some_and(|first| metadata.brokers.keys().any(|id| *id != first))
    }
}

#[cfg(test)]
mod tests;
