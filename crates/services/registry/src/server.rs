//! A running server: its copy of the state, and the tasks that keep that current.

mod election;
mod id_backup;
mod metrics;
mod reader;
mod restored_ids;
mod topic;
mod writer;

pub(crate) use election::Leadership;
pub(crate) use writer::{Change, Decide};

use crate::{
    Settings,
    decide::{Decider, SchemaCache},
    error::{ApiError, Result},
    rest,
    state::State,
};
use client::Cluster;
use parking_lot::Mutex;
use reader::{CatchUp, Reader};
use std::{collections::VecDeque, fmt, io, sync::Arc, time::Duration};
use tokio::{
    net::TcpListener,
    select,
    sync::{Semaphore, mpsc, oneshot, watch},
    task,
    time::timeout,
};

/// How many requests may parse schemas at the same time.
const MAX_PARSERS: usize = 4;
/// Maximum time to leave the group at the end.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a server does not start, or cannot go on.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A request to the cluster failed.
    #[error(transparent)]
    Cluster(#[from] client::Error),
    /// The topic could lose schemas. The text says how to correct it.
    #[error("{0}")]
    Topic(String),
    /// The topic was not read in time.
    #[error(
        "cannot read the topic `{topic}` within {after:?}; check the cluster, or raise `{setting}`"
    )]
    Timeout {
        /// The name of the topic.
        topic: String,
        /// The time that was allowed.
        after: Duration,
        /// The setting that allows it.
        setting: &'static str,
    },
    /// Writes could not be forwarded to the right server.
    #[error("two servers of the group `{0}` have the same URL; give each its own `host.name`")]
    DuplicateUrl(String),
    /// The port cannot be served.
    #[error("cannot serve the port")]
    Serve(#[source] io::Error),
}

/// A server that has read its topic.
pub struct Server {
    shared: Arc<Shared>,
    reader: Reader,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server")
            .field("settings", &self.shared.settings)
            .finish_non_exhaustive()
    }
}

/// What the requests and tasks of a server share.
pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) cluster: Cluster,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) requests: metrics::Requests,
    /// The principals who have lately sent the text of an import, each with its subject and id.
    pub(crate) sent_imports: Mutex<VecDeque<(String, Arc<str>, i32)>>,
    state: watch::Sender<Arc<State>>,
    catch_ups: mpsc::UnboundedSender<CatchUp>,
    /// Why the last attempt to read the topic has failed.
    problem: Mutex<Option<String>>,
    writer: tokio::sync::Mutex<Option<writer::Writer>>,
    cache: SchemaCache,
    parsers: Arc<Semaphore>,
}

impl Server {
    /// Connects to the cluster, creates or checks the topic, and reads it.
    pub async fn start(settings: Settings) -> Result<Self, Error> {
        let after = settings.init_timeout;
        let topic = settings.topic.name.clone();
        let started = timeout(after, Box::pin(Self::load(settings))).await;
        started.unwrap_or(Err(Error::Timeout {
            topic,
            after,
            setting: "kafkastore.init.timeout.ms",
        }))
    }

    async fn load(settings: Settings) -> Result<Self, Error> {
        let (catch_ups, receiver) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            cluster: Cluster::connect(settings.client.clone()).await?,
            leadership: watch::Sender::new(Leadership::Unknown("the election is not over".into())),
            requests: metrics::Requests::default(),
            sent_imports: Mutex::default(),
            state: watch::Sender::default(),
            catch_ups,
            problem: Mutex::default(),
            writer: tokio::sync::Mutex::default(),
            cache: SchemaCache::new(settings.cache_size),
            parsers: Arc::new(Semaphore::new(MAX_PARSERS)),
            settings,
        });

        let topic = &shared.settings.topic.name;
        let admin = client::Admin::new(&shared.cluster);
        admin.warn_of_missing_acl(topic, topic).await;

        let mut reader = Reader::new(Arc::clone(&shared), receiver);
        match reader.catch_up(!shared.settings.is_embedded).await {
            // Its node goes on, so it reports the problem until that is corrected.
            Err(Error::Topic(_)) if shared.settings.is_embedded => reader.answer(None).await,
            result => result?,
        }
        Ok(Self { shared, reader })
    }

    /// Serves the REST API and takes part in the election until `stop` is ready. Then it finishes
    /// its requests, and leaves the group, so that another server leads at once.
    pub async fn serve(
        self,
        listener: TcpListener,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), Error> {
        self.serve_port(listener.into(), stop).await
    }

    /// Like [`Self::serve`], for a port with a socket for IPv4 and one for IPv6.
    pub async fn serve_port(
        self,
        listener: web::Acceptor,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), Error> {
        let Self { shared, reader } = self;
        let port = listener.local_addr().map_err(Error::Serve)?.port();
        let mut background = task::JoinSet::new();
        background.spawn(Box::pin(reader.follow()));
        background.spawn(Box::pin(Arc::clone(&shared).repair()));
        background.spawn(Box::pin(Arc::clone(&shared).back_up_ids()));

        let routes = rest::table().map(|router| rest::finish(router, Arc::clone(&shared)));
        let http = web::serve_routes(
            listener,
            shared.settings.http.clone(),
            routes,
            rest::refusal,
            stop,
        );

        let mut member = None;
        let result = select! {
            served = Box::pin(http) => served.map_err(Error::Serve),
            error = Box::pin(election::run(&shared, port, &mut member)) => Err(error),
            Some(Err(panic)) = background.join_next() => Err(Error::Serve(io::Error::other(panic))),
        };
        shared
            .leadership
            .send_replace(Leadership::Unknown("the server is stopping".into()));
        if let Some(member) = member {
            let _ = timeout(LEAVE_TIMEOUT, member.leave()).await;
        }
        result
    }
}

impl Shared {
    pub(crate) fn state(&self) -> Arc<State> {
        Arc::clone(&self.state.borrow())
    }

    pub(crate) fn decider<'a>(&'a self, state: &'a State) -> Decider<'a> {
        Decider {
            state,
            rules: self.settings.rules,
            cache: &self.cache,
        }
    }

    /// Returns why the state may be out of date.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    /// Runs work that parses schemas, on a thread that serves no requests.
    pub(crate) async fn compute<T: Send + 'static>(
        self: &Arc<Self>,
        state: &Arc<State>,
        work: impl FnOnce(Decider<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let shared = Arc::clone(self);
        let state = Arc::clone(state);
        let (sender, result) = oneshot::channel();
        self.run_parser(Box::new(move || {
            drop(sender.send(work(shared.decider(&state))));
        }))
        .await;
        result.await.unwrap_or_else(|_| {
            Err(ApiError::new(
                500,
                "The request has failed; the server's log says why",
            ))
        })
    }

    async fn run_parser(&self, work: Box<dyn FnOnce() + Send>) {
        let permit = Arc::clone(&self.parsers).acquire_owned().await;
        task::spawn_blocking(move || {
            work();
            drop(permit);
        });
    }

    /// Returns a state with all that the topic had at the time of this call.
    pub(crate) async fn catch_up(&self, creates_topic: bool) -> Result<Arc<State>> {
        let (done, result) = oneshot::channel();
        let _ = self.catch_ups.send(CatchUp {
            creates_topic,
            done,
        });
        match timeout(self.settings.timeout, result).await {
            Ok(Ok(result)) => result.map(|()| self.state()).map_err(ApiError::store),
            Ok(Err(_)) => Err(ApiError::store("the server is stopping")),
            Err(_) => Err(ApiError::timeout(self.timeout_error())),
        }
    }

    fn timeout_error(&self) -> Error {
        let topic = self.settings.topic.name.clone();
        let after = self.settings.timeout;
        Error::Timeout {
            topic,
            after,
            setting: "kafkastore.timeout.ms",
        }
    }
}

/// Returns the message of an error with those of its causes.
fn describe(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}
