//! Reads the records of the input, and gives them to the producer.
use super::{
    Arguments, broken,
    encode::Encoders,
    json::{self, ParsedRecord},
    key_check::KeyCheck,
    limits::{Limits, batch_size},
    template::{ParseError, Template},
    unreadable,
    unused_schemas::UnusedSchemas,
    windows::{LineEnds, has_only_returns, without_returns},
};
use crate::{
    failure::{Exit, Failure, description_of},
    progress::Progress,
};
use client::{
    Error, OnUnknownTopic, Producer,
    producer::{Header, Record},
};
use host::clock::now_ms;
use std::{
    ffi::OsStr,
    fs::{self, File},
    io::Read,
    mem,
};
use terminal::{Splitter, Step, counted, ready, run_blocking};

/// Records that are given to the producer together.
const RECORDS_PER_SEND: usize = 64;

/// Why not all records were sent.
#[derive(Debug)]
pub(super) enum SendError {
    /// The input is wrong or cannot be read. All records before that position are delivered.
    Input(Failure),
    Delivery(Error),
}

impl From<Failure> for SendError {
    fn from(failure: Failure) -> Self {
        Self::Input(failure)
    }
}

impl From<Error> for SendError {
    fn from(error: Error) -> Self {
        match error {
            Error::RecordTooLarge { .. } => Self::Input(error.into()),
            error => Self::Delivery(error),
        }
    }
}

impl SendError {
    /// `sent` is the number of records before the invalid input. A user who corrects the input must
    /// know them.
    pub(super) fn failure(self, sent: u64) -> Failure {
        match self {
            Self::Input(failure) if sent > 0 => {
                failure.after(&format!("sent {}", counted(sent, "record")))
            }
            Self::Input(failure) => failure,
            Self::Delivery(error) => error.into(),
        }
    }
}

pub(super) struct RecordSender<'a> {
    producer: &'a Producer,
    arguments: &'a Arguments,
    encoders: &'a Encoders,
    pub(super) unused_schemas: UnusedSchemas,
    pub(super) key_check: KeyCheck,
    progress: &'a mut Progress,
    headers: Vec<Header<'a>>,
    key_delimiter: Option<memchr::memmem::Finder<'a>>,
    key: Option<&'a [u8]>,
    limits: Limits<'a>,
    /// Number of the current line of the input, from 1.
    line: u64,
    /// Number of partitions that the topic is known to have.
    partitions: usize,
}

fn header<'a>(key: &'a str, value: &'a str) -> Header<'a> {
    Header {
        key: key.as_bytes(),
        value: Some(value.as_bytes()),
    }
}

impl<'a> RecordSender<'a> {
    pub(super) fn new(
        arguments: &'a Arguments,
        encoders: &'a Encoders,
        producer: &'a Producer,
        limits: Limits<'a>,
        progress: &'a mut Progress,
    ) -> Self {
        Self {
            limits,
            headers: arguments
                .headers
                .iter()
                .map(|(key, value)| header(key, value))
                .collect(),
            key_delimiter: arguments
                .key_delimiter
                .as_deref()
                .map(memchr::memmem::Finder::new),
            key: arguments.key.as_deref().map(OsStr::as_encoded_bytes),
            unused_schemas: UnusedSchemas::default(),
            key_check: KeyCheck::default(),
            line: 0,
            partitions: 0,
            producer,
            arguments,
            encoders,
            progress,
        }
    }

    pub(super) async fn all(&mut self) -> Result<(), SendError> {
        if !self.arguments.files.is_empty() {
            return self.files().await;
        }
        if !self.arguments.values.is_empty() {
            let values = self
                .arguments
                .values
                .iter()
                .map(|value| value.as_encoded_bytes());
            self.records(values).await?;
            return self.handed_over(0).await;
        }

        match &self.arguments.format {
            Some(template) => self.formatted(template).await,
            None => self.lines().await,
        }
    }

    async fn files(&mut self) -> Result<(), SendError> {
        for path in &self.arguments.files {
            // Reads one byte more than the limit, to see whether the file is too large.
            let file = path.clone();
            let limit = self.limits.max_request_size as u64 + 1;
            let content = run_blocking(move || {
                let mut content = Vec::new();
                File::open(file)?
                    .take(limit)
                    .read_to_end(&mut content)
                    .map(|_| content)
            });

            let content = content.await.map_err(|error| unreadable(path, &error))?;
            let record = self
                .arguments
                .record(self.key, &content, &self.headers, now_ms());
            if self.limits.are_exceeded(&record).await {
                let length = fs::metadata(path)
                    .ok()
                    .filter(fs::Metadata::is_file)
                    .map(|file| file.len());
                let unread = length.map(|length| length.saturating_sub(content.len() as u64));
                return Err(self.too_large(&record, &path.display().to_string(), unread));
            }

            if self.encoders.are_used() {
                self.line += 1;
                self.parsed(
                    ParsedRecord {
                        value: Some(content[..].into()),
                        ..Default::default()
                    },
                    now_ms(),
                )
                .await?;
            } else {
                self.unused_schemas
                    .check(std::slice::from_ref(&record), !self.arguments.reads_stdin())?;
                self.key_check
                    .check(self.limits.cluster, std::slice::from_ref(&record))
                    .await;
                drop(self.producer.send(record).await?);
                self.progress.records += 1;
            }
            self.handed_over(content.len()).await?;
        }
        Ok(())
    }

    async fn lines(&mut self) -> Result<(), SendError> {
        let delimiter = self.arguments.delimiter.as_deref().unwrap_or(b"\n");
        let splitter = Splitter::new(delimiter);
        let mut input = self.arguments.input().await?;
        let mut used = 0;
        // A delimiter that is written means just those bytes.
        let strips_returns = self.arguments.delimiter.is_none();
        // In JSON, a carriage return is white space.
        let is_json = self.arguments.json || self.encoders.value.is_some();
        let mut is_first = true;

        loop {
            ready(&input.source.file)
                .await
                .map_err(|error| broken(&error))?;
            let chunk = match input
                .records(used, delimiter)
                .map_err(|error| broken(&error))?
            {
                Step::Records(chunk) => chunk,
                Step::Unfinished => {
                    used = 0;
                    self.check_length(input.buffered_len())?;
                    continue;
                }
                Step::End => return Ok(()),
            };

            // Only the last chunk lacks a newline, so this one is then the whole input.
            let is_unsplit = mem::take(&mut is_first)
                && delimiter == b"\n"
                && !is_json
                && has_only_returns(chunk);
            if is_unsplit {
                note!(
                    "warning: the input has carriage returns but no newline, so it is one record; \
                     if they end its lines, use -D '\\r'"
                );
            }

            let lines = splitter.split(chunk);
            let lines = lines.map(|line| {
                if strips_returns {
                    without_returns(line)
                } else {
                    line
                }
            });
            self.records(lines).await?;
            self.handed_over(chunk.len()).await?;
            used = chunk.len();
        }
    }

    async fn formatted(&mut self, template: &Template) -> Result<(), SendError> {
        let mut input = self.arguments.input().await?;
        let mut used = 0;
        let mut ends = LineEnds::default();
        loop {
            ready(&input.source.file)
                .await
                .map_err(|error| broken(&error))?;
            let (unread, grew) = input.more(used).map_err(|error| broken(&error))?;
            used = 0;
            let now = now_ms();
            while used < unread.len() {
                match template.read(&unread[used..], !grew) {
                    Ok((parsed, length)) => {
                        self.line += 1;
                        ends.add(parsed.value.as_deref().unwrap_or_default());
                        self.parsed(parsed, now).await?;
                        used += length;
                    }
                    Err(ParseError::Incomplete) => break,
                    Err(ParseError::Invalid(reason)) => {
                        let what =
                            format!("record {} does not fit the format: {reason}", self.line + 1);
                        return Err(Failure::new(Exit::Usage, what).into());
                    }
                }
            }

            self.handed_over(used).await?;
            if !grew {
                if template.is_text() {
                    ends.warn_of_all(self.line);
                }
                return Ok(());
            }
            self.check_length(input.buffered_len() - used)?;
        }
    }

    /// Fails if a record without an end is already too long.
    fn check_length(&self, bytes: usize) -> Result<(), SendError> {
        if bytes <= self.limits.max_request_size {
            return Ok(());
        }
        let what = format!(
            "record {} has no end within {} bytes, the largest size of a record \
             (`max.request.size`)",
            self.progress.records + 1,
            self.limits.max_request_size
        );
        Err(Failure::new(Exit::Usage, what)
            .next_step("to send it, set -X max.request.size=BYTES")
            .into())
    }

    /// Must be called after each chunk. Shows the progress, lets the producer work, and fails if a
    /// record could not be delivered.
    async fn handed_over(&mut self, bytes: usize) -> Result<(), SendError> {
        self.progress.bytes += bytes as u64;
        self.progress.show();
        tokio::task::yield_now().await;
        self.producer
            .failure()
            .map_or(Ok(()), |error| Err(error.into()))
    }

    /// Sends records as they are in the input.
    async fn records(&mut self, records: impl Iterator<Item = &[u8]>) -> Result<(), SendError> {
        let now = now_ms();
        if self.arguments.json {
            for record in records {
                self.line += 1;
                self.json(record, now).await?;
            }
            return Ok(());
        }

        if self.encoders.are_used() {
            let skips_blanks = self.encoders.value.is_some() && !self.arguments.tombstone;
            for record in records {
                self.line += 1;
                if !(skips_blanks && record.trim_ascii().is_empty()) {
                    let (key, value) = self.split(record);
                    self.parsed(
                        ParsedRecord {
                            key: key.map(Into::into),
                            value: Some(value.into()),
                            ..Default::default()
                        },
                        now,
                    )
                    .await?;
                }
            }
            return Ok(());
        }

        let mut records = records.map(|record| {
            let (key, value) = match &self.key_delimiter {
                Some(delimiter) => split_key(record, delimiter),
                None => (None, record),
            };
            self.arguments
                .record(key.or(self.key), value, &self.headers, now)
        });

        let mut some = Vec::with_capacity(RECORDS_PER_SEND);
        loop {
            some.clear();
            some.extend(records.by_ref().take(RECORDS_PER_SEND));
            if some.is_empty() {
                return Ok(());
            }

            let mut too_large = None;
            for (nth, record) in some.iter().enumerate() {
                if batch_size(record) > self.limits.max_unchecked_size
                    && self.limits.are_exceeded(record).await
                {
                    too_large = Some(nth);
                    break;
                }
            }

            let mut rest = &some[..too_large.unwrap_or(some.len())];
            self.key_check.check(self.limits.cluster, rest).await;
            // `failure` and `flush` report the results of all records together.
            loop {
                self.unused_schemas
                    .check(rest, !self.arguments.reads_stdin())?;
                let taken = self.producer.try_send_all(rest)?;
                self.progress.records += taken as u64;
                let Some((waits, others)) = rest[taken..].split_first() else {
                    break;
                };
                drop(self.producer.send(*waits).await?);
                self.progress.records += 1;
                rest = others;
            }

            if let Some(nth) = too_large {
                let number = self.progress.records + 1;
                return Err(self.too_large(&some[nth], &format!("record {number}"), Some(0)));
            }
        }
    }

    fn split<'r>(&self, record: &'r [u8]) -> (Option<&'r [u8]>, &'r [u8]) {
        self.key_delimiter
            .as_ref()
            .map_or((None, record), |delimiter| split_key(record, delimiter))
    }

    /// Returns the error for a record that is too large, with every limit that is in the way.
    /// `unread` is the number of bytes that follow those of the record, if it is known.
    fn too_large(&self, record: &Record<'_>, which: &str, unread: Option<u64>) -> SendError {
        let (
            read,
            Limits {
                max_request_size,
                max_message_bytes,
                ..
            },
        ) = (batch_size(record), &self.limits);

        let is_above_topic = read > *max_message_bytes;
        let is_above_request = self.limits.is_above_request(read);
        let size = match unread {
            Some(unread) => (read as u64 + unread).to_string(),
            None => format!("more than {max_request_size}"),
        };
        let topic = format!(
            "topic `{}` accepts at most {max_message_bytes} (`max.message.bytes`)",
            record.topic
        );
        let request = format!("this command sends at most {max_request_size} (`max.request.size`)");
        let needed = unread.map_or("BYTES", |_| &size);
        let (limits, step) = match (is_above_topic, is_above_request) {
            (true, true) => (
                format!("{topic}, and {request}"),
                format!("raise the setting of the topic, and set -X max.request.size={needed}"),
            ),
            (false, true) => (request, format!("set -X max.request.size={needed}")),
            _ => (
                topic,
                "raise the setting, or compress the records with -z".to_owned(),
            ),
        };

        let what = format!("{which} has {size} bytes; {limits}");
        Failure::new(Exit::Usage, what).next_step(step).into()
    }

    async fn json(&mut self, record: &[u8], now_ms: i64) -> Result<(), SendError> {
        if record.trim_ascii().is_empty() {
            return Ok(());
        }
        let parsed = json::parse(
            record,
            [self.encoders.key.is_some(), self.encoders.value.is_some()],
        )
        .map_err(|reason| {
            Failure::new(
                Exit::Usage,
                format!("line {} is not a record in JSON: {reason}", self.line),
            )
        })?;
        self.parsed(parsed, now_ms).await
    }

    async fn parsed<'r>(
        &mut self,
        mut parsed: ParsedRecord<'r>,
        now_ms: i64,
    ) -> Result<(), SendError>
    where
        'a: 'r,
    {
        parsed.key = parsed.key.or(self.key.map(Into::into));
        let has_schema = self.encoders.value.is_some();
        let is_empty = |value: &[u8]| {
            if has_schema {
                value.trim_ascii().is_empty()
            } else {
                value.is_empty()
            }
        };
        parsed.value = parsed
            .value
            .filter(|value| !(self.arguments.tombstone && is_empty(value)));
        self.encoders.encode(&mut parsed).map_err(|reason| {
            let arguments = self.arguments;
            let is_line = arguments.format.is_none()
                && arguments.files.is_empty()
                && arguments.values.is_empty();
            Failure::new(
                Exit::Usage,
                format!(
                    "{} {}: {reason}",
                    if is_line { "line" } else { "record" },
                    self.line
                ),
            )
        })?;

        if let Some(partition) = parsed
            .partition
            .filter(|_| self.arguments.partition.is_none())
        {
            self.check_partition(partition).await?;
        }

        let headers: Vec<Header<'_>> = self
            .headers
            .iter()
            .copied()
            .chain(parsed.headers())
            .collect();
        let record = Record {
            topic: &self.arguments.topic,
            partition: self.arguments.partition.or(parsed.partition),
            timestamp: Some(parsed.timestamp.unwrap_or(now_ms)),
            key: parsed.key.as_deref(),
            value: parsed.value.as_deref(),
            headers: &headers,
        };

        if self.limits.are_exceeded(&record).await {
            return Err(self.too_large(
                &record,
                &format!("record {}", self.progress.records + 1),
                Some(0),
            ));
        }

        self.unused_schemas
            .check(std::slice::from_ref(&record), !self.arguments.reads_stdin())?;
        self.key_check
            .check(self.limits.cluster, std::slice::from_ref(&record))
            .await;
        drop(self.producer.send(record).await?);
        self.progress.records += 1;
        Ok(())
    }

    /// Fails if the topic does not have this partition. The producer would wait for it to be added.
    async fn check_partition(&mut self, partition: i32) -> Result<(), SendError> {
        let is_known =
            |partitions| usize::try_from(partition).is_ok_and(|partition| partition < partitions);
        if is_known(self.partitions) {
            return Ok(());
        }

        let cluster = self.limits.cluster;
        let topic = &self.arguments.topic;
        self.partitions = cluster
            .topic(topic, OnUnknownTopic::Create)
            .await?
            .partitions
            .len();

        if !is_known(self.partitions) {
            // Partitions may have been added since.
            self.partitions = cluster
                .fresh_topic(topic, OnUnknownTopic::Fail)
                .await?
                .partitions
                .len();
        }

        if is_known(self.partitions) {
            return Ok(());
        }
        let unit = if self.arguments.json {
            "line"
        } else {
            "record"
        };
        let error = Error::UnknownPartition {
            topic: topic.clone(),
            partition,
            partitions: self.partitions,
        };
        let what = format!("{unit} {}: {}", self.line, description_of(&error));
        Err(Failure::new(Exit::NotFound, what).into())
    }
}

fn split_key<'a>(
    record: &'a [u8],
    delimiter: &memchr::memmem::Finder<'_>,
) -> (Option<&'a [u8]>, &'a [u8]) {
    match delimiter.find(record) {
        Some(at) => (
            Some(&record[..at]),
            &record[at + delimiter.needle().len()..],
        ),
        None => (None, record),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_delimiter_ends_the_key() {
        for (line, delimiter, key, value) in [
            (&b"k:v"[..], &b":"[..], Some(&b"k"[..]), &b"v"[..]),
            (b"k:v:w", b":", Some(b"k"), b"v:w"),
            (b":v", b":", Some(b""), b"v"),
            (b"no delimiter", b":", None, b"no delimiter"),
            (b"a=>b", b"=>", Some(b"a"), b"b"),
            (b"", b":", None, b""),
        ] {
            assert_eq!(
                split_key(line, &memchr::memmem::Finder::new(delimiter)),
                (key, value)
            );
        }
    }
}
