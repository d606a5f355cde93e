//! The option `partition_by` of lakes and files, which has the transforms of Iceberg.
use super::target::Input;
use crate::{
    kinds::given::GivenOptions,
    options::{declared::options, invalid, values::Text},
};
use query::{Column, Error, Result, Type};
use serde::{Deserialize, Serialize};
use std::fmt;

options! {
    /// The columns by which the rows are partitioned, as in `'day(at), region'`.
    PARTITION_BY: Text = Text, "partition_by";
}

/// It is empty without the option.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Partitioning(Vec<Term>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Term {
    column: String,
    transform: Transform,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Transform {
    Identity,
    Year,
    Month,
    Day,
    Hour,
    Bucket(i32),
    Truncate(i32),
}

impl Partitioning {
    pub(super) fn read(options: &mut GivenOptions, input: Input<'_>) -> Result<Self> {
        let Some(text) = options.take(&PARTITION_BY)? else {
            return Ok(Self::default());
        };
        if input.is_whole_schema {
            let message = "the option partition_by is not for a sink FROM SCHEMA";
            return Err(invalid(message).with_hint("Give that table a sink of its own."));
        }
        Self::parse(&text)
    }

    fn parse(text: &str) -> Result<Self> {
        let mut is_inside = false;
        let parts = text.split(|character: char| {
            is_inside = character == '(' || (is_inside && character != ')');
            character == ',' && !is_inside
        });

        let mut terms = Vec::<Term>::new();
        for part in parts.map(str::trim) {
            let term = Term::parse(part).ok_or_else(|| unreadable(part))?;
            if let Some(earlier) = terms.iter().find(|it| it.overlaps(&term)) {
                let message = format!("partition_by has both {earlier} and {term}");
                return Err(invalid(message).with_hint("Keep only the finer one."));
            }
            terms.push(term);
        }
        Ok(Self(terms))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns its terms as the connectors read them.
    pub(super) fn setting(&self) -> Option<String> {
        let terms = Vec::from_iter(self.0.iter().map(Term::to_string));
        (!terms.is_empty()).then(|| terms.join(","))
    }

    /// Only a lake's catalog can tell readers which bucket or range has a value.
    pub(super) fn check_for_folders(&self) -> Result<()> {
        let needs_catalog =
            |it: &&Term| matches!(it.transform, Transform::Bucket(_) | Transform::Truncate(_));
        match self.0.iter().find(needs_catalog) {
            Some(term) => Err(invalid(format!("only Iceberg can partition by {term}"))
                .with_hint("Compute the value in the query, and partition by that column.")),
            None => Ok(()),
        }
    }

    pub(super) fn check_columns(&self, columns: &[Column]) -> Result<()> {
        for term in &self.0 {
            let name = &term.column;
            let Some(column) = columns.iter().find(|it| it.name == *name) else {
                let message = format!("partition_by names {name}, which the sink does not have");
                return Err(invalid(message).with_hint("Select that column, or name another."));
            };
            if !term.transform.applies_to(column.kind) {
                let kind = column.kind.name();
                let message = format!("cannot partition by {term}, because {name} is {kind}");
                return Err(invalid(message).with_hint("Cast the column in the query."));
            }
        }
        Ok(())
    }
}

impl Term {
    /// Spark writes `days(at)` and `bucket(16, id)`, and Trino `day(at)` and `bucket(id, 16)`.
    fn parse(text: &str) -> Option<Self> {
        let Some((function, rest)) = text.split_once('(') else {
            return Self::new(text, Transform::Identity);
        };
        let function = function.trim().to_ascii_lowercase();
        let arguments = Vec::from_iter(rest.strip_suffix(')')?.split(',').map(str::trim));

        match (function.as_str(), arguments.as_slice()) {
            ("identity", [column]) => Self::new(column, Transform::Identity),
            ("year" | "years", [column]) => Self::new(column, Transform::Year),
            ("month" | "months", [column]) => Self::new(column, Transform::Month),
            ("day" | "days" | "date", [column]) => Self::new(column, Transform::Day),
            ("hour" | "hours" | "date_hour", [column]) => Self::new(column, Transform::Hour),
            ("bucket", [first, second]) => Self::with_width(first, second, Transform::Bucket),
            ("truncate", [first, second]) => Self::with_width(first, second, Transform::Truncate),
            _ => None,
        }
    }

    fn with_width(first: &str, second: &str, transform: fn(i32) -> Transform) -> Option<Self> {
        let width = |text: &str| text.parse::<i32>().ok().filter(|it| *it > 0);
        match width(first) {
            Some(width) => Self::new(second, transform(width)),
            None => Self::new(first, transform(width(second)?)),
        }
    }

    /// As in a query, a name keeps its capitals only in double quotes.
    fn new(name: &str, transform: Transform) -> Option<Self> {
        let quoted = name.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        let column = quoted.map_or_else(|| name.to_ascii_lowercase(), str::to_owned);
        let is_plain = !column.is_empty() && !column.contains(['(', ')', ',', '.', '"', '=']);
        is_plain.then_some(Self { column, transform })
    }

    /// Whether Iceberg refuses the two in one table.
    fn overlaps(&self, other: &Self) -> bool {
        let are_times = self.transform.is_of_time() && other.transform.is_of_time();
        let are_alike =
            std::mem::discriminant(&self.transform) == std::mem::discriminant(&other.transform);
        self.column == other.column && (are_times || are_alike)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let column = &self.column;
        match self.transform {
            Transform::Identity => f.write_str(column),
            Transform::Year => write!(f, "year({column})"),
            Transform::Month => write!(f, "month({column})"),
            Transform::Day => write!(f, "day({column})"),
            Transform::Hour => write!(f, "hour({column})"),
            Transform::Bucket(count) => write!(f, "bucket({column}, {count})"),
            Transform::Truncate(width) => write!(f, "truncate({column}, {width})"),
        }
    }
}

impl Transform {
    fn is_of_time(self) -> bool {
        matches!(self, Self::Year | Self::Month | Self::Day | Self::Hour)
    }

    fn applies_to(self, kind: Type) -> bool {
        let is_timestamp = matches!(kind, Type::Timestamp | Type::TimestampTz);
        let has_date = is_timestamp || kind == Type::Date;
        let has_ranges = kind.is_integer() || kind.is_string() || kind == Type::Numeric;

        match self {
            Self::Identity => has_ranges || has_date || matches!(kind, Type::Bool | Type::Uuid),
            Self::Year | Self::Month | Self::Day => has_date,
            Self::Hour => is_timestamp,
            Self::Bucket(_) => has_ranges || has_date || matches!(kind, Type::Bytea | Type::Uuid),
            Self::Truncate(_) => has_ranges || kind == Type::Bytea,
        }
    }
}

fn unreadable(term: &str) -> Error {
    invalid(format!("partition_by cannot have the term '{term}'")).with_hint(
        "Give a column, or year(c), month(c), day(c), hour(c), bucket(16, c) or truncate(4, c).",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_takes_the_spellings_of_spark_and_trino() {
        for (written, expected) in [
            ("day(at)", Some("day(at)")),
            (" DAYS( At ) , \"Region\"", Some("day(at),Region")),
            ("bucket(16, id)", Some("bucket(id, 16)")),
            ("truncate(id, 4), id", Some("truncate(id, 4),id")),
            ("bucket(0, id)", None),
            ("week(at)", None),
            ("day(at), hour(at)", None),
            ("day(at", None),
            ("", None),
        ] {
            let found = Partitioning::parse(written).ok();
            let setting = found.and_then(|it| it.setting());
            assert_eq!(setting.as_deref(), expected, "{written}");
        }
    }
}
