//! Aggregates of a table that need its values in order, and aggregates of a stream by the bound of
//! a window.
use super::{
    Context, Input, Make, Outcome, closed_until,
    encoding::{Decoder, key_of, write_number, write_row},
    functions::{Accumulator, Arguments, Function, GroupStore, Removal},
    groups::{GROUP, Groups, delete_all},
    queue::Queue,
    window_end,
};
use crate::{
    eval::Scope,
    plan::Operator,
    text::{Expression, SqlType},
    topology::{Result, TopologyBuilder, edges::Key, evaluator::Evaluator, rows::Row},
};
use schema::data::Value;
use std::sync::Arc;
use streams::{EventTimeOperator, Record};

struct Definition {
    plan: Arc<Operator>,
    functions: Vec<Function>,
    arguments: Arguments,
    evaluator: Evaluator,
}

struct Aggregate {
    definition: Arc<Definition>,
    groups: Groups<Group>,
    /// The groups of windows, by their ends.
    windows: Queue,
    arguments: Vec<Value>,
}

struct Group {
    key: Row,
    rows: i64,
    accumulators: Vec<Accumulator>,
    timestamp: i64,
}

impl TopologyBuilder<'_> {
    /// Also returns the types of the results.
    pub(super) fn aggregate_operator(
        &self,
        plan: &Arc<Operator>,
        calls: &[Expression],
        scope: &Scope<'_>,
    ) -> Result<(Make, Vec<SqlType>)> {
        let mut functions = Vec::new();
        let mut arguments = Arguments::default();
        let mut kinds: Vec<SqlType> = plan
            .partition
            .iter()
            .map(|index| scope.columns[*index].kind.clone())
            .collect();

        for call in calls {
            let removal = if plan.reads_table {
                Removal::Any
            } else {
                Removal::None
            };
            functions.push(self.function(super::call_of(call)?, scope, removal, &mut arguments)?);
        }

        kinds.extend(
            functions
                .iter()
                .map(|function| function.aggregation.result.clone()),
        );

        let definition = Arc::new(Definition {
            plan: Arc::clone(plan),
            functions,
            arguments,
            evaluator: self.evaluator_of(calls),
        });
        let make: Make = Box::new(move || {
            Box::new(Aggregate {
                definition: Arc::clone(&definition),
                groups: Groups::new(),
                windows: Queue::new(b'w'),
                arguments: Vec::new(),
            })
        });
        Ok((make, kinds))
    }
}

impl Definition {
    fn load(&self, context: &mut Context<'_, '_>, key: &[u8]) -> Outcome<Option<Group>> {
        let Some(bytes) = context.get(key)? else {
            return Ok(None);
        };
        context.hold(bytes.len());

        let mut decoder = Decoder(&bytes);
        let key = decoder.row()?;
        let rows = decoder.number()?;
        let accumulators = self
            .functions
            .iter()
            .map(|_| Accumulator::read(&mut decoder))
            .collect::<Outcome<_>>()?;
        Ok(Some(Group {
            key,
            rows,
            accumulators,
            timestamp: 0,
        }))
    }

    /// A group without rows is deleted.
    fn send(&self, context: &mut Context<'_, '_>, key: &[u8], group: &mut Group) -> Outcome {
        let mut row = group.key.to_vec();
        self.evaluator.run(|scratch| {
            let mut store = GroupStore {
                context,
                scratch,
                key,
            };
            let mut pairs = self.functions.iter().zip(&mut group.accumulators);
            pairs.try_for_each(|(function, accumulator)| {
                function
                    .result(&mut store, accumulator)
                    .map(|result| row.push(result))
            })
        })?;

        let key = self.plan.is_table.then(|| Key {
            columns: Arc::clone(&group.key),
            window: None,
        });
        context.forward(Record::new(
            key,
            (group.rows > 0).then(|| row.into()),
            group.timestamp,
        ))
    }
}

impl Aggregate {
    fn write_groups(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        for (key, mut group) in self.groups.take() {
            if self.definition.plan.window.is_none() {
                self.definition.send(context, &key, &mut group)?;
            }
            let mut bytes = Vec::with_capacity(64);
            write_row(&mut bytes, &group.key);
            write_number(&mut bytes, group.rows);
            group
                .accumulators
                .iter()
                .for_each(|accumulator| accumulator.write(&mut bytes));
            context.put(&key, (group.rows > 0).then(|| bytes.into()))?;
        }
        Ok(())
    }
}

impl EventTimeOperator<Key, Input, Row> for Aggregate {
    fn process(&mut self, context: &mut Context<'_, '_>, record: Record<(), Input>) -> Outcome {
        let definition @ Definition {
            plan,
            functions,
            arguments,
            evaluator,
        } = &*self.definition;

        for (row, is_new) in [(&record.value.old, false), (&record.value.new, true)] {
            let Some(row) = row else { continue };
            let end = window_end(plan, row);
            if end.is_some_and(|end| end <= closed_until(context, plan)) {
                return context.drop_late();
            }

            let key = key_of(GROUP, row, &plan.partition);
            let group = self.groups.get(context, &key, &mut |context| {
                Ok(definition.load(context, &key)?.unwrap_or_else(|| Group {
                    key: plan
                        .partition
                        .iter()
                        .map(|index| row[*index].clone())
                        .collect(),
                    rows: 0,
                    accumulators: functions.iter().map(Function::start).collect(),
                    timestamp: 0,
                }))
            })?;

            if let Some(end) = end.filter(|_| group.rows == 0) {
                self.windows.push(context, end, &key);
            }
            group.rows += if is_new { 1 } else { -1 };
            group.timestamp = group.timestamp.max(record.timestamp);

            let values = &mut self.arguments;
            let number = is_new.then_some(group.rows);
            evaluator.run(|scratch| {
                values.clear();
                values.extend(arguments.of(row, scratch));
                let mut store = GroupStore {
                    context,
                    scratch,
                    key: &key,
                };
                functions
                    .iter()
                    .zip(&mut group.accumulators)
                    .try_for_each(|(function, it)| function.change(&mut store, it, values, number))
            })?;
        }

        if context.has_caches() || plan.window.is_some() {
            Ok(())
        } else {
            self.write_groups(context)
        }
    }

    fn advance(&mut self, context: &mut Context<'_, '_>) -> Outcome<Option<i64>> {
        let until = closed_until(context, &self.definition.plan);
        while let Some((end, key)) = self.windows.pop(context, until)? {
            self.write_groups(context)?;
            // Without transactions, a crash can leave a timer whose group was sent.
            let Some(group) = self.definition.load(context, &key)? else {
                continue;
            };

            self.definition.send(
                context,
                &key,
                &mut Group {
                    timestamp: end,
                    ..group
                },
            )?;
            context.put(&key, None)?;
            if self.definition.functions.iter().any(Function::has_entries) {
                delete_all(context, &key, &key)?;
            }
            if context.should_pause(1) {
                break;
            }
        }
        self.windows.first_time(context)
    }

    fn flush(&mut self, context: &mut Context<'_, '_>) -> Outcome {
        self.write_groups(context)?;
        self.windows.flush(context)
    }
}
