//! Aggregate functions whose rows can leave again.
//!
//! COUNT(DISTINCT) has a store entry for each value. So have MIN, MAX and TOPK if rows leave, in
//! the order in which they are wanted.
use super::{
    Context, Outcome,
    encoding::{Decoder, behind, write_number, write_row, write_sorted, write_value},
};
use crate::{
    eval::{Program, Scope, Scratch, compile},
    functions::Aggregation,
    text::{Call, SqlType},
    topology::{Result, TopologyBuilder, aggregate::logged},
};
use bytes::Bytes;
use schema::data::Value;
use std::ops::Range;

/// The arguments of all functions of an operator.
#[derive(Default)]
pub(super) struct Arguments(Vec<Program>);

impl Arguments {
    /// Returns where the values of these programs will be.
    pub(super) fn add(&mut self, programs: Vec<Program>) -> Range<usize> {
        let start = self.0.len();
        self.0.extend(programs);
        start..self.0.len()
    }

    pub(super) fn of<'a>(
        &'a self,
        row: &'a [Value],
        scratch: &'a mut Scratch,
    ) -> impl Iterator<Item = Value> {
        self.0.iter().map(move |program| {
            program.evaluate(row, scratch, &"Error computing the argument of a function")
        })
    }
}

pub(super) struct Function {
    pub aggregation: Aggregation,
    arguments: Range<usize>,
    method: Method,
    is_null_without_values: bool,
    /// Whether taking a row away leaves a rounding error.
    pub is_inexact: bool,
}

#[derive(Clone, Copy)]
enum Method {
    /// The state is that of the aggregation.
    Fold,
    /// The state is the number of entries.
    Distinct { counts_rows: bool },
    /// The state is a key that no entry is before, so that no search meets the deleted ones again.
    Sorted { descending: bool, wanted: usize },
}

/// The state of one function for one group.
pub(super) struct Accumulator {
    /// The number of values that are not NULL.
    values: i64,
    pub state: Value,
}

impl Accumulator {
    pub(super) fn new(state: Value) -> Self {
        Self { values: 0, state }
    }

    pub(super) fn read(decoder: &mut Decoder<'_>) -> Outcome<Self> {
        Ok(Self {
            values: decoder.number()?,
            state: decoder.value()?,
        })
    }

    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        write_number(bytes, self.values);
        write_value(bytes, &self.state);
    }
}

/// What the functions of one group work with.
pub(super) struct GroupStore<'a, 'b, 'c> {
    pub context: &'a mut Context<'b, 'c>,
    pub scratch: &'a mut Scratch,
    pub key: &'a [u8],
}

/// Which rows a function must be able to forget.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Removal {
    None,
    Any,
    /// The rows are so few that it starts again for each result.
    Restart,
}

impl TopologyBuilder<'_> {
    pub(super) fn function(
        &self,
        call: &Call,
        scope: &Scope<'_>,
        removal: Removal,
        arguments: &mut Arguments,
    ) -> Result<Function> {
        let (aggregation, programs) = self.aggregation(call, scope, removal == Removal::Any)?;
        let method = match (call.name.as_str(), removal, call.arguments.last()) {
            ("COUNT_DISTINCT_EXACT", Removal::None | Removal::Any, _) => Method::Distinct {
                counts_rows: removal == Removal::Any,
            },
            ("MIN" | "MAX", Removal::Any, _) => Method::Sorted {
                descending: call.name == "MAX",
                wanted: 1,
            },
            ("TOPK" | "TOPKDISTINCT", Removal::Any, Some(count)) => {
                let count = compile(count, scope)?
                    .run(&[], &mut Scratch::new(0, 0))
                    .ok()
                    .and_then(|count| count.as_i64());
                Method::Sorted {
                    descending: true,
                    wanted: count.and_then(|count| count.try_into().ok()).unwrap_or(1),
                }
            }
            _ => Method::Fold,
        };
        Ok(Function {
            is_inexact: matches!(method, Method::Fold)
                && programs.iter().any(|it| it.kind == Some(SqlType::Double)),
            is_null_without_values: matches!(call.name.as_str(), "SUM" | "AVG"),
            arguments: arguments.add(programs),
            aggregation,
            method,
        })
    }
}

impl Function {
    pub(super) fn has_entries(&self) -> bool {
        !matches!(self.method, Method::Fold)
    }

    pub(super) fn start(&self) -> Accumulator {
        Accumulator::new(match self.method {
            Method::Fold => self.aggregation.start(),
            Method::Distinct { .. } => Value::Int64(0),
            Method::Sorted { .. } => Value::Null,
        })
    }

    /// Whether a value is so much larger than a result that its rounding error shows there.
    pub(super) fn dominates(&self, arguments: &[Value], result: &Value) -> bool {
        let limit = result
            .as_f64()
            .filter(|result| result.is_finite())
            .map_or(f64::MAX.sqrt(), |result| result.abs() * 1e4);
        arguments[self.arguments.clone()]
            .iter()
            .filter_map(Value::as_f64)
            .any(|value| value.is_nan() || value.abs() > limit)
    }

    fn prefix(&self, group: &[u8]) -> Vec<u8> {
        let mut prefix = [group, b"v"].concat();
        write_number(&mut prefix, self.arguments.start as i64);
        prefix
    }

    /// Adds the row with these arguments and this growing number. Without a number, it takes the
    /// row away.
    pub(super) fn change(
        &self,
        store: &mut GroupStore<'_, '_, '_>,
        accumulator: &mut Accumulator,
        arguments: &[Value],
        number: Option<i64>,
    ) -> Outcome {
        let arguments = &arguments[self.arguments.clone()];
        let state = &mut accumulator.state;
        let value = arguments.first().filter(|value| !value.is_null());
        let sign = if number.is_some() { 1 } else { -1 };
        accumulator.values += value.map_or(0, |_| sign);
        if !self.has_entries() {
            // Lists can be long, and no change of one fails.
            let old = if matches!(state, Value::Array(_) | Value::Map(_)) {
                std::mem::take(state)
            } else {
                state.clone()
            };
            let changed = match number {
                Some(number) => self.aggregation.add(old, arguments, number),
                None => self.aggregation.undo(old, arguments),
            };
            if let Some(changed) = logged(changed, store.scratch) {
                *state = changed;
            }
            return Ok(());
        }

        let Some(value) = value else { return Ok(()) };
        let mut key = self.prefix(store.key);
        let mut entry = Vec::new();
        write_sorted(
            &mut key,
            value,
            matches!(
                self.method,
                Method::Sorted {
                    descending: true,
                    ..
                }
            ),
            false,
        );
        arguments[1..]
            .iter()
            .for_each(|other| write_sorted(&mut key, other, false, false));

        let old = store
            .context
            .get(&key)?
            .map_or(Ok(0), |entry| Decoder(&entry).number())?;
        let new = (old + sign).max(0);
        write_number(&mut entry, new);

        match self.method {
            Method::Distinct { counts_rows: false } if old > 0 => return Ok(()),
            Method::Distinct { .. } => {
                *state = Value::Int64(state.as_i64().unwrap_or(0) + new.signum() - old.signum());
            }
            _ => {
                write_row(&mut entry, arguments);
                if state.as_bytes().is_none_or(|first| *key < *first) {
                    *state = Value::from(&key[..]);
                }
            }
        }

        store
            .context
            .put(&key.into(), (new > 0).then(|| entry.into()))
    }

    pub(super) fn result(
        &self,
        store: &mut GroupStore<'_, '_, '_>,
        accumulator: &mut Accumulator,
    ) -> Outcome<Value> {
        let result = match self.method {
            Method::Fold if self.is_null_without_values && accumulator.values == 0 => {
                Ok(Value::Null)
            }
            Method::Fold => self.aggregation.finish(&accumulator.state),
            Method::Distinct { .. } => Ok(accumulator.state.clone()),
            Method::Sorted { wanted, .. } => {
                let first = accumulator.state.as_bytes().map(Bytes::copy_from_slice);
                let end = behind(&self.prefix(store.key));
                let entries = first.map_or(Ok(Vec::new()), |first| {
                    store.context.scan(&first, &end, wanted)
                })?;
                accumulator.state = entries
                    .first()
                    .map_or(Value::Null, |(key, _)| Value::from(&key[..]));

                let mut state = Ok(self.aggregation.start());
                for (_, entry) in entries {
                    let mut decoder = Decoder(&entry);
                    let count = decoder.number()?;
                    let arguments = decoder.row()?;
                    for _ in (0..count).take(wanted) {
                        state = state.and_then(|state| self.aggregation.add(state, &arguments, 0));
                    }
                }
                state.and_then(|state| self.aggregation.finish(&state))
            }
        };
        Ok(logged(result, store.scratch).unwrap_or_default())
    }
}
