//! What all ad-hoc queries of a server share.
use super::{
    limits::AdHocLimits,
    metrics::Counters,
    rights_watch::{DelayedTasks, RightsWatch},
    sessions::Sessions,
    tables::AdHocTables,
    topic_table::TopicTables,
};
use sql_relations::running::Relations;
use sql_runtime::{
    context::ksql_planning::KsqlPlanning, inference::Inference, ksql_bridge::KsqlBridge,
    rights::access::Access, service::Service,
};
use std::sync::Arc;

/// The limits, sessions and metrics of ad-hoc queries, and the sources of their rows.
///
/// Only `adhoc` sees the fields. Others start an `Execution` with it, or ask for one part.
pub struct QueryRunner {
    pub(super) service: Arc<Service>,
    pub(super) relations: Arc<Relations>,
    pub(super) ksql: Box<dyn KsqlBridge>,
    pub(super) topics: AdHocTables,
    pub(crate) undeclared_topics: TopicTables,
    pub(super) limits: AdHocLimits,
    pub(super) counters: Counters,
    pub(super) sessions: Sessions,
    rights_watches: DelayedTasks,
}

impl QueryRunner {
    pub fn new(
        relations: &Arc<Relations>,
        inference: &Arc<Inference>,
        ksql: Box<dyn KsqlBridge>,
        limits: AdHocLimits,
    ) -> Self {
        Self {
            service: Arc::clone(&relations.service),
            relations: Arc::clone(relations),
            ksql,
            topics: AdHocTables::new(inference.planning),
            undeclared_topics: TopicTables::new(&relations.service),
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

    pub(crate) fn ksql(&self) -> &dyn KsqlBridge {
        &*self.ksql
    }

    pub(crate) fn planning(&self) -> &'static dyn KsqlPlanning {
        self.topics.planning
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
