//! The routes below `/api/`. They serve the console's own pages, and may change with them.
//!
//! Offsets travel as strings, because JavaScript rounds integers above 2^53. The id of a group is a
//! parameter and not a part of the path, because it may be `..`.
mod audit;
mod brokers;
mod charts;
mod configs;
mod demo;
mod groups;
mod health;
mod load;
mod overview;
mod reset;
mod security;
mod topics;
mod undo;

use crate::{
    Shared,
    access::Access,
    error::{Error, Result},
    history::{History, Sampler},
    records,
};
use axum::{
    Json,
    body::Bytes,
    http::{HeaderValue, header},
    response::Response,
};
use base::{ColdSort, CollectOrdered};
use client::{
    Admin, NodeId, Topic, TopicPartition,
    admin::{GroupFilter, GroupListing, IsolationLevel, OffsetSpec},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};
use web::{Need, Operation, Routes};

pub(crate) type Reply = Result<Json<Value>>;

/// The brokers judge each request, so a login is all that the port checks.
pub(crate) fn routes() -> Routes<Shared> {
    Routes::new()
        .get("/api/console", Need::Login, overview::console)
        .get("/api/overview", Need::Login, overview::overview)
        .get("/api/findings", Need::Login, health::findings)
        .get("/api/versions", Need::Login, health::versions)
        .get("/api/brokers", Need::Login, brokers::list)
        .get("/api/brokers/{id}/configs", Need::Login, configs::of_broker)
        .get("/api/topics", Need::Login, topics::list)
        .post("/api/topics", Need::Login, topics::create)
        .get("/api/topics/{topic}", Need::Login, topics::describe)
        .delete("/api/topics/{topic}", Need::Login, topics::delete)
        .post(
            "/api/topics/{topic}/partitions",
            Need::Login,
            topics::add_partitions,
        )
        .post("/api/topics/{topic}/empty", Need::Login, topics::empty)
        .get("/api/undo", Need::Login, undo::list)
        .post(
            "/api/undo/{topic}/records",
            Need::Login,
            undo::return_records,
        )
        .post("/api/undo/{topic}/topic", Need::Login, undo::return_topic)
        .post("/api/undo/{topic}/purge", Need::Login, undo::purge)
        .post("/api/topics/{topic}/replay", Need::Login, records::replay)
        .post("/api/topics/{topic}/import", Need::Login, records::import)
        .post(
            "/api/topics/{topic}/placement",
            Need::Login,
            records::placement,
        )
        .get("/api/topics/{topic}/formats", Need::Login, records::formats)
        .get(
            "/api/topics/{topic}/configs",
            Need::Login,
            configs::of_topic,
        )
        .post(
            "/api/topics/{topic}/configs",
            Need::Login,
            configs::change_topic,
        )
        .get("/api/topics/{topic}/records", Need::Login, records::read)
        .post("/api/topics/{topic}/records", Need::Login, records::produce)
        .post("/api/uploads/{id}/load", Need::Login, load::run)
        .delete(
            "/api/demo/database",
            Need::Cluster(Operation::Alter),
            demo::delete_database,
        )
        .get("/api/groups", Need::Login, groups::list)
        .get("/api/group", Need::Login, groups::describe)
        .delete("/api/group", Need::Login, groups::delete)
        .post("/api/group/plan", Need::Login, reset::plan)
        .post("/api/group/offsets", Need::Login, reset::commit)
        .get("/api/users", Need::Login, security::users)
        .post("/api/users", Need::Login, security::set_password)
        .delete("/api/users", Need::Login, security::delete_user)
        .get("/api/acls", Need::Login, security::acls)
        .post("/api/acls", Need::Login, security::create_acls)
        .delete("/api/acls", Need::Login, security::delete_acl)
        .get("/api/acls/check", Need::Login, security::check)
        .get("/api/acls/readers", Need::Login, security::readers)
        .get("/api/audit", Need::Login, audit::search)
        .get("/api/quotas", Need::Login, security::quotas)
        .post("/api/quotas", Need::Login, security::set_quotas)
        .get(
            "/metrics",
            Need::Cluster(Operation::Describe),
            health::metrics,
        )
        .map(|router| router.layer(axum::middleware::from_fn(audit::describe_change)))
        // The audit log must not see the content of a file.
        .post("/api/uploads", Need::Login, load::create)
        .post("/api/uploads/{id}", Need::Login, load::append)
        .get("/api/uploads/{id}", Need::Login, load::progress)
        .delete("/api/uploads/{id}", Need::Login, load::discard)
}

pub(crate) async fn as_private_data(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    response
}

pub(crate) fn body<T: DeserializeOwned>(bytes: &Bytes) -> Result<T> {
    serde_json::from_slice(bytes)
        .map_err(|error| Error::bad_request(format!("the request is not valid: {error}")))
}

/// Parses a whole number that a person has typed.
pub(crate) fn integer(what: &str, text: &str) -> Result<i64> {
    text.trim()
        .parse()
        .map_err(|_| Error::bad_request(format!("{what} must be a whole number, but is `{text}`")))
}

fn exact(offset: Option<i64>) -> Option<String> {
    offset.map(|offset| offset.to_string())
}

fn ids(nodes: &[NodeId]) -> Vec<i32> {
    nodes.iter().map(|node| node.0).collect()
}

/// The response to a change.
fn done(access: &Access) -> Reply {
    access.console.sampler.refresh();
    Ok(Json(json!({})))
}

/// Says how old the sampled numbers of a response are.
fn sampling(history: &History) -> Value {
    json!({ "time": history.sampled_at(), "problem": history.problem })
}

/// Returns an offset of each partition whose leader responds.
pub(crate) async fn offsets(
    admin: &Admin,
    topics: &[Arc<Topic>],
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, i64> {
    let mut specs = BTreeMap::new();
    for topic in topics {
        let led = topic
            .partitions
            .iter()
            .filter(|partition| partition.leader.is_some());
        specs.extend(led.map(|partition| {
            (
                TopicPartition::new(Arc::clone(&topic.name), partition.index),
                spec,
            )
        }));
    }

    let listed = admin
        .list_offsets(&specs, IsolationLevel::ReadUncommitted)
        .await;
    listed
        .into_iter()
        .filter_map(|(at, listed)| Some((at, listed.ok()?.offset?)))
        .collect_map()
}

/// What a caller may see of the cluster. Numbers of the sampler are given out only for this.
struct VisibleCluster {
    topics: Vec<Arc<Topic>>,
    topic_names: HashSet<Arc<str>>,
    groups: Vec<GroupListing>,
    /// Why groups may be missing.
    groups_problem: Option<String>,
    /// Sizes come from the log directories, which need Describe on the cluster.
    sees_sizes: bool,
}

impl VisibleCluster {
    async fn fetch(access: &Access) -> Result<Self> {
        let filter = GroupFilter::default();
        let (topics, listed, ()) = tokio::join!(
            Box::pin(access.cluster.all_topics()),
            Box::pin(access.admin.list_groups(&filter)),
            Sampler::ensure_running(&access.console),
        );
        let topics = topics?;
        let mut listed = listed?;
        listed
            .found
            .retain(|it| !inspect::groups::is_of_sql_servers(it));

        // With Describe on the cluster, a broker lists groups whose offsets the caller may not see.
        let rights = listed
            .found
            .iter()
            .map(|group| Operation::Describe.on_group(group.group_id.as_str()));
        let rights: Vec<_> = rights.chain([Operation::Describe.on_cluster()]).collect();
        let mut allowed = access.caller.has(&rights).await?;
        let sees_sizes = allowed.pop() == Some(true);
        let groups = listed
            .found
            .into_iter()
            .zip(allowed)
            .filter(|(_, is_allowed)| *is_allowed);
        let mut groups: Vec<_> = groups.map(|(group, _)| group).collect();
        groups.cold_sort_by(|left, right| left.group_id.cmp(&right.group_id));

        let problem = |(broker, error): &(NodeId, client::Error)| {
            format!(
                "the groups of broker {broker} are missing: {}",
                terminal::with_causes(error)
            )
        };
        Ok(Self {
            topic_names: topics.iter().map(|topic| Arc::clone(&topic.name)).collect(),
            topics,
            groups,
            groups_problem: listed.failed.first().map(problem),
            sees_sizes,
        })
    }
}
