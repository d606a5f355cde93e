//! The syntax tree of a path.
use crate::{Json, Result};
use schema::data::Decimal;
use std::{cmp::Ordering, ops::RangeInclusive};

/// The level `last` of `.**`.
pub(super) const LAST_LEVEL: usize = usize::MAX;

pub(super) type Arithmetic = fn(&Decimal, &Decimal) -> Result<Decimal>;
pub(super) type Comparison = fn(Ordering) -> bool;

pub(super) struct Path {
    pub is_lax: bool,
    pub root: Node,
}

/// An expression that yields items.
pub(super) enum Node {
    /// `$`.
    Document,
    /// `@`.
    Current,
    /// `last`.
    LastIndex,
    Variable(String),
    Literal(Json),
    Access(Box<Node>, Vec<Accessor>),
    Sign {
        is_minus: bool,
        operand: Box<Node>,
    },
    Arithmetic(Arithmetic, Box<[Node; 2]>),
    Predicate(Box<Predicate>),
}

/// A step from one item to others.
pub(super) enum Accessor {
    /// `.name`.
    Member(String),
    /// `.*`.
    AllMembers,
    /// `[1, 3 to last]`.
    Elements(Vec<(Node, Option<Node>)>),
    /// `[*]`.
    AllElements,
    /// `.**{1 to 2}`.
    Descendants(RangeInclusive<usize>),
    /// `? (...)`.
    Filter(Predicate),
    Type,
    Size,
    Double,
    /// `.abs()`, `.floor()` or `.ceiling()`.
    Numeric(fn(&Decimal) -> Result<Decimal>),
}

/// An expression that is true, false or unknown.
pub(super) enum Predicate {
    And(Vec<Predicate>),
    Or(Vec<Predicate>),
    Not(Box<Predicate>),
    IsUnknown(Box<Predicate>),
    Exists(Node),
    Compare(Comparison, [Node; 2]),
    StartsWith([Node; 2]),
    /// The flags are those of `regexp_like`.
    LikeRegex {
        text: Node,
        pattern: String,
        flags: String,
    },
}
