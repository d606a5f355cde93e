//! Decides when a metadata snapshot is due, and takes it.
//!
//! A snapshot only saves room and time. One that cannot be written is an entry in the log and is
//! tried again later; the node goes on.
use crate::{
    Error, checkpoints,
    log_store::LogStore,
    node::fatal,
    raft_types::Metadata,
    snapshot,
    state_machine::{SavedSnapshot, StateMachine, blocking},
};
use base::Offset;
use metadata::MetadataImage;
use openraft::{Raft, RaftMetrics};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, timeout_at},
};

/// Pause after a snapshot that could not be written.
const RETRY: Duration = Duration::from_secs(60);
/// So far ahead that it never comes.
const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Takes snapshots, one at a time.
#[derive(Clone)]
pub(crate) struct Snapshots {
    pub(crate) raft: Raft<Metadata, StateMachine>,
    pub(crate) log: LogStore,
    pub(crate) turn: Arc<Mutex<()>>,
}

impl Snapshots {
    /// Returns when the snapshot is written and the log that nobody needs any more is gone.
    pub(crate) async fn take(&self) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let snapshot = self.raft.with_state_machine(|machine| {
            let snapshot = machine.snapshot();
            Box::pin(async move { snapshot })
        });
        let snapshot = snapshot.await.map_err(fatal)?;
        let last_log_id = snapshot.meta.last_log_id;
        let fs = self.log.host().files.clone();
        let dir = self.log.dir().to_owned();
        let saved = blocking(&self.log.host().threads, move || {
            let contents = snapshot::encode(&snapshot)?;
            let keep_from = checkpoints::save(&*fs, &dir, &snapshot, &contents)?;
            Ok((
                SavedSnapshot {
                    snapshot,
                    contents: Some(contents),
                },
                keep_from,
            ))
        });

        let unwritten = |source| Error::Io {
            path: self.log.dir().to_owned(),
            source,
        };
        let (saved, keep_from) = saved.await.map_err(unwritten)?;
        tracing::info!(end_offset = %saved.snapshot.image.next_offset(), "took a metadata snapshot");
        self.log.keep_from(keep_from);

        let handed_over = self.raft.with_state_machine(|machine| {
            machine.hand_over(saved);
            Box::pin(async {})
        });
        handed_over.await.map_err(fatal)?;
        self.raft.trigger().snapshot().await.map_err(fatal)?;

        // What is on its way to another voter stays in the log until that voter has answered, which
        // may take long.
        let purged = |metrics: &RaftMetrics<Metadata>| {
            let is_alone = metrics.membership_config.membership().nodes().count() == 1;
            let reached = if is_alone {
                metrics.purged
            } else {
                metrics.snapshot
            };
            metrics.running_state.is_err() || reached >= last_log_id
        };

        let metrics = self
            .raft
            .wait(None)
            .metrics(purged, "a snapshot")
            .await
            .map_err(|_| Error::Stopped)?;
        metrics.running_state.map_err(fatal)
    }
}

/// Takes a snapshot when enough was logged, or enough time has passed and anything was.
pub(crate) struct SnapshotTimer {
    pub(crate) snapshots: Snapshots,
    pub(crate) images: watch::Receiver<Arc<MetadataImage>>,
    /// Where the newest snapshot ends.
    pub(crate) last_end: Offset,
    pub(crate) after_bytes: u64,
    /// Zero means that time does not matter.
    pub(crate) after: Duration,
}

impl SnapshotTimer {
    pub(crate) async fn run(mut self) {
        let after = if self.after.is_zero() {
            NEVER
        } else {
            self.after.min(NEVER)
        };
        let mut due = Instant::now() + after;
        let mut not_before = Instant::now();

        loop {
            if let Ok(Err(_)) = timeout_at(due, self.images.changed()).await {
                return;
            }
            let end = self.images.borrow_and_update().next_offset();
            let now = Instant::now();
            let is_full =
                self.snapshots.log.unsnapshotted_bytes() >= self.after_bytes && now >= not_before;
            let is_due = now >= due;
            if !is_full && !is_due {
                continue;
            }

            due = now + after;
            if end == self.last_end {
                continue;
            }

            match self.snapshots.take().await {
                Ok(()) => self.last_end = end,
                Err(error @ Error::Io { .. }) => {
                    let cause = std::error::Error::source(&error).map(ToString::to_string);
                    tracing::warn!(%error, cause, "a metadata snapshot cannot be written; it is tried again later");
                    not_before = now + RETRY;
                    due = now + after.min(RETRY);
                }
                Err(error) => {
                    tracing::debug!(%error, "no more metadata snapshots are taken");
                    return;
                }
            }
        }
    }
}
