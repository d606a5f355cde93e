//! Compares plans whose tables may have gained or lost columns, or whose time zones differ.
use super::{Content, StepKind, ViewPlan};
use query::{Zone, algebra::Source};
use std::sync::Arc;

impl ViewPlan {
    /// Whether both do the same with the same columns, whatever other columns their tables have.
    pub fn computes_like(&self, other: &Self) -> bool {
        self.without_unread_columns()
            .runs_like(&other.without_unread_columns())
    }

    /// Returns the time zone in which both this plan and the state of an earlier one are right.
    pub(super) fn zone_after<'a>(&'a self, earlier: &'a Self) -> Option<&'a Zone> {
        if self.zone().has_rules_of(earlier.zone()) || !self.uses_zone() {
            Some(earlier.zone())
        } else {
            (!earlier.uses_zone()).then_some(self.zone())
        }
    }

    fn uses_zone(&self) -> bool {
        let mut steps = self.0.layout.steps.iter();
        steps.any(|step| matches!(&step.kind, StepKind::Compute(it) if it.uses_zone()))
    }

    /// The steps need no change, because a scan returns only the columns that are read.
    fn without_unread_columns(&self) -> Self {
        let mut content = Content::clone(&self.declared().0);
        if self.is_stateless() {
            // Any number of subtasks gives the same events.
            content.partitions = 1;
        }

        for Source { table, columns, .. } in &mut content.sources {
            let key_length = table.key.len();
            let kept = table.key.iter().chain(&*columns);
            table.columns = kept.map(|index| table.columns[*index].clone()).collect();
            table.key = (0..key_length).collect();
            *columns = (key_length..table.columns.len()).collect();
        }
        Self(Arc::new(content))
    }
}
