//! Translates joins, and orders the inner ones.
//!
//! There are no statistics. An input that is joined by a unique key goes first, because it cannot
//! multiply the rows that later joins store. An input without an equality goes last.
//!
//! Among the former, one with a filter goes first, because it also drops rows. If it is reached only
//! through another such input, as a region is through a nation, these two are joined beforehand.
use super::{
    Join, JoinKey, JoinTiming, JoinType, Operation, Rules,
    decorrelation::Dependent,
    planner::{Planner, Relation},
    scalar::{column, guarded, needs_operation, not},
    steps::is_stateless,
};
use crate::{
    Result,
    plan::{
        Comparison, Expr, Op, Plan, Slot, Slots, Step,
        conditions::{extract, factored},
        constants::remove_needless_cast,
        inference::{carry_constants, rejects_nulls},
    },
    syntax::tree::JoinKind,
};
use std::mem::take;

/// Looking for chains of inputs takes more than cubic time.
const MAX_CHAINED_INPUTS: usize = 12;

/// One of the relations of a tree of inner joins.
enum Input<'p> {
    Independent(Relation),
    /// It reads these columns of other inputs, or of an outer query.
    Lateral(&'p Plan, Vec<Slot>),
}

/// A condition that can be a key of a join.
struct Equality {
    /// In the order of the sides.
    operands: [Expr; 2],
    /// Whether it is `IS NOT DISTINCT FROM`.
    is_null_safe: bool,
}

/// How well an input suits as the next one, from the best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    ManyToFilteredOne,
    ManyToOne,
    OneToMany,
    ManyToMany,
    CrossProduct,
    NotReady,
}

impl Planner<'_> {
    pub(super) fn inner_join(
        &mut self,
        plan: &Plan,
        conditions: Vec<Expr>,
        domain: Option<&Relation>,
    ) -> Result<Relation> {
        let mut plans = Vec::new();
        let mut on = Vec::new();
        flatten(plan, &mut plans, &mut on);
        on.extend(conditions);
        let mut conditions = factored(on);
        conditions.append(&mut carry_constants(&conditions, &conditions));

        let mut inputs = Vec::new();
        let mut filtered = Slots::new();
        for plan in plans {
            let outer = plan.outer_slots();
            inputs.push(if outer.is_empty() {
                let local = extract_local(&mut conditions, plan);
                let has_filter =
                    !local.is_empty() || plan.spine().any(|it| matches!(it.step, Step::Filter));
                let rows = self.lower(plan, local, None)?;
                if has_filter {
                    filtered.extend(&rows.slots);
                }
                Input::Independent(rows)
            } else {
                Input::Lateral(plan, outer)
            });
        }

        // In another order, a condition sees other rows, and could fail for one of them.
        if self.rules < Rules::EarlyReduction
            || domain.is_some()
            || !conditions.iter().all(compares_columns)
        {
            filtered.clear();
        }
        while let Some((near, far)) = self.filtered_chain(&inputs, &conditions, &filtered) {
            let end = inputs.remove(far);
            if let Input::Independent(rows) = &mut inputs[near - usize::from(far < near)] {
                self.join_input(rows, end, &mut conditions)?;
            }
        }

        let mut joined = match domain {
            Some(domain) => domain.clone(),
            None => match inputs.remove(0) {
                Input::Independent(first) => first,
                Input::Lateral(..) => unreachable!("the first input can read only a domain"),
            },
        };
        while let Some(next) = (0..inputs.len())
            .min_by_key(|index| self.fit(&joined, &inputs[*index], &conditions, &filtered))
        {
            self.count(inputs.len())?;
            self.join_input(&mut joined, inputs.remove(next), &mut conditions)?;
        }
        self.filter(&mut joined, conditions)?;
        Ok(joined)
    }

    /// Adds an input to an inner join, and takes the conditions that can then be checked.
    fn join_input(
        &mut self,
        joined: &mut Relation,
        input: Input<'_>,
        conditions: &mut Vec<Expr>,
    ) -> Result<()> {
        let right = match input {
            Input::Independent(rows) => Some(rows.into()),
            Input::Lateral(plan, _) if is_stateless(plan) => {
                *joined = self.lower(plan, Vec::new(), Some(joined))?;
                None
            }
            Input::Lateral(plan, _) if self.joins_per_row(joined, plan) => {
                let own = plan.written_slots();
                let local = extract(conditions, &|it| {
                    it.reads_only(&own) && !needs_operation(it)
                });
                self.join_per_row(joined, plan.clone().filtered(local))?;
                None
            }
            Input::Lateral(plan, _) => {
                let local = extract_local(conditions, plan);
                Some(self.decorrelate(joined, plan, local, &[])?)
            }
        };

        let mut available = joined.slot_set();
        available.extend(right.iter().flat_map(|right: &Dependent| &right.rows.slots));
        let mut ready = extract(conditions, &|condition| condition.reads_only(&available));
        if let Some(right) = right {
            let own = joined.slot_set();
            self.filter(
                joined,
                extract(&mut ready, &|condition| condition.reads_only(&own)),
            )?;

            let on = extract(&mut ready, &|condition| !needs_operation(condition));
            self.join(JoinType::Inner, joined, right, on)?;
        }
        self.filter(joined, ready)
    }

    /// Finds an input with a filter whose only partner is itself joined by a unique key. Returns the
    /// positions of that partner and of the input. Neither is the first.
    fn filtered_chain(
        &self,
        inputs: &[Input<'_>],
        conditions: &[Expr],
        filtered: &Slots,
    ) -> Option<(usize, usize)> {
        if filtered.is_empty() || inputs.len() > MAX_CHAINED_INPUTS {
            return None;
        }
        let fit = |from: usize, to: usize| match &inputs[from] {
            _ if from == to => Fit::CrossProduct,
            Input::Independent(rows) => self.fit(rows, &inputs[to], conditions, filtered),
            Input::Lateral(..) => Fit::NotReady,
        };

        (1..inputs.len()).find_map(|far| {
            let partners = (0..inputs.len()).filter(|it| fit(*it, far) != Fit::CrossProduct);
            let [near @ (1..)] = Vec::from_iter(partners)[..] else {
                return None;
            };
            let is_chain = fit(near, far) == Fit::ManyToFilteredOne
                && (0..inputs.len()).any(|it| it != far && fit(it, near) <= Fit::ManyToOne);
            is_chain.then_some((near, far))
        })
    }

    /// `filtered` has the slots of the inputs with a filter.
    fn fit(
        &self,
        joined: &Relation,
        input: &Input<'_>,
        conditions: &[Expr],
        filtered: &Slots,
    ) -> Fit {
        let right = match input {
            Input::Independent(right) => right,
            Input::Lateral(_, outer) if outer.iter().all(|slot| joined.slots.contains(slot)) => {
                return Fit::ManyToMany;
            }
            Input::Lateral(..) => return Fit::NotReady,
        };

        let sides = [joined.slot_set(), right.slot_set()];
        let pairs: Vec<_> = conditions
            .iter()
            .filter_map(|it| equality(it, &sides))
            .collect();
        let slots = |side: usize| {
            Vec::from_iter(pairs.iter().filter_map(|pair| pair.operands[side].slot()))
        };
        if pairs.is_empty() {
            Fit::CrossProduct
        } else if self.is_unique_in(right, &slots(1)) {
            if sides[1].is_disjoint(filtered) {
                Fit::ManyToOne
            } else {
                Fit::ManyToFilteredOne
            }
        } else if self.is_unique_in(joined, &slots(0)) {
            Fit::OneToMany
        } else {
            Fit::ManyToMany
        }
    }

    /// Translates a left join, or a right join as a left one with swapped inputs.
    pub(super) fn left_join(
        &mut self,
        plan: &Plan,
        mut conditions: Vec<Expr>,
        domain: Option<&Relation>,
    ) -> Result<Relation> {
        let (left, right) = match plan.step {
            Step::Join(JoinKind::Right) => (&plan.inputs[1], &plan.inputs[0]),
            _ => (&plan.inputs[0], &plan.inputs[1]),
        };

        let nullable = right.written_slots();
        if conditions
            .iter()
            .any(|condition| rejects_nulls(condition, &nullable))
        {
            let inner = Plan {
                step: Step::Join(JoinKind::Inner),
                ..plan.clone()
            };
            return self.inner_join(&inner, conditions, domain);
        }

        let passing = extract(&mut conditions, &|condition| {
            !condition.reads_any_of(&nullable)
        });
        let mut joined = self.lower(left, passing, domain)?;
        let sides = vec![Plan::default(), Plan::clone(right)];
        let for_one_row = Plan::new(Step::Join(JoinKind::Left), sides, plan.exprs.clone());
        if self.is_row_query(right) && self.joins_per_row(&joined, &for_one_row) {
            self.join_per_row(&mut joined, for_one_row)?;
        } else {
            let (right, on) = self.right_side(&mut joined, right, &plan.exprs)?;
            self.join(JoinType::Left, &mut joined, right, on)?;
            joined = self.with_unmatched_rows_at_expiry(joined)?;
        }
        self.filter(&mut joined, conditions)?;
        Ok(joined)
    }

    pub(super) fn full_join(&mut self, plan: &Plan, domain: Option<&Relation>) -> Result<Relation> {
        let mut left = self.lower(&plan.inputs[0], Vec::new(), domain)?;
        let mut right = self.lower(&plan.inputs[1], Vec::new(), domain)?;
        if domain.is_none() && !plan.exprs.iter().any(needs_operation) {
            self.join(
                JoinType::Full,
                &mut left,
                right.into(),
                factored(plan.exprs.clone()),
            )?;
            return Ok(left);
        }

        // It is a left join, together with the right rows that have no match.
        let (partners, on) = self.right_side(&mut left, &plan.inputs[1], &plan.exprs)?;
        self.join(JoinType::Left, &mut left, partners, on)?;

        let (partners, on) = self.right_side(&mut right, &plan.inputs[0], &plan.exprs)?;
        let has_match = self.mark(&mut right, partners, on)?;
        self.filter(&mut right, vec![not(has_match)])?;

        let slots = left.slots.clone();
        self.union(&[left, right], slots)
    }

    /// Translates the right side of a left or mark join. Also returns the conditions that remain.
    pub(super) fn right_side(
        &mut self,
        left: &mut Relation,
        plan: &Plan,
        on: &[Expr],
    ) -> Result<(Dependent, Vec<Expr>)> {
        let mut on = factored(on.to_vec());
        let local = extract_local(&mut on, plan);

        let own = left.slot_set();
        for condition in on.iter_mut().filter(|condition| condition.reads_only(&own)) {
            self.hoist_condition(left, condition)?;
        }

        // A join cannot run a subquery for each pair of rows. But a correlated filter on the right
        // side can, and means the same as `ON`.
        let mut plan = plan.clone();
        if on.iter().any(needs_operation) {
            plan = plan.filtered(take(&mut on));
        }
        Ok((self.decorrelate(left, &plan, local, &[])?, on))
    }

    /// Appends a column that tells whether a row has a match, and returns it.
    pub(super) fn mark(
        &mut self,
        left: &mut Relation,
        right: Dependent,
        on: Vec<Expr>,
    ) -> Result<Expr> {
        self.join(JoinType::Mark, left, right, on)?;
        Ok(column(left.slots[left.slots.len() - 1]))
    }

    /// Adds a join whose conditions have no subqueries.
    pub(super) fn join(
        &mut self,
        kind: JoinType,
        left: &mut Relation,
        right: Dependent,
        on: Vec<Expr>,
    ) -> Result<()> {
        let Dependent {
            rows: mut right,
            outer: mut left_keys,
            inner: mut right_keys,
        } = right;
        let mut matches_null = vec![true; left_keys.len()];

        let sides = [left.slot_set(), right.slot_set()];
        let mut equalities = Vec::new();
        let mut conditions = Vec::new();
        for condition in on {
            match equality(&condition, &sides) {
                Some(equality) => equalities.push(equality),
                None => conditions.push(condition),
            }
        }

        for Equality {
            operands: [left_key, right_key],
            is_null_safe,
        } in equalities
        {
            left_keys.push(self.key_slot(left, left_key, &conditions)?);
            right_keys.push(self.key_slot(&mut right, right_key, &conditions)?);
            matches_null.push(is_null_safe);
        }

        // Only the first and the last right row of a key can change a mark.
        if kind == JoinType::Mark && conditions.is_empty() {
            right = self.distinct(&right, &right_keys)?;
        }

        let key = |index: usize| JoinKey {
            columns: [
                left.position(left_keys[index]),
                right.position(right_keys[index]),
            ],
            matches_null: matches_null[index],
        };
        let join = Join {
            kind,
            keys: (0..left_keys.len()).map(key).collect(),
            conditions: self.compile(conditions, &[&left.slots[..], &right.slots].concat())?,
            is_unique: [
                self.is_unique_in(left, &left_keys),
                self.is_unique_in(&right, &right_keys),
            ],
            widths: [left.slots.len(), right.slots.len()],
            timing: JoinTiming::Regular,
            interval: None,
        };

        left.node = self.add(Operation::Join(join), vec![left.node, right.node])?;
        if kind == JoinType::Mark {
            left.slots.push(self.new_slot());
        } else {
            left.slots.append(&mut right.slots);
            left.order.append(&mut right.order);
        }
        Ok(())
    }

    /// Computes a join key, but not for rows that the conditions on their own side rule out. For
    /// those it may fail, as in `ON kind = 'number' AND value::int = id`.
    fn key_slot(&mut self, side: &mut Relation, key: Expr, conditions: &[Expr]) -> Result<Slot> {
        let own = side.slot_set();
        let mut guards = conditions.to_vec();
        guards.retain(|condition| key.slot().is_none() && condition.reads_only(&own));
        self.slot_for(side, guarded(key, &guards))
    }
}

/// Collects the inputs and the conditions of nested inner joins.
fn flatten<'p>(plan: &'p Plan, inputs: &mut Vec<&'p Plan>, conditions: &mut Vec<Expr>) {
    if !matches!(plan.step, Step::Join(JoinKind::Inner)) {
        return inputs.push(plan);
    }
    for input in &plan.inputs {
        flatten(input, inputs, conditions);
    }
    conditions.extend_from_slice(&plan.exprs);
}

/// Removes and returns the conditions that read only the columns of a plan.
pub(super) fn extract_local(conditions: &mut Vec<Expr>, plan: &Plan) -> Vec<Expr> {
    let own = plan.written_slots();
    extract(conditions, &|condition| condition.reads_only(&own))
}

/// Whether a condition only compares two columns, which cannot fail.
fn compares_columns(condition: &Expr) -> bool {
    let is_column = |operand: &Expr| {
        let mut operand = operand.clone();
        remove_needless_cast(&mut operand);
        operand.slot().is_some()
    };
    matches!(condition.op, Op::Compare(_)) && condition.operands.iter().all(is_column)
}

fn equality(condition: &Expr, [left, right]: &[Slots; 2]) -> Option<Equality> {
    let (test, is_null_safe) = match (&condition.op, condition.operands.as_slice()) {
        _ if needs_operation(condition) => return None,
        (Op::Compare(Comparison::Equal), _) => (condition, false),
        (Op::Not, [test]) if test.op == Op::IsDistinct => (test, true),
        _ => return None,
    };

    let belongs = |expr: &Expr, side: &Slots| expr.reads_columns() && expr.reads_only(side);
    let (first, second) = (&test.operands[0], &test.operands[1]);
    let mut pair = [[first, second], [second, first]]
        .into_iter()
        .find(|pair| belongs(pair[0], left) && belongs(pair[1], right))?
        .map(Expr::clone);
    pair.iter_mut().for_each(remove_needless_cast);
    Some(Equality {
        operands: pair,
        is_null_safe,
    })
}
