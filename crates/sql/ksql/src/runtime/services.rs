//! What the persistent queries, push queries and pull queries of a server share.
use super::{observer::Observer, processing_log::ProcessingLog};
use ksql_topology::topology::Host;
use sql_catalog::engine::{Engine, find_setting};
use sql_runtime::{context::environment::Environment, runtime::services};
use std::{ops::Deref, sync::Arc};

/// It dereferences to the services that both dialects have.
#[derive(Debug)]
pub struct Services {
    pub common: Arc<services::Services>,
    /// What expressions and formats get from this machine.
    pub host: Arc<Host>,
    pub log: Arc<ProcessingLog>,
}

impl Services {
    pub async fn start(environment: &Environment, engine: &Engine, host: Arc<Host>) -> Self {
        let budget = find_setting(
            &environment.settings,
            "mainstem.sql.expression.memory.bytes",
        );
        if let Some(bytes) = budget.and_then(|it| it.parse().ok()) {
            ksql_plan::eval::set_budget_bytes(bytes);
        }

        let common = services::Services::start(environment, engine).await;
        let log = ProcessingLog::start(
            &environment.cluster,
            environment.service_id(),
            &environment.settings,
        );
        Self {
            common: Arc::new(common),
            host,
            log: Arc::new(log),
        }
    }

    /// Returns the observer of a query that reads these topics. One that reads the processing log
    /// must not feed itself.
    pub fn observer<'a>(
        &self,
        id: &str,
        host: &Arc<Host>,
        topics: impl IntoIterator<Item = &'a str>,
    ) -> Arc<Observer> {
        let log = topics
            .into_iter()
            .all(|topic| topic != self.log.topic.name)
            .then(|| Arc::clone(&self.log));
        Observer::with_log(id, host, log, self.log.hides_values)
    }
}

impl Deref for Services {
    type Target = services::Services;

    fn deref(&self) -> &Self::Target {
        &self.common
    }
}
