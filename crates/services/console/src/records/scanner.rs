//! Runs the filter over batches, and writes the records that are kept as lines for the page.
//!
//! Both can wait for the schema registry and keep a core busy, so they run on a thread for blocking
//! work.
use super::{
    decode::Side,
    filter::{Filter, connector_of},
    line,
    page::{Entry, Page},
    view::View,
};
use crate::error::Result;
use client::{
    Consumer,
    consumer::{FetchedBatch, Record},
};
use inspect::dead_letters::{Content, DeadLetter, History};
use serde_json::{Value, json};
use std::time::Duration;

/// A list shows only the beginning of a longer text. The page requests the record again when it is
/// opened.
const MAX_TEXT_BYTES: usize = 16 << 10;
const MAX_HEADERS: usize = 100;
/// Small batches are collected up to this size, so that they share one change of threads.
const CHUNK_BYTES: usize = 1 << 20;

/// A copy of a record, so that it does not keep the whole response of a fetch in memory.
pub(super) struct MatchedRecord {
    partition: i32,
    offset: i64,
    timestamp: i64,
    compression: &'static str,
    is_replayed: bool,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

pub(super) struct Scanner {
    pub(super) view: View,
    pub(super) replays: Option<History>,
    filter: Filter,
    is_whole: bool,
    pub(super) scanned: u64,
    pub(super) matched: u64,
}

/// Waits for a batch, and returns it with those that have arrived behind it.
pub(super) async fn next_chunk(
    consumer: &mut Consumer,
    timeout: Duration,
) -> Result<Vec<FetchedBatch>> {
    let mut batches = Vec::new();
    let mut bytes = 0;
    while bytes < CHUNK_BYTES
        && let Some(batch) = consumer
            .poll(if batches.is_empty() {
                timeout
            } else {
                Duration::ZERO
            })
            .await?
    {
        // A compressed batch is larger in memory.
        bytes += batch.batch().bytes().len() * if compression(&batch) == "none" { 1 } else { 16 };
        batches.push(batch);
    }
    Ok(batches)
}

fn compression(batch: &FetchedBatch) -> &'static str {
    batch
        .batch()
        .header()
        .compression()
        .map_or("unknown", |compression| compression.name())
}

impl Scanner {
    pub(super) fn new(view: View, filter: Filter, is_whole: bool) -> Box<Self> {
        Box::new(Self {
            view,
            replays: None,
            filter,
            is_whole,
            scanned: 0,
            matched: 0,
        })
    }

    /// Adds the records that match to the page.
    pub(super) async fn scan(
        mut self: Box<Self>,
        mut page: Page<MatchedRecord>,
        batches: Vec<FetchedBatch>,
    ) -> Result<(Box<Self>, Page<MatchedRecord>)> {
        let scan = move || {
            batches
                .iter()
                .try_for_each(|batch| self.scan_batch(&mut page, batch))?;
            Ok((self, page))
        };
        tokio::task::spawn_blocking(scan).await?
    }

    fn scan_batch(&mut self, page: &mut Page<MatchedRecord>, batch: &FetchedBatch) -> Result<()> {
        let partition = batch.at.partition;
        for record in batch.records() {
            let record = record?;
            if !page.wants_from(partition, record.offset.0) {
                break;
            }

            self.scanned += 1;
            let ordinal = page.note(partition, record.timestamp);
            if self.filter.matches(&mut self.view, partition, &record) {
                self.matched += 1;
                let mut found = MatchedRecord::new(batch, &record);
                if let Some(replays) = &self.replays {
                    found.is_replayed =
                        replays.contains(&batch.at, found.offset, connector_of(&record));
                }

                let bytes = found.size();
                page.add(
                    partition,
                    Entry {
                        offset: found.offset,
                        timestamp: found.timestamp,
                        ordinal,
                        bytes,
                        record: found,
                    },
                );
            }
        }
        Ok(())
    }

    /// Returns a line for each record.
    pub(super) async fn render(
        mut self: Box<Self>,
        records: Vec<MatchedRecord>,
    ) -> Result<(Box<Self>, String)> {
        let render = move || {
            let lines = records
                .iter()
                .map(|found| line(&json!({ "record": self.describe(found) })))
                .collect();
            (self, lines)
        };
        Ok(tokio::task::spawn_blocking(render).await?)
    }

    fn describe(&mut self, found: &MatchedRecord) -> Value {
        let (max_length, max_headers) = if self.is_whole {
            (usize::MAX, usize::MAX)
        } else {
            (MAX_TEXT_BYTES, MAX_HEADERS)
        };
        self.view.begin_record(
            &mut found
                .headers
                .iter()
                .map(|(key, value)| (&key[..], value.as_deref())),
        );

        let content = [found.key.as_deref(), found.value.as_deref()];
        let [key, value] = [Side::Key, Side::Value].map(|side| {
            let id_header = found
                .headers
                .iter()
                .rfind(|(key, _)| key == side.id_header());
            let id_header = id_header.and_then(|(_, value)| value.as_deref());
            self.view
                .side(side, self.view.form, content, id_header)
                .map(|part| self.view.describe(&part, max_length))
        });

        let headers = found.headers.iter().take(max_headers).map(|(key, value)| {
            let value = value.as_ref().map(|value| {
                self.view
                    .describe(&self.view.header(key, value), max_length)
            });
            json!({ "key": String::from_utf8_lossy(key), "value": value })
        });
        json!({
            "partition": found.partition,
            "offset": found.offset.to_string(),
            "timestamp": found.timestamp.to_string(),
            "compression": found.compression,
            "isReplayed": self.replays.as_ref().map(|_| found.is_replayed),
            "key": key,
            "value": value,
            "headers": headers.collect::<Value>(),
            "hasMoreHeaders": found.headers.len() > max_headers,
            "deadLetter": self.describe_dead_letter(found),
        })
    }

    /// Says where a dead letter came from, and which of its headers have the error. A header that a
    /// mask hides counts as missing.
    fn describe_dead_letter(&self, found: &MatchedRecord) -> Option<Value> {
        let mut headers: Vec<_> = found
            .headers
            .iter()
            .map(|(name, value)| (&name[..], value.as_deref()))
            .collect();
        let content = Content {
            has_key: found.key.is_some(),
            has_value: found.value.is_some(),
        };
        let obstacle = DeadLetter::read(&headers)?.obstacle(self.view.topic(), content);

        for (name, value) in &mut headers {
            *value = value.and_then(|bytes| self.view.header(name, bytes).bytes);
        }
        let letter = DeadLetter::read(&headers)?;
        Some(json!({
            "topic": &letter.topic[..letter.topic.floor_char_boundary(MAX_TEXT_BYTES)],
            "partition": letter.partition(),
            "offset": letter.offset().filter(|it| *it >= 0).map(|it| it.to_string()),
            "exceptionHeader": letter.exception_header(),
            "messageHeader": letter.message_header(),
            "stackTraceHeader": letter.stack_trace_header(),
            "context": letter.context(),
            "obstacle": obstacle.map(|it| it.to_string()),
        }))
    }

    /// `done` is the share of the offsets that are behind a search. `omitted` counts matches that a
    /// live tail did not send.
    pub(super) fn progress(&self, done: Option<f64>, omitted: u64) -> String {
        let notes = self.filter.notes();
        line(
            &json!({ "progress": { "scanned": self.scanned, "done": done, "omitted": omitted, "notes": notes } }),
        )
    }
}

impl MatchedRecord {
    fn new(batch: &FetchedBatch, record: &Record<'_>) -> Self {
        Self {
            partition: batch.at.partition,
            offset: record.offset.0,
            timestamp: record.timestamp,
            compression: compression(batch),
            is_replayed: false,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
            headers: record
                .headers
                .map(|it| (it.key.to_vec(), it.value.map(<[u8]>::to_vec)))
                .collect(),
        }
    }

    fn size(&self) -> usize {
        let length =
            |bytes: &Option<Vec<u8>>| size_of::<Vec<u8>>() + bytes.as_ref().map_or(0, Vec::len);
        let headers: usize = self
            .headers
            .iter()
            .map(|(key, value)| key.len() + length(value))
            .sum();
        length(&self.key) + length(&self.value) + headers
    }
}
