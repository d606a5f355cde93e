//! The connections of a node to the others of its cluster: one for each node and purpose.
//!
//! A node answers the requests of a connection one after the other. On a shared connection, a Fetch
//! that waits for records would hold back a heartbeat.
//!
//! - A connection is opened when a request needs it. Requests that need it at the same time share
//!   the attempt.
//! - After a failure, requests get the same error until the back-off has passed, or the node has
//!   another address.
//! - The name of a node is looked up for each attempt. A connection on which another node responds
//!   is closed.
//! - Nothing is repeated. Only the caller knows whether a request can be sent twice.
use crate::{Address, Backoff, Connection, Dialer, Error, Failures, identity::Identity};
use base::NodeId;
use protocol::Request;
use std::{
    collections::{BTreeMap, HashMap},
    slice,
    sync::{Arc, Mutex, MutexGuard},
    time::Instant,
};
use wire::Text;

/// What a connection to another node is for. Requests with the same purpose wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Changes of metadata, and questions to the controller.
    Control,
    /// Heartbeats, which must not wait for anything.
    Heartbeat,
    /// One of the threads that fetch records, by its number.
    Fetcher(u32),
    /// Requests of a coordinator, such as transaction markers.
    Coordinator,
}

/// Sends requests to the other nodes of a cluster.
#[derive(Debug)]
pub struct Peers {
    dialer: Dialer,
    reconnect_backoff: Backoff,
    /// Without it, nodes cannot be told from one another.
    cluster_id: Option<Text>,
    nodes: Mutex<Nodes>,
}

#[derive(Debug, Default)]
struct Nodes {
    addresses: BTreeMap<NodeId, Address>,
    slots: HashMap<(NodeId, Purpose), Arc<ConnectionSlot>>,
}

/// A connection, or why there is none. The lock is held while it is opened.
type ConnectionSlot = tokio::sync::Mutex<State>;

#[derive(Debug, Default)]
struct State {
    connection: Option<Connection>,
    failures: Failures<Error>,
}

impl Peers {
    /// Creates connections without any address. `reconnect_backoff` are the pauses between attempts
    /// to connect to the same node (`reconnect.backoff.ms`, `reconnect.backoff.max.ms`).
    pub fn new(dialer: Dialer, reconnect_backoff: Backoff) -> Self {
        Self {
            dialer,
            reconnect_backoff,
            cluster_id: None,
            nodes: Mutex::default(),
        }
    }

    /// Checks that each new connection has reached the right node of this cluster. If another one
    /// responds, the attempt fails with [`Error::Connect`], whose cause names that node. Negative
    /// ids stand for any node, and are not checked.
    #[must_use]
    pub fn in_cluster(self, cluster_id: &str) -> Self {
        Self {
            cluster_id: Some(Text::copy_from(cluster_id)),
            ..self
        }
    }

    /// Opens a new connection for the next request; requests that were sent still get their
    /// responses. Use it after a response that may have come from another node, because Apache
    /// Kafka before 4.4 does not check whom a connection is for.
    pub fn reconnect(&self, to: NodeId, purpose: Purpose) {
        self.nodes().slots.remove(&(to, purpose));
    }

    /// Replaces the addresses of all nodes. Later requests to a node that has moved or left do not
    /// use its old connections; requests that were sent are still answered.
    pub fn set_addresses(&self, addresses: BTreeMap<NodeId, Address>) {
        let mut nodes = self.nodes();
        let Nodes {
            addresses: before,
            slots,
        } = &mut *nodes;
        slots.retain(|(id, _), _| addresses.get(id) == before.get(id));
        *before = addresses;
    }

    /// Sends a request in the highest version that both sides support, and waits for the response.
    ///
    /// If this call is dropped, the node may still carry out the request. A connection that is
    /// being opened is given up.
    pub async fn request<R: Request>(
        &self,
        to: NodeId,
        purpose: Purpose,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.connection(to, purpose).await?.request(request).await
    }

    /// Returns the connection, and opens it if needed. With it, a caller can choose versions, or
    /// send several requests before the first is answered.
    pub async fn connection(&self, to: NodeId, purpose: Purpose) -> Result<Connection, Error> {
        let (address, slot) = self.slot(to, purpose)?;
        let mut state = slot.lock().await;
        if let Some(connection) = state.connection.clone().filter(Connection::is_open) {
            return Ok(connection);
        }

        let tried = slice::from_ref(&address);
        if let Some(error) = state.failures.resting(tried, Instant::now()) {
            return Err(error);
        }

        let cluster_id = self.cluster_id.clone().filter(|_| to.0 >= 0);
        let recipient = cluster_id.map(|cluster_id| Identity {
            cluster_id,
            node_id: to,
        });
        match self.dialer.open_to(&address, recipient.as_ref()).await {
            Ok(connection) => {
                *state = State {
                    connection: Some(connection.clone()),
                    failures: Failures::default(),
                };
                Ok(connection)
            }
            Err(error) => {
                state.connection = None;
                let now = Instant::now();
                state.failures.add(
                    tried,
                    error.clone(),
                    now,
                    self.reconnect_backoff,
                    rand::random(),
                );
                Err(error)
            }
        }
    }

    fn slot(&self, to: NodeId, purpose: Purpose) -> Result<(Address, Arc<ConnectionSlot>), Error> {
        let mut nodes = self.nodes();
        let address = nodes
            .addresses
            .get(&to)
            .cloned()
            .ok_or(Error::UnknownNode(to))?;
        Ok((
            address,
            nodes.slots.entry((to, purpose)).or_default().clone(),
        ))
    }

    fn nodes(&self) -> MutexGuard<'_, Nodes> {
        self.nodes
            .lock()
            .expect("nothing panics while it holds this lock")
    }
}

#[cfg(test)]
mod tests;
