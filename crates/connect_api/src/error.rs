//! Why a plug-in could not do its work.

use crate::{connector::Finding, record::SourceRecord};
use std::{error::Error as StdError, fmt, time::Duration};

/// An error of a connector, converter, transformation or predicate.
///
/// The worker shows its text in the status of a task and in logs. Do not put passwords into it.
#[derive(Debug)]
pub struct Error {
    message: String,
    retriable: bool,
    is_blocked: bool,
    is_unrelated_to_record: bool,
    allows_restart: bool,
    source: Option<Box<dyn StdError + Send + Sync>>,
    record: Option<Box<SourceRecord>>,
    finding: Option<Box<Finding>>,
    loss_id: Option<Box<str>>,
    /// Not a `Duration`, because each converted record has a result of this size.
    min_backoff_ms: u32,
}

/// What a plug-in returns.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// An error that the same call would cause again.
    #[cold]
    #[inline(never)]
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            retriable: false,
            is_blocked: false,
            is_unrelated_to_record: false,
            allows_restart: true,
            source: None,
            record: None,
            finding: None,
            loss_id: None,
            min_backoff_ms: 0,
        }
    }

    /// An error that may be gone after a while, such as a database that is unavailable. The worker
    /// calls again.
    #[cold]
    #[inline(never)]
    pub fn retriable(message: impl Into<String>) -> Self {
        Self {
            retriable: true,
            ..Self::new(message)
        }
    }

    /// A [retriable](Error::retriable) error of one table of a sink, such as a lock. `FLUSH` waits
    /// until it is gone, which it does not during an outage.
    #[cold]
    #[inline(never)]
    pub fn blocked(message: impl Into<String>) -> Self {
        Self {
            is_blocked: true,
            ..Self::retriable(message)
        }
    }

    /// Returns whether [`Error::blocked`] has made it.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Makes the worker wait at least this long before it repeats the call, as the header
    /// `Retry-After` asks.
    pub fn retry_after(self, min_backoff: Duration) -> Self {
        Self {
            min_backoff_ms: min_backoff.as_millis().try_into().unwrap_or(u32::MAX),
            ..self
        }
    }

    /// Returns what [`Error::retry_after`] was given, or zero.
    pub fn min_backoff(&self) -> Duration {
        Duration::from_millis(self.min_backoff_ms.into())
    }

    /// Says that data is missing, or would be if the task went on. The worker stores the error
    /// until somebody accepts it; see [`loss`](crate::loss).
    ///
    /// `id` names this gap and no later one, for example by the position at which it begins.
    /// `message` says what is lost, and where the task goes on if that is accepted.
    #[cold]
    #[inline(never)]
    pub fn loss(id: &str, message: impl Into<String>) -> Self {
        Self::new(message).into_loss(id)
    }

    fn into_loss(self, id: &str) -> Self {
        Self {
            loss_id: Some(id.into()),
            retriable: false,
            ..self.unrelated_to_record().without_restart()
        }
    }

    /// Returns the id that [`Error::loss`] was given.
    pub fn loss_id(&self) -> Option<&str> {
        self.loss_id.as_deref()
    }

    /// Says that the record at hand is not to blame, as when a schema registry is away or refuses
    /// the login.
    ///
    /// The record is then never skipped, whatever `errors.tolerance` says.
    pub fn unrelated_to_record(self) -> Self {
        Self {
            is_unrelated_to_record: true,
            ..self
        }
    }

    /// Returns whether [`Error::unrelated_to_record`] was called.
    pub fn is_unrelated_to_record(&self) -> bool {
        self.is_unrelated_to_record
    }

    /// Says that a new task would do harm, so the worker leaves the task failed until somebody
    /// restarts it.
    pub fn without_restart(self) -> Self {
        Self {
            allows_restart: false,
            ..self
        }
    }

    /// Returns whether the worker may start a task again by itself after this error.
    pub fn allows_restart(&self) -> bool {
        self.allows_restart
    }

    /// Adds the cause. If that is a loss or an error [without restart](Error::without_restart), so
    /// is this one.
    #[cold]
    #[inline(never)]
    pub fn because(mut self, source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        let source = source.into();
        self.allows_restart &= source
            .downcast_ref::<Self>()
            .is_none_or(Self::allows_restart);
        if let Some(id) = source.downcast_ref::<Self>().and_then(Self::loss_id) {
            self = self.into_loss(id);
        }
        self.source = Some(source);
        self
    }

    /// Says that a source cannot read one record, and that the task is behind it now. The worker
    /// skips the record if the connector's settings allow that, and polls again.
    ///
    /// `record` has the position behind it. Its value is what people need to find the cause: it
    /// becomes the dead letter.
    pub fn about(mut self, record: SourceRecord) -> Self {
        self.record = Some(Box::new(record));
        self
    }

    /// Takes the record that [`Error::about`] added.
    pub fn take_record(&mut self) -> Option<SourceRecord> {
        self.record.take().map(|record| *record)
    }

    /// Names the setting to blame.
    pub fn for_setting(mut self, key: &str) -> Self {
        let message = self.trace().replace('\n', "; ");
        self.finding = Some(
            Finding {
                key: key.to_owned(),
                message,
            }
            .into(),
        );
        self
    }

    /// Returns the setting to blame, which is the class of the connector if the error names none.
    pub fn into_finding(self) -> Finding {
        let unnamed = |error: Self| Finding {
            key: "connector.class".to_owned(),
            message: error.trace(),
        };
        match self.finding {
            Some(finding) => *finding,
            None => unnamed(self),
        }
    }

    /// Returns whether the worker should retry the call.
    pub fn is_retriable(&self) -> bool {
        self.retriable
    }

    /// Returns the message with all causes below it, one a line, as the field `trace` of a status
    /// shows them.
    pub fn trace(&self) -> String {
        let mut trace = self.to_string();
        let mut cause = self.source();
        while let Some(error) = cause {
            trace.push_str(&format!("\nCaused by: {error}"));
            cause = error.source();
        }
        trace
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_deref().map(|source| source as _)
    }
}

impl From<Finding> for Error {
    /// An error about a setting. A request to create a connector is refused with it.
    fn from(finding: Finding) -> Self {
        let message = format!("{} {}", finding.key, finding.message);
        Self {
            finding: Some(finding.into()),
            ..Self::new(message)
        }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::new(error.to_string())
    }
}

impl From<crate::config_def::Error> for Error {
    fn from(error: crate::config_def::Error) -> Self {
        Self::new(error.to_string())
    }
}

impl From<schema::data::Error> for Error {
    fn from(error: schema::data::Error) -> Self {
        Self::new(error.to_string())
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        Self::new(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_stays_one_in_any_wrapper() {
        let error = Error::retriable("outer").because(Error::loss("at 7", "inner"));
        assert_eq!(
            (
                error.loss_id(),
                error.is_retriable(),
                error.allows_restart()
            ),
            (Some("at 7"), false, false)
        );
    }

    #[test]
    fn a_cause_that_forbids_a_restart_forbids_it_for_its_wrapper() {
        assert!(
            Error::new("outer")
                .because(Error::new("inner"))
                .allows_restart()
        );
        assert!(
            !Error::new("outer")
                .because(Error::new("inner").without_restart())
                .allows_restart()
        );
        assert!(
            !Error::new("outer")
                .without_restart()
                .because("text")
                .allows_restart()
        );
    }
}
