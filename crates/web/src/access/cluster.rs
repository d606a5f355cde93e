//! Lets a Kafka cluster decide: logs in to it with the caller's credentials, and asks what the caller may do.
//!
//! Kafka tells every user their own rights in the field `authorized_operations` (KIP-430), also for topics and groups that do
//! not exist. So super users, deny rules and authorizers of other vendors count, and the server needs no right to read ACLs.
//! A user without Describe on a resource is told nothing, and so has no right on it here.

use super::{Account, Authenticator, Credentials, LoginError, LoginFuture, Operations, Resource};
use parking_lot::Mutex;
use protocol::{
    DescribeClusterRequest, DescribeGroupsRequest, ErrorCode, FindCoordinatorRequest, MetadataRequest,
    metadata::request::MetadataRequestTopic,
};
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};
use transport::{
    Address, Chain, Connection, Dialer, Error, Sasl, Tls,
    sasl::{self, Mechanism},
};
use wire::Text;

/// Maximum time to connect to a broker, and for each of its responses.
const TIMEOUT: Duration = Duration::from_secs(5);
/// It is a little longer than rights are remembered, so that the connection of a busy user stays open.
const MAX_IDLE: Duration = Duration::from_secs(15);
/// A coordinator can be loading, or its topic is just being created.
const ATTEMPTS: u32 = 8;
const BACKOFF: Duration = Duration::from_millis(200);
/// The longest name that every version of a request can carry.
const MAX_NAME_BYTES: usize = i16::MAX as usize;

/// The users and ACLs of a Kafka cluster.
#[derive(Debug)]
pub struct ClusterUsers {
    brokers: Arc<Bootstrap>,
    tls: Option<Tls>,
    /// The mechanism that is tried first.
    preferred: Mechanism,
}

#[derive(Debug)]
struct Bootstrap {
    addresses: Vec<Address>,
    /// The index of the address that was tried last. The next call begins there.
    current: AtomicUsize,
}

/// The connections of one user.
struct ClusterAccount {
    brokers: Arc<Bootstrap>,
    dialer: Dialer,
    connections: Mutex<HashMap<Address, Connection>>,
}

impl ClusterUsers {
    /// Takes the addresses of a listener with SASL, and the server's own way to connect to it. Only the mechanism of `sasl` is
    /// used, never its credentials.
    pub fn new(bootstrap: Vec<Address>, tls: Option<Tls>, sasl: &Sasl) -> Self {
        let brokers = Arc::new(Bootstrap { addresses: bootstrap, current: AtomicUsize::new(0) });
        Self { brokers, tls, preferred: sasl.mechanism() }
    }

    async fn try_log_in(&self, sasl: Sasl) -> Result<ClusterAccount, Error> {
        let config = transport::Config {
            client_id: "mainstem-http-login".to_owned(),
            connect_timeout: TIMEOUT,
            request_timeout: TIMEOUT,
            max_idle: Some(MAX_IDLE),
            tls: self.tls.clone(),
            sasl: Some(sasl),
            ..transport::Config::default()
        };
        // It reads and decrypts key stores.
        let dialer = tokio::task::spawn_blocking(|| Dialer::new(config)).await;
        let dialer = dialer.map_err(|_| Error::Disconnected { address: "the runtime".into() })??;
        let account = ClusterAccount { brokers: self.brokers.clone(), dialer, connections: Mutex::default() };
        account.any_broker().await?;
        Ok(account)
    }
}

impl Authenticator for ClusterUsers {
    fn log_in<'a>(&'a self, credentials: &'a Credentials) -> LoginFuture<'a, Arc<dyn Account>> {
        Box::pin(async move {
            for sasl in credentials.sasl_logins(Some(self.preferred)) {
                match self.try_log_in(sasl).await.map_err(|error| login_error(&error)) {
                    Ok(account) => return Ok(Arc::new(account) as Arc<dyn Account>),
                    Err(LoginError::Refused) => {}
                    Err(error) => return Err(error),
                }
            }
            Err(LoginError::Refused)
        })
    }
}

fn login_error(error: &Error) -> LoginError {
    use sasl::Error::{Exchange, Refused, UnsupportedMechanism};
    match error {
        Error::Sasl(Refused { .. } | Exchange { .. } | UnsupportedMechanism { .. }) => LoginError::Refused,
        _ => LoginError::Unavailable(Chain(error).to_string()),
    }
}

impl Account for ClusterAccount {
    fn operations<'a>(&'a self, resources: &'a [Resource]) -> LoginFuture<'a, Vec<Operations>> {
        Box::pin(async move {
            let mut attempt = 1;
            let found = loop {
                match self.describe(resources).await {
                    Err(error) if error.is_retriable() && attempt < ATTEMPTS => {
                        tokio::time::sleep(BACKOFF * attempt).await;
                        attempt += 1;
                    }
                    result => break result.map_err(|error| login_error(&error))?,
                }
            };
            let operations =
                |resource| found.get(resource).copied().map_or(Operations::NONE, Operations::from_bits);
            Ok(resources.iter().map(operations).collect())
        })
    }
}

impl ClusterAccount {
    /// Returns the authorized operations of each resource that the user may describe.
    async fn describe(&self, resources: &[Resource]) -> Result<HashMap<Resource, i32>, Error> {
        let (broker, mut found) = (self.any_broker().await?, HashMap::new());
        let (mut topics, mut groups) = (Vec::new(), Vec::new());
        for resource in resources.iter().filter(|resource| resource.name().len() <= MAX_NAME_BYTES) {
            match resource {
                Resource::Cluster => drop(found.insert(Resource::Cluster, describe_cluster(&broker).await?)),
                Resource::Topic(name) => topics.push(Text::copy_from(name)),
                Resource::Group(id) => groups.push(Text::copy_from(id)),
            }
        }
        if !topics.is_empty() {
            found.extend(describe_topics(&broker, topics).await?);
        }
        if !groups.is_empty() {
            for (coordinator, groups) in find_coordinators(&broker, groups).await? {
                found.extend(describe_groups(&self.connection(&coordinator).await?, groups).await?);
            }
        }
        Ok(found)
    }

    async fn any_broker(&self) -> Result<Connection, Error> {
        let Bootstrap { addresses, current } = &*self.brokers;
        let (first, mut last) =
            (current.load(Relaxed), Error::Disconnected { address: "the cluster".into() });
        for index in (0..addresses.len()).map(|step| (first + step) % addresses.len()) {
            current.store(index, Relaxed);
            match self.connection(&addresses[index]).await {
                Err(error) if error.is_connection() => last = error,
                result => return result,
            }
        }
        Err(last)
    }

    async fn connection(&self, address: &Address) -> Result<Connection, Error> {
        if let Some(open) = self.connections.lock().get(address).filter(|connection| connection.is_open()) {
            return Ok(open.clone());
        }
        let connection = self.dialer.open(address).await?;
        self.connections.lock().insert(address.clone(), connection.clone());
        Ok(connection)
    }
}

async fn describe_cluster(broker: &Connection) -> Result<i32, Error> {
    let request =
        DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
    let response = broker.request(&request).await?;
    let is_allowed = is_allowed(response.error_code, "DescribeCluster")?;
    Ok(if is_allowed { response.cluster_authorized_operations } else { 0 })
}

async fn describe_topics(broker: &Connection, names: Vec<Text>) -> Result<Vec<(Resource, i32)>, Error> {
    let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(names.into_iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let version = broker.version_in::<MetadataRequest>(&(8..=i16::MAX))?;
    let topics = broker.request_in(&request, version).await?.topics.into_iter();
    let allowed = topics.filter(|topic| topic.error_code != ErrorCode::TOPIC_AUTHORIZATION_FAILED.0);
    Ok(allowed
        .filter_map(|topic| {
            Some((Resource::Topic(topic.name?.to_string()), topic.topic_authorized_operations))
        })
        .collect())
}

async fn find_coordinators(
    broker: &Connection,
    groups: Vec<Text>,
) -> Result<HashMap<Address, Vec<Text>>, Error> {
    let request = FindCoordinatorRequest { coordinator_keys: groups, ..Default::default() };
    let version = broker.version_in::<FindCoordinatorRequest>(&(4..=i16::MAX))?;
    let mut by_coordinator = HashMap::<_, Vec<_>>::new();
    for found in broker.request_in(&request, version).await?.coordinators {
        if is_allowed(found.error_code, "FindCoordinator")? {
            let address = Address { host: found.host.to_string(), port: found.port.try_into().unwrap_or(0) };
            by_coordinator.entry(address).or_default().push(found.key);
        }
    }
    Ok(by_coordinator)
}

async fn describe_groups(coordinator: &Connection, groups: Vec<Text>) -> Result<Vec<(Resource, i32)>, Error> {
    let request = DescribeGroupsRequest { groups, include_authorized_operations: true };
    // From version 6 on, a group that does not exist is an error without operations (KIP-1043).
    let version = coordinator.version_in::<DescribeGroupsRequest>(&(3..=5))?;
    let mut found = Vec::new();
    for group in coordinator.request_in(&request, version).await?.groups {
        if is_allowed(group.error_code, "DescribeGroups")? {
            found.push((Resource::Group(group.group_id.to_string()), group.authorized_operations));
        }
    }
    Ok(found)
}

/// Tells a refusal from a failure, which must not be remembered as a missing right.
fn is_allowed(error_code: i16, api: &str) -> Result<bool, Error> {
    match ErrorCode(error_code) {
        ErrorCode::NONE => Ok(true),
        ErrorCode::GROUP_AUTHORIZATION_FAILED | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Ok(false),
        code => Err(Error::Refused { subject: api.to_owned(), code, message: None }),
    }
}
