//! The error message and the exit code of a command that failed.
mod address;
pub(crate) mod connection;

use crate::{rights, suggestion::UnknownName};
use address::{BootstrapState, seconds};
use client::{Error, ErrorCode, sasl};
use inspect::acls::is_denial;
use protocol::ApiKey;
use std::{io, process::ExitCode};
pub(crate) use terminal::Exit;
use terminal::{Interrupt, ListenError, visible, with_causes, without_numbers};

/// Why a command failed. It is printed as one line: what happened, with the value that caused it,
/// then the next step.
#[derive(Debug)]
pub(crate) struct Failure {
    exit: Exit,
    what: String,
    next_step: Option<String>,
    missing: Option<UnknownName>,
    is_quiet: bool,
}

impl Failure {
    pub(crate) fn new(exit: Exit, what: impl Into<String>) -> Self {
        Self::with_text(exit, &what.into())
    }

    fn with_text(exit: Exit, what: &str) -> Self {
        Self {
            exit,
            what: without_numbers(what),
            next_step: None,
            missing: None,
            is_quiet: false,
        }
    }

    #[must_use]
    pub(crate) fn next_step(mut self, step: impl Into<String>) -> Self {
        self.next_step = Some(step.into());
        self
    }

    /// Puts before the message what was done before the failure: `sent 2 records, but ...`.
    #[must_use]
    pub(crate) fn after(mut self, done: &str) -> Self {
        self.what = format!("{done}, but {}", self.what);
        self
    }

    /// Puts before the message where in the input the failure is.
    #[must_use]
    pub(crate) fn at(mut self, place: &str) -> Self {
        self.what = format!("{place}: {}", self.what);
        self
    }

    /// Adds the most similar name that exists, if the command named a topic or group that does not.
    pub(crate) async fn with_suggestion(mut self) -> Self {
        if let (Some(missing), Some(cluster)) = (&self.missing, connection::connected())
            && let Some(meant) = missing.nearest(cluster).await
        {
            let then = self
                .next_step
                .map_or(String::new(), |step| format!(" {step}"));
            self.next_step = Some(format!("did you mean `{meant}`?{then}"));
        }
        self
    }

    /// Fails with the exit code of the signal that interrupted the command, if there was one.
    pub(crate) fn of_signal(interrupt: &Interrupt) -> Result<(), Self> {
        interrupt
            .signal()
            .map_or(Ok(()), |exit| Err(Self::ended(exit)))
    }

    /// Exits without printing: the command has already shown its message.
    pub(crate) fn ended(exit: Exit) -> Self {
        Self {
            is_quiet: true,
            ..Self::new(exit, "")
        }
    }

    pub(crate) fn exit(&self) -> Exit {
        self.exit
    }

    /// Prints the message, unless the command has already shown it.
    pub(crate) fn print(&self) {
        if !self.is_quiet {
            note!("{}", self.line());
        }
    }

    pub(crate) fn report(self) -> ExitCode {
        self.print();
        ExitCode::from(self.exit as u8)
    }

    pub(crate) fn report_and_exit(self) -> ! {
        // The threads of a failed role still log while they are cancelled.
        let _locked = (!self.is_quiet).then(|| std::io::stderr().lock());
        self.print();
        std::process::exit(self.exit as i32)
    }

    pub(crate) fn line(&self) -> String {
        // A broker's message may have lines of its own.
        let what = self.what.split_whitespace().collect::<Vec<_>>().join(" ");
        let line = match &self.next_step {
            Some(step) => format!("error: {what}; {step}"),
            None => format!("error: {what}"),
        };
        visible(&line).into_owned()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::of(&error, &connection::bootstrap_state())
    }
}

impl Failure {
    fn of(error: &Error, bootstrap_state: &BootstrapState) -> Self {
        let exit = exit_of(error);
        if let Some(diagnosis) = address::diagnosis(error, bootstrap_state) {
            return Self::new(exit, diagnosis.what).next_step(diagnosis.next_step);
        }
        let failure = Self {
            missing: UnknownName::of(error),
            ..Self::new(exit, describe(error))
        };
        match next_step(error, exit) {
            None if is_denial(error) => failure.next_step(rights::advice(error)),
            Some(step) => failure.next_step(step),
            None => failure,
        }
    }
}

impl From<ListenError> for Failure {
    fn from(error: ListenError) -> Self {
        Self::new(Exit::Other, with_causes(&error))
    }
}

impl From<io::Error> for Failure {
    /// An error of standard output. If it is a closed pipe, the command ends without a message.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::ended(Exit::Done);
        }
        Self::new(
            Exit::Other,
            format!(
                "cannot write to standard output: {}",
                without_numbers(&error.to_string())
            ),
        )
    }
}

/// Returns the message for a panic. It is one line, as for any other failure.
pub(crate) fn bug(panic: &str) -> String {
    Failure::new(Exit::Other, panic)
        .next_step(
            "this is a bug in mainstem; please report it, with the output under RUST_BACKTRACE=1",
        )
        .line()
}

/// Returns what happened, without a next step.
pub(crate) fn description_of(error: &Error) -> String {
    address::diagnosis(error, &connection::bootstrap_state())
        .map_or_else(|| describe(error), |diagnosis| diagnosis.what)
}

/// Returns the error's own text, except where another text is clearer on a command line.
fn describe(error: &Error) -> String {
    match error {
        Error::Refused {
            subject,
            code: ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::TRANSACTIONAL_ID_NOT_FOUND,
            ..
        } => format!("{subject} does not exist"),
        Error::Refused {
            subject,
            code,
            message: Some(message),
        } if is_named_in(message, subject) => without_numbers(&format!("{message} ({code})")),
        Error::UnknownPartition {
            topic,
            partition,
            partitions: 1,
        } => {
            format!("topic `{topic}` has only partition 0, not {partition}")
        }
        Error::GaveUp { after, last } => {
            format!("gave up after {}: {}", seconds(*after), describe(last))
        }
        _ => with_causes(error),
    }
}

/// Whether a broker's message already names its subject, so that the subject need not stand before
/// it.
fn is_named_in(message: &str, subject: &str) -> bool {
    let name = subject
        .split('`')
        .nth(1)
        .or_else(|| subject.split(' ').next_back())
        .unwrap_or(subject);
    let is_quoted = |quote: char| message.contains(&format!("{quote}{name}{quote}"));
    message.contains(subject) || ['`', '\'', '"'].into_iter().any(is_quoted)
}

fn exit_of(error: &Error) -> Exit {
    if error.is_connection() {
        return Exit::Connection;
    }
    match error {
        Error::UnknownTopic(_) | Error::UnknownPartition { .. } | Error::UnknownBroker(_) => {
            return Exit::NotFound;
        }
        Error::OffsetOutOfRange { .. } | Error::Address(_) | Error::RecordTooLarge { .. } => {
            return Exit::Usage;
        }
        Error::FrameLength { .. } | Error::OutOfStep { .. } | Error::Malformed { .. } => {
            return Exit::Connection;
        }
        Error::Tls(_)
        | Error::Sasl(sasl::Error::NotSasl { .. } | sasl::Error::UnsupportedMechanism { .. }) => {
            return Exit::Connection;
        }
        Error::GaveUp { last, .. } if exit_of(last) != Exit::Other => return exit_of(last),
        _ => {}
    }

    match error.code() {
        _ if is_denial(error) => Exit::Authorisation,
        Some(
            ErrorCode::SASL_AUTHENTICATION_FAILED
            | ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
            | ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH,
        ) => Exit::Authorisation,
        Some(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::TRANSACTIONAL_ID_NOT_FOUND
            | ErrorCode::BROKER_ID_NOT_REGISTERED
            | ErrorCode::GROUP_ID_NOT_FOUND,
        ) => Exit::NotFound,
        Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Exit::Exists,
        Some(
            ErrorCode::INVALID_CONFIG
            | ErrorCode::INVALID_PARTITIONS
            | ErrorCode::INVALID_REPLICATION_FACTOR
            | ErrorCode::INVALID_REPLICA_ASSIGNMENT
            | ErrorCode::INVALID_TOPIC_EXCEPTION
            | ErrorCode::INVALID_REQUEST
            | ErrorCode::POLICY_VIOLATION
            | ErrorCode::MESSAGE_TOO_LARGE,
        ) => Exit::Usage,
        _ if error.is_timeout() => Exit::Timeout,
        _ => Exit::Other,
    }
}

fn next_step(error: &Error, exit: Exit) -> Option<&'static str> {
    match (exit, error.code()) {
        (Exit::NotFound, Some(ErrorCode::GROUP_ID_NOT_FOUND)) => {
            Some("`mainstem group list` shows the existing groups")
        }
        (Exit::NotFound, Some(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)) => {
            Some("`mainstem txn list` shows the existing ids")
        }
        (Exit::NotFound, code)
            if code == Some(ErrorCode::BROKER_ID_NOT_REGISTERED)
                || matches!(error, Error::UnknownBroker(_)) =>
        {
            Some("`mainstem cluster info` shows the existing brokers")
        }
        (Exit::NotFound, _) if matches!(error, Error::UnknownPartition { .. }) => None,
        (Exit::NotFound, _) => Some("`mainstem topic list` shows the existing topics"),
        (Exit::Exists, _) => {
            Some("`mainstem topic describe` shows it, `mainstem topic alter` changes it")
        }
        (_, Some(ErrorCode::SECURITY_DISABLED)) => Some(
            "set authorizer.class.name on all nodes, or make a new cluster with `mainstem \
             security init`",
        ),
        (_, Some(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)) => {
            Some("set delegation.token.secret.key on all nodes")
        }
        (_, Some(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)) => {
            Some("log in with a password or a certificate")
        }
        (_, Some(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH)) => {
            Some("only its owner and its renewers can do that")
        }
        (Exit::Timeout, _) => Some("try again, or look at the broker's log"),
        _ => match error {
            Error::UnsupportedApi {
                api: ApiKey::ConsumerGroupHeartbeat,
                ..
            } => Some("use -X group.protocol=classic, which every broker supports"),
            Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. } => {
                Some("this command needs a broker that supports it")
            }
            Error::RecordTooLarge { .. } => Some("to send it, set -X max.request.size=BYTES"),
            _ => None,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{sync::Arc, time::Duration};

    fn refused(code: ErrorCode, message: Option<&str>) -> Error {
        Error::Refused {
            subject: "topic `t`".to_owned(),
            code,
            message: message.map(str::to_owned),
        }
    }

    #[test]
    fn a_failure_is_one_line_with_its_exit_code() {
        let connect = Error::Connect {
            address: "localhost:1".into(),
            source: Arc::new(io::Error::from_raw_os_error(111)),
        };
        for (error, exit, line) in [
            (
                connect,
                Exit::Connection,
                "error: cannot connect to localhost:1: Connection refused; start a broker with \
                 `mainstem dev`, or give another address with --bootstrap-server HOST:PORT",
            ),
            (
                Error::UnknownTopic("t".to_owned()),
                Exit::NotFound,
                "error: topic `t` does not exist; `mainstem topic list` shows the existing topics",
            ),
            (
                refused(ErrorCode::INVALID_CONFIG, Some("bad\nvalue")),
                Exit::Usage,
                "error: topic `t`: bad value (INVALID_CONFIG)",
            ),
            (
                Error::UnknownPartition {
                    topic: "t".to_owned(),
                    partition: 9,
                    partitions: 3,
                },
                Exit::NotFound,
                "error: topic `t` has partitions 0 to 2, not 9",
            ),
            (
                Error::UnknownPartition {
                    topic: "t".to_owned(),
                    partition: 9,
                    partitions: 1,
                },
                Exit::NotFound,
                "error: topic `t` has only partition 0, not 9",
            ),
            // The name of the topic stands in the line once.
            (
                refused(
                    ErrorCode::INVALID_CONFIG,
                    Some("invalid setting of topic `t`: no"),
                ),
                Exit::Usage,
                "error: invalid setting of topic `t`: no (INVALID_CONFIG)",
            ),
            (
                refused(
                    ErrorCode::TOPIC_ALREADY_EXISTS,
                    Some("Topic 't' already exists."),
                ),
                Exit::Exists,
                "error: Topic 't' already exists. (TOPIC_ALREADY_EXISTS); `mainstem topic \
                 describe` shows it, `mainstem topic alter` changes it",
            ),
            (
                refused(ErrorCode::INVALID_CONFIG, Some("topic `tt` has it")),
                Exit::Usage,
                "error: topic `t`: topic `tt` has it (INVALID_CONFIG)",
            ),
            (
                Error::UnsupportedApi {
                    address: "h:1".into(),
                    api: ApiKey::ConsumerGroupHeartbeat,
                },
                Exit::Other,
                "error: h:1 does not support ConsumerGroupHeartbeat; use -X \
                 group.protocol=classic, which every broker supports",
            ),
            (
                Error::Refused {
                    subject: "group `g`".to_owned(),
                    code: ErrorCode::GROUP_ID_NOT_FOUND,
                    message: Some("Group g not found.".to_owned()),
                },
                Exit::NotFound,
                "error: group `g` does not exist; `mainstem group list` shows the existing groups",
            ),
            (
                Error::GaveUp {
                    after: Duration::from_millis(9960),
                    last: Box::new(refused(ErrorCode::COORDINATOR_NOT_AVAILABLE, Some("none"))),
                },
                Exit::Timeout,
                "error: gave up after 10 s: topic `t`: none (COORDINATOR_NOT_AVAILABLE); try \
                 again, or look at the broker's log",
            ),
        ] {
            let failure = Failure::of(&error, &BootstrapState::default());
            assert_eq!((failure.exit, failure.line().as_str()), (exit, line));
        }
    }

    #[test]
    fn a_bug_is_one_line() {
        let line = bug("panicked at src/x.rs:1:2:\nno way");
        assert!(
            line.starts_with("error: panicked at src/x.rs:1:2: no way; this is a bug in mainstem"),
            "{line}"
        );
    }

    #[test]
    fn codes_have_their_exit() {
        for (code, exit) in [
            (ErrorCode::TOPIC_ALREADY_EXISTS, Exit::Exists),
            (ErrorCode::GROUP_AUTHORIZATION_FAILED, Exit::Authorisation),
            (ErrorCode::GROUP_ID_NOT_FOUND, Exit::NotFound),
            (ErrorCode::REQUEST_TIMED_OUT, Exit::Timeout),
            (ErrorCode::INVALID_PARTITIONS, Exit::Usage),
            (ErrorCode::SASL_AUTHENTICATION_FAILED, Exit::Authorisation),
            (
                ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                Exit::Authorisation,
            ),
            (ErrorCode::UNKNOWN_SERVER_ERROR, Exit::Other),
        ] {
            assert_eq!(exit_of(&refused(code, None)), exit, "{code}");
        }
    }
}
