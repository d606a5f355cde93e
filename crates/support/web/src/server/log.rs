//! Logs what a port refuses or closes, at a rate that clients cannot raise.

use axum::http::StatusCode;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    fmt,
    net::SocketAddr,
    time::{Duration, Instant},
};

/// Minimum time between two warnings about the same type of event on a port.
const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Event {
    AcceptFailed,
    Evicted,
    HeaderTimeout,
    WriteTimeout,
    InvalidHttp,
    FailedHandshake,
    Revoked,
    Refused(StatusCode),
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AcceptFailed => "cannot accept an HTTP connection",
            Self::Evicted => "closed a waiting HTTP connection to make room for a new one",
            Self::HeaderTimeout => "closed an HTTP connection that sent no complete request",
            Self::WriteTimeout => "ended an HTTP response whose client stopped reading",
            Self::InvalidHttp => "closed a connection that sent invalid HTTP",
            Self::FailedHandshake => "closed an HTTP connection whose TLS handshake failed",
            Self::Revoked => "ended an HTTP response whose caller has lost access",
            Self::Refused(status) => {
                return write!(f, "refused an HTTP request with {}", status.as_u16());
            }
        })
    }
}

pub(super) struct Log {
    port: &'static str,
    /// For each type of event: the time of the last warning, and the number of events since.
    recent: Mutex<HashMap<Event, (Instant, u64)>>,
}

impl Log {
    pub(super) fn new(port: &'static str) -> Self {
        Self {
            port,
            recent: Mutex::default(),
        }
    }

    /// Logs a warning. Repetitions are logged at the debug level, and the next warning counts them.
    pub(super) fn warn(&self, event: Event, address: SocketAddr, reason: &dyn fmt::Display) {
        let port = self.port;
        match self.count(event, Instant::now()) {
            Some(suppressed) => tracing::warn!(port, %address, suppressed, "{event}: {reason}"),
            None => tracing::debug!(port, %address, "{event}: {reason}"),
        }
    }

    /// Counts an event. If a warning is due, returns the number of events that had none.
    fn count(&self, event: Event, now: Instant) -> Option<u64> {
        let mut recent = self.recent.lock();
        if let Some((warned_at, suppressed)) = recent.get_mut(&event)
            && now < *warned_at + INTERVAL
        {
            *suppressed += 1;
            return None;
        }
        Some(
            recent
                .insert(event, (now, 0))
                .map_or(0, |(_, suppressed)| suppressed),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetitions_are_counted_and_reported_later() {
        let log = Log::new("test");
        let start = Instant::now();
        let count = |event, seconds| log.count(event, start + Duration::from_secs(seconds));
        assert_eq!(
            [0, 1, 9, 10, 30].map(|at| count(Event::Evicted, at)),
            [Some(0), None, None, Some(2), Some(0)]
        );
        assert_eq!(
            count(Event::HeaderTimeout, 30),
            Some(0),
            "one type of event does not hide another"
        );
    }
}
