//! What can happen to the other side of a connector, and the ways in which that may end.

mod sink;
mod source;

use crate::{Error, config_def::Settings, loss::AcceptedLosses};
pub use sink::{SinkSystem, check_sink_advice, check_sink_as_guest, check_sink_disruption};
pub use source::{
    SourceSystem, check_source_advice, check_source_as_guest, check_source_deleted_input,
    check_source_disruption, check_source_hiding, check_source_truncation,
};
use std::{ops::Range, time::Duration};

/// The numbers of the records that a backup has.
const IN_BACKUP: Range<u64> = 0..5;
/// Those between the backup and the disruption.
const AFTER_BACKUP: Range<u64> = 5..10;
/// Those after the disruption. They reach past the old position.
const AFTER_DISRUPTION: Range<u64> = 10..40;
/// Those after a loss was accepted.
const AFTER_ACCEPTANCE: Range<u64> = 40..45;

/// Those of another connector.
const OF_NEIGHBOUR: Range<u64> = 100..105;

/// The result must be right, or the status must say why not, within this time.
const DEADLINE: Duration = Duration::from_secs(30);
/// After so many errors in a row, a task counts as stopped.
const MAX_FAILURES: u32 = 10;
const BACKOFF: Duration = Duration::from_millis(100);

/// A change behind the back of a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disruption {
    /// The other system goes back to its backup.
    Restore,
    /// Its table, file or topic is deleted and created again.
    Recreate,
    /// Its connections stay open and pass nothing; see [`Relay`](super::Relay).
    Silence,
    /// A source meets another server with its old offsets. A sink of the same name reads another
    /// Kafka cluster, which the check plays itself.
    OtherCluster,
    /// The topic of a sink is created again, which the check plays itself.
    RecreateTopic,
}

/// When a disruption happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// Between two calls of a task.
    Running,
    /// Between two tasks.
    Stopped,
}

/// The ways in which a disruption may end. With any other, the check panics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All new records have arrived.
    Complete,
    /// The task has reported this loss, and has gone on after it was accepted.
    Loss(String),
    /// The task does not go on, and its status has this reason.
    Stopped(String),
}

/// The other system of a connector, empty at first.
pub trait System {
    /// Returns the settings of the connector. They are read for each new task.
    fn settings(&self) -> Settings;

    /// Makes the copy for [`Disruption::Restore`].
    fn back_up(&mut self) -> impl Future<Output = ()>;

    /// Carries out a disruption.
    fn disrupt(&mut self, disruption: Disruption) -> impl Future<Output = ()>;
}

/// Treats errors as the worker does, and accepts losses as a person would.
#[derive(Default)]
struct Supervisor {
    accepted: AcceptedLosses,
    failures: u32,
}

impl Supervisor {
    /// Returns how the run ends, or `None` if there is another attempt.
    fn judge(&mut self, error: &Error) -> Option<Outcome> {
        if let Some(id) = error.loss_id() {
            assert!(
                !self.accepted.contains(id),
                "the task reports a loss that was accepted: {error}"
            );
            self.accepted.insert(id);
            return Some(Outcome::Loss(error.trace()));
        }
        self.failures += 1;
        (self.failures >= MAX_FAILURES || !error.allows_restart())
            .then(|| Outcome::Stopped(error.trace()))
    }
}

/// A setting with which a task fails.
#[derive(Clone, Copy, Debug)]
pub struct Mistake<'a> {
    /// The name of the setting.
    pub key: &'a str,
    /// A value that passes validation.
    pub value: &'a str,
    /// Words of the error that lead a person to the setting.
    pub advice: &'a str,
}

impl Mistake<'_> {
    fn setting(self) -> (String, String) {
        (self.key.to_owned(), self.value.to_owned())
    }

    /// A loss would advise a person to give up records that are still there.
    fn expect_in(self, outcome: &Outcome) {
        assert!(
            matches!(outcome, Outcome::Stopped(reason) if reason.contains(self.advice)),
            "{self:?} ends with {outcome:?}"
        );
    }
}

/// Gives each server on this machine its other name.
fn rename_hosts(settings: &mut Settings) {
    for value in settings.values_mut() {
        *value = value.replace("127.0.0.1:", "localhost:");
        if *value == "127.0.0.1" {
            "localhost".clone_into(value);
        }
    }
}

/// What the worker shows for a call that does not return, or for a task that reports no contact.
fn silent() -> Outcome {
    Outcome::Stopped("the other system is silent".to_owned())
}
