//! The remote tier of one replica, for as long as the replica has one role, and the loop of its
//! task.
use super::{
    Backlog, Counters, Role, Tiering, WRITER_THREAD, follower_reads::FollowerManifest,
    leader::Writer, local::FollowerState, problems::Problems,
};
use crate::partitions::Key;
use base::{NodeId, Offset};
use config::TopicConfig;
use parking_lot::Mutex;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use storage::Log;
use tier::{Archive, Error, Manifest, Pending};
use tokio::sync::{Notify, watch};

/// A request that takes longer is reported as a problem, but not cancelled.
const SLOW: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(crate) struct RemoteLog {
    pub(super) tiering: Arc<Tiering>,
    pub(super) log: Arc<Log>,
    pub(super) archive: Archive,
    pub(super) key: Key,
    pub(super) counters: Arc<Counters>,
    pub(super) role: Role,
    config: Mutex<Arc<TopicConfig>>,
    /// The manifest that the leader's readers use. `None` until it is loaded, and on a follower.
    pub(super) manifest: watch::Sender<Option<Arc<Manifest>>>,
    pub(super) follower_manifest: Mutex<FollowerManifest>,
    /// The bucket was seen to have another manifest.
    pub(super) is_stale: AtomicBool,
    /// The bucket has lost the object with this offset, which the disk still has.
    pub(super) lost_from: Mutex<Option<Offset>>,
    /// A reader waits for the manifest.
    pub(super) manifest_wanted: Notify,
    /// Where the leader's disk begins, if this follower needs earlier records.
    pub(super) leader_start: Mutex<Option<Offset>>,
    /// The closed segments that are not uploaded.
    pub copy_lag: Mutex<Lag>,
    /// The expired objects that are not deleted.
    pub delete_lag: Mutex<Lag>,
    pub(super) problems: Mutex<Problems>,
    /// Ends the task's pause.
    pub(super) changed: Notify,
    ended: Notify,
}

/// Segments or objects that wait for the task, for the metrics.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lag {
    pub count: u64,
    pub bytes: u64,
}

impl RemoteLog {
    /// Starts the task. For a topic that is no longer tiered, it deletes what is left in the
    /// bucket.
    pub(crate) fn start(
        tiering: &Arc<Tiering>,
        (config, counters): (&Arc<TopicConfig>, &Arc<Counters>),
        key: Key,
        log: &Arc<Log>,
        role: Role,
    ) -> Arc<Self> {
        let remote = Arc::new(Self {
            tiering: tiering.clone(),
            log: log.clone(),
            archive: tiering.archive(key),
            key,
            counters: counters.clone(),
            role,
            config: Mutex::new(config.clone()),
            manifest: watch::Sender::new(None),
            follower_manifest: Mutex::default(),
            is_stale: AtomicBool::new(false),
            lost_from: Mutex::default(),
            manifest_wanted: Notify::new(),
            leader_start: Mutex::default(),
            copy_lag: Mutex::default(),
            delete_lag: Mutex::default(),
            problems: Mutex::default(),
            changed: Notify::new(),
            ended: Notify::new(),
        });

        let task = remote.clone();
        tiering.spawn(
            WRITER_THREAD,
            Box::pin(async move {
                tokio::select! {
                    biased;
                    () = task.ended.notified() => {}
                    () = task.run() => {}
                }
            }),
        );
        remote
    }

    /// Applies the topic's settings, and starts a round at once.
    pub(crate) fn configure(&self, config: &Arc<TopicConfig>) {
        self.config.lock().clone_from(config);
        self.changed.notify_one();
    }

    pub(crate) fn end(&self) {
        self.ended.notify_one();
    }

    /// Whether a leader's log start says nothing about the tier. A broker without the store takes
    /// its local start for it.
    pub(crate) fn is_unknown_to(&self, leader: NodeId) -> bool {
        self.log.is_tiered()
            && self
                .tiering
                .node
                .image()
                .broker(leader)
                .is_none_or(|broker| !self.tiering.is_known_to(broker))
    }

    /// Lets a follower skip what its leader has only in the tier.
    pub(crate) fn skip_to(&self, leader_start: Offset) {
        *self.leader_start.lock() = Some(leader_start);
        self.changed.notify_one();
    }

    /// Returns the leader's manifest, once it is read from the bucket.
    pub(crate) fn manifest(&self) -> Option<Arc<Manifest>> {
        self.manifest.borrow().clone()
    }

    pub(super) fn config(&self) -> Arc<TopicConfig> {
        self.config.lock().clone()
    }

    pub(super) fn wake_readers(&self) {
        if let Role::Leader(partition) = &self.role
            && let Some(partition) = partition.upgrade()
        {
            partition.wake_readers();
        } else if let Role::Follower(followed) = &self.role
            && let Some(followed) = followed.upgrade()
        {
            followed.wake_readers();
        }
    }

    /// Runs rounds until the replica's role is gone.
    async fn run(&self) {
        let mut writer = Writer::default();
        let mut failures = 0_u32;
        let mut follower = FollowerState::default();
        let mut first_failure = Instant::now();

        loop {
            let result = match &self.role {
                Role::Leader(partition) => match partition.upgrade() {
                    Some(partition) => Box::pin(writer.run_round(self, &partition)).await,
                    None => return,
                },
                Role::Follower(followed) => match followed.upgrade() {
                    Some(followed) => {
                        Box::pin(self.run_follower_round(&followed, &mut follower)).await
                    }
                    None => return,
                },
            };

            failures = if result.is_ok() {
                0
            } else {
                failures.saturating_add(1)
            };
            if failures == 1 {
                first_failure = Instant::now();
            }

            self.note_step(result.as_ref().err(), first_failure.elapsed());

            let pause = match result {
                Ok(Backlog::Remaining) => continue,
                Ok(Backlog::Empty) => self.tiering.interval(),
                Err(_) => self.retry_backoff().wait(failures, rand::random()),
            };

            let _ = tokio::time::timeout(pause, self.changed.notified()).await;
            if self.is_stale.swap(false, Relaxed) {
                writer.detach();
            }
        }
    }

    fn retry_backoff(&self) -> transport::Backoff {
        let tiering = &self.tiering;
        let max = tiering
            .duration("remote.log.manager.task.retry.backoff.max.ms")
            .min(tiering.interval().max(Duration::from_secs(1)));
        let initial = tiering
            .duration("remote.log.manager.task.retry.backoff.ms")
            .min(max);
        transport::Backoff { initial, max }
    }

    /// Reads the latest manifest from the bucket.
    pub(super) fn load_manifest(&self) -> Pending<'_, Option<Manifest>> {
        Box::pin(async move {
            // After a start, thousands of partitions queue here. One with a reader goes ahead.
            let _permit = tokio::select! {
                biased;
                permit = self.tiering.manifest_reads.acquire() => permit.ok(),
                () = self.manifest_wanted.notified() => None,
            };
            self.watched(self.tiering.load_manifest(&self.archive))
                .await
        })
    }

    /// Waits for a request, and reports it if it is slow.
    pub(super) async fn watched<T>(&self, mut request: Pending<'_, T>) -> Result<T, Error> {
        loop {
            match tokio::time::timeout(SLOW, &mut request).await {
                Ok(done) => return done,
                Err(_) => {
                    *self.tiering.last_slow.lock() = Some(Instant::now());
                    self.note_request(format!(
                        "a request to {} takes more than {SLOW:?}",
                        self.tiering.store
                    ));
                }
            }
        }
    }

    /// Works on the local log, on a thread that may wait for the disk.
    pub(super) async fn on_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Log) -> Result<T, storage::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let log = self.log.clone();
        Ok(self.tiering.blocking(move || work(&log)).await?)
    }
}

impl Tiering {
    pub(super) fn load_manifest<'a>(
        &'a self,
        archive: &'a Archive,
    ) -> Pending<'a, Option<Manifest>> {
        Box::pin(async move {
            self.verify_once().await?;
            match archive.load().await? {
                // A folder whose disk is not mounted looks empty.
                None => self.verify().await.map(|()| None),
                found => Ok(found),
            }
        })
    }
}
