//! Pure: lets the views of a server take larger epochs when many of them are busy.
//!
//! Each epoch costs a transaction, however few rows it has. So the interval grows with the number of
//! busy workers, which keeps a server near 100 epochs a second. Longer intervals end at the same
//! times for all views, so that these mostly reach the same moments without ticks.
use parking_lot::Mutex;

/// The least time between the starts of two epochs, unless there is a backlog.
pub(crate) const MIN_INTERVAL_MS: i64 = 100;
/// Each interval, with the number of busy workers above which it applies.
const LONGER_INTERVALS: [(i64, usize); 3] = [(1000, 75), (500, 25), (250, 10)];
/// A worker is busy if it starts two epochs within this time.
const WINDOW_MS: i64 = 2000;
/// For how long a waiting statement brings the least interval back.
const HURRY_MS: i64 = 300;

/// How many workers of a server are busy. Times are in milliseconds since 1970.
#[derive(Debug, Default)]
pub struct EpochRate(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    window: i64,
    current: usize,
    previous: usize,
    hurried_ms: i64,
}

impl EpochRate {
    /// Notes that a statement waits for some view.
    pub fn hurry(&self, now_ms: i64) {
        self.0.lock().hurried_ms = now_ms;
    }

    /// Notes that a worker starts an epoch, and has started its last one at `began_ms`.
    pub(crate) fn count(&self, began_ms: i64, now_ms: i64) {
        let is_first_in_window = began_ms / WINDOW_MS < now_ms / WINDOW_MS;
        if is_first_in_window && now_ms - began_ms < WINDOW_MS {
            let mut counts = self.0.lock();
            counts.move_to(now_ms);
            counts.current += 1;
        }
    }

    /// Returns when that worker may start the next one.
    pub(crate) fn next_start_ms(&self, began_ms: i64, now_ms: i64) -> i64 {
        let mut counts = self.0.lock();
        counts.move_to(now_ms);
        let busy = counts.current.max(counts.previous);
        let is_hurried = (now_ms - counts.hurried_ms).abs() < HURRY_MS;

        let earliest = began_ms + MIN_INTERVAL_MS;
        match LONGER_INTERVALS.iter().find(|(_, above)| busy > *above) {
            Some((interval, _)) if !is_hurried => {
                earliest.max((began_ms / interval + 1) * interval)
            }
            _ => earliest,
        }
    }
}

impl Counts {
    fn move_to(&mut self, now_ms: i64) {
        let window = now_ms / WINDOW_MS;
        self.previous = match window - self.window {
            // Workers read the clock a little before they come here.
            -1 | 0 => return,
            1 => self.current,
            _ => 0,
        };
        self.current = 0;
        self.window = window;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many epochs some workers start in the tenth second, if they always have records.
    fn epochs(workers: usize, is_awaited: bool) -> usize {
        let rate = EpochRate::default();
        let mut starts = vec![0; workers];
        let mut count = 0;
        for now_ms in (0..10_000).step_by(10) {
            if is_awaited {
                rate.hurry(now_ms);
            }
            for began_ms in &mut starts {
                if rate.next_start_ms(*began_ms, now_ms) <= now_ms {
                    rate.count(*began_ms, now_ms);
                    *began_ms = now_ms;
                    count += usize::from(now_ms >= 9000);
                }
            }
        }
        count
    }

    #[test]
    fn many_busy_workers_take_fewer_epochs_unless_a_statement_waits() {
        let counts = [1, 10, 25, 50, 100, 300].map(|workers| epochs(workers, false));
        assert_eq!(counts, [10, 100, 100, 100, 100, 300]);
        assert_eq!(epochs(50, true), 500);
    }
}
