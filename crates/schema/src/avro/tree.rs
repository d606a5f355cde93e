//! An Avro schema with all that its text says. Types refer to each other by index, so they may
//! contain themselves.
//!
//! Its results are those of Avro's Java library, which Confluent's registry and serializers call.
//! The tests compare them with answers that were recorded from it.

mod compatibility;
mod from_json;
mod parse;
mod print;
mod rescaling;
mod resolution;
#[cfg(test)]
mod tests;
mod times;
mod to_json;

pub(crate) use resolution::Resolver;

use crate::{
    ParseError,
    document::{Json, Members},
};
use std::ops::Index;

/// Maximum number of types inside each other, counting each named type where it is first used.
const MAX_DEPTH: usize = 256;
/// Maximum number of values inside each other. Only a type that contains itself can reach it.
const MAX_VALUE_DEPTH: usize = 500;

#[derive(Debug)]
pub(crate) struct Tree {
    nodes: Vec<Node>,
    pub(super) root: NodeId,
    /// The outermost types of the referenced schemas. The stored text has only their names.
    referenced: Vec<NodeId>,
    /// The first thing that a new schema may not have, although records can be read with it.
    flaw: Option<ParseError>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NodeId(usize);

/// A type. Each named type is one node, however often it is used.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: Kind,
    /// Records, enums and fixed types have one.
    pub(super) name: Option<Box<Name>>,
    /// What the specification does not reserve, such as `logicalType` and `connect.name`.
    pub(super) properties: Members,
}

#[derive(Debug)]
pub(super) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum {
        symbols: Vec<Box<str>>,
        default: Option<usize>,
    },
    Array(NodeId),
    Map(NodeId),
    Union(Vec<NodeId>),
    Record {
        fields: Vec<Field>,
        is_error: bool,
    },
}

#[derive(Debug, Default)]
pub(super) struct Name {
    pub(super) full: String,
    pub(super) doc: Option<Box<str>>,
    /// Full names.
    aliases: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: Box<str>,
    pub(super) type_: NodeId,
    pub(super) doc: Option<Box<str>>,
    pub(super) default: Option<Json>,
    /// `None` stands for `ascending`.
    order: Option<&'static str>,
    pub(super) aliases: Vec<String>,
    pub(super) properties: Members,
}

/// How bytes stand in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BytesAs {
    /// A character for each byte, as the specification says.
    Latin1,
    Base64,
}

impl Tree {
    /// Fails if Confluent's registry would refuse this as a new schema.
    pub(crate) fn validate(&self) -> Result<(), ParseError> {
        self.flaw.clone().map_or(Ok(()), Err)
    }

    /// Returns the full name if this is a record.
    pub(crate) fn name(&self) -> Option<&str> {
        let root = &self[self.root];
        matches!(root.kind, Kind::Record { .. }).then(|| root.full_name())
    }

    /// Whether the whole schema is of the type `bytes`. Confluent's serializers write such a value
    /// without a length.
    pub(super) fn is_bare_bytes(&self) -> bool {
        matches!(self[self.root].kind, Kind::Bytes)
    }

    /// Returns the only branch of a union that is not null.
    fn only_value(&self, branches: &[NodeId]) -> Option<NodeId> {
        let mut values = branches
            .iter()
            .filter(|branch| !matches!(self[**branch].kind, Kind::Null));
        values.next().copied().filter(|_| values.next().is_none())
    }
}

impl Index<NodeId> for Tree {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        &self.nodes[id.0]
    }
}

impl Node {
    /// Returns the name with its namespace, or the keyword of a type that has no name.
    pub(super) fn full_name(&self) -> &str {
        self.name
            .as_ref()
            .map_or(self.kind.keyword(), |name| &name.full)
    }

    pub(super) fn short_name(&self) -> &str {
        split_name(self.full_name()).1
    }

    /// Whether this type, as a reader, has the name of the writer's: without the namespace, or by
    /// an alias.
    fn reads_name_of(&self, writer: &Self) -> bool {
        // Java writes an alias without a namespace with a dot in front if its type has one, so that
        // it never matches.
        let can_match = || writer.full_name().contains('.') || !self.full_name().contains('.');
        let is_alias = |name: &Name| name.aliases.iter().any(|alias| alias == writer.full_name());
        self.short_name() == writer.short_name()
            || (self.name.as_deref().is_some_and(is_alias) && can_match())
    }

    /// Returns the precision and the scale if this is a valid decimal.
    fn decimal(&self) -> Option<(i32, i32)> {
        if self.properties.text("logicalType") != Some("decimal") {
            return None;
        }
        let precision: i32 = self.properties.get("precision")?.as_number()?;
        let scale = self
            .properties
            .get("scale")
            .map_or(Some(0), Json::as_number)?;
        let fits = match self.kind {
            Kind::Bytes => true,
            #[expect(clippy::cast_precision_loss, reason = "a size has 31 bits")]
            Kind::Fixed(size) => {
                f64::from(precision) <= std::f64::consts::LOG10_2 * (8.0 * size as f64 - 1.0)
            }
            _ => false,
        };
        (fits && precision > 0 && (0..=precision).contains(&scale)).then_some((precision, scale))
    }
}

impl Kind {
    pub(super) fn keyword(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Fixed(_) => "fixed",
            Self::Enum { .. } => "enum",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record { .. } => "record",
        }
    }

    fn primitive(keyword: &str) -> Option<Self> {
        Some(match keyword {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "int" => Self::Int,
            "long" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "bytes" => Self::Bytes,
            "string" => Self::String,
            _ => return None,
        })
    }

    /// Whether this type reads the values of another primitive type.
    fn promotes(&self, writer: &Self) -> bool {
        matches!(
            (self, writer),
            (Self::Long, Self::Int)
                | (Self::Float, Self::Int | Self::Long)
                | (Self::Double, Self::Int | Self::Long | Self::Float)
                | (Self::Bytes, Self::String)
                | (Self::String, Self::Bytes)
        )
    }
}

/// Splits a full name into its namespace, which may be empty, and its short name.
fn split_name(full: &str) -> (&str, &str) {
    full.rsplit_once('.').unwrap_or(("", full))
}
