//! Finds the schema registry of a cluster.
//!
//! The servers of a registry elect their leader in a group, and each names its address there. So a
//! command finds the registry of `mainstem dev` on any port, and never takes that of another
//! cluster, whose ids mean other schemas. That registry joins the group with its first schema.
//! Until then, a file in its data directory has the address. Connect and SQL of `mainstem dev` have
//! such a file too.
use crate::{
    cluster::Service,
    failure::{Exit, Failure},
};
use client::{Admin, Cluster, Config, admin::AclOperation};
use inspect::{
    health::{Part, ServerGroup},
    rights::Rights,
};
use protocol::{DescribeGroupsRequest, ListGroupsRequest};
use serde_json::Value;
use std::{fs, net::SocketAddr, path::Path, thread, time::Duration};
use tokio::{task::JoinSet, time};
use web::{Method, Url};

/// Where a registry tells the id of its cluster.
const REGISTRY_ID_PATH: &str = "/v1/metadata/id";
const REGISTRY_ID_POINTER: &str = "/scope/clusters/kafka-cluster";
/// The data folder of Mainstem's image.
pub(crate) const IMAGE_FOLDER: &str = "/var/lib/mainstem";
/// The id of SQL in containers with listeners. A Compose file may also run ksqlDB with its default
/// id. With the same id, both would run each other's queries.
pub(crate) const SQL_SERVICE_ID: &str = "mainstem_";
const GROUP: &str = "schema-registry";
pub(crate) const URL_FILE: &str = "registry.url";
/// How long to wait for brokers, and for the end of an election, during which the members have no
/// addresses.
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);

fn url_file(part: Part) -> &'static str {
    match part {
        Part::Connectors => "connect.url",
        Part::Queries => "sql.url",
        _ => URL_FILE,
    }
}

/// Leaves the address of a server of `mainstem dev` in its data directory. Without an address, it
/// erases that of an earlier run. The file stays, because the image knows its volumes by it.
pub(crate) fn announce(
    data_dir: &Path,
    part: Part,
    address: Option<SocketAddr>,
) -> Result<(), Failure> {
    let file = data_dir.join(url_file(part));
    let written = match address {
        Some(address) => fs::write(&file, format!("http://{address}")),
        None if file.exists() => fs::write(&file, ""),
        None => Ok(()),
    };
    written.map_err(|error| {
        Failure::new(
            Exit::Other,
            format!("cannot write {}: {error}", file.display()),
        )
    })
}

/// Whether [`announce`] has been given an address for this directory. The registry's file also marks
/// a new volume, so it counts only with a content.
pub(crate) fn has_announcements(data_dir: &Path) -> bool {
    let has_file = |part| data_dir.join(url_file(part)).exists();
    has_file(Part::Connectors)
        || has_file(Part::Queries)
        || fs::metadata(data_dir.join(URL_FILE)).is_ok_and(|file| file.len() > 0)
}

/// Returns the comma-separated URLs of the registry's servers. If the group has none and there is a
/// `candidate`, returns the announced address or else the candidate, if the server there says that
/// it belongs to this cluster.
///
/// It blocks, and has a thread and a connection of its own, so the caller may be in the middle of a
/// batch.
pub(crate) fn discover(config: Config, candidate: Option<&str>) -> Result<Option<String>, Failure> {
    let search = async || {
        let cluster = Cluster::connect(config).await?;
        if let Ok(Some(urls)) = time::timeout(TIMEOUT, members(&cluster)).await {
            return Ok(Some(urls));
        }
        let (Some(candidate), Some(id)) = (candidate, cluster.metadata().cluster_id.clone()) else {
            return Ok(None);
        };
        let announced = time::timeout(TIMEOUT, announced(&cluster, Part::Registry))
            .await
            .ok()
            .flatten();
        let candidate = announced.unwrap_or_else(|| candidate.to_owned());
        Ok(
            (cluster_id_of(&candidate, REGISTRY_ID_PATH, REGISTRY_ID_POINTER).await == Some(id))
                .then_some(candidate),
        )
    };

    let run = || {
        let runtime = crate::runtime::current_thread()?;
        let found = runtime.block_on(search());
        runtime.shutdown_background();
        found
    };
    let found = thread::scope(|scope| {
        thread::Builder::new()
            .spawn_scoped(scope, run)
            .ok()?
            .join()
            .ok()
    });
    found.ok_or_else(|| {
        Failure::new(
            Exit::Other,
            "cannot start a thread to look for the schema registry",
        )
    })?
}

/// Asks all brokers, because asking for the coordinator would make a cluster without groups create
/// its offsets topic.
pub(crate) async fn members(cluster: &Cluster) -> Option<String> {
    // A refused description is a denial in the audit trail, while a list only leaves the group out.
    // But a list can be long, so whoever has the rights of a broker does without it.
    let rights = Rights::on_cluster(&Admin::new(cluster)).await;
    let may_be_refused = rights.lack(AclOperation::ClusterAction);

    loop {
        let mut responses = JoinSet::new();
        for id in cluster.metadata().brokers.keys().copied() {
            let cluster = cluster.clone();
            responses.spawn(async move {
                let connection = cluster.node(id).await.ok()?;
                if may_be_refused {
                    let listed = connection
                        .request(&ListGroupsRequest::default())
                        .await
                        .ok()?;
                    listed.groups.iter().find(|it| it.group_id == GROUP)?;
                }

                let request = DescribeGroupsRequest {
                    groups: vec![GROUP.into()],
                    include_authorized_operations: false,
                };
                connection.request(&request).await.ok()?.groups.pop()
            });
        }

        let group = loop {
            match responses.join_next().await? {
                Ok(Some(group)) if group.protocol_type == "sr" && !group.members.is_empty() => {
                    break group;
                }
                _ => {}
            }
        };

        let urls: Vec<String> = group
            .members
            .iter()
            .filter_map(|member| ServerGroup::url_of(Part::Registry, &member.member_metadata))
            .collect();
        if !urls.is_empty() {
            return Some(urls.join(","));
        }
        time::sleep(PAUSE).await;
    }
}

/// Returns what [`announce`] has left, if the cluster is one broker on this machine.
pub(crate) async fn announced(cluster: &Cluster, part: Part) -> Option<String> {
    let metadata = cluster.metadata();
    let [broker] = metadata.brokers.values().collect::<Vec<_>>()[..] else {
        return None;
    };
    // Only the platform that chooses its own listeners is known to have its parts on the usual
    // ports. With listeners from variables, it may have other names for this machine.
    let host = broker.address.host.as_str();
    let has_own_listeners = host == "127.0.0.1";
    if !has_own_listeners && host != "localhost" && host != host::machine::name() {
        return None;
    }

    let admin = Admin::new(cluster);
    if Rights::on_cluster(&admin)
        .await
        .lack(AclOperation::Describe)
    {
        return None;
    }
    let directories = admin
        .describe_log_dirs(&[broker.id], Some(&[]))
        .await
        .only()
        .ok()?;
    let folder = Path::new(&directories.first()?.path);
    match fs::read_to_string(folder.join(url_file(part))) {
        Err(_) if has_own_listeners && folder == Path::new(IMAGE_FOLDER) => {
            Box::pin(published(cluster, part)).await
        }
        url => url.ok().filter(|url| !url.is_empty()),
    }
}

/// Returns the usual address of SQL if the cluster has the platform's SQL service, and the server
/// there belongs to it. Unlike the other parts, it has no group that names its servers.
pub(crate) async fn sql_of_platform(cluster: &Cluster) -> Option<String> {
    let prefix = format!("_confluent-ksql-{SQL_SERVICE_ID}");
    let topics = cluster.all_topics().await.ok()?;
    topics
        .iter()
        .find(|topic| topic.name.starts_with(&prefix))?;
    Box::pin(published(cluster, Part::Queries)).await
}

/// Returns the usual address of a part if the server there belongs to this cluster. The files of a
/// container cannot be read from outside, but its ports are often published unchanged.
async fn published(cluster: &Cluster, part: Part) -> Option<String> {
    let (port, path, pointer) = match Service::of(part) {
        Some(service) => (service.default_port, service.id_path, service.id_pointer),
        None => (
            node::registry::DEFAULT_PORT,
            REGISTRY_ID_PATH,
            REGISTRY_ID_POINTER,
        ),
    };

    // A request would start a SQL server that nobody has used yet.
    if part == Part::Queries {
        let topics = cluster.all_topics().await.ok()?;
        topics
            .iter()
            .find(|topic| topic.name.starts_with("_confluent-ksql-"))?;
    }

    let url = format!("http://127.0.0.1:{port}");
    let id = cluster_id_of(&url, path, pointer).await?;
    (cluster.metadata().cluster_id == Some(id)).then_some(url)
}

async fn cluster_id_of(url: &str, path: &str, pointer: &str) -> Option<String> {
    let mut client = web::Client::new();
    client.timeout = Some(TIMEOUT);
    let response = client
        .request(Method::GET, &Url::parse(url).ok()?, path)
        .send()
        .await
        .ok()?;
    let metadata: Value = serde_json::from_slice(&response.body).ok()?;
    metadata.pointer(pointer)?.as_str().map(str::to_owned)
}
