//! Describes a plan for `EXPLAIN`.
use super::{Plan, Program, Step, Usage, bounds};
use crate::{Table, syntax::tree::JoinKind};

impl Program {
    /// Returns a line for each step, which ends with the result of `note`.
    pub(crate) fn explain(&self, note: &dyn Fn(&Plan) -> String) -> Vec<String> {
        let mut lines = Vec::new();

        // The statement is the last query, so it comes first here.
        for (index, query) in self.queries.iter().enumerate().rev() {
            if lines.is_empty() {
                describe(&query.plan, 0, note, &mut lines);
            } else if matches!(query.usage, Usage::Direct | Usage::Materialized) {
                lines.push(format!("Subquery {index}"));
                describe(&query.plan, 1, note, &mut lines);
            }
        }
        lines
    }
}

fn describe(plan: &Plan, depth: usize, note: &dyn Fn(&Plan) -> String, lines: &mut Vec<String>) {
    let label = match &plan.step {
        Step::Scan(table) => &describe_scan(plan, table),
        Step::CommonTable(index) => &format!("Rows of subquery {index}"),
        Step::OneRow | Step::Values => "Values",
        Step::Filter => "Filter",
        Step::Project => "Project",
        Step::Expand => "Function scan",
        Step::Join(JoinKind::Inner) => "Join",
        Step::Join(JoinKind::Left) => "Left join",
        Step::Join(JoinKind::Right) => "Right join",
        Step::Join(JoinKind::Full) => "Full join",
        Step::Index { .. } if plan.exprs.is_empty() => "Materialize",
        Step::Index { .. } => "Hash",
        Step::Aggregate { .. } => "Aggregate",
        Step::Window => "Window",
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
    plan.inputs
        .iter()
        .for_each(|input| describe(input, depth + 1, note, lines));
}

fn describe_scan(scan: &Plan, table: &Table) -> String {
    let name = |slot: usize| table.columns[slot - scan.slots[0]].name.as_str();
    let columns: Vec<_> = scan.live.iter().map(|slot| name(*slot)).collect();
    let bounded: Vec<_> = bounds(scan).iter().map(|bound| name(bound.slot)).collect();

    let mut label = format!("Scan {} ({})", table.name, columns.join(", "));
    if !bounded.is_empty() {
        label += ", bounds on ";
        label += &bounded.join(", ");
    }
    label
}
