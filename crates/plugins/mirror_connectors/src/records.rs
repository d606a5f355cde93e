//! Pure: the keys and values of offset syncs, checkpoints and heartbeats, as Apache Kafka's
//! `RemoteClusterUtils` reads them.

use super::translation::Run;
use bytes::{Buf, BufMut, Bytes};
use client::{TopicPartition, consumer::ConsumedRecord};
use connect_api::{
    payload,
    record::{Document, Record, SourceRecord, document},
};
use std::sync::Arc;

/// The header of an offset sync with the first upstream offset of its run. Apache Kafka's
/// MirrorMaker neither writes nor reads it.
pub(super) const RUN_START: &[u8] = b"mainstem.run.start";
const VERSION: i16 = 0;

/// Returns the partition that the key of a source offset names.
pub(super) fn source_partition(key: &Document) -> Option<TopicPartition> {
    Some(TopicPartition::new(
        key.get("topic")?.as_str()?,
        key.get("partition")?.as_i64()?.try_into().ok()?,
    ))
}

/// Returns the key and the value of the offset sync for the last record of a run.
pub(super) fn offset_sync(at: &TopicPartition, run: Run) -> [Vec<u8>; 2] {
    let mut key = Vec::new();
    put_partition(&mut key, at);
    [
        key,
        [run.last.to_be_bytes(), run.downstream_last.to_be_bytes()].concat(),
    ]
}

pub(super) fn read_offset_sync(record: &ConsumedRecord) -> Option<(TopicPartition, Run)> {
    let mut key = record.key.clone()?;
    let mut value = record.value.clone()?;
    let last = value.try_get_i64().ok()?;
    let downstream_last = value.try_get_i64().ok()?;
    let header = record.headers.iter().find(|header| header.key == RUN_START);
    let first = header
        .and_then(|header| header.value.clone()?.try_get_i64().ok())
        .unwrap_or(last);
    let is_possible = (0..=last).contains(&first)
        && last < i64::MAX
        && (last - first..i64::MAX).contains(&downstream_last);
    is_possible.then_some((
        partition(&mut key)?,
        Run {
            first,
            last,
            downstream_last,
        },
    ))
}

/// The offset of a group in the source, and the offset in the target from which it misses no
/// record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Checkpoint {
    pub upstream: i64,
    pub downstream: i64,
    pub metadata: String,
}

/// `at` is the partition in the target.
pub(super) fn checkpoint(
    topic: &str,
    group: &str,
    at: &TopicPartition,
    checkpoint: &Checkpoint,
) -> SourceRecord {
    let mut key = Vec::new();
    let mut value = VERSION.to_be_bytes().to_vec();
    put_string(&mut key, group);
    put_partition(&mut key, at);
    value.put_i64(checkpoint.upstream);
    value.put_i64(checkpoint.downstream);
    put_string(&mut value, &checkpoint.metadata);
    let partition = [
        ("group", group.into()),
        ("topic", (*at.topic).into()),
        ("partition", at.partition.into()),
    ];
    internal_record(topic, document(partition), key, value)
}

pub(super) fn read_checkpoint(
    record: &ConsumedRecord,
) -> Option<(String, TopicPartition, Checkpoint)> {
    let mut key = record.key.clone()?;
    let mut value = record.value.clone()?;
    value
        .try_get_i16()
        .ok()
        .filter(|version| *version == VERSION)?;

    let upstream = value.try_get_i64().ok()?;
    let downstream = value.try_get_i64().ok()?;
    Some((
        string(&mut key)?,
        partition(&mut key)?,
        Checkpoint {
            upstream,
            downstream,
            metadata: string(&mut value)?,
        },
    ))
}

pub(super) fn heartbeat(topic: &str, source: &str, target: &str, now_ms: i64) -> SourceRecord {
    let mut key = Vec::new();
    let mut value = VERSION.to_be_bytes().to_vec();
    put_string(&mut key, source);
    put_string(&mut key, target);
    value.put_i64(now_ms);
    let partition = [
        ("sourceClusterAlias", source.into()),
        ("targetClusterAlias", target.into()),
    ];
    internal_record(topic, document(partition), key, value)
}

fn internal_record(topic: &str, partition: Document, key: Vec<u8>, value: Vec<u8>) -> SourceRecord {
    let [key, value] = [key, value].map(|bytes| payload::raw(Some(bytes.into())));
    let record = Record {
        key,
        partition: Some(0),
        ..Record::new(topic, value)
    };
    SourceRecord {
        record,
        partition: Arc::new(partition),
        offset: Some(document([("offset", 0.into())])),
    }
}

fn put_string(out: &mut Vec<u8>, text: &str) {
    // Brokers allow no longer name or metadata.
    let text = &text[..text.floor_char_boundary(i16::MAX.unsigned_abs().into())];
    out.put_i16(i16::try_from(text.len()).unwrap_or(i16::MAX));
    out.put_slice(text.as_bytes());
}

fn put_partition(out: &mut Vec<u8>, at: &TopicPartition) {
    put_string(out, &at.topic);
    out.put_i32(at.partition);
}

fn string(bytes: &mut Bytes) -> Option<String> {
    let length = usize::try_from(bytes.try_get_i16().ok()?)
        .ok()
        .filter(|length| *length <= bytes.len())?;
    String::from_utf8(bytes.split_to(length).into()).ok()
}

fn partition(bytes: &mut Bytes) -> Option<TopicPartition> {
    Some(TopicPartition::new(
        string(bytes)?,
        bytes.try_get_i32().ok()?,
    ))
}
