//! Moves aggregates, window functions and functions that return rows out of expressions, into steps of their own.
use super::{
    Binder,
    coercion::require_comparable,
    expression::{forbid_aggregates, forbid_windows},
    intern,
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

struct Grouping {
    keys: Outputs,
    sets: Vec<Vec<usize>>,
    aggregates: Outputs,
}

impl Binder<'_> {
    /// Adds the aggregation if the query has one, and makes the targets read its result.
    pub(super) fn group(
        &mut self,
        plan: Plan,
        (keys, sets): (Vec<Expr>, &[Vec<usize>]),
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

        require_comparable(&keys)?;
        let mut distinct = Outputs::default();
        let mut numbers = Vec::new();
        for key in keys {
            forbid_aggregates(&key, "GROUP BY")?;
            forbid_windows(&key, "GROUP BY")?;
            numbers.push(intern(&mut distinct.exprs, key));
        }

        // A column keeps its slot, where subqueries expect it.
        for key in &distinct.exprs {
            distinct.slots.push(
                key.slot()
                    .filter(|slot| self.scope().has(*slot))
                    .map_or_else(|| self.new_slot(), Ok)?,
            );
        }

        let mut sets: Vec<Vec<usize>> = sets
            .iter()
            .map(|set| set.iter().map(|key| numbers[*key]).collect())
            .collect();
        sets.resize(sets.len().max(1), Vec::new());

        let mut grouping = Grouping {
            keys: distinct,
            sets,
            aggregates: Outputs::default(),
        };
        for expr in targets.iter_mut().chain(&mut having) {
            self.read_groups(expr, &mut grouping)?;
        }

        let Grouping {
            keys: Outputs {
                mut exprs,
                mut slots,
            },
            sets,
            mut aggregates,
        } = grouping;

        let plan = self.add_expansions(plan, &mut exprs)?;
        let key_count = exprs.len();
        exprs.append(&mut aggregates.exprs);
        slots.append(&mut aggregates.slots);
        Ok(plan
            .then(Step::Aggregate { key_count, sets }, exprs)
            .writing(slots)
            .filtered(having))
    }

    fn read_groups(&mut self, expr: &mut Expr, grouping: &mut Grouping) -> Result<()> {
        let key_number = |expr: &Expr| grouping.keys.exprs.iter().position(|key| key == expr);
        if let Some(number) = key_number(expr) {
            expr.replace(Op::Column(grouping.keys.slots[number]));
            return Ok(());
        }

        match expr.op {
            Op::Grouping => {
                for operand in &mut expr.operands {
                    let Some(number) = key_number(operand) else {
                        fail!(GROUPING_ERROR @ operand.at, "arguments to GROUPING must be grouping expressions")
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
                // A constant inside an expression stays, even where a grouping set leaves an equal key out.
                let mut parts = expr
                    .operands
                    .iter_mut()
                    .filter(|operand| !matches!(operand.op, Op::Constant(_)));
                parts.try_for_each(|operand| self.read_groups(operand, grouping))
            }
        }
    }

    /// A column need not be grouped if the primary key of its table is.
    fn add_dependent_key(&self, column: &Expr, slot: Slot, grouping: &mut Grouping) -> Result<()> {
        let Grouping { keys, sets, .. } = grouping;
        let is_grouped = |slot: &Slot| {
            sets.iter()
                .all(|set| set.iter().any(|key| keys.slots[*key] == *slot))
        };
        let owner = self.scope().owner(slot);

        if !owner.is_some_and(|(table, _)| {
            !table.primary_key.is_empty() && table.primary_key.iter().all(is_grouped)
        }) {
            let name = owner
                .map(|(table, attribute)| {
                    format!(
                        " \"{}.{}\"",
                        table.name,
                        attribute.column.name.replace('\0', "*")
                    )
                })
                .unwrap_or_default();
            fail!(GROUPING_ERROR @ column.at, "column{name} must appear in the GROUP BY clause or be used in an aggregate function");
        }

        sets.iter_mut().for_each(|set| set.push(keys.slots.len()));
        keys.exprs.push(column.clone());
        keys.slots.push(slot);
        Ok(())
    }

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

    fn move_all(
        &mut self,
        exprs: &mut [Expr],
        test: &dyn Fn(&Expr) -> bool,
        outputs: &mut Outputs,
    ) -> Result<()> {
        for expr in exprs {
            if test(expr) {
                self.move_out(expr, outputs)
            } else {
                self.move_all(&mut expr.operands, test, outputs)
            }?;
        }
        Ok(())
    }

    fn move_out(&mut self, expr: &mut Expr, outputs: &mut Outputs) -> Result<()> {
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
