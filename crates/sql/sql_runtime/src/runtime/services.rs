//! What the persistent queries, push queries and pull queries of a server share.
use super::{
    observer::Observer,
    processing_log::ProcessingLog,
    row_memory::{self, MemoryShares},
    storage::{Location, Storage},
};
use crate::context::environment::Environment;
use row_formats::findings::RunningFindings;
use sql_catalog::engine::{Engine, Session, find_setting};
use sql_topology::topology::Host;
use std::sync::Arc;

#[derive(Debug)]
pub struct Services {
    pub storage: Arc<Storage>,
    pub row_memory: MemoryShares,
    pub log: Arc<ProcessingLog>,
    pub source_findings: RunningFindings,
    /// Where the other servers reach this one.
    pub address: Option<streams::Host>,
}

impl Services {
    pub async fn start(environment: &Environment, engine: &Engine) -> Self {
        let service = environment.service_id();
        let setting = |name| find_setting(&environment.settings, name);
        let location = match (setting("state.dir"), environment.cluster.client()) {
            (Some(directory), _) => Location::Configured(directory.into()),
            (None, Some(_)) => Location::Default,
            (None, None) => Location::Memory,
        };
        let memory = engine
            .number(&Session::default(), "mainstem.sql.state.memory.bytes")
            .unwrap_or_default();
        let cluster_id = environment.cluster.id().await.unwrap_or_default();
        let listener = setting("ksql.advertised.listener").or_else(|| setting("listeners"));
        if let Some(bytes) =
            setting("mainstem.sql.expression.memory.bytes").and_then(|it| it.parse().ok())
        {
            sql_plan::eval::set_budget_bytes(bytes);
        }

        Self {
            row_memory: MemoryShares::new(
                engine.number(&Session::default(), row_memory::SETTING),
                engine.number(&Session::default(), row_memory::USER_SETTING),
            ),
            storage: Arc::new(Storage::new(location, service, cluster_id, memory)),
            log: Arc::new(ProcessingLog::start(
                &environment.cluster,
                service,
                &environment.settings,
            )),
            source_findings: RunningFindings::default(),
            address: listener.and_then(address),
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

fn address(listeners: &str) -> Option<streams::Host> {
    let (listener, _) = web::Listener::parse(listeners).ok()?;
    (listener.port != 0).then(|| streams::Host {
        name: listener.advertised_host(),
        port: listener.port,
    })
}
