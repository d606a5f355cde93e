//! A subquery that is part of a stored expression, and its stored form.
use super::{Plan, Slot, Step};
use crate::{
    algebra::Expression,
    syntax::tree::{JoinKind, SubqueryKind},
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A subquery that reads no table. It has slots of its own, the first of which get its operands.
#[derive(Clone, Serialize, Deserialize)]
#[serde(into = "StoredQuery", try_from = "StoredQuery")]
pub(crate) struct RowQuery {
    pub kind: SubqueryKind,
    pub plan: Arc<Plan>,
    /// `EXISTS` has none.
    pub output: Option<Slot>,
    pub slot_count: usize,
}

impl RowQuery {
    /// Whether a step runs without a program and an environment.
    pub(crate) fn supports(step: &Step) -> bool {
        matches!(
            step,
            Step::OneRow
                | Step::Values
                | Step::Filter
                | Step::Project
                | Step::Expand
                | Step::Join(JoinKind::Inner | JoinKind::Left)
                | Step::Aggregate { .. }
                | Step::Window
                | Step::Sort(_)
                | Step::Distinct
                | Step::Limit
                | Step::Append
                | Step::Intersect
                | Step::Except
        )
    }
}

impl PartialEq for RowQuery {
    fn eq(&self, other: &Self) -> bool {
        StoredQuery::from(self.clone()) == StoredQuery::from(other.clone())
    }
}

#[derive(PartialEq, Serialize, Deserialize)]
struct StoredQuery {
    kind: SubqueryKind,
    /// Each step follows its inputs.
    steps: Vec<StoredStep>,
    output: Option<Slot>,
    slot_count: usize,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct StoredStep {
    step: Step,
    input_count: usize,
    expressions: Vec<Expression>,
    slots: Vec<Slot>,
    live: Vec<Slot>,
}

impl From<RowQuery> for StoredQuery {
    fn from(query: RowQuery) -> Self {
        let mut steps = Vec::new();
        let mut pending = vec![&query.plan];
        while let Some(plan) = pending.pop() {
            steps.push(StoredStep {
                step: plan.step.clone(),
                input_count: plan.inputs.len(),
                expressions: plan.exprs.iter().cloned().map(Expression).collect(),
                slots: plan.slots.clone(),
                live: plan.live.clone(),
            });
            pending.extend(&plan.inputs);
        }
        steps.reverse();

        Self {
            kind: query.kind,
            steps,
            output: query.output,
            slot_count: query.slot_count,
        }
    }
}

impl TryFrom<StoredQuery> for RowQuery {
    type Error = &'static str;

    fn try_from(query: StoredQuery) -> Result<Self, Self::Error> {
        let mut stack = Vec::<Plan>::new();
        for stored in query.steps {
            let first = stack.len().checked_sub(stored.input_count);
            let inputs = stack.split_off(first.ok_or("a step of a subquery lacks an input")?);
            let exprs = stored.expressions.into_iter().map(|it| it.0).collect();
            stack.push(Plan {
                slots: stored.slots,
                live: stored.live,
                ..Plan::new(stored.step, inputs, exprs)
            });
        }

        Ok(Self {
            kind: query.kind,
            plan: Arc::new(stack.pop().ok_or("a subquery is empty")?),
            output: query.output,
            slot_count: query.slot_count,
        })
    }
}
