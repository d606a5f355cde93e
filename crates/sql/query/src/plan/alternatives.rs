//! Makes a hash lookup of a condition such as `a.sender = b.id OR a.receiver = b.id`.
//!
//! The hash table has each row once for each branch of the `OR`, under the number of that branch
//! and the row's side of its equality. An outer row looks up each branch in turn, and leaves out
//! the rows that an earlier branch has found.
use super::{
    Comparison, Expr, Op, Plan, Program, Slots, Step,
    conditions::{conjuncts, extract_keys},
    constants::remove_needless_cast,
};
use crate::{Type, Value, syntax::tree::JoinKind};
use std::sync::Arc;

/// Each branch takes the memory of a whole hash table.
const MAX_BRANCHES: usize = 4;

/// An equality that one branch of an `OR` requires.
pub(super) struct Alternative {
    own: Expr,
    outer: Expr,
}

/// Returns an equality for each branch, if the condition is an `OR` whose branches all have one.
pub(super) fn alternatives(condition: &Expr, own: &Slots) -> Option<Vec<Alternative>> {
    if condition.op != Op::Or || !(2..=MAX_BRANCHES).contains(&condition.operands.len()) {
        return None;
    }

    let of_branch = |branch: &Expr| {
        let mut keys = extract_keys(&mut conjuncts(vec![branch.clone()]), own);
        keys.iter_mut().for_each(remove_needless_cast);
        let probes = keys.split_off(keys.len() / 2);

        // Other expressions could fail for a row whose earlier branch is true.
        keys.into_iter()
            .zip(probes)
            .find(|(own, outer)| own.slot().is_some() && outer.slot().is_some())
            .map(|(own, outer)| Alternative { own, outer })
    };
    condition.operands.iter().map(of_branch).collect()
}

impl Program {
    /// Gives keys to a [`Step::Index`] without any. The result has the rows that match at least one
    /// alternative, each of them once.
    pub(super) fn look_up_alternatives(&mut self, mut index: Plan, all: &[Alternative]) -> Plan {
        let (stored_branches, stored_branch) = self.branch_numbers(all.len());
        let (probed_branches, probed_branch) = self.branch_numbers(all.len());
        let key = by_branch(&stored_branch, all.iter().map(|it| it.own.clone()));
        let probe = by_branch(&probed_branch, all.iter().map(|it| it.outer.clone()));

        let is_new = by_branch(
            &probed_branch,
            (0..all.len()).map(|branch| matches_none(&all[..branch])),
        );

        let rows = cross_join(index.pop_input(), stored_branches);
        index.inputs.push(Arc::new(rows));
        index.exprs = vec![stored_branch, key, probed_branch, probe];
        cross_join(probed_branches, index.filtered(vec![is_new]))
    }

    /// Returns a plan with a row for each branch, and the column that has its number.
    fn branch_numbers(&mut self, count: usize) -> (Plan, Expr) {
        let slot = self.slot_count;
        self.slot_count += 1;
        let rows = Plan::new(Step::Values, Vec::new(), (0..count).map(number).collect());
        (rows.writing(vec![slot]), Expr::column(slot, Type::Int4))
    }
}

/// Returns `CASE branch WHEN 0 THEN ... WHEN 1 THEN ... END`. The results may differ in type.
fn by_branch(branch: &Expr, results: impl Iterator<Item = Expr>) -> Expr {
    let mut operands = Vec::new();
    for (index, result) in results.enumerate() {
        operands.extend([equality(branch, &number(index)), result]);
    }
    operands.push(Expr::constant(Value::Null, Type::Unknown));
    Expr::new(Op::Case, operands, Type::Unknown)
}

fn matches_none(alternatives: &[Alternative]) -> Expr {
    let equalities = alternatives.iter().map(|it| equality(&it.own, &it.outer));
    let matches_any = Expr::new(Op::Or, equalities.collect(), Type::Bool);
    let is_true = Expr::new(Op::Is(Some(true)), vec![matches_any], Type::Bool);
    Expr::new(Op::Not, vec![is_true], Type::Bool)
}

fn equality(left: &Expr, right: &Expr) -> Expr {
    let sides = vec![left.clone(), right.clone()];
    Expr::new(Op::Compare(Comparison::Equal), sides, Type::Bool)
}

fn number(branch: usize) -> Expr {
    Expr::constant(Value::Int(branch as i64), Type::Int4)
}

fn cross_join(first: Plan, second: Plan) -> Plan {
    Plan::new(Step::Join(JoinKind::Inner), vec![first, second], Vec::new())
}
