//! Lets the statements of a server take turns with the writer of a journal, and share its commits.
//!
//! The writer's lock is fair. The first member of a [`CommitGroup`] starts a task, which queues for
//! the lock and then commits. So the group gets the statements that were waiting already, and nobody
//! waits for a timer. A commit runs in a task because it must not end with one of its members.
//!
//! Invariant: only the holder of the lock touches the open group, and nobody commits anything else
//! while there is one.
use parking_lot::Mutex;
use query::{Error, Result, SqlState};
use sql_catalog::catalog::stored_table::StoredTable;
use std::sync::Arc;
use table::{CommitGroup, Draft, GroupVerdict, Writer};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, watch};

const COMPLETION_UNKNOWN: SqlState = SqlState("40003");
const SYSTEM_ERROR: SqlState = SqlState("58000");

#[derive(Clone)]
pub(super) struct SharedWriter {
    writer: Arc<AsyncMutex<Writer>>,
    open: Arc<Mutex<Option<OpenGroup>>>,
}

struct OpenGroup {
    group: CommitGroup,
    verdict: watch::Sender<Option<GroupVerdict>>,
}

/// The right of one statement to run on the changes of the open group, and to join it.
pub struct WriteTurn {
    shared: SharedWriter,
    _writer: OwnedMutexGuard<Writer>,
}

/// A statement that waits for the commit of its group.
pub struct GroupMember(watch::Receiver<Option<GroupVerdict>>);

impl SharedWriter {
    pub(super) fn new(writer: Writer) -> Self {
        Self {
            writer: Arc::new(writer.into()),
            open: Arc::default(),
        }
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.writer.try_lock().is_err() || self.open.lock().is_some()
    }

    /// Returns the writer for a commit that is not shared.
    pub(super) async fn exclusive(&self) -> Result<OwnedMutexGuard<Writer>> {
        self.lock_for(None).await
    }

    pub(super) async fn turn(&self, table: &StoredTable) -> Result<WriteTurn> {
        let writer = self.lock_for(Some(table)).await?;
        Ok(WriteTurn {
            shared: self.clone(),
            _writer: writer,
        })
    }

    /// Takes the lock. It commits the open group, unless that admits a statement about this table.
    async fn lock_for(&self, table: Option<&StoredTable>) -> Result<OwnedMutexGuard<Writer>> {
        let mut writer = Arc::clone(&self.writer).lock_owned().await;
        let Some(closed) = self.close_unless_admitted(table) else {
            return Ok(writer);
        };

        let committing = tokio::spawn(async move {
            closed.commit(&mut writer).await;
            writer
        });
        committing.await.map_err(|_| {
            Error::new(
                SYSTEM_ERROR,
                "the commit of earlier statements was interrupted",
            )
            .with_hint("This one has changed nothing. Try again later.")
        })
    }

    fn close_unless_admitted(&self, table: Option<&StoredTable>) -> Option<OpenGroup> {
        let mut open = self.open.lock();
        open.take_if(|open| !table.is_some_and(|it| open.group.admits(&it.id, &it.versions)))
    }

    async fn commit_in_turn(self) {
        let mut writer = self.writer.lock().await;
        if let Some(closed) = self.close_unless_admitted(None) {
            closed.commit(&mut writer).await;
        }
    }
}

impl OpenGroup {
    async fn commit(self, writer: &mut Writer) {
        let outcome = Box::pin(writer.commit(self.group.commit())).await;
        self.verdict.send_replace(Some(self.group.verdict(outcome)));
    }
}

impl WriteTurn {
    /// Returns a table with the changes of the open group, if that has any.
    pub fn draft(&self, table: &StoredTable) -> Option<Draft> {
        self.shared.open.lock().as_ref()?.group.draft(&table.id)
    }

    /// Ends the turn. `changed` is the table after the statement, if that has changed it. A statement
    /// without changes joins only if it has read a [`draft`](Self::draft).
    pub fn join(self, table: &StoredTable, changed: Option<Draft>) -> GroupMember {
        let mut open = self.shared.open.lock();
        let is_first = open.is_none();
        let joined = open.get_or_insert_with(|| OpenGroup {
            group: CommitGroup::default(),
            verdict: watch::Sender::new(None),
        });
        if let Some(draft) = changed {
            joined.group.add(&table.id, &table.versions, draft);
        }
        let member = GroupMember(joined.verdict.subscribe());
        drop(open);

        if is_first {
            tokio::spawn(self.shared.clone().commit_in_turn());
        }
        member
    }
}

impl GroupMember {
    /// Waits for the commit. That goes on if the call is dropped.
    pub async fn verdict(mut self) -> GroupVerdict {
        let received = self.0.wait_for(Option::is_some).await;
        let verdict = received.ok().and_then(|it| (*it).clone());
        verdict.unwrap_or_else(|| {
            let error = Error::new(COMPLETION_UNKNOWN, "the commit was interrupted");
            GroupVerdict::InDoubt(error.with_hint("Read the table to see whether it took effect."))
        })
    }
}
