//! Joins of streams and tables.
use super::{
    Flow, Relation, Result, TopologyBuilder,
    edges::{Key, RowSerde},
    evaluator::Evaluator,
    layout::WINDOW_SUFFIX,
    rows::{Row, assign, build_row},
    usage,
};
use crate::{
    eval::{Scope, compile},
    plan::{ForeignKeyJoinStep, JoinType, Seconds, Step, StreamStreamJoinStep, TableJoinStep},
    text::{Error, Expression, Field},
};
use schema::data::Value;
use std::{sync::Arc, time::Duration};
use streams::{JoinWindows, Joined, KTable, Materialized, StreamJoined};

/// How the column for the key of a join begins if its criteria match no column.
const SYNTHETIC: &str = "ROWKEY";
/// How long streams keep rows for late ones unless the statement says it. Then rows without a
/// partner do not wait.
const DEFAULT_GRACE: Seconds = Seconds {
    milliseconds: 86_400_000,
};

/// Puts two rows side by side.
struct Joiner {
    left: usize,
    right: usize,
    /// Where the key goes, if no other column has it.
    key: Option<usize>,
    /// The columns of both rows that the result has, if not all.
    kept: Option<Vec<usize>>,
}

impl Joiner {
    /// Also gives the columns of the result.
    fn new(left: &Relation, right: &Relation, key: &Field) -> (Arc<Self>, Vec<Field>) {
        Self::keeping(left, right, key, None)
    }

    /// As [`new`](Self::new), but the result may have only the columns with these names.
    fn keeping(
        left: &Relation,
        right: &Relation,
        key: &Field,
        names: Option<&[String]>,
    ) -> (Arc<Self>, Vec<Field>) {
        let mut columns: Vec<Field> = left.columns.iter().chain(&right.columns).cloned().collect();
        let mut index = None;
        if key.name.starts_with(SYNTHETIC) {
            let known = columns.iter().position(|column| column.name == key.name);
            index = Some(known.unwrap_or(columns.len()));
            if known.is_none() {
                columns.push(key.clone());
            }
        }

        let position = |name: &String| columns.iter().position(|column| column.name == *name);
        let kept: Option<Vec<usize>> = names
            .filter(|_| index.is_none())
            .and_then(|names| names.iter().map(position).collect());
        if let Some(kept) = &kept {
            columns = kept.iter().map(|index| columns[*index].clone()).collect();
        }

        (
            Arc::new(Self {
                left: left.columns.len(),
                right: right.columns.len(),
                key: index,
                kept,
            }),
            columns,
        )
    }

    fn join(&self, left: Option<&Row>, right: Option<&Row>) -> Row {
        if let Some(kept) = &self.kept {
            return build_row(kept, |slot, index| {
                let (side, index) = index
                    .checked_sub(self.left)
                    .map_or((left, *index), |index| (right, index));
                if let Some(row) = side {
                    assign(slot, &row[index]);
                }
            });
        }

        let nulls = |width: usize| std::iter::repeat_n(Value::Null, width);
        let mut columns = Vec::with_capacity(self.left + self.right + 1);
        match left {
            Some(row) => columns.extend_from_slice(row),
            None => columns.extend(nulls(self.left)),
        }

        match right {
            Some(row) => columns.extend_from_slice(row),
            None => columns.extend(nulls(self.right)),
        }

        if self.key == Some(columns.len()) {
            columns.push(Value::Null);
        }
        columns.into()
    }

    fn with_key(&self, key: Option<&Key>, row: &Row) -> Row {
        let (Some(index), Some(key)) = (self.key, key) else {
            return Arc::clone(row);
        };
        let mut columns = row.to_vec();
        columns[index] = key.columns.first().cloned().unwrap_or_default();
        columns.into()
    }
}

fn duration(span: Seconds) -> Duration {
    Duration::from_millis(span.milliseconds.unsigned_abs())
}

fn table(flow: Flow) -> Result<KTable<Key, Row>> {
    match flow {
        Flow::Table(table) => Ok(table),
        _ => Err(Error::new(
            "this side of a join must be a table without windows",
        )),
    }
}

/// The key column of a join, which has the type of the left one.
fn key_field(left: &Relation, name: &str) -> Result<Field> {
    let key = left
        .key
        .first()
        .ok_or_else(|| Error::new("the left side of a join has no key"))?;
    Ok(Field {
        name: name.to_owned(),
        kind: key.kind.clone(),
    })
}

impl TopologyBuilder<'_> {
    pub(super) fn join_streams(
        &mut self,
        step: &Step,
        it: &StreamStreamJoinStep,
    ) -> Result<Relation> {
        let left = self.build(&it.left_source)?;
        let right = self.build(&it.right_source)?;
        let key = key_field(&left, &it.key_col_name)?;
        let (joiner, columns) = Joiner::new(&left, &right, &key);
        let name = self.operator_name(step, "join");
        let number = self.state.survey.join_numbers.remove(0);
        let (this, other) = self.join_stores(it.join_type, &name, number);

        // A right join is a left join from the other side.
        let (left_store, right_store) = if it.join_type == JoinType::Right {
            (other, this)
        } else {
            (this, other)
        };
        let keys = self.keys(step, (&left.key, left.window), &left_store);
        let rows = self.rows(&it.left_internal_formats, &left.columns, &left_store);
        let others = self.rows(&it.right_internal_formats, &right.columns, &right_store);
        self.note_store(left_store, &keys, &rows, WINDOW_SUFFIX);
        self.note_store(right_store, &keys, &others, WINDOW_SUFFIX);

        let is_released = self.is_released();
        let named = |joined: StreamJoined<Key, Row, Row>| {
            if is_released {
                joined.name(name)
            } else {
                joined.name(name).numbered_stores(number)
            }
        };

        let before = duration(it.before_millis);
        let after = duration(it.after_millis);
        let grace = duration(it.grace_millis.unwrap_or(DEFAULT_GRACE));
        let window = left.window;
        let left = super::stream(left.flow)?;
        let right = super::stream(right.flow)?;
        let join = Arc::clone(&joiner);
        let span = |before, after| {
            let windows = JoinWindows::of(after).before(before).grace(grace);
            if it.grace_millis.is_none() {
                windows.eager()
            } else {
                windows
            }
        };

        let windows = span(before, after);
        let stream = if it.join_type == JoinType::Right {
            let windows = span(after, before);
            let joined = named(StreamJoined::with(keys, others, rows));
            right.left_join_stream(&left, windows, joined, move |_, right, left| {
                join.join(left, Some(right))
            })
        } else {
            let joined = named(StreamJoined::with(keys, rows, others));
            match it.join_type {
                JoinType::Inner => {
                    left.join_stream(&right, windows, joined, move |_, left, right| {
                        join.join(Some(left), Some(right))
                    })
                }
                JoinType::Left => {
                    left.left_join_stream(&right, windows, joined, move |_, left, right| {
                        join.join(Some(left), right)
                    })
                }
                _ => left.outer_join_stream(&right, windows, joined, move |_, left, right| {
                    join.join(left, right)
                }),
            }
        };

        let stream = stream.map_values(move |key, row| joiner.with_key(key, row));
        Ok(Relation {
            flow: Flow::Stream(stream),
            key: vec![key],
            columns,
            window,
        })
    }

    /// Returns the changelogs of a join's own stream and of the other one, as Kafka Streams names
    /// them.
    fn join_stores(&self, kind: JoinType, name: &str, number: u32) -> (String, String) {
        let this_is_outer = kind == JoinType::Outer;
        let other_is_outer = kind != JoinType::Inner;
        let topic = |side: &str, is_outer: bool, number: u32| {
            let store = match (self.is_released(), is_outer) {
                (true, true) => format!("{name}-outer-{}-join", side.to_lowercase()),
                (true, false) => format!("{name}-{}-join", side.to_lowercase()),
                (false, true) => format!("KSTREAM-OUTER{side}-{number:010}"),
                (false, false) => format!("KSTREAM-JOIN{side}-{number:010}"),
            };
            self.state.layout.topic(&store, "store-changelog")
        };
        (
            topic("THIS", this_is_outer, number),
            topic("OTHER", other_is_outer, number.saturating_add(1)),
        )
    }

    /// Joins a stream or a table with a table.
    pub(super) fn join_table(&mut self, step: &Step, it: &TableJoinStep) -> Result<Relation> {
        let names = self.joined_columns.take();
        let left = self.build(&it.left_source)?;
        self.omits_table_key = names
            .as_ref()
            .is_some_and(|names| usage::ignores_key(&it.right_source, names));

        let right = self.build(&it.right_source)?;
        self.omits_table_key = false;
        let key = key_field(&left, &it.key_col_name)?;
        let (joiner, columns) = Joiner::keeping(&left, &right, &key, names.as_deref());
        let name = self.operator_name(step, "Left");
        let topic = self.state.layout.topic(&name, "repartition");
        let keys = self.keys(step, (&left.key, left.window), &topic);
        let joined = match &it.internal_formats {
            Some(formats) => Joined::with(keys, self.rows(formats, &left.columns, &topic)),
            None => Joined::with(keys, RowSerde::new(&left.columns)),
        };
        let joined = joined.name(name);
        let window = left.window;
        let right = table(right.flow)?;
        let join = Arc::clone(&joiner);
        let flow = match left.flow {
            Flow::Stream(left) => {
                let stream = match it.join_type {
                    JoinType::Inner => left.join(&right, joined, move |_, left, right| {
                        join.join(Some(left), Some(right))
                    }),
                    _ => left.left_join(&right, joined, move |_, left, right| {
                        join.join(Some(left), right)
                    }),
                };
                if joiner.key.is_none() {
                    Flow::Stream(stream)
                } else {
                    Flow::Stream(stream.map_values(move |key, row| joiner.with_key(key, row)))
                }
            }
            left => {
                let left = table(left)?;
                let table = match it.join_type {
                    JoinType::Inner => left.join(&right, move |left, right| {
                        join.join(Some(left), Some(right))
                    }),
                    JoinType::Left => {
                        left.left_join(&right, move |left, right| join.join(Some(left), right))
                    }
                    JoinType::Right => {
                        right.left_join(&left, move |right, left| join.join(left, Some(right)))
                    }
                    JoinType::Outer => {
                        left.outer_join(&right, move |left, right| join.join(left, right))
                    }
                };
                Flow::Table(table.map_values(move |key, row| joiner.with_key(Some(key), row)))
            }
        };
        Ok(Relation {
            flow,
            key: vec![key],
            columns,
            window,
        })
    }

    pub(super) fn join_foreign(
        &mut self,
        step: &Step,
        it: &ForeignKeyJoinStep,
    ) -> Result<Relation> {
        let left = self.build(&it.left_source)?;
        let right = self.build(&it.right_source)?;
        let expression = match (&it.left_join_expression, &it.left_join_column_name) {
            (Some(expression), _) => expression.clone(),
            (None, Some(name)) => Expression::column(name),
            (None, None) => return Err(Error::new("a join by foreign key needs an expression")),
        };
        let program = compile(&expression, &Scope::new(&left.columns, self.functions))?;
        let (joiner, columns) = Joiner::new(&left, &right, &key_field(&left, "")?);
        let name = self.name(step, "ForeignJoin");
        let keys = self.keys(
            step,
            (&left.key, left.window),
            &self.state.layout.topic(&name, "changelog"),
        );
        let store = Materialized::named(name)
            .keys(keys)
            .values(RowSerde::new(&columns));
        let evaluator = Evaluator::new(&self.host, [&expression]);
        let foreign = move |_: &Key, row: &Row| {
            let what = "Error computing a foreign key";
            let part = evaluator.run(|scratch| program.evaluate(row, scratch, &what));
            Key::of(vec![part], None)
        };
        let key = left.key.clone();
        let name = self.name(step, "FK");
        let mut left = self.stored(left, (step, step), "LeftRows")?.named(&name);

        // A query keeps the topics that earlier releases have named after the step.
        let named_topic = self
            .state
            .layout
            .topic(&name, "subscription-registration-topic");
        if !self.is_released() && !self.state.layout.partitions.contains_key(&named_topic) {
            let number = self.state.survey.foreign_join_number(step);
            left = left.numbered_foreign_join(number);
        }

        let right = self.stored(right, (step, &it.right_source), "RightRows")?;
        let table = match it.join_type {
            JoinType::Inner => left.join_foreign(&right, foreign, store, move |left, right| {
                joiner.join(Some(left), Some(right))
            }),
            _ => left.left_join_foreign(&right, foreign, store, move |left, right| {
                joiner.join(Some(left), right)
            }),
        };
        Ok(Relation {
            flow: Flow::Table(table),
            key,
            columns,
            window: None,
        })
    }

    /// Gives a side of a join a store, so that its rows can be written. Its keys are those of the
    /// key group of `member`.
    fn stored(
        &mut self,
        relation: Relation,
        (join, member): (&Step, &Step),
        part: &str,
    ) -> Result<KTable<Key, Row>> {
        let name = self.name(join, part);
        let keys = self.keys(
            member,
            (&relation.key, relation.window),
            &self.state.layout.topic(&name, "changelog"),
        );
        let store = Materialized::named(name)
            .keys(keys)
            .values(RowSerde::new(&relation.columns));
        Ok(table(relation.flow)?.map_values_into(store, |_, row| Arc::clone(row)))
    }
}
