//! Keeps this broker from changing a bucket that is no longer its own.
//!
//! Every write and deletion passes this guard. It refuses if a restored cluster has adopted the
//! timeline, or if this broker's disk is an old copy (see [`tier::custody`]). An old or empty disk
//! in a living cluster is harmless, because the cluster brings it up to date. The stamp of another
//! broker proves that case.
use super::old_disk::{self, OldDisk};
use crate::context::{NodeContext, tasks};
use ::metadata::MetadataImage;
use base::{BrokerEpoch, TopicId};
use bucket::{ErrorKind, Pending, Store, WriteGuard};
use host::files::FileSystem;
use parking_lot::Mutex;
use planted::StorageBug;
use std::{
    io,
    path::Path,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};
use tier::{
    Error,
    custody::{Custody, Purpose, Stamp},
};
use uuid::Uuid;

/// How long the result of a check counts. A restore waits longer after it has adopted a timeline.
const VALIDITY: Duration = backup::OWNER_CHECK_INTERVAL;
/// The longest time between two stamps. A copy of a disk that is older is always recognised.
const STAMP_INTERVAL: Duration = Duration::from_secs(60);
/// How often a broker that may not write checks again by itself.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Whether this broker may change the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Standing {
    #[default]
    Owner,
    /// Another copy of this disk has used the bucket since.
    OldDisk,
    /// The restore with this name has adopted the timeline.
    Replaced(String),
}

#[derive(Debug)]
pub(crate) struct BucketGuard {
    node: Arc<NodeContext>,
    store: Store,
    purpose: Purpose,
    /// The time between two stamps while the broker writes.
    busy_interval: Duration,
    /// The incarnation id of this broker's process before this one.
    previous_incarnation: OnceLock<Uuid>,
    pub old_disk: OldDisk,
    standing: Mutex<Standing>,
    /// Held during a check, so that concurrent writes share one.
    progress: tokio::sync::Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    checked_at: Option<Instant>,
    /// When the last check has failed, and why.
    failure: Option<(Instant, Error)>,
    stamped_at: Option<Instant>,
    stamped_incarnations: Vec<Uuid>,
    /// Whether a refused stamp was logged.
    has_warned: bool,
}

/// The stamps of this broker.
struct Stamps {
    on_disk: Option<Stamp>,
    in_bucket: Option<Stamp>,
}

impl BucketGuard {
    pub(crate) fn new(
        node: &Arc<NodeContext>,
        store: &Store,
        purpose: Purpose,
        busy_interval: Duration,
    ) -> Arc<Self> {
        Arc::new(Self {
            node: node.clone(),
            store: store.clone(),
            purpose,
            busy_interval: busy_interval.min(STAMP_INTERVAL),
            previous_incarnation: OnceLock::new(),
            old_disk: OldDisk::default(),
            standing: Mutex::default(),
            progress: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the store without this guard, for the checks before the broker has registered.
    pub(crate) fn unguarded(&self) -> &Store {
        &self.store
    }

    /// To be called when the metadata is there, before the broker registers.
    pub(crate) fn note_previous_run(&self) {
        let image = self.node.image();
        let before = image.broker(self.node.node_id);
        self.previous_incarnation
            .get_or_init(|| before.map_or(Uuid::nil(), |broker| broker.incarnation_id));
    }

    /// Whether the disk was found behind the bucket, and its logs may still be behind their tiers.
    pub(crate) fn had_old_disk(&self) -> bool {
        self.old_disk.is_old()
    }

    /// Treats the disk as any other once none of these partitions is in doubt.
    pub(crate) async fn settle(&self, tiered_partitions: impl FnOnce() -> Vec<(TopicId, i32)>) {
        // No check may write the mark meanwhile.
        let _progress = self.progress.lock().await;
        if self.old_disk.settle(tiered_partitions)
            && let Err(error) = self.change_disk(old_disk::remove_files).await
        {
            tracing::warn!(%error, "the marks of an old disk cannot be removed");
        }
    }

    pub(crate) fn standing(&self) -> Standing {
        self.standing.lock().clone()
    }

    /// Returns why this broker changes nothing in the bucket, and how to decide.
    pub(crate) fn refusal(&self) -> Option<String> {
        let store = &self.store;
        match self.standing() {
            Standing::Owner => None,
            Standing::OldDisk => Some(format!(
                "a newer copy of this node's disk has used {store}, so this node changes nothing \
                 there; if the original still runs, stop this node; if this node replaces it, run \
                 `mainstem tier claim -c FILE` on this machine"
            )),
            Standing::Replaced(owner) => Some(format!(
                "the restored cluster `{}` has adopted {store}, so this cluster changes nothing \
                 there; stop this cluster",
                owner.escape_debug()
            )),
        }
    }

    /// Finds the standing, and changes nothing.
    pub(crate) async fn inspect(&self) -> Result<(), Error> {
        let image = self.node.image();
        let owner = self.custody(&image).owner().await?;
        self.judge(&image, owner).await.map(drop)
    }

    /// Whether this broker has ever stamped the store.
    pub(crate) async fn has_stamp(&self) -> Result<bool, Error> {
        let image = self.node.image();
        let Stamps { on_disk, in_bucket } = self.stamps(&image).await?;
        Ok(on_disk
            .zip(in_bucket)
            .is_some_and(|(own, stored)| own.token == stored.token))
    }

    /// Whether a check is due, although nothing is written.
    pub(crate) async fn is_due(&self) -> bool {
        let progress = self.progress.lock().await;
        let failed_at = progress.failure.as_ref().map(|(at, _)| *at);
        if failed_at.is_some() || self.standing() != Standing::Owner {
            return has_passed(failed_at.or(progress.checked_at), RETRY_INTERVAL);
        }

        has_passed(progress.stamped_at, STAMP_INTERVAL)
            || progress.stamped_incarnations != incarnations(&self.node.image())
    }

    /// Checks the bucket and stamps it, unless that has just happened.
    async fn refresh(&self) -> Result<(), Error> {
        let called_at = Instant::now();
        let mut progress = self.progress.lock().await;

        // In an outage, those who have waited for a check share its failure.
        if let Some((_, error)) = progress.failure.as_ref().filter(|(at, _)| *at > called_at) {
            return Err(error.clone());
        }
        let validity = VALIDITY.min(self.busy_interval);
        if progress
            .checked_at
            .is_some_and(|at| called_at < at + validity)
        {
            return Ok(());
        }

        let begun = Instant::now();
        let outcome = self.check_and_stamp(&mut progress).await;
        progress.checked_at = outcome.is_ok().then_some(begun);
        progress.failure = outcome.clone().err().map(|error| (Instant::now(), error));
        outcome
    }

    async fn check_and_stamp(&self, progress: &mut Progress) -> Result<(), Error> {
        let image = self.node.image();
        let custody = self.custody(&image);
        let owner = custody.owner().await?;
        let lacks_owner = owner.is_none();
        let Stamps { on_disk, in_bucket } = self.judge(&image, owner).await?;

        let marked = if self.purpose == Purpose::Tier && self.had_old_disk() {
            self.change_disk(old_disk::write_mark).await
        } else {
            Ok(())
        };

        let incarnations = incarnations(&image);
        let is_due = has_passed(progress.stamped_at, self.busy_interval)
            || progress.stamped_incarnations != incarnations;
        if self.standing() != Standing::Owner || !is_due {
            return Ok(());
        }

        // An earlier release has restored the cluster, or a lifecycle rule has taken the object.
        if lacks_owner {
            custody.adopt().await?;
        }

        // A stamp that has not reached the bucket is sent again. Otherwise a copy that may only
        // read would overtake its original.
        let in_bucket = in_bucket.unwrap_or_default();
        let unsent = on_disk.filter(|stamp| stamp.number > in_bucket.number);
        let mut next = unsent.unwrap_or_else(|| in_bucket.advanced(1));
        next.incarnations.clone_from(&incarnations);

        // Without the mark, only the present stamp tells the next run that the disk is old.
        let written = match marked {
            Ok(()) => self.write_to_disk(next.clone()).await,
            Err(error) => Err(error),
        };

        // A full disk must not stop the uploads that would free it.
        match written {
            Ok(()) => match custody.put_stamp(self.node.node_id, &next).await {
                // A bucket that lets nobody overwrite an object still takes restore points.
                Err(Error::Store(error))
                    if error.kind == ErrorKind::Refused && self.purpose == Purpose::Backup =>
                {
                    if !std::mem::replace(&mut progress.has_warned, true) {
                        tracing::warn!(%error, "the bucket refuses this node's stamp, so a copy of its disk is not recognised");
                    }
                }
                Err(error) => return Err(error),
                Ok(()) => self.old_disk.note_stamped(),
            },
            Err(error) => {
                tracing::warn!(%error, "the stamp for the bucket cannot be written to the disk");
            }
        }
        progress.stamped_at = Some(Instant::now());
        progress.stamped_incarnations = incarnations;
        Ok(())
    }

    /// Updates the standing, and returns the stamps on which it rests.
    async fn judge(&self, image: &MetadataImage, owner: Option<String>) -> Result<Stamps, Error> {
        let stamps = self.stamps(image).await?;
        let previous = self.previous_incarnation.get().copied().unwrap_or_default();
        let is_old = stamps.is_disk_old(previous) && !StorageBug::OldDiskTrusted.is_planted();

        // Only `mainstem tier claim` writes a stamp without incarnations.
        let is_claimed = stamps
            .on_disk
            .as_ref()
            .is_some_and(|stamp| stamp.incarnations.is_empty());
        if is_old || is_claimed {
            self.old_disk.note_old();
        }

        let standing = match owner {
            Some(owner) if Some(owner.as_str()) != self.custody(image).restore => {
                Standing::Replaced(owner)
            }
            _ if is_old && !self.is_vouched_for(image).await? => Standing::OldDisk,
            _ => Standing::Owner,
        };

        let before = std::mem::replace(&mut *self.standing.lock(), standing.clone());
        if before != standing {
            match self.refusal() {
                Some(reason) => tracing::warn!("{reason}"),
                None => {
                    tracing::info!(store = %self.store, "this node may change the bucket again");
                }
            }
        }
        Ok(stamps)
    }

    /// Whether a broker that may write has this very process in its metadata.
    async fn is_vouched_for(&self, image: &MetadataImage) -> Result<bool, Error> {
        let epoch = self.node.broker_epoch();
        let registration = image.broker(self.node.node_id);
        let Some(own) = registration.filter(|own| epoch != BrokerEpoch::NONE && own.epoch == epoch)
        else {
            return Ok(false);
        };

        let brokers: Vec<_> = image.brokers().map(|broker| broker.id).collect();
        for broker in brokers {
            let stamp = self.custody(image).stamp(broker).await?;
            if stamp.is_some_and(|stamp| stamp.incarnations.contains(&own.incarnation_id)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn stamps(&self, image: &MetadataImage) -> Result<Stamps, Error> {
        let in_bucket = self.custody(image).stamp(self.node.node_id).await?;

        let (node, purpose) = (self.node.clone(), self.purpose);
        let read = move || Stamp::read(&*node.host.files, &node.config.metadata_log_dir(), purpose);
        let on_disk = tasks::blocking(&self.node.host.threads, read)
            .await
            .unwrap_or_else(|error| Err(io::Error::other(error)))
            .map_err(|error| {
                Error::WrongStore(format!("cannot read this node's stamp: {error}"))
            })?;
        Ok(Stamps { on_disk, in_bucket })
    }

    async fn write_to_disk(&self, stamp: Stamp) -> io::Result<()> {
        let purpose = self.purpose;
        self.change_disk(move |fs, folder| stamp.write(fs, folder, purpose))
            .await
    }

    /// Works in the metadata directory, on a thread that may wait for the disk.
    async fn change_disk(
        &self,
        change: impl FnOnce(&dyn FileSystem, &Path) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let node = self.node.clone();
        let write = move || change(&*node.host.files, &node.config.metadata_log_dir());
        tasks::blocking(&self.node.host.threads, write)
            .await
            .map_err(io::Error::other)?
    }

    fn custody<'a>(&'a self, image: &'a MetadataImage) -> Custody<'a> {
        Custody {
            store: &self.store,
            purpose: self.purpose,
            timeline: image.timeline(),
            restore: image.restore().map(|restore| restore.name),
        }
    }
}

impl Stamps {
    /// `previous_incarnation` is nil if the broker has never run in this cluster.
    fn is_disk_old(&self, previous_incarnation: Uuid) -> bool {
        match (&self.on_disk, &self.in_bucket) {
            (_, None) => false,
            (Some(own), Some(stored)) => !own.covers(stored),
            // The disk is new, or a copy from before the first stamp. The metadata of such a copy
            // does not know the process that has stamped the bucket.
            (None, Some(stored)) => {
                !previous_incarnation.is_nil()
                    && !stored.incarnations.contains(&previous_incarnation)
            }
        }
    }
}

impl WriteGuard for BucketGuard {
    fn check(&self) -> Pending<'_, bucket::Result<()>> {
        Box::pin(async move {
            match self.refresh().await {
                Ok(()) => self
                    .refusal()
                    .map_or(Ok(()), |why| Err(bucket::Error::refused(why))),
                Err(Error::Store(error)) => Err(error),
                Err(error) => Err(bucket::Error::refused(error.to_string())),
            }
        })
    }
}

fn incarnations(image: &MetadataImage) -> Vec<Uuid> {
    image
        .brokers()
        .map(|broker| broker.incarnation_id)
        .collect()
}

fn has_passed(since: Option<Instant>, interval: Duration) -> bool {
    since.is_none_or(|since| since.elapsed() >= interval)
}
