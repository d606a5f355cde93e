//! Finds servers through their groups. Connect workers and registries name their addresses when they join.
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
    /// Empty during a rebalance. Whoever may join a group can name any address, so it must get no credentials.
    pub urls: Vec<String>,
}

impl ServerGroup {
    /// Returns the address in the metadata of a member.
    pub fn url_of(part: Part, metadata: &[u8]) -> Option<String> {
        if part != Part::Registry {
            let [_, _, high, low, rest @ ..] = metadata else {
                return None;
            };
            return String::from_utf8(
                rest.get(..usize::from(u16::from_be_bytes([*high, *low])))?
                    .to_vec(),
            )
            .ok();
        }

        let member: Value = serde_json::from_slice(metadata).ok()?;
        let host = member["host"].as_str()?;
        let port = member["port"].as_u64()?;
        let host = if host.contains(':') && !host.starts_with('[') {
            format!("[{host}]")
        } else {
            host.to_owned()
        };
        let url = format!(
            "{}://{host}:{port}",
            member["scheme"].as_str().unwrap_or("http")
        );
        Some(transport::http::Url::parse(&url).ok()?.to_string())
    }

    /// Whether a member has this `HOST:PORT`.
    pub(super) fn has_worker(&self, worker_id: &str) -> bool {
        self.urls
            .iter()
            .any(|url| url.split('/').nth(2) == Some(worker_id))
    }
}

pub(super) fn part_of(group: &GroupListing) -> Option<Part> {
    match group.protocol_type.as_str() {
        "connect" if group.group_id.ends_with(MIRROR_SUFFIX) => Some(Part::Mirrors),
        "connect" => Some(Part::Connectors),
        "sr" => Some(Part::Registry),
        _ => None,
    }
}

/// Returns the groups of Connect workers, mirrors and registries. Fails if a broker does not list its groups.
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
