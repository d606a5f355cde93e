//! Pure: chooses the generation that a server takes over from a busier one.
//!
//! Servers only take work, and never hand it out. So none needs a list of the others, and none leads.
use std::collections::BTreeMap;

/// A move must relieve the busier server by this part of a core.
const MIN_GAIN: f64 = 0.05;
/// And by this part of the moved load, or noise would move state back and forth.
const MIN_RELATIVE_GAIN: f64 = 0.4;

/// What a worker has done lately.
pub(crate) struct WorkerLoad {
    pub server: u64,
    /// For what part of the time it has worked.
    pub load: f64,
    /// The id of its application, if it is the only worker. Several are spread evenly as it is.
    pub movable: Option<String>,
}

/// Returns the application whose move to the server `own` evens the loads out best.
pub(crate) fn choose(workers: &[WorkerLoad], own: u64) -> Option<&str> {
    let mut totals = BTreeMap::from([(own, 0.0)]);
    for worker in workers {
        *totals.entry(worker.server).or_default() += worker.load;
    }

    let mut best = None;
    let mut best_gain = MIN_GAIN;
    for worker in workers.iter().filter(|it| it.movable.is_some()) {
        let before = totals[&worker.server];
        let after = f64::max(before - worker.load, totals[&own] + worker.load);
        let gain = before - after;
        if gain > best_gain && gain > MIN_RELATIVE_GAIN * worker.load {
            best = worker.movable.as_deref();
            best_gain = gain;
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the index of the worker that server 0 takes.
    fn taken(workers: &[(u64, f64)]) -> Option<usize> {
        let worker = |(index, &(server, load)): (usize, &(u64, f64))| WorkerLoad {
            server,
            load,
            movable: Some(index.to_string()),
        };
        let workers = Vec::from_iter(workers.iter().enumerate().map(worker));
        choose(&workers, 0)?.parse().ok()
    }

    #[test]
    fn a_worker_moves_only_if_that_evens_the_loads_out() {
        assert_eq!(taken(&[(1, 0.2), (1, 0.5), (1, 0.3)]), Some(1));
        assert_eq!(taken(&[(0, 0.5), (1, 0.9), (1, 0.3)]), Some(2));
        assert_eq!(taken(&[(1, 0.9)]), None);
        assert_eq!(taken(&[(0, 0.5), (1, 0.5), (1, 0.5)]), None);
        assert_eq!(taken(&[(1, 0.01), (1, 0.01)]), None);
        assert_eq!(taken(&[(0, 0.5), (0, 0.5)]), None);
    }
}
