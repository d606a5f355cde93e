//! Counts the requests that this server's webhooks have refused since it started.
//!
//! Anybody can send such a request, so nothing of it is kept, and the log gets few lines.
use parking_lot::Mutex;
use serde::Serialize;
use sql_catalog::catalog::{
    objects::Objects,
    relation::{Relation, RelationId},
};
use std::collections::BTreeMap;
use telemetry::{Encoder, Kind};

const LOG_INTERVAL_MS: i64 = 60_000;

/// The refusals of one webhook with one status code.
#[derive(Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusalCount {
    pub status: u16,
    pub count: u64,
    /// That of the last one.
    pub reason: &'static str,
    last_ms: i64,
    #[serde(skip)]
    logged_ms: i64,
}

#[derive(Default)]
pub struct Refusals(Mutex<BTreeMap<RelationId, BTreeMap<u16, RefusalCount>>>);

impl Refusals {
    pub fn add(&self, source: &Relation, status: u16, reason: &'static str, now_ms: i64) {
        let mut sources = self.0.lock();
        let entry = sources
            .entry(source.id)
            .or_default()
            .entry(status)
            .or_default();
        entry.status = status;
        entry.count += 1;
        entry.reason = reason;
        entry.last_ms = now_ms;

        if now_ms - entry.logged_ms >= LOG_INTERVAL_MS {
            entry.logged_ms = now_ms;
            tracing::warn!(
                "the webhook {} has refused a request with {status}, {} so far: {reason}",
                source.full_name(),
                entry.count
            );
        }
    }

    pub fn of(&self, source: RelationId) -> Vec<RefusalCount> {
        let sources = self.0.lock();
        sources
            .get(&source)
            .into_iter()
            .flat_map(BTreeMap::values)
            .cloned()
            .collect()
    }

    pub fn forget_dropped(&self, objects: &Objects) {
        self.0
            .lock()
            .retain(|id, _| objects.relations.contains_key(id));
    }

    pub fn encode(&self, objects: &Objects, page: &mut Encoder) {
        let mut family = page.family(
            "mainstem_sql_webhook_refusals_total",
            Kind::Counter,
            "Requests that a webhook has refused, by their status code.",
        );
        for (source, _) in objects.sources() {
            let name = source.full_name().to_string();
            for RefusalCount { status, count, .. } in self.of(source.id) {
                family.sample(&[("source", &name), ("status", &status.to_string())], count);
            }
        }
    }
}
