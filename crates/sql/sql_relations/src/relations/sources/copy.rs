//! Fills the local copy of a source with a key. Each statement reads what the topic has beyond it.
//!
//! An entry has the partition and the timestamp of its record, and then the row. Partitions have no
//! order among each other, so the timestamps decide for a key that is in several, as in a view.
use super::{
    bad_rows::{BadRow, BadRows},
    hidden_rows::{HiddenRows, KeyVersion},
    partial_rows::CopyDecoder,
};
use bytes::{Buf, BufMut, Bytes};
use client::{Cluster, TopicPartition};
use query::{Result, Value, algebra::encode_row};
use row_formats::{decoding::decoder::BadRecords, findings::Findings};
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::{
    definition::Extent, errors::system_error, relation::RelationId, source::TopicSource,
};
use sql_runtime::cluster::{range::RangeReader, topic_settings::visible_settings};
use std::sync::Arc;
use streams::InputRecord;
use table::copy::{LocalCopy, Namespace, Origin, RecordMark, RowFormat, Upserts, sort_key};

/// A copy of another layout is filled anew. The first one had no partial rows.
const LAYOUT: u32 = 2;

const HEADER_BYTES: usize = size_of::<i32>() + size_of::<i64>();
/// Precedes the key of a deleted row, whose timestamp another partition may have to beat.
const DELETED: &[u8] = b"d";

pub(super) struct SourceCopy {
    pub rows: LocalCopy<Checkpoint>,
    /// How far it has read each partition.
    positions: Vec<i64>,
    /// Up to where it is known to have missed no tombstone. It is empty until the copy is filled.
    verified: Vec<i64>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Checkpoint {
    /// When the copy was begun, or last had all of the topic.
    complete_ms: i64,
    /// Whether offsets were missing when it went on. They may have been tombstones of its rows,
    /// because the topic's present settings do not tell what they were meanwhile.
    pub has_gaps: bool,
    pub bad_records: BadRecords,
    #[serde(default)]
    pub bad_rows: BadRows,
    #[serde(default)]
    pub findings: Findings,
    #[serde(default)]
    pub hidden_rows: HiddenRows,
}

#[derive(Debug)]
struct SourceRows;

impl RowFormat for SourceRows {
    fn row_of<'a>(&self, value: &'a [u8]) -> Option<&'a [u8]> {
        value.get(HEADER_BYTES..)
    }
}

impl SourceCopy {
    /// Goes on with what the namespace has of this topic, or else begins anew.
    pub(super) async fn open(
        cluster: &Cluster,
        namespace: &dyn Namespace,
        topic: &str,
        now_ms: i64,
    ) -> Result<Self> {
        // The namespace has the rest of the definition. Another release may decode differently.
        let release = format!("{} {LAYOUT}", env!("CARGO_PKG_VERSION"));
        let origin = Origin::look_up(cluster, topic, release).await?;
        let start = Checkpoint {
            complete_ms: now_ms,
            has_gaps: false,
            bad_records: BadRecords::default(),
            bad_rows: BadRows::default(),
            findings: Findings::default(),
            hidden_rows: HiddenRows::default(),
        };
        let rows = LocalCopy::open(cluster, namespace, origin, Arc::new(SourceRows), start).await?;

        let origin = rows.origin();
        let positions: Vec<i64> = (0..)
            .zip(&origin.starts)
            .map(|(partition, start)| origin.next_offset(partition).max(*start))
            .collect();
        let verified = if positions == origin.starts {
            Vec::new()
        } else {
            positions.clone()
        };
        Ok(Self {
            rows,
            positions,
            verified,
        })
    }

    /// Whether the topic has only grown, and still has all tombstones that are unread. Otherwise a
    /// new copy would have other rows.
    pub(super) async fn can_continue(
        &self,
        cluster: &Cluster,
        present: &Extent,
        now_ms: i64,
    ) -> Result<bool> {
        let origin = self.rows.origin();
        let is_ahead = self
            .positions
            .iter()
            .zip(&present.ends)
            .any(|(read, end)| read > end);
        if is_ahead || origin.topic.id != present.topic_id || origin.starts != present.starts {
            return Ok(false);
        }

        let age_ms = now_ms - self.rows.checkpoint().complete_ms;
        Ok(self.positions == present.ends
            || has_tombstones(cluster, &present.topic, age_ms).await?)
    }

    /// Reads to the ends that were listed at `now_ms`. Keeps each batch, also if the call is dropped.
    /// It blocks on the disk.
    pub(super) async fn read(
        &mut self,
        cluster: &Cluster,
        decoder: &mut CopyDecoder<'_>,
        ends: &[i64],
        now_ms: i64,
    ) -> Result<()> {
        let is_continued = self.positions != self.rows.origin().starts;
        if self.positions != ends {
            let topic = &decoder.whole.source().topic;
            let opened = RangeReader::open(cluster, topic, &self.positions, ends).await;
            let mut reader = opened.map_err(system_error)?;
            while let Some((partition, records)) = reader.next().await.map_err(system_error)? {
                let gapless_end = self.positions[partition as usize] + records.len() as i64;
                let has_gap = records.last().is_some_and(|it| it.offset >= gapless_end);
                self.rows.checkpoint_mut().has_gaps |= is_continued && has_gap;

                self.apply(decoder, partition, &records)?;
                // The statement notices a cancel request only while it waits.
                tokio::task::yield_now().await;
            }
        }

        // A new copy has looked at the topic after the ends were listed.
        for (position, end) in self.positions.iter_mut().zip(ends) {
            self.rows.checkpoint_mut().has_gaps |= is_continued && *position < *end;
            *position = (*position).max(*end);
        }
        self.rows.checkpoint_mut().complete_ms = now_ms;
        if self.verified.is_empty() {
            self.verified.clone_from(&self.positions);
        }
        Ok(())
    }

    /// Whether compaction has removed records before it has read them. Transactions leave gaps too,
    /// but those do not count.
    pub(super) async fn has_missed_records(&mut self, cluster: &Cluster) -> Result<bool> {
        if self.rows.checkpoint().has_gaps {
            for (index, from) in self.verified.iter().enumerate() {
                let at = TopicPartition::new(self.rows.origin().topic.name.as_str(), index as i32);
                if table::gaps::has_removed_records(cluster, &at, *from..self.positions[index])
                    .await?
                {
                    return Ok(true);
                }
            }
        }

        self.rows.checkpoint_mut().has_gaps = false;
        self.verified.clone_from(&self.positions);
        Ok(false)
    }

    /// An error changes nothing.
    fn apply(
        &mut self,
        decoder: &mut CopyDecoder<'_>,
        partition: i32,
        records: &[InputRecord],
    ) -> Result<()> {
        let Some(last) = records.last() else {
            return Ok(());
        };
        let mut checkpoint = self.rows.checkpoint().clone();
        let mut upserts = Upserts::new();

        for record in records {
            let change = decoder.whole.decode(partition, record)?;
            let mut bad = change.row.as_ref().err().map(|error| BadRow {
                partition,
                offset: record.offset,
                reason: error.to_string(),
                columns: None,
                key: None,
            });
            let mut row = change
                .row
                .inspect_err(|error| checkpoint.bad_records.add(error))
                .unwrap_or_default();
            let Some(json_key) = &change.key else {
                checkpoint.bad_rows.note(None, bad);
                continue;
            };

            let key = sort_key(&change.key_values);
            if let Some(bad) = &mut bad {
                // The ranges of a query lack the first byte, which all rows have in common.
                bad.key = Some(key[1..].to_vec());
                if let Some(partial) = decoder.partial_row(partition, record)? {
                    bad.columns = Some(partial.bad_columns);
                    row = Some(partial.values);
                }
            }

            let value = entry(partition, record.timestamp, row.as_deref());
            if self.positions.len() > 1 {
                let elsewhere = if upserts.contains_key(&key) {
                    None
                } else {
                    self.version_of(&key)?
                        .filter(|it| it.partition != partition)
                };
                let new = KeyVersion {
                    partition,
                    timestamp: record.timestamp,
                    has_row: row.is_some(),
                };
                checkpoint.hidden_rows.note(json_key, new, elsewhere);

                if elsewhere.is_some_and(|it| it.timestamp > new.timestamp) {
                    continue;
                }
                if row.is_none() {
                    upserts.insert([DELETED, &key].concat().into(), Some(value.clone()));
                }
            }
            checkpoint.bad_rows.note(Some(&json_key[..]), bad);
            upserts.insert(key, row.and(Some(value)));
        }

        checkpoint.findings.merge(&decoder.whole.findings().get());
        let mark = RecordMark::new(
            partition,
            last.offset,
            last.timestamp,
            last.value.as_deref(),
        );
        self.rows.apply(upserts, mark, checkpoint)?;
        self.positions[partition as usize] = last.offset + 1;
        Ok(())
    }

    fn version_of(&self, key: &[u8]) -> Result<Option<KeyVersion>> {
        let known = match self.rows.get(key)? {
            None => self.rows.get(&[DELETED, key].concat())?,
            row => row,
        };
        let Some(mut known) = known else {
            return Ok(None);
        };

        Ok(Some(KeyVersion {
            partition: known.try_get_i32().map_err(system_error)?,
            timestamp: known.try_get_i64().map_err(system_error)?,
            has_row: !known.is_empty(),
        }))
    }
}

/// Returns the namespace of a source's copy. Each definition has its own.
pub(crate) fn namespace(id: RelationId, source: &TopicSource) -> String {
    format!("source/{id}/{}", row_definition(source))
}

/// Returns all that decides which row a record becomes. A source keeps its id when it is replaced.
pub fn row_definition(source: &TopicSource) -> String {
    let decisive = TopicSource {
        watermark: None,
        ..source.clone()
    };
    serde_json::json!(decisive).to_string()
}

fn entry(partition: i32, timestamp: i64, row: Option<&[Value]>) -> Bytes {
    let mut entry = Vec::new();
    entry.put_i32(partition);
    entry.put_i64(timestamp);
    if let Some(row) = row {
        encode_row(row, &mut entry);
    }
    entry.into()
}

/// Whether compaction has left each tombstone of the last `age_ms`, as far as the brokers tell.
pub async fn has_tombstones(cluster: &Cluster, topic: &str, age_ms: i64) -> Result<bool> {
    let settings = visible_settings(cluster, topic)
        .await
        .map_err(system_error)?;
    let is_compacted = settings
        .get("cleanup.policy")
        .is_some_and(|it| it.contains("compact"));
    let retention_ms: Option<i64> = settings
        .get("delete.retention.ms")
        .and_then(|it| it.parse().ok());

    // The other half allows for the difference between clocks.
    Ok(!is_compacted || retention_ms.is_none_or(|it| age_ms < it / 2))
}
