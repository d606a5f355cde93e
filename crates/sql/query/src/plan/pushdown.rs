//! Moves conditions toward the scans, and makes sure that no scan runs again for each row of another.
//!
//! The second input of a join, a correlated subquery and a recursive term are all repeated. Their largest parts that
//! read no outer column go into a [`Step::Index`], whose keys are the equalities with outer columns. That one rule
//! gives hash joins and hashed subqueries.
use super::{
    Comparison, Expr, Op, Plan, Program, Slots, Step, Usage, inference::split_row_equality,
};
use crate::Type;
use base::{ColdSort, CollectOrdered};
use std::{mem::take, sync::Arc};

/// A larger condition is not copied to the sides of a union.
const MAX_COPIED_SIZE: usize = 200;

/// How often a plan runs in one execution.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Frequency {
    Once,
    Repeated,
}

pub(crate) fn optimize(program: &mut Program) {
    for index in 0..program.queries.len() {
        let usage = program.queries[index].usage;
        if matches!(usage, Usage::Unused | Usage::Inlined) {
            continue;
        }

        let plan = program.take_query(index);
        let mut plan = if usage == Usage::Materialized {
            program.index(plan, Vec::new(), Vec::new())
        } else {
            let frequency = if plan.outer_slots().is_empty() {
                Frequency::Once
            } else {
                Frequency::Repeated
            };
            program.push(plan, Vec::new(), frequency)
        };

        let mut needed = program.queries[index].outputs.iter().copied().collect_set();
        program.prune(&mut plan, &mut needed);
        program.queries[index].plan = Arc::new(plan);
    }
}

impl Program {
    fn take_query(&mut self, index: usize) -> Plan {
        Arc::unwrap_or_clone(take(&mut self.queries[index].plan))
    }

    /// Returns a plan for the rows of `plan` that meet the conditions.
    pub(super) fn push(
        &mut self,
        mut plan: Plan,
        mut conditions: Vec<Expr>,
        frequency: Frequency,
    ) -> Plan {
        if frequency == Frequency::Repeated
            && !matches!(plan.step, Step::OneRow)
            && !plan.is_volatile()
            && plan.outer_slots().is_empty()
        {
            return self.lookup(plan, conditions);
        }

        conditions.cold_sort_by_key(Expr::has_subquery);
        let passing = match &plan.step {
            Step::Scan(_) => {
                return Plan {
                    exprs: conditions,
                    ..plan
                };
            }
            Step::Join(kind) => return self.join(*kind, plan, conditions, frequency),
            Step::Filter => {
                let mut own = conjuncts(take(&mut plan.exprs));
                let volatile = extract(&mut own, &Expr::is_volatile);
                own.append(&mut conditions);
                return self
                    .push(plan.pop_input(), own, frequency)
                    .filtered(volatile);
            }
            Step::CommonTable(index) if self.queries[*index].usage == Usage::Inlined => {
                let outputs = self.queries[*index]
                    .outputs
                    .iter()
                    .map(|slot| Expr::column(*slot, Type::Unknown))
                    .collect();
                let inlined = self
                    .take_query(*index)
                    .then(Step::Project, outputs)
                    .writing(plan.slots);
                return self.push(inlined, conditions, frequency);
            }
            Step::Project | Step::Expand | Step::Sort(_) => translate(&plan, &mut conditions),
            Step::Aggregate {
                key_count: 1..,
                sets,
            } if sets.len() == 1 => translate(&plan, &mut conditions),
            Step::Distinct => extract_on_keys(&mut conditions, &plan.exprs),
            Step::Window => {
                let (keys, order) = plan.exprs[0].window_keys();
                extract_on_keys(&mut conditions, &keys[..keys.len() - order.len()])
            }
            Step::Append => extract(&mut conditions, &|condition| {
                condition.size() <= MAX_COPIED_SIZE
            }),
            _ => Vec::new(),
        };

        let count = plan.inputs.len();
        for (input, passing) in take(&mut plan.inputs)
            .into_iter()
            .zip(std::iter::repeat_n(passing, count))
        {
            let is_recursive_term =
                matches!(plan.step, Step::Recursive { .. }) && !plan.inputs.is_empty();
            let frequency = if is_recursive_term {
                Frequency::Repeated
            } else {
                frequency
            };
            plan.inputs.push(Arc::new(self.push(
                Arc::unwrap_or_clone(input),
                passing,
                frequency,
            )));
        }
        plan.filtered(conditions)
    }

    /// Keeps the rows of a plan, to find those that meet conditions on outer columns.
    pub(super) fn lookup(&mut self, plan: Plan, mut conditions: Vec<Expr>) -> Plan {
        let own = plan.written_slots();
        let local = extract(&mut conditions, &|condition| {
            !condition.reads(&|slot| !own.contains(&slot))
        });
        let keys = extract_keys(&mut conditions, &own);
        self.index(plan, local, keys).filtered(conditions)
    }

    pub(super) fn index(&mut self, plan: Plan, conditions: Vec<Expr>, keys: Vec<Expr>) -> Plan {
        let id = self.index_count;
        let outer = plan.outer_slots();
        self.index_count += 1;
        let frequency = if outer.is_empty() {
            Frequency::Once
        } else {
            Frequency::Repeated
        };
        self.push(plan, conditions, frequency)
            .then(Step::Index { id, outer }, keys)
    }
}

/// Splits conditions at each `AND`.
pub(super) fn conjuncts(conditions: Vec<Expr>) -> Vec<Expr> {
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

/// Removes and returns the conditions that pass a test.
pub(super) fn extract(conditions: &mut Vec<Expr>, test: &dyn Fn(&Expr) -> bool) -> Vec<Expr> {
    conditions
        .extract_if(.., |condition| test(condition))
        .collect()
}

fn extract_on_keys(conditions: &mut Vec<Expr>, keys: &[Expr]) -> Vec<Expr> {
    extract(conditions, &|condition| {
        !condition.reads(&|slot| keys.iter().all(|key| key.slot() != Some(slot)))
    })
}

/// Removes the equalities between a plan's own slots and others, and returns the expressions of a [`Step::Index`].
pub(super) fn extract_keys(conditions: &mut Vec<Expr>, own: &Slots) -> Vec<Expr> {
    let is_inner = |side: &Expr| !side.reads(&|slot| !own.contains(&slot));
    let is_outer = |side: &Expr| !side.reads(&|slot| own.contains(&slot));
    let inner_side = |equality: &Expr| {
        (0..2).find(|side| {
            is_inner(&equality.operands[*side]) && is_outer(&equality.operands[1 - side])
        })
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

/// Removes the conditions that read nothing that the step computes, and returns them in terms of its input.
fn translate(plan: &Plan, conditions: &mut Vec<Expr>) -> Vec<Expr> {
    fn rename(expr: &mut Expr, source: &dyn Fn(usize) -> Option<usize>) {
        if let Some(slot) = expr.slot().and_then(source) {
            expr.op = Op::Column(slot);
        }
        expr.operands
            .iter_mut()
            .for_each(|operand| rename(operand, source));
    }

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
