//! The file that a task is reading.

use super::{
    path_columns::PathColumns,
    plan::{Plan, Route},
    progress::Progress,
};
use connect_api::{
    Error,
    record::{Header, Record, SourcePartition, SourceRecord},
};
use file_io::{
    format::{Fault, Input, Item, Reader, json::Survey},
    store::Entry,
};
use schema::data::{Data, Schema, Value};
use std::time::Instant;

pub(super) struct OpenFile {
    pub(super) name: String,
    pub(super) entry: Entry,
    pub(super) partition: SourcePartition,
    pub(super) route: Route,
    pub(super) input: Input,
    pub(super) progress: Progress,
    pub(super) headers: Vec<Header>,
    pub(super) columns: Option<PathColumns>,
    pub(super) survey: Box<Survey>,
    /// Created by the first read.
    pub(super) reader: Option<Box<dyn Reader>>,
    /// How many records the reader must pass before it is where `progress` is.
    pub(super) behind: u64,
}

/// Why a read has stopped before its batch was full.
pub(super) enum Stop {
    End,
    Fault(Fault),
    /// With the record as a dead letter. The file is behind it.
    BadRecord(Error),
}

/// The records of one poll.
pub(super) struct Batch {
    pub(super) records: Vec<SourceRecord>,
    pub(super) max_records: usize,
    pub(super) room: usize,
    pub(super) deadline: Instant,
    /// Whether each record has an offset, and not only the last of its file. That takes a third of
    /// the time.
    pub(super) has_all_offsets: bool,
}

impl Batch {
    pub(super) fn is_full(&self) -> bool {
        self.records.len() >= self.max_records || self.room == 0
    }
}

impl OpenFile {
    /// Adds records to the batch.
    pub(super) fn read(&mut self, plan: &Plan, batch: &mut Batch) -> Option<Stop> {
        let before = batch.records.len();
        let stop = self
            .read_records(plan, batch)
            .unwrap_or_else(|fault| Some(Stop::Fault(fault)));
        if let Some(last) = batch.records[before..]
            .last_mut()
            .filter(|_| !matches!(stop, Some(Stop::BadRecord(_))))
        {
            last.offset = Some(self.progress.to_offset());
        }
        stop
    }

    fn read_records(&mut self, plan: &Plan, batch: &mut Batch) -> Result<Option<Stop>, Fault> {
        let mut reader = match self.reader.take() {
            Some(reader) => reader,
            None => {
                self.input.max_memory = plan.max_memory;
                let mut reader = plan.format_of(&self.input)?.open(self.input.clone())?;
                let records = self.progress.records;
                self.behind = if records > 0 {
                    records - reader.skip(records, self.progress.bookmark)
                } else {
                    0
                };
                reader
            }
        };

        if !reader.survey(&mut self.survey, batch.deadline)? {
            self.reader = Some(reader);
            return Ok(None);
        }

        while self.behind > 0
            && (!self.behind.is_multiple_of(1024) || Instant::now() < batch.deadline)
        {
            if reader.next()?.is_none() {
                return Ok(Some(Stop::End));
            }
            self.behind -= 1;
        }

        let mut stop = None;
        while self.behind == 0 && stop.is_none() && !batch.is_full() {
            let Some(item) = reader.next()? else {
                return Ok(Some(Stop::End));
            };
            let number = self.progress.records + 1;
            let record = match item {
                Item::Record(value) => self.record(plan, value, number),
                Item::Bad { reason, bytes } => Err((reason, Data::new(Schema::bytes(), bytes))),
            };
            if let (Err((reason, _)), false) = (&record, plan.tolerates_errors) {
                return Err(Fault::Invalid(format!(
                    "{reason} (errors.tolerance=all skips such records)"
                )));
            }

            (self.progress.records, self.progress.bookmark) = (number, reader.bookmark());
            self.progress.is_unterminated = reader.is_unterminated();
            self.progress.bad_records += u64::from(record.is_err());
            match record {
                Ok(record) => {
                    batch.room = batch.room.saturating_sub(size(&record.value.value));
                    let offset = batch
                        .has_all_offsets
                        .then(|| self.progress.to_short_offset());
                    batch.records.push(SourceRecord {
                        record,
                        partition: self.partition.clone(),
                        offset,
                    });
                }
                Err((reason, value)) => {
                    stop = Some(Stop::BadRecord(self.dead_letter(&reason, value)));
                }
            }
        }

        self.reader = Some(reader);
        Ok(stop)
    }

    fn record(
        &mut self,
        plan: &Plan,
        mut value: Data,
        number: u64,
    ) -> Result<Record, (String, Data)> {
        if self
            .columns
            .as_mut()
            .is_some_and(|columns| !columns.add_to(&mut value))
        {
            self.input.note(
                "records without fields get no partition columns (file.path.header gives them \
                 the path)",
            );
        }

        let mut record = Record::new(self.route.topic.clone(), value);
        record.partition = self.route.origin.map(|(partition, _)| partition);
        record.headers.clone_from(&self.headers);
        match plan
            .envelope
            .as_ref()
            .map(|envelope| envelope.fill(&mut record, &self.entry, number))
        {
            Some(Err(reason)) => Err((format!("record {number}: {reason}"), record.value)),
            _ => Ok(record),
        }
    }

    pub(super) fn dead_letter(&self, reason: &str, value: Data) -> Error {
        let record = Record::new(self.route.topic.clone(), value);
        let record = SourceRecord {
            record,
            partition: self.partition.clone(),
            offset: Some(self.progress.to_offset()),
        };
        Error::new(format!("{}: {reason}", self.name)).about(record)
    }
}

/// Returns about how many bytes a value has in a topic.
fn size(value: &Value) -> usize {
    8 + match value {
        Value::String(text) => text.as_utf8().len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Array(values) | Value::Struct(values) => values.iter().map(size).sum(),
        Value::Map(entries) => entries
            .iter()
            .map(|(key, value)| size(key) + size(value))
            .sum(),
        _ => 0,
    }
}
