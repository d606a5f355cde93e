//! Hoists subqueries out of expressions: each becomes a join that appends its result to the rows.
//!
//! `CASE`, `COALESCE`, `AND` and `OR` do not evaluate all their operands. The *guards* of an operand
//! are the conditions under which it is reached. A subquery is computed only for rows that pass
//! them, so that it cannot fail for others.
use super::{
    JoinType,
    clock::is_clock,
    decorrelation::Dependent,
    grouping::AggregateCall,
    planner::{Planner, Relation},
    scalar::{boolean, call, column, compare, guarded, is, needs_operation, not, null, truth},
};
use crate::{
    Result, Type, Value,
    plan::{Comparison, Expr, Op, Plan, Step},
    syntax::tree::{Quantifier, SubqueryKind},
};
use std::cmp::Ordering;

/// The two sides of `value OPERATOR ANY (query)`.
struct Candidates {
    /// A column of the outer rows.
    value: Expr,
    query: Dependent,
    /// The query's column.
    element: Expr,
    /// The number of fields, if rows are compared.
    field_count: usize,
}

impl Planner<'_> {
    /// Like [`Self::hoist`], for a condition whose NULL means the same as false.
    pub(super) fn hoist_condition(
        &mut self,
        outer: &mut Relation,
        condition: &mut Expr,
    ) -> Result<()> {
        if let Op::Quantified(Quantifier::Any, test) = &condition.op
            && matches!(
                **test,
                Op::Compare(Comparison::Equal) | Op::CompareRows(Comparison::Equal)
            )
            && let Some(candidates) = self.candidates(outer, &condition.operands, &[])?
        {
            *condition = self.has_equal(outer, test, &candidates)?;
        } else if let Some((value, Comparison::Equal, total)) =
            self.comparison_with_total(condition)
        {
            let value = self.slot_for(outer, value)?;
            let total = self.single_value(outer, total, &[])?;
            let on = compare(column(value), Comparison::Equal, column(total.slots[0]));
            *condition = self.mark(outer, total.into(), vec![on])?;
        }
        self.hoist(outer, condition, &[])
    }

    /// Replaces subqueries, the time and comparisons with it by columns that it appends to `outer`.
    pub(super) fn hoist(
        &mut self,
        outer: &mut Relation,
        expr: &mut Expr,
        guards: &[Expr],
    ) -> Result<()> {
        if !needs_operation(expr) {
            return Ok(());
        }
        self.count(expr.size())?;

        // The new joins must not bring an order of their own.
        let order = outer.order.clone();
        match self.replacement(outer, expr, guards)? {
            Some(Expr { op, operands, .. }) => (expr.op, expr.operands) = (op, operands),
            None => self.hoist_operands(outer, expr, guards)?,
        }
        outer.order = order;
        Ok(())
    }

    fn replacement(
        &mut self,
        outer: &mut Relation,
        expr: &Expr,
        guards: &[Expr],
    ) -> Result<Option<Expr>> {
        match &expr.op {
            Op::Subquery { kind, index, .. } => match kind {
                _ if self.is_row_query(&self.program.queries[*index].plan) => {
                    self.row_subquery(*kind, *index)
                }
                SubqueryKind::Exists => self.exists(outer, *index, guards),
                SubqueryKind::Scalar => self.scalar(outer, *index, guards),
                SubqueryKind::Array => self.array(outer, *index, guards),
            }
            .map(Some),
            Op::Quantified(quantifier, test) => self
                .candidates(outer, &expr.operands, guards)?
                .map(|candidates| self.quantified(outer, *quantifier, test, candidates))
                .transpose(),
            Op::WithSubject => {
                let (mut subject, mut body) = (expr.operands[0].clone(), expr.operands[1].clone());
                self.hoist(outer, &mut subject, guards)?;
                if subject.find(&is_clock).is_none() {
                    let slot = self.slot_for(outer, guarded(subject.clone(), guards))?;
                    subject.replace(Op::Column(slot));
                }
                self.substitute(&mut body, &subject)?;
                self.hoist(outer, &mut body, guards)?;
                Ok(Some(body))
            }
            Op::Compare(_) => self.moving_comparison(outer, expr, guards),
            _ => self.time_value(outer, expr),
        }
    }

    fn hoist_operands(
        &mut self,
        outer: &mut Relation,
        expr: &mut Expr,
        guards: &[Expr],
    ) -> Result<()> {
        let mut guards = guards.to_vec();
        for (index, operand) in expr.operands.iter_mut().enumerate() {
            self.hoist(outer, operand, &guards)?;
            let for_later_operands = match expr.op {
                Op::And => not(is(operand.clone(), Some(false))),
                Op::Or => not(is(operand.clone(), Some(true))),
                Op::Coalesce => is(operand.clone(), None),
                Op::Case if index.is_multiple_of(2) => is(operand.clone(), Some(true)),
                Op::Case => not(guards.pop().expect("a result follows its condition")),
                _ => continue,
            };
            guards.push(for_later_operands);
        }
        Ok(())
    }

    /// Replaces each [`Op::Subject`] of a body.
    fn substitute(&mut self, body: &mut Expr, subject: &Expr) -> Result<()> {
        match body.op {
            Op::Subject => {
                body.clone_from(subject);
                self.count(subject.size())
            }
            Op::WithSubject => self.substitute(&mut body.operands[0], subject),
            _ => body
                .operands
                .iter_mut()
                .try_for_each(|operand| self.substitute(operand, subject)),
        }
    }

    fn exists(&mut self, outer: &mut Relation, index: usize, guards: &[Expr]) -> Result<Expr> {
        let mut plan: &Plan = &self.program.queries[index].plan;
        while matches!(plan.step, Step::Project | Step::Sort(_) | Step::Distinct) {
            plan = &plan.inputs[0];
        }

        // The usual subquery is correlated only in its `WHERE`, and is a join without a domain.
        let is_join = matches!(plan.step, Step::Filter)
            && guards.is_empty()
            && !matches!(plan.inputs[0].step, Step::Join(_))
            && plan.inputs[0].outer_slots().is_empty();
        let (query, on) = if is_join {
            self.right_side(outer, &plan.inputs[0], &plan.exprs)?
        } else {
            (self.many_rows(outer, plan, guards)?, Vec::new())
        };
        self.mark(outer, query, on)
    }

    /// Translates a subquery that can be large. Without outer columns, it is computed regardless of
    /// its guards, because they would only store its rows once more.
    fn many_rows(
        &mut self,
        outer: &mut Relation,
        plan: &Plan,
        guards: &[Expr],
    ) -> Result<Dependent> {
        let guards = if plan.outer_slots().is_empty() {
            &[]
        } else {
            guards
        };
        self.decorrelate(outer, plan, Vec::new(), guards)
    }

    fn scalar(&mut self, outer: &mut Relation, index: usize, guards: &[Expr]) -> Result<Expr> {
        let subplan = &self.program.queries[index];
        let mut query = self.decorrelate(outer, &subplan.plan, Vec::new(), guards)?;
        if !self.is_unique_in(&query.rows, &query.inner) {
            let calls = vec![
                AggregateCall::count(truth(true)),
                AggregateCall::min(column(subplan.outputs[0])),
            ];
            let count_and_value = self.summarize(outer, query, calls)?;
            return Ok(call("single_row(int8,any)", count_and_value, Type::Unknown));
        }

        // The binder can copy a subquery, so its slots may be joined to these rows again.
        let value = self.new_slot();
        let mut kept = query.inner.clone();
        let node = self.align(&[query.rows], &[&kept[..], &subplan.outputs].concat())?[0];
        kept.push(value);
        query.rows = Relation::new(node, kept);

        self.join(JoinType::Left, outer, query, Vec::new())?;
        Ok(column(value))
    }

    fn array(&mut self, outer: &mut Relation, index: usize, guards: &[Expr]) -> Result<Expr> {
        let subplan = &self.program.queries[index];
        let query = self.many_rows(outer, &subplan.plan, guards)?;
        let elements = AggregateCall::array(column(subplan.outputs[0]));

        let mut operands = self.summarize(outer, query, vec![elements])?;
        operands.push(Expr::constant(Value::array(Vec::new()), Type::Unknown));
        Ok(Expr::new(Op::Coalesce, operands, Type::Unknown))
    }

    /// Appends aggregates of a subquery to the outer rows. They are NULL where it has no rows.
    fn summarize(
        &mut self,
        outer: &mut Relation,
        mut query: Dependent,
        calls: Vec<AggregateCall>,
    ) -> Result<Vec<Expr>> {
        let results = self.new_slots(calls.len());
        let aggregates = self.prepare_calls(&mut query.rows, calls)?;
        query.rows = self.aggregate(&[query.rows], &query.inner, aggregates, &results)?;
        self.join(JoinType::Left, outer, query, Vec::new())?;
        Ok(results.into_iter().map(column).collect())
    }

    /// Translates the operands of `ANY` or `ALL`, if the second is a subquery that needs a join.
    fn candidates(
        &mut self,
        outer: &mut Relation,
        operands: &[Expr],
        guards: &[Expr],
    ) -> Result<Option<Candidates>> {
        let Op::Subquery {
            kind: SubqueryKind::Array,
            index,
            ..
        } = operands[1].op
        else {
            return Ok(None);
        };

        let subplan = &self.program.queries[index];
        if self.is_row_query(&subplan.plan) {
            return Ok(None);
        }

        let value = self.slot_for(outer, guarded(operands[0].clone(), guards))?;
        Ok(Some(Candidates {
            value: operands[0].stand_in(Op::Column(value)),
            query: self.many_rows(outer, &subplan.plan, guards)?,
            element: subplan.plan.exprs[0].stand_in(Op::Column(subplan.outputs[0])),
            field_count: operands[0].operands.len(),
        }))
    }

    /// Computes `ANY`, or `ALL` as "not any that fails".
    fn quantified(
        &mut self,
        outer: &mut Relation,
        quantifier: Quantifier,
        test: &Op,
        candidates: Candidates,
    ) -> Result<Expr> {
        let is_any = quantifier == Quantifier::Any;
        let decisive = |comparison: &Comparison| {
            if is_any {
                *comparison
            } else {
                comparison.negated()
            }
        };
        let result = boolean(
            test.clone(),
            vec![candidates.value.clone(), candidates.element.clone()],
        );

        let [is_decided, is_unknown] = match test {
            Op::Compare(comparison) => self.any_value(outer, decisive(comparison), candidates)?,
            Op::CompareRows(comparison) if decisive(comparison) == Comparison::Equal => [
                self.has_equal(outer, test, &candidates)?,
                self.has_unknown_row(outer, is(result, None), candidates)?,
            ],
            _ => [
                self.mark(
                    outer,
                    candidates.query.clone(),
                    vec![is(result.clone(), Some(is_any))],
                )?,
                self.mark(outer, candidates.query, vec![is(result, None)])?,
            ],
        };
        Ok(boolean(
            Op::Case,
            vec![
                is_decided,
                truth(is_any),
                is_unknown,
                null(),
                truth(!is_any),
            ],
        ))
    }

    /// Returns whether a comparison is true for any element, and whether it is NULL for any.
    fn any_value(
        &mut self,
        outer: &mut Relation,
        comparison: Comparison,
        candidates: Candidates,
    ) -> Result<[Expr; 2]> {
        let mut tests = Vec::new();
        if comparison == Comparison::Equal {
            tests.push(self.has_equal(outer, &Op::Compare(comparison), &candidates)?);
        }

        // Any other comparison holds for some element only if it does for an extreme one.
        let Candidates {
            value,
            query,
            element,
            ..
        } = candidates;
        let mut calls = vec![AggregateCall::max(is(element.clone(), None))];
        if comparison.accepts(Ordering::Greater) {
            calls.push(AggregateCall::min(element.clone()));
        }
        if comparison.accepts(Ordering::Less) {
            calls.push(AggregateCall::max(element));
        }
        let mut extremes = self.summarize(outer, query, calls)?;
        let has_null = extremes.remove(0);
        tests.extend(
            extremes
                .into_iter()
                .map(|extreme| compare(value.clone(), comparison, extreme)),
        );

        let has_rows = not(is(has_null.clone(), None));
        let compares_null = boolean(Op::And, vec![has_rows, is(value, None)]);
        Ok([
            boolean(Op::Or, tests),
            boolean(Op::Or, vec![has_null, compares_null]),
        ])
    }

    fn has_equal(
        &mut self,
        outer: &mut Relation,
        test: &Op,
        candidates: &Candidates,
    ) -> Result<Expr> {
        let Candidates {
            value,
            query,
            element,
            field_count,
        } = candidates;
        let field =
            |row: &Expr, index| Expr::new(Op::Field(index), vec![row.clone()], Type::Unknown);
        let on = match test {
            Op::CompareRows(_) => (0..*field_count)
                .map(|index| {
                    compare(
                        field(value, index),
                        Comparison::Equal,
                        field(element, index),
                    )
                })
                .collect(),
            _ => vec![compare(value.clone(), Comparison::Equal, element.clone())],
        };
        self.mark(outer, query.clone(), on)
    }

    /// Returns whether the equality with any row is unknown. That takes a NULL field on one side,
    /// so two rows without one are never compared.
    fn has_unknown_row(
        &mut self,
        outer: &mut Relation,
        is_unknown: Expr,
        candidates: Candidates,
    ) -> Result<Expr> {
        let Candidates {
            value,
            mut query,
            element,
            ..
        } = candidates;
        let has_null = |row: Expr| not(boolean(Op::IsNotNull, vec![row]));

        let mut with_nulls = query.clone();
        self.filter(&mut with_nulls.rows, vec![has_null(element)])?;
        let by_element = self.mark(outer, with_nulls, vec![is_unknown.clone()])?;

        let always = column(self.slot_for(&mut query.rows, truth(true))?);
        let key = compare(
            guarded(truth(true), &[has_null(value)]),
            Comparison::Equal,
            always,
        );
        let by_value = self.mark(outer, query, vec![key, is_unknown])?;
        Ok(boolean(Op::Or, vec![by_element, by_value]))
    }
}
