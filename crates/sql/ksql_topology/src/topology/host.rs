//! What queries get from the machine that runs them.
use crate::{eval::LogEntry, format::Topic, text::Error};
use parking_lot::Mutex;
use schema::registry::{self, Registry};
use std::{
    collections::BTreeMap,
    fmt,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// So many entries are logged in an interval.
const MAX_ENTRIES: u32 = 100;
const INTERVAL: Duration = Duration::from_secs(10);

/// What queries need from the program that runs them.
pub struct Host {
    /// The time in milliseconds since 1970, for `UNIX_TIMESTAMP()` and its like.
    pub now: Box<dyn Fn() -> i64 + Send + Sync>,
    /// Takes entries of the processing log.
    pub log: Box<dyn Fn(LogEntry) + Send + Sync>,
    /// Has the schemas of AVRO, JSON_SR and PROTOBUF.
    pub registry: Option<Arc<dyn Registry>>,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Host")
    }
}

impl Host {
    pub(super) fn topic<'a>(&'a self, name: &'a str, is_key: bool) -> Topic<'a> {
        Topic {
            registry: self.registry.as_ref(),
            name,
            is_key,
        }
    }

    pub(super) fn fraction_log(self: &Arc<Self>) -> crate::format::FractionLog {
        let host = Arc::clone(self);
        Arc::new(move |entry| (host.log)(entry))
    }

    /// The clock of this machine. Entries of the processing log also go to the program's own, at a
    /// bounded rate.
    pub fn of_this_machine() -> Self {
        let now = || {
            let since = SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default();
            i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
        };
        let limit = LogLimit::default();
        Self {
            now: Box::new(now),
            log: Box::new(move |entry| limit.log(&entry)),
            registry: None,
        }
    }

    /// Takes the schema registry of the settings `ksql.schema.registry.*`, if there is one.
    pub fn with_registry(self, settings: &BTreeMap<String, String>) -> Result<Self, Error> {
        let client = |config| -> Arc<dyn Registry> { Arc::new(registry::Client::new(config)) };
        Ok(Self {
            registry: registry_config(settings)?.map(client),
            ..self
        })
    }
}

/// Returns the schema registry of the settings `ksql.schema.registry.*`, if there is one.
pub fn registry_config(
    settings: &BTreeMap<String, String>,
) -> Result<Option<registry::Config>, schema::Error> {
    let own = settings
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("ksql.")?, value.as_str())));
    registry::Config::read(own.filter(|(name, _)| name.starts_with("schema.registry.")))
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
            ..MAX_ENTRIES if message.contains(cause.as_str()) => {
                tracing::warn!("{message}");
            }
            ..MAX_ENTRIES => tracing::warn!("{message}: {cause}"),
            MAX_ENTRIES => {
                tracing::warn!("more rows fail; the processing log has them");
            }
            _ => {}
        }
    }
}
