//! Pure: how often something happens, as Kafka measures it: over windows of a fixed length, of
//! which the last few count.
//!
//! A young measurement is judged as if its windows were full, so a burst may begin with the whole
//! of what they allow. What comes above that waits until the average is below the bound again. Time
//! is an argument. Sources: Kafka's `Rate` and `QuotaUtils`; KIP-612 (connection creation rate).
use std::{collections::VecDeque, time::Duration};

/// Over what a rate is measured (`quota.window.num`, `quota.window.size.seconds`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Windows {
    pub count: u32,
    pub length: Duration,
}

impl Windows {
    pub(crate) fn new(count: i32, seconds: i32) -> Self {
        let length = Duration::from_secs(u64::try_from(seconds).unwrap_or(1));
        Self {
            count: u32::try_from(count).unwrap_or(1),
            length,
        }
    }

    /// How long the windows must have been going before they are judged by their real length.
    fn least(self) -> Duration {
        self.length * self.count.saturating_sub(1)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Rate {
    /// When each window began, and how much happened in it.
    windows: VecDeque<(Duration, f64)>,
}

impl Rate {
    /// It happens once more. Returns how long to wait so that it is not more often than
    /// `per_second`, at most one window.
    pub(crate) fn record(&mut self, now: Duration, windows: Windows, per_second: i32) -> Duration {
        self.add(now, windows, 1.0);
        let bound = f64::from(per_second);
        let excess = -self.allowance(now, windows, bound);
        if excess <= 0.0 {
            return Duration::ZERO;
        }
        Duration::try_from_secs_f64(excess / bound)
            .map_or(windows.length, |wait| wait.min(windows.length))
    }

    pub(crate) fn add(&mut self, now: Duration, windows: Windows, amount: f64) {
        match self.windows.back_mut() {
            Some((begun, sum)) if *begun + windows.length > now => *sum += amount,
            _ => {
                self.forget_past(now, windows);
                self.windows.push_back((now, amount));
            }
        }
    }

    /// Returns how much more may happen now within the bound. It is negative above the bound.
    pub(crate) fn allowance(&mut self, now: Duration, windows: Windows, per_second: f64) -> f64 {
        self.forget_past(now, windows);
        per_second * self.elapsed(now, windows).as_secs_f64() - self.sum()
    }

    pub(crate) fn per_second(&mut self, now: Duration, windows: Windows) -> f64 {
        self.forget_past(now, windows);
        self.sum().max(0.0)
            / self
                .elapsed(now, windows)
                .max(Duration::from_millis(1))
                .as_secs_f64()
    }

    fn sum(&self) -> f64 {
        self.windows.iter().fold(0.0, |all, (_, sum)| all + sum)
    }

    fn forget_past(&mut self, now: Duration, windows: Windows) {
        while self
            .windows
            .front()
            .is_some_and(|(begun, _)| *begun + windows.length * windows.count <= now)
        {
            self.windows.pop_front();
        }
    }

    /// Since the oldest window began, with what is missing to [`Windows::least`] in whole windows.
    fn elapsed(&self, now: Duration, windows: Windows) -> Duration {
        let oldest = self.windows.front().map_or(now, |(begun, _)| *begun);
        let elapsed = now.saturating_sub(oldest);
        let full = u32::try_from(elapsed.as_millis() / windows.length.as_millis().max(1))
            .unwrap_or(u32::MAX);
        let least = u32::try_from(windows.least().as_millis() / windows.length.as_millis().max(1))
            .unwrap_or(0);
        elapsed + windows.length * least.saturating_sub(full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KAFKAS: Windows = Windows {
        count: 11,
        length: Duration::from_secs(1),
    };

    /// Records at each of these times, in milliseconds, and says how long the last one waits.
    #[track_caller]
    fn check(
        times: impl IntoIterator<Item = u64>,
        windows: Windows,
        per_second: i32,
        expected_ms: u64,
    ) {
        let mut rate = Rate::default();
        let mut wait = Duration::ZERO;
        for ms in times {
            wait = rate.record(Duration::from_millis(ms), windows, per_second);
        }
        assert_eq!(wait, Duration::from_millis(expected_ms));
    }

    #[test]
    fn more_than_the_windows_allow_waits() {
        // Ten windows of one second at two in a second: twenty at once.
        check([0; 20], KAFKAS, 2, 0);
        check([0; 21], KAFKAS, 2, 500);
        // Never longer than a window.
        check([0; 30], KAFKAS, 2, 1000);
        check([0; 3], KAFKAS, 0, 1000);
        check([0; 1000], KAFKAS, i32::MAX, 0);
    }

    #[test]
    fn old_windows_are_forgotten() {
        check([0; 20].into_iter().chain([10_999]), KAFKAS, 2, 0);
        check([0; 20].into_iter().chain([9_999; 5]), KAFKAS, 2, 1000);
        check([0; 20].into_iter().chain([11_000; 20]), KAFKAS, 2, 0);
        let one = Windows {
            count: 1,
            length: Duration::from_secs(1),
        };
        check([0, 100, 200, 300], one, 10, 100);
        check([0, 100, 200, 1300], one, 10, 100);
    }
}
