//! Connects the serdes of a thread with the instance that runs them.

use super::shared::Shared;
use crate::model::serde::waiting;
use std::sync::Weak;

/// Lets serdes on this thread report their outages to the instance, and notice its stop.
pub(crate) fn link_serdes(shared: Weak<Shared>) {
    waiting::set_owner(Box::new(SerdeOwner(shared)));
}

/// The instance as the serdes of its threads see it. It does not keep the state open while a thread
/// ends.
struct SerdeOwner(Weak<Shared>);

impl waiting::Owner for SerdeOwner {
    fn set_waiting(&self, is_waiting: bool) {
        let Some(shared) = self.0.upgrade() else {
            return;
        };
        shared.lifecycle.report(|reports| {
            if is_waiting {
                reports.waiting_serdes += 1;
            } else {
                reports.waiting_serdes -= 1;
            }
        });
    }

    fn is_stopping(&self) -> bool {
        self.0
            .upgrade()
            .is_none_or(|shared| *shared.lifecycle.stop_signal().borrow())
    }
}
