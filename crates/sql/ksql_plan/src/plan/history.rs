//! What the filters of a table must know about the plans that have written its topic before.
//!
//! A filter sends a tombstone when a row that it has let through no longer passes. After CREATE OR
//! REPLACE, an earlier condition may have let that row through. So each filter of a table gets a
//! step behind it that holds those conditions. That step is never stored: each server derives it
//! from the commands.
use super::{FilterStep, Step, StepProperties};
use crate::text::{Expression, Location};

const EARLIER_FILTER: &str = "EarlierFilter";
/// With more parts than this, the earlier conditions are taken to let all rows through.
const MAX_PARTS: usize = 200;

/// The rows that earlier plans may have sent on.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum EarlierRows<'a> {
    /// Those rows of the filter's input that meet this condition.
    Matching(&'a Expression),
    /// Any rows, also with keys that the input does not have.
    Unknown,
}

impl Step {
    /// Returns the plan that runs for this one, when it writes a table that has rows already.
    ///
    /// `earlier` has run until now, and has left its state. Without it, the plan starts with empty
    /// state.
    #[must_use]
    pub fn continuing(&self, earlier: Option<&Self>) -> Self {
        let known = earlier
            .filter(|_| final_filter(self).is_some())
            .and_then(sent_rows);
        let condition = match earlier {
            None => Expression::Null,
            Some(earlier) if has_unknown_rows(earlier) => Expression::Null,
            Some(_) => known.unwrap_or(Expression::Boolean(true)),
        };
        let mut plan = self.clone();
        add_condition(&mut plan, &condition);
        plan
    }

    /// If [`continuing`](Self::continuing) has added this step, returns the filter before it and
    /// what it says.
    pub fn earlier_rows(&self) -> Option<(&FilterStep, EarlierRows<'_>)> {
        let Self::TableFilter(step) = self else {
            return None;
        };
        let Self::TableFilter(filter) = &*step.source else {
            return None;
        };
        let rows = match &step.filter_expression {
            Expression::Null => EarlierRows::Unknown,
            condition => EarlierRows::Matching(condition),
        };
        (step.properties.query_context == EARLIER_FILTER).then_some((filter, rows))
    }
}

fn has_unknown_rows(step: &Step) -> bool {
    matches!(step.earlier_rows(), Some((_, EarlierRows::Unknown)))
        || step.inputs().into_iter().any(has_unknown_rows)
}

/// Returns the step before the sink's projection, if it is the only filter behind a source table or
/// an aggregate.
fn final_filter(plan: &Step) -> Option<&FilterStep> {
    let Step::TableSink(sink) = plan else {
        return None;
    };
    let Step::TableSelect(select) = &*sink.source else {
        return None;
    };
    let Step::TableFilter(last) = &*select.source else {
        return None;
    };

    let filter = select
        .source
        .earlier_rows()
        .map_or(last, |(filter, _)| filter);
    matches!(
        *filter.source,
        Step::TableSource(_) | Step::TableSourceV1(_) | Step::StreamAggregate(_)
    )
    .then_some(last)
}

/// Returns a condition for the rows that a plan and those before it have sent, if the next plan can
/// compute it.
fn sent_rows(plan: &Step) -> Option<Expression> {
    let last = final_filter(plan)?;
    let condition = match &*last.source {
        Step::TableFilter(filter) => Expression::Logical {
            or: true,
            left: Box::new(last.filter_expression.clone()),
            right: Box::new(filter.filter_expression.clone()),
            at: Location::default(),
        },
        _ => last.filter_expression.clone(),
    };

    let mut parts = 0;
    condition.walk(&mut |_| parts += 1);

    // The store of a table may lack ROWTIME, and a function without arguments reads the clock or is
    // random.
    let is_unrepeatable = condition.any(&|part| match part {
        Expression::Column { name, .. } => name == "ROWTIME",
        Expression::Call(call) => call.arguments.is_empty(),
        _ => false,
    });
    (parts <= MAX_PARTS && !is_unrepeatable).then_some(condition)
}

fn add_condition(step: &mut Step, condition: &Expression) {
    for input in step.parts_mut().1 {
        add_condition(input, condition);
    }
    if matches!(step, Step::TableFilter(_)) {
        *step = Step::TableFilter(FilterStep {
            properties: StepProperties::new(EARLIER_FILTER),
            source: Box::new(step.clone()),
            filter_expression: condition.clone(),
        });
    }
}
