//! The operators without state: those that add the bounds of windows to rows, and that take windows
//! out of keys.
use crate::{
    eval::{Scope, compile},
    plan::{FixedWindows, Operator, Step},
    text::{Error, Expression, Field, SqlType},
    topology::{
        Flow, Relation, Result, TopologyBuilder,
        edges::Key,
        evaluator::Evaluator,
        records,
        rows::{Row, assign},
        stream,
    },
};
use schema::data::Value;

impl TopologyBuilder<'_> {
    pub(super) fn assign_windows(
        &mut self,
        step: &Step,
        plan: &Operator,
        windows: FixedWindows,
        time: &[Expression],
    ) -> Result<Relation> {
        let mut relation = self.build(step.inputs()[0])?;
        let program = compile(
            time.first().unwrap_or(&Expression::Null),
            &Scope::new(&relation.columns, self.functions),
        )?;
        let evaluator = Evaluator::new(&self.host, time);
        let in_windows = move |_: Option<&Key>, row: &Row| {
            let time = evaluator.run(|scratch| {
                program.evaluate(row, scratch, &"Error computing the time of a row")
            });
            let row = Row::clone(row);
            let with_bounds = move |(start, end): (i64, i64)| -> Row {
                let mut result: Row = (0..row.len() + 3).map(|_| Value::Null).collect();
                let (columns, bounds) = Row::make_mut(&mut result).split_at_mut(row.len());
                columns
                    .iter_mut()
                    .zip(row.iter())
                    .for_each(|(slot, value)| assign(slot, value));
                bounds
                    .iter_mut()
                    .zip([start, end, end - 1])
                    .for_each(|(slot, time)| slot.set_with(|| Value::Timestamp(time)));
                result
            };
            super::milliseconds(&time)
                .map(|time| windows.of(time))
                .into_iter()
                .flatten()
                .map(with_bounds)
        };
        relation
            .columns
            .extend(plan.outputs.iter().map(|name| Field {
                name: name.clone(),
                kind: SqlType::Timestamp,
            }));
        Ok(Relation {
            flow: Flow::Stream(stream(relation.flow)?.flat_map_values(in_windows)),
            ..relation
        })
    }

    pub(super) fn window_results(&mut self, step: &Step, plan: &Operator) -> Result<Relation> {
        let outer_is_final = std::mem::take(&mut self.only_final);
        let relation = match step.inputs()[0] {
            Step::WindowedTableSource(source) => self.source(source)?,
            input => self.build(input)?,
        };
        self.only_final = outer_is_final;

        let Relation {
            flow, key, columns, ..
        } = relation;
        if !plan.is_table {
            let Flow::Windowed(table) = flow else {
                return Err(Error::new("only windows have final results"));
            };
            return Ok(Relation {
                flow: Flow::Stream(table.to_final_results()),
                key: Vec::new(),
                columns,
                window: None,
            });
        }

        let field = |(index, name): (&usize, &String)| Field {
            name: name.clone(),
            kind: key
                .get(*index)
                .map_or(SqlType::Bigint, |it| it.kind.clone()),
        };
        let key = plan
            .partition
            .iter()
            .zip(&plan.outputs)
            .map(field)
            .collect();
        let parts = plan.partition.clone();
        let changes = records(flow).flat_map_records(move |mut record| {
            let key = record.key.take().and_then(|Key { columns, window }| {
                let all = [
                    &columns[..],
                    &[window?.start, window?.end].map(Value::Int64),
                ]
                .concat();
                Key::of(
                    parts.iter().map(|index| all[*index].clone()).collect(),
                    None,
                )
            });
            vec![record.with_key(key)]
        });
        self.result_table(
            step,
            Relation {
                flow: Flow::Stream(changes),
                key,
                columns,
                window: None,
            },
        )
    }
}
