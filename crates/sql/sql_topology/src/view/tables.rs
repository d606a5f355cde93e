//! Turns the upserts of a table into weighted rows, for which it stores the row of each key.
//!
//! Partitions have no order among each other. If a key is in several, the timestamps decide, as in
//! an ad-hoc query.
use super::{
    deletions::{Deletions, ExpiryIndex, Retention},
    encoding::{Area, split_field, split_number, write_field, write_number},
    error::{Error, Result},
};
use bytes::Bytes;
use incremental::{Task, decode_row, encode_row};
use query::Value;
use streams::WorkerContext;

const DELETION: u8 = 0;
const LASTING_DELETION: u8 = 1;
const ROW: u8 = 2;
const BRIEF_DELETION: u8 = 3;

/// A record of a table on its way to the owner of its key.
pub(super) struct Upsert<'a> {
    pub key: &'a [u8],
    pub row: Option<&'a [Value]>,
    pub partition: i32,
    pub timestamp: i64,
    /// How long a deletion must stay. `None` if there is no other partition with an older row.
    pub retention: Option<Retention>,
}

impl Upsert<'_> {
    /// Returns the key, and behind it the [`Version`] as it is stored.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128);
        write_field(self.key, &mut bytes);
        write_number(self.partition.into(), &mut bytes);
        write_number(self.timestamp, &mut bytes);
        match self.row {
            Some(row) => {
                bytes.push(ROW);
                encode_row(row, &mut bytes);
            }
            None => bytes.push(match self.retention {
                Some(Retention::OfTopic) => LASTING_DELETION,
                Some(Retention::Minimum) => BRIEF_DELETION,
                None => DELETION,
            }),
        }
        bytes
    }
}

#[derive(Clone, Copy)]
struct Version<'a> {
    partition: i64,
    timestamp: i64,
    kind: u8,
    row: Option<&'a [u8]>,
}

impl<'a> Version<'a> {
    fn read(mut bytes: &'a [u8]) -> Result<Self> {
        let partition = split_number(&mut bytes).ok_or(Error::Damaged)?;
        let timestamp = split_number(&mut bytes).ok_or(Error::Damaged)?;
        let (&kind, row) = bytes.split_first().ok_or(Error::Damaged)?;
        Ok(Self {
            partition,
            timestamp,
            kind,
            row: (kind == ROW).then_some(row),
        })
    }
}

/// Applies the bytes of an [`Upsert`], and gives the difference to the task of its source.
pub(super) fn apply(
    source: usize,
    mut upsert: &[u8],
    task: &mut Task,
    deletions: &mut Deletions,
    context: &mut WorkerContext<'_>,
) -> Result<()> {
    let key = Area::Table.key(source, split_field(&mut upsert).ok_or(Error::Damaged)?);
    let new = Version::read(upsert)?;
    let stored = context.get(&key)?;
    let old = stored.as_deref().map(Version::read).transpose()?;

    let elsewhere = old.filter(|old| old.partition != new.partition);
    if elsewhere.is_some_and(|old| old.timestamp > new.timestamp) {
        return Ok(());
    }

    // An update of columns that the view does not read changes nothing.
    let old_row = old.and_then(|old| old.row);
    if old_row != new.row {
        for (row, weight) in [(old_row, -1), (new.row, 1)] {
            if let Some(row) = row {
                task.push_source(decode_row(row)?, weight);
            }
        }
    }

    let version = Bytes::copy_from_slice(upsert);
    let retention = match (new.kind, elsewhere) {
        (ROW, _) => return Ok(context.put(&key, Some(version))?),
        (DELETION, None) => return Ok(context.put(&key, None)?),
        (BRIEF_DELETION, None) => Retention::Minimum,
        _ => Retention::OfTopic,
    };
    context.put(&key, Some(version.clone()))?;
    deletions.add(ExpiryIndex { source, retention }, &key, version, context)
}
