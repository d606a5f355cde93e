//! Counts the calls, the fuel and the errors of each function.
use crate::limits::USED_BYTES;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};
use telemetry::{Encoder, Kind};

/// Above this, the counters of unused functions are dropped.
const MAX_FUNCTIONS: usize = 1000;

static COUNTERS: Mutex<BTreeMap<String, Arc<Counters>>> = Mutex::new(BTreeMap::new());

const FAMILIES: [(&str, &str); 3] = [
    (
        "mainstem_wasm_calls_total",
        "Calls of a function in WebAssembly.",
    ),
    (
        "mainstem_wasm_fuel_total",
        "Fuel that these calls have used.",
    ),
    ("mainstem_wasm_errors_total", "Calls that have failed."),
];

/// In the order of [`FAMILIES`].
#[derive(Default)]
pub(crate) struct Counters([AtomicU64; 3]);

impl Counters {
    pub(crate) fn of(function: &str) -> Arc<Self> {
        let mut all = COUNTERS.lock();
        if all.len() >= MAX_FUNCTIONS {
            all.retain(|_, counters| Arc::strong_count(counters) > 1);
        }
        Arc::clone(all.entry(function.to_owned()).or_default())
    }

    pub(crate) fn count(&self, fuel: u64, has_failed: bool) {
        for (counter, more) in self.0.iter().zip([1, fuel, has_failed.into()]) {
            counter.fetch_add(more, Relaxed);
        }
    }
}

/// Returns the metrics in the text format of Prometheus. There are none without a function.
pub fn metrics() -> String {
    let mut page = Encoder::default();
    let all = COUNTERS.lock();
    if all.is_empty() {
        return String::new();
    }

    for (index, (name, help)) in FAMILIES.into_iter().enumerate() {
        let mut family = page.family(name, Kind::Counter, help);
        for (function, counters) in all.iter() {
            family.sample(
                &[("function", function.as_str())],
                counters.0[index].load(Relaxed),
            );
        }
    }

    page.gauge(
        "mainstem_wasm_memory_bytes",
        "Memory of all instances.",
        USED_BYTES.load(Relaxed),
    );
    page.into_text()
}
