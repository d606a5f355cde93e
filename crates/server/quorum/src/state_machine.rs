//! The image as openraft wants it: entries are applied, snapshots are taken and installed.
//!
//! An entry changes the image whole or not at all, and the image is published before whoever
//! proposed the entry is answered, so that nobody who got an answer can look at an older image.
//!
//! A snapshot is on the disk before openraft hears of it: what fails in openraft's hands ends the
//! node, and a snapshot that cannot be written now is only one that is written later.
use crate::{
    checkpoints,
    disk::invalid,
    entry,
    log_store::LogStore,
    raft_types::{
        ApplyResult, Entry, EntryPayload, LogId, Metadata, MetadataBatch, Refused, SnapshotMeta,
        StoredMembership,
    },
    snapshot::{self, Snapshot},
};
use base::LeaderEpoch;
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use host::threads::Threads;
use metadata::{MetadataImage, controller::breach};
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
};
use std::{io, sync::Arc};
use tokio::sync::watch;

/// The contents of a checkpoint file.
pub(crate) type SnapshotData = Bytes;
type RaftSnapshot = openraft::type_config::alias::SnapshotOf<Metadata, SnapshotData>;

pub(crate) struct StateMachine {
    log: LogStore,
    image: MetadataImage,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    published: watch::Sender<Arc<MetadataImage>>,
    /// A snapshot that was written and that openraft is to hear of.
    saved: Option<SavedSnapshot>,
}

impl StateMachine {
    /// Starts from the snapshot beside the log, if there is one. The receiver sees every image from
    /// then on.
    pub(crate) fn new(
        log: LogStore,
        loaded: Option<Snapshot>,
    ) -> (Self, watch::Receiver<Arc<MetadataImage>>) {
        let (image, last_applied, membership) = match loaded {
            Some(Snapshot { image, meta }) => (image, meta.last_log_id, meta.last_membership),
            None => (MetadataImage::default(), None, StoredMembership::default()),
        };
        let (published, images) = watch::channel(Arc::new(image.clone()));
        (
            Self {
                log,
                image,
                last_applied,
                membership,
                published,
                saved: None,
            },
            images,
        )
    }

    fn publish(&self) {
        self.published.send_replace(Arc::new(self.image.clone()));
    }

    fn apply_entry(&mut self, entry: &Entry) -> io::Result<ApplyResult> {
        let applied = match &entry.payload {
            EntryPayload::Normal(MetadataBatch {
                kraft_version: Some(_),
                ..
            }) => Ok(()),
            EntryPayload::Normal(batch) => self.apply_batch(batch),
            EntryPayload::Blank => Ok(()),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                Ok(())
            }
        };

        let is_metadata = matches!(
            entry.payload,
            EntryPayload::Normal(MetadataBatch {
                kraft_version: None,
                ..
            })
        );

        if !is_metadata || applied.is_err() {
            self.image.skip_control_records(entry::record_count(entry));
        }
        let epoch = i32::try_from(entry.log_id.leader_id.term).map_err(invalid)?;
        self.image.set_epoch(LeaderEpoch(epoch));
        self.last_applied = Some(entry.log_id);
        Ok(applied.map(|()| self.image.last_offset()))
    }

    /// A batch that does not fit is refused in the same way on every node.
    fn apply_batch(&mut self, batch: &MetadataBatch) -> Result<(), Refused> {
        let refuse = |error: &dyn std::error::Error| {
            tracing::error!(offset = %self.image.next_offset(), %error, "a committed metadata batch does not fit");
            Refused(error.to_string())
        };
        let mut next = self.image.clone();
        next.set_timestamp(batch.timestamp_ms);
        for value in &batch.records {
            let record = metadata::record::decode(value.clone()).map_err(|error| refuse(&error))?;
            next.apply(&record).map_err(|error| refuse(&error))?;
        }

        debug_assert_eq!(
            breach(&self.image, &next),
            None,
            "the controller has decided something wrong"
        );
        self.image = next;
        Ok(())
    }

    /// Everything up to now.
    pub(crate) fn snapshot(&self) -> Snapshot {
        let meta = SnapshotMeta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
        };
        Snapshot {
            image: self.image.clone(),
            meta,
        }
    }

    pub(crate) fn hand_over(&mut self, saved: SavedSnapshot) {
        self.saved = Some(saved);
    }
}

impl RaftStateMachine<Metadata> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SavedSnapshot;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Metadata>>> + Unpin + OptionalSend,
    {
        let mut answers = Vec::new();
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let applied = self.apply_entry(&entry)?;
            answers.extend(responder.map(|responder| (responder, applied)));
        }
        self.publish();
        for (responder, applied) in answers {
            responder.send(applied);
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SavedSnapshot> {
        match self.saved.take() {
            None if force => Some(self.get_snapshot_builder().await),
            saved => saved,
        }
    }

    async fn get_snapshot_builder(&mut self) -> SavedSnapshot {
        SavedSnapshot {
            snapshot: self.snapshot(),
            contents: None,
        }
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta,
        contents: SnapshotData,
    ) -> io::Result<()> {
        let installed = snapshot::decode(contents.clone())?;
        let fs = self.log.host().files.clone();
        let dir = self.log.dir().to_owned();
        let save = move || {
            let keep_from = checkpoints::save(&*fs, &dir, &installed, &contents)?;
            Ok((installed, keep_from))
        };
        let (installed, keep_from) = blocking(&self.log.host().threads, save).await?;
        self.log.installed(installed.anchor(), keep_from);
        tracing::info!(end_offset = %installed.image.next_offset(), "installed a metadata snapshot");
        self.last_applied = installed.meta.last_log_id;
        self.membership = installed.meta.last_membership;
        self.image = installed.image;
        self.publish();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        let fs = self.log.host().files.clone();
        let dir = self.log.dir().to_owned();
        let loaded = blocking(&self.log.host().threads, move || {
            checkpoints::load(&*fs, &dir)
        })
        .await?;
        Ok(loaded.newest.map(|(snapshot, contents)| RaftSnapshot {
            meta: snapshot.meta,
            snapshot: contents,
        }))
    }
}

/// A snapshot that openraft may count on. Entries are applied meanwhile.
#[derive(Debug)]
pub(crate) struct SavedSnapshot {
    pub(crate) snapshot: Snapshot,
    /// `None` if it is made for a follower only, and not written.
    pub(crate) contents: Option<Bytes>,
}

impl RaftSnapshotBuilder<Metadata> for SavedSnapshot {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let contents = match self.contents.take() {
            Some(contents) => contents,
            None => snapshot::encode(&self.snapshot)?,
        };
        Ok(RaftSnapshot {
            meta: self.snapshot.meta.clone(),
            snapshot: contents,
        })
    }
}

/// Files can be slow; the runtime must not wait for them.
pub(crate) async fn blocking<T: Send + 'static>(
    threads: &Threads,
    action: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    threads.blocking(action).await.map_err(io::Error::other)?
}
