//! UNION ALL.
use super::{
    Flow, Relation, Result, TopologyBuilder,
    edges::{Key, RowSerde},
    evaluator::Evaluator,
    records,
    rows::{NewKey, Row},
};
use crate::{
    eval::Scope,
    plan::{SelectKeyStep, Step},
};
use streams::{Materialized, StreamRecord};

impl TopologyBuilder<'_> {
    /// Merges the inputs. The planner has given the rows of different tables different keys.
    pub(super) fn union(&mut self, step: &Step) -> Result<Relation> {
        let (relation, is_table) = self.merged(step)?;
        if !is_table {
            return Ok(relation);
        }

        let name = self.name(step, "Rows");
        let keys = self.keys(
            step,
            (&relation.key, None),
            &self.state.layout.topic(&name, "changelog"),
        );
        let store = Materialized::named(&name)
            .keys(keys)
            .values(RowSerde::new(&relation.columns));
        let table = records(relation.flow)
            .named(format!("{name}-ToTable"))
            .to_table(store);
        Ok(Relation {
            flow: Flow::Table(table),
            ..relation
        })
    }

    /// Returns the records of all inputs as one stream, and whether they are changes of tables.
    fn merged(&mut self, step: &Step) -> Result<(Relation, bool)> {
        let Some((left, right)) = step.union_inputs() else {
            return match step {
                Step::TableSelectKey(it) => Ok((self.changes_with_key(it)?, true)),
                _ => Ok((self.build(step)?, false)),
            };
        };
        let ((left, is_table), (right, _)) = (self.merged(left)?, self.merged(right)?);
        let flow = Flow::Stream(records(left.flow).merge(&records(right.flow)));
        Ok((Relation { flow, ..left }, is_table))
    }

    /// Returns the changes of a table under keys that are computed from the old ones. The union has
    /// the only store.
    fn changes_with_key(&mut self, step: &SelectKeyStep) -> Result<Relation> {
        let relation = self.build(&step.source)?;
        let new = NewKey::new(
            &step.key_expressions,
            &relation.key,
            &Scope::new(&relation.key, self.functions),
        )?;
        let key = new.key.clone();
        let evaluator = Evaluator::new(&self.host, &step.key_expressions);
        let with_key = move |record: StreamRecord<Key, Row>| {
            let Some(old) = &record.key else {
                return Vec::new();
            };
            let (columns, _) = evaluator.run(|scratch| new.run(&old.columns, scratch));
            vec![record.with_key(Key::of(columns, None))]
        };
        Ok(Relation {
            flow: Flow::Stream(records(relation.flow).flat_map_records(with_key)),
            key,
            ..relation
        })
    }
}
