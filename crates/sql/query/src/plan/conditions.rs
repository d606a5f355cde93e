//! Splits lists of conditions, and picks those that can move to another step.
use super::{Comparison, Expr, Op, Plan, Slots, inference::split_row_equality};
use crate::Type;
use std::mem::take;

/// The branches of a larger `OR` are not compared with each other.
const MAX_FACTORED_SIZE: usize = 2000;

/// Splits conditions at each `AND`.
pub(crate) fn conjuncts(conditions: Vec<Expr>) -> Vec<Expr> {
    let mut parts = Vec::new();
    for mut condition in conditions {
        split_row_equality(&mut condition);
        match condition.op {
            Op::And => parts.append(&mut conjuncts(condition.operands)),
            _ => parts.push(condition),
        }
    }
    parts
}

/// Splits conditions at each `AND`, also where `(a AND b) OR (a AND c)` hides `a AND (b OR c)`.
pub(crate) fn factored(conditions: Vec<Expr>) -> Vec<Expr> {
    let mut parts = Vec::new();
    for mut condition in conjuncts(conditions) {
        if condition.op == Op::Or
            && condition.size() <= MAX_FACTORED_SIZE
            && !condition.is_volatile()
        {
            let branches = take(&mut condition.operands).into_iter();
            let branches: Vec<_> = branches.map(|branch| factored(vec![branch])).collect();
            let mut common = branches[0].clone();
            common.retain(|part| branches[1..].iter().all(|branch| branch.contains(part)));

            for mut branch in branches {
                branch.retain(|part| !common.contains(part));
                condition.operands.push(match branch.len() {
                    1 => branch.remove(0),
                    _ => Expr::new(Op::And, branch, Type::Bool),
                });
            }
            parts.append(&mut common);
        }
        parts.push(condition);
    }
    parts
}

/// Removes and returns the conditions that pass a test.
pub(crate) fn extract(conditions: &mut Vec<Expr>, test: &dyn Fn(&Expr) -> bool) -> Vec<Expr> {
    conditions
        .extract_if(.., |condition| test(condition))
        .collect()
}

/// Removes and returns the conditions that read only key columns. Those keep or drop whole groups,
/// so they can run before the grouping.
pub(crate) fn extract_on_keys(conditions: &mut Vec<Expr>, keys: &[Expr]) -> Vec<Expr> {
    extract(conditions, &|condition| {
        !condition.reads(&|slot| keys.iter().all(|key| key.slot() != Some(slot)))
    })
}

/// Removes the equalities between a plan's own slots and others, and returns the expressions of a
/// [`super::Step::Index`].
pub(super) fn extract_keys(conditions: &mut Vec<Expr>, own: &Slots) -> Vec<Expr> {
    let inner_side = |equality: &Expr| {
        let left = &equality.operands[0];
        let right = &equality.operands[1];
        [(left, right), (right, left)]
            .iter()
            .position(|(inner, outer)| inner.reads_only(own) && !outer.reads_any_of(own))
    };
    let mut keys = Vec::new();
    let mut probes = Vec::new();

    for mut condition in take(conditions) {
        if condition.op == Op::Compare(Comparison::Equal)
            && !condition.is_volatile()
            && let Some(side) = inner_side(&condition)
        {
            keys.push(condition.operands.remove(side));
            probes.append(&mut condition.operands);
        } else {
            conditions.push(condition);
        }
    }

    keys.append(&mut probes);
    keys
}

/// Removes the conditions that read nothing that the step computes, and returns them in terms of
/// its input.
pub(crate) fn extract_for_input(plan: &Plan, conditions: &mut Vec<Expr>) -> Vec<Expr> {
    fn rename(expr: &mut Expr, source: &dyn Fn(usize) -> Option<usize>) {
        if let Some(slot) = expr.slot().and_then(source) {
            expr.op = Op::Column(slot);
        }
        expr.operands
            .iter_mut()
            .for_each(|operand| rename(operand, source));
    }

    // Maps a slot to the input's slot with the same value, or to `None` if the step computes it.
    let source = |slot| match plan.slots.iter().position(|written| *written == slot) {
        Some(index) => plan.exprs.get(index)?.slot(),
        None => Some(slot),
    };
    let mut passing = extract(conditions, &|condition| {
        // The plan of a subquery cannot be renamed from here.
        let can_rename = !condition.has_subquery();
        !condition.reads(&|slot| source(slot).is_none_or(|source| source != slot && !can_rename))
    });
    passing
        .iter_mut()
        .for_each(|condition| rename(condition, &source));
    passing
}
