//! Pure: what the steps without state do to one row.
use crate::{
    catalogue::TimestampColumn,
    eval::{DatePattern, LogEntry, Program, RowError, Scope, Scratch, compile},
    format::null_row,
    functions::{Argument, Body, Call, Functions, Site, Table},
    plan::{SelectExpression, key_name},
    text::{Error, Expression, Field, SqlType},
};
use jiff::tz::TimeZone;
use schema::data::Value;
use std::sync::Arc;

type Result<T> = std::result::Result<T, Error>;

/// The values of a row, in the order of its columns.
pub(super) type Row = Arc<[Value]>;

/// Clones a value into its place. The most frequent types are written there directly, which is
/// several times faster.
#[inline(always)]
pub(super) fn assign(slot: &mut Value, value: &Value) {
    match value {
        Value::Int32(number) => slot.set_with(|| Value::Int32(*number)),
        Value::Int64(number) => slot.set_with(|| Value::Int64(*number)),
        Value::String(text) => slot.set_with(|| Value::String(text.clone())),
        other => assign_other(slot, other),
    }
}

#[inline(never)]
fn assign_other(slot: &mut Value, value: &Value) {
    slot.clone_from(value);
}

/// Returns a row with a column for each item. `fill` gets it as NULL.
#[inline]
pub(super) fn build_row<T>(items: &[T], mut fill: impl FnMut(&mut Value, &T)) -> Row {
    let mut row = null_row(items.len());
    for (slot, item) in Arc::get_mut(&mut row)
        .expect("the row is new")
        .iter_mut()
        .zip(items)
    {
        fill(slot, item);
    }
    row
}

/// Estimates the memory of a row, in bytes.
pub(super) fn row_size(row: &Row) -> usize {
    let size = |value: &Value| match value {
        Value::Null | Value::Int32(_) | Value::Int64(_) | Value::Float64(_) => size_of::<Value>(),
        other => value_size(other),
    };
    row.iter().map(size).sum()
}

pub(super) fn value_size(value: &Value) -> usize {
    /// The size of a longer array is estimated from so many elements, because it is measured after
    /// each row.
    const SAMPLES: usize = 64;

    /// What a value on the heap takes besides its content.
    const ALLOCATION: usize = 64;
    size_of::<Value>()
        + match value {
            Value::String(text) => ALLOCATION + text.as_utf8().len(),
            Value::Bytes(bytes) => ALLOCATION + bytes.len(),
            Value::Decimal(_) => ALLOCATION,
            Value::Array(values) if values.len() > SAMPLES => {
                let step = values.len().div_ceil(SAMPLES);
                step * values.iter().step_by(step).map(value_size).sum::<usize>()
            }
            Value::Array(values) | Value::Struct(values) => values.iter().map(value_size).sum(),
            Value::Map(entries) => entries
                .iter()
                .map(|(key, value)| value_size(key) + value_size(value))
                .sum(),
            _ => 0,
        }
}

fn kind_of(program: &Program) -> SqlType {
    program.kind.clone().unwrap_or(SqlType::String)
}

pub(super) struct Filter {
    condition: Program,
    what: String,
}

impl Filter {
    pub(super) fn new(condition: &Expression, scope: &Scope<'_>) -> Result<Self> {
        let what = format!(
            "Error evaluating predicate {}",
            condition.without_definitions()
        );
        Ok(Self {
            condition: compile(condition, scope)?,
            what,
        })
    }

    pub(super) fn keeps(&self, row: &[Value], scratch: &mut Scratch) -> bool {
        self.condition.evaluate(row, scratch, &self.what) == Value::Boolean(true)
    }

    /// As [`keeps`](Self::keeps), but returns `None` instead of logging an error.
    #[inline]
    pub(super) fn try_keep(&self, row: &[Value], scratch: &mut Scratch) -> Option<bool> {
        let is_kept = self
            .condition
            .run(row, scratch)
            .as_ref()
            .ok()
            .map(|value| matches!(value, Value::Boolean(true)));
        if scratch.log.is_empty() {
            return is_kept;
        }
        scratch.log.clear();
        None
    }

    /// Whether a row meets the condition, or that cannot be told. Nothing is logged.
    pub(super) fn may_keep(&self, row: &[Value], scratch: &mut Scratch) -> bool {
        let is_kept = self.keeps(row, scratch);
        is_kept | (scratch.log.drain(..).count() > 0)
    }
}

/// Returns the index of the column that an expression is.
pub(super) fn column_index(expression: &Expression, scope: &Scope<'_>) -> Option<usize> {
    let Expression::Column { name, .. } = expression else {
        return None;
    };
    scope.columns.iter().position(|column| column.name == *name)
}

/// A column that needs no computation.
#[derive(Clone, Copy, PartialEq)]
enum Pick {
    Column(usize),
    /// `COUNT(*)` counts such a constant.
    Integer(i32),
}

pub(super) struct Select {
    programs: Vec<(Program, String)>,
    /// The columns, if none is computed.
    picks: Option<Vec<Pick>>,
    /// Whether these are the first columns of the input, in their order.
    keeps_order: bool,
    pub columns: Vec<Field>,
}

impl Select {
    pub(super) fn new(selected: &[SelectExpression], scope: &Scope<'_>) -> Result<Self> {
        let mut programs = Vec::new();
        let mut columns = Vec::new();
        for SelectExpression { expression, name } in selected {
            let program = compile(expression, scope)?;
            columns.push(Field {
                name: name.clone(),
                kind: kind_of(&program),
            });
            let expression = expression.without_definitions();
            programs.push((
                program,
                format!("Error computing expression {expression} for column {name}"),
            ));
        }

        let pick = |selected: &SelectExpression| match &selected.expression {
            Expression::Integer(number) => Some(Pick::Integer(*number)),
            other => column_index(other, scope).map(Pick::Column),
        };
        let picks: Option<Vec<Pick>> = selected.iter().map(pick).collect();
        let keeps_order = picks
            .as_ref()
            .is_some_and(|picks| picks.iter().copied().eq((0..picks.len()).map(Pick::Column)));
        Ok(Self {
            programs,
            picks,
            keeps_order,
            columns,
        })
    }

    /// Returns the result if no column is computed.
    pub(super) fn pick(&self, row: &Row) -> Option<Row> {
        let picks = self.picks.as_ref()?;
        if self.keeps_order && picks.len() == row.len() {
            return Some(Arc::clone(row));
        }
        Some(build_row(picks, |slot, pick| match *pick {
            Pick::Column(index) => assign(slot, &row[index]),
            Pick::Integer(number) => slot.set_with(|| Value::Int32(number)),
        }))
    }

    /// Whether no column is computed, and none is used twice.
    pub(super) fn can_take(&self) -> bool {
        self.picks
            .as_ref()
            .is_some_and(|picks| (0..picks.len()).all(|at| !picks[..at].contains(&picks[at])))
    }

    /// As [`pick`](Self::pick), but moves the values out of the input. It needs
    /// [`can_take`](Self::can_take).
    #[inline]
    pub(super) fn take(&self, input: &mut [Value]) -> Option<Row> {
        let picks = self.picks.as_ref()?;
        Some(build_row(picks, |slot, pick| match *pick {
            Pick::Column(index) => slot.set_with(|| std::mem::take(&mut input[index])),
            Pick::Integer(number) => slot.set_with(|| Value::Int32(number)),
        }))
    }

    pub(super) fn run(&self, row: &[Value], scratch: &mut Scratch) -> Row {
        self.programs
            .iter()
            .map(|(program, what)| program.evaluate(row, scratch, what))
            .collect()
    }
}

/// Computes keys. They are also appended to the row where they are new columns.
pub(super) struct NewKey {
    parts: Vec<KeyPart>,
    /// Where the columns of the old key are in a row.
    indexes: Vec<Option<usize>>,
    width: usize,
    pub key: Vec<Field>,
    pub columns: Vec<Field>,
}

struct KeyPart {
    program: Program,
    what: String,
    is_new_column: bool,
    /// Whether it can be computed without a value.
    needs_only_key: bool,
}

impl NewKey {
    /// NULL alone means that there is no key.
    pub(super) fn new(
        expressions: &[Expression],
        old: &[Field],
        scope: &Scope<'_>,
    ) -> Result<Self> {
        let mut parts = Vec::new();
        let mut key = Vec::new();
        let mut columns = scope.columns.to_vec();
        let is_value = |part: &Expression| matches!(part, Expression::Column { name, .. } if old.iter().all(|field| field.name != *name));
        for expression in expressions
            .iter()
            .filter(|expression| **expression != Expression::Null)
        {
            let program = compile(expression, scope)?;
            let field = Field {
                name: key_name(expression, key.len()),
                kind: kind_of(&program),
            };
            let is_new_column = columns.iter().all(|column| column.name != field.name);
            if is_new_column {
                columns.push(field.clone());
            }

            let what = format!(
                "Error computing new key from expression {}",
                expression.without_definitions()
            );
            parts.push(KeyPart {
                program,
                what,
                is_new_column,
                needs_only_key: !expression.any(&is_value),
            });
            key.push(field);
        }

        let index = |field: &Field| {
            scope
                .columns
                .iter()
                .position(|column| column.name == field.name)
        };
        let indexes = old.iter().map(index).collect();
        Ok(Self {
            parts,
            indexes,
            width: scope.columns.len(),
            key,
            columns,
        })
    }

    /// The key, and the row with new columns.
    pub(super) fn run(&self, row: &Row, scratch: &mut Scratch) -> (Vec<Value>, Row) {
        let mut added = Vec::new();
        let mut key = Vec::with_capacity(self.parts.len());
        for part in &self.parts {
            let value = part.program.evaluate(row, scratch, &part.what);
            if part.is_new_column {
                added.push(value.clone());
            }
            key.push(value);
        }
        let row = if added.is_empty() {
            Arc::clone(row)
        } else {
            row.iter().cloned().chain(added).collect()
        };
        (key, row)
    }

    /// The key of a deletion: what can be computed from its old key alone.
    pub(super) fn without_row(&self, key: &[Value], scratch: &mut Scratch) -> Vec<Value> {
        let mut row = vec![Value::Null; self.width];
        for (index, part) in self.indexes.iter().zip(key) {
            if let Some(index) = index {
                row[*index] = part.clone();
            }
        }
        let part = |part: &KeyPart| {
            if part.needs_only_key {
                part.program.evaluate(&row, scratch, &part.what)
            } else {
                Value::Null
            }
        };
        self.parts.iter().map(part).collect()
    }
}

struct TableCall {
    arguments: Vec<Program>,
    body: Table,
    site: Site,
    what: String,
}

/// Makes several rows of one, by table functions.
pub(super) struct Explode {
    calls: Vec<TableCall>,
    pub columns: Vec<Field>,
}

impl Explode {
    pub(super) fn new(functions: &[Expression], scope: &Scope<'_>) -> Result<Self> {
        let mut calls = Vec::new();
        let mut columns = scope.columns.to_vec();
        for (index, function) in functions.iter().enumerate() {
            let call = TableCall::new(function, scope)?;
            columns.push(Field {
                name: format!("KSQL_SYNTH_{index}"),
                kind: call.site.result.clone(),
            });
            calls.push(call);
        }
        Ok(Self { calls, columns })
    }

    /// Each result has a copy of the row, so they are made one at a time.
    pub(super) fn run(
        &self,
        row: &Row,
        scratch: &mut Scratch,
    ) -> impl Iterator<Item = Row> + use<> {
        let results: Vec<Vec<Value>> = self
            .calls
            .iter()
            .map(|call| call.run(row, scratch))
            .collect();
        let rows = results.iter().map(Vec::len).max().unwrap_or_default();
        let row = Row::clone(row);
        let row_at = move |index: usize| -> Row {
            let added = results
                .iter()
                .map(|values| values.get(index).cloned().unwrap_or_default());
            row.iter().cloned().chain(added).collect()
        };
        (0..rows).map(row_at)
    }
}

impl TableCall {
    fn new(function: &Expression, scope: &Scope<'_>) -> Result<Self> {
        let Expression::Call(call) = function else {
            return Err(Error::new(format!("{function} is not a function")));
        };
        let functions: &Functions = scope.functions;
        let arguments: Vec<Program> = call
            .arguments
            .iter()
            .map(|argument| compile(argument, scope))
            .collect::<Result<_>>()?;
        let kinds: Vec<Option<SqlType>> = arguments
            .iter()
            .map(|program| program.kind.clone())
            .collect();
        let given: Vec<Argument> = kinds
            .iter()
            .map(|kind| kind.clone().map_or(Argument::Null, Argument::Value))
            .collect();
        let found = functions
            .find(&call.name)?
            .overload(&given)
            .map_err(Error::new)?;
        let result = found
            .form
            .returns(&found.types, &kinds)
            .map_err(Error::new)?;
        let Body::Table(body) = found.form.form().body else {
            return Err(Error::new(format!("{} is not a table function", call.name)));
        };

        let site = Site::new(kinds, result);
        Ok(Self {
            arguments,
            body,
            site,
            what: format!(
                "Table function {} threw an exception",
                function.without_definitions()
            ),
        })
    }

    fn run(&self, row: &[Value], scratch: &mut Scratch) -> Vec<Value> {
        let values: Vec<Value> = self
            .arguments
            .iter()
            .map(|argument| argument.evaluate(row, scratch, &self.what))
            .collect();
        let result = (self.body)(&mut Call {
            values: &values,
            site: &self.site,
            row,
            scratch,
        });
        result.unwrap_or_else(|error| {
            let message = format!("{}: {error}", self.what);
            scratch.log.push(LogEntry {
                message,
                cause: error.0.into_owned(),
            });
            Vec::new()
        })
    }
}

/// Where a timestamp stands, and how.
pub(super) struct TimestampAt {
    index: usize,
    in_key: bool,
    pattern: Option<DatePattern>,
}

impl TimestampAt {
    /// `None` without a column: records keep their time.
    pub(super) fn new(
        column: Option<&TimestampColumn>,
        key: &[Field],
        row: &[Field],
    ) -> Result<Option<Self>> {
        let Some(column) = column else {
            return Ok(None);
        };
        let index = |fields: &[Field]| fields.iter().position(|field| field.name == column.column);
        let (index, in_key) = match (index(row), index(key)) {
            (Some(index), _) => (index, false),
            (None, Some(index)) => (index, true),
            (None, None) => {
                return Err(Error::new(format!(
                    "the timestamp column {} does not exist",
                    column.column
                )));
            }
        };

        let pattern = column.format.as_deref().map(DatePattern::new).transpose();
        Ok(Some(Self {
            index,
            in_key,
            pattern: pattern.map_err(|error| Error::new(error.to_string()))?,
        }))
    }

    pub(super) fn read(&self, key: &[Value], row: &[Value]) -> std::result::Result<i64, RowError> {
        let timestamp = match (
            if self.in_key { key } else { row }.get(self.index),
            &self.pattern,
        ) {
            (Some(Value::Int64(at) | Value::Timestamp(at)), _) => *at,
            (Some(Value::String(text)), Some(pattern)) => pattern.read(text, &TimeZone::UTC)?,
            _ => return Err("the column of the timestamp is NULL".into()),
        };
        if timestamp < 0 {
            Err(format!("{timestamp} is before 1970").into())
        } else {
            Ok(timestamp)
        }
    }
}
