//! Shows segments: their batches, their records, and the records of the metadata log.
use super::{cannot_read, stream};
use crate::{
    failure::{Exit, Failure},
    output::{Column, Format, Row, or_dash},
};
use bytes::Bytes;
use kafka_tools::internal_topics::Decoder;
use protocol::MetadataRecord as Decoded;
use records::{BatchHeader, ControlRecord, DEFAULT_INFLATED_LIMIT, HEADER_LEN, RecordBatch};
use serde::Serialize;
use serde_json::{Value, json};
use std::{
    fs::File,
    io::{self, BufReader, Read},
    path::Path,
};
use terminal::is_secret;
use wire::Text;

#[derive(Debug, Serialize)]
struct Batch {
    position: u64,
    base_offset: i64,
    last_offset: i64,
    count: i32,
    base_sequence: i32,
    producer_id: i64,
    producer_epoch: i16,
    leader_epoch: i32,
    transactional: bool,
    control: bool,
    base_timestamp: i64,
    max_timestamp: i64,
    codec: String,
    size: usize,
    crc: u32,
    valid: bool,
}

impl Row for Batch {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("POSITION", |b| b.position.to_string()),
        Column::number("BASE-OFFSET", |b| b.base_offset.to_string()),
        Column::number("LAST-OFFSET", |b| b.last_offset.to_string()),
        Column::number("COUNT", |b| b.count.to_string()),
        Column::number("EPOCH", |b| b.leader_epoch.to_string()),
        Column::number("PRODUCER-ID", |b| b.producer_id.to_string()),
        Column::number("SEQUENCE", |b| b.base_sequence.to_string()),
        Column::text("CODEC", |b| b.codec.clone()),
        Column::number("SIZE", |b| b.size.to_string()),
        Column::number("MAX-TIMESTAMP", |b| b.max_timestamp.to_string()),
        Column::text("CRC", |b| if b.valid { "ok" } else { "WRONG" }.to_owned()),
        Column::text("KIND", |b| {
            match (b.control, b.transactional) {
                (true, _) => "control",
                (false, true) => "transactional",
                (false, false) => "",
            }
            .to_owned()
        }),
    ];

    fn name(&self) -> String {
        self.base_offset.to_string()
    }
}

#[derive(Debug, Serialize)]
struct Record {
    offset: i64,
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    headers: Vec<(String, Option<String>)>,
    control: bool,
    /// For a transaction marker, and a record of a coordinator.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded: Option<DecodedRecord>,
}

#[derive(Debug, Serialize)]
struct DecodedRecord {
    #[serde(rename = "type")]
    kind: &'static str,
    key: Value,
    value: Value,
}

impl Row for Record {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("OFFSET", |r| r.offset.to_string()),
        Column::number("TIMESTAMP", |r| r.timestamp.to_string()),
        Column::text("KEY", |r| match &r.decoded {
            Some(decoded) => format!("{} {}", decoded.kind, decoded.key),
            None => or_dash(r.key.as_ref()),
        }),
        Column::text("HEADERS", |r| {
            let shown = |(key, value): &(String, Option<String>)| {
                format!("{key}={}", or_dash(value.as_ref()))
            };
            r.headers.iter().map(shown).collect::<Vec<_>>().join(",")
        }),
        Column::text("VALUE", |r| match &r.decoded {
            Some(decoded) if !decoded.value.is_null() => decoded.value.to_string(),
            _ => or_dash(r.value.as_ref()),
        }),
    ];

    fn name(&self) -> String {
        self.offset.to_string()
    }
}

#[derive(Debug, Serialize)]
struct MetadataRecord {
    offset: i64,
    epoch: i32,
    #[serde(rename = "type")]
    kind: String,
    fields: String,
}

impl Row for MetadataRecord {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::number("OFFSET", |r| r.offset.to_string()),
        Column::number("EPOCH", |r| r.epoch.to_string()),
        Column::text("TYPE", |r| r.kind.clone()),
        Column::text("FIELDS", |r| r.fields.clone()),
    ];

    fn name(&self) -> String {
        self.kind.clone()
    }
}

/// The content at one position of a segment.
enum Entry {
    Batch {
        position: u64,
        batch: Box<RecordBatch>,
    },
    /// Nothing can be read from this position on.
    Broken { position: u64, reason: String },
}

/// Reads the batches of a file one after the other.
struct Segment {
    file: BufReader<File>,
    position: u64,
    length: u64,
    is_over: bool,
}

impl Segment {
    fn open(path: &Path) -> Result<Self, Failure> {
        let file = File::open(path).map_err(|error| cannot_read(path, &error))?;
        let length = file
            .metadata()
            .map_err(|error| cannot_read(path, &error))?
            .len();
        Ok(Self {
            file: BufReader::with_capacity(256 << 10, file),
            position: 0,
            length,
            is_over: false,
        })
    }

    fn read(&mut self) -> Result<RecordBatch, String> {
        let plain = |error: io::Error| error.to_string();
        let mut bytes = vec![0; HEADER_LEN];
        self.file
            .read_exact(&mut bytes)
            .map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => "the file ends in the header of a batch".to_owned(),
                _ => plain(error),
            })?;

        let header = BatchHeader::read(&bytes).map_err(|error| terminal::with_causes(&error))?;
        let size = header.size_in_bytes();
        if size as u64 > self.length - self.position {
            return Err(format!(
                "a batch of {size} bytes goes beyond the end of the file"
            ));
        }

        bytes.resize(size, 0);
        self.file
            .read_exact(&mut bytes[HEADER_LEN..])
            .map_err(plain)?;
        RecordBatch::parse(Bytes::from(bytes)).map_err(|error| terminal::with_causes(&error))
    }
}

impl Iterator for Segment {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        if self.is_over || self.position >= self.length {
            return None;
        }
        let position = self.position;
        Some(match self.read() {
            Ok(batch) => {
                self.position += batch.bytes().len() as u64;
                Entry::Batch {
                    position,
                    batch: Box::new(batch),
                }
            }
            Err(reason) => {
                self.is_over = true;
                Entry::Broken { position, reason }
            }
        })
    }
}

/// Counts the damaged places. Each one gives a warning. The command continues, and fails at its
/// end.
#[derive(Debug, Default)]
pub(super) struct Damage(u64);

impl Damage {
    fn found(&mut self, path: &Path, position: u64, reason: &str) {
        self.0 += 1;
        note!(
            "warning: {}: at position {position}: {reason}",
            path.display()
        );
    }

    pub(super) fn ended(self) -> Result<(), Failure> {
        match self.0 {
            0 => Ok(()),
            count => Err(Failure::new(
                Exit::Other,
                format!("{} damaged", counted_ranges(count)),
            )),
        }
    }
}

fn counted_ranges(count: u64) -> String {
    if count == 1 {
        "1 place is".to_owned()
    } else {
        format!("{count} places are")
    }
}

const WRONG_CRC: &str = "the checksum of the batch is wrong";

pub(super) fn batches(path: &Path, format: Format, damage: &mut Damage) -> Result<(), Failure> {
    let mut out = stream::<Batch>(format)?;
    for found in Segment::open(path)? {
        match found {
            Entry::Batch { position, batch } => {
                let batch = describe(position, &batch);
                if !batch.valid {
                    damage.found(path, position, WRONG_CRC);
                }
                out.push(batch)?;
            }
            Entry::Broken { position, reason } => damage.found(path, position, &reason),
        }
    }
    out.finish()
}

fn describe(position: u64, batch: &RecordBatch) -> Batch {
    Batch {
        position,
        base_offset: batch.base_offset.0,
        last_offset: batch.last_offset().0,
        count: batch.record_count,
        base_sequence: batch.base_sequence,
        producer_id: batch.producer_id.0,
        producer_epoch: batch.producer_epoch.0,
        leader_epoch: batch.partition_leader_epoch.0,
        transactional: batch.is_transactional(),
        control: batch.is_control(),
        base_timestamp: batch.base_timestamp,
        max_timestamp: batch.max_timestamp,
        codec: batch.compression().map_or("unknown".to_owned(), |codec| {
            format!("{codec:?}").to_lowercase()
        }),
        size: batch.bytes().len(),
        crc: batch.crc,
        valid: batch.verify_crc().is_ok(),
    }
}

pub(super) fn records(path: &Path, format: Format, damage: &mut Damage) -> Result<(), Failure> {
    let mut out = stream::<Record>(format)?;
    let decoder = topic_of(path).and_then(|topic| Decoder::for_topic(&topic));
    each_record(path, damage, |batch, record| {
        let decoded = decode(decoder, batch, &record).unwrap_or_else(|reason| {
            note!(
                "warning: {}: the record at offset {} cannot be decoded: {reason}",
                path.display(),
                record.offset
            );
            None
        });

        let headers = record
            .headers
            .map(|header| (header.key_text().into_owned(), header.value.map(shown)));
        out.push(Record {
            offset: record.offset.0,
            timestamp: record.timestamp,
            key: record.key.map(shown),
            value: record.value.map(shown),
            headers: headers.collect(),
            control: batch.is_control(),
            decoded,
        })
    })?;
    out.finish()
}

/// Returns the topic from the name of the file's folder, which is `TOPIC-PARTITION`, or
/// `TOPIC-PARTITION.ID-STATE` while it is moved or deleted.
fn topic_of(path: &Path) -> Option<String> {
    let path = std::path::absolute(path).ok()?;
    Some(
        path.parent()?
            .file_name()?
            .to_str()?
            .split('.')
            .next()?
            .rsplit_once('-')?
            .0
            .to_owned(),
    )
}

fn decode(
    decoder: Option<Decoder>,
    batch: &RecordBatch,
    record: &records::Record<'_>,
) -> Result<Option<DecodedRecord>, String> {
    if batch.is_control() {
        let ControlRecord::EndTransaction(marker) =
            ControlRecord::read(record).map_err(|error| error.to_string())?
        else {
            return Ok(None);
        };
        return Ok(Some(DecodedRecord {
            kind: if marker.committed { "Commit" } else { "Abort" },
            key: json!({ "producerId": batch.producer_id.0, "producerEpoch": batch.producer_epoch.0 }),
            value: json!({ "coordinatorEpoch": marker.coordinator_epoch }),
        }));
    }

    let Some((decoder, key)) = decoder.zip(record.key) else {
        return Ok(None);
    };
    let decoded = decoder.decode(key, record.value)?;
    Ok(decoded.map(|decoded| DecodedRecord {
        kind: decoded.kind,
        key: decoded.key,
        value: decoded.value,
    }))
}

/// Returns text unchanged, and other bytes as hexadecimal digits.
fn shown(bytes: &[u8]) -> String {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return text.to_owned();
    }
    format!("0x{}", base::hex::to_hex(bytes))
}

pub(super) fn metadata(path: &Path, format: Format, damage: &mut Damage) -> Result<(), Failure> {
    let mut out = stream::<MetadataRecord>(format)?;
    each_record(path, damage, |batch, record| {
        let (kind, fields) = match (batch.is_control(), record.value) {
            (true, _) => (
                "Control".to_owned(),
                record.key.map(shown_control).unwrap_or_default(),
            ),
            (false, None) => ("Empty".to_owned(), String::new()),
            (false, Some(value)) => match metadata::record::decode(Bytes::copy_from_slice(value)) {
                Ok(record) => kind_and_fields(&format!("{:?}", without_secrets(record))),
                Err(error) => (
                    "Unreadable".to_owned(),
                    format!("{error}: {}", shown(value)),
                ),
            },
        };
        out.push(MetadataRecord {
            offset: record.offset.0,
            epoch: batch.partition_leader_epoch.0,
            kind,
            fields,
        })
    })?;
    out.finish()
}

fn shown_control(key: &[u8]) -> String {
    records::ControlType::from_key(key)
        .map_or_else(|error| error.to_string(), |kind| format!("{kind:?}"))
}

/// Hides passwords. The metadata log has them in clear text, as Kafka's has, and people paste this
/// output elsewhere.
fn without_secrets(record: Decoded) -> Decoded {
    const HIDDEN: Text = Text::from_static("(hidden)");
    match record {
        Decoded::Config(mut config) if is_secret(&config.name) => {
            config.value = config.value.map(|_| HIDDEN);
            Decoded::Config(config)
        }
        Decoded::UserScramCredential(mut credential) => {
            (credential.stored_key, credential.server_key) = (Bytes::new(), Bytes::new());
            Decoded::UserScramCredential(credential)
        }
        other => other,
    }
}

/// Splits `Topic(TopicRecord { name: "t" })` into the kind `Topic` and its fields.
fn kind_and_fields(debug: &str) -> (String, String) {
    let (kind, rest) = debug.split_once('(').unwrap_or((debug, ""));
    let inner = rest.strip_suffix(')').unwrap_or(rest);
    let fields = inner
        .split_once('{')
        .map_or(inner, |(_, fields)| fields.trim_end_matches('}'));
    (kind.to_owned(), fields.trim().to_owned())
}

fn each_record(
    path: &Path,
    damage: &mut Damage,
    mut take: impl FnMut(&RecordBatch, records::Record<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    for found in Segment::open(path)? {
        let (position, batch) = match found {
            Entry::Batch { position, batch } => (position, batch),
            Entry::Broken { position, reason } => {
                damage.found(path, position, &reason);
                continue;
            }
        };

        if batch.verify_crc().is_err() {
            damage.found(path, position, WRONG_CRC);
        }
        let records = match batch.records(DEFAULT_INFLATED_LIMIT) {
            Ok(records) => records,
            Err(error) => {
                damage.found(path, position, &terminal::with_causes(&error));
                continue;
            }
        };

        for record in records.iter() {
            match record {
                Ok(record) => take(&batch, record)?,
                Err(error) => {
                    damage.found(path, position, &terminal::with_causes(&error));
                    break;
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metadata_record_is_named() {
        for (debug, kind, fields) in [
            ("Topic(TopicRecord { name: \"t\" })", "Topic", "name: \"t\""),
            ("NoOp(NoOpRecord)", "NoOp", "NoOpRecord"),
            ("Odd", "Odd", ""),
        ] {
            assert_eq!(kind_and_fields(debug), (kind.to_owned(), fields.to_owned()));
        }
    }

    #[test]
    fn bytes_that_are_no_text_are_digits() {
        assert_eq!(
            (shown(b"text").as_str(), shown(b"\xff\0").as_str()),
            ("text", "0xff00")
        );
    }
}
