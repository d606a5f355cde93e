//! How a document lies in memory: one buffer of text, and a tape with a node for each value.
//!
//! The members of a container are neighbours on the tape, and come before the container. So the
//! whole document is the last node, an element is found by its index, and a key by binary search.
//!
//! ```text
//! {"b": [1.5, "x"], "a": true}
//!
//! text   b1.5xa
//! tape   0: number 1.5   1: string x   2: a = true   3: b = array of 0..2   4: object of 2..4
//! ```
//!
//! Invariants: the keys of an object are unique, and in the order of [`key_order`]. A string has no
//! escapes, and a number has the digits that `numeric` prints.
use crate::data::numeric;
use schema::{
    data::Decimal,
    json::{Output, Writer},
};
use std::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    ops::Range,
};

/// What a value counts against a limit of memory, beside its text. It covers the node, and for a
/// whole document its allocations.
const VALUE_BYTES: usize = 48;
/// The same for a key.
const KEY_BYTES: usize = 24;
/// A number counts at least as much as the `numeric` that it becomes.
const MIN_NUMBER_BYTES: usize = 16;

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

/// The type of a JSON value, with the content of a scalar.
#[derive(Clone, Copy, Debug)]
pub enum JsonView<'a> {
    /// JSON's null, which is not SQL's NULL.
    Null,
    /// A string.
    String(&'a str),
    /// A number.
    Number(JsonNumber<'a>),
    /// True or false.
    Bool(bool),
    /// An array.
    Array,
    /// An object or a struct.
    Object,
}

/// A number in a document. It stays text until somebody computes with it.
#[derive(Clone, Copy, Debug)]
pub struct JsonNumber<'a>(&'a str);

impl<'a> JsonNumber<'a> {
    /// Returns its text, which has no exponent.
    pub fn digits(self) -> &'a str {
        self.0
    }

    /// Returns its exact value.
    pub fn decimal(self) -> Decimal {
        self.0.parse().expect("a tape has only valid numbers")
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Tag {
    Null,
    False,
    True,
    String,
    Number,
    Array,
    Object,
    Struct,
}

/// A range of the text or of the tape.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Span {
    start: u32,
    end: u32,
}

impl Span {
    /// Panics above 4 GiB. No record or value of SQL is that long.
    #[inline]
    pub(super) fn new(start: usize, end: usize) -> Self {
        let narrow = |offset| u32::try_from(offset).expect("a document is shorter than 4 GiB");
        Self {
            start: narrow(start),
            end: narrow(end),
        }
    }

    #[inline]
    pub(super) fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub tag: Tag,
    /// Empty unless it is a member of an object.
    pub key: Span,
    /// The text of a string or a number, or the nodes of a container's members.
    pub content: Span,
}

pub(super) struct Tape {
    pub text: Box<str>,
    pub nodes: Box<[Node]>,
}

/// Shorter keys come first, and those of one length are in the order of their bytes.
#[inline]
pub(super) fn key_order(left: &[u8], right: &[u8]) -> Ordering {
    (left.len(), left).cmp(&(right.len(), right))
}

/// A borrowed value on a tape. Walking a document with it changes no reference count.
#[derive(Clone, Copy)]
pub(crate) struct Part<'a> {
    pub(super) tape: &'a Tape,
    pub(super) index: usize,
}

impl<'a> Part<'a> {
    #[inline]
    pub(super) fn tag(self) -> Tag {
        self.node().tag
    }

    #[inline]
    pub(crate) fn view(self) -> JsonView<'a> {
        match self.tag() {
            Tag::Null => JsonView::Null,
            Tag::False => JsonView::Bool(false),
            Tag::True => JsonView::Bool(true),
            Tag::String => JsonView::String(self.text()),
            Tag::Number => JsonView::Number(JsonNumber(self.text())),
            Tag::Array => JsonView::Array,
            Tag::Object | Tag::Struct => JsonView::Object,
        }
    }

    #[inline]
    pub(crate) fn kind(self) -> JsonKind {
        match self.tag() {
            Tag::Null => JsonKind::Null,
            Tag::False | Tag::True => JsonKind::Boolean,
            Tag::String => JsonKind::String,
            Tag::Number => JsonKind::Number,
            Tag::Array => JsonKind::Array,
            Tag::Object | Tag::Struct => JsonKind::Object,
        }
    }

    pub(crate) fn is_struct(self) -> bool {
        self.tag() == Tag::Struct
    }

    /// Returns its key in the object around it.
    #[inline]
    pub(crate) fn key(self) -> &'a str {
        &self.tape.text[self.node().key.range()]
    }

    /// Returns the members of an array or an object, and none for a scalar.
    #[inline]
    pub(crate) fn members(self) -> impl ExactSizeIterator<Item = Self> {
        self.member_indexes().map(move |index| self.at(index))
    }

    #[inline]
    pub(super) fn member_indexes(self) -> Range<usize> {
        match self.tag() {
            Tag::Array | Tag::Object | Tag::Struct => self.node().content.range(),
            Tag::Null | Tag::False | Tag::True | Tag::String | Tag::Number => 0..0,
        }
    }

    /// Returns the member of an object that has exactly this key.
    pub(super) fn find(self, key: &str) -> Option<Self> {
        if self.kind() != JsonKind::Object {
            return None;
        }

        let indexes = self.member_indexes();
        let text = self.tape.text.as_bytes();
        let position = self.tape.nodes[indexes.clone()]
            .binary_search_by(|node| key_order(&text[node.key.range()], key.as_bytes()))
            .ok()?;
        Some(self.at(indexes.start + position))
    }

    /// Orders by type, then by the number of members, and then member by member.
    pub(super) fn compare(self, other: Self) -> Ordering {
        let shape = |part: Self| (part.kind() as u8, part.members().len());
        let compare_members = |(left, right): (Self, Self)| {
            let by_key = left.key().cmp(right.key());
            by_key.then_with(|| left.compare(right))
        };

        match (self.view(), other.view()) {
            (JsonView::String(left), JsonView::String(right)) => left.cmp(right),
            (JsonView::Number(left), JsonView::Number(right)) => {
                left.decimal().compare(&right.decimal())
            }
            (JsonView::Bool(left), JsonView::Bool(right)) => left.cmp(&right),
            _ => shape(self).cmp(&shape(other)).then_with(|| {
                self.members()
                    .zip(other.members())
                    .map(compare_members)
                    .find(|order| order.is_ne())
                    .unwrap_or(Ordering::Equal)
            }),
        }
    }

    pub(crate) fn hash_into(self, mut state: &mut dyn Hasher) {
        match self.view() {
            JsonView::Null => state.write_u8(2),
            JsonView::Bool(truth) => state.write_u8(truth.into()),
            JsonView::String(text) => state.write(text.as_bytes()),
            JsonView::Number(number) => numeric::trim(&number.decimal()).hash(&mut state),
            JsonView::Array => self.members().for_each(|item| item.hash_into(state)),
            JsonView::Object => {
                for member in self.members() {
                    state.write(member.key().as_bytes());
                    member.hash_into(state);
                }
            }
        }
    }

    pub(super) fn heap_bytes(self) -> usize {
        let text_bytes = self.node().content.range().len();
        let entry_bytes = |member: Self| KEY_BYTES + member.key().len() + member.heap_bytes();
        VALUE_BYTES
            + match self.tag() {
                Tag::Null | Tag::False | Tag::True => 0,
                Tag::String => text_bytes,
                Tag::Number => text_bytes.max(MIN_NUMBER_BYTES),
                Tag::Array => self.members().map(Self::heap_bytes).sum(),
                Tag::Object | Tag::Struct => self.members().map(entry_bytes).sum(),
            }
    }

    /// Appends it as JSON, with these texts between members and after keys.
    pub(super) fn write<O: Output>(self, out: &mut Writer<'_, O>, comma: &str, colon: &str) {
        match self.view() {
            JsonView::Null => out.raw("null"),
            JsonView::Bool(truth) => out.raw(if truth { "true" } else { "false" }),
            JsonView::String(text) => out.string(text),
            JsonView::Number(number) => out.raw(number.digits()),
            JsonView::Array => {
                out.raw("[");
                for (position, item) in self.members().enumerate() {
                    out.raw(if position > 0 { comma } else { "" });
                    item.write(out, comma, colon);
                }
                out.raw("]");
            }
            JsonView::Object => {
                out.raw("{");
                for (position, member) in self.members().enumerate() {
                    out.raw(if position > 0 { comma } else { "" });
                    out.string(member.key());
                    out.raw(colon);
                    member.write(out, comma, colon);
                }
                out.raw("}");
            }
        }
    }

    #[inline]
    pub(super) fn at(self, index: usize) -> Self {
        Self { index, ..self }
    }

    /// Returns the content of a string or a number.
    #[inline]
    pub(super) fn text(self) -> &'a str {
        &self.tape.text[self.node().content.range()]
    }

    #[inline]
    fn node(self) -> &'a Node {
        &self.tape.nodes[self.index]
    }
}

/// Shows all that a function can observe, and nothing of the tape around it.
impl fmt::Debug for Part<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.view() {
            JsonView::Array => formatter.debug_list().entries(self.members()).finish(),
            JsonView::Object => {
                formatter.write_str(if self.is_struct() { "struct " } else { "" })?;
                let entries = self.members().map(|member| (member.key(), member));
                formatter.debug_map().entries(entries).finish()
            }
            scalar => scalar.fmt(formatter),
        }
    }
}
