//! Judges rows of which only the highest possible time is known, such as those that have expired.
//!
//! A *bound* of a column says that each row has NULL there, or at most that value.
use super::{Expression, RowEvaluator, clock::keeps_order};
use crate::{
    Value,
    plan::{Expr, Op},
};

impl Expression {
    /// Returns a bound of its result, if it grows with a column that has one.
    pub fn upper_bound(
        &self,
        of_column: &dyn Fn(usize) -> Option<Value>,
        evaluator: &mut RowEvaluator,
    ) -> Option<Value> {
        upper_bound(&self.0, of_column, evaluator)
    }

    /// Returns the value at which it ends, if it is a call of `generate_series` with a step.
    pub fn series_end(&self) -> Option<Self> {
        let (Op::Call(function), [_, end, _]) = (&self.0.op, &self.0.operands[..]) else {
            return None;
        };
        (function.name == "generate_series").then(|| Self(end.clone()))
    }

    /// Whether a condition rejects each row, given the columns that are never false.
    pub fn rejects_all(&self, is_never_false: &dyn Fn(usize) -> bool) -> bool {
        rejects_all(&self.0, is_never_false)
    }
}

fn upper_bound(
    expr: &Expr,
    of_column: &dyn Fn(usize) -> Option<Value>,
    evaluator: &mut RowEvaluator,
) -> Option<Value> {
    match (&expr.op, &expr.operands[..]) {
        (Op::Column(column), _) => return of_column(*column),
        (Op::Case, [_, value, default]) if default.op == Op::Constant(Value::Null) => {
            return upper_bound(value, of_column, evaluator);
        }
        _ => {}
    }

    let mut variables = (0..expr.operands.len()).filter(|it| expr.operands[*it].reads_columns());
    let variable = variables.next().filter(|_| variables.next().is_none())?;
    if !keeps_order(expr, variable) && !is_from_epoch(expr) {
        return None;
    }

    let bound = upper_bound(&expr.operands[variable], of_column, evaluator)?;
    let mut at_bound = expr.clone();
    at_bound.operands[variable].replace(Op::Constant(bound));
    evaluator
        .constant(&at_bound)
        .ok()
        .filter(|it| !it.is_null())
}

fn is_from_epoch(expr: &Expr) -> bool {
    matches!((&expr.op, &expr.operands[..]), (Op::Call(it), [_]) if it.name == "to_timestamp")
}

fn rejects_all(condition: &Expr, is_never_false: &dyn Fn(usize) -> bool) -> bool {
    let rejects = |part: &Expr| rejects_all(part, is_never_false);
    match (&condition.op, &condition.operands[..]) {
        (Op::Not, [operand]) => operand.slot().is_some_and(is_never_false),
        (Op::And, operands) => operands.iter().any(rejects),
        (Op::Or, operands) => operands.iter().all(rejects),
        _ => false,
    }
}
