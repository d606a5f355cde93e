//! Pure: the wall clock of a task, its timers, and the stream times of its operators.

use crate::processing::punctuation::{Clock, Punctuations, Timer};
use std::{sync::Arc, time::Duration};

#[derive(Default)]
pub(crate) struct Clocks {
    pub(crate) wall_time: i64,
    /// The minimum time between two searches for final results.
    pub(crate) emit_interval: i64,
    pub(crate) punctuations: Punctuations,
    operators: Vec<OperatorClock>,
}

/// The stream time of a windowed aggregate, a join or a suppression. It says which records are late or due, and can be
/// behind that of the task, as after a filter. The sides of a join share one, and so do cogrouped streams.
pub(crate) struct OperatorClock {
    name: Arc<str>,
    is_of_buffer: bool,
    /// -1 before the first record.
    pub(crate) stream_time: i64,
    /// In an outer join, the time of the first record that waits for a partner.
    pub(crate) first_unmatched: i64,
    pub(crate) throttle: EmitThrottle,
}

#[derive(Clone, Copy)]
pub(crate) struct ClockId(usize);

impl Clocks {
    /// Finds the clock with this name, or adds it. Its time is committed with the offsets.
    pub(crate) fn register(&mut self, name: &Arc<str>) -> ClockId {
        if let Some(known) = self.operators.iter().position(|clock| clock.name == *name) {
            return ClockId(known);
        }
        let (name, throttle) = (Arc::clone(name), EmitThrottle::default());
        self.operators.push(OperatorClock {
            name,
            is_of_buffer: false,
            stream_time: -1,
            first_unmatched: i64::MAX,
            throttle,
        });
        ClockId(self.operators.len() - 1)
    }

    /// The same for a suppression or a grace buffer. If the metadata of an offset is full, these clocks are left out first,
    /// because that only delays results.
    pub(crate) fn register_buffer(&mut self, name: &Arc<str>) -> ClockId {
        let id = self.register(name);
        self.get(id).is_of_buffer = true;
        id
    }

    #[inline]
    pub(crate) fn get(&mut self, id: ClockId) -> &mut OperatorClock {
        &mut self.operators[id.0]
    }

    /// Advances a clock to the time of a record, and returns its stream time.
    #[inline]
    pub(crate) fn observe(&mut self, id: ClockId, time: i64) -> i64 {
        let clock = self.get(id);
        clock.stream_time = clock.stream_time.max(time);
        clock.stream_time
    }

    /// The stream times that are known, by the names of their clocks. Those of buffers come last.
    pub(crate) fn stream_times(&self) -> Vec<(String, i64)> {
        let started = self.operators.iter().filter(|clock| clock.stream_time >= 0);
        let (buffers, windows): (Vec<_>, Vec<_>) = started.partition(|clock| clock.is_of_buffer);
        windows.iter().chain(&buffers).map(|clock| (clock.name.to_string(), clock.stream_time)).collect()
    }

    /// Takes over the stream times of an earlier task, so that closed windows stay closed.
    pub(crate) fn restore(&mut self, times: &[(String, i64)]) {
        for clock in &mut self.operators {
            if let Some((_, time)) = times.iter().find(|(name, _)| **name == *clock.name) {
                clock.stream_time = clock.stream_time.max(*time);
            }
        }
    }

    pub(crate) fn schedule(&mut self, node: usize, clock: Clock, interval: Duration) -> Timer {
        self.punctuations.schedule(node, clock, interval, self.wall_time)
    }
}

/// Limits how often an operator searches its store for final results.
#[derive(Default)]
pub(crate) struct EmitThrottle {
    next_time: i64,
    is_deferred: bool,
}

impl EmitThrottle {
    /// Returns whether a search may begin now. Otherwise it is deferred.
    #[inline]
    pub(crate) fn admit(&mut self, wall_time: i64, interval: i64) -> bool {
        // Not just `wall_time < next_time`, as the clock may jump back.
        self.is_deferred = (self.next_time.saturating_sub(interval)..self.next_time).contains(&wall_time);
        if !self.is_deferred {
            self.next_time = wall_time.saturating_add(interval);
        }
        !self.is_deferred
    }

    /// Admits the next search if one was deferred. Returns whether that is so.
    pub(crate) fn admit_deferred(&mut self) -> bool {
        if self.is_deferred {
            self.next_time = i64::MIN;
        }
        self.is_deferred
    }
}
