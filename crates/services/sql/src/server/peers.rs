//! Requests between the servers of a service: for pages of state stores, and for what each server runs.
use super::{Server, applications::Instance, new_features::PLAN_VERSION};
use axum::{
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use futures_util::future::join_all;
use serde_json::{Map, Value, json};
use std::{collections::BTreeSet, time::Duration};
use streams::{Host, PageFuture, PageTransport, TaskId};

/// `POST` with the id of an application behind it. It reads any state store of the server.
const PAGES_PATH: &str = "/_sql/v1/pages";
pub(crate) const PAGES_ROUTE: &str = "/_sql/v1/pages/{application}";
/// `GET` returns this server's entry of `/clusterStatus`.
pub(crate) const STATUS_PATH: &str = "/_sql/v1/status";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// A page ends with the entry that reaches 1 MiB.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// Who has sent a request. Requests to other servers are made in that name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Caller {
    /// The header `Authorization`.
    pub authorization: Option<String>,
    /// Whether the rows of a table end with a final item too, so that their end differs from that of a closed query.
    pub needs_final_item: bool,
    /// Set if the caller runs its pull query itself.
    pub inline: Option<super::select::InlineSlot>,
}

/// The other servers, as one caller reaches them.
pub(super) struct Peers {
    caller: Caller,
    /// All servers of a service have TLS, or none.
    security: web::Security,
}

impl Peers {
    /// Sends every request from one server to another: a `POST` with a body, and else a `GET`.
    async fn request(
        &self,
        host: &Host,
        path: &str,
        body: Option<Vec<u8>>,
        timeout: Duration,
    ) -> Result<(u16, Bytes), String> {
        let url = web::Url::parse(&format!("{}://{host}", self.security.scheme()));
        let url = url.map_err(|error| format!("has no valid address: {}", error.reason()))?;
        let mut client = web::Client::new();
        (client.connect_timeout, client.timeout) = (CONNECT_TIMEOUT, Some(timeout));
        (client.max_response_bytes, client.tls) = (MAX_RESPONSE_BYTES, self.security.client_tls());

        let mut request = match body {
            Some(body) => client.request(web::Method::POST, &url, path).json(body),
            None => client.request(web::Method::GET, &url, path),
        };
        if let Some(authorization) = &self.caller.authorization {
            request = request.header("Authorization", authorization);
        }

        let response = request
            .send()
            .await
            .map_err(|error| error.reason().to_owned())?;
        Ok((response.status.as_u16(), response.body))
    }
}

impl PageTransport for Peers {
    fn send<'a>(
        &'a self,
        host: &'a Host,
        application: &'a str,
        body: Vec<u8>,
        timeout: Duration,
    ) -> PageFuture<'a> {
        let path = format!("{PAGES_PATH}/{}", web::percent_encode(application));
        Box::pin(async move { self.request(host, &path, Some(body), timeout).await })
    }
}

impl Server {
    pub(super) fn peers(&self, caller: &Caller) -> Peers {
        Peers {
            caller: caller.clone(),
            security: self.security(),
        }
    }

    /// Responds to another server's request for a page of a state store.
    pub(crate) async fn serve_page(&self, application: &str, body: &[u8]) -> Response {
        if self
            .setting("ksql.pull.queries.enable")
            .is_some_and(|it| it.eq_ignore_ascii_case("false"))
        {
            return (StatusCode::FORBIDDEN, "pull queries are disabled").into_response();
        }

        match self
            .instances()
            .into_iter()
            .find(|it| it.application_id == application)
        {
            Some(instance) => match self.require_stores(&instance.query_id).await {
                Ok(()) => instance.handle.queries().respond(body).await,
                Err(failure) => failure.into_response(),
            },
            None => (StatusCode::SERVICE_UNAVAILABLE, "does not run the query").into_response(),
        }
    }

    /// Returns the response of `/clusterStatus`. It has the servers that have shared a query with this one.
    pub(crate) async fn cluster_status(&self, caller: &Caller) -> Value {
        let own = self.0.services.address.as_ref();
        let others: Vec<(Host, i64)> = {
            let mut known = self.0.known_peers.lock();
            for host in self
                .instances()
                .iter()
                .flat_map(|instance| instance.handle.hosts())
            {
                known.entry(host).or_default();
            }
            known
                .iter()
                .filter(|(host, _)| Some(*host) != own)
                .map(|(host, seen)| (host.clone(), *seen))
                .collect()
        };

        let peers = self.peers(caller);
        let statuses = others.iter().map(async |(host, seen_ms)| {
            let response = peers
                .request(host, STATUS_PATH, None, STATUS_TIMEOUT)
                .await
                .ok();
            let status = response
                .filter(|(status, _)| *status == 200)
                .and_then(|(_, body)| serde_json::from_slice(&body).ok());
            if status.is_some() {
                self.0.known_peers.lock().insert(host.clone(), self.now());
            }
            (
                host.to_string(),
                status.unwrap_or_else(|| host_status(false, *seen_ms, &[])),
            )
        });

        let mut all: Map<String, Value> = join_all(statuses).await.into_iter().collect();
        all.insert(self.own_name(), self.own_status());
        json!({ "clusterStatus": all })
    }

    pub(super) fn own_name(&self) -> String {
        self.0
            .services
            .address
            .as_ref()
            .map_or_else(|| "localhost:0".to_owned(), ToString::to_string)
    }

    pub(crate) fn own_status(&self) -> Value {
        let mut status = host_status(true, self.now(), &self.instances());
        status["queries"] = self.own_queries();
        status[PLAN_VERSION.0] = PLAN_VERSION.1.into();
        status
    }

    pub(super) fn instances(&self) -> Vec<std::sync::Arc<Instance>> {
        self.0
            .parts
            .queries
            .applications()
            .map(super::Applications::instances)
            .unwrap_or_default()
    }
}

fn host_status(is_alive: bool, now_ms: i64, instances: &[std::sync::Arc<Instance>]) -> Value {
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
