//! A server's copy of a source with a key. Each statement reads what the topic has beyond it.
//!
//! An entry has the partition and the timestamp of its record, and then the row. Partitions have no
//! order among each other, so the timestamps decide for a key that is in several, as in a view.
use super::decoder::{BadRecords, SourceDecoder};
use crate::{
    catalog::{definition::Extent, source::TopicSource},
    cluster::{brokers::system_error, range::RangeReader},
    runtime::storage::{Storage, Temporary},
};
use bytes::{Buf, BufMut, Bytes};
use client::Cluster;
use query::{
    Result, Value,
    algebra::{decode_row, encode_row},
};
use std::{collections::BTreeMap, sync::Arc};
use streams::{
    InputRecord, State,
    backend::{Order, Snapshot, WriteBatch},
};

/// Keys are JSON, which has no such byte.
const AFTER_ALL_KEYS: Bytes = Bytes::from_static(&[u8::MAX]);
const HEADER_BYTES: usize = size_of::<i32>() + size_of::<i64>();
const PAGE_BYTES: usize = 256 << 10;

pub(super) struct SourceCopy {
    /// The [`row_definition`] with which its rows were decoded.
    pub definition: String,
    state: State,
    namespace: Arc<Temporary>,
    /// Its ends are how far the copy has read.
    extent: Extent,
    /// When it was begun, or last had all of the topic.
    pub complete_ms: i64,
    bad_records: BadRecords,
}

/// The rows of a source with a key, up to some offsets.
#[derive(Clone)]
pub(crate) struct KeyedRows {
    entries: Arc<dyn Snapshot>,
    _namespace: Arc<Temporary>,
    pub bad_records: BadRecords,
}

impl SourceCopy {
    pub(super) fn new(
        storage: &Arc<Storage>,
        definition: String,
        present: &Extent,
        now_ms: i64,
    ) -> Result<Self> {
        let (state, namespace) = storage.temporary().map_err(system_error)?;
        Ok(Self {
            definition,
            state,
            namespace: Arc::new(namespace),
            extent: Extent {
                ends: present.starts.clone(),
                ..present.clone()
            },
            complete_ms: now_ms,
            bad_records: BadRecords::default(),
        })
    }

    /// Whether the topic has only grown. Otherwise a new copy would have other rows.
    pub(super) fn can_continue(&self, present: &Extent) -> bool {
        self.extent.topic_id == present.topic_id
            && self.extent.starts == present.starts
            && self
                .extent
                .ends
                .iter()
                .zip(&present.ends)
                .all(|(read, end)| read <= end)
    }

    pub(super) fn has_read(&self, present: &Extent) -> bool {
        self.extent.ends == present.ends
    }

    /// Keeps each batch, also if the call is dropped. It blocks on the disk.
    pub(super) async fn read(
        &mut self,
        cluster: &Cluster,
        decoder: &SourceDecoder,
        ends: &[i64],
    ) -> Result<()> {
        let opened = RangeReader::open(cluster, &self.extent.topic, &self.extent.ends, ends).await;
        let mut reader = opened.map_err(system_error)?;
        while let Some((partition, records)) = reader.next().await.map_err(system_error)? {
            self.apply(decoder, partition, &records)?;
            // The statement notices a cancel request only while it waits.
            tokio::task::yield_now().await;
        }

        self.extent.ends = ends.to_vec();
        Ok(())
    }

    pub(super) fn rows(&self) -> KeyedRows {
        KeyedRows {
            entries: self.state.backend().snapshot().into(),
            _namespace: Arc::clone(&self.namespace),
            bad_records: self.bad_records.clone(),
        }
    }

    /// An error changes nothing.
    fn apply(
        &mut self,
        decoder: &SourceDecoder,
        partition: i32,
        records: &[InputRecord],
    ) -> Result<()> {
        let has_one_partition = self.extent.ends.len() == 1;
        let mut bad_records = self.bad_records.clone();
        let mut entries = BTreeMap::new();

        for record in records {
            let change = decoder.decode(partition, record)?;
            let row = change
                .row
                .inspect_err(|error| bad_records.add(error))
                .unwrap_or_default();
            let Some(key) = change.key else { continue };

            if has_one_partition && row.is_none() {
                entries.insert(key, None);
            } else if has_one_partition
                || entries.contains_key(&key)
                || !self.has_later_elsewhere(&key, partition, record.timestamp)?
            {
                entries.insert(
                    key,
                    Some(entry(partition, record.timestamp, row.as_deref())),
                );
            }
        }

        let batch = WriteBatch {
            cleared: Vec::new(),
            entries: entries.into_iter().collect(),
        };
        self.state.backend().write(batch).map_err(system_error)?;
        self.bad_records = bad_records;
        if let Some(last) = records.last() {
            self.extent.ends[partition as usize] = last.offset + 1;
        }
        Ok(())
    }

    fn has_later_elsewhere(&self, key: &[u8], partition: i32, timestamp: i64) -> Result<bool> {
        let Some(mut known) = self.state.backend().get(key).map_err(system_error)? else {
            return Ok(false);
        };
        let known_partition = known.try_get_i32().map_err(system_error)?;
        let known_timestamp = known.try_get_i64().map_err(system_error)?;
        Ok(known_partition != partition && known_timestamp > timestamp)
    }
}

impl KeyedRows {
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Vec<Value>>> {
        let found = self.entries.get(key).map_err(system_error)?;
        found.map_or(Ok(None), |entry| row_of(&entry))
    }

    /// Returns some rows with their keys, from the one after a key. There are none at the end.
    pub(crate) fn page_after(&self, key: &[u8]) -> Result<Vec<(Bytes, Vec<Value>)>> {
        let mut page = Vec::new();
        let mut bytes = 0;
        for found in self.entries.scan(
            [key, &[0]].concat().into(),
            AFTER_ALL_KEYS,
            Order::Ascending,
        ) {
            let (key, entry) = found.map_err(system_error)?;
            if let Some(row) = row_of(&entry)? {
                bytes += key.len() + entry.len();
                page.push((key, row));
            }
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok(page)
    }
}

/// Returns all that decides which row a record becomes. A source keeps its id when it is replaced.
pub(crate) fn row_definition(source: &TopicSource) -> String {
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

fn row_of(entry: &[u8]) -> Result<Option<Vec<Value>>> {
    if entry.len() == HEADER_BYTES {
        return Ok(None);
    }
    let row = entry.get(HEADER_BYTES..).and_then(decode_row);
    row.map(Some)
        .ok_or_else(|| system_error("the copy of a source is damaged"))
}
