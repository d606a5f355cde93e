//! Merges what all servers know about a persistent query, for SHOW QUERIES and EXPLAIN. An error on
//! one server is the query's.
use super::{LEVEL_FIELD, QUERIES_PATH, ServiceStatus};
use crate::{
    persistent::applications::Phase,
    rights::{checks::may_read_stores, required},
    state::{KsqlEngine, QueryState, QueryStatus, RebuildStatus, Response},
};
use client::protocol::release::OWN_LEVEL;
use serde_json::{Map, Value, json};
use sql_runtime::{
    request::failure::Failure,
    rights::{access::Access, credentials::PeerCredentials},
};
use std::collections::{BTreeMap, BTreeSet};

impl ServiceStatus {
    /// Returns the field `queries` of this server's entry in `/clusterStatus`.
    pub fn own_queries(&self, access: &Access) -> Value {
        let mut queries = Map::new();
        let applications = self.queries.applications();
        for (id, query) in self.engine.current().ksql().queries() {
            let mut entry = json!({ "state": query.state.name() });
            if let Some(observer) = self.queries.observer(id) {
                for (kind, count) in observer.counts() {
                    entry["recordErrors"][kind] = count.into();
                }
                entry["failedExpressions"] = observer.failed_expressions.count().into();
            }

            if let Some(Phase::Started(instance)) = applications.and_then(|all| all.phase(id)) {
                entry["isUnavailable"] =
                    (instance.handle.health() == streams::Health::Unavailable).into();
                entry["lastRecordErrorMs"] =
                    json!(self.queries.observer(id).map(|it| it.last_error_ms()));
                entry["skippedByTasks"] = json!(instance.handle.skipped_records());
                let tasks = instance.handle.watermarks().into_iter();
                let watermarks = tasks.map(|it| {
                    let task = it.task.to_string();
                    json!({ "task": task, "watermark": it.time, "heldBy": it.held_by })
                });
                entry["watermarks"] = watermarks.collect();
            }

            // An error can quote a record, and a right to monitor the server does not cover that.
            if access.caller.is_unrestricted() {
                entry["error"] = json!(query.error);
            }
            queries.insert(id.to_owned(), entry);
        }
        queries.into()
    }

    /// Returns this server's status of the queries whose sources the caller may describe. It says
    /// why one fails if the caller may also read them.
    pub async fn visible_queries(&self, access: &Access) -> Result<Value, Failure> {
        let engine = self.engine.current();
        let mut all = self.own_queries(access);
        let mut visible = Map::new();

        let mut rights = Vec::new();
        for (id, _) in engine.ksql().queries() {
            for read in required::of_stores(&engine, id) {
                rights.extend([describing(&read), read]);
            }
        }
        let missing = BTreeSet::from_iter(access.missing_rights(rights).await?);

        for (id, query) in engine.ksql().queries() {
            let reads = required::of_stores(&engine, id);
            if reads.iter().any(|read| missing.contains(&describing(read))) {
                continue;
            }

            let mut entry = all[id].take();
            if !reads.iter().any(|read| missing.contains(read)) {
                let observer = self.queries.observer(id);
                entry["error"] = json!(query.error);
                entry["latestFailure"] = json!(observer.and_then(|it| it.latest_failure()));
            }
            visible.insert(id.to_owned(), entry);
        }
        Ok(json!({ "hostAlive": true, "queries": visible, LEVEL_FIELD: OWN_LEVEL }))
    }

    pub(crate) async fn add_query_status(&self, access: &Access, response: &mut Response) {
        let described = match response {
            Response::QueryDescription(query) if query.state.is_some() => {
                std::slice::from_mut(&mut **query)
            }
            Response::QueryDescriptions(queries) => queries,
            Response::Queries(queries) => {
                let hosts = self.host_statuses(access).await;
                for query in queries {
                    let rebuild = visible(access, query.status.rebuild.take()).await;
                    query.status = merge(&hosts, &query.id, &mut query.state, &mut query.error);
                    query.status.rebuild = rebuild;
                }
                return;
            }
            _ => return,
        };

        let hosts = self.host_statuses(access).await;
        for query in described {
            if let Some(state) = &mut query.state {
                let rebuild = visible(access, query.status.rebuild.take()).await;
                query.status = merge(&hosts, &query.id, state, &mut query.error);
                query.status.rebuild = rebuild;
                query.notices.extend(latest_failure(&hosts, &query.id));
            }
        }
    }

    async fn host_statuses(&self, access: &Access) -> Value {
        let credentials = PeerCredentials::of(&access.caller);
        let mut all = Box::pin(self.ask_others(&credentials, QUERIES_PATH)).await;

        // The whole status quotes no record, so it serves while rights cannot be checked.
        let own = Box::pin(self.visible_queries(access)).await;
        all.insert(
            self.own_name(),
            own.unwrap_or_else(|_| self.own_status(access)),
        );
        all.into()
    }
}

fn describing(right: &web::Right) -> web::Right {
    let mut right = right.clone();
    right.operation = web::Operation::Describe;
    right
}

/// Returns the notice about the latest record of a query that has failed on any server.
fn latest_failure(hosts: &Value, id: &str) -> Option<String> {
    let failures = hosts.as_object()?.values().filter_map(|host| {
        let query = &host["queries"][id];
        Some((
            query["lastRecordErrorMs"].as_i64(),
            query["latestFailure"].as_str()?,
        ))
    });
    failures
        .max()
        .map(|(_, reason)| format!("Latest failure: {reason}"))
}

/// The error of the new query can quote a record, so only those see it who may read its sources.
async fn visible(access: &Access, rebuild: Option<RebuildStatus>) -> Option<RebuildStatus> {
    let mut rebuild = rebuild?;
    if let Some(error) = &mut rebuild.error
        && !matches!(
            Box::pin(may_read_stores(access, &rebuild.query_id)).await,
            Ok(true)
        )
    {
        "[hidden]; the reason needs Read on the sources of the query".clone_into(error);
    }
    Some(rebuild)
}

/// Adds up what the servers report about a query. If it has failed on one, that changes `state` and
/// fills in `error`.
fn merge(
    hosts: &Value,
    id: &str,
    state: &mut QueryState,
    error: &mut Option<String>,
) -> QueryStatus {
    let mut status = QueryStatus::default();
    let mut of_tasks = BTreeMap::new();
    for (host, entry) in hosts.as_object().into_iter().flatten() {
        let query = &entry["queries"][id];
        let states = [QueryState::Running, QueryState::Paused, QueryState::Error];
        let Some(found) = states
            .into_iter()
            .find(|state| query["state"] == state.name())
        else {
            continue;
        };

        if found == QueryState::Error {
            *state = found;
            let reason = query["error"]
                .as_str()
                .unwrap_or("ask that server for the reason");
            error.get_or_insert_with(|| format!("on {host}: {reason}"));
        }

        status.hosts.insert(host.clone(), found);
        add_counts(&mut status.record_errors, &query["recordErrors"]);
        status.is_unavailable |= query["isUnavailable"] == true;
        status.last_record_error_ms = status
            .last_record_error_ms
            .max(query["lastRecordErrorMs"].as_i64());
        add_counts(&mut of_tasks, &query["skippedByTasks"]);
        if let Some(count) = query["failedExpressions"].as_u64() {
            *of_tasks.entry("failed".to_owned()).or_default() += count;
        }

        status.watermarks.extend(
            query["watermarks"]
                .as_array()
                .into_iter()
                .flatten()
                .cloned(),
        );
    }

    // The counts of tasks outlive a restart. Those of servers also have the records that stop a
    // query.
    for (kind, count) in of_tasks {
        let known = status.record_errors.entry(kind).or_default();
        *known = count.max(*known);
    }
    status
}

fn add_counts(totals: &mut BTreeMap<String, u64>, counts: &Value) {
    for (kind, count) in counts.as_object().into_iter().flatten() {
        *totals.entry(kind.clone()).or_default() += count.as_u64().unwrap_or(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_expressions_add_to_the_count_from_before_a_restart() {
        let query = json!({ "state": "RUNNING", "recordErrors": { "failed": 2 }, "failedExpressions": 2, "skippedByTasks": { "failed": 9 } });
        let status = merge(
            &json!({ "a": { "queries": { "Q": query } } }),
            "Q",
            &mut QueryState::Running,
            &mut None,
        );
        assert_eq!(status.record_errors["failed"], 11);
    }

    #[test]
    fn counts_add_up_and_one_error_is_enough() {
        let host = |state: &str| json!({ "queries": { "Q": { "state": state, "error": "full", "recordErrors": { "late": 2 } } } });
        let hosts =
            json!({ "a": host("RUNNING"), "b": host("ERROR"), "c": { "hostAlive": false } });
        let mut state = QueryState::Running;
        let mut error = None;
        let status = merge(&hosts, "Q", &mut state, &mut error);
        assert_eq!(
            (state, error.as_deref()),
            (QueryState::Error, Some("on b: full"))
        );
        assert_eq!((status.hosts.len(), status.record_errors["late"]), (2, 4));
    }
}
