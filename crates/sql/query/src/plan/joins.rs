//! Orders joins, and gives each condition to the first input that can check it.
//!
//! The first input is streamed and the others are kept, so the longest stream goes first. After
//! that the order is the written one, except that an input with an equality goes before one with
//! another condition, and that before a cross join.
//!
//! Indexes overrule that: an input with few rows goes first if all others can be looked up from it.
use super::{
    Comparison, Expr, Op, Plan, Program, Slot, Slots, Step,
    alternatives::alternatives,
    conditions::{conjuncts, extract, extract_keys, factored},
    index_choice::WantedOrder,
    inference::{carry_constants, rejects_nulls},
    pushdown::Frequency,
    restrictions::Place,
    sizes::filtered_rows,
};
use crate::syntax::tree::JoinKind;
use std::{cmp::Reverse, mem::take, sync::Arc};

/// With more inputs than this left, the written order stays.
const MAX_REORDERED_INPUTS: usize = 20;

/// Trying each input as the start of a chain of lookups takes cubic time.
const MAX_LOOKUP_INPUTS: usize = 10;

/// One of the relations of a tree of inner joins.
struct Input {
    plan: Plan,
    /// The slots that it writes.
    own: Slots,
    /// The slots that it reads from other inputs or from an outer query.
    outer: Vec<Slot>,
}

impl Program {
    /// Plans a join. `conditions` apply to its result, as `WHERE` does, while the plan has those of
    /// `ON`.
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

        // From here on, a right join is a left join with swapped inputs.
        if kind == JoinKind::Right {
            plan.inputs.reverse();
        }

        let right = plan.pop_input();
        let left = plan.pop_input();
        let mut on = factored(plan.exprs);
        let nullable = right.written_slots();

        // A full join keeps the unmatched rows of both sides, so no condition can move into either.
        if kind == JoinKind::Full {
            let keys = extract_keys(&mut on, &nullable);
            let inputs = vec![
                self.push_down(left, Vec::new(), frequency),
                self.index(right, Vec::new(), keys),
            ];
            return Plan::new(Step::Join(kind), inputs, on).filtered(conditions);
        }

        // If a condition drops all rows without a partner, the join is an inner one.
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

        // Conditions on the preserved side alone can run before the join.
        let left_conditions = extract(&mut conditions, &|condition| {
            !condition.reads_any_of(&nullable)
        });
        on.append(&mut carry_constants(&on, &left_conditions));

        // For `small LEFT JOIN large`, a right join keeps the small input instead of the large. But
        // it cannot look up the branches of an `OR`.
        let needs_alternatives = on.iter().any(|it| alternatives(it, &nullable).is_some())
            && on.iter().all(|it| it.op != Op::Compare(Comparison::Equal));
        if frequency == Frequency::Once
            && !needs_alternatives
            && self.stream_rows(&right) > self.stream_rows(&left)
            && right.outer_slots().is_empty()
            && !self.can_look_up(&right, &on, &nullable)
        {
            let right_conditions = extract(&mut on, &|condition| {
                !condition.is_volatile() && condition.reads_only(&nullable)
            });
            let keys = extract_keys(&mut on, &left.written_slots());
            let inputs = vec![
                self.push_down(right, right_conditions, frequency),
                self.index(left, left_conditions, keys),
            ];
            return Plan::new(Step::Join(JoinKind::Right), inputs, on).filtered(conditions);
        }

        let volatile = extract(&mut on, &Expr::is_volatile);
        let right = self
            .second_input(right, on, &left.written_slots())
            .filtered(volatile);
        let inputs = vec![self.push_down(left, left_conditions, frequency), right];
        Plan::new(Step::Join(JoinKind::Left), inputs, Vec::new()).filtered(conditions)
    }

    /// Rebuilds a tree of inner joins as a left-deep one, by adding one input at a time.
    fn inner_join(&mut self, plan: Plan, mut conditions: Vec<Expr>, frequency: Frequency) -> Plan {
        // Slots move from `pending` to `available` when their input is joined.
        let mut pending = plan.written_slots();
        let mut available = Slots::new();
        let mut inputs = Vec::new();
        let mut joined = None;
        flatten(plan, &mut inputs, &mut conditions);

        let mut conditions = factored(conditions);
        let volatile = extract(&mut conditions, &Expr::is_volatile);
        conditions.append(&mut carry_constants(&conditions, &conditions));

        while !inputs.is_empty() {
            let Input { plan, own, .. } =
                inputs.remove(self.choose_next_input(&inputs, &conditions, &available, &pending));
            pending.retain(|slot| !own.contains(slot));
            let mut ready = extract(&mut conditions, &|condition| {
                !condition.reads_any_of(&pending)
            });

            joined = Some(match joined {
                None => self.push_down(plan, ready, frequency),
                Some(left) => {
                    let with_subqueries = extract_subqueries(&mut ready, &own);
                    let inputs = vec![left, self.second_input(plan, ready, &available)];
                    Plan::new(Step::Join(JoinKind::Inner), inputs, Vec::new())
                        .filtered(with_subqueries)
                }
            });
            available.extend(&own);
        }
        joined.unwrap_or_default().filtered(volatile)
    }

    /// Plans the inner side of a nested loop. It is a hash lookup, unless it reads columns of the
    /// first input.
    fn second_input(&mut self, plan: Plan, conditions: Vec<Expr>, first: &Slots) -> Plan {
        let is_lateral = plan.outer_slots().iter().any(|slot| first.contains(slot));
        if is_lateral {
            self.push_down(plan, conditions, Frequency::Repeated)
        } else {
            self.lookup(plan, conditions)
        }
    }

    /// Returns the index of the input to join next.
    fn choose_next_input(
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

        if available.is_empty()
            && let Some(index) = self.start_of_lookups(inputs, conditions, pending)
        {
            return index;
        }

        let priority = |input: &Input| {
            if available.is_empty() {
                let filters = conditions.iter().filter(|it| it.reads_only(&input.own));
                return Some(filters.fold(self.stream_rows(&input.plan)?, filtered_rows));
            }
            let links = conditions.iter().filter(|condition| {
                condition.reads_any_of(available)
                    && !condition
                        .reads(&|slot| pending.contains(&slot) && !input.own.contains(&slot))
            });
            let has_index = self.can_look_up(&input.plan, conditions, pending);
            links
                .map(|link| {
                    2 * u64::from(link.op == Op::Compare(Comparison::Equal)) + u64::from(has_index)
                })
                .max()
        };

        if inputs.len() > MAX_REORDERED_INPUTS {
            return 0;
        }

        // A lateral input must wait for the inputs that it reads.
        let is_ready = |input: &Input| !input.outer.iter().any(|slot| pending.contains(slot));
        (0..inputs.len())
            .filter(|index| is_ready(&inputs[*index]))
            .min_by_key(|index| Reverse(priority(&inputs[*index])))
            .unwrap_or(0)
    }

    /// Returns the input with the strictest conditions, among those from which indexes lead to all
    /// others.
    fn start_of_lookups(
        &self,
        inputs: &[Input],
        conditions: &[Expr],
        pending: &Slots,
    ) -> Option<usize> {
        if self.table_indexes.is_empty() || inputs.len() > MAX_LOOKUP_INPUTS {
            return None;
        }

        let strictness = |input: &Input| {
            let mut reads_no_table = true;
            input.plan.visit(&mut |plan| {
                reads_no_table &= !matches!(plan.step, Step::Scan(_) | Step::CommonTable(_));
            });
            let place = Place {
                rows: &input.plan,
                unknown: pending,
            };
            let indexed = self.choose_index(place, conditions, &WantedOrder::default());
            let has_equality = conditions.iter().any(|condition| {
                condition.op == Op::Compare(Comparison::Equal)
                    && condition.reads_columns()
                    && condition.reads_only(&input.own)
            });
            (
                reads_no_table,
                indexed.map(|(merit, _)| merit),
                has_equality,
            )
        };

        (0..inputs.len())
            .filter(|index| inputs[*index].outer.is_empty())
            .map(|index| (index, strictness(&inputs[index])))
            .filter(|(_, strictness)| *strictness > Default::default())
            .filter(|(index, _)| self.reaches_all(*index, inputs, conditions, pending))
            .min_by_key(|(_, strictness)| Reverse(*strictness))
            .map(|(index, _)| index)
    }

    /// Whether the other inputs can be looked up one after the other, beginning with this one.
    fn reaches_all(
        &self,
        first: usize,
        inputs: &[Input],
        conditions: &[Expr],
        pending: &Slots,
    ) -> bool {
        let mut rest = Vec::from_iter(inputs);
        let mut unknown = pending.clone();
        let mut next = Some(first);
        while let Some(index) = next {
            unknown = &unknown - &rest.remove(index).own;
            next = rest
                .iter()
                .position(|it| self.can_look_up(&it.plan, conditions, &unknown));
        }
        rest.is_empty()
    }

    /// Whether an index finds the rows of a plan from those of the inputs before it.
    fn can_look_up(&self, rows: &Plan, conditions: &[Expr], unknown: &Slots) -> bool {
        self.choose_index(Place { rows, unknown }, conditions, &WantedOrder::default())
            .is_some_and(|(_, scan)| scan.reads_outer_row())
    }
}

/// Removes the conditions with a subquery that can neither filter an input nor be a key of its hash
/// table. Above the join, their rows can be sorted to suit the subquery.
fn extract_subqueries(conditions: &mut Vec<Expr>, own: &Slots) -> Vec<Expr> {
    extract(conditions, &|condition| {
        condition.has_subquery()
            && !condition.reads_only(own)
            && !matches!(condition.op, Op::Compare(Comparison::Equal) | Op::Or)
    })
}

/// Collects the inputs and the conditions of nested inner joins.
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
