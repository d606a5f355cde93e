//! What queries get from the machine that runs them.
use crate::{engine::registry_config, eval::LogEntry, text::Error, topology::Host};
use parking_lot::Mutex;
use schema::registry;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// So many entries are logged in an interval.
const MAX_ENTRIES: u32 = 100;
const INTERVAL: Duration = Duration::from_secs(10);

impl Host {
    /// The clock of this machine. Entries of the processing log also go to the program's own, at a bounded rate.
    pub fn of_this_machine() -> Self {
        let now = || {
            let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
        };
        let limit = LogLimit::default();
        Self { now: Box::new(now), log: Box::new(move |entry| limit.log(&entry)), registry: None }
    }

    /// Takes the schema registry of the settings `ksql.schema.registry.*`, if there is one.
    pub fn with_registry(self, settings: &BTreeMap<String, String>) -> Result<Self, Error> {
        let client = |config| -> Arc<dyn registry::Registry> { Arc::new(registry::Client::new(config)) };
        Ok(Self { registry: registry_config(settings)?.map(client), ..self })
    }
}

/// When the present interval has begun, and how many entries it has had.
#[derive(Default)]
struct LogLimit(Mutex<Option<(Instant, u32)>>);

impl LogLimit {
    fn log(&self, LogEntry { message, cause }: &LogEntry) {
        let mut interval = self.0.lock();
        interval.take_if(|(began, _)| began.elapsed() >= INTERVAL);
        let (_, count) = interval.get_or_insert_with(|| (Instant::now(), 0));
        *count = count.saturating_add(1);
        match *count {
            ..MAX_ENTRIES if message.contains(cause.as_str()) => tracing::warn!("{message}"),
            ..MAX_ENTRIES => tracing::warn!("{message}: {cause}"),
            MAX_ENTRIES => tracing::warn!("more rows fail; the processing log has them"),
            _ => {}
        }
    }
}
