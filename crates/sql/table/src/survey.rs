//! Reads the topic of a table, to write some of its rows again.
//!
//! That saves a row before compaction replaces it by a stray record, rids it of a dropped column,
//! or takes a later change back. The caller first marks keys, then reads the rows, and last takes
//! the records to write. Only the topic counts, because a local copy can have missed an update that
//! a stray record has replaced.
use crate::{
    Result, RowCodec, RowRecord, TableState, TopicIdentity, Versions, log::Log, source::Scratch,
};
use bytes::{Buf, Bytes};
use client::{Cluster, admin::IsolationLevel::ReadCommitted, consumer::ConsumedRecord};

/// The flags in the first byte of an entry. The version and the row follow if it is written again.
const IS_MARKED: u8 = 1;
const HAS_ROW: u8 = 2;

/// The keys of a table, with the rows to write again. Its calls block on the disk.
#[derive(Debug)]
pub struct Survey {
    pub(crate) log: Log,
    codec: RowCodec,
    entries: Scratch,
    position: i64,
    /// The rows of all versions up to this one are written again.
    last_outdated_version: u32,
    marked: u64,
    pub(crate) rows: u64,
    /// The offset after the last row or tombstone that was read.
    pub(crate) end: i64,
}

impl Survey {
    /// Returns one that has read nothing.
    pub fn new(cluster: &Cluster, topic: &TopicIdentity, versions: &Versions) -> Self {
        Self {
            log: Log::new(cluster, topic),
            codec: RowCodec::new(versions),
            entries: Scratch::default(),
            position: 0,
            last_outdated_version: 0,
            marked: 0,
            rows: 0,
            end: 0,
        }
    }

    /// Marks the keys whose last record is a stray one, and moves `position` to the topic's end.
    /// Returns the timestamp of the last stray record from there on, whatever its key is.
    pub async fn mark_strays(&mut self, position: &mut i64) -> Result<Option<i64>> {
        let log = self.log.clone();
        let end = log.end(ReadCommitted).await?;

        let mut last = None;
        let mark = |records: &[ConsumedRecord]| {
            for record in records {
                let key = record.key.as_deref().unwrap_or_default();
                if RowRecord::read(record).is_some() {
                    self.unmark(key)?;
                    continue;
                }

                last = Some((record.offset, record.timestamp));
                if self.is_key(key) {
                    self.mark(key)?;
                }
            }
            Ok(())
        };
        Box::pin(log.read(position, end, mark)).await?;

        let Some((offset, timestamp)) = last else {
            return Ok(None);
        };
        tracing::warn!(
            "another producer has written to the topic {}, last at offset {offset}; its table ignores those records",
            log.topic.name
        );
        Ok(Some(timestamp))
    }

    /// Chooses all rows that still have a dropped column.
    pub fn mark_dropped_columns(&mut self) {
        self.last_outdated_version = self.codec.versions().last_with_dropped_column();
    }

    /// Marks the keys that have changed between two offsets.
    pub(crate) async fn mark_changes(&mut self, mut from: i64, to: i64) -> Result<()> {
        let log = self.log.clone();
        let mark = |records: &[ConsumedRecord]| {
            records
                .iter()
                .filter_map(RowRecord::read)
                .try_for_each(|row| self.mark(&row.key))
        };
        Box::pin(log.read(&mut from, to, mark)).await
    }

    /// Whether there may be anything to write.
    pub fn has_marks(&self) -> bool {
        self.marked > 0 || self.last_outdated_version > 0
    }

    /// Reads on to a state of the table. Fails unless the topic still has all its rows.
    pub async fn read_state(&mut self, state: &TableState) -> Result<()> {
        self.read_to(state.partition().end).await?;
        if self.rows != state.partition().rows {
            return Err(self.log.shortened());
        }
        Ok(())
    }

    /// Reads on to an offset.
    pub async fn read_to(&mut self, end: i64) -> Result<()> {
        let log = self.log.clone();
        let mut position = self.position;
        let take = |records: &[ConsumedRecord]| records.iter().try_for_each(|it| self.take(it));
        Box::pin(log.read(&mut position, end, take)).await?;

        self.position = position;
        Ok(())
    }

    /// Returns some of the records to write, or `None` after the last. `cursor` is empty at first.
    pub fn next_records(&mut self, cursor: &mut Bytes) -> Result<Option<Vec<RowRecord>>> {
        let mut records = Vec::new();
        while records.is_empty() {
            let page = self.entries.next_page(cursor)?;
            if page.is_empty() {
                return Ok(None);
            }
            for (key, entry) in page {
                records.extend(self.record_of(key, entry)?);
            }
        }
        Ok(Some(records))
    }

    fn take(&mut self, record: &ConsumedRecord) -> Result<()> {
        let Some(row) = RowRecord::read(record) else {
            return Ok(());
        };
        let earlier = self.flags(&row.key)?;
        self.rows -= u64::from(earlier & HAS_ROW != 0);
        self.end = record.offset + 1;

        let mut entry = vec![earlier & IS_MARKED];
        if let Some(value) = &row.value {
            self.rows += 1;
            entry[0] |= HAS_ROW;
            if earlier & IS_MARKED != 0 || row.version <= self.last_outdated_version {
                entry.extend_from_slice(&row.version.to_be_bytes());
                entry.extend_from_slice(value);
            }
        }
        self.entries
            .set(&row.key, (entry[0] != 0).then(|| entry.into()))
    }

    fn record_of(&self, key: Bytes, mut entry: Bytes) -> Result<Option<RowRecord>> {
        let latest = self.codec.versions().number();
        let mut record = RowRecord {
            version: latest,
            key,
            value: None,
        };
        if entry.get_u8() & HAS_ROW == 0 {
            return Ok(Some(record));
        }
        if entry.is_empty() {
            return Ok(None);
        }

        record.version = entry.get_u32();
        record.value = Some(entry);
        if record.version <= self.last_outdated_version {
            record.value = Some(self.codec.latest_json(&record)?);
            record.version = latest;
        }
        Ok(Some(record))
    }

    /// Another spelling of a key endangers no row, but its tombstone would delete one for readers.
    fn is_key(&self, key: &[u8]) -> bool {
        let canonical = self
            .codec
            .decode_key(key)
            .and_then(|it| self.codec.tombstone(&it));
        canonical.is_ok_and(|it| it.key == key)
    }

    fn mark(&mut self, key: &[u8]) -> Result<()> {
        assert!(self.position == 0, "keys are marked before rows are read");
        self.marked += u64::from(self.flags(key)? == 0);
        self.entries
            .set(key, Some(Bytes::from_static(&[IS_MARKED])))
    }

    fn unmark(&mut self, key: &[u8]) -> Result<()> {
        if self.marked > 0 && self.flags(key)? != 0 {
            self.marked -= 1;
            self.entries.set(key, None)?;
        }
        Ok(())
    }

    fn flags(&self, key: &[u8]) -> Result<u8> {
        Ok(self.entries.get(key)?.map_or(0, |entry| entry[0]))
    }
}
