//! The row of an aggregate without GROUP BY that has no input, in a subquery of a pull query.
//!
//! Such a query gets one record of [`START_TOPIC`] before all others. It becomes the row with
//! counts of 0, which the first real row replaces.
use super::{
    Flow, Relation, TopologyBuilder,
    edges::{Key, KeySerde, RowSerde},
    records,
    rows::Row,
};
use crate::{plan::Step, text::Expression};
use schema::data::Value;
use streams::{Consumed, Materialized, serde::Raw};

/// No topic of Kafka can have this name.
pub const START_TOPIC: &str = "(start)";

/// Whether an aggregate function gives 0 for no rows. The others give NULL.
pub fn is_count(function: &str) -> bool {
    function.to_ascii_uppercase().starts_with("COUNT")
}

impl TopologyBuilder<'_> {
    /// Gives an aggregate its one row from the start.
    pub(super) fn total(
        &mut self,
        step: &Step,
        relation: Relation,
        functions: &[Expression],
    ) -> Relation {
        let key = Key {
            columns: [Value::Int32(1)].into(),
            window: None,
        };
        let mut row = vec![Value::Null; relation.columns.len() - functions.len()];
        row[0] = Value::Int32(1);
        row.extend(functions.iter().map(|function| match function {
            Expression::Call(call) if is_count(&call.name) => Value::Int64(0),
            _ => Value::Null,
        }));

        let row = Row::from(row);
        let start = self
            .topics
            .entry(START_TOPIC.to_owned())
            .or_insert_with(|| {
                let keys = KeySerde::internal(&[], None);
                self.builder
                    .stream(START_TOPIC, Consumed::with(keys, Raw))
                    .map_values(|_, _| Row::from([]))
            });

        let start = start.flat_map_records(move |record| {
            vec![
                record
                    .with_key(Some(key.clone()))
                    .with_value(Some(row.clone())),
            ]
        });

        let name = self.name(step, "Total");
        let store = Materialized::named(&name)
            .keys(KeySerde::internal(&relation.key, None))
            .values(RowSerde::new(&relation.columns));
        let table = start
            .merge(&records(relation.flow))
            .named(format!("{name}-ToTable"))
            .to_table(store);
        Relation {
            flow: Flow::Table(table),
            ..relation
        }
    }
}
