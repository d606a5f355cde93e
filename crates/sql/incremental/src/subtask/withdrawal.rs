//! Empties the last operators of a plan, so that those of another can take their place.
use super::Subtask;
use crate::{
    ViewPlan,
    host::{Result, State},
    operators::withdrawal::withdraw,
    plan::{Step, StepKind},
    table::{Table, after},
};
use query::algebra::Operation;

const PAGE_ENTRIES: usize = 1024;

/// The cursor after the last group. No key of a group is this short.
const AFTER_GROUPS: &[u8] = &[u8::MAX];

impl Subtask {
    /// Queues the retraction of some rows that the `successor` of its plan computes differently.
    /// Returns the `cursor` for the next call, unless these were the last. The first one is empty.
    ///
    /// It is for the last stage, between two epochs, and [`Self::run`] must follow each call. The
    /// subtask is then opened with the successor, whose first epoch emits the new rows. One with a
    /// [refill](ViewPlan::refill) emits all its rows, so the caller must delete the others.
    pub fn withdraw(
        &mut self,
        [plan, successor]: [&ViewPlan; 2],
        cursor: &[u8],
        state: &mut dyn State,
    ) -> Result<Option<Vec<u8>>> {
        debug_assert!(
            self.worklist.is_empty(),
            "a subtask withdraws rows only when it has no other work"
        );

        // What follows changes the state without its operators, so their caches must be emptied.
        self.limit_caches(0);

        if successor.refill().is_some() {
            return forget_published_rows(plan, cursor, state);
        }
        let Some(number) = successor.step_to_withdraw(plan) else {
            return Ok(None);
        };
        if cursor == AFTER_GROUPS {
            return forget_time(plan, number, state);
        }

        let steps = &plan.0.layout.steps;
        let StepKind::Compute(Operation::Aggregate(aggregation)) = &steps[number].kind else {
            unreachable!("only an aggregation is withdrawn");
        };
        let page = withdraw(
            plan.state_number(number),
            aggregation,
            successor,
            cursor,
            state,
        )?;

        // The steps after it are the last nodes before the one that takes the errors.
        let failures = self.nodes.len() - 1;
        let clocks = steps[number + 1..]
            .iter()
            .take_while(|it| it.inputs.is_empty());
        let reader = failures - steps[number + 1..].len() + clocks.count();
        self.nodes[reader].has_new_batch = true;
        self.worklist.queues[reader].extend(page.rows);
        self.queue_failures(number, page.failures);

        // Only these nodes end an epoch. Its time does not matter, because all their rows go.
        self.end_epoch(0);
        if let Some(ending) = &mut self.worklist.ending {
            ending.next_node = reader;
        }
        let has_time = steps[number + 1..].iter().any(keeps_time);
        Ok(page
            .next
            .or_else(|| has_time.then(|| AFTER_GROUPS.to_vec())))
    }
}

/// Whether a step after the withdrawn one still has state when all rows are gone.
fn keeps_time(step: &Step) -> bool {
    matches!(
        step.kind,
        StepKind::Compute(Operation::Clock(_) | Operation::Join(_) | Operation::Threshold(_))
    )
}

/// Deletes the time that those steps have stored, because a later plan can use their numbers again.
fn forget_time(
    plan: &ViewPlan,
    withdrawn: usize,
    state: &mut dyn State,
) -> Result<Option<Vec<u8>>> {
    let mut next = None;
    let tail = plan.0.layout.steps.iter().enumerate().skip(withdrawn + 1);
    for (step, _) in tail.filter(|(_, it)| keeps_time(it)) {
        let [first] = Table::of(plan.state_number(step));
        let [end] = Table::of(plan.state_number(step) + 1);
        for (key, _) in state.scan(first.prefix(), end.prefix(), PAGE_ENTRIES)? {
            state.delete(&key)?;
            next = Some(AFTER_GROUPS.to_vec());
        }
    }
    Ok(next)
}

/// Deletes a page of the last step's state, whose number another step is about to get.
fn forget_published_rows(
    plan: &ViewPlan,
    cursor: &[u8],
    state: &mut dyn State,
) -> Result<Option<Vec<u8>>> {
    let number = plan.state_number(plan.0.layout.steps.len() - 1);
    let [first] = Table::of(number);
    let [end] = Table::of(number + 1);
    let page = state.scan(cursor.max(first.prefix()), end.prefix(), PAGE_ENTRIES)?;
    for (key, _) in &page {
        state.delete(key)?;
    }
    Ok(page.last().map(|(key, _)| after(key)))
}
