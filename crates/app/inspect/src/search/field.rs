//! Pure: turns keys, values and headers into text, and recognises the formats that need no
//! registry.
use ksql_plan::{envelope::Envelope, json::Json};
use schema::{KEY_SCHEMA_ID_HEADER, SchemaId, VALUE_SCHEMA_ID_HEADER};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};
use std::borrow::Cow;

/// The format that a person has chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// Recognised from the bytes.
    #[default]
    Auto,
    /// UTF-8.
    Text,
    /// Hexadecimal digits.
    Hex,
    /// Big-endian, of 2, 4 or 8 bytes.
    Integer,
    /// Big-endian, of 4 or 8 bytes.
    Float,
}

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The key.
    Key,
    /// The value.
    Value,
}

impl Side {
    /// Returns the header in which newer serializers put the id of the schema.
    pub fn id_header(self) -> &'static [u8] {
        match self {
            Self::Key => KEY_SCHEMA_ID_HEADER.as_bytes(),
            Self::Value => VALUE_SCHEMA_ID_HEADER.as_bytes(),
        }
    }
}

/// A key, a value or a header as text.
#[derive(Debug)]
pub struct Field<'a> {
    /// The name of the format that the bytes have.
    pub format: &'static str,
    /// What is shown and searched.
    pub text: Cow<'a, str>,
    /// Whether the text is known to be JSON. Other text may be JSON, too.
    pub is_json: bool,
    /// The number of bytes in the record.
    pub size: usize,
    /// The schema that the bytes name.
    pub schema_id: Option<SchemaId>,
    /// Why the bytes are not shown in the format that they seem to have.
    pub problem: Option<String>,
}

impl<'a> Field<'a> {
    /// Returns a field that shows the bytes as this text.
    pub fn new(format: &'static str, text: impl Into<Cow<'a, str>>, bytes: &[u8]) -> Self {
        Self {
            format,
            text: text.into(),
            is_json: false,
            size: bytes.len(),
            schema_id: None,
            problem: None,
        }
    }

    /// Reads what Connect's `JsonConverter` writes with schemas. The text is the payload, with
    /// readable decimals and dates.
    pub fn connect_json(bytes: &[u8]) -> Option<Self> {
        let payload = Envelope::parse(bytes)?.payload().ok()?;
        Some(Self {
            is_json: true,
            ..Self::new("connect-json", payload, bytes)
        })
    }

    /// Whether this is the key that somebody looks for. A string in JSON matches with and without
    /// its quotes.
    pub fn is_key(&self, wanted: &str) -> bool {
        let is_quoted =
            || matches!(Json::parse(&self.text), Ok(Json::String(text)) if text == wanted);
        self.text == wanted || (self.text.starts_with('"') && is_quoted())
    }

    /// Shows the bytes as hexadecimal digits.
    pub fn hex(bytes: &[u8]) -> Self {
        Self::new("binary", base::hex::to_hex(bytes), bytes)
    }

    fn integer(bytes: &[u8]) -> Option<Self> {
        let (format, number) = match bytes.len() {
            2 => ("int16", i16::from_be_bytes(bytes.try_into().ok()?).into()),
            4 => ("int32", i32::from_be_bytes(bytes.try_into().ok()?).into()),
            _ => ("int64", i64::from_be_bytes(bytes.try_into().ok()?)),
        };
        Some(Self {
            is_json: true,
            ..Self::new(format, number.to_string(), bytes)
        })
    }

    fn float(bytes: &[u8]) -> Option<Self> {
        let (format, text) = match bytes.len() {
            4 => (
                "float32",
                format!("{:?}", f32::from_be_bytes(bytes.try_into().ok()?)),
            ),
            _ => (
                "float64",
                format!("{:?}", f64::from_be_bytes(bytes.try_into().ok()?)),
            ),
        };
        Some(Self {
            is_json: text.ends_with(|last: char| last.is_ascii_digit()),
            ..Self::new(format, text, bytes)
        })
    }

    /// Recognises bytes without a schema. Numbers are a guess, so only values that are usual for
    /// them count.
    pub fn plain(bytes: &'a [u8]) -> Self {
        let is_control = |byte: &u8| *byte < 0x20 && !matches!(byte, b'\t' | b'\n' | b'\r' | 0x1b);
        if let Some(text) = str::from_utf8(bytes)
            .ok()
            .filter(|_| !bytes.iter().any(is_control))
        {
            return Self::new("text", text, bytes);
        }
        let number = match (bytes.len(), bytes.first()) {
            (4 | 8, Some(0x00 | 0xff)) => Self::integer(bytes),
            (8, Some(0x3f..=0x42 | 0xbf..=0xc2)) => Self::float(bytes),
            _ => None,
        };
        number.unwrap_or_else(|| Self::hex(bytes))
    }

    /// Reads bytes without a schema.
    pub fn with_format(format: Format, bytes: &'a [u8]) -> Self {
        let misfit = |what: &str| Self {
            problem: Some(format!("these bytes are not {what}")),
            ..Self::hex(bytes)
        };
        match format {
            Format::Auto => Self::plain(bytes),
            Format::Hex => Self::hex(bytes),
            Format::Text => str::from_utf8(bytes)
                .map_or_else(|_| misfit("UTF-8"), |it| Self::new("text", it, bytes)),
            Format::Integer => {
                Self::integer(bytes).unwrap_or_else(|| misfit("an integer of 2, 4 or 8 bytes"))
            }
            Format::Float => {
                Self::float(bytes).unwrap_or_else(|| misfit("a number of 4 or 8 bytes"))
            }
        }
    }

    /// Returns the field for the page, with at most `max_length` bytes of its text.
    pub fn to_json(&self, max_length: usize) -> Value {
        let is_document = || {
            self.text.trim_start().starts_with(['{', '['])
                && serde_json::from_str::<IgnoredAny>(&self.text).is_ok()
        };
        let is_json = self.is_json || (self.format == "text" && is_document());
        json!({
            "format": if is_json && self.format == "text" { "json" } else { self.format },
            "text": &self.text[..self.text.floor_char_boundary(max_length)],
            "isJson": is_json,
            "isCut": self.text.len() > max_length,
            "size": self.size,
            "schemaId": self.schema_id,
            "problem": self.problem,
        })
    }
}
