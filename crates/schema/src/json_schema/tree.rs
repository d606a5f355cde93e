//! A JSON Schema of the drafts 4 to 2020-12. Schemas refer to each other by index, so they may
//! contain themselves.
//!
//! Each node has one kind. An object with keywords of several kinds, such as `type` and `enum`,
//! becomes an `allOf` of one node for each. Confluent's registry sees schemas so, and its verdicts
//! and paths depend on it.
//!
//! Not here: fetching a `$ref`. A schema can use only itself, its references and the meta-schemas,
//! which allow anything.

mod compatibility;
mod explanation;
mod locations;
mod matching;
mod parse;
mod structures;
#[cfg(test)]
mod tests;
mod validation;

use crate::{
    ParseError,
    data::Decimal,
    document::{Json, Layout, Members, Numbers},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Index,
    sync::OnceLock,
};

#[derive(Debug)]
pub(crate) struct Tree {
    document: Json,
    nodes: Vec<Node>,
    pub(super) root: NodeId,
    /// The first thing that a new schema may not have, although records can be read with it.
    flaw: Option<ParseError>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NodeId(usize);

#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: Kind,
    /// The id, `title`, `description`, `default` and `connect.*`. Only the node of a whole object
    /// has them.
    annotations: Members,
    /// The node of the whole object from which this one comes.
    owner: NodeId,
    /// Whether it comes from a list of types.
    pub(super) is_part_of_type: bool,
}

#[derive(Debug)]
pub(super) enum Kind {
    Any,
    Never,
    Null,
    Boolean,
    Number(Box<Number>),
    String(Box<Text>),
    Array(Box<Array>),
    Object(Box<Object>),
    Enum(Vec<Json>),
    Const(Json),
    Combination(Combination),
    Not(NodeId),
    /// `if`, `then` and `else`.
    Conditional([Option<NodeId>; 3]),
    /// The target is never a reference itself.
    Reference(NodeId),
}

#[derive(Debug, Default)]
pub(super) struct Number {
    /// Without a `type`, the keywords apply to values of their type and allow all others. So in the
    /// next three.
    has_type: bool,
    pub(super) is_integer: bool,
    minimum: Option<Decimal>,
    maximum: Option<Decimal>,
    exclusive_minimum: Option<Decimal>,
    exclusive_maximum: Option<Decimal>,
    multiple_of: Option<Decimal>,
}

#[derive(Debug, Default)]
pub(super) struct Text {
    has_type: bool,
    length: Bounds,
    pattern: Option<Pattern>,
}

#[derive(Debug, Default)]
pub(super) struct Array {
    has_type: bool,
    length: Bounds,
    is_unique: bool,
    /// The schema of all items.
    pub(super) items: Option<NodeId>,
    /// The schemas of the first items, and what may follow them.
    prefix: Vec<NodeId>,
    /// Whether `additional` applies to values. Compatibility looks at it in any case.
    limits_rest: bool,
    additional: Additional,
    unevaluated: Option<NodeId>,
    contains: Option<NodeId>,
    contained: Bounds,
}

#[derive(Debug, Default)]
pub(super) struct Object {
    has_type: bool,
    length: Bounds,
    pub(super) properties: Vec<(Box<str>, NodeId)>,
    /// The positions of the properties in the order of their names.
    by_name: Vec<usize>,
    pub(super) required: BTreeSet<Box<str>>,
    patterns: Vec<(Pattern, NodeId)>,
    pub(super) additional: Additional,
    unevaluated: Option<NodeId>,
    names: Option<NodeId>,
    dependent_required: BTreeMap<Box<str>, BTreeSet<Box<str>>>,
    dependent_schemas: BTreeMap<Box<str>, NodeId>,
}

#[derive(Debug)]
pub(super) struct Combination {
    pub(super) criterion: Criterion,
    pub(super) parts: Vec<NodeId>,
    /// The parts without those that repeat an earlier one.
    distinct: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Criterion {
    All,
    Any,
    One,
}

/// What is allowed beside the properties or items that have a schema of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Additional {
    #[default]
    Absent,
    Allowed,
    Forbidden,
    Schema(NodeId),
}

#[derive(Clone, Copy, Debug, Default)]
struct Bounds {
    min: Option<i64>,
    max: Option<i64>,
}

/// A regular expression, which is compiled when it is first used.
#[derive(Debug)]
struct Pattern {
    text: Box<str>,
    compiled: OnceLock<Option<java::regex::Pattern>>,
}

impl Tree {
    /// Fails if Confluent's registry would refuse this as a new schema.
    pub(crate) fn validate(&self) -> Result<(), ParseError> {
        self.flaw.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn name(&self) -> Option<&str> {
        self.document.get("title")?.as_str()
    }

    pub(crate) fn canonical_text(&self) -> String {
        self.document.to_compact_text()
    }

    pub(crate) fn normalized_text(&self) -> String {
        self.document.to_text(Layout {
            sorted: true,
            numbers: Numbers::Decimals,
        })
    }

    pub(crate) fn rounded_text(&self) -> String {
        self.document.to_text(Layout {
            sorted: true,
            numbers: Numbers::Doubles,
        })
    }

    /// Whether a node stands for only some keywords of its object.
    pub(super) fn is_part(&self, id: NodeId) -> bool {
        self[id].owner != id
    }

    /// Follows a reference.
    pub(super) fn target(&self, id: NodeId) -> NodeId {
        if let Kind::Reference(target) = self[id].kind {
            target
        } else {
            id
        }
    }

    /// Returns the annotations of the object from which a node comes.
    pub(super) fn annotations(&self, id: NodeId) -> &Members {
        &self[self[id].owner].annotations
    }
}

impl Index<NodeId> for Tree {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        &self.nodes[id.0]
    }
}

impl Kind {
    /// Returns the `type` that all values must have.
    pub(super) fn required_type(&self) -> Option<&'static str> {
        let has_type = match self {
            Self::Null | Self::Boolean => true,
            Self::Number(number) => number.has_type,
            Self::String(text) => text.has_type,
            Self::Array(array) => array.has_type,
            Self::Object(object) => object.has_type,
            _ => false,
        };
        has_type.then(|| self.keyword())
    }

    fn keyword(&self) -> &'static str {
        match self {
            Self::Any => "any value",
            Self::Never => "no value",
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Number(number) if number.is_integer => "integer",
            Self::Number(_) => "number",
            Self::String(_) => "string",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
            Self::Enum(_) => "enum",
            Self::Const(_) => "const",
            Self::Combination(combination) => combination.criterion.keyword(),
            Self::Not(_) => "not",
            Self::Conditional(_) => "if",
            Self::Reference(_) => "$ref",
        }
    }
}

impl Object {
    pub(super) fn property(&self, name: &str) -> Option<NodeId> {
        let found = self
            .by_name
            .binary_search_by(|position| (*self.properties[*position].0).cmp(name));
        found
            .ok()
            .map(|index| self.properties[self.by_name[index]].1)
    }
}

impl Criterion {
    fn keyword(self) -> &'static str {
        match self {
            Self::All => "allOf",
            Self::Any => "anyOf",
            Self::One => "oneOf",
        }
    }
}

impl Additional {
    pub(super) fn schema(self) -> Option<NodeId> {
        if let Self::Schema(id) = self {
            Some(id)
        } else {
            None
        }
    }
}

impl Pattern {
    /// Returns whether the pattern occurs in a text, or `None` if it cannot be compiled or takes
    /// too many steps.
    fn occurs_in(&self, text: &str) -> Option<bool> {
        let compiled = self
            .compiled
            .get_or_init(|| java::regex::Pattern::new(&self.text).ok());
        compiled
            .as_ref()?
            .find(text)
            .ok()
            .map(|found| found.is_some())
    }
}

/// Whether `number` is a whole multiple of `divisor`.
fn is_multiple(number: &Decimal, divisor: &Decimal) -> bool {
    /// A number has at most 1,000 digits, so more factors of ten than this change nothing.
    const MAX_SHIFT: u64 = 4_000;
    let shift = i64::from(divisor.scale()) - i64::from(number.scale());
    let power = num_bigint::BigInt::from(10)
        .pow(u32::try_from(shift.unsigned_abs().min(MAX_SHIFT)).unwrap_or(0));
    let number = number.unscaled().into_owned();
    let divisor = divisor.unscaled().into_owned();
    let (number, divisor) = if shift >= 0 {
        (number * power, divisor)
    } else {
        (number, divisor * power)
    };
    divisor.bits() > 0 && (number % divisor).bits() == 0
}
