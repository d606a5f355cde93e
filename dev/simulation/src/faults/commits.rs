//! Finds the moment at which a transaction is decided and has no markers yet.
//!
//! It lasts a few milliseconds, so faults at random times seldom meet it. It begins when a follower
//! has the coordinator's record, and ends when the coordinator learns that.
use crate::machine::Machine;

#[derive(Debug, Default)]
pub(super) struct CommitWatch {
    /// The bytes of `__transaction_state` on the other machines when the commit was sent.
    before: Option<usize>,
}

impl CommitWatch {
    /// Returns the coordinator if that moment is now. `committing` is the node that a producer is
    /// asking for a commit.
    pub(super) fn prepared_on(
        &mut self,
        machines: &[Machine],
        committing: Option<i32>,
    ) -> Option<i32> {
        let Some(coordinator) = committing else {
            self.before = None;
            return None;
        };
        let now: usize = machines
            .iter()
            .filter(|machine| machine.id != coordinator)
            .map(state_bytes)
            .sum();
        (*self.before.get_or_insert(now) < now).then_some(coordinator)
    }
}

fn state_bytes(machine: &Machine) -> usize {
    let mut bytes = 0;
    for (path, content) in machine.disk.files() {
        let path = path.to_string_lossy();
        if path.contains("/__transaction_state-") && path.ends_with(".log") {
            bytes += content.len();
        }
    }
    bytes
}
