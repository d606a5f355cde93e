//! Derives `rank <= n` from `ORDER BY rank LIMIT n`, so that a window sees only its first rows.
//!
//! A row with a higher rank has at least `n` rows before it, with or without partitions. The same
//! holds if the query is sorted as its window is.
use super::{
    Rules,
    planner::Planner,
    ranking::ranking_function,
    scalar::{columns, compare, integer},
};
use crate::{
    Type, Value,
    functions::WindowFunction,
    plan::{Comparison, Expr, Plan, Slot, Step, Usage},
};

impl Planner<'_> {
    /// Returns a condition on a rank that all rows within a [`Step::Limit`] meet.
    pub(super) fn implied_rank_bound(&mut self, limit: &Plan) -> Option<Expr> {
        if self.rules < Rules::EarlyReduction || !matches!(limit.step, Step::Limit) {
            return None;
        }
        let rank = self.sorted_rank(limit)?;

        // The translation of the limit reports what is wrong with these.
        let (count, offset, _) = limit.limit_clauses();
        let Value::Int(count) = self.constant(count).ok()?? else {
            return None;
        };
        let end = count.saturating_add(self.constant(offset).ok()??.as_int());
        Some(compare(
            Expr::column(rank, Type::Int8),
            Comparison::AtMost,
            integer(end),
        ))
    }

    /// Returns the slot of a rank that does not fall along the rows of a limit's input.
    fn sorted_rank(&self, limit: &Plan) -> Option<Slot> {
        let sort = &limit.inputs[0];
        let Step::Sort(directions) = &sort.step else {
            return None;
        };
        let mut keys = sort.exprs.clone();
        let window = self.window_below(&sort.inputs[0], &mut keys)?;
        let functions: Vec<_> = window
            .exprs
            .iter()
            .map(ranking_function)
            .collect::<Option<_>>()?;

        if let Some(rank) = keys[0].slot().filter(|slot| window.slots.contains(slot)) {
            return (!directions[0].is_descending).then_some(rank);
        }

        let (window_keys, order) = window.exprs[0].window_keys();
        let window_order = &window_keys[window_keys.len() - order.len()..];
        let is_same = |(own, other): (&Expr, &Expr)| {
            own == other || (own.slot().is_some() && own.slot() == other.slot())
        };
        if order.is_empty()
            || !directions.starts_with(order)
            || !keys.iter().zip(window_order).all(is_same)
        {
            return None;
        }

        // Further keys and `WITH TIES` can choose any peer, whatever its `row_number` is.
        let (.., tie_keys) = limit.limit_clauses();
        let needs_peers = keys.len() > order.len() || !tie_keys.is_empty();
        let usable = (functions.iter())
            .position(|it| !needs_peers || !matches!(it, WindowFunction::RowNumber))?;
        Some(window.slots[usable])
    }

    /// Passes the steps that keep all rows down to a window, and expresses the keys in its terms.
    fn window_below<'p>(&'p self, plan: &'p Plan, keys: &mut [Expr]) -> Option<&'p Plan> {
        let (input, values) = match &plan.step {
            Step::Window => return Some(plan),
            Step::Project => (&plan.inputs[0], &plan.exprs),
            Step::CommonTable(index) if self.program.queries[*index].usage == Usage::Inlined => {
                let query = &self.program.queries[*index];
                (&query.plan, &columns(&query.outputs))
            }
            _ => return None,
        };

        for key in &mut *keys {
            if let Some(position) = plan.slots.iter().position(|it| key.slot() == Some(*it)) {
                key.clone_from(&values[position]);
            }
        }
        self.window_below(input, keys)
    }
}
