//! Shows the records of a topic whose formats nobody has declared.
use crate::request::reply::Item;
use bytes::Bytes;
use ksql_plan::{eval::print_timestamp, text::Print};
use ksql_topology::format::json::Json;
use schema::{
    Codec, Error, Mapping, Options, SchemaId,
    json_schema::{Decimals, to_json},
    registry::{Format, Registry},
};
use sql_runtime::cluster::interface::{Read, Reader, TopicRecord};
use std::{fmt::Write, sync::Arc};
use tokio::sync::mpsc;

const UNRECOGNIZED: &str = "UNRECOGNIZED_BYTES";

pub(crate) async fn run(
    mut reader: Reader,
    print: Print,
    registry: Option<Arc<dyn Registry>>,
    sender: mpsc::Sender<Item>,
) {
    let every = usize::try_from(print.interval.unwrap_or(1))
        .unwrap_or(1)
        .max(1);
    let mut left = print
        .limit
        .map(|limit| usize::try_from(limit).unwrap_or_default());
    let mut seen = 0_usize;
    let mut shown = PrintedFormats {
        registry,
        ..PrintedFormats::default()
    };

    while left != Some(0) {
        let line = match reader.recv().await {
            Some(Ok(Read::Record(received))) => {
                seen += 1;
                if !(seen - 1).is_multiple_of(every) {
                    continue;
                }
                left = left.map(|left| left - 1);
                shown.line(&received)
            }
            Some(Ok(Read::End)) => continue,
            Some(Err(problem)) => {
                let _ = sender.send(Item::Failed(problem.0)).await;
                return;
            }
            None => {
                let reason = "the reader of the topic has ended".to_owned();
                let _ = sender.send(Item::Failed(reason)).await;
                return;
            }
        };

        if sender.send(Item::Line(line)).await.is_err() {
            return;
        }
    }
}

#[derive(Default)]
struct PrintedFormats {
    /// The formats that were told last.
    key: String,
    value: String,
    registry: Option<Arc<dyn Registry>>,
    /// For the formats that came, in keys and in values.
    codecs: Vec<(Format, bool, Codec)>,
}

impl PrintedFormats {
    /// A record, and before it the formats if they are news.
    fn line(
        &mut self,
        TopicRecord {
            partition, record, ..
        }: &TopicRecord,
    ) -> String {
        let has_registry = self.registry.is_some();
        let record = record
            .clone()
            .with_schema_ids_in_front(has_registry, has_registry);
        let (key_format, key) = self.read_key(record.key.as_deref());
        let (value_format, value) = self.read(record.value.as_deref(), false);
        let mut text = String::new();

        for (what, known, format) in [
            ("Key", &mut self.key, key_format),
            ("Value", &mut self.value, value_format.to_owned()),
        ] {
            // A null says nothing about the others.
            if *known != format && !format.is_empty() {
                let _ = writeln!(text, "{what} format: {format}");
                *known = format;
            }
        }

        let time =
            print_timestamp(record.timestamp).unwrap_or_else(|_| record.timestamp.to_string());
        let _ = write!(
            text,
            "rowtime: {time}Z, key: {key}, value: {value}, partition: {partition}"
        );
        text
    }

    /// A key of a window ends in the window's start. That of a session has its end before that.
    fn read_key(&mut self, bytes: Option<&[u8]>) -> (String, String) {
        if let Some((rest, start)) = bytes.and_then(split_time) {
            let session = split_time(rest).filter(|(_, end)| *end >= start);
            let (format, key) = self.read(Some(session.map_or(rest, |(key, _)| key)), true);
            match session {
                _ if format == UNRECOGNIZED => {}
                Some((_, end)) => {
                    return (
                        format!("SESSION({format})"),
                        format!("[{key}@{start}/{end}]"),
                    );
                }
                None => {
                    return (
                        format!("HOPPING({format}) or TUMBLING({format})"),
                        format!("[{key}@{start}/-]"),
                    );
                }
            }
        }

        let (format, key) = self.read(bytes, true);
        (format.to_owned(), key)
    }

    fn read(&mut self, bytes: Option<&[u8]>, is_key: bool) -> (&'static str, String) {
        let registered = bytes.and_then(|bytes| match self.registered(bytes, is_key) {
            Ok(found) => found,
            Err(error) => {
                if error.is_retriable() {
                    // Each record would wait for it.
                    self.registry = None;
                }
                None
            }
        });
        registered.unwrap_or_else(|| guessed(bytes))
    }

    /// Reads bytes that begin with the id of a schema. `None` if they do not.
    fn registered(
        &mut self,
        bytes: &[u8],
        is_key: bool,
    ) -> Result<Option<(&'static str, String)>, Error> {
        let (Some(registry), Some((id, _))) = (&self.registry, SchemaId::split(bytes)) else {
            return Ok(None);
        };
        let format = match id {
            SchemaId::Id(id) => registry.schema(id)?.format,
            SchemaId::Guid(guid) => registry.schema_by_guid(guid)?.format,
        };
        let known = self
            .codecs
            .iter()
            .position(|(known, of_key, _)| (*known, *of_key) == (format, is_key));
        let known = known.unwrap_or_else(|| {
            let mut mapping = Mapping::default();
            // PRINT shows all bytes that a record has.
            mapping.bytes_without_length = true;
            let codec = Codec::new(Arc::clone(registry), format, is_key, Options::default())
                .with_mapping(mapping);
            self.codecs.push((format, is_key, codec));
            self.codecs.len() - 1
        });

        let data = self.codecs[known]
            .2
            .decode(&Bytes::copy_from_slice(bytes))?;
        let Some(schema) = data.schema else {
            return Ok(None);
        };

        let mut json = Vec::new();
        to_json(&schema, &data.value, Decimals::Numeric, &mut json)?;
        let name = match format {
            Format::Avro => "AVRO",
            Format::Json => "JSON_SR",
            Format::Protobuf => "PROTOBUF",
        };
        Ok(Some((name, String::from_utf8_lossy(&json).into_owned())))
    }
}

/// Splits off the last eight bytes, if they are a time between 1973 and 2109 and something stands
/// before them.
fn split_time(bytes: &[u8]) -> Option<(&[u8], i64)> {
    let (rest, time) = bytes.split_last_chunk()?;
    let time = i64::from_be_bytes(*time);
    (!rest.is_empty() && (100_000_000_000..1 << 42).contains(&time)).then_some((rest, time))
}

/// The format that bytes most likely have, and what they say in it.
fn guessed(bytes: Option<&[u8]>) -> (&'static str, String) {
    let Some(bytes) = bytes else {
        return ("", "<null>".to_owned());
    };
    let text = std::str::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains(|c: char| c.is_control() && !c.is_whitespace()));

    if let Some(text) = text {
        let is_json = matches!(Json::parse(text), Ok(Json::Object(_) | Json::Array(_)));
        return (
            if is_json { "JSON" } else { "KAFKA_STRING" },
            text.to_owned(),
        );
    }

    if let Ok(number) = bytes.try_into() {
        return ("KAFKA_INT", i32::from_be_bytes(number).to_string());
    }
    if let Ok(number) = bytes.try_into() {
        return ("KAFKA_BIGINT", i64::from_be_bytes(number).to_string());
    }

    (UNRECOGNIZED, base::hex::to_hex(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_windows_show_their_times() {
        let [start, end] = [1_600_000_000_000_i64, 1_600_000_060_000].map(i64::to_be_bytes);
        for (parts, format, key) in [
            (
                &[&b"a"[..], &start][..],
                "HOPPING(KAFKA_STRING) or TUMBLING(KAFKA_STRING)",
                "[a@1600000000000/-]",
            ),
            (
                &[&[0, 0, 0, 7], &end, &start],
                "SESSION(KAFKA_INT)",
                "[7@1600000000000/1600000060000]",
            ),
            (
                &[&end, &start],
                "HOPPING(KAFKA_BIGINT) or TUMBLING(KAFKA_BIGINT)",
                "[1600000060000@1600000000000/-]",
            ),
            (&[&start], "KAFKA_BIGINT", "1600000000000"),
            (&[b"a longer key"], "KAFKA_STRING", "a longer key"),
        ] {
            let found = PrintedFormats::default().read_key(Some(&parts.concat()));
            assert_eq!(found, (format.to_owned(), key.to_owned()));
        }
    }
}
