//! Asks each broker and server for its version of Mainstem.
//!
//! A node that does not tell is still listed, so that a half-done upgrade never looks complete.
//! Controllers have a listener of their own, so they are asked through a client for that listener.
use super::{CheckError, Part, Platform, Server, server::json_of};
use crate::all_brokers;
use crate::rights::Rights;
use base::NodeId;
use client::{
    Admin, Cluster,
    admin::{AclOperation, DescribeConfigsOptions, Resource},
};
use protocol::problems::BROKER_VERSION;
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout_at},
};

const TIMEOUT: Duration = Duration::from_secs(4);

/// The version of each node, by the name that findings use for it. It is `None` for other software,
/// for a broker or SQL server of Mainstem 0.1, and if the request fails.
pub type Versions = BTreeMap<String, Option<String>>;

type NodeVersion = Result<(String, Option<String>), CheckError>;

/// Asks all nodes at once, and waits a few seconds at most.
pub async fn versions(platform: &Platform) -> Versions {
    let deadline = Instant::now() + TIMEOUT;
    let mut requests = JoinSet::new();
    let mut versions = Versions::new();
    for server in &platform.servers {
        let is_dormant = timeout_at(deadline, Box::pin(platform.is_dormant(server))).await;
        if matches!(is_dormant, Ok(Ok(false))) {
            versions.insert(server.subject(), None);
            requests.spawn(Box::pin(of_server(server.clone())));
        }
    }

    let admin = Admin::new(&platform.cluster);
    if let Ok(Ok(cluster)) = timeout_at(deadline, Box::pin(all_brokers(&admin))).await {
        for broker in &cluster.brokers {
            versions.insert(node_name(&platform.cluster, broker.id), None);
            if !broker.fenced {
                requests.spawn(Box::pin(of_broker(platform.cluster.clone(), broker.id)));
            }
        }
    } else {
        for broker in platform.cluster.metadata().brokers.keys() {
            versions.insert(node_name(&platform.cluster, *broker), None);
        }
    }

    while let Ok(Some(response)) = timeout_at(deadline, requests.join_next()).await {
        if let Ok(Ok((node, version))) = response {
            versions.insert(node, version);
        }
    }
    versions
}

async fn of_broker(cluster: Cluster, broker: NodeId) -> NodeVersion {
    // The admin client would keep trying a broker that refuses connections.
    cluster.node(broker).await?;

    let admin = Admin::new(&cluster);
    if !cluster.config().controllers {
        let rights = Box::pin(Rights::on_cluster(&admin)).await;
        rights.check_on_cluster(AclOperation::DescribeConfigs)?;
    }

    let options = DescribeConfigsOptions {
        names: Some(vec![BROKER_VERSION.to_owned()]),
        ..DescribeConfigsOptions::default()
    };
    let entries = admin
        .describe_configs(&[Resource::Broker(broker.0.to_string())], &options)
        .await
        .only()?;

    let version = entries
        .into_iter()
        .find(|entry| entry.name == BROKER_VERSION)
        .and_then(|entry| entry.value);
    Ok((node_name(&cluster, broker), version))
}

fn node_name(cluster: &Cluster, node: NodeId) -> String {
    if cluster.config().controllers {
        format!("controller {}", node.0)
    } else {
        format!("broker {}", node.0)
    }
}

async fn of_server(server: Server) -> NodeVersion {
    let path = match server.part {
        Part::Connectors => "/",
        Part::Queries => "/info",
        _ => "/v1/metadata/version",
    };
    let response = json_of(&server.get(path).await?)?;
    let version = version_in(server.part, &response).map(str::to_owned);
    Ok((server.subject(), version))
}

/// Connect and SQL use `version` for the API that they serve, so ours is in another field.
fn version_in(part: Part, response: &Value) -> Option<&str> {
    match part {
        // Apache Kafka's worker has a hash here.
        Part::Connectors => response["commit"].as_str().filter(|it| it.contains('.')),
        Part::Queries => response["KsqlServerInfo"]["mainstemVersion"].as_str(),
        _ if response["commitId"] == "mainstem" => response["version"].as_str(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn versions_of_other_software_are_not_taken_for_ours() {
        let worker = json!({ "version": "4.4.0", "commit": "0a1b2c3d" });
        let ksqldb = json!({ "KsqlServerInfo": { "version": "7.9.0" } });
        let registry = json!({ "version": "7.9.0", "commitId": "0a1b2c3d" });

        assert_eq!(version_in(Part::Connectors, &worker), None);
        assert_eq!(version_in(Part::Queries, &ksqldb), None);
        assert_eq!(version_in(Part::Registry, &registry), None);
    }
}
