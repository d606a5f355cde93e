//! Functions that make one value of many rows.
//!
//! The state of an aggregation is a value with a type, so that stores and changelogs can keep it
//! like a column.
mod collections;
mod distinct;
mod exact;
mod numbers;
mod sketch;
mod user;

use super::{Body, Form, Function, Signature, function};
use crate::{
    eval::RowError,
    text::{Field, SqlType},
};
use collections::{attr, by_order, collect, histogram, top};
pub use distinct::DistinctEntry;
use distinct::count_distinct_exact;
use numbers::{average, correlation, count, deviation, sum};
use schema::data::Value;
use sketch::count_distinct;
use std::{cmp::Ordering, fmt};
pub(crate) use user::of_user;

type Result<T> = std::result::Result<T, RowError>;
type Step = Box<dyn Fn(Value, &[Value], i64) -> Result<Value> + Send + Sync>;
type Merge = Box<dyn Fn(Value, Value) -> Result<Value> + Send + Sync>;
type Finish = Box<dyn Fn(&Value) -> Result<Value> + Send + Sync>;

/// Makes an aggregation for arguments of these types. The constants are the literals behind them.
pub type MakeAggregation = fn(&[SqlType], &[Value]) -> std::result::Result<Aggregation, String>;

/// One call of an aggregate function.
pub struct Aggregation {
    /// The type of the intermediate state.
    pub state: SqlType,
    /// The type of the result.
    pub result: SqlType,
    start: Value,
    add: Step,
    /// Takes a row away again. Without it, the function cannot be used on tables.
    undo: Option<Step>,
    merge: Merge,
    can_merge: bool,
    finish: Finish,
}

impl fmt::Debug for Aggregation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Aggregation")
            .field("state", &self.state)
            .field("result", &self.result)
            .finish_non_exhaustive()
    }
}

impl Aggregation {
    /// Returns COLLECT_LIST, or with `distinct` COLLECT_SET, for values of this type. It keeps the
    /// first `limit` values.
    pub fn collecting(kind: &SqlType, distinct: bool, limit: usize) -> Self {
        collect(kind, distinct, limit)
    }

    /// The state before the first row.
    pub fn start(&self) -> Value {
        self.start.clone()
    }

    /// Adds a row. `sequence` must grow from row to row, as offsets do.
    #[inline]
    pub fn add(&self, state: Value, arguments: &[Value], sequence: i64) -> Result<Value> {
        (self.add)(state, arguments, sequence)
    }

    /// Whether rows can be taken away again, as tables need it.
    pub fn can_undo(&self) -> bool {
        self.undo.is_some()
    }

    /// Takes away a row that was added before.
    pub fn undo(&self, state: Value, arguments: &[Value]) -> Result<Value> {
        match &self.undo {
            Some(undo) => undo(state, arguments, 0),
            None => Err("this function cannot be applied to a table".into()),
        }
    }

    /// Whether two states can become one, as session windows need it.
    pub fn can_merge(&self) -> bool {
        self.can_merge
    }

    /// The state of two groups of rows that have become one.
    pub fn merge(&self, left: Value, right: Value) -> Result<Value> {
        (self.merge)(left, right)
    }

    /// Computes the result from a state.
    pub fn finish(&self, state: &Value) -> Result<Value> {
        (self.finish)(state)
    }
}

const NUMBERS: &str = "INTEGER BIGINT DOUBLE";
const ORDERED: &str = "INTEGER BIGINT DOUBLE DECIMAL STRING BYTES DATE TIME TIMESTAMP";

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("AGGREGATE", name, about, forms);
    let by_offset = |name, about, make: MakeAggregation| {
        let forms = [
            "",
            ", ignore_nulls BOOLEAN",
            ", count INTEGER",
            ", count INTEGER, ignore_nulls BOOLEAN",
        ];
        let form = |more: &&str| {
            let returns = if more.contains("count") {
                "ARRAY<T>"
            } else {
                "T"
            };
            form(&format!("(value T{more}) -> {returns}"), make)
        };
        define(name, about, forms.iter().map(form).collect())
    };
    vec![
        define(
            "ATTR",
            "The value that all rows have in common; NULL if they differ.",
            vec![form("(value T) -> T", attr)],
        ),
        define(
            "AVG",
            "The mean of the values.",
            vec![each(NUMBERS, "(value #) -> DOUBLE", average)],
        ),
        define(
            "COLLECT_LIST",
            "The values as an array, up to `ksql.functions.collect_list.limit`.",
            vec![form("(value T) -> ARRAY<T>", |kinds, _| {
                Ok(collect(&kinds[0], false, usize::MAX))
            })],
        ),
        define(
            "COLLECT_SET",
            "The distinct values as an array, up to `ksql.functions.collect_set.limit`.",
            vec![form("(value T) -> ARRAY<T>", |kinds, _| {
                Ok(collect(&kinds[0], true, usize::MAX))
            })],
        ),
        define(
            "CORRELATION",
            "The Pearson correlation coefficient of two columns, from -1 to 1.",
            vec![each(NUMBERS, "(x #, y #) -> DOUBLE", correlation)],
        ),
        define(
            "COUNT",
            "The number of rows, or of values that are not NULL.",
            vec![form("(value T) -> BIGINT", |kinds, _| {
                Ok(count(kinds.is_empty()))
            })],
        ),
        define(
            "COUNT_DISTINCT",
            "The approximate number of distinct values.",
            vec![form("(value T) -> BIGINT", |kinds, _| {
                Ok(count_distinct(&kinds[0]))
            })],
        ),
        define(
            "COUNT_DISTINCT_EXACT",
            "The exact number of distinct values, also written `COUNT(DISTINCT value)`. It keeps \
             each value.",
            vec![form("(value T) -> BIGINT", count_distinct_exact)],
        ),
        by_offset(
            "EARLIEST_BY_OFFSET",
            "The value with the lowest offset, or the first values.",
            |kinds, constants| by_order(&kinds[0], constants, true),
        ),
        define(
            "HISTOGRAM",
            "A map from each string to its number of occurrences.",
            vec![form("(value STRING) -> MAP<STRING, BIGINT>", |_, _| {
                Ok(histogram())
            })],
        ),
        by_offset(
            "LATEST_BY_OFFSET",
            "The value with the highest offset, or the last values.",
            |kinds, constants| by_order(&kinds[0], constants, false),
        ),
        define(
            "MAX",
            "The largest value.",
            vec![each(ORDERED, "(value #) -> #", |kinds, _| {
                Ok(extreme(&kinds[0], Ordering::Greater))
            })],
        ),
        define(
            "MIN",
            "The smallest value.",
            vec![each(ORDERED, "(value #) -> #", |kinds, _| {
                Ok(extreme(&kinds[0], Ordering::Less))
            })],
        ),
        define(
            "STDDEV_SAMP",
            "The variance of a sample. STDDEV_SAMPLE is its square root.",
            vec![each(NUMBERS, "(value #) -> DOUBLE", |_, _| {
                Ok(deviation(false))
            })],
        ),
        define(
            "STDDEV_SAMPLE",
            "The standard deviation of a sample.",
            vec![each(NUMBERS, "(value #) -> DOUBLE", |_, _| {
                Ok(deviation(true))
            })],
        ),
        define(
            "SUM",
            "The sum of the values.",
            vec![each(
                "INTEGER BIGINT DOUBLE DECIMAL",
                "(value #) -> #",
                |kinds, _| Ok(sum(&kinds[0], false)),
            )],
        ),
        define(
            "SUM_LIST",
            "The sum of all elements of all arrays.",
            vec![each(
                NUMBERS,
                "(values ARRAY<#>) -> #",
                |kinds, _| match &kinds[0] {
                    SqlType::Array(item) => Ok(sum(item, true)),
                    other => Err(format!("SUM_LIST needs an array, and not {other}")),
                },
            )],
        ),
        define(
            "TOPK",
            "The largest values; with more columns, structs that have them too.",
            vec![each(
                "INTEGER BIGINT DOUBLE STRING",
                "(value #, others ANY..., k INTEGER) -> ARRAY<#>",
                |kinds, constants| top(kinds, constants, false),
            )],
        ),
        define(
            "TOPKDISTINCT",
            "The largest values, each once.",
            vec![each(
                ORDERED,
                "(value #, k INTEGER) -> ARRAY<#>",
                |kinds, constants| top(kinds, constants, true),
            )],
        ),
    ]
}

fn each(types: &str, signature: &str, make: MakeAggregation) -> Vec<Form> {
    types
        .split(' ')
        .flat_map(|kind| form(&signature.replace('#', kind), make))
        .collect()
}

fn form(signature: &str, make: MakeAggregation) -> Vec<Form> {
    vec![Form {
        signature: Signature::parse(signature),
        body: Body::Aggregate(make),
        lenient: true,
        rule: None,
        origin: super::Origin::Rust,
    }]
}

fn field(name: &str, kind: SqlType) -> Field {
    Field {
        name: name.to_owned(),
        kind,
    }
}

fn extreme(kind: &SqlType, wanted: Ordering) -> Aggregation {
    let better = move |state: Value, value: &Value| {
        let replaces =
            !value.is_null() && (state.is_null() || value.compare(&state) == Some(wanted));
        if replaces { value.clone() } else { state }
    };
    Aggregation {
        state: kind.clone(),
        result: kind.clone(),
        start: Value::Null,
        add: Box::new(move |state, arguments, _| Ok(better(state, &arguments[0]))),
        undo: None,
        can_merge: true,
        merge: Box::new(move |left, right| Ok(better(left, &right))),
        finish: Box::new(|state| Ok(state.clone())),
    }
}
