//! Drops the columns that nothing reads, and records for each step which ones are still needed.
use super::{Plan, Program, Slots, Step, constants::Evaluation};
use std::{mem::take, sync::Arc};

impl Program {
    /// Prunes a plan from the top down, and hoists the constants of the expressions that remain.
    ///
    /// `needed` has the slots that later steps read, and gets those that the plan reads.
    pub(super) fn prune(&mut self, plan: &mut Plan, needed: &mut Slots) {
        match plan.step {
            // The keys define the groups, even if nothing reads them.
            Step::Aggregate { key_count, .. } => drop_unused_outputs(plan, key_count, needed),
            Step::Project | Step::Window => {
                drop_unused_outputs(plan, 0, needed);
                if plan.exprs.is_empty() {
                    *plan = plan.pop_input();
                    return self.prune(plan, needed);
                }
            }
            _ => {}
        }

        // A scan fetches only its live columns, so those of its own conditions must be among them.
        if matches!(plan.step, Step::Scan(_)) {
            plan.exprs
                .iter()
                .for_each(|condition| condition.add_slots(needed));
        }

        plan.live = plan.written_slots().intersection(needed).copied().collect();
        for expr in &mut plan.exprs {
            expr.add_slots(needed);
            // A function in `FROM` must stay a call.
            if self.simplify(expr, Evaluation::Eager) && !matches!(plan.step, Step::Expand) {
                self.hoist(expr, Evaluation::Eager);
            }
        }

        // The second input of a join reads the first.
        for input in plan.inputs.iter_mut().rev() {
            self.prune(Arc::make_mut(input), needed);
        }
    }
}

/// Removes the expressions whose slots are not needed, except for the first `required` ones.
pub(crate) fn drop_unused_outputs(plan: &mut Plan, required: usize, needed: &Slots) {
    for (slot, expr) in take(&mut plan.slots).into_iter().zip(take(&mut plan.exprs)) {
        if plan.slots.len() < required || needed.contains(&slot) || expr.is_volatile() {
            plan.slots.push(slot);
            plan.exprs.push(expr);
        }
    }
}
