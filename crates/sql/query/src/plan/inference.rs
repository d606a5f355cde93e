//! Derives further conditions from those that a query has, so that more of them reach the scans.
use super::{Comparison, Expr, Op, Slot, Slots};
use crate::Type;

/// Nothing is inferred from more conditions, or from larger ones.
const MAX_CONDITIONS: usize = 50;
const MAX_SIZE: usize = 200;

/// Rewrites `(a, b) = (c, d)` as `a = c AND b = d`.
pub(super) fn split_row_equality(condition: &mut Expr) {
    if condition.op == Op::CompareRows(Comparison::Equal)
        && condition
            .operands
            .iter()
            .all(|side| matches!(side.op, Op::Row(_)))
    {
        let left = condition.operands.remove(0);
        let right = condition.operands.remove(0);
        let equality = |(left, right)| {
            Expr::new(
                Op::Compare(Comparison::Equal),
                vec![left, right],
                Type::Bool,
            )
        };

        let pairs = left.operands.into_iter().zip(right.operands);
        condition.op = Op::And;
        condition.operands = pairs.map(equality).collect();
    }
}

/// From `a = b` among the equalities and `a = 5` or `a IN (...)` among the facts, returns the same
/// for `b`.
pub(crate) fn carry_constants(equalities: &[Expr], facts: &[Expr]) -> Vec<Expr> {
    let mut inferred = Vec::new();
    for equality in equalities
        .iter()
        .take(MAX_CONDITIONS)
        .filter(|it| it.op == Op::Compare(Comparison::Equal))
    {
        let (Some(left), Some(right)) = (equality.operands[0].slot(), equality.operands[1].slot())
        else {
            continue;
        };

        for fact in facts.iter().take(MAX_CONDITIONS) {
            if let Some(slot) = fixed_column(fact)
                && [left, right].contains(&slot)
                && inferred.len() < MAX_CONDITIONS
            {
                let mut copy = fact.clone();
                copy.operands[0].op = Op::Column(if slot == left { right } else { left });
                inferred.push(copy);
            }
        }
    }
    inferred
}

/// Returns the column of a condition such as `a = 5` or `a IN (1, 2)`.
fn fixed_column(condition: &Expr) -> Option<Slot> {
    let test = if let Op::Quantified(_, test) = &condition.op {
        test
    } else {
        &condition.op
    };
    let (Op::Compare(Comparison::Equal), [column, value]) = (test, condition.operands.as_slice())
    else {
        return None;
    };

    let is_cheap_constant = || {
        value.size() <= MAX_SIZE
            && !value.reads_columns()
            && !value.is_volatile()
            && !value.has_subquery()
    };
    column.slot().filter(|_| is_cheap_constant())
}

/// Whether a condition cannot be true while these slots are NULL. Such a condition makes an outer
/// join an inner one.
pub(crate) fn rejects_nulls(condition: &Expr, slots: &Slots) -> bool {
    let is_null = |operand: &Expr| {
        let column = if operand.op == Op::Cast {
            &operand.operands[0]
        } else {
            operand
        };
        column.slot().is_some_and(|slot| slots.contains(&slot))
    };
    matches!(condition.op, Op::Compare(_) | Op::IsNotNull) && condition.operands.iter().any(is_null)
}
