//! Decides how a consumer carries out the changes of its group, one after the other. A change can
//! take several polls.
//!
//! ```text
//!   Revoke ──► committing ──► telling ──► the partitions are gone
//!   Lose ───────────────────► telling ──► the partitions are gone
//!   Assign ─────────────────► telling ──► they are read
//! ```
//!
//! Partitions can still turn from revoked to lost until the listener is told, because the group may
//! remove the member during the commit, or while the program is busy. If all partitions are lost,
//! that replaces a change that the listener was not told yet.
//!
//! The caller commits and tells the listener. `membership` decides what the group wants.
use super::membership::{Change, Partitions};
use crate::TopicPartition;

#[derive(Debug, Default)]
pub(super) struct Rebalance {
    under_way: Option<ActiveChange>,
    /// The last change of the group that was carried out.
    complete_change: Option<u64>,
    /// Whether the subscription ends, so that all partitions are given up.
    parts: bool,
    commits: u64,
}

#[derive(Debug)]
struct ActiveChange {
    /// The number of the change in the group. `None` if the subscription ends.
    number: Option<u64>,
    change: Change,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Waits for the commit with this number.
    Committing(u64),
    Committed(CommitOutcome),
    TellingListener,
}

/// How the commit before a revocation has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommitOutcome {
    /// It was stored, or has failed.
    Ended,
    /// The coordinator no longer knows the member.
    NotAMember,
}

/// The present state of the group.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupState<'a> {
    /// The change to carry out, with its number.
    pub(super) change: Option<&'a (u64, Change)>,
    pub(super) is_member: bool,
}

/// What the consumer must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RebalanceAction {
    /// Return no more records from these partitions, commit their offsets, and pass the number to
    /// [`Rebalance::committed`].
    Commit(u64, Partitions),
    /// Tell the listener, and then call [`Rebalance::listener_notified`].
    Tell(Change),
}

/// A change that was carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CompletedChange {
    /// `None` if the subscription has ended.
    pub(super) number: Option<u64>,
    pub(super) change: Change,
}

impl Rebalance {
    /// Ends the subscription after the change that is in progress.
    pub(super) fn part(&mut self) {
        self.parts = true;
    }

    /// Whether the subscription is about to end.
    pub(super) fn is_leaving(&self) -> bool {
        self.parts
    }

    /// Whether the listener is being told that this partition was assigned.
    pub(super) fn is_coming(&self, at: &TopicPartition) -> bool {
        let change = self.under_way.as_ref().map(|current| &current.change);
        matches!(change, Some(Change::Assign(partitions)) if partitions.contains(at))
    }

    /// Whether [`Rebalance::next`] has something to do even without news from the group.
    pub(super) fn is_due(&self) -> bool {
        self.under_way
            .as_ref()
            .is_some_and(|current| matches!(current.stage, Stage::Committed(_)))
    }

    /// Returns the next step. `owned` returns the partitions of the consumer.
    pub(super) fn next(
        &mut self,
        group: GroupState<'_>,
        owned: impl Fn() -> Partitions,
    ) -> Option<RebalanceAction> {
        let complete_change = self.complete_change;
        let offered = group
            .change
            .filter(|(number, _)| complete_change != Some(*number));
        let loses_all = matches!(offered, Some((_, Change::Lose(_))));
        if let Some(current) = &mut self.under_way {
            let is_replaced = current.number.is_some()
                && offered.is_some_and(|(number, _)| current.number != Some(*number));
            let is_member = match current.stage {
                Stage::TellingListener => return None,
                _ if is_replaced => false,
                Stage::Committing(_) if group.is_member && !loses_all => return None,
                Stage::Committing(_) => false,
                Stage::Committed(committed) => {
                    group.is_member && !loses_all && committed != CommitOutcome::NotAMember
                }
            };

            if !is_replaced {
                current.stage = Stage::TellingListener;
                if !is_member {
                    current.change = lost(&current.change);
                }
                return Some(RebalanceAction::Tell(current.change.clone()));
            }

            // The listener was not told of it.
            self.under_way = None;
        }

        let (number, change) = if self.parts {
            (None, Change::Revoke(owned()))
        } else {
            let (number, change) = offered?;
            (Some(*number), change.clone())
        };
        let (change, stage) = match change {
            Change::Revoke(partitions) if group.is_member && !loses_all => {
                self.commits += 1;
                (Change::Revoke(partitions), Stage::Committing(self.commits))
            }
            Change::Revoke(mut partitions) | Change::Lose(mut partitions) => {
                // The last change may have removed some of them.
                let owned = owned();
                partitions.retain(|at| owned.contains(at));
                (Change::Lose(partitions), Stage::TellingListener)
            }
            change @ Change::Assign(_) => (change, Stage::TellingListener),
        };

        let step = match (&change, stage) {
            (Change::Revoke(partitions), Stage::Committing(commit)) => {
                RebalanceAction::Commit(commit, partitions.clone())
            }
            (change, _) => RebalanceAction::Tell(change.clone()),
        };
        self.under_way = Some(ActiveChange {
            number,
            change,
            stage,
        });
        Some(step)
    }

    /// Records that the commit with this number has ended.
    pub(super) fn committed(&mut self, commit: u64, how: CommitOutcome) {
        if let Some(current) = &mut self.under_way
            && current.stage == Stage::Committing(commit)
        {
            current.stage = Stage::Committed(how);
        }
    }

    /// Records that the listener was told of the change.
    pub(super) fn listener_notified(&mut self) -> Option<CompletedChange> {
        let ActiveChange { number, change, .. } = self.under_way.take()?;
        match number {
            Some(_) => self.complete_change = number,
            None => self.parts = false,
        }
        Some(CompletedChange { number, change })
    }
}

fn lost(change: &Change) -> Change {
    match change {
        Change::Revoke(partitions) | Change::Lose(partitions) => Change::Lose(partitions.clone()),
        Change::Assign(_) => change.clone(),
    }
}

#[cfg(test)]
mod tests;
