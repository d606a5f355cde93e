//! The fixed surroundings in which the expressions of a source are compiled and evaluated.
use query::{Options, Zone, algebra::RowEvaluator};

/// It is no setting, because all servers must agree on which records are bad.
const MAX_MEMORY_BYTES: usize = 128 << 20;

pub fn evaluator(now_micros: i64) -> RowEvaluator {
    RowEvaluator::new(&options(now_micros))
}

pub fn options(now_micros: i64) -> Options {
    Options {
        zone: Zone::utc(),
        now_micros,
        seed: 0,
        max_memory_bytes: MAX_MEMORY_BYTES,
        memory_setting: "the fixed limit for the expressions of a source",
    }
}
