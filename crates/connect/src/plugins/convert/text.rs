//! StringConverter: everything as text.

use super::{Fixed, fixed};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Policy, keys},
    connector::Converter,
};
use base::text::Charset;
use bytes::Bytes;
use java::SimpleDateFormat;
use schema::data::{Data, Schema, Text, Value};
use std::sync::{Arc, LazyLock};

static OPTIONAL_STRING: Fixed = LazyLock::new(|| Schema::string().optional().into());

pub(super) fn definition() -> ConfigDef {
    // Java's converter passes these on to its serializer and deserializer.
    let mut policy = Policy::new();
    for prefix in ["", "key.", "value."] {
        for key in ["serializer.encoding", "deserializer.encoding"] {
            let reason = "set `converter.encoding` instead";
            policy = policy.refuse_unless(format!("{prefix}{key}"), &["UTF-8", "UTF8"], reason);
        }
    }

    super::definition().with_policy(policy).define(
        keys::text(
            "converter.encoding",
            "UTF-8",
            "The character encoding: UTF-8, ISO-8859-1, US-ASCII, UTF-16, UTF-16BE or UTF-16LE.",
        )
        .importance(Importance::High),
    )
}

#[derive(Clone, Copy)]
enum Encoding {
    Utf8,
    /// Characters up to this one take a byte each. For others stands a question mark.
    Bytes(char),
    /// With the highest byte first, and a mark in front that says so.
    Utf16,
    Utf16Be,
    Utf16Le,
}

pub(super) struct Strings {
    encoding: Encoding,
    /// How Java shows dates as text.
    dates: SimpleDateFormat,
}

impl Strings {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let name = config.string("converter.encoding");
        let encoding = match name.to_ascii_uppercase().as_str() {
            "UTF-8" | "UTF8" => Encoding::Utf8,
            "ISO-8859-1" | "ISO8859_1" | "LATIN1" => Encoding::Bytes('\u{ff}'),
            "US-ASCII" | "ASCII" => Encoding::Bytes('\u{7f}'),
            "UTF-16" | "UTF16" => Encoding::Utf16,
            "UTF-16BE" => Encoding::Utf16Be,
            "UTF-16LE" => Encoding::Utf16Le,
            _ => {
                return Err(Error::new(format!(
                    "Invalid value {name} for configuration converter.encoding: use UTF-8, \
                     ISO-8859-1, US-ASCII, UTF-16, UTF-16BE or UTF-16LE"
                )));
            }
        };
        Ok(Self {
            encoding,
            dates: SimpleDateFormat::new("EEE MMM dd HH:mm:ss zzz yyyy")
                .expect("the pattern is valid"),
        })
    }
}

impl Converter for Strings {
    fn encode(&self, _: &str, data: &Data) -> Result<Option<Bytes>> {
        let text = match &data.value {
            Value::Null => return Ok(None),
            Value::String(text) if matches!(self.encoding, Encoding::Utf8) => {
                return Ok(Some(text.clone().into_blob().to_bytes()));
            }
            Value::Date(days) => self.dates.format(i64::from(*days) * 86_400_000),
            Value::Time(millis) => self.dates.format((*millis).into()),
            Value::Timestamp(millis) => self.dates.format(*millis),
            _ => data.to_string(),
        };
        Ok(Some(write(&text, self.encoding).into()))
    }

    fn decode(&self, _: &str, bytes: Option<&Bytes>) -> Result<Data> {
        let Some(bytes) = bytes else {
            return Ok(fixed(&OPTIONAL_STRING, Value::Null));
        };
        let text = match self.encoding {
            Encoding::Utf8 => {
                let whole = Text::shared(&Arc::new(bytes.clone()), 0..bytes.len());
                whole.unwrap_or_else(|| read(bytes, Encoding::Utf8).into())
            }
            other => read(bytes, other).into(),
        };
        Ok(fixed(&OPTIONAL_STRING, Value::String(text)))
    }
}

fn write(text: &str, encoding: Encoding) -> Vec<u8> {
    match encoding {
        Encoding::Utf8 => text.as_bytes().to_vec(),
        Encoding::Bytes(last) => {
            let byte = |character: char| {
                u8::try_from(character)
                    .ok()
                    .filter(|_| character <= last)
                    .unwrap_or(b'?')
            };
            text.chars().map(byte).collect()
        }
        Encoding::Utf16 if text.is_empty() => Vec::new(),
        Encoding::Utf16 => ['\u{feff}']
            .into_iter()
            .chain(text.chars())
            .collect::<String>()
            .encode_utf16()
            .flat_map(u16::to_be_bytes)
            .collect(),
        Encoding::Utf16Be => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        Encoding::Utf16Le => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    }
}

/// Reads as Java does: malformed bytes become U+FFFD, and only `UTF-16` has a byte order mark.
fn read(bytes: &[u8], encoding: Encoding) -> String {
    let (charset, content) = match (encoding, bytes) {
        (Encoding::Utf8, _) => (Charset::UTF_8, bytes),
        (Encoding::Bytes(_), _) => (Charset::ISO_8859_1, bytes),
        (Encoding::Utf16, [0xff, 0xfe, rest @ ..]) => (Charset::UTF_16LE, rest),
        (Encoding::Utf16, [0xfe, 0xff, rest @ ..]) => (Charset::UTF_16BE, rest),
        (Encoding::Utf16 | Encoding::Utf16Be, _) => (Charset::UTF_16BE, bytes),
        (Encoding::Utf16Le, _) => (Charset::UTF_16LE, bytes),
    };

    let text = charset.decode_part_lossy(content);
    match encoding {
        Encoding::Bytes(last @ ..'\u{ff}') => {
            text.replace(|character| character > last, "\u{fffd}")
        }
        _ => text.into_owned(),
    }
}
