//! What all ad-hoc queries of a server share.
use super::{
    control::Control,
    guest::GuestDialect,
    limits::{AdHocLimits, MAX_THREADS},
    metrics::Counters,
    rights_watch::{DelayedTasks, RightsWatch},
    sessions::Sessions,
    topic_table::TopicTables,
    user_commits::UserCommits,
};
use postgres_wire::codes;
use query::{Error, Result};
use sql_relations::running::Relations;
use sql_runtime::{rights::access::Access, service::Service};
use std::sync::Arc;

/// The limits, sessions and metrics of ad-hoc queries, and the sources of their rows.
///
/// Only `adhoc` sees the fields. Others start an `Execution` with it, or ask for one part.
pub struct QueryRunner {
    pub(super) service: Arc<Service>,
    pub(super) relations: Arc<Relations>,
    pub(super) guest: Box<dyn GuestDialect>,
    pub(crate) undeclared_topics: TopicTables,
    pub(crate) user_commits: UserCommits,
    pub(super) limits: AdHocLimits,
    pub(super) counters: Counters,
    pub(super) sessions: Sessions,
    rights_watches: DelayedTasks,
}

impl QueryRunner {
    pub fn new(
        relations: &Arc<Relations>,
        guest: Box<dyn GuestDialect>,
        limits: AdHocLimits,
    ) -> Self {
        Self {
            service: Arc::clone(&relations.service),
            relations: Arc::clone(relations),
            guest,
            undeclared_topics: TopicTables::new(&relations.service),
            user_commits: UserCommits::default(),
            limits,
            counters: Counters::default(),
            sessions: Sessions::default(),
            rights_watches: DelayedTasks::default(),
        }
    }

    pub fn service(&self) -> &Arc<Service> {
        &self.service
    }

    pub fn relations(&self) -> &Arc<Relations> {
        &self.relations
    }

    pub(crate) fn guest(&self) -> &dyn GuestDialect {
        &*self.guest
    }

    pub fn limits(&self) -> &AdHocLimits {
        &self.limits
    }

    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Checks the caller's rights again from time to time, while a query runs.
    pub fn watch_rights(&self, access: &Access) -> RightsWatch {
        RightsWatch::start(&self.rights_watches, access)
    }
}

/// Starts the thread of a statement that came over HTTP, unless too many run.
pub fn spawn_limited(
    runner: &QueryRunner,
    control: &Control,
    work: impl FnOnce() + Send + 'static,
) -> Result<()> {
    let permit = Arc::clone(&runner.limits.http_threads)
        .try_acquire_owned()
        .map_err(|_| {
            Error::new(
                codes::CONFIGURATION_LIMIT_EXCEEDED,
                format!("{MAX_THREADS} ad-hoc queries run already; try again later"),
            )
        })?;

    let run = move || {
        work();
        drop(permit);
    };
    control.spawn(Box::new(run)).map_err(|error| {
        Error::new(
            codes::SYSTEM_ERROR,
            format!("cannot start a thread: {error}"),
        )
    })
}
