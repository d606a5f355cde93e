//! Turns the table in one topic into that of another, by tombstones and the rows that differ.
//!
//! It knows only bytes. Both tables are copied into the server's state, so they need not fit into
//! memory. An entry's key has its side, its partition and the record's key. Its value has the
//! timestamp, the record's value and its headers, each part behind its length or -1.
use super::{POLL_INTERVAL, Result};
use base::CollectOrdered;
use bytes::{Buf as _, BufMut as _, Bytes};
use client::{
    Admin, Cluster,
    admin::{IsolationLevel, OffsetSpec},
    consumer::{ConsumedRecord, End, Start},
    producer::{Header, Record, TransactionalProducer},
};
use sql_runtime::{
    cluster::{
        interface::ClusterError,
        kafka::{committed_reader, offsets, partitions_of},
    },
    context::blocking::blocking,
};
use std::collections::BTreeMap;
use streams::{
    BoxError, State,
    backend::{Order, WriteBatch},
};

const OLD: u8 = 0;
const NEW: u8 = 1;
/// How much is written to the state at a time, and how much is compared for one transaction.
const BATCH_BYTES: usize = 4 << 20;
/// What an entry takes in memory besides its bytes.
const ENTRY_BYTES: usize = 96;

pub(super) struct Difference(State);

/// An entry, as the parts of its record.
struct Row {
    partition: i32,
    key: Bytes,
    timestamp: i64,
    headers: Vec<(Bytes, Option<Bytes>)>,
    value: Option<Bytes>,
}

impl Difference {
    /// Reads the present rows of both topics into an empty state.
    pub(super) async fn read(
        cluster: &Cluster,
        state: State,
        old: &str,
        new: &str,
    ) -> Result<Self> {
        let difference = Self(state);
        for (side, topic) in [(NEW, new), (OLD, old)] {
            until_stable(cluster, topic).await?;
            Box::pin(difference.read_side(cluster, side, topic)).await?;
        }
        Ok(difference)
    }

    async fn read_side(&self, cluster: &Cluster, side: u8, topic: &str) -> Result<()> {
        let mut consumer = committed_reader(cluster);
        consumer
            .assign_topic(topic, &[], Start::Earliest, End::Latest)
            .await?;

        let mut entries = BTreeMap::new();
        let mut bytes = 0;
        while let Some(record) = consumer.next().await? {
            let Some(key) = &record.key else { continue };
            let key = Bytes::from([&[side][..], &record.at.partition.to_be_bytes(), key].concat());
            let value = encode(&record);
            bytes += ENTRY_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len);
            entries.insert(key, value);
            if bytes >= BATCH_BYTES {
                self.store(std::mem::take(&mut entries))?;
                bytes = 0;
            }
        }
        self.store(entries)
    }

    fn store(&self, entries: BTreeMap<Bytes, Option<Bytes>>) -> Result<()> {
        let batch = WriteBatch {
            cleared: Vec::new(),
            entries: entries.into_iter().collect(),
        };
        blocking(|| self.0.backend().write(batch)).map_err(|error| state_error(&error))
    }

    /// Tombstones come first, because a key may have got other bytes or another partition.
    pub(super) async fn write(
        &self,
        producer: &mut TransactionalProducer,
        topic: &str,
    ) -> Result<()> {
        let mut next = Some(Bytes::from_static(&[OLD]));
        while let Some(from) = next {
            let mut changes = Vec::new();
            next = blocking(|| self.compare(from, &mut changes))
                .map_err(|error| state_error(&error))?;
            if changes.is_empty() {
                continue;
            }

            let transaction = producer.begin().await?;
            for row in &changes {
                let headers: Vec<_> = row
                    .headers
                    .iter()
                    .map(|(key, value)| Header {
                        key,
                        value: value.as_deref(),
                    })
                    .collect();
                let record = Record {
                    topic,
                    partition: Some(row.partition),
                    timestamp: Some(row.timestamp),
                    key: Some(&row.key),
                    value: row.value.as_deref(),
                    headers: &headers,
                };
                // The commit fails if a record does.
                drop(transaction.send(record).await?);
            }
            transaction.commit().await?;
        }
        Ok(())
    }

    /// Collects the changes of one batch of entries, and returns where the next batch begins.
    fn compare(
        &self,
        from: Bytes,
        changes: &mut Vec<Row>,
    ) -> std::result::Result<Option<Bytes>, BoxError> {
        let backend = self.0.backend();
        let mut bytes = 0;
        for entry in backend.scan(from, Bytes::from_static(&[NEW + 1]), Order::Ascending) {
            let (key, value) = entry?;
            if bytes >= BATCH_BYTES {
                return Ok(Some(key));
            }
            bytes += ENTRY_BYTES + key.len() + value.len();

            let is_old = key[0] == OLD;
            let other_key = [&[if is_old { NEW } else { OLD }], &key[1..]].concat();
            let read = |value| decode(key.clone(), value).ok_or("an entry is damaged");
            let row = read(value)?;
            match backend.get(&other_key)?.map(read).transpose()? {
                None if is_old => changes.push(Row { value: None, ..row }),
                Some(other) if is_old || other.value == row.value => {}
                // A temporal join would take an earlier timestamp for an outdated version.
                Some(old) => changes.push(Row {
                    timestamp: row.timestamp.max(old.timestamp),
                    ..row
                }),
                None => changes.push(row),
            }
        }
        Ok(None)
    }
}

/// Waits for the transactions that a dead server has left open. Committed rows may lie behind them.
async fn until_stable(cluster: &Cluster, topic: &str) -> Result<()> {
    let (_, partitions) = partitions_of(cluster, topic).await?;
    let requested = partitions
        .into_iter()
        .map(|at| (at, OffsetSpec::Latest))
        .collect_map();
    for (at, end) in Admin::new(cluster)
        .list_offsets(&requested, IsolationLevel::ReadUncommitted)
        .await
    {
        let end = end?.offset;
        while offsets(cluster, std::slice::from_ref(&at), OffsetSpec::Latest)
            .await?
            .remove(&at)
            < end
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

fn state_error(error: &BoxError) -> ClusterError {
    ClusterError(format!(
        "the rows cannot be compared in the state folder: {error}"
    ))
}

/// Returns `None` for a tombstone.
fn encode(record: &ConsumedRecord) -> Option<Bytes> {
    let value = record.value.as_deref()?;
    let headers = record
        .headers
        .iter()
        .flat_map(|it| [Some(&*it.key), it.value.as_deref()]);
    let mut bytes = record.timestamp.to_be_bytes().to_vec();
    for part in std::iter::once(Some(value)).chain(headers) {
        bytes.put_i64(part.map_or(-1, |part| part.len() as i64));
        bytes.put_slice(part.unwrap_or_default());
    }
    Some(bytes.into())
}

fn decode(mut key: Bytes, mut bytes: Bytes) -> Option<Row> {
    let take_part = |bytes: &mut Bytes| match usize::try_from(bytes.try_get_i64().ok()?) {
        Ok(length) => (length <= bytes.len()).then(|| Some(bytes.split_to(length))),
        Err(_) => Some(None),
    };

    key.try_get_u8().ok()?;
    let mut row = Row {
        partition: key.try_get_i32().ok()?,
        key,
        timestamp: bytes.try_get_i64().ok()?,
        value: take_part(&mut bytes)?,
        headers: Vec::new(),
    };
    while !bytes.is_empty() {
        row.headers
            .push((take_part(&mut bytes)??, take_part(&mut bytes)?));
    }
    Some(row)
}
