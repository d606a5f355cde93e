//! Filters and projections of a table that read the clock or are random.
//!
//! A table usually finds the result that a change replaces by computing the old row again. With
//! `NOW()` that is another result, and an aggregate would take back what it has never added. So
//! such a step runs once for each change, and later steps get its old results from a store.
use super::{Flow, Relation, Result, TopologyBuilder, records, rows::Row};
use crate::plan::Step;

/// Returns the result of a row, or `None` if it is filtered out.
type Compute = Box<dyn Fn(&Row) -> Option<Row> + Send + Sync>;

impl TopologyBuilder<'_> {
    pub(super) fn must_store(&self, step: &Step, input: &Relation) -> bool {
        self.rules.stores_unrepeatable_rows
            && matches!(input.flow, Flow::Table(_))
            && step.is_unrepeatable()
    }

    /// `input` has the rows before the step, and the columns behind it.
    pub(super) fn computed_once(
        &mut self,
        step: &Step,
        input: Relation,
        compute: Compute,
    ) -> Result<Relation> {
        let changes = records(input.flow).try_map_records(move |record, _| {
            let result = record.value.as_ref().and_then(&compute);
            Ok(record.with_value(result))
        });
        let changes = Relation {
            flow: Flow::Stream(changes),
            ..input
        };
        self.result_table(step, changes)
    }
}
