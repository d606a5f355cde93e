//! The documents of `jsonb`. Numbers are exact, and keys are unique and sorted by length.
mod reader;

pub use reader::members;

use super::{Type, Value, Zone, calendar, numeric};
use base::ColdSort;
use schema::{
    data::Decimal,
    json::{Dialect, Writer},
};
use std::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

/// A JSON value. `Display` gives the text form of `jsonb`.
#[derive(Clone, Debug)]
pub enum Json {
    /// JSON's null, which is not SQL's NULL.
    Null,
    /// A string.
    String(Arc<str>),
    /// A number.
    Number(Arc<Decimal>),
    /// True or false.
    Bool(bool),
    /// An array.
    Array(Arc<[Json]>),
    /// An object. Shorter keys come first, and those of one length are in the order of their bytes.
    Object {
        /// The keys and their values.
        entries: Arc<[(Arc<str>, Json)]>,
        /// Whether it was a struct. A key then also matches in another case, as it did when the
        /// record was read.
        is_struct: bool,
    },
}

/// The type of a JSON value, in the order in which PostgreSQL sorts different types.
#[derive(Clone, Copy, Debug, PartialEq)]
#[expect(missing_docs, reason = "the names are those of JSON")]
pub enum JsonKind {
    Null,
    String,
    Number,
    Boolean,
    Array,
    Object,
}

impl JsonKind {
    /// Returns the name that `json_typeof` gives it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::String => "string",
            Self::Number => "number",
            Self::Boolean => "boolean",
            Self::Array => "array",
            Self::Object => "object",
        }
    }
}

impl Json {
    /// Returns an object. Of equal keys, the last counts.
    pub fn object(mut entries: Vec<(Arc<str>, Self)>) -> Self {
        entries.reverse();
        entries.cold_sort_by(|left, right| key_order(&left.0, &right.0));
        entries.dedup_by(|left, right| left.0 == right.0);
        Self::Object {
            entries: entries.into(),
            is_struct: false,
        }
    }

    /// Makes an object a struct, whose keys also match in another spelling.
    #[must_use]
    pub fn into_struct(self) -> Self {
        if let Self::Object { entries, .. } = self {
            Self::Object {
                entries,
                is_struct: true,
            }
        } else {
            self
        }
    }

    /// Whether it is an object that was made from a struct.
    pub fn is_struct(&self) -> bool {
        matches!(
            self,
            Self::Object {
                is_struct: true,
                ..
            }
        )
    }

    /// Returns an object whose keys match as those of this one do.
    pub fn with_entries(&self, entries: Vec<(Arc<str>, Self)>) -> Self {
        let object = Self::object(entries);
        if self.is_struct() {
            object.into_struct()
        } else {
            object
        }
    }

    /// Returns it with the members that only `whole` has, which is the document it was read from.
    pub fn completed_by(&self, whole: &Self) -> Self {
        match (self, whole) {
            (Self::Array(own), Self::Array(all)) if own.len() == all.len() => Self::Array(
                own.iter()
                    .zip(all.iter())
                    .map(|(own, whole)| own.completed_by(whole))
                    .collect(),
            ),
            (Self::Object { entries, .. }, Self::Object { .. }) => {
                let further = whole
                    .entries()
                    .iter()
                    .map(|(key, value)| match self.entry(key) {
                        Some((known, own)) => (Arc::clone(known), own.completed_by(value)),
                        None => (Arc::clone(key), value.clone()),
                    });
                self.with_entries(entries.iter().cloned().chain(further).collect())
            }
            _ => self.clone(),
        }
    }

    /// Returns the elements of an array, and none for other values.
    pub fn items(&self) -> &[Self] {
        if let Self::Array(items) = self {
            items
        } else {
            &[]
        }
    }

    /// Returns the entries of an object, and none for other values.
    pub fn entries(&self) -> &[(Arc<str>, Self)] {
        if let Self::Object { entries, .. } = self {
            entries
        } else {
            &[]
        }
    }

    /// Returns the value of an [`entry`](Self::entry).
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.entry(key).map(|entry| &entry.1)
    }

    /// Returns the entry for a key. In a struct, a key in another case matches if no exact one
    /// does, and so does the name that Protobuf's JSON has for it.
    pub fn entry(&self, key: &str) -> Option<&(Arc<str>, Self)> {
        let entries = self.entries();
        match entries.binary_search_by(|(name, _)| key_order(name, key)) {
            Ok(index) => Some(&entries[index]),
            Err(_) if self.is_struct() => entries
                .iter()
                .find(|(name, _)| name.eq_ignore_ascii_case(key))
                .or_else(|| entries.iter().find(|(name, _)| is_json_name(name, key))),
            Err(_) => None,
        }
    }

    /// Whether it is neither an array nor an object.
    pub fn is_scalar(&self) -> bool {
        !matches!(self, Self::Array(_) | Self::Object { .. })
    }

    /// Returns its type.
    pub fn kind(&self) -> JsonKind {
        match self {
            Self::Null => JsonKind::Null,
            Self::String(_) => JsonKind::String,
            Self::Number(_) => JsonKind::Number,
            Self::Bool(_) => JsonKind::Boolean,
            Self::Array(_) => JsonKind::Array,
            Self::Object { .. } => JsonKind::Object,
        }
    }

    fn rank(&self) -> usize {
        self.kind() as usize
    }

    /// Compares whole documents, among which PostgreSQL puts the empty array first.
    pub fn compare_documents(&self, other: &Self) -> Ordering {
        let is_empty = |json: &Self| matches!(json, Self::Array(items) if items.is_empty());
        is_empty(other)
            .cmp(&is_empty(self))
            .then_with(|| self.compare(other))
    }

    /// Orders by type, then by the number of members, and then member by member.
    fn compare(&self, other: &Self) -> Ordering {
        let shape = |json: &Self| (json.rank(), json.items().len() + json.entries().len());
        match (self, other) {
            (Self::String(left), Self::String(right)) => left.cmp(right),
            (Self::Number(left), Self::Number(right)) => left.compare(right),
            (Self::Bool(left), Self::Bool(right)) => left.cmp(right),
            _ => shape(self).cmp(&shape(other)).then_with(|| {
                let items = self
                    .items()
                    .iter()
                    .zip(other.items())
                    .map(|(left, right)| left.compare(right));
                let entries = self.entries().iter().zip(other.entries());
                let entries = entries.map(|(left, right)| {
                    left.0.cmp(&right.0).then_with(|| left.1.compare(&right.1))
                });
                items
                    .chain(entries)
                    .find(|order| order.is_ne())
                    .unwrap_or(Ordering::Equal)
            }),
        }
    }

    pub(crate) fn hash_into(&self, mut state: &mut dyn Hasher) {
        match self {
            Self::Null => state.write_u8(2),
            Self::Bool(truth) => state.write_u8((*truth).into()),
            Self::String(text) => state.write(text.as_bytes()),
            Self::Number(number) => numeric::trim(number).hash(&mut state),
            Self::Array(items) => items.iter().for_each(|item| item.hash_into(state)),
            Self::Object { entries, .. } => {
                for (key, value) in entries.iter() {
                    state.write(key.as_bytes());
                    value.hash_into(state);
                }
            }
        }
    }

    /// Estimates the memory that it owns.
    pub fn heap_bytes(&self) -> usize {
        2 * size_of::<Self>()
            + match self {
                Self::Null | Self::Bool(_) => 0,
                Self::String(text) => text.len(),
                Self::Number(number) => numeric::heap_bytes(number),
                Self::Array(items) => items.iter().map(Self::heap_bytes).sum(),
                Self::Object { entries, .. } => entries
                    .iter()
                    .map(|(key, value)| size_of::<Self>() + key.len() + value.heap_bytes())
                    .sum(),
            }
    }
}

/// Whether Protobuf's JSON has this name for a field: `zipCode` for `zip_code`, and `ZIPCODE` for
/// `ZIP_CODE`, which may be asked for in lower case too.
fn is_json_name(name: &str, field: &str) -> bool {
    let camel_case = || {
        let words = field.split('_').enumerate();
        words.flat_map(|(number, word)| {
            word.bytes().enumerate().map(move |(index, byte)| {
                if number > 0 && index == 0 {
                    byte.to_ascii_uppercase()
                } else {
                    byte
                }
            })
        })
    };
    let capitals = || camel_case().map(|it| it.to_ascii_uppercase());
    field.contains('_') && (name.bytes().eq(camel_case()) || name.bytes().eq(capitals()))
}

fn key_order(left: &str, right: &str) -> Ordering {
    (left.len(), left).cmp(&(right.len(), right))
}

impl fmt::Display for Json {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        write_document(self, &mut Writer::new(&mut text, &Dialect::STANDARD));
        formatter.write_str(&text)
    }
}

/// Appends the text form of `jsonb`, without a string for each member.
fn write_document(json: &Json, out: &mut Writer<'_, String>) {
    let separator = |index: usize| if index > 0 { ", " } else { "" };
    match json {
        Json::Null => out.raw("null"),
        Json::Bool(truth) => out.raw(if *truth { "true" } else { "false" }),
        Json::String(text) => out.string(text),
        Json::Number(number) => out.raw(&number.to_plain_string()),
        Json::Array(items) => {
            out.raw("[");
            for (index, item) in items.iter().enumerate() {
                out.raw(separator(index));
                write_document(item, out);
            }
            out.raw("]");
        }
        Json::Object { entries, .. } => {
            out.raw("{");
            for (index, (key, member)) in entries.iter().enumerate() {
                out.raw(separator(index));
                out.string(key);
                out.raw(": ");
                write_document(member, out);
            }
            out.raw("}");
        }
    }
}

/// Joins texts, and puts brackets around them.
pub fn list(
    [open, separator, close]: [&str; 3],
    items: &mut dyn Iterator<Item = String>,
) -> String {
    let mut out = open.to_owned();
    for (index, item) in items.enumerate() {
        out.push_str(if index > 0 { separator } else { "" });
        out.push_str(&item);
    }
    out + close
}

/// Writes a text as a JSON string.
pub fn quote(text: &str) -> String {
    let mut out = String::new();
    Writer::new(&mut out, &Dialect::STANDARD).string(text);
    out
}

/// Returns the text of `to_json`.
pub fn encode(value: &Value, kind: Type, zone: &Zone) -> String {
    let text = || value.to_text(kind, zone);
    match value {
        Value::Null => "null".to_owned(),
        Value::Bool(truth) => truth.to_string(),
        Value::Float(number) if number.is_finite() => text(),
        _ if kind.is_integer() || matches!(kind, Type::Numeric | Type::Json | Type::Jsonb) => {
            text()
        }
        Value::Timestamp(micros) if !calendar::is_infinite(value) => {
            // JSON uses ISO 8601, with a `T` and with minutes in the offset.
            let mut text = text().replacen(' ', "T", 1);
            if kind == Type::TimestampTz && zone.offset(*micros) % calendar::HOUR == 0 {
                text.insert_str(text.find(' ').unwrap_or(text.len()), ":00");
            }
            quote(&text)
        }
        Value::Array(items) => list(
            ["[", ",", "]"],
            &mut items
                .iter()
                .map(|item| encode(item, kind.element().unwrap_or(Type::Text), zone)),
        ),
        Value::Record(fields) => {
            let mut entries = fields.iter().map(|field| {
                format!(
                    "{}:{}",
                    quote(&field.name),
                    encode(&field.value, field.kind, zone)
                )
            });
            list(["{", ",", "}"], &mut entries)
        }
        _ => quote(&text()),
    }
}
