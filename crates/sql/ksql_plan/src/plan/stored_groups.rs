//! Lets a table be grouped by an expression that reads the clock.
//!
//! A changed row must leave the group that it was added to. So the projection before GROUP BY
//! computes the expression, because such a projection stores its results.
use super::{SelectExpression, Step, key_name};
use crate::text::Expression;

impl Step {
    /// Returns a plan with the same columns that computes the group of each row only once.
    #[must_use]
    pub fn with_stored_groups(&self) -> Self {
        let mut plan = self.clone();
        plan.store_groups();
        plan
    }

    fn store_groups(&mut self) {
        for input in self.parts_mut().1 {
            input.store_groups();
        }
        let Self::TableGroupBy(group_by) = self else {
            return;
        };
        let Self::TableSelect(select) = &mut *group_by.source else {
            return;
        };

        for (index, group) in group_by.group_by_expressions.iter_mut().enumerate() {
            // With this name, the key column keeps its own.
            let name = key_name(group, index);
            let is_taken = select.select_expressions.iter().any(|it| it.name == name);
            if is_taken || !group.reads_clock() {
                continue;
            }

            let expression = std::mem::replace(group, Expression::column(name.clone()));
            select
                .select_expressions
                .push(SelectExpression { expression, name });
        }
    }
}
