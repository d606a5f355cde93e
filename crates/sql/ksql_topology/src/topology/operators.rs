//! The operators that ksqlDB lacks: OVER, Top-N, deduplication, and further joins and aggregates.
//!
//! Each has one store and, for each input, one repartition topic. Both have a binary format of
//! their own.
mod aggregate;
mod encoding;
mod first_row;
mod frames;
mod functions;
mod groups;
mod horizon;
mod layout_check;
mod over;
mod queue;
mod rank;
mod routing;
mod stream_join;
mod temporal_join;
mod top_n;
mod waiting;
mod windows;

use super::{
    Flow, Relation, Result, TopologyBuilder,
    edges::{Key, RowSerde},
    evaluator::Evaluator,
    records,
    rows::{Filter, Row},
    stream,
};
use crate::{
    eval::{LogEntry, Scope},
    plan::{Operator, OperatorKind, Step},
    text::{Call, Error, Expression, Field, SqlType},
};
use encoding::key_of;
use first_row::FirstRow;
use horizon::Horizon;
use rank::Rank;
use schema::data::Value;
use std::{sync::Arc, time::Duration};
use stream_join::{Join, JoinDefinition};
use streams::{KStream, MakeOperator, Materialized, OperatorContext, OperatorError, Record};
use temporal_join::TemporalJoin;
use top_n::TopN;

type Context<'a, 'b> = OperatorContext<'a, 'b, Key, Row>;
type Outcome<T = ()> = std::result::Result<T, OperatorError>;
type Make = MakeOperator<Key, Input, Row>;

/// A row of a stream, or a change of a table.
#[derive(Clone, Default)]
struct Input {
    new: Option<Row>,
    old: Option<Row>,
    /// The key of a table's row.
    key: Option<Row>,
    is_right: bool,
}

fn milliseconds(value: &Value) -> Option<i64> {
    if let Value::Int64(time) | Value::Timestamp(time) = value {
        Some(*time)
    } else {
        None
    }
}

/// Returns the last millisecond of a row's window.
fn window_end(plan: &Operator, row: &[Value]) -> Option<i64> {
    let (column, distance) = plan.window?;
    Some(milliseconds(&row[column]).map_or(i64::MIN, |bound| bound.saturating_add(distance)))
}

/// Returns the latest time for which no more rows are expected.
fn closed_until(context: &mut Context<'_, '_>, plan: &Operator) -> i64 {
    context.watermark() - 1 - plan.grace_ms
}

/// Returns the time by which partitions are forgotten. A row from the future must not make all
/// others too old.
fn retention_clock(due: i64, host: &super::Host) -> i64 {
    due.min((host.now)())
}

fn call_of(expression: &Expression) -> Result<&Call> {
    let Expression::Call(call) = expression else {
        return Err(Error::new(format!("{expression} is not a function")));
    };
    Ok(call)
}

impl TopologyBuilder<'_> {
    pub(super) fn operator(
        &mut self,
        step: &Step,
        plan: Operator,
        expressions: &[Expression],
    ) -> Result<Relation> {
        let plan = Arc::new(plan);
        let keeps_versions = std::mem::take(&mut self.keeps_versions);
        let is_total = std::mem::take(&mut self.is_total);
        match plan.kind {
            OperatorKind::Windows(windows) => {
                return self.assign_windows(step, &plan, windows, expressions);
            }
            OperatorKind::WindowResults => return self.window_results(step, &plan),
            OperatorKind::StreamJoin(_) | OperatorKind::TemporalJoin(_) => {
                return self.join_operator(step, &plan, expressions);
            }
            _ => {}
        }

        self.packs_groups = routing::can_pack_groups(step.inputs()[0]);
        let Relation {
            flow,
            key,
            mut columns,
            ..
        } = self.build(step.inputs()[0])?;
        let scope = Scope::new(&columns, self.functions);
        let shared = Arc::clone(&plan);
        let host = Arc::clone(&self.host);
        let (make, kinds): (Make, _) = match plan.kind {
            OperatorKind::Aggregate => self.aggregate_operator(&plan, expressions, &scope)?,
            OperatorKind::Over(ref frames) => {
                self.over_operator(&plan, (expressions, frames), &scope)?
            }
            OperatorKind::TopN(limit) => (
                Box::new(move || Box::new(TopN::new(&shared, limit, &host))),
                vec![SqlType::Bigint],
            ),
            OperatorKind::LastRow => (
                Box::new(move || Box::new(TopN::new(&shared, 1, &host))),
                vec![SqlType::Bigint],
            ),
            OperatorKind::Rank(ref limit) => {
                let limit = limit.clone();
                (
                    Box::new(move || Box::new(Rank::new(&shared, limit.clone()))),
                    vec![SqlType::Bigint],
                )
            }
            OperatorKind::FirstRow => (
                Box::new(move || Box::new(FirstRow::new(&shared, &host))),
                vec![SqlType::Bigint],
            ),
            _ => {
                return Err(Error::new(format!(
                    "a step of kind {} is not allowed here",
                    step.label()
                )));
            }
        };

        let make = layout_check::checked(make, &plan, &columns, expressions);
        let key_columns: Vec<usize> = match plan.kind {
            OperatorKind::Aggregate => {
                columns.clear();
                (0..plan.partition.len()).collect()
            }
            _ => top_n::key_columns(&plan, columns.len()).collect(),
        };
        columns.extend(
            plan.outputs
                .iter()
                .cloned()
                .zip(kinds)
                .map(|(name, kind)| Field { name, kind }),
        );

        let result_key = key_columns
            .iter()
            .filter(|_| plan.is_table)
            .map(|index| columns[*index].clone())
            .collect();
        let results = if keeps_versions {
            // Each row is a version of the last row.
            stream(flow)?.filter(|_, _| true).map(move |_, row| {
                let row: Row = row.iter().cloned().chain([Value::Int64(1)]).collect();
                (
                    Key {
                        columns: key_columns
                            .iter()
                            .map(|index| row[*index].clone())
                            .collect(),
                        window: None,
                    },
                    row,
                )
            })
        } else {
            let name = self.name(step, "State");
            if plan.is_keyed {
                self.keys(
                    step.inputs()[0],
                    (&key, None),
                    &self.state.layout.topic(&name, "changelog"),
                );
            }

            let rows = self.inputs(flow, &plan, &plan.partition, false);
            operate(
                &if plan.is_keyed {
                    rows
                } else {
                    self.routed(step, "Rows", &rows, &plan.partition)
                },
                &name,
                &plan,
                make,
            )
        };

        let relation = Relation {
            flow: Flow::Stream(results),
            key: result_key,
            columns,
            window: None,
        };
        match plan.is_table {
            true if is_total => Ok(self.total(step, relation, expressions)),
            true => self.result_table(step, relation),
            false => Ok(relation),
        }
    }

    fn join_operator(
        &mut self,
        step: &Step,
        plan: &Arc<Operator>,
        condition: &[Expression],
    ) -> Result<Relation> {
        let [left, right] = step.operands()[..] else {
            return Err(Error::new("a join needs two inputs"));
        };
        let has_event_times = right
            .steps()
            .into_iter()
            .filter_map(Step::as_source)
            .any(|it| it.timestamp_column.is_some());
        let left = self.build(left)?;
        self.keeps_versions = matches!(plan.kind, OperatorKind::TemporalJoin(_));

        let right = self.build(right)?;
        let widths = [left.columns.len(), right.columns.len()];
        let columns = [left.columns, right.columns].concat();
        let (make, others, right_key): (Make, _, _) =
            if let OperatorKind::StreamJoin(join) = &plan.kind {
                let definition = Arc::new(JoinDefinition {
                    plan: Arc::clone(plan),
                    join: join.clone(),
                    condition: condition
                        .first()
                        .map(|it| Filter::new(it, &Scope::new(&columns, self.functions)))
                        .transpose()?,
                    evaluator: Evaluator::new(&self.host, condition),
                    widths,
                });
                (
                    Box::new(move || Box::new(Join::new(&definition))),
                    self.inputs(right.flow, plan, &join.right_key, true),
                    join.right_key.clone(),
                )
            } else {
                let plan = Arc::clone(plan);
                let host = Arc::clone(&self.host);
                let versions = records(right.flow).try_map_records(
                    |Record {
                         key,
                         value,
                         timestamp,
                         ..
                     },
                     _| {
                        let version = key.map(|key| Input {
                            new: value,
                            old: None,
                            key: Some(key.columns),
                            is_right: true,
                        });
                        Ok(Record::new(None, version, timestamp))
                    },
                );
                (
                    Box::new(move || {
                        Box::new(TemporalJoin::new(&plan, widths[1], has_event_times, &host))
                    }),
                    versions,
                    Vec::from_iter(0..right.key.len()),
                )
            };

        let rows = self.inputs(left.flow, plan, &plan.partition, false);
        let make = layout_check::checked(make, plan, &columns, condition);
        let both = self
            .routed(step, "Left", &rows, &plan.partition)
            .merge(&self.routed(step, "Right", &others, &right_key));
        let flow = Flow::Stream(operate(&both, &self.name(step, "State"), plan, make));
        Ok(Relation {
            flow,
            key: Vec::new(),
            columns,
            window: None,
        })
    }

    /// Returns the rows or the changes of an input. A row that moves to another task is two
    /// changes.
    fn inputs(
        &self,
        flow: Flow,
        plan: &Operator,
        key: &[usize],
        is_right: bool,
    ) -> KStream<Key, Input> {
        let routing = routing::routing(plan, key);
        let host = Arc::clone(&self.host);
        let is_keyed = plan.is_keyed;

        // The key of a table cannot be NULL, and GROUP BY on a table leaves out each row with a
        // NULL in its key. Records without a key are in any partition.
        let is_grouped = plan.reads_table && matches!(plan.kind, OperatorKind::Aggregate);
        let required = if is_grouped
            || is_keyed
            || (plan.is_table && top_n::key_columns(plan, 0).count() == 1)
        {
            key.to_vec()
        } else {
            Vec::new()
        };

        let has_key = move |row: &Row, is_new: bool| {
            let has_key = required.iter().all(|column| !row[*column].is_null());
            if !has_key && is_new {
                let message =
                    "A key of GROUP BY or PARTITION BY is NULL. The source row is excluded from \
                     the table."
                        .to_owned();
                (host.log)(LogEntry {
                    message,
                    cause: "a key cannot be NULL".to_owned(),
                });
            }
            has_key
        };

        let Flow::Table(table) = flow else {
            return records(flow).try_map_records(move |mut record, _| {
                let row = record.value.take().filter(|row| has_key(row, true));
                Ok(record.with_value(row.map(|row| Input {
                    new: Some(row),
                    is_right,
                    ..Input::default()
                })))
            });
        };

        table.to_changes().flat_map_records(
            move |Record {
                      key,
                      value,
                      timestamp,
                      ..
                  }| {
                let Some((key, change)) = key.zip(value) else {
                    return Vec::new();
                };
                let old = change.old.filter(|row| has_key(row, false));
                let new = change.new.filter(|row| has_key(row, true));
                let [from, to] =
                    [&old, &new].map(|row| row.as_ref().map(|row| key_of(0, row, &routing)));
                let record = |old: Option<Row>, new: Option<Row>| {
                    let input = (old.is_some() || new.is_some()).then(|| Input {
                        new,
                        old,
                        key: Some(Row::clone(&key.columns)),
                        is_right,
                    });
                    Record::new(None, input, timestamp)
                };

                if from == to {
                    vec![record(old, new)]
                } else {
                    vec![record(old, None), record(None, new)]
                }
            },
        )
    }

    fn evaluator_of(&self, calls: &[Expression]) -> Evaluator {
        Evaluator::new(
            &self.host,
            calls
                .iter()
                .filter_map(|call| call_of(call).ok())
                .flat_map(|call| &call.arguments),
        )
    }

    /// Makes a table of changes. Only a join needs them in the partitions of their keys.
    pub(super) fn result_table(&mut self, step: &Step, relation: Relation) -> Result<Relation> {
        let is_joined = self.state.survey.group_of(step).is_some();
        self.table_of_changes(step, relation, is_joined)
    }

    pub(super) fn table_of_changes(
        &mut self,
        step: &Step,
        relation: Relation,
        is_joined: bool,
    ) -> Result<Relation> {
        let name = self.name(step, "Table");
        let keys = self.keys(
            step,
            (&relation.key, None),
            &self.state.layout.topic(&name, "changelog"),
        );
        let store = Materialized::named(&name)
            .keys(keys)
            .values(RowSerde::new(&relation.columns));
        let changes = stream(relation.flow)?.named(format!("{name}-ToTable"));
        Ok(Relation {
            flow: Flow::Table(if is_joined {
                changes.to_table(store)
            } else {
                changes.to_local_table(store)
            }),
            ..relation
        })
    }
}

fn operate(
    inputs: &KStream<Key, Input>,
    name: &str,
    plan: &Operator,
    make: Make,
) -> KStream<Key, Row> {
    inputs.operate(
        name,
        plan.has_clock()
            .then(|| Duration::from_millis(plan.grace_ms.unsigned_abs())),
        make,
    )
}
