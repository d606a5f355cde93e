//! Moves what is the same for all rows out of expressions, so that it is computed once.
use super::{Comparison, Expr, Op, Program, inference::split_row_equality};
use crate::{data::cast, functions::Body, syntax::tree::Quantifier};

/// When a constant is evaluated. That matters if it fails, as `1 / 0` does.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Evaluation {
    /// When the query starts, even if it has no rows.
    Eager,
    /// When a row first needs it.
    Lazy,
}

impl Program {
    /// Returns whether the expression is constant. If it is not, its constant parts are hoisted.
    pub(super) fn simplify(&mut self, expr: &mut Expr, evaluation: Evaluation) -> bool {
        split_row_equality(expr);
        self.summarize_subquery(expr);

        let evaluation = match expr.op {
            // These may never reach some of their operands.
            Op::Case | Op::Coalesce | Op::And | Op::Or => Evaluation::Lazy,
            _ => evaluation,
        };
        let are_constant: Vec<bool> = expr
            .operands
            .iter_mut()
            .map(|operand| self.simplify(operand, evaluation))
            .collect();
        if depends_only_on_operands(&expr.op) && !are_constant.contains(&false) {
            return true;
        }

        remove_needless_cast(expr);
        if let [_, true] = are_constant[..] {
            search_constant_array(expr);
        }

        for (operand, is_constant) in expr.operands.iter_mut().zip(are_constant) {
            if is_constant {
                self.hoist(operand, evaluation);
            }
        }
        false
    }

    /// Moves a constant expression into [`Program::constants`], and leaves an [`Op::Once`] for it.
    pub(super) fn hoist(&mut self, expr: &mut Expr, evaluation: Evaluation) {
        if matches!(expr.op, Op::Constant(_) | Op::Parameter(_)) {
            return;
        }

        // Subqueries and the environment's functions can be slow, so they run only on demand.
        let index = self.constants.len();
        if evaluation == Evaluation::Eager
            && !expr.has_subquery()
            && expr.find(&is_external_call).is_none()
        {
            self.eager_constants.push(index);
        }
        self.constants.push(expr.replace(Op::Once(index)));
    }
}

pub(crate) fn depends_only_on_operands(op: &Op) -> bool {
    match op {
        Op::Column(_) | Op::Subject | Op::Grouping => false,
        Op::Call(function) => function.is_scalar() && !function.is_volatile(),
        _ => true,
    }
}

fn is_external_call(expr: &Expr) -> bool {
    matches!(&expr.op, Op::Call(function) if matches!(function.body, Body::External))
}

/// Removes a cast of a column that changes no value. Only a bare column can bound a scan.
pub(crate) fn remove_needless_cast(expr: &mut Expr) {
    if let (Op::Cast, [operand]) = (&expr.op, expr.operands.as_slice())
        && let Some(slot) = operand.slot()
        && expr.modifier < 0
        && cast::keeps_value(operand.kind, expr.kind)
    {
        *expr = expr.stand_in(Op::Column(slot));
    }
}

/// Turns `value = ANY (array)` into a binary search. The array must be constant, so that it is
/// sorted only once.
pub(crate) fn search_constant_array(expr: &mut Expr) {
    let Op::Quantified(Quantifier::Any, test) = &expr.op else {
        return;
    };

    if let Op::Compare(Comparison::Equal) | Op::CompareRows(Comparison::Equal) = **test {
        let array = expr.operands.remove(1);
        let kind = array.kind;
        expr.op = Op::InSet;
        expr.operands
            .push(Expr::new(Op::SortedSet, vec![array], kind));
    }
}
