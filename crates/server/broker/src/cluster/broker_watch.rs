//! Tells the controller at once when the process of a broker has ended.
//!
//! Each controller keeps an idle connection to each broker that is not fenced. When a process ends,
//! its operating system closes that connection and refuses the next one. Both together end the
//! broker's session early ([`Sessions::note_refused`]).
//!
//! - A broker that is busy or frozen keeps its sockets, and a machine without power or network
//!   sends nothing. See `silence` for them.
//! - A refusal counts only at an address that accepted a connection before. A controller may be
//!   unable to reach a broker's listener at all, because of a firewall or because the advertised
//!   address works only for clients.
//! - Nothing is sent, so no credentials are needed. A listener with TLS or SASL closes such a
//!   connection after a while, and the next one is accepted.
//! - Controllers that do not lead watch, too. So a new leader knows that the broker on the former
//!   leader's node is gone.
use crate::context::{
    NodeContext,
    security::inter_broker_listener,
    tasks::{self, AbortOnDrop},
};
use ::metadata::{
    BrokerRegistration, Endpoint,
    controller::{Decision, Sessions},
};
use base::{BrokerEpoch, CollectOrdered, NodeId};
use host::network::Stream;
use quorum::Quorum;
use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::{
    io::AsyncReadExt,
    time::{Instant, sleep, timeout},
};
use transport::Backoff;

/// Pauses between attempts to reach a broker, and between connections that it closes at once.
const RECONNECT: Backoff = Backoff {
    initial: Duration::from_millis(5),
    max: Duration::from_secs(1),
};
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between attempts to connect after a connection was closed.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// Watches the brokers on other nodes, until it is aborted.
pub(crate) async fn watch_brokers(node: Arc<NodeContext>, voter: Quorum) {
    let mut changes = node.metadata.changes();
    let mut tasks = BTreeMap::new();
    loop {
        let image = changes.image();
        let others = image
            .live_brokers()
            .filter(|broker| broker.id != node.node_id);
        let others: BTreeMap<_, _> = others
            .map(|broker| ((broker.id, broker.epoch), broker))
            .collect_map();
        tasks.retain(|registration, _| others.contains_key(registration));
        for (registration, broker) in others {
            tasks
                .entry(registration)
                .or_insert_with(|| BrokerWatch::start(&node, &voter, broker));
        }

        if changes.next_image().await.is_none() {
            return;
        }
    }
}

/// The watch over one registration of a broker.
struct BrokerWatch {
    node: Arc<NodeContext>,
    voter: Quorum,
    broker: NodeId,
    epoch: BrokerEpoch,
    endpoint: Endpoint,
}

impl BrokerWatch {
    /// Returns `None` for a broker without a listener.
    fn start(
        node: &Arc<NodeContext>,
        voter: &Quorum,
        broker: &BrokerRegistration,
    ) -> Option<AbortOnDrop> {
        let endpoint = broker
            .endpoint(&inter_broker_listener(&node.config))
            .or(broker.endpoints.first())?;
        let node = node.clone();
        let voter = voter.clone();
        let endpoint = endpoint.clone();
        let watch = Self {
            node,
            voter,
            broker: broker.id,
            epoch: broker.epoch,
            endpoint,
        };
        Some(AbortOnDrop(tasks::spawn(watch.run())))
    }

    async fn run(self) {
        loop {
            let (first, address) = self.reach().await;
            let mut next = Some(first);
            let mut short_lived = 0;
            while let Some(stream) = next {
                let opened = Instant::now();
                self.wait_until_closed(stream).await;
                let closed_at = Instant::now();
                // A process that is ending may accept one more connection. A proxy accepts all, and
                // closes them.
                short_lived = if closed_at - opened < RECONNECT.max {
                    short_lived + 1
                } else {
                    0
                };
                sleep(RECONNECT.wait(short_lived, rand::random())).await;
                next = self.probe(address, closed_at).await;
            }
        }
    }

    /// Connects for the first time. A broker begins to listen a moment after it is unfenced.
    async fn reach(&self) -> (Stream, SocketAddr) {
        let Endpoint { host, port, .. } = &self.endpoint;
        let mut failures = 0_u32;
        loop {
            for address in self
                .node
                .host
                .network
                .look_up(host, *port)
                .await
                .unwrap_or_default()
            {
                if let Ok(stream) = self.connect(address).await {
                    return (stream, address);
                }
            }
            failures = failures.saturating_add(1);
            sleep(RECONNECT.wait(failures, rand::random())).await;
        }
    }

    async fn wait_until_closed(&self, mut stream: Stream) {
        let _counted = OpenConnection::count(&self.node);
        while let Ok(1..) = stream.read(&mut [0; 64]).await {}
    }

    /// Connects again, and reports each refusal to the controller if it leads. Gives up when the
    /// session has timed out anyway.
    async fn probe(&self, address: SocketAddr, closed_at: Instant) -> Option<Stream> {
        let broker = self.broker;
        let epoch = self.epoch;
        let mut is_logged = false;
        while closed_at.elapsed() < self.node.config.node.broker_session_timeout_ms {
            match self.connect(address).await {
                Ok(stream) => return Some(stream),
                Err(error)
                    if error.kind() == io::ErrorKind::ConnectionRefused
                        && self.voter.is_leader() =>
                {
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::info!(%broker, %address, "the broker closed its connection and refuses new ones, so its \
                             session ends early");
                    }
                    let note = move |_: &_, sessions: &mut Sessions| {
                        sessions.note_refused(broker, epoch, closed_at.into_std());
                        Ok(Decision::reply(()))
                    };
                    // It fails if this controller no longer leads. The next leader has a watch of
                    // its own.
                    let _ = self.voter.decide_with_sessions(note).await;
                }
                Err(_) => {}
            }
            sleep(PROBE_INTERVAL).await;
        }
        None
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        timeout(CONNECT_TIMEOUT, self.node.host.network.connect(address)).await?
    }
}

/// Counts a connection in the metrics until it is dropped.
struct OpenConnection<'a>(&'a NodeContext);

impl<'a> OpenConnection<'a> {
    fn count(node: &'a NodeContext) -> Self {
        node.metrics.watched_brokers.fetch_add(1, Relaxed);
        Self(node)
    }
}

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        self.0.metrics.watched_brokers.fetch_sub(1, Relaxed);
    }
}
