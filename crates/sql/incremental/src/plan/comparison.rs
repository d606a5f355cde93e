//! Compares plans whose tables may have gained or lost columns.
use super::{Content, ViewPlan};
use query::algebra::Source;
use std::sync::Arc;

impl ViewPlan {
    /// Whether both do the same with the same columns, whatever other columns their tables have.
    pub fn computes_like(&self, other: &Self) -> bool {
        self.without_unread_columns()
            .runs_like(&other.without_unread_columns())
    }

    /// The steps need no change, because a scan returns only the columns that are read.
    fn without_unread_columns(&self) -> Self {
        let mut content = Content::clone(&self.declared().0);
        if self.is_stateless() {
            // Any number of tasks gives the same events.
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
