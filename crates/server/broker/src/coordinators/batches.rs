//! Sends the requests of many transactions to other brokers, in batches.
//!
//! An item leaves at once if a connection to its broker is free. Otherwise it goes with all others
//! that wait when the next one is. So batches form only under load, and a response that waits for
//! one slow partition holds up one of several connections.
use crate::{
    cluster::other_brokers::OtherBrokers,
    context::{NodeContext, tasks},
};
use base::NodeId;
use parking_lot::Mutex;
use protocol::{ErrorCode, Request};
use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    fmt,
    pin::pin,
    sync::Arc,
    time::Duration,
};
use tokio::sync::oneshot;
use wire::Text;

/// Connections to each broker.
const CONNECTIONS: usize = 4;
/// Maximum number of items in a request.
const MAX_ITEMS: usize = 1000;
/// Longer than a broker waits for its replicas.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How often an item that waits checks whether its broker still leads.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The error code of each partition of an item, by topic and index. It is empty if the broker has
/// not responded.
pub(super) type PartitionCodes = BTreeMap<(Text, i32), ErrorCode>;

/// A request with an item for each of several transactions.
pub(super) trait BatchRequest: Request<Response: Send> + Send + Sync + 'static {
    type Item: Send;
    /// What the response names an item by. A request has each key once.
    type Key: Ord + Send;

    fn key(item: &Self::Item) -> Self::Key;
    fn of(items: Vec<Self::Item>) -> Self;
    fn results(response: Self::Response) -> BTreeMap<Self::Key, PartitionCodes>;
}

/// Waits for the results of an item only while its broker leads what the item is for. A silent
/// broker would cost the request timeout.
pub(super) async fn while_leading(
    results: impl Future<Output = PartitionCodes>,
    leads: impl Fn() -> bool,
) -> PartitionCodes {
    let mut results = pin!(results);
    loop {
        match tokio::time::timeout(LEADER_CHECK_INTERVAL, &mut results).await {
            Ok(results) => return results,
            Err(_) if leads() => {}
            Err(_) => return PartitionCodes::new(),
        }
    }
}

type Receipt = oneshot::Sender<PartitionCodes>;

pub(super) struct Batcher<R: BatchRequest> {
    connections: [OtherBrokers; CONNECTIONS],
    queues: Mutex<BTreeMap<NodeId, Queue<R::Item>>>,
}

struct Queue<T> {
    waiting: VecDeque<(T, Receipt)>,
    is_busy: [bool; CONNECTIONS],
}

impl<R: BatchRequest> fmt::Debug for Batcher<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Batcher({:?})", R::KEY)
    }
}

impl<R: BatchRequest> Batcher<R> {
    pub(super) fn new(node: &Arc<NodeContext>) -> Arc<Self> {
        let connections =
            std::array::from_fn(|_| OtherBrokers::with_timeout(node.clone(), REQUEST_TIMEOUT));
        Arc::new(Self {
            connections,
            queues: Mutex::default(),
        })
    }

    /// Queues an item now. The returned future waits for its results. Nothing is retried.
    pub(super) fn send(
        self: &Arc<Self>,
        broker: NodeId,
        item: R::Item,
    ) -> impl Future<Output = PartitionCodes> + Send + use<R> {
        let (receipt, results) = oneshot::channel();
        let mut queues = self.queues.lock();
        let new = || Queue {
            waiting: VecDeque::new(),
            is_busy: [false; CONNECTIONS],
        };
        let queue = queues.entry(broker).or_insert_with(new);
        queue.waiting.push_back((item, receipt));

        let free = queue.is_busy.iter().position(|is_busy| !is_busy);
        free.into_iter()
            .for_each(|connection| queue.is_busy[connection] = true);
        drop(queues);
        if let Some(connection) = free {
            tasks::spawn(self.clone().drain(broker, connection));
        }
        async move { results.await.unwrap_or_default() }
    }

    /// Sends requests on one connection until nothing waits.
    async fn drain(self: Arc<Self>, broker: NodeId, connection: usize) {
        while let Some((request, receipts)) = self.next_request(broker, connection) {
            let mut results = match self.connections[connection].send(broker, &request).await {
                Ok(response) => R::results(response),
                Err(error) => {
                    tracing::debug!(%broker, api = ?R::KEY, %error, "a request to another broker failed");
                    continue;
                }
            };
            for (key, receipt) in receipts {
                // Nobody listens any more when the item's own time is over.
                let _ = receipt.send(results.remove(&key).unwrap_or_default());
            }
        }
    }

    /// Takes the next batch, or frees the connection.
    fn next_request(
        &self,
        broker: NodeId,
        connection: usize,
    ) -> Option<(R, BTreeMap<R::Key, Receipt>)> {
        let mut queues = self.queues.lock();
        let queue = queues.get_mut(&broker)?;
        let mut items = Vec::new();
        let mut receipts = BTreeMap::new();
        let mut later = Vec::new();
        while items.len() < MAX_ITEMS
            && let Some((item, receipt)) = queue.waiting.pop_front()
        {
            match receipts.entry(R::key(&item)) {
                Entry::Occupied(_) => later.push((item, receipt)),
                Entry::Vacant(_) if receipt.is_closed() => {}
                Entry::Vacant(place) => {
                    place.insert(receipt);
                    items.push(item);
                }
            }
        }

        later
            .into_iter()
            .rev()
            .for_each(|waiting| queue.waiting.push_front(waiting));
        queue.is_busy[connection] = !items.is_empty();
        (!items.is_empty()).then(|| (R::of(items), receipts))
    }
}
