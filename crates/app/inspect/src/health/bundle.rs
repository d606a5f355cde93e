//! Collects what somebody needs to help from afar.
//!
//! A secret can be in any setting of a connector, in a statement, or in the text of an error. So
//! the bundle takes from the servers only fields that are known to be harmless. It has no records.
use super::{CheckError, Part, Platform, Problem, Report, Server, server::json_of};
use crate::{all_brokers, top::Sample};
use base::NodeId;
use client::{
    Admin, Cluster,
    admin::{ConfigSource, DescribeConfigsOptions, Resource},
};
use serde_json::{Map, Value, json};
use std::{pin::Pin, time::Duration};

const HIDDEN: &str = "[hidden]";
const SECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// The settings of connectors whose values are kept.
const CONNECTOR_SETTINGS: [&str; 14] = [
    "connector.class",
    "tasks.max",
    "topics",
    "topics.regex",
    "topic",
    "topic.prefix",
    "key.converter",
    "value.converter",
    "transforms",
    "mode",
    "insert.mode",
    "snapshot.mode",
    "errors.tolerance",
    "errors.deadletterqueue.topic.name",
];
/// The fields of queries whose values are kept.
const QUERY_FIELDS: [&str; 6] = [
    "id",
    "state",
    "statusCount",
    "sinkKafkaTopics",
    "recordErrors",
    "watermarkHeldBy",
];

type Section = Result<Value, CheckError>;

/// Returns the report with versions, settings, replicas, lags, statuses and metrics. A section that
/// cannot be fetched says so.
pub async fn bundle(platform: &Platform, report: &Report) -> Value {
    let findings = report.findings.iter().map(finding);
    let mut bundle = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "time": jiff::Timestamp::now().to_string(),
        "health": report.parts,
        "findings": findings.collect::<Value>(),
    });

    let versions = Box::pin(super::versions(platform)).await;
    bundle["versions"] = json!(versions);
    bundle["cluster"] = section(Box::pin(layout(&platform.cluster))).await;
    bundle["disks"] = section(Box::pin(disks(&platform.cluster))).await;
    bundle["settings"] = section(Box::pin(settings(&platform.cluster))).await;
    bundle["groups"] = section(Box::pin(groups(&platform.cluster))).await;
    for server in &platform.servers {
        bundle[server.part.name()][&server.name] =
            section(Box::pin(server_state(platform, server))).await;
    }

    // It comes last, because a broker without a controller holds this request and all later ones.
    bundle["quorum"] = section(Box::pin(quorum(&platform.cluster))).await;
    bundle
}

fn finding(problem: &Problem) -> Value {
    // The findings of the other parts quote errors, which can have records or secrets in them.
    let what = match problem.part {
        Part::Brokers | Part::Groups => problem.finding.what.clone(),
        _ => problem.cause(),
    };
    json!({
        "severity": problem.finding.severity,
        "subject": problem.finding.subject,
        "what": what,
    })
}

/// Waits for a section, or returns why it is missing, without the text of the error.
async fn section(fetch: Pin<Box<dyn Future<Output = Section> + Send + '_>>) -> Value {
    let reason = match tokio::time::timeout(SECTION_TIMEOUT, fetch).await {
        Ok(Ok(section)) => return section,
        Ok(Err(CheckError::Denied(_))) => "the request was denied",
        Ok(Err(CheckError::Failed(_))) => "the request has failed",
        Ok(Err(CheckError::Unreachable(_) | CheckError::UnusableAddress(_))) | Err(_) => {
            "there was no response"
        }
    };
    json!({ "missing": reason })
}

async fn layout(cluster: &Cluster) -> Section {
    let admin = Admin::new(cluster);
    let brokers = all_brokers(&admin).await?.brokers;
    let topics = cluster.all_topics().await?;
    let features = admin
        .describe_features(None)
        .await
        .ok()
        .map(|features| features.finalized);

    let ids = |nodes: &[NodeId]| Value::from_iter(nodes.iter().map(|node| node.0));
    let topics = topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            json!({
                "partition": partition.index,
                "leader": partition.leader.map(|id| id.0),
                "epoch": partition.leader_epoch,
                "replicas": ids(&partition.replicas),
                "isr": ids(&partition.isr),
            })
        });
        (topic.name.to_string(), Value::from_iter(partitions))
    });

    let brokers = brokers
        .iter()
        .map(|it| json!({ "id": it.id.0, "address": it.address.to_string(), "fenced": it.fenced }));
    Ok(json!({
        "id": cluster.metadata().cluster_id,
        "features": features,
        "brokers": Value::from_iter(brokers),
        "topics": Value::from_iter(topics),
    }))
}

async fn disks(cluster: &Cluster) -> Section {
    let brokers = Vec::from_iter(cluster.metadata().brokers.keys().copied());
    let mut disks = Vec::new();
    for (broker, dirs) in Admin::new(cluster)
        .describe_log_dirs(&brokers, Some(&[]))
        .await
    {
        match dirs {
            Err(error) => disks.push(json!({ "broker": broker.0, "missing": error.to_string() })),
            Ok(dirs) => disks.extend(dirs.iter().map(|dir| {
                json!({
                    "broker": broker.0,
                    "path": dir.path,
                    "total_bytes": dir.total.map(|bytes| bytes.0),
                    "free_bytes": dir.usable.map(|bytes| bytes.0),
                })
            })),
        }
    }
    Ok(disks.into())
}

async fn quorum(cluster: &Cluster) -> Section {
    let quorum = Admin::new(cluster).describe_quorum().await?;
    let voters = quorum
        .voters
        .iter()
        .map(|it| json!({ "id": it.id.0, "log_end_offset": it.log_end_offset }));

    Ok(json!({
        "leader": quorum.leader.map(|id| id.0),
        "epoch": quorum.leader_epoch,
        "voters": Value::from_iter(voters),
    }))
}

/// Returns the settings of brokers and topics that do not have their default.
async fn settings(cluster: &Cluster) -> Section {
    let mut resources = Vec::from_iter(
        cluster
            .all_topics()
            .await?
            .iter()
            .map(|it| Resource::Topic(it.name.to_string())),
    );
    resources.extend(
        cluster
            .metadata()
            .brokers
            .keys()
            .map(|id| Resource::Broker(id.to_string())),
    );

    let mut all = json!({});
    for (resource, entries) in Admin::new(cluster)
        .describe_configs(&resources, &DescribeConfigsOptions::default())
        .await
    {
        let own = match resource {
            Resource::Topic(name) => &mut all["topics"][name],
            Resource::Broker(id) => &mut all["brokers"][id],
            _ => continue,
        };
        *own = entries.as_ref().map_or_else(
            |error| json!({ "missing": error.to_string() }),
            |_| json!({}),
        );

        for entry in entries
            .into_iter()
            .flatten()
            .filter(|entry| entry.source != ConfigSource::Default)
        {
            let value = entry
                .value
                .as_deref()
                .filter(|value| !entry.sensitive && is_harmless(&entry.name, value));
            own[&entry.name] = value.unwrap_or(HIDDEN).into();
        }
    }
    Ok(all)
}

/// A URL can have a login or a signature, whatever its setting is called.
pub(super) fn is_harmless(key: &str, value: &str) -> bool {
    let has_login = value.contains("://") && value.contains(['@', '?']);
    !(has_login
        || terminal::is_secret(key)
        || ["access.key", "credential", "user.info", ".header"]
            .iter()
            .any(|it| key.contains(it)))
}

async fn groups(cluster: &Cluster) -> Section {
    let groups = Sample::fetch(cluster).await?.groups.into_iter();
    let groups = groups.map(|group| {
        json!({
            "id": group.name,
            "state": group.state.map(|state| state.word()),
            "lag": group.lag,
        })
    });
    Ok(groups.collect())
}

/// Returns the connectors or queries of a server, and its metrics if it has any.
async fn server_state(platform: &Platform, server: &Server) -> Section {
    let mut state = json!({});
    if platform.is_dormant(server).await? {
        return Ok(state);
    }

    match server.part {
        Part::Connectors => {
            let connectors = expanded_connectors(server).await?;
            for (name, expanded) in connectors.as_object().into_iter().flatten() {
                state["connectors"][name] = connector(expanded);
            }
        }
        Part::Queries => {
            let queries = server.queries().await?;
            state["queries"] = queries
                .iter()
                .map(|query| masked(query, &QUERY_FIELDS))
                .collect();
        }
        _ => {}
    }

    if let Ok(metrics) = server.get("/metrics").await
        && metrics.status.is_success()
    {
        let is_sample = |line: &&str| !line.starts_with('#');
        state["metrics"] = metrics.text().lines().filter(is_sample).collect();
    }
    Ok(state)
}

/// Lists the connectors with status and settings, without those of a Java worker that is down.
async fn expanded_connectors(server: &Server) -> Section {
    const PATH: &str = "/connectors?expand=status&expand=info";

    let mut response = server.get(PATH).await?;
    if response.status.is_server_error() {
        response = server.get(&format!("{PATH}&java=false")).await?;
    }
    json_of(&response)
}

pub(super) fn connector(expanded: &Value) -> Value {
    let status = |status| {
        masked(
            status,
            &["id", "state", "worker_id", "version", "health", "progress"],
        )
    };
    let tasks = expanded["status"]["tasks"].as_array();
    json!({
        "settings": masked(&expanded["info"]["config"], &CONNECTOR_SETTINGS),
        "status": status(&expanded["status"]["connector"]),
        "tasks": tasks.into_iter().flatten().map(status).collect::<Value>(),
    })
}

/// Returns all keys of an object, and the values of those in `kept`.
fn masked(object: &Value, kept: &[&str]) -> Value {
    let mut masked = Map::new();
    for (key, value) in object.as_object().into_iter().flatten() {
        masked.insert(
            key.clone(),
            if kept.contains(&key.as_str()) {
                value.clone()
            } else {
                HIDDEN.into()
            },
        );
    }
    masked.into()
}
