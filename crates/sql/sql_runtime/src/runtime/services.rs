//! What the views and the queries of a server share.
use super::{
    row_memory::{self, MemoryShares},
    storage::{Location, Storage},
};
use crate::context::environment::Environment;
use row_formats::findings::RunningFindings;
use sql_catalog::engine::{Engine, Session, find_setting};
use std::sync::Arc;

#[derive(Debug)]
pub struct Services {
    pub storage: Arc<Storage>,
    pub row_memory: MemoryShares,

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

        Self {
            row_memory: MemoryShares::new(
                engine.number(&Session::default(), row_memory::SETTING),
                engine.number(&Session::default(), row_memory::USER_SETTING),
            ),
            storage: Arc::new(Storage::new(location, service, cluster_id, memory)),

            source_findings: RunningFindings::default(),
            address: listener.and_then(address),
        }
    }
}

fn address(listeners: &str) -> Option<streams::Host> {
    let (listener, _) = web::Listener::parse(listeners).ok()?;
    (listener.port != 0).then(|| streams::Host {
        name: listener.advertised_host(),
        port: listener.port,
    })
}
