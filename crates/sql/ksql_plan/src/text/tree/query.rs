//! The clauses of SELECT.
use super::{Expression, Location, format};
use std::fmt;

/// A SELECT with its clauses.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    /// The projection, and behind it the keys that [`Query::order_by`] returns.
    pub select: Vec<SelectItem>,
    /// The first source.
    pub from: Relation,
    /// The joins, from left to right.
    pub joins: Vec<Join>,
    /// The WINDOW clause.
    pub window: Option<Window>,
    /// The WHERE clause.
    pub filter: Option<Expression>,
    /// The GROUP BY clause.
    pub group_by: Option<Vec<Expression>>,
    /// The PARTITION BY clause.
    pub partition_by: Option<Vec<Expression>>,
    /// The HAVING clause.
    pub having: Option<Expression>,
    /// The EMIT clause; `None` for a pull query.
    pub emit: Option<Emit>,
    /// The maximum number of rows.
    pub limit: Option<i32>,
    /// The position in the text, for error messages.
    pub at: Location,
}

/// When a query emits results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Emit {
    /// At every change.
    Changes,
    /// Once for each window, when it closes.
    Final,
}

/// One item of a projection.
#[derive(Clone, Debug, PartialEq)]
pub enum SelectItem {
    /// `expression AS alias`
    Expression {
        /// Computes the column.
        value: Expression,
        /// The name of the column, if the statement gives one.
        alias: Option<String>,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// `*` or `source.*`
    All {
        /// The name or alias before `.*`.
        source: Option<String>,
        /// The position in the text, for error messages.
        at: Location,
    },
    /// `struct->*`
    AllFields {
        /// The expression before the operator.
        base: Expression,
        /// The position in the text, for error messages.
        at: Location,
    },
}

/// A source by name, or a [subquery](Relation::subquery). The alias is the name itself if none was
/// given.
#[derive(Clone, Debug, PartialEq)]
pub struct Relation {
    /// The name of the stream or table.
    pub name: String,
    /// The name that qualifies its columns.
    pub alias: String,
    /// The position in the text, for error messages.
    pub at: Location,
}

/// Which rows without a match a join keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JoinKind {
    /// None.
    Inner,
    /// Those of the left side.
    Left,
    /// Those of the right side.
    Right,
    /// Those of both sides.
    Full,
}

/// A JOIN clause.
#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    /// Which rows without a match are kept.
    pub kind: JoinKind,
    /// The source that is joined.
    pub right: Relation,
    /// The window of a stream-stream join.
    pub within: Option<Within>,
    /// The join condition.
    pub on: Expression,
    /// The position in the text, for error messages.
    pub at: Location,
}

/// The WITHIN clause of a stream-stream join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Within {
    /// How much earlier than a left row a matching right row may be.
    pub before: Span,
    /// How much later than a left row a matching right row may be.
    pub after: Span,
    /// The grace period for out-of-order rows.
    pub grace: Option<Span>,
}

/// A WINDOW clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Window {
    /// The type and size of the windows.
    pub shape: WindowShape,
    /// How long old windows are kept.
    pub retention: Option<Span>,
    /// The grace period for out-of-order rows.
    pub grace: Option<Span>,
}

/// The type and size of a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WindowShape {
    /// Windows of a fixed size that do not overlap.
    Tumbling {
        /// The length of each window.
        size: Span,
    },
    /// Windows of a fixed size that overlap.
    Hopping {
        /// The length of each window.
        size: Span,
        /// The time between the starts of two windows.
        advance: Span,
    },
    /// Windows that end after a gap without records.
    Session {
        /// The inactivity that ends a session.
        gap: Span,
    },
}

/// A length of time as it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Span {
    /// The number of units.
    pub count: i64,
    /// The unit of time.
    pub unit: TimeUnit,
}

impl Span {
    /// Returns the duration in milliseconds. It saturates.
    pub fn milliseconds(self) -> i64 {
        self.count.saturating_mul(self.unit.milliseconds())
    }
}

/// A unit of time in a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TimeUnit {
    /// 24 hours.
    Days,
    /// 60 minutes.
    Hours,
    /// 60 seconds.
    Minutes,
    /// 1,000 milliseconds.
    Seconds,
    /// The resolution of timestamps.
    Milliseconds,
}

impl TimeUnit {
    /// Returns the keyword, in the plural.
    pub fn name(self) -> &'static str {
        match self {
            Self::Days => "DAYS",
            Self::Hours => "HOURS",
            Self::Minutes => "MINUTES",
            Self::Seconds => "SECONDS",
            Self::Milliseconds => "MILLISECONDS",
        }
    }

    /// Returns the length of one unit in milliseconds.
    pub fn milliseconds(self) -> i64 {
        match self {
            Self::Days => 86_400_000,
            Self::Hours => 3_600_000,
            Self::Minutes => 60_000,
            Self::Seconds => 1_000,
            Self::Milliseconds => 1,
        }
    }

    /// Reads the unit in singular or plural.
    pub fn named(word: &str) -> Option<Self> {
        let all = [
            Self::Days,
            Self::Hours,
            Self::Minutes,
            Self::Seconds,
            Self::Milliseconds,
        ];
        all.into_iter().find(|unit| {
            let plural = unit.name();
            word.eq_ignore_ascii_case(plural)
                || word.eq_ignore_ascii_case(&plural[..plural.len() - 1])
        })
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format::query(self))
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format::window(self))
    }
}

impl fmt::Display for JoinKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Inner => "INNER",
            Self::Left => "LEFT OUTER",
            Self::Right => "RIGHT OUTER",
            Self::Full => "FULL OUTER",
        })
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.count, self.unit.name())
    }
}
