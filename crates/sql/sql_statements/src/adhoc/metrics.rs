//! Counts ad-hoc queries, and the sessions and errors of the PostgreSQL port.
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};
use telemetry::{Encoder, Kind};

#[derive(Default)]
pub struct Counters {
    pub(crate) queries: AtomicU64,
    pub(crate) read_bytes: AtomicU64,
    pub(crate) skipped_records: AtomicU64,
    pub connections: AtomicU64,
    /// By SQLSTATE.
    errors: Mutex<BTreeMap<&'static str, u64>>,
}

impl Counters {
    pub fn count_error(&self, error: &query::Error) {
        *self.errors.lock().entry(error.code().0).or_default() += 1;
    }

    pub fn encode(&self, page: &mut Encoder) {
        for (name, help, counter) in [
            (
                "mainstem_sql_adhoc_queries_total",
                "Ad-hoc queries that have started.",
                &self.queries,
            ),
            (
                "mainstem_sql_adhoc_read_bytes_total",
                "Bytes of records that ad-hoc queries have read.",
                &self.read_bytes,
            ),
            (
                "mainstem_sql_adhoc_skipped_records_total",
                "Records that ad-hoc queries could not read.",
                &self.skipped_records,
            ),
        ] {
            page.counter(name, help, counter.load(Relaxed));
        }

        page.gauge(
            "mainstem_sql_postgres_connections",
            "Sessions on the PostgreSQL port.",
            self.connections.load(Relaxed),
        );

        let help = "Errors on the PostgreSQL port. 42P01 is an unknown relation, and 42883 an \
            unknown function.";
        let mut family = page.family("mainstem_sql_postgres_errors_total", Kind::Counter, help);
        for (code, count) in &*self.errors.lock() {
            family.sample(&[("sqlstate", *code)], *count);
        }
    }
}
