//! Groups rows and makes one of each group.
use super::{
    Flow, Host, Relation, Result, TopologyBuilder, distinct,
    edges::Key,
    evaluator::Evaluator,
    layout::{AggregateOptions, SESSION_SUFFIX, WINDOW_SUFFIX},
    plain_aggregates::PlainCall,
    rows::{Row, assign, build_row, column_index},
    states::StoredColumn,
};
use crate::{
    catalogue::WINDOW_BOUNDS,
    eval::{
        LogEntry, OVER_BUDGET, Program, RowError, Scope, Scratch, budget_bytes, compile, cost,
        printed,
    },
    functions::Aggregation,
    plan::{AggregateStep, Step, key_name, window_info},
    text::{Error, Expression, Field, Span, SqlType, TimeUnit, WindowShape, parse_window},
};
use ksql_plan::analyse::aggregation;
use schema::data::Value;
use std::{
    cell::Cell,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};
use streams::{Grouped, Hopping, KStream, Materialized, SessionWindows, TimeWindows, Window};

/// How long windows take late rows in unless the statement says it.
const DEFAULT_GRACE: Span = Span {
    count: 1,
    unit: TimeUnit::Days,
};

/// A list is measured whenever it gets a value that costs more than this. [`is_full`] covers the
/// smaller ones.
const LARGE_VALUE_BYTES: usize = 8 << 10;

pub(super) fn duration(span: Span) -> Duration {
    Duration::from_millis(span.milliseconds().unsigned_abs())
}

/// The aggregate functions of a step. Their states make one row, behind some columns of the group's
/// last row.
struct Aggregators {
    /// Where those columns are in the input. ksqlDB's plans compute their results from them.
    carried: Vec<usize>,
    /// Those of them that are in the result, by their place in the state.
    shown: Vec<usize>,
    aggregators: Vec<(Aggregation, Vec<Program>)>,
    /// The same calls, if they are all plain.
    plain: Option<Vec<PlainCall>>,
    /// Grows with each row, also from one run of the query to the next.
    sequence: AtomicI64,
    /// Whether the sequence keeps up with the clock, because states that different servers have
    /// numbered are merged.
    follows_clock: bool,
    evaluator: Evaluator,
}

impl Aggregators {
    fn start(&self) -> Row {
        let states = self
            .aggregators
            .iter()
            .map(|(aggregation, _)| aggregation.start());
        self.carried
            .iter()
            .map(|_| Value::Null)
            .chain(states)
            .collect()
    }

    fn states<'a>(&self, state: &'a Row) -> std::slice::Iter<'a, Value> {
        state.get(self.carried.len()..).unwrap_or_default().iter()
    }

    /// Changes each state. What fails leaves its state as it is.
    fn change(
        &self,
        row: &Row,
        state: &mut Row,
        change: impl Fn(&Aggregation, Value, &[Value]) -> std::result::Result<Value, RowError>,
    ) {
        let (carried, states) = Arc::make_mut(state).split_at_mut(self.carried.len());
        for (value, index) in carried.iter_mut().zip(&self.carried) {
            assign(value, &row[*index]);
        }

        self.evaluator.run(|scratch| {
            for ((aggregation, programs), state) in self.aggregators.iter().zip(states) {
                let what = "Error computing the argument of an aggregate function";
                let mut evaluate = |program: &Program| program.evaluate(row, scratch, &what);

                // Lists can be long, and no change of one fails.
                let old = if matches!(state, Value::Array(_) | Value::Map(_)) {
                    std::mem::take(state)
                } else {
                    state.clone()
                };
                let changed = match &programs[..] {
                    [only] => change(aggregation, old, &[evaluate(only)]),
                    _ => change(
                        aggregation,
                        old,
                        &programs.iter().map(evaluate).collect::<Vec<_>>(),
                    ),
                };

                if let Some(changed) = logged(changed, scratch) {
                    *state = changed;
                }
            }
        });
    }

    fn add(&self, row: &Row, state: &mut Row) {
        let Some(calls) = &self.plain else {
            return self.add_within_budget(row, state);
        };
        let (carried, states) = Arc::make_mut(state).split_at_mut(self.carried.len());
        for (value, index) in carried.iter_mut().zip(&self.carried) {
            assign(value, &row[*index]);
        }
        for ((call, (function, _)), state) in calls.iter().zip(&self.aggregators).zip(states) {
            call.add(function, state, row)
                .unwrap_or_else(|error| self.log(error));
        }
    }

    /// Adds the state of later rows, if all calls are plain.
    fn combine(&self, state: &mut Row, later: &Row) {
        let (carried, states) = Arc::make_mut(state).split_at_mut(self.carried.len());
        carried
            .iter_mut()
            .zip(later.iter())
            .for_each(|(value, later)| assign(value, later));
        let calls = self.plain.iter().flatten().zip(&self.aggregators);
        for ((call, (function, _)), (state, later)) in
            calls.zip(states.iter_mut().zip(self.states(later)))
        {
            call.combine(function, state, later)
                .unwrap_or_else(|error| self.log(error));
        }
    }

    #[cold]
    fn log(&self, error: RowError) {
        self.evaluator.run(|scratch| logged(Err(error), scratch));
    }

    /// The lists of a group share one budget. A value that does not fit is left out, and logged.
    #[inline(never)]
    fn add_within_budget(&self, row: &Row, state: &mut Row) {
        if self.follows_clock {
            self.sequence
                .fetch_max(sequence_now(&self.evaluator.host), Ordering::Relaxed);
        }

        let sequence = self.sequence.fetch_add(1, Ordering::Relaxed);
        let is_full = is_full(self.states(state).as_slice(), budget_bytes());
        let bytes = Cell::new(0);
        self.change(row, state, |aggregation, state, arguments| {
            if is_full && matches!(state, Value::Array(_) | Value::Map(_)) {
                return Ok(state);
            }
            if matches!(state, Value::Array(_) | Value::Map(_))
                && let added = arguments.iter().map(cost).sum::<usize>()
                && added > LARGE_VALUE_BYTES
            {
                bytes.set(bytes.get() + added + cost(&state));
                if bytes.get() > budget_bytes() {
                    return Ok(state);
                }
            }
            aggregation.add(state, arguments, sequence)
        });

        if is_full || bytes.get() > budget_bytes() {
            self.log(OVER_BUDGET.into());
        }
    }

    fn undo(&self, row: &Row, state: &mut Row) {
        self.change(row, state, Aggregation::undo);
    }

    fn merge(&self, left: &Row, right: &Row) -> Row {
        self.evaluator.run(|scratch| {
            let pairs = self
                .aggregators
                .iter()
                .zip(self.states(left).zip(self.states(right)));
            let merged = pairs.map(|((aggregation, _), (left, right))| {
                let merged = aggregation.merge(left.clone(), right.clone());
                logged(merged, scratch).unwrap_or_else(|| left.clone())
            });
            let carried = left.iter().zip(right.iter()).take(self.carried.len());
            carried
                .map(|(left, right)| if left.is_null() { right } else { left }.clone())
                .chain(merged)
                .collect()
        })
    }

    /// The columns of the result: the key, other columns of the group, what the functions give, and
    /// the bounds of the window.
    fn finish(&self, key: &Key, state: &Row, window: Option<Window>) -> Row {
        self.evaluator.run(|scratch| {
            let mut columns =
                Vec::with_capacity(key.columns.len() + state.len() + WINDOW_BOUNDS.len());
            columns.extend_from_slice(&key.columns);
            columns.extend(self.shown.iter().map(|index| state[*index].clone()));
            for ((aggregation, _), state) in self.aggregators.iter().zip(self.states(state)) {
                columns.push(logged(aggregation.finish(state), scratch).unwrap_or_default());
            }
            columns.extend(
                window
                    .iter()
                    .flat_map(|it| [Value::Int64(it.start), Value::Int64(it.end)]),
            );
            columns.into()
        })
    }
}

/// Whether the lists of a group exceed the budget. Measuring is slow, so it happens only at lengths
/// between which small values add a quarter of the budget at most. Full lists stay at such a
/// length.
#[inline]
fn is_full(states: &[Value], budget: usize) -> bool {
    // It is odd, because lists also stay at their limits, which are round numbers.
    let interval = || (budget / 4 / LARGE_VALUE_BYTES / states.len()) | 1;
    let is_due = |length: usize| length > 0 && length.is_multiple_of(interval());
    states.iter().any(|state| match state {
        Value::Array(items) => is_due(items.len()),
        Value::Map(entries) => is_due(entries.len()),
        _ => false,
    }) && states.iter().map(cost).sum::<usize>() > budget
}

fn sequence_now(host: &Host) -> i64 {
    (host.now)().saturating_mul(1000)
}

/// Returns a function that takes and returns the state, for one that changes it.
fn by_value(change: impl Fn(&Key, &Row, &mut Row)) -> impl Fn(&Key, &Row, Row) -> Row {
    move |key, row, mut state| {
        change(key, row, &mut state);
        state
    }
}

pub(super) fn logged(
    result: std::result::Result<Value, RowError>,
    scratch: &mut Scratch,
) -> Option<Value> {
    let log = |error: RowError| {
        let message = format!("Error computing an aggregate function: {error}");
        let is_fatal = error.is_fatal();
        scratch.log.push(LogEntry {
            message,
            cause: error.0.into_owned(),
        });
        if is_fatal {
            super::evaluator::stop_if_fatal(scratch);
        }
    };
    result.map_err(log).ok()
}

/// Finds the group of a row.
struct GroupBy {
    /// The column that is the whole key, if there is one.
    column: Option<usize>,
    programs: Vec<Program>,
    /// Whether the parts are joined into one string, as ksqlDB did before 6.2.
    is_concatenated: bool,
    evaluator: Evaluator,
}

impl GroupBy {
    /// Also returns the key columns.
    fn new(
        step: &Step,
        expressions: &[Expression],
        scope: &Scope<'_>,
        host: &Arc<Host>,
    ) -> Result<(Self, Vec<Field>)> {
        let programs: Vec<Program> = expressions
            .iter()
            .map(|it| compile(it, scope))
            .collect::<Result<_>>()?;
        let is_concatenated = matches!(step, Step::StreamGroupByV1(_) | Step::TableGroupByV1(_))
            && programs.len() > 1;
        let field = |(index, (expression, program)): (usize, (&Expression, &Program))| Field {
            name: key_name(expression, index),
            kind: program.kind.clone().unwrap_or(SqlType::String),
        };
        let key = if is_concatenated {
            vec![Field {
                name: "ROWKEY".to_owned(),
                kind: SqlType::String,
            }]
        } else {
            expressions
                .iter()
                .zip(&programs)
                .enumerate()
                .map(field)
                .collect()
        };

        let column = if let [only] = expressions {
            column_index(only, scope)
        } else {
            None
        };
        Ok((
            Self {
                column,
                programs,
                is_concatenated,
                evaluator: Evaluator::new(host, expressions),
            },
            key,
        ))
    }

    /// Returns `None` if a part of the key is NULL, unless such groups are kept.
    fn key(&self, row: &Row) -> Option<Key> {
        if let Some(index) = self.column {
            return (!row[index].is_null()).then(|| Key {
                columns: build_row(&row[index..=index], assign),
                window: None,
            });
        }

        let what = "Error computing the group of a row";
        let mut columns: Row = self.evaluator.run(|scratch| {
            self.programs
                .iter()
                .map(|program| program.evaluate(row, scratch, &what))
                .collect()
        });
        if columns.iter().any(Value::is_null) {
            return None;
        }

        if self.is_concatenated {
            let mut text = String::new();
            for (part, program) in columns.iter().zip(&self.programs) {
                text += if text.is_empty() { "" } else { "|+|" };
                text += &printed(part, program.kind.as_ref()?).ok()?;
            }
            columns = [text.into()].into();
        }

        Some(Key {
            columns,
            window: None,
        })
    }

    /// As [`key`](Self::key), and tells the processing log of a row that is left out.
    fn logged_key(&self, row: &Row) -> Option<Key> {
        self.key(row).or_else(|| {
            let message =
                "A GROUP BY expression is NULL. The source row is excluded from the table."
                    .to_owned();
            (self.evaluator.host.log)(LogEntry {
                message,
                cause: "a key cannot be NULL".to_owned(),
            });
            None
        })
    }
}

/// Returns the key columns with the names that ksqlDB gives them in internal topics.
fn stored_key(key: &[Field], expressions: &[Expression], input: &[Field]) -> Vec<Field> {
    let mut stored = key.to_vec();
    let mut taken: Vec<String> = input.iter().map(|column| column.name.clone()).collect();
    for (field, expression) in stored.iter_mut().zip(expressions) {
        let name = |number: usize| match expression {
            Expression::Field { name, .. } if number == 0 => name.clone(),
            Expression::Field { name, .. } => format!("{name}_{number}"),
            _ => format!("KSQL_COL_{number}"),
        };
        if !matches!(expression, Expression::Column { .. }) {
            field.name = (0..=taken.len())
                .map(name)
                .find(|name| !taken.contains(name))
                .unwrap_or_default();
            taken.push(field.name.clone());
        }
    }
    stored
}

/// Adds a store for the values of COUNT(DISTINCT), if a step calls it.
fn with_distinct_values(
    store: Materialized<Key, Row>,
    step: &AggregateStep,
) -> Materialized<Key, Row> {
    let is_distinct = |function: &Expression| matches!(function, Expression::Call(call) if call.name.eq_ignore_ascii_case("COUNT_DISTINCT_EXACT"));
    let calls: Vec<bool> = step.aggregation_functions.iter().map(is_distinct).collect();
    if !calls.contains(&true) {
        return store;
    }
    store.with_multisets(move |sets, row: &mut Row| {
        let first = row.len() - calls.len();
        let states = (0..).zip(&mut Arc::make_mut(row)[first..]).zip(&calls);
        states
            .filter(|(_, is_distinct)| **is_distinct)
            .try_for_each(|((column, state), _)| distinct::spill(sets, column, state))
    })
}

/// The columns of an aggregation's store and of its result.
struct AggregateColumns {
    states: Vec<Field>,
    stored: Vec<StoredColumn>,
    results: Vec<Field>,
}

impl TopologyBuilder<'_> {
    pub(super) fn aggregate(&mut self, step: &Step, it: &AggregateStep) -> Result<Relation> {
        let (source, formats, expressions) = match &*it.source {
            Step::StreamGroupBy(it)
            | Step::StreamGroupByV1(it)
            | Step::TableGroupBy(it)
            | Step::TableGroupByV1(it) => (
                &it.source,
                &it.internal_formats,
                Some(&it.group_by_expressions),
            ),
            Step::StreamGroupByKey(it) => (&it.source, &it.internal_formats, None),
            other => return Err(Error::new(format!("{} cannot be aggregated", other.kind()))),
        };
        let packs_groups = std::mem::take(&mut self.packs_groups);
        let name = self.operator_name(&it.source, "GroupBy");
        let relation = self.build(source)?;
        let open = self.take_open(source);
        let scope = Scope::new(&relation.columns, self.functions);
        let (group_by, key) = match expressions {
            Some(expressions) => {
                let (group_by, key) = GroupBy::new(&it.source, expressions, &scope, &self.host)?;
                (Some(group_by), key)
            }
            None => (None, relation.key.clone()),
        };
        let (
            aggregators,
            AggregateColumns {
                states,
                stored,
                results,
            },
        ) = self.aggregators(it, &key, &scope)?;
        let mut columns = key.clone();
        columns.extend(results);
        let window = it
            .window_expression
            .as_deref()
            .map(parse_window)
            .transpose()?;

        let store = self.name(step, "Materialize");
        let changelog = self.state.layout.topic(&store, "changelog");
        let stored_key = match expressions {
            Some(expressions) if !self.is_released() => {
                stored_key(&key, expressions, &relation.columns)
            }
            _ => key.clone(),
        };
        let keys = self.keys(&it.source, (&stored_key, None), &changelog);
        let states = self.converted_rows(&it.internal_formats, (&states, stored), &changelog);
        let suffix = match window.as_ref().map(|window| &window.shape) {
            None => 0,
            Some(WindowShape::Session { .. }) => SESSION_SUFFIX,
            Some(_) => WINDOW_SUFFIX,
        };
        self.note_store(changelog, &keys, &states, suffix);
        let rows = self.rows(
            formats,
            &relation.columns,
            &self.state.layout.topic(&name, "repartition"),
        );
        let grouped = Grouped::with(Arc::clone(&keys), rows).name(name);
        let store = with_distinct_values(Materialized::named(store).keys(keys).values(states), it);
        let start = Arc::clone(&aggregators);
        let add = Arc::clone(&aggregators);
        let undo = Arc::clone(&aggregators);
        let merge = Arc::clone(&aggregators);
        let is_plain = aggregators.plain.is_some();
        let is_associative = is_plain
            && aggregators
                .plain
                .iter()
                .flatten()
                .all(|call| call.is_associative);
        let start = move || start.start();
        let add = move |_: &Key, row: &Row, state: &mut Row| add.add(row, state);
        let finish = move |key: &Key, state: &Row, window| aggregators.finish(key, state, window);

        let stream = match relation.flow {
            Flow::Windowed(_) => return Err(Error::new("a windowed table cannot be aggregated")),
            Flow::Table(table) => {
                let group_by =
                    Arc::new(group_by.ok_or_else(|| Error::new("a table needs GROUP BY"))?);
                let known = Arc::clone(&group_by);
                let group = move |key: &Key, row: &Row| {
                    (
                        group_by.key(row).unwrap_or_else(|| key.clone()),
                        row.clone(),
                    )
                };
                let groups = table
                    .filter(move |_, row| known.logged_key(row).is_some())
                    .group_by(group, grouped);
                let undo = move |_: &Key, row: &Row, state: &mut Row| undo.undo(row, state);
                let table = groups.aggregate(start, by_value(add), by_value(undo), store);
                let flow =
                    Flow::Table(table.map_values(move |key, state| finish(key, state, None)));
                return Ok(Relation {
                    flow,
                    key,
                    columns,
                    window: None,
                });
            }
            Flow::Stream(stream) => stream,
        };
        let stream: KStream<Key, Row> = match group_by {
            Some(group_by) => {
                if let Some(open) = &open {
                    open.ignores_keys.get_or_init(|| ());
                }
                stream.filter_map_key(move |_, row| group_by.logged_key(row))
            }
            // This drops null values, which would open windows without rows.
            None if let Some(open) = &open => {
                open.drops_tombstones.get_or_init(|| ());
                stream
            }
            None => stream.filter(|_, _| true),
        };
        let stream = if packs_groups {
            self.routed_groups(step, &stream)
        } else {
            stream
        };
        let groups = stream.group_by_key(grouped);
        let Some(window) = window else {
            let table = groups.aggregate_in_place(start, add, store);
            let flow = Flow::Table(table.map_values(move |key, state| finish(key, state, None)));
            return Ok(Relation {
                flow,
                key,
                columns,
                window: None,
            });
        };
        let grace = duration(window.grace.unwrap_or(DEFAULT_GRACE));
        let store = match window.retention {
            Some(retention) => store.retention(duration(retention)),
            None => store,
        };
        let fixed = |windows: TimeWindows| {
            let stream = groups.windowed_by(windows.grace(grace));
            if self.only_final {
                stream.emit_on_close()
            } else {
                stream
            }
        };
        let table = match window.shape {
            WindowShape::Tumbling { size } => fixed(Hopping::of(duration(size), duration(size)))
                .aggregate_in_place(start, add, store),
            WindowShape::Hopping { size, advance } if is_associative => {
                let combine = move |state: &mut Row, later: &Row| merge.combine(state, later);
                fixed(Hopping::of(duration(size), duration(advance)))
                    .aggregate_in_slices(start, add, combine, store)
            }
            WindowShape::Hopping { size, advance } => {
                fixed(Hopping::of(duration(size), duration(advance)))
                    .aggregate_in_place(start, add, store)
            }
            WindowShape::Session { gap } => {
                let sessions = SessionWindows::of(duration(gap)).grace(grace);
                let reopens = self.state.layout.aggregate_options.reopens_sessions;
                let stream = groups.windowed_by(if reopens {
                    sessions
                } else {
                    sessions.never_reopen()
                });
                let stream = if self.only_final {
                    stream.emit_on_close()
                } else {
                    stream
                };
                let merge = move |_: &Key, left: Row, right: Row| merge.merge(&left, &right);
                if is_plain {
                    stream.aggregate_in_place(start, add, merge, store)
                } else {
                    stream.aggregate(start, by_value(add), merge, store)
                }
            }
        };
        columns.extend(WINDOW_BOUNDS.iter().map(|(name, kind)| Field {
            name: (*name).to_owned(),
            kind: kind.clone(),
        }));
        let flow = Flow::Windowed(
            table.map_values(move |key, state| finish(&key.key, state, Some(key.window))),
        );
        Ok(Relation {
            flow,
            key,
            columns,
            window: Some(window_info(&window)),
        })
    }

    /// Returns the function of a call with the limits of the query's settings, and its arguments.
    pub(super) fn aggregation(
        &self,
        call: &crate::text::Call,
        scope: &Scope<'_>,
        removes_rows: bool,
    ) -> Result<(Aggregation, Vec<Program>)> {
        let (aggregation, varying) = aggregation(call, scope.columns, self.functions)?;

        let programs = call.arguments[..varying]
            .iter()
            .map(|argument| compile(argument, scope));
        let programs: Vec<Program> = programs.collect::<Result<_>>()?;
        let AggregateOptions {
            list_limit: list,
            set_limit: set,
            ..
        } = self.state.layout.aggregate_options;
        let aggregation = match (
            &aggregation.result,
            call.name.to_ascii_uppercase().as_str(),
            list,
            set,
        ) {
            (SqlType::Array(kind), "COLLECT_LIST", Some(limit), _) => {
                Aggregation::collecting(kind, false, limit)
            }
            (SqlType::Array(kind), name @ "COLLECT_LIST FILTER", Some(limit), _)
            | (SqlType::Array(kind), name @ "COLLECT_SET FILTER", _, Some(limit)) => {
                Aggregation::collecting(kind, name.contains("SET"), limit).filtered()
            }
            (SqlType::Array(kind), "COLLECT_SET", _, Some(limit)) => {
                Aggregation::collecting(kind, true, limit)
            }
            (_, name, ..) if removes_rows => aggregation.for_table(
                name,
                &programs
                    .iter()
                    .map(|it| it.kind.clone())
                    .collect::<Vec<_>>(),
            ),
            _ => aggregation,
        };
        Ok((aggregation, programs))
    }

    fn aggregators(
        &self,
        step: &AggregateStep,
        key: &[Field],
        scope: &Scope<'_>,
    ) -> Result<(Arc<Aggregators>, AggregateColumns)> {
        let mut columns = AggregateColumns {
            states: Vec::new(),
            stored: Vec::new(),
            results: Vec::new(),
        };
        let mut aggregators = Vec::new();
        let mut carried = Vec::new();
        let mut shown = Vec::new();

        for name in step
            .non_aggregate_columns
            .iter()
            .filter(|_| !self.is_released())
        {
            let index = scope.columns.iter().position(|column| column.name == *name);
            let index =
                index.ok_or_else(|| Error::new(format!("the column {name} does not exist")))?;
            let field = &scope.columns[index];
            if key.iter().all(|part| part.name != *name) {
                shown.push(carried.len());
                columns.results.push(field.clone());
            }
            carried.push(index);
            columns.states.push(field.clone());
            columns.stored.push(StoredColumn::same(field.clone()));
        }

        let mut arguments = Vec::new();
        for (index, function) in step.aggregation_functions.iter().enumerate() {
            let Expression::Call(call) = function else {
                return Err(Error::new(format!("{function} is not a function")));
            };
            let is_table = matches!(
                *step.source,
                Step::TableGroupBy(_) | Step::TableGroupByV1(_)
            );
            let (aggregation, programs) = self.aggregation(call, scope, is_table)?;
            arguments.extend(&call.arguments);

            let argument = programs
                .first()
                .and_then(|first| first.kind.clone())
                .unwrap_or(SqlType::String);
            let name = format!("KSQL_AGG_VARIABLE_{index}");
            columns.states.push(Field {
                name: format!("STATE_{index}"),
                kind: aggregation.state.clone(),
            });
            columns.stored.push(StoredColumn::state(
                name.clone(),
                call,
                &argument,
                &aggregation,
            ));
            columns.results.push(Field {
                name,
                kind: aggregation.result.clone(),
            });
            aggregators.push((aggregation, programs));
        }

        let sequence = AtomicI64::new(sequence_now(&self.host));
        let window = step
            .window_expression
            .as_deref()
            .map(parse_window)
            .transpose()?;
        let is_ordered = |function: &Expression| matches!(function, Expression::Call(call) if call.name.to_ascii_uppercase().contains("_BY_OFFSET"));
        let follows_clock = window
            .is_some_and(|window| matches!(window.shape, WindowShape::Session { .. }))
            && step.aggregation_functions.iter().any(is_ordered);
        let evaluator = Evaluator::new(&self.host, arguments);
        let plain = step
            .aggregation_functions
            .iter()
            .map(|call| PlainCall::new(call, scope))
            .collect();
        Ok((
            Arc::new(Aggregators {
                carried,
                shown,
                aggregators,
                plain,
                sequence,
                follows_clock,
                evaluator,
            }),
            columns,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_values_fill_the_budget_that_lists_share() {
        let value = Value::from("a".repeat(2700));
        let budget = 1 << 20;
        for lists in [1, 3, 20] {
            let states =
                |length: usize| vec![Value::Array(vec![value.clone(); length].into()); lists];
            let full = (0..1000)
                .map(states)
                .find(|states| is_full(states, budget))
                .unwrap();
            assert!(
                (budget..budget / 4 * 5).contains(&full.iter().map(cost).sum()),
                "{lists}"
            );
        }
    }
}
