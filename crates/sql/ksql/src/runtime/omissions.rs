//! Tells the client of a query what its result leaves out. A client reads no processing log.
use super::observer::Observer;
use ksql_plan::eval::LogEntry;
use ksql_topology::{
    format::CUT_FRACTION,
    topology::{AggregateOptions, Host},
};
use parking_lot::Mutex;
use sql_runtime::{
    request::{dialect::words_of, reply::Warnings},
    runtime::omissions::Omission,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

/// A push query reports new omissions after this time at first, and then less and less often.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// Counts the entries that one query writes to the processing log.
#[derive(Default)]
pub struct Omissions {
    observer: OnceLock<Weak<Observer>>,
    counts: Mutex<BTreeMap<Omission, Count>>,
}

#[derive(Default)]
struct Count {
    total: u64,
    reported: u64,
    first: String,
}

impl Omissions {
    /// Returns an observer, which `create` makes with a host whose log is counted here.
    pub fn observe(
        self: &Arc<Self>,
        id: &str,
        host: &Arc<Host>,
        create: impl FnOnce(&Arc<Host>) -> Arc<Observer>,
    ) -> Arc<Observer> {
        let omissions = Arc::clone(self);
        let clock = Arc::clone(host);
        let logger = Arc::clone(host);
        let prefix = format!("query {id}: ");
        let log = move |entry: LogEntry| {
            omissions.add(entry.message.trim_start_matches(&prefix), &entry.cause);
            (logger.log)(entry);
        };

        let observer = create(&Arc::new(Host {
            now: Box::new(move || (clock.now)()),
            log: Box::new(log),
            registry: host.registry.clone(),
        }));
        self.observer.get_or_init(|| Arc::downgrade(&observer));
        observer
    }

    /// The observer counts an entry before it logs it, so the count that is ahead tells its kind.
    fn add(&self, message: &str, cause: &str) {
        let Some(observer) = self.observer.get().and_then(Weak::upgrade) else {
            return;
        };
        let mut counts = self.counts.lock();
        let total = |kind| counts.get(&kind).map_or(0, |count| count.total);
        let kind = if observer.unreadable_count() > total(Omission::Unreadable) {
            Omission::Unreadable
        } else if observer.late.count() > total(Omission::Late) {
            Omission::Late
        } else if cause == CUT_FRACTION {
            Omission::CutFraction
        } else {
            Omission::Failed
        };

        counts
            .entry(kind)
            .or_insert_with(|| Count {
                first: message.to_owned(),
                ..Count::default()
            })
            .total += 1;
    }

    /// Adds a warning for each count that has grown. Returns whether there was one.
    pub fn report(&self, warnings: &Warnings) -> bool {
        let mut has_news = false;
        for (kind, count) in &mut *self.counts.lock() {
            if count.reported < count.total {
                warnings.push(kind.warning(count.total, &count.first));
                count.reported = count.total;
                has_news = true;
            }
        }
        has_news
    }

    /// Leaves the unreadable records so far to a caller that reports them itself.
    pub fn forget_unreadable(&self) {
        self.counts.lock().remove(&Omission::Unreadable);
    }

    pub async fn report_forever(&self, warnings: &Warnings) -> ! {
        let mut interval = FIRST_INTERVAL;
        loop {
            tokio::time::sleep(interval).await;
            if self.report(warnings) {
                interval = MAX_INTERVAL.min(interval * 2);
            }
        }
    }
}

/// Names the settings that cut the lists of a statement.
pub fn warn_of_limits(statement: &str, options: AggregateOptions, warnings: &Warnings) {
    for (function, limit) in [
        ("collect_list", options.list_limit),
        ("collect_set", options.set_limit),
    ] {
        if let Some(limit) = limit
            && words_of(statement).iter().any(|word| word == function)
        {
            warnings.push(format!(
                "{function}() keeps at most {limit} values (ksql.functions.{function}.limit)"
            ));
        }
    }
}
