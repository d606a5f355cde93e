//! What the views and the queries of a server share.
use super::{
    row_memory::{self, MemoryShares, Size},
    storage::{Location, Storage},
};
use crate::context::environment::Environment;
use host::memory::{Part, Pool};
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
        let number = |name| engine.number(&Session::default(), name);
        let row_memory = match number(row_memory::SETTING) {
            Some(bytes) => Size::Written(bytes),
            None => Size::OfPool {
                statement_bytes: number("mainstem.sql.adhoc.memory.bytes"),
            },
        };
        let memory = state_memory_bytes(engine) as u64;
        let cluster_id = environment.cluster.id().await.unwrap_or_default();
        let listener = setting("ksql.advertised.listener").or_else(|| setting("listeners"));

        let storage = Arc::new(Storage::new(location, service, cluster_id, memory));
        let observed = Arc::downgrade(&storage);
        Pool::process().observe(Part::State, move || {
            Some(observed.upgrade()?.buffered_bytes() as usize)
        });

        Self {
            row_memory: MemoryShares::new(row_memory, number(row_memory::USER_SETTING)),
            storage,

            source_findings: RunningFindings::default(),
            address: listener.and_then(address),
        }
    }
}

/// Returns the memory for the state of all queries and views.
pub fn state_memory_bytes(engine: &Engine) -> usize {
    engine
        .number(&Session::default(), "mainstem.sql.state.memory.bytes")
        .unwrap_or_else(|| Pool::process().budget().of(Part::State))
}

fn address(listeners: &str) -> Option<streams::Host> {
    let (listener, _) = web::Listener::parse(listeners).ok()?;
    (listener.port != 0).then(|| streams::Host {
        name: listener.advertised_host(),
        port: listener.port,
    })
}
