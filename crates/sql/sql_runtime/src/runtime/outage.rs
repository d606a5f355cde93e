//! Makes a query wait while the schema registry fails, so that no good record is taken for a bad
//! one.
//!
//! Codecs turn every error into one of the record at hand. So the waiting is done below them, in
//! the registry that they call. When the query may wait no longer, the failure is remembered: the
//! error policy then stops the query, and skips nothing.
use crate::{context::blocking::blocking, rights::read_only::INTERNAL_PREFIX};
use parking_lot::Mutex;
use row_formats::{
    decoding::decoder::{RegistryOutage, SourceDecoder, undeclared::UndeclaredDecoder},
    source::{TopicSource, undeclared::UndeclaredTopic},
};
use schema::{
    Error, Guid,
    registry::{Definition, Registry, Version},
};
use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};
use tokio::runtime::{Handle, RuntimeFlavor};

const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(2);
/// How soon a pause notices that the query is to stop.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A node of the registry that is behind does not know a new id for so long.
const REPLICATION_TIME: Duration = Duration::from_millis(1500);
/// Bytes in another format also look like unknown ids. After one that stayed unknown, the others
/// are not waited for so long.
const UNKNOWN_ID_INTERVAL: Duration = Duration::from_secs(30);

/// How one run of a query waits for the registry.
pub struct RegistryWait {
    /// Gets how long the query has waited, and says whether it goes on waiting.
    may_wait: Box<dyn Fn(Duration) -> bool + Send + Sync>,
    /// Gets the reason of each attempt that fails, and `None` when it goes on.
    report: Box<dyn Fn(Option<String>) + Send + Sync>,
    failure: Mutex<Option<String>>,
    last_unknown_id: Mutex<Option<Instant>>,
    has_rejected_schema: AtomicBool,
    is_exempt: OnceLock<fn() -> bool>,
}

impl RegistryWait {
    pub fn new(
        may_wait: impl Fn(Duration) -> bool + Send + Sync + 'static,
        report: impl Fn(Option<String>) + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            may_wait: Box::new(may_wait),
            report: Box::new(report),
            failure: Mutex::default(),
            last_unknown_id: Mutex::default(),
            has_rejected_schema: AtomicBool::default(),
            is_exempt: OnceLock::new(),
        })
    }

    /// Returns a registry that waits for the given one.
    pub fn around(self: &Arc<Self>, registry: &Arc<dyn Registry>) -> Arc<dyn Registry> {
        Arc::new(WaitingRegistry {
            inner: Arc::clone(registry),
            wait: Arc::clone(self),
        })
    }

    /// Returns a decoder of all columns of a source, which waits for the registry.
    pub fn decoder(
        self: &Arc<Self>,
        source: &TopicSource,
        registry: Option<&Arc<dyn Registry>>,
    ) -> query::Result<SourceDecoder> {
        let waiting = registry.map(|it| self.around(it));
        SourceDecoder::new(source, waiting.as_ref(), Arc::<Self>::clone(self))
    }

    /// The same for the `wanted` ones among the columns of an undeclared topic.
    pub fn undeclared_decoder(
        self: &Arc<Self>,
        topic: &UndeclaredTopic,
        (columns, wanted): (&[query::Column], &[usize]),
        registry: Option<&Arc<dyn Registry>>,
    ) -> query::Result<UndeclaredDecoder> {
        let waiting = registry.map(|it| self.around(it));
        let outage = Arc::<Self>::clone(self);
        UndeclaredDecoder::new(topic, (columns, wanted), waiting.as_ref(), outage)
    }

    /// Lets no call wait, and remembers no failure, on a thread for which this test holds.
    pub fn exempt_threads(&self, test: fn() -> bool) {
        self.is_exempt.get_or_init(|| test);
    }

    /// Why the query has given up, if it has. No error says anything about a record from then on.
    pub fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// Whether results may be unwritable for their schema, and not for their values.
    pub fn has_rejected_schema(&self) -> bool {
        self.has_rejected_schema.load(Relaxed)
    }

    /// Repeats some requests for as long as the registry does not respond. It blocks.
    pub fn through_outages<T>(&self, requests: &dyn Fn() -> Result<T, Error>) -> Result<T, Error> {
        self.call(requests, |error| !error.is_retriable())
    }

    /// Repeats a call until it succeeds, or fails in a way that `is_final` accepts.
    fn call<T>(
        &self,
        call: &dyn Fn() -> Result<T, Error>,
        is_final: fn(&Error) -> bool,
    ) -> Result<T, Error> {
        if self.is_exempt.get().is_some_and(|test| test()) {
            return call();
        }
        if let Some(failure) = self.failure() {
            return Err(Error::Setting(failure));
        }

        let began = Instant::now();
        let mut backoff = FIRST_BACKOFF;
        loop {
            let error = match blocking(call) {
                Err(error) if !is_final(&error) => error,
                result if backoff == FIRST_BACKOFF => return result,
                result => {
                    (self.report)(None);
                    return result;
                }
            };
            (self.report)(Some(format!("waiting for the schema registry: {error}")));
            if !self.pause(began, backoff) {
                *self.failure.lock() = Some(error.to_string());
                return Err(error);
            }
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    /// Returns `false` as soon as the query may wait no longer.
    fn pause(&self, began: Instant, time: Duration) -> bool {
        // The only thread of a runtime must not sleep.
        if Handle::try_current()
            .is_ok_and(|runtime| runtime.runtime_flavor() != RuntimeFlavor::MultiThread)
        {
            return false;
        }

        let until = Instant::now() + time;
        blocking(|| {
            while (self.may_wait)(began.elapsed()) {
                if Instant::now() >= until {
                    return true;
                }
                thread::sleep(STOP_CHECK_INTERVAL);
            }
            false
        })
    }
}

impl RegistryOutage for RegistryWait {
    fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }
}

struct WaitingRegistry {
    inner: Arc<dyn Registry>,
    wait: Arc<RegistryWait>,
}

impl fmt::Debug for WaitingRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

fn is_not_found(error: &Error) -> bool {
    matches!(error, Error::NotFound(_))
}

/// Whether a schema is incompatible or invalid, or its subject is read-only. Error codes begin with
/// the HTTP status.
fn is_rejected(error: &Error) -> bool {
    matches!(error, Error::Refused { code: 409 | 422 | 40_900..=40_999 | 42_200..=42_299, .. })
}

impl WaitingRegistry {
    /// Fetches a schema that a record names. A node of the registry that is behind gets time to
    /// learn of it.
    fn fetch(
        &self,
        fetch: &dyn Fn() -> Result<Arc<Definition>, Error>,
        is_final: fn(&Error) -> bool,
    ) -> Result<Arc<Definition>, Error> {
        let last_unknown_id = || self.wait.last_unknown_id.lock();
        let began = Instant::now();
        loop {
            let found = self.wait.call(fetch, is_final);
            if !found.as_ref().is_err_and(is_not_found)
                || last_unknown_id().is_some_and(|at| at.elapsed() < UNKNOWN_ID_INTERVAL)
            {
                return found;
            }
            if began.elapsed() >= REPLICATION_TIME || !self.wait.pause(began, REPLICATION_TIME / 5)
            {
                *last_unknown_id() = Some(Instant::now());
                return found;
            }
        }
    }
}

impl Registry for WaitingRegistry {
    fn schema(&self, id: i32) -> Result<Arc<Definition>, Error> {
        // No registry has an id below 1, whatever it responds.
        self.fetch(
            &|| self.inner.schema(id),
            if id > 0 {
                is_not_found
            } else {
                |error| !error.is_retriable()
            },
        )
    }

    fn schema_by_guid(&self, guid: Guid) -> Result<Arc<Definition>, Error> {
        self.fetch(&|| self.inner.schema_by_guid(guid), is_not_found)
    }

    fn guid(&self, id: i32) -> Result<Guid, Error> {
        self.wait.call(&|| self.inner.guid(id), |_| false)
    }

    fn check_writable(&self, id: i32) -> Result<(), Error> {
        self.wait.call(&|| self.inner.check_writable(id), |_| false)
    }

    fn latest(&self, subject: &str) -> Result<Version, Error> {
        self.wait.call(&|| self.inner.latest(subject), is_not_found)
    }

    fn versions(&self, subject: &str) -> Result<Vec<i32>, Error> {
        self.wait
            .call(&|| self.inner.versions(subject), is_not_found)
    }

    /// A schema that exists has all that it references.
    fn version(&self, subject: &str, version: i32) -> Result<Version, Error> {
        self.wait
            .call(&|| self.inner.version(subject, version), |_| false)
    }

    fn register(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        // Internal rows are then written as JSON, and results with the subject's latest schema if
        // that has their columns.
        let id = self
            .wait
            .call(&|| self.inner.register(subject, definition), is_rejected);
        if id.is_err() && !(subject.starts_with(INTERNAL_PREFIX) && subject.ends_with("-value")) {
            self.wait.has_rejected_schema.store(true, Relaxed);
        }
        id
    }

    fn lookup(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        self.wait
            .call(&|| self.inner.lookup(subject, definition), is_not_found)
    }
}
