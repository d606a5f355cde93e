//! Shows a snapshot at a later moment, by laying the records between the two over it.
//!
//! A statement needs that to read a table at the moment of a materialized view. The server's copy is
//! no help there, because other statements may have moved it further.
use crate::{
    Draft, Moment, Result, RowCodec, RowRecord, Snapshot, TableState, TopicIdentity,
    draft::{CHANGE_OVERHEAD_BYTES, Totals},
    log::{JournalTail, Log},
};
use client::{Cluster, consumer::ConsumedRecord};
use std::{collections::BTreeMap, sync::Arc};

const MAX_BYTES: usize = 32 << 20;

impl Moment {
    /// Reads the one at an offset of a journal, unless compaction has removed it.
    pub async fn at(
        cluster: &Cluster,
        journal: &TopicIdentity,
        offset: i64,
    ) -> Result<Option<Self>> {
        let mut tail = JournalTail {
            position: offset,
            moment_offset: -1,
            ..JournalTail::default()
        };
        tail.read(&Log::new(cluster, journal), offset + 1).await?;
        Ok((tail.moment_offset == offset).then_some(tail.moment))
    }
}

impl Snapshot {
    /// Returns the offset of its moment in the journal.
    pub fn moment_offset(&self) -> i64 {
        self.moment_offset
    }

    /// Returns its rows in a later state, as a draft that must not be committed. Returns `None` after
    /// a migration or a compaction, and for more changes than should be in memory.
    pub async fn advanced_to(
        &self,
        cluster: &Cluster,
        later: &TableState,
        codec: &RowCodec,
    ) -> Result<Option<Draft>> {
        let from = self.state.partition();
        let to = later.partition();
        let is_alike = later.topic == self.state.topic
            && later.version == self.state.version
            && later.error.is_none()
            && later.held_at.is_none();
        if !is_alike
            || to.records.saturating_sub(from.records) as usize > MAX_BYTES / CHANGE_OVERHEAD_BYTES
        {
            return Ok(None);
        }

        let mut changes = BTreeMap::new();
        let mut counted = from.records;
        let mut bytes = 0;
        let collect = |records: &[ConsumedRecord]| {
            for row in records.iter().filter_map(RowRecord::read) {
                bytes += row.size() + CHANGE_OVERHEAD_BYTES;
                if bytes <= MAX_BYTES {
                    changes.insert(codec.copy_key(&row.key)?, row);
                    counted += 1;
                }
            }
            Ok(())
        };
        let mut position = from.end;
        Log::new(cluster, &later.topic)
            .read(&mut position, to.end, collect)
            .await?;

        let mut draft = Draft::new(self.clone());
        draft.records = Arc::new(changes);
        draft.totals = Totals::of(later);
        Ok((counted == to.records).then_some(draft))
    }
}
