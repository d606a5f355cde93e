//! What each server of the service runs, as `/clusterStatus` shows it.

mod queries;

use super::{applications::Queries, peers::Peers};
use crate::runtime::{instance::Instance, services::Services};
use client::protocol::release::OWN_LEVEL;
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use sql_runtime::{
    context::{environment::Environment, shared_engine::SharedEngine},
    rights::{access::Access, credentials::PeerCredentials},
    runtime::{applications::ApplicationHost, member::ServiceMember},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use streams::{Host, TaskId};

/// The field of a server's status with its release level, which servers of 0.5.0 look for.
const LEVEL_FIELD: &str = "planVersion";

/// `GET` returns this server's entry of `/clusterStatus`.
pub const STATUS_PATH: &str = "/_sql/v1/status";
/// `GET` returns the part of that entry about the queries that the caller may see.
pub const QUERIES_PATH: &str = "/_sql/v1/queries";

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Reports the status of this server, and asks the others for theirs.
pub struct ServiceStatus {
    environment: Arc<Environment>,
    engine: Arc<SharedEngine>,
    services: Arc<Services>,
    queries: Arc<dyn Queries>,
    /// The other servers, each with the time at which it last responded.
    known_peers: Mutex<BTreeMap<Host, i64>>,
}

impl ServiceStatus {
    pub fn new(
        environment: &Arc<Environment>,
        engine: &Arc<SharedEngine>,
        services: &Arc<Services>,
        queries: &Arc<dyn Queries>,
    ) -> Self {
        Self {
            environment: Arc::clone(environment),
            engine: Arc::clone(engine),
            services: Arc::clone(services),
            queries: Arc::clone(queries),
            known_peers: Mutex::default(),
        }
    }

    /// Returns the response of `/clusterStatus`. It has the servers that have shared a query with
    /// this one.
    pub async fn cluster_status(&self, access: &Access, credentials: &PeerCredentials) -> Value {
        let mut all = self.ask_others(credentials, STATUS_PATH).await;
        all.insert(self.own_name(), self.own_status(access));
        json!({ "clusterStatus": all })
    }

    /// Returns the status of each other server by its name.
    async fn ask_others(&self, credentials: &PeerCredentials, path: &str) -> Map<String, Value> {
        let others = self.other_servers();
        let peers = Peers::new(&self.environment, credentials);
        let statuses = others.iter().map(async |(host, seen_ms)| {
            let response = peers.request(host, path, None, STATUS_TIMEOUT).await;
            let status = response
                .ok()
                .filter(|(status, _)| *status == 200)
                .and_then(|(_, body)| serde_json::from_slice(&body).ok());
            if status.is_some() {
                self.known_peers
                    .lock()
                    .insert(host.clone(), self.environment.now());
            }
            (
                host.to_string(),
                status.unwrap_or_else(|| host_status(false, *seen_ms, &[])),
            )
        });

        join_all(statuses).await.into_iter().collect()
    }

    /// Returns the servers that share a query with this one, or did so earlier, each with the time
    /// of its last response.
    fn other_servers(&self) -> Vec<(Host, i64)> {
        let own = self.services.address.as_ref();
        let mut known = self.known_peers.lock();
        for host in self
            .queries
            .handles()
            .iter()
            .flat_map(streams::Handle::hosts)
        {
            known.entry(host).or_default();
        }
        known
            .iter()
            .filter(|(host, _)| Some(*host) != own)
            .map(|(host, seen)| (host.clone(), *seen))
            .collect()
    }

    pub fn own_name(&self) -> String {
        self.services
            .address
            .as_ref()
            .map_or_else(|| "localhost:0".to_owned(), ToString::to_string)
    }

    pub fn own_status(&self, access: &Access) -> Value {
        let mut status = host_status(true, self.environment.now(), &self.queries.instances());
        status["queries"] = self.own_queries(access);
        status[LEVEL_FIELD] = json!(OWN_LEVEL);
        status
    }
}

impl ServiceMember for ServiceStatus {
    fn applications(&self) -> Option<&dyn ApplicationHost> {
        Some(self.queries.applications()?)
    }

    fn has_other_servers(&self) -> bool {
        !self.other_servers().is_empty()
    }
}

fn host_status(is_alive: bool, now_ms: i64, instances: &[Arc<Instance>]) -> Value {
    let mut queries = Map::new();
    let mut lags = Map::new();
    for instance in instances {
        let active = instance.handle.active_tasks();
        let standbys = instance.handle.standby_tasks();
        let (active_stores, active_partitions) = holdings(instance, &active);
        let (stores, partitions) = holdings(
            instance,
            &standbys.iter().map(|(task, _)| *task).collect::<Vec<_>>(),
        );
        let held = json!({
            "activeStores": active_stores, "activePartitions": active_partitions,
            "standByStores": stores, "standByPartitions": partitions,
        });
        queries.insert(instance.query_id.clone(), held);

        let known = standbys
            .into_iter()
            .filter_map(|(task, lag)| Some((task, lag?)));
        for (task, lag) in active.into_iter().map(|task| (task, 0)).chain(known) {
            for store in holdings(instance, &[task]).0 {
                let entry = lags
                    .entry(format!("{}#{store}", instance.application_id))
                    .or_insert(Value::Null);
                entry["lagByPartition"][task.partition.to_string()] = json!({ "offsetLag": lag });
                entry["size"] = entry["lagByPartition"]
                    .as_object()
                    .map_or(0, Map::len)
                    .into();
            }
        }
    }

    json!({
        "hostAlive": is_alive, "lastStatusUpdateMs": now_ms, "activeStandbyPerQuery": queries,
        "hostStoreLags": { "stateStoreLags": lags, "updateTimeMs": now_ms },
    })
}

/// Returns the names of the stores of some tasks, and the partitions that they read.
fn holdings(instance: &Instance, tasks: &[TaskId]) -> (BTreeSet<String>, Vec<Value>) {
    let mut stores = BTreeSet::new();
    let mut partitions = Vec::new();
    let prefix = format!("{}-", instance.application_id);
    for task in tasks {
        for part in instance
            .parts
            .iter()
            .filter(|part| usize::try_from(task.subtopology) == Ok(part.id))
        {
            let names = part
                .changelogs
                .iter()
                .filter_map(|it| it.topic.strip_prefix(&prefix)?.strip_suffix("-changelog"));
            stores.extend(names.map(str::to_owned));
            let topics = part
                .sources
                .iter()
                .chain(part.repartition_sources.iter().map(|it| &it.topic));
            partitions.extend(
                topics.map(|topic| json!({ "topic": &**topic, "partition": task.partition })),
            );
        }
    }
    (stores, partitions)
}
