//! Sorts the rows that run a subquery, once that is cheaper than taking them as they come.
//!
//! When the memo is full, a correlated subquery can run again for each row, which is quadratic. And
//! a table that has spilled is read at a random place for each row. In the order of the outer
//! columns, the subquery runs once for each of their values, and its table is read once.
//!
//! Unlike a rewrite into joins, this never runs a subquery for a row that does not need it, so it
//! adds no errors. It also needs no estimates.
use super::{Execution, Rows};
use crate::{
    Result,
    plan::{Expr, Op, Plan},
    syntax::tree::Direction,
};
use std::sync::Arc;

/// Sorting a row costs about so many steps.
const SORT_STEPS: u64 = 32;
/// So little work is no reason to read all rows before the next result.
const NEGLIGIBLE_STEPS: u64 = 100_000;

/// A subquery, and the order of the outer rows that suits it.
struct Candidate {
    query: usize,
    keys: Vec<Expr>,
    /// Its avoidable steps before the first of these rows.
    earlier_steps: u64,
}

impl Execution {
    /// Opens the input of a step that evaluates its expressions for each row.
    pub(super) fn open_input(&mut self, plan: &Plan, limit: Option<usize>) -> Result<Rows> {
        let rows = self.open(&plan.inputs[0], limit)?;
        Ok(self.in_cheapest_order(rows, &plan.inputs[0], &plan.exprs))
    }

    /// Returns the rows of `source` in an order that suits the subqueries of the expressions.
    pub(super) fn in_cheapest_order(
        &self,
        mut rows: Rows,
        source: &Arc<Plan>,
        exprs: &[Expr],
    ) -> Rows {
        if !source.may_reorder || self.session.memory.spill_space().is_none() {
            return rows;
        }
        let mut candidates = Vec::new();
        for expr in exprs {
            self.add_candidates(expr, &mut candidates);
        }
        if candidates.is_empty() {
            return rows;
        }

        let source = Arc::clone(source);
        let mut count = 0_u64;
        Box::new(move |run| {
            count += 1;
            if let Some(candidate) = candidates.iter().find(|it| run.is_worth_sorting(it, count)) {
                let order = vec![Direction::default(); candidate.keys.len()];
                rows = run.sort_rows(&mut rows, &source.live, &candidate.keys, &order, None)?;
                candidates.clear();
            }
            rows(run)
        })
    }

    fn is_worth_sorting(&self, candidate: &Candidate, row_count: u64) -> bool {
        let avoidable_steps = self.memo.avoidable_steps(candidate.query) - candidate.earlier_steps;
        avoidable_steps > NEGLIGIBLE_STEPS + row_count * SORT_STEPS
    }

    fn add_candidates(&self, expr: &Expr, candidates: &mut Vec<Candidate>) {
        let mut add = |query: usize, keys: Vec<Expr>| {
            if !keys.is_empty() {
                candidates.push(Candidate {
                    query,
                    keys,
                    earlier_steps: self.memo.avoidable_steps(query),
                });
            }
        };

        match (&expr.op, expr.operands.as_slice()) {
            (Op::Subquery { index, .. }, outer) => add(*index, columns(outer)),
            (Op::InQuery(index), [value, subquery]) => {
                let mut keys = columns(&subquery.operands);
                keys.append(&mut columns(std::slice::from_ref(value)));
                add(*index, keys);
            }
            (_, operands) => {
                for operand in operands {
                    self.add_candidates(operand, candidates);
                }
            }
        }
    }
}

/// Returns the columns that the expressions read. Unlike the expressions, they cannot fail.
fn columns(exprs: &[Expr]) -> Vec<Expr> {
    let of_expr = |expr: &Expr| match expr.op {
        Op::Column(_) => vec![expr.clone()],
        _ => columns(&expr.operands),
    };
    exprs.iter().flat_map(of_expr).collect()
}
