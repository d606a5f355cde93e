//! Sends requests to other brokers.
use crate::context::NodeContext;
use base::{CollectOrdered, NodeId, Offset};
use parking_lot::Mutex;
use protocol::Request;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::task::JoinSet;
use transport::{Address, Backoff, Config, Dialer, Peers, Purpose};

/// How long a broker may take to accept a connection, and to respond to a short request.
const TIMEOUT: Duration = Duration::from_secs(2);
const RECONNECT: Backoff = Backoff {
    initial: Duration::from_millis(50),
    max: Duration::from_millis(200),
};

/// One connection to each broker, at the listener that brokers use among themselves. None is opened
/// before it is needed.
///
/// A broker responds to the requests of a connection in order. So requests that must not wait for
/// each other need an instance each.
#[derive(Debug)]
pub(crate) struct OtherBrokers {
    node: Arc<NodeContext>,
    peers: Arc<Peers>,
    /// The end of the metadata that the addresses are from.
    addresses_at: Mutex<Offset>,
}

impl OtherBrokers {
    /// For requests that a broker responds to at once.
    pub(crate) fn new(node: Arc<NodeContext>) -> Self {
        Self::with_timeout(node, TIMEOUT)
    }

    /// For requests that may take up to `timeout`.
    pub(crate) fn with_timeout(node: Arc<NodeContext>, timeout: Duration) -> Self {
        let connections = Config {
            client_id: format!("broker-{}", node.node_id),
            connect_timeout: TIMEOUT,
            request_timeout: timeout,
            network: node.host.network.clone(),
            ..Config::default()
        };
        let dialer = Dialer::with_credentials(connections, node.security.to_brokers.clone());
        let peers = Arc::new(Peers::new(dialer, RECONNECT).in_cluster(&node.cluster_id));
        Self {
            node,
            peers,
            addresses_at: Mutex::new(Offset::NONE),
        }
    }

    /// Sends a request in the highest version that both brokers have, and waits for the response.
    /// Nothing is retried.
    pub(crate) async fn send<R: Request>(
        &self,
        broker: NodeId,
        request: &R,
    ) -> Result<R::Response, transport::Error> {
        self.update_addresses();
        self.peers.request(broker, Purpose::Control, request).await
    }

    /// Sends all requests at the same time. Returns the responses that came in time.
    pub(crate) async fn request_each<R>(
        &self,
        requests: BTreeMap<NodeId, R>,
    ) -> BTreeMap<NodeId, R::Response>
    where
        R: Request + Send + Sync + 'static,
        R::Response: Send + 'static,
    {
        self.update_addresses();
        let mut pending = JoinSet::new();
        for (id, request) in requests {
            let peers = self.peers.clone();
            pending.spawn(async move {
                let response =
                    tokio::time::timeout(TIMEOUT, peers.request(id, Purpose::Control, &request));
                Some((id, response.await.ok()?.ok()?))
            });
        }
        let mut responses = BTreeMap::new();
        while let Some(response) = pending.join_next().await {
            responses.extend(response.ok().flatten());
        }
        responses
    }

    fn update_addresses(&self) {
        let mut addresses_at = self.addresses_at.lock();
        let image = self.node.image();
        if std::mem::replace(&mut *addresses_at, image.next_offset()) == image.next_offset() {
            return;
        }

        let addresses = image.brokers().filter_map(|broker| {
            let endpoint = broker.endpoint(&self.node.config.inter_broker_listener)?;
            Some((
                broker.id,
                Address {
                    host: endpoint.host.to_string(),
                    port: endpoint.port,
                },
            ))
        });
        self.peers.set_addresses(addresses.collect_map());
    }
}
