//! Finds the rows that differ between two moments. The topic tells only their keys.
use super::{
    follower::Follower,
    moment::{Moment, cannot_continue},
    relation::{Change, OldRow, Rows, Snapshot},
};
use futures_util::TryFutureExt;
use query::Result;
use row_formats::decoding::decoder::BadRecords;
use sql_catalog::catalog::errors::system_error;
use sql_relations::relations::sources::copy::has_tombstones;
use sql_runtime::cluster::range::RangeReader;
use std::collections::BTreeSet;

/// Keys of this size are remembered, so that each is handed on once for a moment.
const MAX_RECENT_KEY_BYTES: usize = 1 << 20;

/// Whether a reader has found every key that has changed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Coverage {
    Complete,
    /// Compaction can have removed a key's record for one that is later than the snapshot. The next
    /// snapshot covers that record.
    MayLackKeys,
}

/// Reads the changes that lead to one snapshot.
pub(super) struct ChangeReader<'a> {
    pub follower: &'a Follower,
    pub snapshot: &'a Snapshot,
    /// Gets those of a source without a key.
    pub bad_records: &'a mut BadRecords,
    pub emit: &'a mut dyn FnMut(Change) -> Result<()>,
}

impl ChangeReader<'_> {
    /// Hands on each row as a new one.
    pub(super) fn read_all(&mut self) -> Result<()> {
        let snapshot = self.snapshot;
        let Rows::Keyed(rows, keys) = &snapshot.rows else {
            return self.read_records(&snapshot.starts, None).map(drop);
        };

        for found in rows.rows() {
            let (copy_key, stored) = found?;
            let Some(row) = keys.decode(rows, &stored, self.follower.width)? else {
                continue;
            };
            (self.emit)(Change {
                key: keys.of_row(&copy_key, &stored, &row)?,
                old: OldRow::Absent,
                row: Some(row),
            })?;
        }
        Ok(())
    }

    /// Hands on what has changed since a moment. `old_rows` are those of that moment.
    pub(super) fn read_since(
        &mut self,
        earlier: &Moment,
        old_rows: Option<&Rows>,
    ) -> Result<Coverage> {
        let snapshot = self.snapshot;
        earlier.check_leads_to(&snapshot.moment)?;
        if earlier.ends == snapshot.moment.ends {
            return Ok(Coverage::Complete);
        }
        let mut bounds = earlier.ends.iter().zip(&snapshot.starts);
        if bounds.any(|(next, start)| next < start) {
            return Err(cannot_continue("later records have been deleted"));
        }

        let count = self.read_records(&earlier.ends, old_rows)?;

        let environment = &self.follower.environment;
        let age_ms = environment.now() - earlier.time_ms;
        if count == snapshot.moment.records - earlier.records
            || !snapshot.rows.may_be_compacted(age_ms, environment)
        {
            return Ok(Coverage::Complete);
        }

        let look_up = has_tombstones(self.follower.sources.cluster()?, &snapshot.topic, age_ms);
        if !self.follower.wait(look_up)? {
            return Err(cannot_continue(
                "compaction may have removed later deletions",
            ));
        }
        Ok(Coverage::MayLackKeys)
    }

    /// Hands on the rows that some records are about, and returns the number of those records.
    fn read_records(&mut self, starts: &[i64], old_rows: Option<&Rows>) -> Result<i64> {
        let follower = self.follower;
        let Snapshot {
            topic,
            moment,
            rows,
            ..
        } = self.snapshot;
        let open = RangeReader::open(follower.sources.cluster()?, topic, starts, &moment.ends);
        let mut reader = follower.wait(open.map_err(system_error))?;

        let mut recent = RecentKeys::default();
        let mut count = 0;
        while let Some((partition, records)) = follower.wait(reader.next().map_err(system_error))? {
            follower.check()?;
            for record in records.iter().filter(|it| !rows.is_stray(it)) {
                count += 1;
                let change = rows.change_for(
                    old_rows,
                    (partition, record),
                    follower.width,
                    self.bad_records,
                )?;
                if let Some(change) = change.filter(|it| recent.insert(&it.key)) {
                    (self.emit)(change)?;
                }
            }
        }
        Ok(count)
    }
}

/// The keys that were handed on lately. Forgetting one only repeats its row.
#[derive(Default)]
struct RecentKeys {
    keys: BTreeSet<String>,
    bytes: usize,
}

impl RecentKeys {
    /// Returns whether the key is new.
    fn insert(&mut self, key: &str) -> bool {
        if self.keys.contains(key) {
            return false;
        }
        if self.bytes > MAX_RECENT_KEY_BYTES {
            *self = Self::default();
        }
        self.bytes += size_of::<String>() + key.len();
        self.keys.insert(key.to_owned())
    }
}
