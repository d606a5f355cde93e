//! Collects the net changes of a table or a view between two moments, for a sink.
//!
//! Only the last record of each key counts. So a row that a target refuses is out of the way as
//! soon as it is corrected, and all rows are simply the changes since the start of the log.
mod chosen_key;
mod epochs;
mod format;

pub use chosen_key::ChosenKey;
pub use format::{RowFormat, value_of_text};

use crate::{Error, Loss, Result, TopicIdentity, log::Log, source::Scratch};
use bytes::Bytes;
use chosen_key::{DeliveredRows, KeyChange, KeyedRows};
use client::{
    Admin, Cluster, OnUnknownTopic, TopicPartition,
    admin::{IsolationLevel::ReadCommitted, OffsetSpec},
    consumer::ConsumedRecord,
    restores,
};
use epochs::Epochs;
use format::Entry;
use serde::{Deserialize, Serialize};
use sql_values::Value;

/// Half the time for which tombstones stay.
const MAX_BOOKMARK_AGE_MS: i64 = 84 * 3_600_000;
/// No deadline for deletions lets a tombstone expire so soon.
const RECENT_MS: i64 = 5000;
/// One call reads at most so far, so that its caller can report progress.
const MAX_READ_OFFSETS: i64 = 50_000;

/// How much of a log a target has. Targets store it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bookmark {
    /// As in [`TopicIdentity::id`].
    log: String,
    /// It shows whether the cluster was restored since.
    leader_epoch: i32,
    offset: i64,
    /// The offset and the timestamp of the last record, which a log that has lost its end lacks.
    last_record: Option<(i64, i64)>,
    /// When the target had everything.
    pub time_ms: i64,
    /// Only a feed with a [`ChosenKey`] has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rows: Option<DeliveredRows>,
}

/// Which changes a feed passes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The last one of each key.
    Changes,
    /// The same, and a deletion has the row that it deletes. This keeps a copy of all rows.
    ChangesWithOldRows,
    /// Each row whose key had none before, also if it is gone again. This keeps all keys.
    NewRows,
}

/// The changes of one log that a target lacks. Its calls block on the disk.
#[derive(Debug)]
pub struct Feed {
    log: Log,
    leader_epoch: i32,
    position: i64,
    /// When it has last read all that it was asked to.
    caught_up_ms: Option<i64>,
    changes: Changes,
}

#[derive(Debug)]
struct Changes {
    selection: Selection,
    /// The offset before which the target has everything. `None` while it needs all rows.
    delivered: Option<i64>,
    last_record: Option<(i64, i64)>,
    pending: Scratch,
    /// The timestamp of the first pending record.
    pending_since_ms: Option<i64>,
    has_deletions: bool,
    /// The reader may know the present rows, and only the changes from this time on.
    visible_since_ms: Option<i64>,
    has_hidden_changes: bool,
    /// What the selection keeps.
    present: Scratch,
    /// It takes the place of the selection, if the target has a key of its own.
    keyed: Option<KeyedRows>,
    /// Whether it also passes on the rows that the target has.
    resends_rows: bool,
    epochs: Epochs,
}

impl Feed {
    /// Returns a feed whose first changes are all rows.
    pub async fn from_start(
        cluster: &Cluster,
        log: &TopicIdentity,
        selection: Selection,
    ) -> Result<Self> {
        let log = Log::new(cluster, log);
        log.check_identity().await?;
        Ok(Self {
            leader_epoch: leader_epoch(&log).await?,
            log,
            position: 0,
            caught_up_ms: None,
            changes: Changes {
                selection,
                delivered: None,
                last_record: None,
                pending: Scratch::default(),
                pending_since_ms: None,
                has_deletions: false,
                visible_since_ms: None,
                has_hidden_changes: false,
                present: Scratch::default(),
                keyed: None,
                resends_rows: false,
                epochs: Epochs::default(),
            },
        })
    }

    /// Makes a new feed pass on the last change of each value of other columns than the log's key.
    /// It passes on no deletion from before its bookmark, because that key may be another's now.
    pub fn choose_key(&mut self, key: ChosenKey) {
        self.changes.selection = Selection::ChangesWithOldRows;
        self.changes.keyed = Some(KeyedRows::new(key));
    }

    /// Whether the target of such a feed has got all rows up to a bookmark, with these columns.
    pub fn is_complete(&self, bookmark: &Bookmark) -> bool {
        let layout_hash = self.changes.keyed.as_ref().map(|it| it.key.layout_hash);
        bookmark.rows.as_ref().and_then(|it| it.complete_for) == layout_hash
    }

    /// Makes such a feed pass on all rows to a target that has had some, after its attempt to resume.
    pub fn resend_rows(&mut self) {
        self.changes.resends_rows = true;
    }

    /// Whether the target of such a feed may keep a row that has left, because the log no longer has
    /// its key. The feed must be at a moment.
    pub fn has_unknown_deletions(&self) -> bool {
        let is_resumed = self.changes.delivered.is_some();
        let keyed = self.changes.keyed.as_ref();
        keyed.is_some_and(|it| it.has_unknown_deletions(is_resumed))
    }

    /// Returns the bookmark that such a target stores before its first row. With it, the rows that
    /// leave during an interrupted copy are deleted.
    pub fn opening_bookmark(&self, time_ms: i64) -> Option<Bookmark> {
        let mut bookmark = self.bookmark(time_ms);
        bookmark.rows.as_mut()?.complete_for = None;
        self.changes.delivered.is_none().then_some(bookmark)
    }

    /// Makes a new feed go on after a bookmark. Returns `false` if some changes since are unknown.
    pub async fn resume(
        &mut self,
        bookmark: &Bookmark,
        format: &RowFormat,
        now_ms: i64,
    ) -> Result<bool> {
        if let Some(keyed) = &mut self.changes.keyed {
            keyed.delivered.clone_from(&bookmark.rows);
        }

        let end = self.end().await?;
        let age_ms = now_ms - bookmark.time_ms;
        if bookmark.log != self.log.topic.id
            || is_restored(bookmark.leader_epoch, self.leader_epoch)
            || !(self.start().await?..=end).contains(&bookmark.offset)
            || self.has_other_record(bookmark.last_record).await?
            || (end > bookmark.offset + 1 && age_ms > MAX_BOOKMARK_AGE_MS)
            || Box::pin(self.may_lack_tombstones(bookmark.offset..end, age_ms)).await?
        {
            return Ok(false);
        }

        // Earlier records have a view's warnings, and what the selection keeps.
        if !format.is_view() && self.changes.selection == Selection::Changes {
            self.position = bookmark.offset;
        }
        self.changes.delivered = Some(bookmark.offset);
        self.changes.last_record = bookmark.last_record;
        Ok(true)
    }

    /// Whether tombstones can have expired among some offsets that have been unread for so long.
    async fn may_lack_tombstones(&self, unread: std::ops::Range<i64>, age_ms: i64) -> Result<bool> {
        // The marker of the last transaction follows its records.
        if unread.end <= unread.start + 1 || age_ms < RECENT_MS {
            return Ok(false);
        }

        // A deadline for deletions shortens the life of tombstones.
        let retention_ms = self.log.time_setting("delete.retention.ms").await?;
        if retention_ms.is_some_and(|it| age_ms < it / 2) {
            return Ok(false);
        }
        crate::gaps::has_removed_records(&self.log.cluster, &self.log.partition(), unread).await
    }

    /// From the next read on, it reveals no row that was gone before this time.
    pub fn hide_history_before(&mut self, time_ms: Option<i64>) {
        self.changes.visible_since_ms = time_ms;
    }

    /// Whether it has left out a change for that reason. Then only a copy makes a target equal.
    pub fn has_hidden_changes(&self) -> bool {
        self.changes.has_hidden_changes
    }

    /// Returns the last stable offset of its log.
    pub async fn end(&self) -> Result<i64> {
        self.log.end(ReadCommitted).await
    }

    /// Returns the offset before which it has read everything.
    pub fn position(&self) -> i64 {
        self.position
    }

    /// Fails if its log is no longer the one that it has read so far.
    pub async fn check_log(&self) -> Result<()> {
        self.log.check_identity().await?;
        self.log.check_reaches(self.position).await?;
        if is_restored(self.leader_epoch, leader_epoch(&self.log).await?)
            || self.start().await? > self.position
            || self.has_other_record(self.changes.last_record).await?
        {
            return Err(self.log.shortened());
        }
        Ok(())
    }

    /// Reads a part of the way to the end of a table's moment, or to an end of a view's log.
    /// Returns whether there is more to read. After an error, the feed must be dropped.
    pub async fn read(&mut self, format: &RowFormat, end: i64) -> Result<bool> {
        let now_ms = host::clock::now_ms();
        let until = end.min(self.position + MAX_READ_OFFSETS);

        // A sink keeps its feed while it is paused, and while it waits to try again.
        if let Some(time_ms) = self.caught_up_ms
            && Box::pin(self.may_lack_tombstones(self.position..until, now_ms - time_ms)).await?
        {
            return Err(Error::ExpiredChanges);
        }

        let changes = &mut self.changes;
        changes.epochs.aim_at(end);

        let mut first_unread = None;
        let apply = |records: &[ConsumedRecord]| {
            for record in records {
                if format.is_view() && changes.epochs.ends_before(record.offset) {
                    first_unread.get_or_insert(record.offset);
                    break;
                }
                changes.add(format, record)?;
            }
            Ok(())
        };
        Box::pin(self.log.read(&mut self.position, until, apply)).await?;

        self.position = first_unread.unwrap_or(self.position);
        self.changes.epochs.arrive_at(self.position);

        let has_more = first_unread.is_none() && self.position < end;
        if !has_more {
            self.caught_up_ms = Some(now_ms);
        }
        Ok(has_more)
    }

    /// Whether it has read up to a moment with these columns. Fails while a view's query does.
    pub fn is_at_moment(&self, format: &RowFormat) -> Result<bool> {
        if let RowFormat::View { layout, .. } = format {
            if !self.changes.epochs.is_complete(*layout) {
                return Ok(false);
            }
            if let Some(reason) = self.changes.epochs.error() {
                let message = format!("the query of the view fails: {reason}");
                return Err(Error::Stopped(message));
            }
        }

        match self.changes.keyed.as_ref().and_then(KeyedRows::problem) {
            Some(problem) => Err(Error::Stopped(problem)),
            None => Ok(true),
        }
    }

    /// Returns why a view lacks rows, if it does.
    pub fn warning(&self) -> Option<String> {
        self.changes.epochs.warning()
    }

    /// Returns the timestamp of the first change that is not delivered, if there is one.
    pub fn pending_since_ms(&self) -> Option<i64> {
        self.changes.pending_since_ms
    }

    /// Returns some of the new rows, or `None` after the last. `cursor` is empty at first.
    pub fn next_rows(
        &mut self,
        format: &RowFormat,
        cursor: &mut Bytes,
    ) -> Result<Option<Vec<Vec<Value>>>> {
        self.next_page(format, cursor, |entry| !entry.is_deletion)
    }

    /// Does the same for the deleted rows.
    pub fn next_deletions(
        &mut self,
        format: &RowFormat,
        cursor: &mut Bytes,
    ) -> Result<Option<Vec<Vec<Value>>>> {
        if !self.changes.has_deletions {
            return Ok(None);
        }
        self.next_page(format, cursor, |entry| entry.is_deletion)
    }

    /// Returns the bookmark of a target that has all its changes.
    pub fn bookmark(&self, time_ms: i64) -> Bookmark {
        Bookmark {
            log: self.log.topic.id.clone(),
            leader_epoch: self.leader_epoch,
            offset: self.position,
            last_record: self.changes.last_record,
            time_ms,
            rows: self.changes.keyed.as_ref().map(KeyedRows::present_rows),
        }
    }

    /// Forgets its changes, because the target has them.
    pub fn mark_delivered(&mut self) {
        self.changes.delivered = Some(self.position);
        self.changes.pending = Scratch::default();
        self.changes.pending_since_ms = None;
        self.changes.has_deletions = false;
        self.changes.has_hidden_changes = false;
        if let Some(keyed) = &mut self.changes.keyed {
            keyed.delivered = None;
        }
    }

    fn next_page(
        &mut self,
        format: &RowFormat,
        cursor: &mut Bytes,
        is_wanted: fn(&Entry<'_>) -> bool,
    ) -> Result<Option<Vec<Vec<Value>>>> {
        let page = self.changes.pending.next_page(cursor)?;
        let mut rows = Vec::new();
        for (_, stored) in &page {
            let entry = Entry::read(stored).ok_or(Loss::Unreadable)?;
            if is_wanted(&entry) {
                rows.push(format.values(&entry, stored)?);
            }
        }
        Ok((!page.is_empty()).then_some(rows))
    }

    async fn start(&self) -> Result<i64> {
        let partition = TopicPartition::new(self.log.topic.name.as_str(), 0);
        let requested = [(partition, OffsetSpec::Earliest)].into();
        let listed = Admin::new(&self.log.cluster)
            .list_offsets(&requested, ReadCommitted)
            .await;
        Ok(listed.only()?.offset.unwrap_or(0))
    }

    async fn has_other_record(&self, known: Option<(i64, i64)>) -> Result<bool> {
        let Some((offset, timestamp)) = known else {
            return Ok(false);
        };

        let mut is_other = false;
        let compare = |records: &[ConsumedRecord]| {
            is_other |= records.iter().any(|it| it.timestamp != timestamp);
            Ok(())
        };
        let mut position = offset;
        Box::pin(self.log.read(&mut position, offset + 1, compare)).await?;
        Ok(is_other)
    }
}

impl Changes {
    fn add(&mut self, format: &RowFormat, record: &ConsumedRecord) -> Result<()> {
        self.last_record = Some((record.offset, record.timestamp));
        if format.is_view() && !self.epochs.take(record)? {
            return Ok(());
        }

        let Some(entry) = format.entry(record) else {
            return Ok(());
        };
        let is_news = self.delivered.is_some_and(|it| record.offset >= it);
        if let Some(keyed) = &mut self.keyed {
            let changes = keyed.apply(format, entry, is_news)?;
            return self.add_keyed(changes, is_news, record.timestamp);
        }

        let earlier = self.remember(&entry)?;
        if Some(record.offset) < self.delivered {
            return Ok(());
        }

        // A new row is passed on as it was then, even if it has changed since.
        let reveals_history = match self.selection {
            Selection::NewRows => {
                self.delivered.is_some() && !entry.is_deletion && earlier.is_none()
            }
            Selection::Changes | Selection::ChangesWithOldRows => entry.is_deletion,
        };
        if reveals_history && Some(record.timestamp) < self.visible_since_ms {
            self.has_hidden_changes = true;
            self.pending.set(entry.key, None)?;
            return Ok(());
        }

        match self.selection {
            Selection::NewRows if self.delivered.is_none() => {
                self.pending
                    .set(entry.key, (!entry.is_deletion).then(|| entry.to_bytes()))?;
            }
            Selection::NewRows if entry.is_deletion || earlier.is_some() => return Ok(()),
            Selection::NewRows => self
                .pending
                .set(&record.offset.to_be_bytes(), Some(entry.to_bytes()))?,
            Selection::Changes | Selection::ChangesWithOldRows => {
                let old_row = earlier
                    .as_deref()
                    .filter(|_| entry.is_deletion)
                    .and_then(Entry::read);
                let change = old_row.map_or(entry, |old| Entry {
                    is_deletion: true,
                    ..old
                });
                self.has_deletions |= change.is_deletion;
                self.pending.set(change.key, Some(change.to_bytes()))?;
            }
        }
        self.pending_since_ms.get_or_insert(record.timestamp);
        Ok(())
    }

    fn add_keyed(&mut self, changes: Vec<KeyChange>, is_news: bool, timestamp: i64) -> Result<()> {
        if !is_news && self.delivered.is_some() && !self.resends_rows {
            return Ok(());
        }

        // The deletion of an update's old row is replaced at once, and so reveals nothing.
        let last_key = changes.last().filter(|it| !it.is_deletion).map(|it| it.key);
        let is_hidden = Some(timestamp) < self.visible_since_ms;
        for change in changes {
            if change.is_deletion && last_key == Some(change.key) {
                continue;
            }
            if change.is_deletion && (!is_news || is_hidden) {
                self.has_hidden_changes |= is_news;
                self.pending.set(&change.key, None)?;
                continue;
            }

            self.has_deletions |= change.is_deletion;
            self.pending.set(&change.key, Some(change.entry))?;
            self.pending_since_ms.get_or_insert(timestamp);
        }
        Ok(())
    }

    /// Keeps what the selection needs of a row, and returns what it had kept for that key.
    fn remember(&mut self, entry: &Entry<'_>) -> Result<Option<Bytes>> {
        let kept = match self.selection {
            Selection::Changes => return Ok(None),
            _ if entry.is_deletion => None,
            Selection::ChangesWithOldRows => Some(entry.to_bytes()),
            Selection::NewRows => Some(Bytes::from_static(b"1")),
        };
        let earlier = self.present.get(entry.key)?;
        self.present.set(entry.key, kept)?;
        Ok(earlier)
    }
}

async fn leader_epoch(log: &Log) -> Result<i32> {
    let topic = log
        .cluster
        .fresh_topic(&log.topic.name, OnUnknownTopic::Fail)
        .await?;
    Ok(restores::highest_epoch(&topic))
}

fn is_restored(earlier_epoch: i32, present_epoch: i32) -> bool {
    restores::restores_between(earlier_epoch, present_epoch) > 0
}
