//! Pure: a schema of any format, as a registry needs it: its text, its compatibility, and its
//! records as JSON.
//!
//! Unlike [`data::Schema`](crate::data::Schema), it keeps all that the text says, and its types may
//! contain themselves.

use crate::{Error, avro, json_schema, protobuf, registry::Format};
use std::{fmt, sync::Arc};

/// Maximum length of the text of one schema.
pub const MAX_SCHEMA_BYTES: usize = 4 << 20;

/// The text of a schema that another one uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedReference {
    /// What the other schema calls it: an Avro type, a file of Protobuf or a URL of JSON Schema.
    pub name: String,
    /// Its source text.
    pub text: String,
}

/// Why a text is not a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseError {
    /// What is wrong, without the position.
    pub message: String,
    /// Where it is wrong. Both count from 1, and columns count characters.
    pub line_and_column: Option<(u32, u32)>,
}

impl ParseError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            line_and_column: None,
        }
    }

    /// Returns an error at a byte of `text`.
    pub(crate) fn at(text: &str, offset: usize, message: impl Into<String>) -> Self {
        let before = &text[..text.floor_char_boundary(offset)];
        let last_line = before
            .rsplit('\n')
            .next()
            .unwrap_or_default()
            .trim_start_matches('\u{feff}');
        let from_one = |count: usize| u32::try_from(count + 1).unwrap_or(u32::MAX);
        let position = (
            from_one(before.matches('\n').count()),
            from_one(last_line.chars().count()),
        );
        Self {
            message: message.into(),
            line_and_column: Some(position),
        }
    }

    /// Returns the error of a referenced schema as one of the schema that uses it.
    pub(crate) fn in_reference(&self, name: &str) -> Self {
        Self::new(format!("in the reference `{name}`: {self}"))
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line_and_column {
            Some((line, column)) => write!(f, "line {line}, column {column}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for ParseError {}

impl From<ParseError> for Error {
    fn from(error: ParseError) -> Self {
        Self::Schema(error.to_string())
    }
}

/// A reason why one schema, the reader, cannot read all that another one, the writer, allows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    /// The kind, under the name that Confluent's registry reports, such as `TYPE_MISMATCH`.
    pub kind: &'static str,
    /// Where it is, in the form that Confluent's registry reports for the format.
    pub path: String,
    /// The field and the reason. It calls the two schemas "the reader" and "the writer".
    pub description: String,
    /// What would make the schemas compatible.
    pub advice: String,
}

impl Difference {
    /// Stands for a comparison that was given up, which never counts as compatible.
    pub(crate) fn too_complex(path: &str) -> Self {
        Self {
            kind: "SCHEMA_TOO_COMPLEX",
            path: path.to_owned(),
            description: "the schemas have too many levels or alternatives to be compared"
                .to_owned(),
            advice: "simplify the schema, or set the compatibility level of the subject to NONE"
                .to_owned(),
        }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.description, self.advice)
    }
}

/// Which changes of a JSON Schema count as compatible (`compatibilityPolicy`). Other formats have
/// no choice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// Only changes after which the reader accepts all that the writer does.
    #[default]
    Strict,
    /// Also adding and removing optional properties, whether or not the object allows additional
    /// ones.
    Lenient,
}

/// A schema with all that it references. Clones share it.
#[derive(Clone, Debug)]
pub struct ParsedSchema(Tree);

#[derive(Clone, Debug)]
enum Tree {
    Avro(Arc<avro::tree::Tree>),
    Json(Arc<json_schema::tree::Tree>),
    Protobuf(Arc<protobuf::tree::File>),
}

impl ParsedSchema {
    /// Parses a schema. `references` has all that it uses, directly or not, each after those that
    /// it uses itself.
    ///
    /// This accepts what registries may have stored. Call [`ParsedSchema::validate`] for a schema
    /// that is new.
    pub fn parse(
        format: Format,
        text: &str,
        references: &[ResolvedReference],
    ) -> Result<Self, ParseError> {
        check_size(text)?;
        let used: Vec<(&str, &str)> = references.iter().map(|it| (&*it.name, &*it.text)).collect();
        Ok(Self(match format {
            Format::Avro => Tree::Avro(avro::tree::Tree::parse(text, &used)?.into()),
            Format::Json => Tree::Json(json_schema::tree::Tree::parse(text, &used)?.into()),
            Format::Protobuf => {
                Tree::Protobuf(protobuf::tree::File::parse(text, references)?.into())
            }
        }))
    }

    /// Checks what a registry asks of new schemas only: Avro's names and defaults, JSON Schema's
    /// patterns, and Protobuf's numbers.
    pub fn validate(&self) -> Result<(), ParseError> {
        match &self.0 {
            Tree::Avro(tree) => tree.validate(),
            Tree::Json(tree) => tree.validate(),
            Tree::Protobuf(file) => file.validate(),
        }
    }

    /// Returns the language of the schema.
    pub fn format(&self) -> Format {
        match &self.0 {
            Tree::Avro(_) => Format::Avro,
            Tree::Json(_) => Format::Json,
            Tree::Protobuf(_) => Format::Protobuf,
        }
    }

    /// Returns the full name of the record, the title, or the full name of the first message.
    pub fn name(&self) -> Option<&str> {
        match &self.0 {
            Tree::Avro(tree) => tree.name(),
            Tree::Json(tree) => tree.name(),
            Tree::Protobuf(file) => file.name(),
        }
    }

    /// Returns the text that Confluent's registry stores for this schema. It does not depend on
    /// white space.
    pub fn canonical_text(&self) -> String {
        match &self.0 {
            Tree::Avro(tree) => tree.canonical_text(),
            Tree::Json(tree) => tree.canonical_text(),
            Tree::Protobuf(file) => file.canonical_text(),
        }
    }

    /// Returns the text that is stored with `normalize=true`. It does not depend on the order of
    /// properties either.
    pub fn normalized_text(&self) -> String {
        match &self.0 {
            Tree::Avro(tree) => tree.normalized_text(),
            Tree::Json(tree) => tree.normalized_text(),
            Tree::Protobuf(file) => file.normalized_text(),
        }
    }

    /// Returns the normalized text with each fraction as the nearest double. So `1e3` equals
    /// `1000.0`, as it does for Karapace.
    pub fn rounded_text(&self) -> String {
        match &self.0 {
            Tree::Json(tree) => tree.rounded_text(),
            _ => self.normalized_text(),
        }
    }

    /// Returns an Avro schema with the types of its references written out (`format=resolved`).
    pub fn resolved_text(&self) -> Option<String> {
        match &self.0 {
            Tree::Avro(tree) => Some(tree.resolved_text()),
            _ => None,
        }
    }

    /// Returns a Protobuf schema as a descriptor in Base64 (`format=serialized`).
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Tree::Protobuf(file) => Some(file.serialized()),
            _ => None,
        }
    }

    /// Returns why this schema cannot read all that `writer` allows: nothing if it can, and at most
    /// 100 reasons.
    pub fn incompatibilities(&self, writer: &Self, policy: Policy) -> Vec<Difference> {
        match (&self.0, &writer.0) {
            (Tree::Avro(reader), Tree::Avro(writer)) => reader.incompatibilities(writer),
            (Tree::Json(reader), Tree::Json(writer)) => reader.incompatibilities(writer, policy),
            (Tree::Protobuf(reader), Tree::Protobuf(writer)) => reader.incompatibilities(writer),
            _ => vec![Difference {
                kind: "SCHEMA_TYPE_CHANGED",
                path: "/".to_owned(),
                description: format!(
                    "the reader is {} and the writer is {}",
                    self.format(),
                    writer.format()
                ),
                advice: "register a schema of another format under another subject".to_owned(),
            }],
        }
    }

    /// Appends a record as JSON on one line. `payload` is what follows the schema id. After an
    /// error, `out` is as before.
    ///
    /// Numbers keep all their digits. In Avro, an optional value is written plainly, and the value
    /// of any other union is an object with the name of its type as the only key.
    pub fn to_json(&self, payload: &[u8], out: &mut String) -> Result<(), Error> {
        let length = out.len();
        let result = match &self.0 {
            Tree::Avro(tree) => tree.to_json(payload, out),
            Tree::Json(_) => json_schema::compact(payload, out),
            Tree::Protobuf(file) => file.to_json(payload, out),
        };
        result.inspect_err(|_| out.truncate(length))
    }

    /// Like [`Self::to_json`], with Avro's dates and times as text.
    pub(crate) fn to_json_with_dates(&self, payload: &[u8], out: &mut String) -> Result<(), Error> {
        let Tree::Avro(tree) = &self.0 else {
            return self.to_json(payload, out);
        };
        let length = out.len();
        tree.to_json_with_dates(payload, out)
            .inspect_err(|_| out.truncate(length))
    }

    /// Validates JSON and appends it as a record, without the schema id. After an error, `out` is
    /// as before.
    ///
    /// `message` selects a message of a Protobuf schema other than the first one.
    pub fn from_json(
        &self,
        json: &str,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let length = out.len();
        let result = match (&self.0, message) {
            (Tree::Avro(tree), None) => tree.encode_json(json, out),
            (Tree::Json(tree), None) => tree.encode_json(json, out),
            (Tree::Protobuf(file), message) => file.encode_json(json, message, out),
            (_, Some(message)) => Err(Error::Setting(format!(
                "the message `{message}` cannot be selected: the schema is {}, not PROTOBUF",
                self.format()
            ))),
        };
        result.inspect_err(|_| out.truncate(length))
    }
}

/// Refuses a text that is longer than [`MAX_SCHEMA_BYTES`].
pub(crate) fn check_size(text: &str) -> Result<(), ParseError> {
    if text.len() <= MAX_SCHEMA_BYTES {
        return Ok(());
    }
    Err(ParseError::new(format!(
        "the schema has {} bytes, and the maximum is {MAX_SCHEMA_BYTES}; split it into schemas \
         that reference each other",
        text.len()
    )))
}
