//! Finds servers through their groups. Connect workers and registries name their addresses when
//! they join.
use super::Part;
use client::{
    Admin, Cluster, Error,
    admin::{GroupFilter, GroupListing},
};
use protocol::DescribeGroupsRequest;
use serde_json::Value;

/// The default group of a mirror is the alias of its source, and this.
pub(super) const MIRROR_SUFFIX: &str = "-mm2";

/// A group of servers that has members.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ServerGroup {
    /// The id of the group.
    pub id: String,
    /// What its members are.
    pub part: Part,
    /// Empty during a rebalance. Whoever may join a group can name any address, so it must get no
    /// credentials.
    pub urls: Vec<String>,
}

impl ServerGroup {
    /// Returns the address in the metadata of a member.
    pub fn url_of(part: Part, metadata: &[u8]) -> Option<String> {
        match part {
            Part::Registry => registry_url(metadata),
            _ => worker_url(metadata),
        }
    }

    /// Whether a member has this `HOST:PORT`.
    pub(super) fn has_worker(&self, worker_id: &str) -> bool {
        self.urls
            .iter()
            .any(|url| authority(url) == Some(worker_id))
    }
}

/// Returns the `HOST:PORT` of `SCHEME://HOST:PORT/PATH`, which is the id of a worker.
pub(super) fn authority(url: &str) -> Option<&str> {
    url.split('/').nth(2)
}

/// Reads the start of a worker's metadata: a version, and the URL as a string with its length.
fn worker_url(metadata: &[u8]) -> Option<String> {
    let (_version, rest) = metadata.split_first_chunk::<2>()?;
    let (length, rest) = rest.split_first_chunk::<2>()?;
    let url = rest.get(..usize::from(u16::from_be_bytes(*length)))?;
    String::from_utf8(url.to_vec()).ok()
}

/// Reads the metadata of a registry, which is JSON.
fn registry_url(metadata: &[u8]) -> Option<String> {
    let member: Value = serde_json::from_slice(metadata).ok()?;
    let scheme = member["scheme"].as_str().unwrap_or("http");
    let host = member["host"].as_str()?;
    let port = member["port"].as_u64()?;

    let is_bare_ipv6 = host.contains(':') && !host.starts_with('[');
    let url = if is_bare_ipv6 {
        format!("{scheme}://[{host}]:{port}")
    } else {
        format!("{scheme}://{host}:{port}")
    };
    Some(transport::http::Url::parse(&url).ok()?.to_string())
}

/// Returns which servers a group consists of, or `None` for a group of consumers.
pub(super) fn part_of(group: &GroupListing) -> Option<Part> {
    match group.protocol_type.as_str() {
        "connect" if group.group_id.ends_with(MIRROR_SUFFIX) => Some(Part::Mirrors),
        "connect" => Some(Part::Connectors),
        "sr" => Some(Part::Registry),
        _ => None,
    }
}

/// Returns the groups of Connect workers, mirrors and registries. Fails if a broker does not list
/// its groups.
pub async fn server_groups(cluster: &Cluster) -> Result<Vec<ServerGroup>, Error> {
    let admin = Admin::new(cluster);
    let listed = admin.list_groups(&GroupFilter::default()).await?;
    if let Some((_, error)) = listed.failed.into_iter().next() {
        return Err(error);
    }

    let mut groups = Vec::new();
    for group in listed.found {
        let Some(part) = part_of(&group) else {
            continue;
        };
        let coordinator = Box::pin(admin.describe_group(&group.group_id))
            .await?
            .coordinator;

        // The admin client does not return the metadata of members.
        let request = DescribeGroupsRequest {
            groups: vec![group.group_id.clone().into()],
            include_authorized_operations: false,
        };
        let described = cluster
            .node(coordinator)
            .await?
            .request(&request)
            .await?
            .groups
            .pop();

        if let Some(described) = described.filter(|described| !described.members.is_empty()) {
            let urls = described
                .members
                .iter()
                .filter_map(|member| ServerGroup::url_of(part, &member.member_metadata));
            groups.push(ServerGroup {
                id: group.group_id,
                part,
                urls: urls.collect(),
            });
        }
    }
    Ok(groups)
}
