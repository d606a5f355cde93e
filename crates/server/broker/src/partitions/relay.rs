//! Replication through a bucket: the tasks and requests around [`replication::relay`].
//!
//! 1. A follower in another rack says that it takes extents, and [`Relay::route`] lets it wait.
//! 2. The `uploader` lets `packing` put the new batches of all such partitions into one object.
//! 3. After the upload, the follower gets extents in place of records (`encoding`).
//! 4. Its `download` puts the records back into the response, which is then stored as any other.
//! 5. Once the records are committed, the uploader deletes the object. The `sweep` finds the rest.
//!
//! After any failure the same records go directly, which `health` counts and reports. No start and
//! no election waits for this store.
mod download;
pub(crate) mod encoding;
pub(crate) mod health;
mod packing;
mod sweep;
mod uploader;

use super::{Key, partition::Partition, tiering::Tiering, topics::Topics};
use crate::context::{
    NodeContext,
    error::{REMOTE_STORE, StartError},
};
use ::metadata::MetadataImage;
use base::{NodeId, Offset};
use bucket::Store;
use health::Health;
use host::threads::TaskThread;
use parking_lot::Mutex;
use replication::relay::{Extents, LeaderLog, Route};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Notify;
use uploader::Uploader;

/// After this time, the records of an upload or a download go directly.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// Threads for reads of logs, and for a store in a folder.
const BLOCKING_THREADS: usize = 32;

/// Why records have not gone through the bucket.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Store(#[from] bucket::Error),
    #[error(transparent)]
    Tier(#[from] tier::Error),
    #[error("the bucket has not responded within {TRANSFER_TIMEOUT:?}")]
    Timeout,
    #[error("too many uploads are under way")]
    Backlog,
    #[error("the object {0} is not what was uploaded")]
    Damaged(Arc<str>),
    #[error("the leader's extents cannot be read")]
    Malformed(#[from] wire::DecodeError),
}

/// This broker's handle of the store for replication.
#[derive(Debug)]
pub(crate) struct Relay {
    node: Arc<NodeContext>,
    pub store: Store,
    /// Set if the store is that of the remote tier.
    tiering: Option<Arc<Tiering>>,
    /// The partitions led here whose followers ask for extents.
    partitions: Mutex<BTreeMap<Key, Extents>>,
    /// Notified when such a partition is added.
    demand: Notify,
    pub health: Health,
    thread: Mutex<Option<TaskThread>>,
}

impl Relay {
    /// Returns `None` if the node has no store that other brokers can read. It sends no request.
    pub(crate) fn open(
        node: &Arc<NodeContext>,
        tiering: Option<&Arc<Tiering>>,
    ) -> Result<Option<Arc<Self>>, StartError> {
        let settings = &node.config.properties;
        let own_url = settings.get("mainstem.replication.url").cloned();
        let tiering = tiering.filter(|tiering| own_url.is_none() && !tiering.is_private);
        let url = own_url.or_else(|| tiering.and_then(|_| tier::remote_url(settings)));
        let Some(url) = url.filter(|_| node.config.node.process_roles.broker) else {
            return Ok(None);
        };

        // With a client of its own, no producer waits for a connection of the tier's threads.
        let mut store = tier::open_store(&url, settings, &node.host).map_err(|why| {
            storage::Error::Malformed {
                path: "`mainstem.replication.url`".into(),
                what: REMOTE_STORE,
                why,
            }
        })?;
        if let Some(tiering) = tiering {
            store = store.with_guard(tiering.guard.clone());
        }

        Ok(Some(Arc::new(Self {
            node: node.clone(),
            store,
            tiering: tiering.cloned(),
            partitions: Mutex::default(),
            demand: Notify::new(),
            health: Health::default(),
            thread: Mutex::default(),
        })))
    }

    /// Sweeps until it is aborted, and starts the uploader's thread when a follower first needs it.
    pub(crate) async fn run(self: Arc<Self>, topics: Arc<Topics>) {
        let start_uploader = async {
            self.demand.notified().await;
            let thread = self
                .node
                .host
                .threads
                .tasks("relay".to_owned(), BLOCKING_THREADS)
                .expect("the system has room for a thread");
            thread.spawn(Uploader::new(self.clone(), topics).run());
            *self.thread.lock() = Some(thread);
        };
        tokio::join!(start_uploader, self.sweep_regularly());
    }

    /// Ends the uploads, without waiting for the bucket.
    pub(crate) fn stop(&self) {
        if let Some(thread) = self.thread.lock().take() {
            thread.abandon();
        }
    }

    /// Decides how an in-sync follower in another rack gets the records from an offset on.
    pub(crate) fn route(&self, partition: &Partition, from: Offset, max_bytes: usize) -> Route {
        let now = Instant::now();
        let log = leader_log(partition);

        // Only the direct path knows what a follower may skip in a damaged log.
        if partition.log.has_gap() || !self.health.may_upload(now) {
            return Route::Direct(log.end);
        }

        let route = self
            .partitions
            .lock()
            .entry((partition.topic_id, partition.index))
            .or_insert_with(|| {
                self.demand.notify_one();
                Extents::new(log.epoch, now)
            })
            .route(from, max_bytes, log, now);

        // A marker is tiny, and its transaction has already waited for the bucket.
        let markers = partition.last_markers();
        match route {
            Route::Wait if markers.contains(&from) => Route::Direct(markers.end),
            route => route,
        }
    }

    /// Changes the extents of a partition, unless they are forgotten.
    fn update(&self, partition: &Partition, change: impl FnOnce(&mut Extents)) {
        let key = (partition.topic_id, partition.index);
        if let Some(extents) = self.partitions.lock().get_mut(&key) {
            change(extents);
        }
    }

    /// The folder with the objects of all brokers of this cluster.
    fn folder(&self) -> String {
        format!("relay/{}", self.node.cluster_id)
    }

    /// Must precede changes of the store, because the tier's guard would stamp a wrong one.
    async fn prepare_store(&self) -> Result<(), Error> {
        match &self.tiering {
            Some(tiering) => tiering.verify_once().await?,
            None => self.store.prepare().await?,
        }
        Ok(())
    }
}

/// Whether two brokers have racks, and different ones.
pub(crate) fn crosses_racks(image: &MetadataImage, one: NodeId, other: NodeId) -> bool {
    rack_of(image, one)
        .zip(rack_of(image, other))
        .is_some_and(|(one, other)| one != other)
}

fn rack_of(image: &MetadataImage, broker: NodeId) -> Option<&str> {
    image
        .broker(broker)?
        .rack
        .as_deref()
        .filter(|rack| !rack.is_empty())
}

fn leader_log(partition: &Partition) -> LeaderLog {
    LeaderLog {
        epoch: partition.leader_epoch(),
        high_watermark: partition.high_watermark(),
        end: partition.log.log_end_offset(),
    }
}

async fn within_timeout<T>(transfer: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::time::timeout(TRANSFER_TIMEOUT, transfer)
        .await
        .unwrap_or(Err(Error::Timeout))
}
