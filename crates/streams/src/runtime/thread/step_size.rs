//! Pure: finds how many records a task can take in a step, from what the last step has cost.

use std::time::Duration;

/// How long a step should take.
pub(super) const STEP_TIME: Duration = Duration::from_millis(10);
/// How many bytes of results and changes a step should make.
const STEP_BYTES: usize = 1 << 20;
const MAX_RECORDS: usize = 1000;

/// It begins with one record, and doubles while steps are cheap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StepSize(usize);

impl StepSize {
    pub(super) fn new() -> Self {
        Self(1)
    }

    pub(super) fn records(self) -> usize {
        self.0
    }

    pub(super) fn learn(&mut self, records: usize, took: Duration, bytes: usize) {
        let cost = took
            .div_duration_f64(STEP_TIME)
            .max(bytes as f64 / STEP_BYTES as f64);
        // Results of timers and of async calls come in steps without records.
        if cost > 2.0 {
            self.0 = ((records as f64 / cost) as usize).clamp(1, self.0);
        } else if cost < 0.5 && records >= self.0 {
            self.0 = (self.0 * 2).min(MAX_RECORDS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes steps whose records each cost so many microseconds and bytes. Returns the size
    /// afterwards.
    fn after(mut size: StepSize, steps: usize, micros: u64, bytes: usize) -> usize {
        for _ in 0..steps {
            let records = size.records();
            size.learn(
                records,
                Duration::from_micros(micros * records as u64),
                bytes * records,
            );
        }
        size.records()
    }

    #[test]
    fn a_step_is_bounded_in_time_and_in_bytes() {
        assert_eq!(after(StepSize::new(), 20, 1, 100), 1000);
        assert_eq!(after(StepSize::new(), 20, 20_000, 100), 1);
        assert_eq!(after(StepSize::new(), 20, 1, 500_000), 2);
        assert_eq!(after(StepSize(1000), 1, 20_000, 100), 1);
        assert_eq!(after(StepSize(1000), 1, 1, 100_000), 10);
    }
}
