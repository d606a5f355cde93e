//! Decides whether a plan can go on with the state of another, so that no source is read again.
use super::{Step, StepKind, ViewPlan};
use query::{
    Column, Type,
    algebra::{Aggregate, Expression, Method, Operation, Source},
};

impl ViewPlan {
    /// Whether it can take the state of an earlier plan over, between two epochs and after
    /// [`Subtask::withdraw`](crate::Subtask::withdraw). The caller compares the topics of their sources.
    pub fn can_succeed(&self, earlier: &Self) -> bool {
        let has_same_frame = self.zone_after(earlier).is_some()
            && self.partitions() == earlier.partitions()
            && self.stages() == earlier.stages()
            && earlier.0.state_numbers.is_empty()
            && all_pairs(earlier.sources(), self.sources(), reads_like);

        has_same_frame && (self.has_rows_of(earlier) || self.step_to_withdraw(earlier).is_some())
    }

    /// Returns the last aggregation, if the plans differ only in what they make of its groups.
    pub(crate) fn step_to_withdraw(&self, earlier: &Self) -> Option<usize> {
        if let Some(continuation) = &self.0.continuation {
            return continuation.withdrawn_step;
        }

        let old = &earlier.0.layout.steps;
        let new = &self.0.layout.steps;
        let last = last_aggregation(old).filter(|it| last_aggregation(new) == Some(*it))?;

        let fits = all_pairs(&old[..last], &new[..last], has_same_output)
            && has_same_groups(&old[last], &new[last]);
        (fits && self.0.graft.is_none() && !self.has_rows_of(earlier)).then_some(last)
    }

    /// Whether both give the same values, under whatever names.
    fn has_rows_of(&self, earlier: &Self) -> bool {
        self.0.key == earlier.0.key
            && all_pairs(earlier.columns(), self.columns(), keeps_values)
            && all_pairs(
                &earlier.0.layout.steps,
                &self.0.layout.steps,
                has_same_output,
            )
    }
}

/// Returns the aggregation after which rows are only computed, filtered and published.
fn last_aggregation(steps: &[Step]) -> Option<usize> {
    let last = steps.iter().rposition(|step| {
        !matches!(
            step.kind,
            StepKind::Publish | StepKind::Compute(Operation::Map(_) | Operation::Filter(_))
        )
    })?;

    // The groups of closed windows are no longer in the state.
    let has_all_groups = steps[last..].iter().all(|step| step.expiries.is_empty());
    let is_aggregation = matches!(steps[last].kind, StepKind::Compute(Operation::Aggregate(_)));
    (is_aggregation && has_all_groups).then_some(last)
}

/// Whether each value of the old column is one of the new column too, with the same bytes.
pub(super) fn keeps_values(old: &Column, new: &Column) -> bool {
    let loses_its_limit = old.kind == new.kind
        && matches!(old.kind, Type::Numeric | Type::Varchar)
        && new.modifier < 0;
    old.widens_to(new) || loses_its_limit || (old.kind, new.kind) == (Type::Varchar, Type::Text)
}

pub(super) fn reads_like(old: &Source, new: &Source) -> bool {
    let is_alike = |before: &usize, now: &usize| {
        let before = &old.table.columns[*before];
        let now = &new.table.columns[*now];
        before.name == now.name && keeps_values(before, now)
    };

    old.is_append_only == new.is_append_only
        && old.event_time == new.event_time
        && all_pairs(&old.columns, &new.columns, is_alike)
        && all_pairs(&old.table.key, &new.table.key, is_alike)
}

fn has_same_output(old: &Step, new: &Step) -> bool {
    use {
        Operation::{Filter, Map},
        StepKind::Compute,
    };

    match (&old.kind, &new.kind) {
        // A row that has overflowed would be retracted as one that has not.
        (Compute(Map(before)), Compute(Map(now)))
        | (Compute(Filter(before)), Compute(Filter(now)))
            if old.is_append_only =>
        {
            has_same_place(old, new) && all_pairs(before, now, Expression::widens_to)
        }
        (Compute(before), Compute(now)) => has_same_place(old, new) && before.computes_like(now),
        _ => old == new,
    }
}

/// The function of an aggregate may differ, because a group stores only what that is computed from.
fn has_same_groups(old: &Step, new: &Step) -> bool {
    use {Operation::Aggregate as Grouping, StepKind::Compute};

    let (Compute(Grouping(before)), Compute(Grouping(now))) = (&old.kind, &new.kind) else {
        return false;
    };
    let stores_alike = |before: &Aggregate, now: &Aggregate| {
        let mut now = now.clone();
        if let (Method::Totals(earlier, _), Method::Totals(function, _))
        | (Method::MergedTotals(earlier, _), Method::MergedTotals(function, _))
        | (Method::WeightedTotals(earlier, _), Method::WeightedTotals(function, _)) =
            (&before.method, &mut now.method)
        {
            function.clone_from(earlier);
        }
        *before == now
    };

    has_same_place(old, new)
        && before.key_count == now.key_count
        && all_pairs(&before.aggregates, &now.aggregates, stores_alike)
}

fn has_same_place(old: &Step, new: &Step) -> bool {
    *old == Step {
        kind: old.kind.clone(),
        ..new.clone()
    }
}

pub(super) fn all_pairs<T>(old: &[T], new: &[T], holds: impl Fn(&T, &T) -> bool) -> bool {
    old.len() == new.len() && old.iter().zip(new).all(|(old, new)| holds(old, new))
}
