//! Estimates the rows of the inputs of joins. The only statistic is the length of each stream.
use super::{Comparison, Expr, Op, Plan, Program, Step, Usage};
use crate::{Catalog, Result};
use std::{collections::BTreeMap, sync::Arc};

/// Shorter streams all count as empty. Their order hardly matters, so it stays as it was written.
const MIN_ROWS: u64 = 10_000;

impl Program {
    /// Asks the catalog for the lengths of the streams, if there is a join.
    pub(crate) fn estimate_tables(&mut self, catalog: &dyn Catalog) -> Result<()> {
        let mut has_join = false;
        let mut streams = BTreeMap::new();
        for query in &self.queries {
            query.plan.visit(&mut |plan| match &plan.step {
                Step::Join(_) => has_join = true,
                Step::Scan(table) if table.key.is_empty() => {
                    streams.insert(table.oid, Arc::clone(table));
                }
                _ => {}
            });
        }

        if has_join && streams.len() > 1 {
            for (oid, table) in streams {
                if let Some(rows @ MIN_ROWS..) = catalog.estimated_rows(&table)? {
                    self.table_rows.insert(oid, rows);
                }
            }
        }
        Ok(())
    }

    /// Returns the length of the stream for each of whose records a plan has about a row.
    pub(super) fn stream_rows(&self, plan: &Plan) -> Option<u64> {
        match &plan.step {
            Step::Scan(table) if table.key.is_empty() => {
                Some(self.table_rows.get(&table.oid).copied().unwrap_or(0))
            }
            Step::CommonTable(index) if self.queries[*index].usage == Usage::Inlined => {
                self.stream_rows(&self.queries[*index].plan)
            }
            Step::Filter
            | Step::Project
            | Step::Expand
            | Step::Append
            | Step::Join(_)
            | Step::Timed(_) => plan
                .inputs
                .iter()
                .filter_map(|input| self.stream_rows(input))
                .max(),
            _ => None,
        }
    }
}

/// Guesses how many rows meet a condition.
pub(super) fn filtered_rows(rows: u64, condition: &Expr) -> u64 {
    match condition.op {
        Op::Compare(Comparison::Equal) => rows / 10,
        _ => rows / 2,
    }
}
