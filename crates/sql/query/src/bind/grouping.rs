//! Moves aggregates, window functions and functions that return rows out of expressions, into steps
//! of their own.
use super::{
    Binder,
    coercion::require_comparable,
    intern,
    placement::{forbid_aggregates, forbid_windows},
    scope::PRESENCE,
};
use crate::{
    Result, Type, Value,
    error::fail,
    plan::{Expr, Op, Plan, Slot, Step},
};

/// Distinct expressions, and the slots that a step writes them to.
#[derive(Default)]
struct Outputs {
    exprs: Vec<Expr>,
    slots: Vec<Slot>,
}

/// The aggregation of one query, while its expressions are collected.
struct Grouping {
    keys: Outputs,
    /// The grouping sets, as indexes of `keys`. There is at least one.
    sets: Vec<Vec<usize>>,
    aggregates: Outputs,
}

impl Binder<'_> {
    /// Adds the aggregation if the query has one, and makes the targets read its result.
    pub(super) fn group(
        &mut self,
        plan: Plan,
        keys: Vec<Expr>,
        sets: &[Vec<usize>],
        mut having: Vec<Expr>,
        targets: &mut [Expr],
    ) -> Result<Plan> {
        if sets.is_empty()
            && having.is_empty()
            && targets
                .iter()
                .all(|target| target.find(&Expr::is_aggregate).is_none())
        {
            return Ok(plan);
        }

        let mut grouping = self.new_grouping(keys, sets)?;
        for expr in targets.iter_mut().chain(&mut having) {
            self.rewrite_for_groups(expr, &mut grouping)?;
        }

        let Grouping {
            keys: mut outputs,
            sets,
            aggregates,
        } = grouping;
        let plan = self.add_expansions(plan, &mut outputs.exprs)?;

        let key_count = outputs.exprs.len();
        outputs.exprs.extend(aggregates.exprs);
        outputs.slots.extend(aggregates.slots);
        Ok(plan
            .then(Step::Aggregate { key_count, sets }, outputs.exprs)
            .writing(outputs.slots)
            .filtered(having))
    }

    /// Checks the keys, merges equal ones, and gives each a slot.
    fn new_grouping(&mut self, keys: Vec<Expr>, sets: &[Vec<usize>]) -> Result<Grouping> {
        require_comparable(&keys)?;
        self.check_equality(&keys)?;

        let mut distinct = Outputs::default();
        let mut numbers = Vec::new();
        for key in keys {
            forbid_aggregates(&key, "GROUP BY")?;
            forbid_windows(&key, "GROUP BY")?;
            numbers.push(intern(&mut distinct.exprs, key));
        }

        // A column keeps its slot, where subqueries expect it.
        for key in &distinct.exprs {
            let slot = match key.slot() {
                Some(slot) if self.scope().has(slot) => slot,
                _ => self.new_slot()?,
            };
            distinct.slots.push(slot);
        }

        let mut sets: Vec<Vec<usize>> = sets
            .iter()
            .map(|set| set.iter().map(|key| numbers[*key]).collect())
            .collect();
        if sets.is_empty() {
            // Without `GROUP BY`, all rows form one group.
            sets.push(Vec::new());
        }

        Ok(Grouping {
            keys: distinct,
            sets,
            aggregates: Outputs::default(),
        })
    }

    /// Rewrites an expression so that it reads the keys and the aggregates of a group, instead of
    /// input rows.
    fn rewrite_for_groups(&mut self, expr: &mut Expr, grouping: &mut Grouping) -> Result<()> {
        let key_number = |expr: &Expr| grouping.keys.exprs.iter().position(|key| key == expr);
        if let Some(number) = key_number(expr) {
            expr.replace(Op::Column(grouping.keys.slots[number]));
            return Ok(());
        }

        match expr.op {
            Op::Grouping => {
                for operand in &mut expr.operands {
                    let Some(number) = key_number(operand) else {
                        fail!(
                            GROUPING_ERROR @ operand.at,
                            "arguments to GROUPING must be grouping expressions"
                        )
                    };
                    *operand = Expr::constant(Value::Int(number as i64), Type::Int4);
                }
                self.move_out(expr, &mut grouping.aggregates)
            }
            Op::Aggregate { .. } => self.move_out(expr, &mut grouping.aggregates),
            Op::Column(slot) if self.scope().has(slot) && !grouping.keys.slots.contains(&slot) => {
                self.add_dependent_key(expr, slot, grouping)
            }
            _ => {
                // A constant inside an expression stays, even where a grouping set leaves an equal
                // key out.
                let mut parts = expr
                    .operands
                    .iter_mut()
                    .filter(|operand| !matches!(operand.op, Op::Constant(_)));
                parts.try_for_each(|operand| self.rewrite_for_groups(operand, grouping))
            }
        }
    }

    /// Adds a column that is not in `GROUP BY` to the keys. That is allowed only if the primary key
    /// of its table is grouped.
    fn add_dependent_key(&self, column: &Expr, slot: Slot, grouping: &mut Grouping) -> Result<()> {
        let Grouping { keys, sets, .. } = grouping;
        let is_grouped = |slot: &Slot| {
            sets.iter()
                .all(|set| set.iter().any(|key| keys.slots[*key] == *slot))
        };
        let owner = self.scope().owner(slot);

        let is_determined = owner.is_some_and(|(table, _)| {
            !table.primary_key.is_empty() && table.primary_key.iter().all(is_grouped)
        });
        if !is_determined {
            let name = owner
                .map(|(table, attribute)| {
                    format!(
                        " \"{}.{}\"",
                        table.name,
                        attribute.column.name.replace(PRESENCE, "*")
                    )
                })
                .unwrap_or_default();
            fail!(
                GROUPING_ERROR @ column.at,
                "column{name} must appear in the GROUP BY clause or be used in an aggregate \
                 function"
            );
        }

        sets.iter_mut().for_each(|set| set.push(keys.slots.len()));
        keys.exprs.push(column.clone());
        keys.slots.push(slot);
        Ok(())
    }

    /// Adds one step for each combination of partition and order that the targets use.
    pub(super) fn add_windows(&mut self, mut plan: Plan, targets: &mut [Expr]) -> Result<Plan> {
        while let Some(first) = targets
            .iter()
            .find_map(|target| target.find(&Expr::is_window))
            .cloned()
        {
            let mut calls = Outputs::default();
            self.move_all(
                targets,
                &|part| part.is_window() && part.window_keys() == first.window_keys(),
                &mut calls,
            )?;
            plan = plan.then(Step::Window, calls.exprs).writing(calls.slots);
        }
        Ok(plan)
    }

    /// Adds a step for each level of functions that return rows, from the innermost.
    pub(super) fn add_expansions(&mut self, mut plan: Plan, exprs: &mut [Expr]) -> Result<Plan> {
        const MAX_LEVELS: usize = 5;
        let is_innermost = |part: &Expr| {
            part.returns_rows()
                && part
                    .operands
                    .iter()
                    .all(|operand| operand.find(&Expr::returns_rows).is_none())
        };

        for _ in 0..=MAX_LEVELS {
            let mut calls = Outputs::default();
            self.move_all(exprs, &is_innermost, &mut calls)?;
            if calls.exprs.is_empty() {
                return Ok(plan);
            }
            plan = plan.then(Step::Expand, calls.exprs).writing(calls.slots);
        }

        fail!(
            STATEMENT_TOO_COMPLEX,
            "set-returning functions are nested more than {MAX_LEVELS} levels deep"
        )
    }

    /// Moves out the outermost parts that pass a test.
    fn move_all(
        &mut self,
        exprs: &mut [Expr],
        test: &dyn Fn(&Expr) -> bool,
        outputs: &mut Outputs,
    ) -> Result<()> {
        for expr in exprs {
            if test(expr) {
                self.move_out(expr, outputs)?;
            } else {
                self.move_all(&mut expr.operands, test, outputs)?;
            }
        }
        Ok(())
    }

    /// Moves an expression into `outputs`, and leaves a reference to its slot. Equal expressions
    /// share a slot.
    fn move_out(&mut self, expr: &mut Expr, outputs: &mut Outputs) -> Result<()> {
        // The search below is linear, so it counts as work.
        self.count_expressions(outputs.exprs.len() / 10)?;
        if let Some(index) = outputs
            .exprs
            .iter()
            .position(|known| known == expr && !known.is_volatile())
        {
            expr.replace(Op::Column(outputs.slots[index]));
        } else {
            let slot = self.new_slot()?;
            outputs.exprs.push(expr.replace(Op::Column(slot)));
            outputs.slots.push(slot);
        }
        Ok(())
    }
}
