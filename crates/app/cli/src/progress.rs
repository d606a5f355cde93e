//! Shows the progress of long work on standard error, if that is a terminal.
use std::{
    io::{self, IsTerminal, Write as _},
    pin::pin,
    time::{Duration, Instant},
};
use terminal::counted;

/// Time between two updates of the line.
const UPDATE_INTERVAL: Duration = Duration::from_millis(200);

/// The size of the whole work, if it is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Total {
    #[default]
    Unknown,
    Bytes(u64),
    Records(u64),
}

#[derive(Debug)]
pub(crate) struct Progress {
    is_shown: bool,
    started: Instant,
    last: Instant,
    pub(crate) total: Total,
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

impl Progress {
    /// `is_terminal_used` says that input or results are on the same terminal. Then no progress is
    /// shown.
    pub(crate) fn new(total: Total, is_terminal_used: bool) -> Self {
        let now = Instant::now();
        let is_shown = io::stderr().is_terminal() && !is_terminal_used;
        Self {
            is_shown,
            started: now,
            last: now,
            total,
            records: 0,
            bytes: 0,
        }
    }

    pub(crate) fn is_shown(&self) -> bool {
        self.is_shown
    }

    pub(crate) fn show(&mut self) {
        if !self.is_shown || self.last.elapsed() < UPDATE_INTERVAL {
            return;
        }
        self.last = Instant::now();
        let line = line(self.records, self.bytes, self.total, self.started.elapsed());
        let _ = write!(io::stderr(), "\r{line}\u{1b}[K");
    }

    /// Removes the line, so that another message can be printed.
    pub(crate) fn clear(&self) {
        if self.is_shown {
            let _ = write!(io::stderr(), "\r\u{1b}[K");
        }
    }

    pub(crate) fn finish(&self, what: &str) {
        if self.is_shown {
            self.clear();
            note!(
                "{} {what} in {:.2?}",
                counted(self.records, "record"),
                self.started.elapsed()
            );
        }
    }
}

/// Waits for `operation`. If it takes longer than a moment, prints `what` the command waits for.
pub(crate) async fn note_if_slow<T>(
    operation: impl Future<Output = T>,
    what: impl FnOnce() -> String,
) -> T {
    const NOTE_DELAY: Duration = Duration::from_secs(2);
    let mut operation = pin!(operation);
    if let Ok(done) = tokio::time::timeout(NOTE_DELAY, &mut operation).await {
        return done;
    }
    note!("{}", what());
    operation.await
}

/// Returns a bar if the total is known, else only the amount so far. It has at most 79 characters
/// up to a billion records.
fn line(records: u64, bytes: u64, total: Total, elapsed: Duration) -> String {
    let mib = bytes as f64 / f64::from(1 << 20);
    let rate = mib / elapsed.as_secs_f64().max(0.001);
    let done = format!(
        "{}, {mib:.1} MiB, {rate:.1} MiB/s",
        counted(records, "record")
    );
    let share = match total {
        Total::Bytes(total) if total > 0 => bytes as f64 / total as f64,
        Total::Records(total) if total > 0 => records as f64 / total as f64,
        _ => return done,
    };
    let share = share.min(1.0);
    let left = Duration::from_secs_f64(
        (elapsed.as_secs_f64() * (1.0 - share) / share.max(0.001)).min(1e6),
    );
    format!("{}  {done}, {} s left", bar(share), left.as_secs())
}

/// Returns a bar with its percentage, for a share between 0 and 1.
pub(crate) fn bar(share: f64) -> String {
    const WIDTH: usize = 16;
    let full = ((share * WIDTH as f64) as usize).min(WIDTH);
    format!(
        "[{}{}] {:3.0} %",
        "#".repeat(full),
        "-".repeat(WIDTH - full),
        share * 100.0
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_fills_as_the_work_is_done() {
        let after = Duration::from_secs(2);
        assert_eq!(
            line(10, 4 << 20, Total::Unknown, after),
            "10 records, 4.0 MiB, 2.0 MiB/s"
        );
        for (records, bytes, total, expected) in [
            (
                1,
                0,
                Total::Bytes(4 << 20),
                "[----------------]   0 %  1 record, 0.0 MiB",
            ),
            (
                10,
                2 << 20,
                Total::Bytes(4 << 20),
                "[########--------]  50 %  10 records, 2.0 MiB",
            ),
            (
                10,
                4 << 20,
                Total::Bytes(4 << 20),
                "[################] 100 %",
            ),
            (
                10,
                5 << 20,
                Total::Bytes(4 << 20),
                "[################] 100 %",
            ),
            (10, 5 << 20, Total::Records(40), "[####------------]  25 %"),
            (10, 5 << 20, Total::Records(0), "10 records"),
        ] {
            let shown = line(records, bytes, total, after);
            assert!(shown.starts_with(expected), "{shown}");
        }
    }

    #[test]
    fn the_bar_fits_a_terminal() {
        let shown = line(
            999_999_999,
            99_999 << 20,
            Total::Bytes(1 << 40),
            Duration::from_secs(100),
        );
        assert!(shown.len() < 90, "{} {shown}", shown.len());
    }
}
