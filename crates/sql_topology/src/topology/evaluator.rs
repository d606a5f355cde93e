//! Runs the expressions of a step with the clock and the processing log of their host.
use super::{Host, is_reading_state};
use crate::{eval::Scratch, text::Expression};
use std::{
    cell::RefCell,
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

thread_local! {
    static SCRATCH: RefCell<Option<Scratch>> = const { RefCell::new(None) };
}

/// Returns a seed for `UUID()` and `RANDOM()`. The time is none: threads and servers begin in the same millisecond.
pub fn random_seed() -> u64 {
    RandomState::new().hash_one(())
}

#[derive(Clone)]
pub(super) struct Evaluator {
    pub host: Arc<Host>,
    /// Only functions can ask for the time. Reading it costs more than most expressions.
    reads_clock: bool,
}

impl Evaluator {
    pub(super) fn new<'a>(host: &Arc<Host>, expressions: impl IntoIterator<Item = &'a Expression>) -> Self {
        let has_call = |expression: &Expression| expression.any(&|part| matches!(part, Expression::Call(_)));
        Self { host: Arc::clone(host), reads_clock: expressions.into_iter().any(has_call) }
    }

    /// Runs the expressions, and hands on what they logged.
    pub(super) fn run<R>(&self, run: impl FnOnce(&mut Scratch) -> R) -> R {
        SCRATCH.with_borrow_mut(|scratch| {
            let scratch = scratch.get_or_insert_with(|| Scratch::new((self.host.now)(), random_seed()));
            if self.reads_clock {
                scratch.now_ms = (self.host.now)();
            }
            let result = run(scratch);
            if !scratch.log.is_empty() {
                self.report(scratch);
            }
            result
        })
    }

    #[cold]
    fn report(&self, scratch: &mut Scratch) {
        scratch.log.drain(..).filter(|_| !is_reading_state()).for_each(&self.host.log);
    }
}

#[cfg(test)]
mod tests;
