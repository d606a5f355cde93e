//! The second pass: sends the rows that the topic lacks.

use crate::{
    Error, Observer, Plan, Result, Source, Target,
    history::{FileName, HEADER, History, Mark, NAME_HEADER},
    lock::LoadLock,
    plan::{Record, report_odd_cells},
    rows::Rows,
    target::Contents,
};
use client::{
    Cluster, Producer,
    producer::{self, Delivery, Header},
};
use file_io::format::Bookmark;
use serde::Serialize;
use std::collections::VecDeque;
use tokio::runtime::Handle;

const BUFFER_BYTES: usize = 8 << 20;
const BATCH_BYTES: usize = 256 << 10;
const MAX_UNACKNOWLEDGED: usize = 20_000;
/// So many bytes before the old end must be unchanged in a file that has grown.
const TAIL_BYTES: u64 = 4096;

/// What has become of the rows of a file.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Counts {
    /// The brokers have acknowledged these.
    pub written: u64,
    /// The topic had these already.
    pub known: u64,
    /// The [`Observer`] was told of these.
    pub rejected: u64,
}

/// A load whose topic and stream exist.
#[derive(Debug)]
pub struct Load<'a> {
    /// The counts so far, also after an error.
    pub counts: Counts,
    plan: &'a Plan,
    runtime: Handle,
    cluster: Cluster,
    producer: Producer,
    deliveries: VecDeque<Delivery>,
    mark: Mark,
    /// The number of rows that the topic had at the start.
    loaded: u64,
    read: Position,
    has_warned: bool,
    /// The offset of the next record, as long as nobody else has written to the topic.
    next_offset: Option<i64>,
    _lock: Option<LoadLock>,
}

/// How far the file was read.
#[derive(Debug, Default)]
struct Position {
    records: u64,
    bookmark: Option<Bookmark>,
    size: u64,
    tail: Vec<u8>,
}

impl<'a> Load<'a> {
    /// Creates the topic and the stream, or checks that the existing ones suit the file. After
    /// a question, nothing has changed.
    pub fn start(plan: &'a Plan, target: &Target<'_>, observer: &mut dyn Observer) -> Result<Self> {
        // A record cannot be taken back, so all rows are tried before the first is written.
        plan.require_no_losses(observer)?;

        let metadata = target.cluster.metadata();
        let lock = LoadLock::acquire(metadata.cluster_id.as_deref().unwrap_or_default(), plan)?;
        let Contents { records, loaded } = target.prepare(plan, observer)?;
        let mut mark = Mark::start();
        mark.file_id = loaded.unwrap_or(mark).file_id;

        let config = producer::Config {
            buffer_memory: BUFFER_BYTES,
            batch_size: BATCH_BYTES,
            ..producer::Config::default()
        };
        let _context = target.runtime.enter();
        Ok(Self {
            counts: Counts::default(),
            plan,
            runtime: target.runtime.clone(),
            cluster: target.cluster.clone(),
            producer: Producer::new(&target.cluster, config),
            deliveries: VecDeque::new(),
            mark,
            loaded: loaded.map_or(0, |it| it.number),
            read: Position::default(),
            has_warned: false,
            next_offset: i64::try_from(records).ok(),
            _lock: lock,
        })
    }

    /// Returns what identifies the file's records in the topic.
    pub fn file_id(&self) -> u64 {
        self.mark.file_id
    }

    /// Writes the file as the plan has seen it.
    pub fn write(&mut self, observer: &mut dyn Observer) -> Result<()> {
        self.write_growth(&self.plan.source, observer)?;
        self.check_not_doubled()
    }

    /// Fails if a load on another machine has written the same rows since this one began.
    pub fn check_not_doubled(&self) -> Result<()> {
        if self.next_offset.is_some() {
            return Ok(());
        }

        let topic = &self.plan.name;
        let history = self.runtime.block_on(History::read(&self.cluster, topic))?;
        if history.has_twice(self.mark) {
            return Err(Error::Doubled(topic.clone()));
        }
        Ok(())
    }

    /// Writes the rows that were appended since the previous call.
    pub fn write_growth(&mut self, source: &Source, observer: &mut dyn Observer) -> Result<()> {
        let tail = |size: u64| source.bytes(size.saturating_sub(TAIL_BYTES)..size);
        if source.size < self.read.size || tail(self.read.size)? != self.read.tail {
            return Err(Error::Invalid(
                "the file was replaced or cut; load the new one with --existing append".to_owned(),
            ));
        } else if source.size == self.read.size {
            return Ok(());
        }

        let mut rows = Rows::open(source, &self.plan.options)?;
        rows.skip(self.read.records, self.read.bookmark)?;
        self.runtime
            .clone()
            .block_on(self.send_rows(&mut rows, observer))?;
        self.read = Position {
            records: rows.count,
            bookmark: rows.bookmark(),
            size: source.size,
            tail: tail(source.size)?,
        };
        Ok(())
    }

    async fn send_rows(&mut self, rows: &mut Rows<'_>, observer: &mut dyn Observer) -> Result<()> {
        while let Some(row) = rows.next_row()? {
            match row.and_then(|row| self.plan.record(&row)) {
                Ok(record) => {
                    if let (Some(warning), false) = (&record.warning, self.has_warned) {
                        self.has_warned = true;
                        observer.reject(warning);
                    }
                    report_odd_cells(&record.odd_cells, observer);
                    self.send(&record).await?;
                }
                // Only a row that was appended since the start of the load gets here.
                Err(reason) if reason.is_loss() && !self.plan.options.allows_rejections => {
                    self.wait_until_at_most(0).await?;
                    return Err(Error::ask_about_rejections(format!(
                        "the load has stopped before {reason}"
                    )));
                }
                Err(reason) => {
                    self.counts.rejected += 1;
                    observer.reject(&reason.to_string());
                }
            }
            observer.advance(rows.count, rows.bookmark().map(|it| it.position));
        }
        self.wait_until_at_most(0).await
    }

    async fn send(&mut self, record: &Record) -> Result<()> {
        self.mark.advance(record);
        if self.mark.number <= self.loaded {
            self.counts.known += 1;
            return Ok(());
        }

        let mark = self.mark.to_string();
        let name = (self.mark.number == 1).then(|| FileName::of(self.plan).to_string());
        let headers = [
            Header {
                key: HEADER.as_bytes(),
                value: Some(mark.as_bytes()),
            },
            Header {
                key: NAME_HEADER.as_bytes(),
                value: name.as_deref().map(str::as_bytes),
            },
        ];

        let delivery = self
            .producer
            .send(producer::Record {
                topic: &self.plan.name,
                key: record.key.as_deref().map(str::as_bytes),
                value: Some(record.value.as_bytes()),
                headers: if name.is_some() {
                    &headers
                } else {
                    &headers[..1]
                },
                ..producer::Record::default()
            })
            .await?;
        self.deliveries.push_back(delivery);
        self.wait_until_at_most(MAX_UNACKNOWLEDGED).await
    }

    async fn wait_until_at_most(&mut self, unacknowledged: usize) -> Result<()> {
        while self.deliveries.len() > unacknowledged
            && let Some(delivery) = self.deliveries.pop_front()
        {
            let offset = delivery.wait().await?.offset;
            self.next_offset = offset
                .filter(|_| offset == self.next_offset)
                .map(|it| it + 1);
            self.counts.written += 1;
        }
        Ok(())
    }
}
