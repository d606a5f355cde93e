//! Replaces a node whose keepalives have stopped, before its session times out.
//!
//! A machine that is frozen, or has lost its power or its network, closes no connection, so
//! `broker_watch` does not notice it. Each controller has a [`Witness`] instead. If the leading
//! controller is silent, the others elect a new one. The leader takes the partitions from a broker
//! whose silence is confirmed.
use crate::context::{NodeContext, marks::WITNESS_MARK};
use ::metadata::controller::{Decision, Keepalive, Sessions, Witness};
use base::{CollectOrdered, LeaderEpoch, NodeId};
use parking_lot::Mutex;
use quorum::Quorum;
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::Notify, time::sleep};

const TICKS_PER_TIMEOUT: u32 = 16;

/// Receives the keepalives for this node's controller, and acts when they stop.
#[derive(Debug)]
pub(crate) struct SilenceWatch {
    node: Arc<NodeContext>,
    voter: Quorum,
    witness: Mutex<Witness>,
    tick_interval: Duration,
    ticks: Notify,
}

impl SilenceWatch {
    /// Returns `None` if `mainstem.silence.timeout.ms` does not apply.
    pub(crate) fn new(node: &Arc<NodeContext>, voter: &Quorum) -> Option<Arc<Self>> {
        let timeout = node.config.silence_timeout()?;
        Some(Arc::new(Self {
            node: node.clone(),
            voter: voter.clone(),
            witness: Mutex::new(Witness::new(node.node_id, timeout, Instant::now())),
            tick_interval: timeout / TICKS_PER_TIMEOUT,
            ticks: Notify::new(),
        }))
    }

    /// Notes a keepalive. Returns the epoch in which this controller leads, if it does.
    pub(crate) fn receive(&self, keepalive: Keepalive) -> Option<LeaderEpoch> {
        self.witness.lock().receive(keepalive, Instant::now());
        let leader = self.voter.quorum_leader();
        (leader.id == Some(self.node.node_id)).then_some(leader.epoch)
    }

    /// Returns the nodes that this controller does not hear.
    pub(crate) fn suspects(&self) -> BTreeSet<NodeId> {
        self.witness.lock().suspects(Instant::now())
    }

    /// Ticks until it is aborted. `ping_shards` waits for each thread that reads keepalives, so
    /// that one that stalls counts as a pause of this controller.
    pub(crate) async fn run_witness<F: Future<Output = ()>>(
        self: Arc<Self>,
        ping_shards: impl Fn() -> F,
    ) {
        wait_for_witnesses(&self.node).await;
        loop {
            sleep(self.tick_interval).await;
            ping_shards().await;
            let voters = self.voter.voter_endpoints().into_keys().collect_set();
            self.witness.lock().tick(voters, Instant::now());
            self.voter.set_suspects(self.suspects());
            self.ticks.notify_one();
        }
    }

    /// Replaces silent brokers while this controller leads, until it is aborted. Commits wait for
    /// disks, so ticks are another task.
    pub(crate) async fn run_failover(self: Arc<Self>) {
        loop {
            self.ticks.notified().await;
            for suspect in self.suspects() {
                if self.voter.is_leader() {
                    self.replace(suspect).await;
                }
            }
        }
    }

    async fn replace(self: &Arc<Self>, broker: NodeId) {
        let watch = self.clone();
        // The decision may wait for its turn, so it reads the witness only then.
        let decide = move |image: &_, sessions: &mut Sessions| {
            let (witness, now) = (watch.witness.lock().clone(), Instant::now());
            Ok(
                match witness
                    .confirmed(now)
                    .into_iter()
                    .find(|node| node.id == broker)
                {
                    Some(node) => sessions.replace_silent(image, node, &witness.overdue(now), now),
                    None => Decision::reply(false),
                },
            )
        };

        // After a failure, the next tick tries again.
        if self
            .voter
            .decide_with_sessions(decide)
            .await
            .is_ok_and(|committed| committed.reply)
        {
            tracing::warn!(%broker, "the broker is silent for mainstem.silence.timeout.ms; other in-sync replicas \
                 take its partitions");
        }
    }
}

/// Waits until two controllers take keepalives. Fewer can confirm no silence.
pub(super) async fn wait_for_witnesses(node: &NodeContext) {
    let mut changes = node.metadata.changes();
    while witnesses(node).len() < 2 && changes.next_image().await.is_some() {}
}

/// Returns the controllers whose registration asks for keepalives.
pub(super) fn witnesses(node: &NodeContext) -> BTreeSet<NodeId> {
    let image = node.image();
    let marked = image.controllers().filter(|controller| {
        controller
            .features
            .keys()
            .any(|name| **name == *WITNESS_MARK)
    });
    marked.map(|controller| controller.id).collect_set()
}
