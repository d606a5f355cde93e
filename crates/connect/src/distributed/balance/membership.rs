//! What a worker has of the group's work, and what it does after each round.

use super::messages::{Assignment, Metadata, Protocol};
use crate::distributed::part::Part;
use base::CollectOrdered;
use bytes::Bytes;
use std::{collections::BTreeSet, time::Instant};

/// The part that a worker has in its group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Membership {
    /// The leader's last decision, with everything in `assigned` that this worker has.
    last: Option<Assignment>,
    protocol: Option<Protocol>,
    /// Whether the worker has acted on it.
    is_settled: bool,
    /// When lost work must get a new worker.
    due: Option<Instant>,
}

/// What a worker does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Read the topic of configurations up to this offset, and ask again. Start nothing before
    /// that.
    CatchUp(i64),
    /// Join the group again.
    Rejoin,
    /// Run everything in [`Membership::parts`] that is still configured.
    Run {
        /// Whether to join the group again then, so that others get what this worker has given up.
        rejoins: bool,
    },
}

impl Membership {
    /// Returns the names of the protocols that this worker can speak, best first, with what it says
    /// in each.
    pub(crate) fn offers(
        &self,
        best: Protocol,
        url: &str,
        config_offset: i64,
    ) -> Vec<(String, Bytes)> {
        let metadata = Metadata {
            url: url.to_owned(),
            config_offset,
            runs: self.last.clone(),
        };
        best.and_older()
            .map(|protocol| (protocol.name().to_owned(), metadata.encode(protocol)))
            .collect()
    }

    /// Returns what this worker has.
    pub(crate) fn parts(&self) -> &[Part] {
        self.last.as_ref().map_or(&[], |last| &last.assigned)
    }

    /// Returns the leader's last decision. `assigned` has everything that this worker has.
    pub(crate) fn last(&self) -> Option<&Assignment> {
        self.last.as_ref()
    }

    /// Returns when to ask for the next step although nothing has happened.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Notes that a round begins. Returns what must stop before the worker joins it.
    pub(crate) fn prepare(&mut self) -> Vec<Part> {
        if self.protocol == Some(Protocol::Eager) {
            self.leave()
        } else {
            Vec::new()
        }
    }

    /// Notes that this worker is no member any longer. Returns what must stop: others may have it
    /// already.
    pub(crate) fn leave(&mut self) -> Vec<Part> {
        std::mem::take(self)
            .last
            .map(|last| last.assigned)
            .unwrap_or_default()
    }

    /// Notes the result of a round. Returns what must stop.
    pub(crate) fn receive(
        &mut self,
        now: Instant,
        protocol: Protocol,
        mut assignment: Assignment,
    ) -> Vec<Part> {
        let before = self
            .last
            .take()
            .map(|last| last.assigned)
            .unwrap_or_default();
        let known: BTreeSet<_> = assignment
            .revoked
            .iter()
            .chain(&assignment.assigned)
            .cloned()
            .collect_set();
        let rest = before.into_iter().filter(|part| !known.contains(part));
        let mut stops = assignment.revoked.clone();

        if protocol > Protocol::Eager {
            assignment.assigned.extend(rest);
        } else {
            // An older worker has joined. The others still have what they had under a newer
            // protocol.
            stops.extend(rest);
        }

        self.due = if assignment.delay.is_zero() {
            None
        } else {
            now.checked_add(assignment.delay)
        };
        (self.last, self.protocol, self.is_settled) = (Some(assignment), Some(protocol), false);
        stops
    }

    /// Decides what to do, given how far this worker has read the topic of configurations.
    pub(crate) fn step(&mut self, now: Instant, config_offset: i64) -> Step {
        let Some(last) = &mut self.last else {
            return Step::Rejoin;
        };
        if !self.is_settled && config_offset < last.config_offset {
            return Step::CatchUp(last.config_offset);
        }

        // Somebody who has read further than the leader may know of work that is not given out, or
        // of a task that is gone.
        let is_ahead = !self.is_settled && config_offset > last.config_offset;
        let is_due = self.due.take_if(|due| *due <= now).is_some();
        if last.is_mismatch || is_ahead || is_due {
            return Step::Rejoin;
        }

        self.is_settled = true;
        Step::Run {
            rejoins: !std::mem::take(&mut last.revoked).is_empty(),
        }
    }
}
