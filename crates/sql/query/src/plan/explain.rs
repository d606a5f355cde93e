//! Describes a plan for `EXPLAIN`.
use super::{IndexScan, Plan, Program, Step, Usage, bounds};
use crate::{IndexKind, ScanDirection, Table, syntax::tree::JoinKind};

impl Program {
    /// Returns a line for each step, which ends with the result of `note`.
    pub(crate) fn explain(&self, note: &dyn Fn(&Plan) -> String) -> Vec<String> {
        let mut lines = Vec::new();

        // The statement is the last query, so it comes first here.
        for (index, query) in self.queries.iter().enumerate().rev() {
            if lines.is_empty() {
                self.describe(&query.plan, 0, note, &mut lines);
            } else if matches!(query.usage, Usage::Direct | Usage::Materialized) {
                lines.push(format!("Subquery {index}"));
                self.describe(&query.plan, 1, note, &mut lines);
            }
        }
        lines
    }

    fn describe(
        &self,
        plan: &Plan,
        depth: usize,
        note: &dyn Fn(&Plan) -> String,
        lines: &mut Vec<String>,
    ) {
        let label = match &plan.step {
            Step::Scan(table) => &match &plan.index_scan {
                Some(scan) => self.describe_index_scan(plan, table, scan),
                None => describe_scan(plan, table),
            },
            Step::CommonTable(index) => &format!("Rows of subquery {index}"),
            Step::OneRow | Step::Values => "Values",
            Step::Filter | Step::Timed(_) => "Filter",
            Step::Project => "Project",
            Step::Expand => "Function scan",
            Step::Join(JoinKind::Inner) => "Join",
            Step::Join(JoinKind::Left) => "Left join",
            Step::Join(JoinKind::Right) => "Right join",
            Step::Join(JoinKind::Full) => "Full join",
            Step::Index { .. } if plan.inputs.len() > 1 => {
                "Index lookup, or one scan for many lookups"
            }
            Step::Index { .. } if plan.exprs.is_empty() => "Materialize",
            Step::Index { .. } => "Hash",
            Step::Nearest { .. } => "Search for the nearest row",
            Step::Aggregate { .. } => "Aggregate",
            Step::Window => "Window",
            Step::Sort(_) if plan.sorted_keys > 0 => "Incremental sort",
            Step::Sort(_) => "Sort",
            Step::Distinct => "Distinct",
            Step::Limit => "Limit",
            Step::Append => "Append",
            Step::Intersect => "Intersect",
            Step::Except => "Except",
            Step::Recursive { .. } => "Recursive union",
            Step::WorkTable => "Work table",
        };

        lines.push("  ".repeat(depth) + label + &note(plan));

        // A lookup runs before its hash table is built, so it is shown first.
        let mut inputs = Vec::from_iter(&plan.inputs);
        if matches!(plan.step, Step::Index { .. }) {
            inputs.reverse();
        }
        for input in inputs {
            self.describe(input, depth + 1, note, lines);
        }
    }

    fn describe_index_scan(&self, plan: &Plan, table: &Table, scan: &IndexScan) -> String {
        let index = &self.table_indexes[scan.number].index;
        let name = match &index.kind {
            IndexKind::Key | IndexKind::KeyPrefix => "its key",
            IndexKind::Secondary(name) => name,
        };
        let order = match scan.direction {
            _ if scan.sorted_keys == 0 => "",
            ScanDirection::Forward => ", in order",
            ScanDirection::Backward => ", in reverse order",
        };

        let bounded = &index.columns[..scan.bounded_columns()];
        let bounds = describe_bounds(table, bounded.iter().map(|column| column.position));
        format!(
            "Index scan {} using {name}{order}{bounds}",
            describe_table(plan, table)
        )
    }
}

fn describe_scan(scan: &Plan, table: &Table) -> String {
    let bounded = bounds(scan).into_iter().map(|it| it.slot - scan.slots[0]);
    format!(
        "Scan {}{}",
        describe_table(scan, table),
        describe_bounds(table, bounded)
    )
}

fn describe_table(scan: &Plan, table: &Table) -> String {
    let columns = scan.live.iter().map(|slot| slot - scan.slots[0]);
    format!("{} ({})", table.name, column_names(table, columns))
}

fn describe_bounds(table: &Table, columns: impl Iterator<Item = usize>) -> String {
    match column_names(table, columns).as_str() {
        "" => String::new(),
        names => format!(", bounds on {names}"),
    }
}

fn column_names(table: &Table, columns: impl Iterator<Item = usize>) -> String {
    Vec::from_iter(columns.map(|column| table.columns[column].name.as_str())).join(", ")
}
