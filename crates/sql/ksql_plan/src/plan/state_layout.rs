//! Tells whether two plans give the same meaning to the bytes of their state.
use super::{OperatorKind, Step};
use crate::text::parse_window;

impl Step {
    /// Whether the plans differ only in filters, topics, grace periods, retentions and the ranges
    /// of joins. One can then read the state of the other, although it would have built another.
    pub fn has_state_layout_of(&self, other: &Self) -> bool {
        let layout = |plan: &Self| -> Vec<_> {
            let steps = plan.steps().into_iter();
            steps
                .filter_map(|step| Some((step.kind(), layout_of(step)?)))
                .collect()
        };
        layout(self) == layout(other)
    }
}

/// Returns a text with all that decides about the rows of a step. A filter has none.
fn layout_of(step: &Step) -> Option<String> {
    if let Some((mut operator, expressions)) = step.operator() {
        (operator.grace_ms, operator.retention_ms) = (0, None);
        if let OperatorKind::StreamJoin(join) = &mut operator.kind {
            join.lateness_ms = 0;
        }
        return Some(format!("{operator:?} {}", listed(expressions)));
    }
    if let Some(source) = step.as_source() {
        return Some(format!("{} {}", source.source_schema, source.formats));
    }

    Some(match step {
        Step::StreamFilter(_) | Step::TableFilter(_) => return None,
        Step::StreamSelect(it) | Step::TableSelect(it) => listed(&it.select_expressions),
        Step::StreamFlatMap(it) => listed(&it.table_functions),
        Step::StreamSelectKey(it) | Step::TableSelectKey(it) => listed(&it.key_expressions),
        Step::StreamGroupBy(it) | Step::TableGroupBy(it) => listed(&it.group_by_expressions),
        Step::StreamAggregate(it)
        | Step::StreamWindowedAggregate(it)
        | Step::TableAggregate(it) => {
            let window = it.window_expression.as_deref();
            let shape = window.and_then(|text| Some(parse_window(text).ok()?.shape));
            let functions = listed(&it.aggregation_functions);
            format!("{:?} {functions} {shape:?}", it.non_aggregate_columns)
        }
        Step::StreamStreamJoin(it) => format!("{:?}", it.join_type),
        Step::StreamTableJoin(it) | Step::TableTableJoin(it) => format!("{:?}", it.join_type),
        Step::ForeignKeyJoin(it) => {
            let key = listed(it.left_join_expression.as_slice());
            format!("{:?} {:?} {key}", it.join_type, it.left_join_column_name)
        }
        Step::StreamSink(it) | Step::TableSink(it) => it.formats.to_string(),
        _ => String::new(),
    })
}

fn listed(items: &[impl ToString]) -> String {
    let texts: Vec<String> = items.iter().map(ToString::to_string).collect();
    texts.join(", ")
}
