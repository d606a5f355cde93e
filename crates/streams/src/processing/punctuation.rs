//! Timers that processors set.

use crate::model::windows::millis;
use std::time::Duration;

/// Which clock a timer follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    /// The largest timestamp of any record so far. It stands still while no records come.
    StreamTime,
    /// The wall clock.
    WallTime,
}

/// A timer that a processor has set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Timer(usize);

#[derive(Clone, Copy, Debug)]
struct Schedule {
    node: usize,
    clock: Clock,
    interval: i64,
    /// `None` once it was cancelled.
    due: Option<i64>,
}

/// All timers of a task. Their number is small, so they are searched one by one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Punctuations(Vec<Schedule>);

impl Punctuations {
    /// A timer on the wall first fires after one interval; one on stream time with the first
    /// record.
    pub(crate) fn schedule(
        &mut self,
        node: usize,
        clock: Clock,
        interval: Duration,
        wall_time: i64,
    ) -> Timer {
        let interval = millis(interval).max(1);
        let due = match clock {
            Clock::StreamTime => 0,
            Clock::WallTime => wall_time.saturating_add(interval),
        };
        self.0.push(Schedule {
            node,
            clock,
            interval,
            due: Some(due),
        });
        Timer(self.0.len() - 1)
    }

    pub(crate) fn cancel(&mut self, timer: Timer) {
        self.0[timer.0].due = None;
    }

    /// The next timer that is due at `now`, with its operator. It fires once, however many
    /// intervals were missed. If the clock has jumped back, the timers begin anew, and do not wait
    /// until it has come as far again.
    pub(crate) fn next_due(&mut self, clock: Clock, now: i64) -> Option<(usize, Timer)> {
        self.next_due_of(clock, now, |_| true)
    }

    /// The same among the timers of some operators.
    pub(crate) fn next_due_of(
        &mut self,
        clock: Clock,
        now: i64,
        of: impl Fn(usize) -> bool,
    ) -> Option<(usize, Timer)> {
        let is_asked = |schedule: &Schedule| schedule.clock == clock && of(schedule.node);
        for schedule in self.0.iter_mut().filter(|schedule| is_asked(schedule)) {
            schedule.due = schedule
                .due
                .map(|due| due.min(now.saturating_add(schedule.interval)));
        }

        let due = self
            .0
            .iter()
            .enumerate()
            .filter(|(_, schedule)| is_asked(schedule));
        let due = due.filter_map(|(index, schedule)| Some((schedule.due?, index)));
        let (due, index) = due.filter(|(due, _)| *due <= now).min()?;
        let schedule = &mut self.0[index];
        let missed = (now - due) / schedule.interval;
        schedule.due = Some(due.saturating_add((missed + 1).saturating_mul(schedule.interval)));
        Some((schedule.node, Timer(index)))
    }

    /// When the next timer on the wall is due.
    pub(crate) fn next_wall_time(&self) -> Option<i64> {
        let timers = self
            .0
            .iter()
            .filter(|schedule| schedule.clock == Clock::WallTime);
        timers.filter_map(|schedule| schedule.due).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_that_missed_some_intervals_fires_once_and_keeps_its_beat() {
        let mut timers = Punctuations::default();
        let timer = timers.schedule(7, Clock::WallTime, Duration::from_millis(10), 100);
        assert_eq!(timers.next_due(Clock::WallTime, 109), None);
        assert_eq!(timers.next_due(Clock::WallTime, 135), Some((7, timer)));
        assert_eq!(timers.next_due(Clock::WallTime, 139), None);
        assert_eq!(timers.next_due(Clock::WallTime, 140), Some((7, timer)));
        timers.cancel(timer);
        assert_eq!(timers.next_due(Clock::WallTime, 1000), None);
    }

    #[test]
    fn a_timer_goes_on_when_the_clock_jumps() {
        let mut timers = Punctuations::default();
        let timer = timers.schedule(7, Clock::WallTime, Duration::from_millis(10), 100_000);
        assert_eq!(timers.next_due(Clock::WallTime, 500), None);
        assert_eq!(timers.next_due(Clock::WallTime, 510), Some((7, timer)));
        assert_eq!(timers.next_due(Clock::WallTime, 100_000), Some((7, timer)));
        assert_eq!(timers.next_due(Clock::WallTime, 100_001), None);
    }

    #[test]
    fn a_timer_on_stream_time_fires_with_the_first_record() {
        let mut timers = Punctuations::default();
        let timer = timers.schedule(1, Clock::StreamTime, Duration::from_millis(10), 100);
        assert_eq!(timers.next_due(Clock::StreamTime, -1), None);
        assert_eq!(timers.next_due(Clock::StreamTime, 3), Some((1, timer)));
        assert_eq!(timers.next_due(Clock::StreamTime, 9), None);
    }
}
