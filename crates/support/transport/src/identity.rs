//! Finds out whether a connection has reached the node that it was meant for.
//!
//! Nodes can come back with each other's addresses, as pods do, and their names follow later. So a
//! node that connects to another one names the cluster and the node in ApiVersions, and any other
//! node refuses it (KIP-1242). Apache Kafka before 4.4 does not check.
use crate::{Connection, Error};
use base::NodeId;
use protocol::{ApiKey, ApiVersionsRequest, DescribeClusterRequest, ErrorCode};
use wire::Text;

/// The first version of ApiVersions that names the recipient.
pub(crate) const NAMES_RECIPIENT: i16 = 5;
/// The endpoint types of DescribeCluster.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;
/// The first version of DescribeCluster that can list fenced brokers.
const LISTS_FENCED: i16 = 2;

/// A node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) cluster_id: Text,
    pub(crate) node_id: NodeId,
}

/// Returns the first request of a connection.
pub(crate) fn api_versions(recipient: Option<&Identity>) -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: Text::from("mainstem"),
        client_software_version: Text::from(env!("CARGO_PKG_VERSION")),
        cluster_id: recipient.map(|recipient| recipient.cluster_id.clone()),
        node_id: recipient.map_or(-1, |recipient| recipient.node_id.0),
    }
}

/// Names the node that has refused a connection for `expected`, as exactly as that node reveals it.
pub(crate) async fn name_of_other(connection: &Connection, expected: &Identity) -> String {
    identify(connection, expected)
        .await
        .ok()
        .flatten()
        .unwrap_or_else(|| "another node".to_owned())
}

/// No response says which node has sent it. But a node lists the members of its cluster, and
/// accepts only its own id.
async fn identify(connection: &Connection, expected: &Identity) -> Result<Option<String>, Error> {
    connection.negotiate_versions(None).await?;
    let version = connection.version_of::<DescribeClusterRequest>(i16::MAX)?;
    let is_broker = connection.has(ApiKey::Metadata);
    let request = DescribeClusterRequest {
        endpoint_type: if is_broker { BROKERS } else { CONTROLLERS },
        include_fenced_brokers: is_broker && version >= LISTS_FENCED,
        ..Default::default()
    };
    let cluster = connection.request_in(&request, version).await?;
    if cluster.error_code != ErrorCode::NONE.0 {
        return Ok(None);
    }
    if cluster.cluster_id != expected.cluster_id {
        return Ok(Some(format!("a node of cluster `{}`", cluster.cluster_id)));
    }

    let mut sent = Vec::new();
    for node in &cluster.brokers {
        let candidate = Identity {
            node_id: NodeId(node.broker_id),
            ..expected.clone()
        };
        sent.push((
            candidate.node_id,
            connection.send(&api_versions(Some(&candidate)), NAMES_RECIPIENT)?,
        ));
    }

    for (node_id, pending) in sent {
        if pending.response().await?.error_code == ErrorCode::NONE.0 {
            return Ok(Some(format!("node {node_id}")));
        }
    }
    Ok(None)
}
