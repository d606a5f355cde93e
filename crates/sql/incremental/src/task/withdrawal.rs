//! Empties the last operators of a plan, so that those of another can take their place.
use super::Task;
use crate::{
    ViewPlan,
    host::{Result, State},
    operators::withdrawal::withdraw,
    plan::StepKind,
    table::{Table, after},
};
use query::algebra::Operation;

impl Task {
    /// Queues the retraction of some rows that the `successor` of its plan computes differently.
    /// Returns the `cursor` for the next call, unless these were the last. The first one is empty.
    ///
    /// It is for the last stage, between two epochs, and [`Self::run`] must follow each call. The
    /// task is then opened with the successor, whose first epoch emits the new rows. One with a
    /// [refill](ViewPlan::refill) emits all its rows, so the caller must delete the others.
    pub fn withdraw(
        &mut self,
        [plan, successor]: [&ViewPlan; 2],
        cursor: &[u8],
        state: &mut dyn State,
    ) -> Result<Option<Vec<u8>>> {
        if successor.refill().is_some() {
            return forget_published_rows(plan, cursor, state);
        }
        let Some(number) = successor.step_to_withdraw(plan) else {
            return Ok(None);
        };
        let steps = &plan.0.layout.steps;
        let StepKind::Compute(Operation::Aggregate(aggregation)) = &steps[number].kind else {
            unreachable!("only an aggregation is withdrawn");
        };
        let page = withdraw(plan.state_number(number), aggregation, cursor, state)?;

        // The steps after it are the last nodes before the one that takes the errors.
        let failures = self.nodes.len() - 1;
        let reader = failures - steps[number + 1..].len();
        self.backlog.queues[reader].extend(page.rows);
        self.queue_failures(number, page.failures);

        // Only these nodes end an epoch, and none of them reads its time.
        self.end_epoch(0);
        if let Some(ending) = &mut self.backlog.ending {
            ending.next_node = reader;
        }
        Ok(page.next)
    }
}

/// Deletes a page of the last step's state, whose number another step is about to get.
fn forget_published_rows(
    plan: &ViewPlan,
    cursor: &[u8],
    state: &mut dyn State,
) -> Result<Option<Vec<u8>>> {
    const PAGE_ENTRIES: usize = 1024;

    let number = plan.state_number(plan.0.layout.steps.len() - 1);
    let [first] = Table::of(number);
    let [end] = Table::of(number + 1);
    let page = state.scan(cursor.max(first.prefix()), end.prefix(), PAGE_ENTRIES)?;
    for (key, _) in &page {
        state.delete(key)?;
    }
    Ok(page.last().map(|(key, _)| after(key)))
}
