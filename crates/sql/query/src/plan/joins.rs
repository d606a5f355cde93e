//! Orders joins, and gives each condition to the first input that can check it.
//!
//! There are no statistics. The first input is streamed and the others are kept in memory, so a stream goes before a
//! table. After that the order is the written one, except that an input with a condition goes before a cross join.
use super::{
    Expr, Plan, Program, Slot, Slots, Step, Usage,
    inference::{carry_constants, rejects_nulls},
    pushdown::{Frequency, conjuncts, extract, extract_keys},
};
use crate::syntax::tree::JoinKind;
use std::{mem::take, sync::Arc};

/// With more inputs than this left, the written order stays.
const MAX_REORDERED_INPUTS: usize = 20;

struct Input {
    plan: Plan,
    own: Slots,
    outer: Vec<Slot>,
}

impl Program {
    pub(super) fn join(
        &mut self,
        kind: JoinKind,
        mut plan: Plan,
        mut conditions: Vec<Expr>,
        frequency: Frequency,
    ) -> Plan {
        if kind == JoinKind::Inner {
            return self.inner_join(plan, conditions, frequency);
        }
        if kind == JoinKind::Right {
            plan.inputs.reverse();
        }

        let right = plan.pop_input();
        let left = plan.pop_input();
        let mut on = conjuncts(plan.exprs);
        let nullable = right.written_slots();
        if kind == JoinKind::Full {
            let keys = extract_keys(&mut on, &nullable);
            let inputs = vec![
                self.push(left, Vec::new(), frequency),
                self.index(right, Vec::new(), keys),
            ];
            return Plan::new(Step::Join(kind), inputs, on).filtered(conditions);
        }

        if conditions
            .iter()
            .any(|condition| rejects_nulls(condition, &nullable))
        {
            return self.inner_join(
                Plan::new(Step::Join(JoinKind::Inner), vec![left, right], on),
                conditions,
                frequency,
            );
        }

        let early = extract(&mut conditions, &|condition| {
            !condition.reads(&|slot| nullable.contains(&slot))
        });
        on.append(&mut carry_constants(&on, &early));
        if frequency == Frequency::Once
            && self.is_stream(&right)
            && !self.is_stream(&left)
            && right.outer_slots().is_empty()
        {
            let local = extract(&mut on, &|condition| {
                !condition.is_volatile() && !condition.reads(&|slot| !nullable.contains(&slot))
            });
            let keys = extract_keys(&mut on, &left.written_slots());
            let inputs = vec![
                self.push(right, local, frequency),
                self.index(left, early, keys),
            ];
            return Plan::new(Step::Join(JoinKind::Right), inputs, on).filtered(conditions);
        }

        let volatile = extract(&mut on, &Expr::is_volatile);
        let right = self
            .second_input(right, on, &left.written_slots())
            .filtered(volatile);
        let inputs = vec![self.push(left, early, frequency), right];
        Plan::new(Step::Join(JoinKind::Left), inputs, Vec::new()).filtered(conditions)
    }

    fn inner_join(&mut self, plan: Plan, mut conditions: Vec<Expr>, frequency: Frequency) -> Plan {
        let mut pending = plan.written_slots();
        let mut available = Slots::new();
        let mut inputs = Vec::new();
        let mut joined = None;
        flatten(plan, &mut inputs, &mut conditions);

        let volatile = extract(&mut conditions, &Expr::is_volatile);
        conditions.append(&mut carry_constants(&conditions, &conditions));
        while !inputs.is_empty() {
            let Input { plan, own, .. } =
                inputs.remove(self.choose(&inputs, &conditions, &available, &pending));
            pending.retain(|slot| !own.contains(slot));
            let ready = extract(&mut conditions, &|condition| {
                !condition.reads(&|slot| pending.contains(&slot))
            });
            joined = Some(match joined {
                None => self.push(plan, ready, frequency),
                Some(left) => Plan::new(
                    Step::Join(JoinKind::Inner),
                    vec![left, self.second_input(plan, ready, &available)],
                    Vec::new(),
                ),
            });
            available.extend(&own);
        }
        joined.unwrap_or_default().filtered(volatile)
    }

    fn second_input(&mut self, plan: Plan, conditions: Vec<Expr>, first: &Slots) -> Plan {
        let is_lateral = plan.outer_slots().iter().any(|slot| first.contains(slot));
        if is_lateral {
            self.push(plan, conditions, Frequency::Repeated)
        } else {
            self.lookup(plan, conditions)
        }
    }

    /// Returns the index of the input to join next.
    fn choose(
        &self,
        inputs: &[Input],
        conditions: &[Expr],
        available: &Slots,
        pending: &Slots,
    ) -> usize {
        // The work table changes in each round, so a hash table of it could not be kept.
        if let Some(index) = inputs
            .iter()
            .position(|input| matches!(input.plan.step, Step::WorkTable))
        {
            return index;
        }

        let is_preferred = |input: &Input| {
            if available.is_empty() {
                return self.is_stream(&input.plan);
            }
            conditions.iter().any(|condition| {
                condition.reads(&|slot| available.contains(&slot))
                    && !condition
                        .reads(&|slot| pending.contains(&slot) && !input.own.contains(&slot))
            })
        };

        if inputs.len() > MAX_REORDERED_INPUTS {
            return 0;
        }
        inputs
            .iter()
            .position(|input| {
                !input.outer.iter().any(|slot| pending.contains(slot)) && is_preferred(input)
            })
            .unwrap_or(0)
    }

    /// Whether a plan has about a row for each record of a stream.
    fn is_stream(&self, plan: &Plan) -> bool {
        match &plan.step {
            Step::Scan(table) => table.key.is_empty(),
            Step::CommonTable(index) if self.queries[*index].usage == Usage::Inlined => {
                self.is_stream(&self.queries[*index].plan)
            }
            Step::Filter | Step::Project | Step::Expand | Step::Append | Step::Join(_) => {
                plan.inputs.iter().any(|input| self.is_stream(input))
            }
            _ => false,
        }
    }
}

fn flatten(mut plan: Plan, inputs: &mut Vec<Input>, conditions: &mut Vec<Expr>) {
    if !matches!(plan.step, Step::Join(JoinKind::Inner)) {
        return inputs.push(Input {
            own: plan.written_slots(),
            outer: plan.outer_slots(),
            plan,
        });
    }
    conditions.append(&mut conjuncts(take(&mut plan.exprs)));
    for input in plan.inputs {
        flatten(Arc::unwrap_or_clone(input), inputs, conditions);
    }
}
