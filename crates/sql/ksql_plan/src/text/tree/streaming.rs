//! OVER, FOR SYSTEM_TIME AS OF, window table functions and views. [`extensions`](super::extensions)
//! says how the tree keeps them.
use super::{
    Call, Expression, Join, Query, SelectItem, SortKey, Statement,
    extensions::{node, parts},
};
use crate::text::{parser::Parser, quoted_if_needed};
use serde::{Deserialize, Serialize};
use std::fmt;

const OVER: &str = "\0OVER";
const AS_OF: &str = "\0AS OF";
const VIEW: &str = "\0VIEW ";

/// `TUMBLE`, `HOP` and `CUMULATE` are a subquery that selects `*` and a call of this function. Its
/// arguments are the time, the size, the step, the offset, and whether the windows are cumulative.
pub(crate) const WINDOWS_FUNCTION: &str = "WINDOWS OF";

/// `function(...) OVER (...)`
#[derive(Clone)]
pub(crate) struct Over {
    pub function: Call,
    pub window: OverWindow,
}

/// What stands in the brackets behind OVER.
#[derive(Clone)]
pub(crate) struct OverWindow {
    pub partition_by: Vec<Expression>,
    pub order_by: Vec<SortKey>,
    pub frame: Frame,
}

/// The rows that a window function sees. They end with the current row.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Frame {
    /// True for RANGE, which counts milliseconds and includes the rows with equal sort keys. ROWS
    /// counts rows.
    pub is_range: bool,
    /// `None` for UNBOUNDED PRECEDING.
    pub preceding: Option<i64>,
}

impl Over {
    pub(crate) fn is(expression: &Expression) -> bool {
        parts(expression, OVER).is_some()
    }

    /// The function is kept as a name and a list, so that nobody takes it for an aggregate of the
    /// query.
    pub(crate) fn into_expression(self) -> Expression {
        use Expression::{Array, Bigint, Boolean, Null, String};
        let Self {
            function,
            window:
                OverWindow {
                    partition_by,
                    order_by,
                    frame,
                },
        } = self;

        let key = |key: SortKey| {
            Array(vec![
                key.value,
                Boolean(key.descending),
                Boolean(key.nulls_first),
            ])
        };

        let arguments = vec![
            String(function.name),
            Array(function.arguments),
            Array(partition_by),
            Array(order_by.into_iter().map(key).collect()),
            Boolean(frame.is_range),
            frame.preceding.map_or(Null, Bigint),
        ];
        Expression::Call(Call {
            name: OVER.to_owned(),
            arguments,
            at: function.at,
        })
    }

    pub(crate) fn of(expression: &Expression) -> Option<Self> {
        use Expression::{Array, Bigint, Boolean, String};
        let (
            Expression::Call(whole),
            [
                String(name),
                Array(arguments),
                Array(partition_by),
                Array(keys),
                Boolean(is_range),
                preceding,
            ],
        ) = (expression, parts(expression, OVER)?)
        else {
            return None;
        };

        let key = |key: &Expression| {
            let Array(key) = key else { return None };
            let [value, Boolean(descending), Boolean(nulls_first)] = &key[..] else {
                return None;
            };
            Some(SortKey {
                value: value.clone(),
                descending: *descending,
                nulls_first: *nulls_first,
            })
        };

        let preceding = if let Bigint(count) = preceding {
            Some(*count)
        } else {
            None
        };
        let window = OverWindow {
            partition_by: partition_by.clone(),
            order_by: keys.iter().filter_map(key).collect(),
            frame: Frame {
                is_range: *is_range,
                preceding,
            },
        };
        Some(Self {
            function: Call {
                name: name.clone(),
                arguments: arguments.clone(),
                at: whole.at,
            },
            window,
        })
    }

    /// Returns `function OVER name`, which stands in the tree until the parser has read the WINDOW
    /// clause.
    pub(crate) fn named(function: Expression, name: String) -> Expression {
        node(OVER, vec![function, Expression::String(name)])
    }

    pub(crate) fn as_named(expression: &Expression) -> Option<(&Call, &str)> {
        let [Expression::Call(function), Expression::String(name)] = parts(expression, OVER)?
        else {
            return None;
        };
        Some((function, name))
    }
}

impl fmt::Display for Over {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OverWindow {
            partition_by,
            order_by,
            frame,
        } = &self.window;
        write!(f, "{} OVER (", Expression::Call(self.function.clone()))?;
        for (index, key) in partition_by.iter().enumerate() {
            write!(f, "{} {key}", if index == 0 { "PARTITION BY" } else { "," })?;
        }
        for (index, key) in order_by.iter().enumerate() {
            write!(f, "{} {key}", if index == 0 { " ORDER BY" } else { "," })?;
        }

        let start = frame
            .preceding
            .map_or("UNBOUNDED".to_owned(), |count| count.to_string());
        write!(
            f,
            " {} {start} PRECEDING)",
            if frame.is_range { "RANGE" } else { "ROWS" }
        )
    }
}

impl fmt::Display for SortKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let direction = if self.descending { "DESC" } else { "ASC" };
        write!(
            f,
            "{} {direction} NULLS {}",
            self.value,
            if self.nulls_first { "FIRST" } else { "LAST" }
        )
    }
}

impl Join {
    pub(crate) fn with_system_time(self, time: Expression) -> Self {
        Self {
            on: node(AS_OF, vec![time, self.on]),
            ..self
        }
    }

    /// Returns the expression behind FOR SYSTEM_TIME AS OF.
    pub fn system_time(&self) -> Option<&Expression> {
        parts(&self.on, AS_OF)?.first()
    }

    /// Returns the expression behind ON. It is TRUE for a source behind a comma.
    pub fn condition(&self) -> &Expression {
        parts(&self.on, AS_OF)
            .and_then(<[_]>::last)
            .unwrap_or(&self.on)
    }
}

impl Query {
    /// Returns the expressions between SELECT and FROM.
    pub(crate) fn selected_values(&self) -> impl Iterator<Item = &Expression> {
        self.select.iter().filter_map(|item| match item {
            SelectItem::Expression { value, .. } | SelectItem::AllFields { base: value, .. } => {
                Some(value)
            }
            SelectItem::All { .. } => None,
        })
    }

    /// Returns the expressions of the clauses behind FROM.
    pub(crate) fn clause_values(&self) -> Vec<&Expression> {
        let mut values: Vec<&Expression> = self.joins.iter().map(|join| &join.on).collect();
        values.extend(self.filter.iter().chain(&self.having));
        values.extend(self.group_by.iter().chain(&self.partition_by).flatten());
        values
    }

    pub(crate) fn has_over(&self) -> bool {
        self.selected_values().any(|value| value.any(&Over::is))
    }
}

/// A statement about views.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ViewStatement {
    /// CREATE VIEW.
    Create {
        /// The name of the view.
        name: String,
        /// What the name stands for.
        query: Box<Query>,
        /// True for OR REPLACE.
        or_replace: bool,
        /// True for IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// DROP VIEW.
    Drop {
        /// The name of the view.
        name: String,
        /// True for IF EXISTS.
        if_exists: bool,
    },
    /// SHOW VIEWS.
    List,
}

impl ViewStatement {
    /// Returns the name of the view that the statement changes.
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Create { name, .. } | Self::Drop { name, .. } => Some(name),
            Self::List => None,
        }
    }
}

impl fmt::Display for ViewStatement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = quoted_if_needed(self.name().unwrap_or_default());
        match self {
            Self::Create {
                query,
                or_replace,
                if_not_exists,
                ..
            } => {
                let replace = if *or_replace { "OR REPLACE " } else { "" };
                let exists = if *if_not_exists { "IF NOT EXISTS " } else { "" };
                write!(f, "CREATE {replace}VIEW {exists}{name} AS {query}")
            }
            Self::Drop { if_exists, .. } => {
                write!(
                    f,
                    "DROP VIEW {}{name}",
                    if *if_exists { "IF EXISTS " } else { "" }
                )
            }
            Self::List => f.write_str("SHOW VIEWS"),
        }
    }
}

impl Statement {
    pub(crate) fn of_view(statement: &ViewStatement) -> Self {
        Self::AlterSystem {
            name: VIEW.to_owned(),
            value: statement.to_string(),
        }
    }

    /// Returns CREATE VIEW, DROP VIEW or SHOW VIEWS.
    pub fn as_view(&self) -> Option<ViewStatement> {
        match self {
            Self::AlterSystem { name, value } if name == VIEW => {
                Parser::for_plan(value).only(Parser::view_statement).ok()?
            }
            _ => None,
        }
    }
}
