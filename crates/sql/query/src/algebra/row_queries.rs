//! Turns a subquery that reads no table into an expression of its outer row.
//!
//! Decorrelated, `(SELECT sum(x) FROM unnest(prices) x)` would be a join that stores every outer row,
//! and that can retract. As a [`RowQuery`] it runs for each row with the executor of ad-hoc queries.
use super::{
    Rules,
    events::is_unrepeatable,
    joins::extract_local,
    planner::{Planner, Relation},
    scalar::{call, check_repeatable, column, columns, renumber},
    steps::extract_passing,
};
use crate::{
    Result, Type,
    plan::{
        Expr, Op, Plan, RowQuery, Slot, Slots, Step, conditions::conjuncts, drop_unused_outputs,
    },
    syntax::tree::SubqueryKind,
};
use std::{mem::take, sync::Arc};

// A row query runs on an ordinary stack, and readers of a stored plan limit the depth of its JSON.
const MAX_NESTING: usize = 4;
const MAX_STEPS: usize = 24;

impl Planner<'_> {
    /// Whether a subquery computes its rows from those of the outer query alone.
    pub(super) fn is_row_query(&self, plan: &Plan) -> bool {
        self.rules >= Rules::SmallState
            && !plan.outer_slots().is_empty()
            && self.can_run_per_row(plan, 1)
    }

    fn can_run_per_row(&self, plan: &Plan, nesting: usize) -> bool {
        let is_obstacle = |expr: &Expr| match expr.op {
            Op::Subquery { index, .. } => {
                nesting == MAX_NESTING
                    || !self.can_run_per_row(&self.program.queries[index].plan, nesting + 1)
            }
            Op::Grouping => true,
            _ => is_unrepeatable(expr),
        };

        let mut can_run = true;
        let mut steps = 0;
        plan.visit(&mut |plan| {
            steps += 1;
            can_run &= RowQuery::supports(&plan.step)
                && plan.exprs.iter().all(|it| it.find(&is_obstacle).is_none());
        });
        can_run && steps <= MAX_STEPS
    }

    /// Returns the expression for one of the program's subqueries.
    pub(super) fn row_subquery(&mut self, kind: SubqueryKind, index: usize) -> Result<Expr> {
        let query = &self.program.queries[index];
        let output = query
            .outputs
            .first()
            .filter(|_| kind != SubqueryKind::Exists);
        self.row_query(kind, Plan::clone(&query.plan), output.copied())
    }

    /// Whether a lateral subquery runs for each row. That can lose a key, which only a table has.
    pub(super) fn joins_per_row(&self, left: &Relation, plan: &Plan) -> bool {
        self.nodes[left.node].is_append_only && self.is_row_query(plan)
    }

    /// Pairs each row with those of a lateral subquery, which are collected in an array of records.
    pub(super) fn join_per_row(&mut self, left: &mut Relation, plan: Plan) -> Result<()> {
        let slots = Vec::from_iter(plan.written_slots());
        let names = vec![Arc::from(""); slots.len()];
        let record = self.new_slot();
        let as_record = Expr::new(Op::Row(names), columns(&slots), Type::Record);
        let records = plan
            .then(Step::Project, vec![as_record])
            .writing(vec![record]);

        let array = self.row_query(SubqueryKind::Array, records, Some(record))?;
        let elements = call("each_element(any)", vec![array], Type::Record);
        self.expand(left, vec![elements], &[record])?;

        let field = |index| Expr::new(Op::Field(index), vec![column(record)], Type::Unknown);
        self.extend(left, (0..slots.len()).map(field).collect(), &slots)
    }

    fn row_query(&mut self, kind: SubqueryKind, plan: Plan, output: Option<Slot>) -> Result<Expr> {
        let mut plan = push_down(plan, Vec::new());
        prune(&mut plan, &mut Slots::from_iter(output));

        // Its own numbers make it independent of the rest of the statement.
        let outer = plan.outer_slots();
        let slots = Vec::from_iter(outer.iter().copied().chain(plan.written_slots()));
        let position = |slot| super::planner::position(&slots, slot);
        self.compile_plan(&mut plan, &position)?;

        let query = RowQuery {
            kind,
            plan: Arc::new(plan),
            output: output.map(position),
            slot_count: slots.len(),
        };
        Ok(Expr::new(
            Op::RowQuery(Arc::new(query)),
            columns(&outer),
            Type::Unknown,
        ))
    }

    fn compile_plan(&mut self, plan: &mut Plan, position: &dyn Fn(Slot) -> Slot) -> Result<()> {
        for input in &mut plan.inputs {
            self.compile_plan(Arc::make_mut(input), position)?;
        }
        for slot in plan.slots.iter_mut().chain(&mut plan.live) {
            *slot = position(*slot);
        }

        for expr in &mut plan.exprs {
            self.replace_subqueries(expr)?;
            if matches!(plan.step, Step::Expand) {
                // A function in `FROM` must stay a call.
                check_repeatable(expr, self.purpose, &mut self.user_functions)?;
                expr.operands
                    .iter_mut()
                    .try_for_each(|it| self.fold(it, 1))?;
            } else {
                self.fold(expr, 0)?;
            }
            renumber(expr, position);
        }
        Ok(())
    }

    fn replace_subqueries(&mut self, expr: &mut Expr) -> Result<()> {
        let Op::Subquery { kind, index, .. } = expr.op else {
            return expr
                .operands
                .iter_mut()
                .try_for_each(|it| self.replace_subqueries(it));
        };
        let query = self.row_subquery(kind, index)?;
        expr.op = query.op;
        expr.operands = query.operands;
        Ok(())
    }
}

/// Moves conditions down as an ad-hoc query does, so that they guard the same expressions.
fn push_down(mut plan: Plan, mut conditions: Vec<Expr>) -> Plan {
    // Subqueries run only for rows that pass the other conditions.
    conditions.sort_by_key(Expr::has_subquery);

    let passing = match plan.step {
        Step::Filter => {
            let all = [conjuncts(take(&mut plan.exprs)), conditions].concat();
            return push_down(Arc::unwrap_or_clone(plan.inputs.remove(0)), all);
        }
        // The executor expects the second input to check the conditions of a join.
        Step::Join(_) => vec![
            extract_local(&mut conditions, &plan.inputs[0]),
            conjuncts(take(&mut plan.exprs)),
        ],
        _ => vec![extract_passing(&plan, &mut conditions); plan.inputs.len()],
    };
    for (input, passing) in plan.inputs.iter_mut().zip(passing) {
        *input = Arc::new(push_down(Plan::clone(input), passing));
    }
    plan.filtered(conditions)
}

/// Drops the expressions that nothing reads, and notes which slots each step must keep.
fn prune(plan: &mut Plan, needed: &mut Slots) {
    match plan.step {
        Step::Aggregate { key_count, .. } => drop_unused_outputs(plan, key_count, needed),
        Step::Project => drop_unused_outputs(plan, 0, needed),
        _ => {}
    }

    plan.live = plan.written_slots().intersection(needed).copied().collect();
    plan.exprs.iter().for_each(|expr| expr.add_slots(needed));

    // The second input of a join reads the first.
    for input in plan.inputs.iter_mut().rev() {
        prune(Arc::make_mut(input), needed);
    }
}
