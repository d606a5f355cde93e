//! A Protobuf schema with all that a registry needs to know of it: its text, and its types with
//! their names resolved.
//!
//! Types refer to each other by index, so they may contain themselves. As in Confluent's registry,
//! a name may come from any reference or built-in file, and an import that no type needs may be
//! missing.

mod link;
mod names;
mod rules;
#[cfg(test)]
mod tests;

pub(super) use names::{Declaration, Definition, Names, built_in_files};

use super::{
    descriptor, differences, json, parser, printer,
    syntax::{self, Label, Source, Syntax, error, qualified},
    wire,
};
use crate::{Difference, Error, ParseError, ResolvedReference};
use base64::{Engine, engine::general_purpose::STANDARD};
use std::{collections::HashMap, sync::Arc};

/// Maximum number of incompatibilities that are reported.
const MAX_DIFFERENCES: usize = 100;

/// A `.proto` file with its references.
#[derive(Debug)]
pub struct File {
    pub(super) source: Arc<Source>,
    pub(super) names: Names,
    /// The names of the references.
    pub(super) references: Vec<Arc<str>>,
    /// The messages of the file and of its references, and the built-in ones that they use.
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Enum>,
    /// Messages and enums by their full names.
    pub(super) types: HashMap<String, Type>,
    /// The outermost messages that records can have, in the order of their indexes.
    pub(super) roots: Vec<usize>,
    name: Option<String>,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) declaration: Arc<Declaration>,
    pub(super) syntax: Arc<syntax::Message>,
    /// Those of each `oneof` first, and all in the order of the file.
    pub(super) fields: Vec<Field>,
    /// The indexes of `fields`, in the order of their numbers.
    pub(super) by_number: Vec<usize>,
    /// The indexes of `fields` by their names, and by their names in JSON.
    pub(super) by_name: HashMap<String, usize>,
    /// The messages that stand in its text. The entry type of a field `map<..>` is not among them.
    pub(super) nested: Vec<usize>,
    /// If so, it has the two fields of key and value.
    pub(super) is_map_entry: bool,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) syntax: Arc<syntax::Field>,
    pub(super) number: u32,
    pub(super) json_name: String,
    pub(super) type_: Type,
    /// The index of its `oneof` in the message.
    pub(super) oneof: Option<usize>,
    pub(super) is_repeated: bool,
    pub(super) is_packed: bool,
    /// Whether an absent value differs from the default of the type.
    pub(super) has_presence: bool,
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) full_name: String,
    pub(super) syntax: Arc<syntax::Enum>,
    /// The index of the first value with each number.
    pub(super) by_number: HashMap<i32, usize>,
    pub(super) by_name: HashMap<String, i32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Scalar(Scalar),
    Enum(usize),
    Message(usize),
}

/// The numbers are those of descriptors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scalar {
    Double = 1,
    Float = 2,
    Int64 = 3,
    Uint64 = 4,
    Int32 = 5,
    Fixed64 = 6,
    Fixed32 = 7,
    Bool = 8,
    String = 9,
    Bytes = 12,
    Uint32 = 13,
    Sfixed32 = 15,
    Sfixed64 = 16,
    Sint32 = 17,
    Sint64 = 18,
}

impl File {
    /// Reads the text of a `.proto` file, or a `FileDescriptorProto` in Base64. So it does with the
    /// references.
    pub fn parse(text: &str, references: &[ResolvedReference]) -> Result<Self, ParseError> {
        Self::parse_borrowed(
            text,
            references
                .iter()
                .map(|it| (it.name.as_str(), it.text.as_str()))
                .collect(),
        )
    }

    pub(super) fn parse_borrowed(
        text: &str,
        references: Vec<(&str, &str)>,
    ) -> Result<Self, ParseError> {
        let main = Arc::new(source(text)?);
        let references = references
            .into_iter()
            .map(|(name, text)| match source(text) {
                Ok(source) => Ok((Arc::from(name), Arc::new(source))),
                Err(cause) => Err(cause.in_reference(name)),
            });
        link::link(&main, &references.collect::<Result<Vec<_>, _>>()?)
    }

    /// Checks the rules of Protobuf that other registries do not, so that only new schemas must
    /// keep them: no name or number is used twice or reserved, and each enum has a value.
    pub fn validate(&self) -> Result<(), ParseError> {
        rules::check(&self.source.definitions)
    }

    /// Returns the full name of the first message, or else of the first enum.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Returns the text that Confluent's registry stores: no comments, and a fixed layout.
    pub fn canonical_text(&self) -> String {
        printer::print(&self.source, None)
    }

    /// Returns the text with full names, sorted fields and options, and maps as `map<..>`.
    pub fn normalized_text(&self) -> String {
        printer::print(&self.source, Some(self))
    }

    /// Returns the `FileDescriptorProto` in Base64.
    pub fn serialized(&self) -> String {
        STANDARD.encode(descriptor::write(self))
    }

    /// Returns what keeps this schema from reading the records of another one.
    pub fn incompatibilities(&self, writer: &Self) -> Vec<Difference> {
        let changes = differences::changes(self, writer).into_iter();
        changes
            .filter_map(differences::Change::into_incompatibility)
            .take(MAX_DIFFERENCES)
            .collect()
    }

    /// Appends a record in Protobuf's standard JSON mapping. `payload` begins with the message
    /// indexes.
    ///
    /// A field that the schema lacks is written under its number.
    pub fn to_json(&self, payload: &[u8], out: &mut String) -> Result<(), Error> {
        let (message, bytes) = self.split_message(payload)?;
        message.to_json(bytes, out)
    }

    /// Appends the message indexes and the message for a value in JSON. The default is the first
    /// message.
    pub fn encode_json(
        &self,
        json: &str,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let (message, indexes) = match message {
            Some(name) => self.message_named(name)?,
            None => (
                self.message_at(&[0])
                    .ok_or_else(|| Error::schema("it has no messages"))?,
                vec![0],
            ),
        };
        let bytes = json::encode(self, message, json)?;
        wire::write_indexes(&indexes, out);
        out.extend(bytes);
        Ok(())
    }

    /// Fails unless the file has a message with this name, with or without its package.
    pub fn check_message(&self, name: &str) -> Result<(), Error> {
        self.message_named(name).map(drop)
    }

    /// Like [`Self::to_json`], for a message that has no indexes in front.
    pub fn message_to_json(&self, name: &str, bytes: &[u8], out: &mut String) -> Result<(), Error> {
        json::print(self, self.message_named(name)?.0, bytes, out)
    }

    /// Like [`Self::encode_json`], without the indexes.
    pub fn message_from_json(&self, name: &str, json: &str) -> Result<Vec<u8>, Error> {
        json::encode(self, self.message_named(name)?.0, json)
    }

    /// Returns the files that a text imports, without those that are built in.
    pub fn imports(text: &str) -> Result<Vec<String>, ParseError> {
        let Source {
            mut imports,
            public_imports,
            ..
        } = source(text)?;
        imports.extend(public_imports);
        imports.retain(|import| built_in_files().iter().all(|(name, _)| **name != **import));
        Ok(imports)
    }

    pub(super) fn message_at(&self, indexes: &[usize]) -> Option<usize> {
        let (first, inner) = indexes.split_first()?;
        let nested = |outer: usize, index: &usize| self.messages[outer].nested.get(*index).copied();
        inner.iter().try_fold(*self.roots.get(*first)?, nested)
    }

    /// Returns the message with this name, with or without its package, and its indexes.
    pub(super) fn message_named(&self, name: &str) -> Result<(usize, Vec<usize>), Error> {
        let find = |local: &str| {
            let mut found = None;
            let mut indexes = Vec::new();
            let mut candidates = &self.roots;
            for part in local.split('.') {
                let index = candidates
                    .iter()
                    .position(|it| self.messages[*it].syntax.name == part)?;
                found = Some(candidates[index]);
                indexes.push(index);
                candidates = &self.messages[candidates[index]].nested;
            }
            Some((found?, indexes))
        };

        let package = self
            .roots
            .first()
            .map_or("", |it| &self.messages[*it].declaration.source.package);
        let full = name.strip_prefix('.').unwrap_or(name);
        let found = full
            .strip_prefix(&qualified(package, ""))
            .and_then(find)
            .or_else(|| find(name));
        found.ok_or_else(|| {
            let names: Vec<&str> = self
                .roots
                .iter()
                .take(20)
                .map(|it| self.messages[*it].full_name())
                .collect();
            Error::schema(format!(
                "it has no message {name}; it has {}",
                names.join(", ")
            ))
        })
    }

    /// Returns the fields of key and value, if the field is a map.
    pub(super) fn map_entry(&self, field: &Field) -> Option<(&Field, &Field)> {
        let Type::Message(entry) = field.type_ else {
            return None;
        };
        match &self.messages[entry] {
            Message {
                is_map_entry: true,
                fields,
                ..
            } if field.is_repeated => Some((&fields[0], &fields[1])),
            _ => None,
        }
    }

    /// Returns the name of a scalar, or the full name of another type.
    pub(super) fn type_name(&self, type_: Type) -> &str {
        match type_ {
            Type::Scalar(scalar) => scalar.name(),
            Type::Enum(index) => &self.enums[index].full_name,
            Type::Message(index) => self.messages[index].full_name(),
        }
    }
}

fn source(text: &str) -> Result<Source, ParseError> {
    crate::parsed::check_size(text)?;
    let source = parser::parse(text).or_else(|text_error| {
        let fields = STANDARD
            .decode(text.trim())
            .ok()
            .filter(|bytes| wire::Input(bytes).fields().is_ok());
        descriptor::read(&fields.ok_or(text_error)?)
    })?;
    if source.is_empty() {
        Err(error(None, "the schema is empty"))
    } else {
        Ok(source)
    }
}

impl Source {
    fn is_empty(&self) -> bool {
        let syntax::Definitions {
            messages,
            enums,
            extends,
        } = &self.definitions;
        let imports = self.imports.len() + self.public_imports.len();
        let statements = imports
            + self.options.len()
            + self.services.len()
            + messages.len()
            + enums.len()
            + extends.len();
        statements == 0 && self.package.is_empty() && !self.is_proto3()
    }

    pub(super) fn is_proto3(&self) -> bool {
        self.syntax == Some(Syntax::Proto3)
    }
}

impl Message {
    pub(super) fn full_name(&self) -> &str {
        &self.declaration.full_name
    }

    pub(super) fn field(&self, number: u32) -> Option<&Field> {
        let found = self
            .by_number
            .binary_search_by_key(&number, |index| self.fields[*index].number);
        found.ok().map(|found| &self.fields[self.by_number[found]])
    }
}

impl Field {
    pub(super) fn name(&self) -> &str {
        &self.syntax.name
    }

    pub(super) fn is_required(&self) -> bool {
        self.syntax.label == Some(Label::Required)
    }
}

impl Enum {
    pub(super) fn name_of(&self, number: i32) -> Option<&str> {
        self.by_number
            .get(&number)
            .map(|index| self.syntax.values[*index].name.as_str())
    }
}

impl Type {
    /// Returns the wire type: 0 for varints, 1 and 5 for 8 and 4 bytes, 2 for what has a length.
    pub(super) fn wire(self) -> u32 {
        match self {
            Self::Scalar(Scalar::Double | Scalar::Fixed64 | Scalar::Sfixed64) => 1,
            Self::Scalar(Scalar::Float | Scalar::Fixed32 | Scalar::Sfixed32) => 5,
            Self::Scalar(Scalar::String | Scalar::Bytes) | Self::Message(_) => 2,
            _ => 0,
        }
    }
}

impl Scalar {
    pub(super) const ALL: [(Self, &'static str); 15] = [
        (Self::Double, "double"),
        (Self::Float, "float"),
        (Self::Int64, "int64"),
        (Self::Uint64, "uint64"),
        (Self::Int32, "int32"),
        (Self::Fixed64, "fixed64"),
        (Self::Fixed32, "fixed32"),
        (Self::Bool, "bool"),
        (Self::String, "string"),
        (Self::Bytes, "bytes"),
        (Self::Uint32, "uint32"),
        (Self::Sfixed32, "sfixed32"),
        (Self::Sfixed64, "sfixed64"),
        (Self::Sint32, "sint32"),
        (Self::Sint64, "sint64"),
    ];

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find(|(_, known)| *known == name)
            .map(|(scalar, _)| *scalar)
    }

    pub(super) fn name(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(known, _)| *known == self)
            .map_or("", |(_, name)| name)
    }
}
