//! Packs: records of a repartition topic that hold several rows. They are open only during a step
//! of their task.
//!
//! Each row has its timestamp in 8 bytes, its length in 4, and its bytes. The rows of a pack have
//! the same headers.
use super::TaskHost;
use crate::model::record::{Headers, OutputRecord, Partitioning, Record};
use bytes::Bytes;
use client::partition_for_key;
use std::sync::Arc;

/// Only a pack with one row can be larger.
const MAX_PACK_BYTES: usize = 8 << 10;
const ROW_HEADER_BYTES: usize = 12;

/// A row, under the bytes that choose its partition.
pub(crate) type PackedRow<'a> = Record<&'a [u8], &'a [u8]>;

/// The open pack of each partition, by topic. A topic whose partitions are unknown has none.
#[derive(Default)]
pub(crate) struct Packs(Vec<(Arc<str>, Vec<Option<Pack>>)>);

pub(crate) struct Pack {
    /// That of the first row. All others have the same partition.
    key: Bytes,
    /// The earliest of its rows.
    timestamp: i64,
    headers: Headers,
    rows: Vec<u8>,
}

impl Pack {
    pub(crate) fn new(row: &PackedRow<'_>) -> Self {
        let mut pack = Self {
            key: Bytes::copy_from_slice(row.key),
            timestamp: row.timestamp,
            headers: row.headers.clone(),
            rows: Vec::with_capacity(ROW_HEADER_BYTES + row.value.len()),
        };
        pack.push(row);
        pack
    }

    fn push(&mut self, row: &PackedRow<'_>) {
        self.timestamp = self.timestamp.min(row.timestamp);
        self.rows.extend_from_slice(&row.timestamp.to_be_bytes());
        self.rows
            .extend_from_slice(&(row.value.len() as u32).to_be_bytes());
        self.rows.extend_from_slice(row.value);
    }

    pub(crate) fn into_record(self, topic: &Arc<str>) -> OutputRecord {
        let Self {
            key,
            timestamp,
            headers,
            rows,
        } = self;
        let topic = Arc::clone(topic);
        let partition = Partitioning::ByKey;
        OutputRecord {
            topic,
            partition,
            timestamp,
            key: Some(key),
            value: Some(rows.into()),
            headers,
        }
    }

    /// Takes the timestamp and the bytes of the first row.
    pub(crate) fn take_row<'a>(rows: &mut &'a [u8]) -> Option<(i64, &'a [u8])> {
        let (timestamp, rest) = rows.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (row, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        *rows = rest;
        Some((i64::from_be_bytes(*timestamp), row))
    }
}

impl Packs {
    /// Adds a row, and returns a pack that is complete now.
    pub(crate) fn add(
        &mut self,
        host: &TaskHost,
        topic: &Arc<str>,
        row: &PackedRow<'_>,
    ) -> Option<Pack> {
        let index = self
            .0
            .iter()
            .position(|(known, _)| Arc::ptr_eq(known, topic))
            .unwrap_or(self.0.len());
        if index == self.0.len() {
            let count = host.known_partition_count(topic).unwrap_or(0);
            self.0
                .push((Arc::clone(topic), (0..count).map(|_| None).collect()));
        }

        let packs = &mut self.0[index].1;
        if packs.is_empty() {
            return Some(Pack::new(row));
        }

        let partition = partition_for_key(row.key, packs.len());
        match &mut packs[partition] {
            Some(pack)
                if pack.headers == row.headers
                    && pack.rows.len() + ROW_HEADER_BYTES + row.value.len() <= MAX_PACK_BYTES =>
            {
                pack.push(row);
                None
            }
            open => open.replace(Pack::new(row)),
        }
    }

    /// Completes all packs, because the step ends.
    pub(crate) fn close(&mut self, outputs: &mut Vec<OutputRecord>) {
        for (topic, packs) in self.0.drain(..) {
            outputs.extend(
                packs
                    .into_iter()
                    .flatten()
                    .map(|pack| pack.into_record(&topic)),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_keep_their_partitions_their_order_and_their_headers() {
        for (count, sizes) in [(Some(3), 6..20), (None, 3000..3001)] {
            let host = TaskHost::detached().partition_counts(move |_| count);
            let topic = Arc::from("t");
            let mut packs = Packs::default();
            let mut outputs = Vec::new();
            for time in 0..3000_i64 {
                let bytes = time.to_be_bytes();
                let headers = (time == 70)
                    .then(|| ("h".to_owned(), None))
                    .into_iter()
                    .collect();
                let row = Record {
                    key: &bytes[..],
                    value: &bytes[..],
                    timestamp: time,
                    headers,
                };
                outputs.extend(
                    packs
                        .add(&host, &topic, &row)
                        .map(|pack| pack.into_record(&topic)),
                );
            }

            packs.close(&mut outputs);
            assert!(sizes.contains(&outputs.len()), "{}", outputs.len());
            let mut times = [vec![], vec![], vec![]];
            for record in &outputs {
                let partition = partition_for_key(record.key.as_ref().unwrap(), 3);
                let mut rows = record.value.as_deref().unwrap();
                assert!(rows.len() <= MAX_PACK_BYTES);
                while let Some((time, row)) = Pack::take_row(&mut rows) {
                    assert_eq!(
                        (partition_for_key(row, 3), record.headers.is_empty()),
                        (partition, time != 70)
                    );
                    times[partition].push(time);
                }
            }

            assert!(times.iter().all(|times| times.is_sorted()));
            assert_eq!(times.concat().len(), 3000);
        }
    }
}
