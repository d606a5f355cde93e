//! Drops the columns that nothing reads, and moves what is the same for all rows out of expressions.
use super::{Comparison, Expr, Op, Plan, Program, Slots, Step, inference::split_row_equality};
use crate::{data::cast, functions::Body, syntax::tree::Quantifier};
use std::{mem::take, sync::Arc};

impl Program {
    /// `needed` has the slots that later steps read, and gets those that the plan reads.
    pub(super) fn prune(&mut self, plan: &mut Plan, needed: &mut Slots) {
        let required = match plan.step {
            Step::Project | Step::Window => Some(0),
            Step::Aggregate { key_count, .. } => Some(key_count),
            _ => None,
        };
        if let Some(required) = required {
            for (slot, expr) in take(&mut plan.slots).into_iter().zip(take(&mut plan.exprs)) {
                if plan.slots.len() < required || needed.contains(&slot) || expr.is_volatile() {
                    plan.slots.push(slot);
                    plan.exprs.push(expr);
                }
            }
            if plan.exprs.is_empty() && !matches!(plan.step, Step::Aggregate { .. }) {
                *plan = plan.pop_input();
                return self.prune(plan, needed);
            }
        }

        if matches!(plan.step, Step::Scan(_)) {
            plan.exprs
                .iter()
                .for_each(|condition| condition.add_slots(needed));
        }

        plan.live = plan.written_slots().intersection(needed).copied().collect();
        for expr in &mut plan.exprs {
            expr.add_slots(needed);
            // A function in `FROM` must stay a call.
            if self.simplify(expr, true) && !matches!(plan.step, Step::Expand) {
                self.hoist(expr, true);
            }
        }

        // The second input of a join reads the first.
        for input in plan.inputs.iter_mut().rev() {
            self.prune(Arc::make_mut(input), needed);
        }
    }

    /// Returns whether the expression is constant. If it is not, its constant parts are hoisted.
    fn simplify(&mut self, expr: &mut Expr, is_eager: bool) -> bool {
        split_row_equality(expr);
        let is_eager = is_eager && !matches!(expr.op, Op::Case | Op::Coalesce | Op::And | Op::Or);
        let constant: Vec<bool> = expr
            .operands
            .iter_mut()
            .map(|operand| self.simplify(operand, is_eager))
            .collect();
        let is_pure = match &expr.op {
            Op::Column(_) | Op::Subject | Op::Grouping => false,
            Op::Call(function) => function.is_scalar() && !function.is_volatile(),
            _ => true,
        };
        if is_pure && !constant.contains(&false) {
            return true;
        }

        match (&expr.op, expr.operands.as_slice()) {
            (
                Op::Cast,
                [
                    Expr {
                        op: Op::Column(slot),
                        kind,
                        ..
                    },
                ],
            ) if expr.modifier < 0 && cast::keeps_value(*kind, expr.kind) => {
                *expr = expr.stand_in(Op::Column(*slot));
            }
            (Op::Quantified(Quantifier::Any, test), [_, array])
                if constant[1]
                    && matches!(
                        **test,
                        Op::Compare(Comparison::Equal) | Op::CompareRows(Comparison::Equal)
                    ) =>
            {
                let kind = array.kind;
                let set = Expr::new(Op::SortedSet, expr.operands.split_off(1), kind);
                expr.op = Op::InSet;
                expr.operands.push(set);
            }
            _ => {}
        }

        for (operand, _) in expr
            .operands
            .iter_mut()
            .zip(constant)
            .filter(|(_, is_constant)| *is_constant)
        {
            self.hoist(operand, is_eager);
        }
        false
    }

    fn hoist(&mut self, expr: &mut Expr, is_eager: bool) {
        if matches!(expr.op, Op::Constant(_) | Op::Parameter(_)) {
            return;
        }
        let is_external = |part: &Expr| matches!(&part.op, Op::Call(function) if matches!(function.body, Body::External));
        if is_eager && !expr.has_subquery() && expr.find(&is_external).is_none() {
            self.eager_constants.push(self.constants.len());
        }
        self.constants
            .push(expr.replace(Op::Once(self.constants.len())));
    }
}
