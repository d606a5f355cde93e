//! Lets a Kafka cluster decide: logs in to it with the caller's credentials, and asks what the
//! caller may do.
//!
//! Kafka tells every user their own rights in the field `authorized_operations` (KIP-430), also for
//! topics and groups that do not exist. So super users, deny rules and authorizers of other vendors
//! count, and the server needs no right to read ACLs. A user without Describe on a resource is told
//! nothing, and so has no right on it here.
//!
//! The holder of a certificate cannot be logged in to the cluster, and is judged as [`Owners`] are.

use super::{
    Account, Authenticator, Credentials, Judgement, LoginError, LoginFuture, Operation, Operations,
    Owner, Owners, Resource,
    access_rules::PROBE_TOPIC,
    brokers::{Brokers, identify},
    directory::Entry,
    owner::Membership,
};
use protocol::{
    DescribeClusterRequest, DescribeGroupsRequest, ErrorCode, FindCoordinatorRequest,
    MetadataRequest, metadata::request::MetadataRequestTopic,
};
use security::acl::Identity;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::sync::OnceCell;
use transport::{
    Address, Chain, Connection, Error, Sasl, Tls, jwt,
    sasl::{self, Mechanism},
};
use wire::Text;

/// A coordinator can be loading, or its topic is just being created.
const ATTEMPTS: u32 = 8;
const BACKOFF: Duration = Duration::from_millis(200);
/// The longest name that every version of a request can carry.
const MAX_NAME_BYTES: usize = i16::MAX as usize;

/// The users and ACLs of a Kafka cluster.
#[derive(Debug)]
pub struct ClusterUsers {
    owners: Owners,
    /// The mechanism that is tried first. `None` if the listener has no SASL.
    preferred: Option<Mechanism>,
}

/// A user who is logged in to the cluster.
struct ClusterAccount {
    brokers: Brokers,
    identity: Identity,
    mechanism: Mechanism,
    owners: Owners,
    owner: OnceCell<Owner>,
}

struct CertificateAccount {
    owners: Owners,
    owner: Owner,
}

impl ClusterUsers {
    /// Takes the addresses of a listener with SASL, and the server's own way to connect to it. The
    /// credentials of `sasl` are used only to read the rules for owners.
    pub fn new(bootstrap: Vec<Address>, tls: Option<Tls>, sasl: &Sasl) -> Self {
        Self::of_listener(bootstrap, tls, Some(sasl))
    }

    /// Without SASL, only certificates are users.
    pub(crate) fn of_listener(
        bootstrap: Vec<Address>,
        tls: Option<Tls>,
        sasl: Option<&Sasl>,
    ) -> Self {
        Self {
            owners: Owners::new(bootstrap, tls, sasl.cloned()),
            preferred: sasl.map(Sasl::mechanism),
        }
    }

    async fn account(
        &self,
        brokers: Brokers,
        credentials: &Credentials,
        mechanism: Mechanism,
    ) -> Result<ClusterAccount, LoginError> {
        let user = |name: &str| Identity::new(format!("User:{name}"), &[]);
        let mut identity = match credentials {
            // With PLAIN, a directory can give the user groups, and spell the name in its own way.
            Credentials::Password { user: name, .. } if mechanism != Mechanism::Plain => {
                Some(user(name))
            }
            _ => {
                let told = async { identify(&brokers.any_broker().await?).await };
                told.await
                    .map_err(|error| login_error(&error))?
                    .map(|(identity, _)| identity)
            }
        };

        if let (None, Credentials::Password { user: name, .. }) = (&identity, credentials) {
            identity = Some(user(name));
        }

        // The broker has verified the token. A console need not have a login of its own, and then
        // cannot read the rules.
        if let (None, Credentials::BearerToken(token)) = (&identity, credentials)
            && let Ok(rules) = self.owners.rules().await
        {
            let claim = rules
                .snapshot()
                .and_then(|snapshot| snapshot.settings.subject_claim.as_deref());
            identity =
                claim.and_then(|claim| jwt::unverified_claims(token)?[claim].as_str().map(user));
        }

        let claimed = Some(credentials.audit_names().0).filter(|name| !name.is_empty());
        let identity = identity.unwrap_or_else(|| {
            Identity::new(claimed.unwrap_or_else(|| "Subject:".to_owned()), &[])
        });
        Ok(ClusterAccount {
            brokers,
            identity,
            mechanism,
            owners: self.owners.clone(),
            owner: OnceCell::new(),
        })
    }
}

impl Authenticator for ClusterUsers {
    fn log_in<'a>(&'a self, credentials: &'a Credentials) -> LoginFuture<'a, Arc<dyn Account>> {
        Box::pin(async move {
            if let Credentials::Certificate(identity) = credentials {
                let account = CertificateAccount {
                    owners: self.owners.clone(),
                    owner: Owner::new(identity.clone()),
                };
                return Ok(Arc::new(account) as Arc<dyn Account>);
            }

            for sasl in credentials.sasl_logins(Some(self.preferred.ok_or(LoginError::Refused)?)) {
                let mechanism = sasl.mechanism();
                match self
                    .owners
                    .bootstrap()
                    .log_in(Some(sasl))
                    .await
                    .map_err(|error| login_error(&error))
                {
                    Ok(brokers) => {
                        return Ok(
                            Arc::new(self.account(brokers, credentials, mechanism).await?)
                                as Arc<dyn Account>,
                        );
                    }
                    Err(LoginError::Refused) => {}
                    Err(error) => return Err(error),
                }
            }
            Err(LoginError::Refused)
        })
    }
}

impl Account for CertificateAccount {
    fn may_use_some_topic(&self, operation: Operation) -> LoginFuture<'_, bool> {
        Box::pin(may_use_some_topic(self, &self.owners, operation))
    }

    fn operations<'a>(&'a self, resources: &'a [Resource]) -> LoginFuture<'a, Vec<Operations>> {
        Box::pin(async move {
            let rules = self.owners.rules().await?;
            resources
                .iter()
                .map(|resource| {
                    rules
                        .operations(&self.owner, resource)
                        .map_err(LoginError::Unavailable)
                })
                .collect()
        })
    }

    fn owner(&self) -> LoginFuture<'_, Option<Owner>> {
        Box::pin(std::future::ready(Ok(Some(self.owner.clone()))))
    }
}

/// A console need not have a login of its own, and then cannot rule anything out.
async fn may_use_some_topic(
    account: &dyn Account,
    owners: &Owners,
    operation: Operation,
) -> Result<bool, LoginError> {
    let Ok(Some(owner)) = account.owner().await else {
        return Ok(true);
    };
    let judgement = owners.check(&owner, &[operation.on_any_topic()]).await;
    Ok(!matches!(judgement, Judgement::Denied(_)))
}

fn login_error(error: &Error) -> LoginError {
    use sasl::Error::{Exchange, Refused, UnsupportedMechanism};
    match error {
        Error::Sasl(Refused { .. } | Exchange { .. } | UnsupportedMechanism { .. }) => {
            LoginError::Refused
        }
        _ => LoginError::Unavailable(Chain(error).to_string()),
    }
}

impl Account for ClusterAccount {
    fn may_use_some_topic(&self, operation: Operation) -> LoginFuture<'_, bool> {
        Box::pin(may_use_some_topic(self, &self.owners, operation))
    }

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

            let operations = |resource| {
                found
                    .get(resource)
                    .copied()
                    .map_or(Operations::NONE, Operations::from_bits)
            };
            Ok(resources.iter().map(operations).collect())
        })
    }

    fn principal(&self) -> Option<&str> {
        Some(&self.identity.principal)
    }

    fn owner(&self) -> LoginFuture<'_, Option<Owner>> {
        Box::pin(async move {
            Ok(Some(
                self.owner
                    .get_or_try_init(|| self.describe_owner())
                    .await?
                    .clone(),
            ))
        })
    }
}

impl ClusterAccount {
    async fn describe_owner(&self) -> Result<Owner, LoginError> {
        let rules = self.owners.fresh_rules().await?;
        let mut owner = rules.owner(self.identity.clone());
        if rules.snapshot().is_some() && self.is_from_directory().await {
            owner.membership = Membership::Directory;
        }
        if rules.has_hidden_settings() {
            let granted = self
                .operations(&[Resource::Cluster, Resource::Topic(PROBE_TOPIC.to_owned())])
                .await?;
            rules.infer_settings(&mut owner, granted[0], granted[1]);
        }
        Ok(owner)
    }

    /// Only a directory gives groups to a password, which also shows during an outage.
    async fn is_from_directory(&self) -> bool {
        if self.mechanism != Mechanism::Plain {
            return false;
        }
        let entry = self.owners.ask_directory(&self.identity.principal).await;
        !self.identity.groups.is_empty() || matches!(entry, Some(Entry::Found(_)))
    }

    /// Returns the authorized operations of each resource that the user may describe.
    async fn describe(&self, resources: &[Resource]) -> Result<HashMap<Resource, i32>, Error> {
        let broker = self.brokers.any_broker().await?;
        let mut found = HashMap::new();
        let mut topics = Vec::new();
        let mut groups = Vec::new();
        for resource in resources
            .iter()
            .filter(|resource| resource.name().len() <= MAX_NAME_BYTES)
        {
            match resource {
                Resource::Cluster => {
                    found.insert(Resource::Cluster, describe_cluster(&broker).await?);
                }
                Resource::Topic(name) => topics.push(Text::copy_from(name)),
                Resource::Group(id) => groups.push(Text::copy_from(id)),
                Resource::AnyTopic => {
                    let all = describe_topics(&broker, None).await?;
                    found.insert(
                        Resource::AnyTopic,
                        all.into_iter().fold(0, |sum, (_, bits)| sum | bits.max(0)),
                    );
                }
                // No response of Kafka has its operations.
                Resource::TransactionalId(_) => {}
            }
        }

        if !topics.is_empty() {
            found.extend(describe_topics(&broker, Some(topics)).await?);
        }
        if !groups.is_empty() {
            for (coordinator, groups) in find_coordinators(&broker, groups).await? {
                found.extend(
                    describe_groups(&self.brokers.connection(&coordinator).await?, groups).await?,
                );
            }
        }
        Ok(found)
    }
}

async fn describe_cluster(broker: &Connection) -> Result<i32, Error> {
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let response = broker.request(&request).await?;
    let is_allowed = is_allowed(response.error_code, "DescribeCluster")?;
    Ok(if is_allowed {
        response.cluster_authorized_operations
    } else {
        0
    })
}

/// `None` stands for all topics.
async fn describe_topics(
    broker: &Connection,
    names: Option<Vec<Text>>,
) -> Result<Vec<(Resource, i32)>, Error> {
    let topic = |name| MetadataRequestTopic {
        name: Some(name),
        ..Default::default()
    };
    let request = MetadataRequest {
        topics: names.map(|names| names.into_iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let version = broker.version_in::<MetadataRequest>(&(8..=i16::MAX))?;
    let topics = broker
        .request_in(&request, version)
        .await?
        .topics
        .into_iter();
    let allowed =
        topics.filter(|topic| topic.error_code != ErrorCode::TOPIC_AUTHORIZATION_FAILED.0);
    Ok(allowed
        .filter_map(|topic| {
            Some((
                Resource::Topic(topic.name?.to_string()),
                topic.topic_authorized_operations,
            ))
        })
        .collect())
}

async fn find_coordinators(
    broker: &Connection,
    groups: Vec<Text>,
) -> Result<HashMap<Address, Vec<Text>>, Error> {
    let request = FindCoordinatorRequest {
        coordinator_keys: groups,
        ..Default::default()
    };
    let version = broker.version_in::<FindCoordinatorRequest>(&(4..=i16::MAX))?;
    let mut by_coordinator = HashMap::<_, Vec<_>>::new();

    for found in broker.request_in(&request, version).await?.coordinators {
        if is_allowed(found.error_code, "FindCoordinator")? {
            let address = Address {
                host: found.host.to_string(),
                port: found.port.try_into().unwrap_or(0),
            };
            by_coordinator.entry(address).or_default().push(found.key);
        }
    }
    Ok(by_coordinator)
}

async fn describe_groups(
    coordinator: &Connection,
    groups: Vec<Text>,
) -> Result<Vec<(Resource, i32)>, Error> {
    let request = DescribeGroupsRequest {
        groups,
        include_authorized_operations: true,
    };

    // From version 6 on, a group that does not exist is an error without operations (KIP-1043).
    let version = coordinator.version_in::<DescribeGroupsRequest>(&(3..=5))?;
    let mut found = Vec::new();
    for group in coordinator.request_in(&request, version).await?.groups {
        if is_allowed(group.error_code, "DescribeGroups")? {
            found.push((
                Resource::Group(group.group_id.to_string()),
                group.authorized_operations,
            ));
        }
    }
    Ok(found)
}

/// Tells a refusal from a failure, which must not be remembered as a missing right.
fn is_allowed(error_code: i16, api: &str) -> Result<bool, Error> {
    match ErrorCode(error_code) {
        ErrorCode::NONE => Ok(true),
        ErrorCode::GROUP_AUTHORIZATION_FAILED | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            Ok(false)
        }
        code => Err(Error::Refused {
            subject: api.to_owned(),
            code,
            message: None,
        }),
    }
}
