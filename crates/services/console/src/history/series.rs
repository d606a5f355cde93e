//! Pure: a number over time. Only its changes are stored, so an idle topic costs one point.
use std::collections::VecDeque;

/// Points of time in milliseconds and value, the oldest first. Before the first point, the value is
/// unknown.
#[derive(Clone, Debug, Default)]
pub(crate) struct Series(VecDeque<(i64, i64)>);

impl Series {
    /// Sets the value from `time` on, and forgets what is not needed for times from `horizon` on.
    pub(super) fn set(&mut self, time: i64, value: i64, horizon: i64) {
        if self.latest() != Some(value) {
            self.0.push_back((time, value));
        }
        while self.0.get(1).is_some_and(|(next, _)| *next <= horizon) {
            self.0.pop_front();
        }
    }

    /// Increases a counter.
    pub(super) fn increase(&mut self, time: i64, by: i64, horizon: i64) {
        self.set(time, self.latest().unwrap_or(0).saturating_add(by), horizon);
    }

    pub(crate) fn latest(&self) -> Option<i64> {
        self.0.back().map(|(_, value)| *value)
    }

    /// Returns the change per second between two times, or since the first point if that is later.
    pub(super) fn rate(&self, from: i64, to: i64) -> Option<f64> {
        let from = from.max(self.0.front()?.0);
        let at = |time| {
            Some(
                self.0[self
                    .0
                    .partition_point(|(at, _)| *at <= time)
                    .checked_sub(1)?]
                .1,
            )
        };
        let change = at(to)?.saturating_sub(at(from)?);
        (to > from).then(|| change as f64 * 1000.0 / (to - from) as f64)
    }

    /// Adds its changes to `steps`, each at the first of the ascending `times` that is not before
    /// it.
    pub(super) fn add_steps(&self, times: &[i64], steps: &mut [i64]) {
        let mut previous = 0;
        for (time, value) in &self.0 {
            if let Some(step) = steps.get_mut(times.partition_point(|at| at < time)) {
                *step = step.saturating_add(value - previous);
            }
            previous = *value;
        }
    }
}
