//! Reads a table by one of its indexes.
//!
//! The number of a join's outer rows is unknown. So the join begins with lookups in the index, and
//! builds its hash table only when they have cost about as much as that would.
use super::{Execution, Rows, key_ranges::KeyRanges};
use crate::{
    IndexReader, Result, Scan, ScanDirection,
    plan::{IndexScan, Plan, TableIndex},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Finding the start of a range costs about as much as reading so many rows.
const ROWS_PER_SEEK: u64 = 8;
/// Reading a stored row costs about as much as testing so many in memory.
const TESTS_PER_READ: u64 = 8;

/// The indexes that one execution reads.
#[derive(Default)]
pub(super) struct IndexReads {
    /// By [`IndexScan::number`].
    readers: BTreeMap<usize, Arc<dyn IndexReader>>,
    /// By the id of the hash table that the lookups stand in for.
    costs: BTreeMap<usize, LookupCost>,
}

#[derive(Clone, Copy, Default)]
struct LookupCost {
    seeks: u64,
    rows: u64,
}

impl IndexReads {
    fn count(&mut self, scan: &IndexScan, change: impl FnOnce(&mut LookupCost)) {
        if let Some(lookup) = scan.lookup {
            change(self.costs.entry(lookup.id).or_default());
        }
    }
}

impl Execution {
    /// Opens all indexes that the plans may read.
    pub(super) fn open_indexes(&mut self) -> Result<()> {
        let mut numbers = BTreeSet::new();
        for query in &self.program.queries {
            query.plan.visit(&mut |plan| {
                numbers.extend(plan.index_scan.as_ref().map(|scan| scan.number));
            });
        }

        for number in numbers {
            let TableIndex { table, index } = &self.program.table_indexes[number];
            let reader = self.session.environment.open_index(table, index)?;
            self.index_reads.readers.insert(number, reader);
        }
        Ok(())
    }

    /// Returns the rows in the ranges of a scan that meet its first `condition_count` conditions.
    pub(super) fn index_rows(
        &mut self,
        plan: Arc<Plan>,
        scan: Arc<IndexScan>,
        condition_count: usize,
    ) -> Result<Rows> {
        let program = Arc::clone(&self.program);
        let KeyRanges {
            mut prefixes,
            suffix,
        } = self.key_ranges(&scan, &program.table_indexes[scan.number].index)?;
        // They are taken from the end.
        if scan.direction == ScanDirection::Forward {
            prefixes.reverse();
        }

        let reader = Arc::clone(&self.index_reads.readers[&scan.number]);
        let slots = plan.slots[0]..plan.slots[0] + plan.slots.len();
        let columns = Vec::from_iter(plan.live.iter().map(|slot| slot - slots.start));
        let mut current: Option<Box<dyn Scan>> = None;
        Ok(Box::new(move |run| {
            loop {
                run.session.step()?;
                if let Some(rows) = &mut current
                    && rows.next(&mut run.slots[slots.clone()])?
                {
                    run.index_reads.count(&scan, |cost| cost.rows += 1);
                    if run.satisfies(&plan.exprs[..condition_count])? {
                        return Ok(true);
                    }
                } else if let Some(prefix) = prefixes.pop() {
                    run.index_reads.count(&scan, |cost| cost.seeks += 1);
                    current = Some(reader.scan_columns(
                        &suffix.range(prefix),
                        scan.direction,
                        &columns,
                    )?);
                } else {
                    return Ok(false);
                }
            }
        }))
    }

    /// Whether the next outer row should run this second input of a hash table's step.
    pub(super) fn prefers_lookup(&self, plan: &Plan) -> Result<bool> {
        let scan = plan.spine().find_map(|it| it.index_scan.as_ref());
        let Some((scan, lookup)) = scan.and_then(|scan| Some((scan, scan.lookup?))) else {
            unreachable!("the planner puts a lookup here")
        };
        let Some(LookupCost { seeks, rows }) = self.index_reads.costs.get(&lookup.id).copied()
        else {
            return Ok(true);
        };

        let table_rows = self.index_reads.readers[&scan.number].row_count()?;
        Ok(if lookup.returns_all_rows {
            let tests = seeks.saturating_mul(table_rows);
            seeks * ROWS_PER_SEEK + rows <= table_rows + tests / TESTS_PER_READ
        } else {
            // Rows that are read once are no loss, because the hash table needs them too.
            seeks * ROWS_PER_SEEK <= table_rows && rows <= table_rows
        })
    }
}
