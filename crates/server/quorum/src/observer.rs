//! Reads the metadata of a cluster whose controllers are other nodes.
//!
//! ```text
//!  controllers ──Fetch, FetchSnapshot──▶ position ──▶ image ──▶ whoever watches
//!                                        committed only          and every so often a checkpoint
//! ```
//!
//! A broker without a voter of its own has an [`Observer`]. It finds the leading controller with
//! the addresses in the settings, and then reads the metadata log from it. It keeps no log: the
//! controllers have it. A checkpoint on the disk spares the next start most of the reading.
//!
//! Invariants: only committed records enter the image; images only move forward.
use crate::{ControllerAt, Error, MetadataFeed, VoterEndpoint, disk, feed, node::LOG_DIR};
use base::{NodeId, Offset};
use host::{Host, network::Network};
use metadata::MetadataImage;
use position::{Position, Reader};
use protocol::{DescribeClusterRequest, ErrorCode};
use run::{Checkpoints, Controllers, Run, Search, newest_checkpoint};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};
use tokio::{sync::watch, time::Instant};
use transport::{Address, Config, Credentials, Dialer};
use uuid::Uuid;
use wire::Text;

mod position;
mod run;
#[cfg(test)]
mod tests;
pub(crate) mod transaction;

/// DescribeCluster asks for controllers, not for brokers.
pub(crate) const CONTROLLERS: i8 = 2;
/// Pause between two attempts to learn the id of the cluster.
const RETRY: Duration = Duration::from_millis(250);

/// The settings of a node that copies the metadata log and does not vote.
#[derive(Clone, Debug)]
pub struct ObserverConfig {
    /// Where the folder of the checkpoints lies (`metadata.log.dir`).
    pub dir: PathBuf,
    /// The `node.id` of this node.
    pub node_id: NodeId,
    /// The id of that directory, from `meta.properties`.
    pub directory_id: Uuid,
    /// The id of the cluster.
    pub cluster_id: String,
    /// Where it looks for the leader.
    pub controllers: ControllerAddresses,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub snapshot_after_bytes: u64,
    /// `metadata.log.max.snapshot.interval.ms`; zero for no snapshots by time.
    pub snapshot_after: Duration,
    /// Whose files and threads are used.
    pub host: Host,
}

/// Where controllers are, and how long to wait for them.
#[derive(Clone, Debug)]
pub struct ControllerAddresses {
    /// Some of the controllers (`controller.quorum.bootstrap.servers`, `controller.quorum.voters`).
    pub addresses: Vec<Address>,
    /// `controller.quorum.request.timeout.ms`
    pub request_timeout: Duration,
    /// How long a start may wait for the leader.
    pub start_timeout: Duration,
    /// The way to them.
    pub network: Network,
}

impl ControllerAddresses {
    pub(crate) fn dialer(&self, node_id: NodeId, credentials: Credentials) -> Dialer {
        let config = Config {
            client_id: format!("metadata-of-{node_id}"),
            connect_timeout: self.request_timeout,
            request_timeout: self.request_timeout,
            network: self.network.clone(),
            ..Config::default()
        };
        Dialer::with_credentials(config, credentials)
    }

    fn none_leads(&self, last_failure: Option<transport::Error>) -> Error {
        let asked = self
            .addresses
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(", ");
        Error::NoController {
            asked,
            after: self.start_timeout,
            source: last_failure,
        }
    }
}

/// A handle. Clones are the same observer, which stops when [`Observer::shutdown`] is called or all
/// of them are gone.
#[derive(Clone, Debug)]
pub struct Observer {
    feed: MetadataFeed,
    progress: watch::Receiver<Progress>,
    stop: Arc<watch::Sender<bool>>,
    leader_hints: watch::Sender<Option<ControllerAt>>,
}

#[derive(Debug, Default)]
struct Progress {
    is_caught_up: bool,
    voters: BTreeMap<NodeId, Vec<VoterEndpoint>>,
    last_failure: Option<transport::Error>,
    /// Why the observer cannot go on.
    ended: Option<Arc<Error>>,
}

impl Observer {
    /// Begins to read. Returns when the image has everything that the leading controller has
    /// committed.
    pub async fn start(config: ObserverConfig) -> Result<Self, Error> {
        Self::start_with(config, Credentials::default()).await
    }

    /// As [`Observer::start`], for controllers whose listener has TLS or SASL.
    pub async fn start_with(
        config: ObserverConfig,
        credentials: Credentials,
    ) -> Result<Self, Error> {
        let dir = config.dir.join(LOG_DIR);
        let load = || {
            disk::make_folder(&*config.host.files, &dir)?;
            newest_checkpoint(&*config.host.files, &dir)
        };
        let snapshot = load().map_err(|source| Error::Io {
            path: dir.clone(),
            source,
        })?;
        let reader = Reader {
            cluster_id: Text::from(config.cluster_id.clone()),
            node_id: config.node_id,
            directory_id: config.directory_id,
        };
        let last_end = snapshot
            .as_ref()
            .map_or(Offset::ZERO, |snapshot| snapshot.image.next_offset());
        let position = Position::new(reader, snapshot);
        let (images, image_receiver) =
            watch::channel(Arc::new(MetadataImage::clone(position.image())));
        let (leader, leader_receiver) = watch::channel(None::<ControllerAt>);
        let (progress, progress_receiver) = watch::channel(Progress::default());
        let (voter_set, voter_set_receiver) = watch::channel(position.voter_set());
        let (stop, stopped) = watch::channel(false);
        let leader_hints = watch::Sender::new(None);
        let run = Run {
            position,
            controllers: Controllers::new(&config, credentials),
            images,
            leader,
            voter_set,
            progress,
            stop: stopped,
            leader_hints: leader_hints.subscribe(),
            checkpoints: Checkpoints::new(&config, last_end),
            search: Search::default(),
        };
        tokio::spawn(run.run());

        let observer = Self {
            feed: feed::MetadataFeed::new(image_receiver, leader_receiver, voter_set_receiver),
            progress: progress_receiver,
            stop: Arc::new(stop),
            leader_hints,
        };
        observer.catch_up(&config.controllers).await?;
        Ok(observer)
    }

    async fn catch_up(&self, controllers: &ControllerAddresses) -> Result<(), Error> {
        let mut progress = self.progress.clone();
        let ready = progress.wait_for(|progress| progress.is_caught_up || progress.ended.is_some());
        let ended = match tokio::time::timeout(controllers.start_timeout, ready).await {
            Ok(Ok(progress)) => progress.ended.clone(),
            Ok(Err(_)) => return Err(Error::Stopped),
            Err(_) => {
                let last_failure = self.progress.borrow().last_failure.clone();
                return Err(controllers.none_leads(last_failure));
            }
        };
        ended.map_or(Ok(()), |error| Err(Error::Observer(error)))
    }

    /// The committed metadata, and where the leading controller is.
    pub fn feed(&self) -> MetadataFeed {
        self.feed.clone()
    }

    /// Returns the voters that the log names, and where they listen.
    pub fn voter_endpoints(&self) -> BTreeMap<NodeId, Vec<VoterEndpoint>> {
        self.progress.borrow().voters.clone()
    }

    /// Notes that a controller says that it leads. A request to an earlier leader is then given up
    /// before its timeout.
    pub fn note_leader(&self, leader: ControllerAt) {
        self.leader_hints.send_replace(Some(leader));
    }

    /// Waits for the end: a shutdown, or that this node cannot follow the controllers any more.
    pub async fn stopped(&self) -> Error {
        let mut progress = self.progress.clone();
        match progress.wait_for(|progress| progress.ended.is_some()).await {
            Ok(progress) => progress
                .ended
                .clone()
                .map_or(Error::Stopped, Error::Observer),
            Err(_) => Error::Stopped,
        }
    }

    /// Stops reading, and writes a checkpoint.
    pub async fn shutdown(&self) {
        self.stop.send_replace(true);
        let mut progress = self.progress.clone();
        // The observer is gone when nobody can tell of progress any more.
        while progress.changed().await.is_ok() {}
    }
}

/// Asks the controllers for the id of their cluster, until one answers.
pub async fn find_cluster_id(
    node_id: NodeId,
    controllers: &ControllerAddresses,
) -> Result<String, Error> {
    find_cluster_id_with(node_id, controllers, Credentials::default()).await
}

/// As [`find_cluster_id`], for controllers whose listener has TLS or SASL.
pub async fn find_cluster_id_with(
    node_id: NodeId,
    controllers: &ControllerAddresses,
    credentials: Credentials,
) -> Result<String, Error> {
    let dialer = controllers.dialer(node_id, credentials);
    let deadline = Instant::now() + controllers.start_timeout;
    let request = DescribeClusterRequest {
        endpoint_type: CONTROLLERS,
        ..Default::default()
    };
    let mut search = Search::default();

    loop {
        let mut last_failure = None;
        for address in &controllers.addresses {
            let response = match dialer.open(address).await {
                Ok(connection) => connection.request(&request).await,
                Err(error) => Err(error),
            };
            match response {
                Ok(response) if response.error_code == ErrorCode::NONE.0 => {
                    return Ok(response.cluster_id.to_string());
                }
                Ok(response) => {
                    tracing::debug!(controller = %address, code = %ErrorCode(response.error_code), "no id of the cluster");
                }
                Err(error) => {
                    search.failed(address, &error);
                    last_failure = Some(error);
                }
            }
        }

        search.goes_on(&controllers.addresses);
        if Instant::now() + RETRY >= deadline {
            return Err(controllers.none_leads(last_failure));
        }
        tokio::time::sleep(RETRY).await;
    }
}
