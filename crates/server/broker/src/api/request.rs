//! One request on its way: what its handler sees of it, and what the handler gives back.
use crate::{
    api::{authorization::Authorization, grants::Grants, services::Services, throttle::Throttle},
    context::{
        NodeContext,
        metrics::ShardCounters,
        principal::{Principal, Requester},
    },
    coordinators::share::ShareConnection,
    partitions::{cold_reads::ColdReads, refused_batches::RefusedBatches},
};
use ::metadata::controller::Decide;
use bytes::Bytes;
use parking_lot::Mutex;
use protocol::{ApiKey, RequestHeader};
use std::{
    future::Future,
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    pin::Pin,
    sync::{Arc, OnceLock},
};
use storage::FileRecords;
use telemetry::audit::Actor;
use wire::Text;

/// What one handler serves.
#[derive(Clone, Debug)]
pub(crate) struct ApiSpec {
    pub key: ApiKey,
    pub versions: RangeInclusive<i16>,
    pub authorization: Authorization,
}

/// What is known of a connection, shared by its requests.
#[derive(Debug)]
pub(crate) struct ConnectionContext {
    pub services: Arc<Services>,
    /// Index into the server's listeners.
    pub listener: usize,
    pub peer: SocketAddr,
    pub principal: Principal,
    /// What `principal` was allowed so far.
    pub grants: Mutex<Grants>,
    pub counters: Arc<ShardCounters>,
    /// Whether the listener is for controllers, and not for clients.
    pub is_for_controllers: bool,
    /// Every API that is served, in the order of keys.
    pub served: &'static [&'static ApiSpec],
    /// From ApiVersions (KIP-511).
    pub client_software: Mutex<Option<(Text, Text)>>,
    pub refused_batches: Mutex<RefusedBatches>,
    pub cold_reads: ColdReads,
    /// Set by the first request of a share session.
    pub share: OnceLock<ShareConnection>,
    pub throttle: Arc<Throttle>,
}

/// One request, as its handler sees it.
#[derive(Clone, Debug)]
pub(crate) struct RequestContext {
    pub connection: Arc<ConnectionContext>,
    pub header: RequestHeader,
    /// The client of a request that a broker has forwarded in an Envelope.
    pub forwarded_for: Option<Arc<(Principal, IpAddr)>>,
}

impl RequestContext {
    pub(crate) fn services(&self) -> &Services {
        &self.connection.services
    }

    pub(crate) fn node(&self) -> &NodeContext {
        &self.services().node
    }

    pub(crate) fn requester(&self) -> Requester<'_> {
        match self.forwarded_for.as_deref() {
            Some((principal, address)) => Requester {
                principal,
                address: *address,
            },
            None => Requester {
                principal: &self.connection.principal,
                address: self.connection.peer.ip(),
            },
        }
    }

    /// The requester, as the audit log names it.
    pub(crate) fn actor(&self) -> Actor<'_> {
        let Requester { principal, address } = self.requester();
        Actor {
            principal: principal.as_str(),
            address,
            listener: self.listener_name(),
        }
    }

    pub(crate) fn api_name(&self) -> &'static str {
        ApiKey::try_from(self.header.request_api_key).map_or("", ApiKey::name)
    }

    /// Has the controller decide on this request, and returns its response.
    pub(crate) async fn send_to_controller<R>(&self, request: R) -> R::Response
    where
        R: Decide + Send + Sync + 'static,
        R::Response: Send + 'static,
    {
        self.services()
            .controller
            .respond_to(self.requester(), request, self.version())
            .await
    }

    pub(crate) fn version(&self) -> i16 {
        self.header.request_api_version
    }

    /// Name of the listener that the request came in by; answers name endpoints of the same one.
    pub(crate) fn listener_name(&self) -> &str {
        &self.node().listener_names[self.connection.listener]
    }

    pub(crate) fn client_id(&self) -> &str {
        self.header.client_id.as_deref().unwrap_or("")
    }
}

/// A buffer that several frames share: as long as one of them lives, all of it does.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadBuffer {
    pub size: usize,
    /// Bytes of the frames together.
    pub used: usize,
}

impl ReadBuffer {
    /// Bytes of memory that `length` bytes of it keep alive, if all that is used of it is kept.
    pub(crate) fn share(&self, length: usize) -> usize {
        let share = length as u128 * self.size as u128 / self.used.max(1) as u128;
        usize::try_from(share).unwrap_or(usize::MAX).max(length)
    }
}

pub(crate) type Pending<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Result of a two-phase handler's first phase, which ran in the order of the connection.
pub(crate) enum Phase<T> {
    Done(T),
    Later(Pending<T>),
}

/// What is sent for a request.
#[derive(Debug)]
pub(crate) enum Outcome<T> {
    Answer(T),
    /// Nothing, ever: produce with `acks=0`.
    Silence,
    /// The connection is closed: produce with `acks=0` that failed.
    Disconnect,
}

/// An answer of which some records are still in files: one for each room that it leaves, in order.
pub(crate) struct ResponseWithFiles<R> {
    pub response: R,
    pub files: Vec<FileRecords>,
}

impl<R> From<R> for ResponseWithFiles<R> {
    fn from(response: R) -> Self {
        Self {
            response,
            files: Vec::new(),
        }
    }
}

/// A part of an encoded answer.
#[derive(Debug)]
pub(crate) enum Part {
    Memory(Bytes),
    File(Box<FileRecords>),
}

/// What one request comes to, as its connection sends it.
#[derive(Debug)]
pub(crate) enum Response {
    Segments(Vec<Bytes>),
    /// Some of it is still in files.
    Parts(Vec<Part>),
    /// A produce request with `acks=0` is never answered.
    Nothing,
    /// The connection is closed without an answer.
    Close,
}

/// What a two-phase request's first phase leaves behind.
pub(crate) enum Reply {
    Ready(Response),
    Later(Pending<Response>),
}
