//! Watches how much log PostgreSQL keeps for the slots of sources.
//!
//! It runs beside the capture, because the log grows most while that is paused or has stopped. It
//! also finds the slots that nobody will read again, as after the loss of a data folder.

use super::Source;
use crate::cdc::{
    database::{self, records, rows},
    flavor::Flavor,
    postgres::synchronous::standby_warning,
    settings::Settings,
};
use connect_api::{Result, progress::Progress};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use table::source::slot_name;
use tokio::time::{sleep, timeout};

const INTERVAL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(5);
const RETAINED_GAUGE: &str = "retained_log_bytes";

/// A standby's copies of slots are never active.
const SLOTS: &str = "SELECT slot_name, database, active, bytes, pg_catalog.pg_size_pretty(bytes) \
    FROM pg_catalog.pg_replication_slots s, pg_catalog.pg_is_in_recovery() is_standby, \
    greatest(0, CASE WHEN is_standby THEN pg_catalog.pg_last_wal_replay_lsn() \
    ELSE pg_catalog.pg_current_wal_lsn() END - restart_lsn) bytes \
    WHERE slot_name ~ '^mainstem_.*_[0-9a-f]{16}$' AND NOT temporary \
    AND (is_standby AND pg_catalog.to_jsonb(s) ->> 'synced' = 'true') IS NOT TRUE ORDER BY 1";

/// The slots of standbys that are away, and for which the slot `:own` waits.
const AWAITED_SLOTS: &str = "SELECT name FROM pg_catalog.regexp_split_to_table(\
    lower(pg_catalog.current_setting('synchronized_standby_slots', true)), '[ ,\"]+') name \
    JOIN pg_catalog.pg_replication_slots s ON slot_name = :own \
    WHERE name <> '' AND pg_catalog.to_jsonb(s) ->> 'failover' = 'true' \
    AND name NOT IN (SELECT slot_name::text FROM pg_catalog.pg_replication_slots WHERE active)";

#[derive(Clone, Default)]
pub(super) struct SlotWatch(Arc<Mutex<Slots>>);

#[derive(Default)]
struct Slots {
    /// What the source's own slot keeps.
    retained_bytes: Option<u64>,
    /// That PostgreSQL takes it for a synchronous standby.
    standby_warning: Option<String>,
    warnings: Vec<String>,
    urgent: Vec<String>,
}

impl SlotWatch {
    pub(super) async fn run(self, settings: Arc<Settings>) -> ! {
        loop {
            sleep(INTERVAL).await;
            self.refresh(&settings).await;
        }
    }

    /// The capture reports outages. During one, nothing is known here.
    pub(super) async fn refresh(&self, settings: &Arc<Settings>) {
        let found = timeout(TIMEOUT, Box::pin(read(settings))).await;
        *self.lock() = found.ok().and_then(Result::ok).unwrap_or_default();
    }

    pub(super) fn add_to(&self, progress: &mut Progress) {
        let slots = self.lock();
        progress.warnings.extend_from_slice(&slots.warnings);
        if let Some(warning) = &slots.standby_warning {
            // `SHOW SOURCE` has only the messages of tables.
            progress.warnings.push(warning.clone());
            for table in &mut progress.tables {
                table.warnings.push(warning.clone());
            }
        }
        progress.urgent.extend_from_slice(&slots.urgent);
        if let Some(bytes) = slots.retained_bytes {
            progress.gauges.retain(|(name, _)| *name != RETAINED_GAUGE);
            progress
                .gauges
                .extend([(RETAINED_GAUGE, bytes), ("slot_retained_bytes", bytes)]);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Slots> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn read(settings: &Arc<Settings>) -> Result<Slots> {
    let source = Source::of(settings);
    let own = slot_name(&source.name, source.id);
    let mut connection = database::connect(settings).await?;

    let warning = standby_warning(&mut *connection).await?;
    let mut slots = Slots {
        standby_warning: warning.map(|it| format!("PostgreSQL {it}")),
        ..Slots::default()
    };
    let awaited = AWAITED_SLOTS.replace(":own", &Flavor::Postgres.text(&own));
    for name in rows(&mut *connection, &awaited).await?.concat() {
        slots.urgent.push(format!(
            "PostgreSQL sends no changes until the standby of the slot {name} has them; start it, \
             or take it out of synchronized_standby_slots. A source that is created with \
             \"slot.failover\" = 'false' does not wait"
        ));
    }

    let mut unread = Vec::new();
    for [name, database, is_active, bytes, size] in records(&mut *connection, SLOTS).await? {
        if name == own {
            slots.retained_bytes = bytes.parse().ok();
        } else if is_active == "f" {
            unread.push((name, database, size));
        }
    }
    if unread.is_empty() {
        return Ok(slots);
    }

    // The names of a source's slot and journal end with its id.
    let admin = connector_support::kafka::admin(&source.clients.producer).await?;
    let topics = admin.cluster().all_topics().await?;
    for (name, database, size) in unread {
        let id = name.rsplit('_').next().unwrap_or_default();
        if !topics.iter().any(|it| it.name.ends_with(id)) {
            slots.warnings.push(format!(
                "nobody reads the slot {name}, for which PostgreSQL retains {size} of log; unless \
                 its source still exists elsewhere, run in the database {database}: DROP \
                 PUBLICATION IF EXISTS {name}; SELECT pg_drop_replication_slot('{name}');"
            ));
        }
    }
    Ok(slots)
}
