//! Finds the steps whose rows an execution may read to the end and sort, if that saves work.
//!
//! The rows of a partition come in the order of their offsets. SQL does not promise that, but the
//! values of `array_agg`, `row_number() OVER ()` and `LIMIT` depend on it.
use super::{Expr, Op, Plan, Step};
use std::sync::Arc;

const AGGREGATES_WITHOUT_ORDER: &[&str] =
    &["count", "sum", "avg", "min", "max", "bool_and", "bool_or"];

/// Sets [`Plan::may_reorder`] in a plan. `is_free` says whether its reader takes all rows in any
/// order. Returns whether the rows come from tables, and no step has given them an order.
pub(super) fn mark_reorderable(plan: &mut Plan, is_free: bool) -> bool {
    let (are_inputs_free, mut is_unordered) = match plan.step {
        Step::Scan(_)
        | Step::Filter
        | Step::Project
        | Step::Append
        | Step::Join(_)
        | Step::Index { .. } => (is_free, true),
        Step::Aggregate { .. } => (plan.exprs.iter().all(ignores_order), true),
        Step::Sort(_) => (true, false),
        _ => (false, false),
    };

    is_unordered &= plan.sorted_keys == 0;
    for input in &mut plan.inputs {
        is_unordered &= mark_reorderable(Arc::make_mut(input), are_inputs_free);
    }
    plan.may_reorder = is_free && is_unordered;
    is_unordered
}

fn ignores_order(expr: &Expr) -> bool {
    let Op::Aggregate { order, .. } = &expr.op else {
        return true;
    };
    !order.is_empty()
        || AGGREGATES_WITHOUT_ORDER.contains(&expr.operands[0].function().name.as_str())
}
