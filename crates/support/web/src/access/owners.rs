//! Judges the owners of connectors and queries while their work runs.
//!
//! A server keeps no password of an owner, and Kafka tells users only their own rights. So the
//! server reads the ACLs and the settings of the authorizer with its own login, and decides as a
//! broker does.

use super::{
    AccessRules, Judgement, LoginError, Owner, Right,
    access_rules::{BrokerSettings, Knowledge, Snapshot, UnreadableRules},
    brokers::{Bootstrap, Brokers, all_acls, identify},
    directory::{Answers, Entry},
    excerpt,
    owner::Membership,
};
use protocol::{
    DescribeAclsResponse, DescribeClusterRequest, DescribeClusterResponse, DescribeConfigsRequest,
    DescribeUserScramCredentialsRequest, ErrorCode,
    describe_configs::request::DescribeConfigsResource,
};
use security::acl::{
    Acl, Authorizer, GROUP_PREFIX, Identity, Operation, PatternType, Permission, ResourceType,
};
use std::{
    collections::HashSet,
    fmt,
    net::Ipv4Addr,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::{Mutex, OnceCell};
use transport::{Address, Chain, Connection, Error, Sasl, Tls};

/// What a broker that does not work out a user's rights sends in their place.
const UNKNOWN_OPERATIONS: i32 = i32::MIN;
/// A fetch uses two connections, and a broker closes each that renews its session with a password
/// that has just changed.
const MAX_RECONNECTS: usize = 2;
/// The type of a broker in DescribeConfigs.
const BROKER: i8 = 4;
/// How long a failure is remembered, so that callers do not wait for one timeout after another.
const FAILURE_LIFETIME: Duration = Duration::from_millis(500);

/// Reads the rules of a cluster, and remembers them for [`Self::INTERVAL`]. Clones share that.
#[derive(Clone)]
pub struct Owners(Arc<Shared>);

struct Shared {
    bootstrap: Arc<Bootstrap>,
    sasl: Option<Sasl>,
    brokers: OnceCell<Brokers>,
    /// It is locked during a fetch.
    latest: Mutex<Option<Fetch>>,
    directory: Answers,
}

struct Fetch {
    started: Instant,
    ended: Instant,
    result: Result<Arc<AccessRules>, LoginError>,
}

impl fmt::Debug for Owners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Owners").field(&self.0.bootstrap).finish()
    }
}

impl Owners {
    /// How often running work should be checked.
    pub const INTERVAL: Duration = Duration::from_secs(5);

    /// Takes the server's own way to connect. It connects when it is first asked.
    pub fn new(bootstrap: Vec<Address>, tls: Option<Tls>, sasl: Option<Sasl>) -> Self {
        let bootstrap = Bootstrap::new(bootstrap, tls);
        Self(Arc::new(Shared {
            bootstrap,
            sasl,
            brokers: OnceCell::new(),
            latest: Mutex::default(),
            directory: Answers::default(),
        }))
    }

    /// Checks that the owner has all these rights. Only the present rules deny, so a right that was
    /// just given counts.
    pub async fn check(&self, owner: &Owner, rights: &[Right]) -> Judgement {
        let owner = &Box::pin(self.present(owner)).await;
        let judge = |rules: Result<Arc<AccessRules>, LoginError>| {
            rules.map_or_else(
                |error| Judgement::Unavailable(error.to_string()),
                |rules| rules.check(owner, rights),
            )
        };
        match judge(self.rules().await) {
            Judgement::Denied(_) => judge(self.fresh_rules().await),
            other => other,
        }
    }

    /// Returns rules that are at most [`Self::INTERVAL`] old.
    pub async fn rules(&self) -> Result<Arc<AccessRules>, LoginError> {
        self.rules_within(Self::INTERVAL).await
    }

    /// Returns rules that were read after this call began.
    pub async fn fresh_rules(&self) -> Result<Arc<AccessRules>, LoginError> {
        self.rules_within(Duration::ZERO).await
    }

    /// Returns the owner to hand work over to: `User:bob`, `bob` or `Group:shop`. It has no groups
    /// of a token or a certificate.
    pub async fn named(&self, principal: &str) -> Result<Owner, LoginError> {
        let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
        if !matches!(kind, "User" | "Group") || matches!(name, "" | "*") || excerpt(name) != name {
            let shown = excerpt(principal);
            return Err(LoginError::Forbidden(format!(
                "`{shown}` cannot be an owner; expected `User:NAME` or `Group:NAME`"
            )));
        }

        let rules = self.fresh_rules().await?;
        self.listed(&rules, &format!("{kind}:{name}")).await
    }

    /// Returns a principal as its login would be, with the directory's spelling and groups.
    pub async fn listed(&self, rules: &AccessRules, principal: &str) -> Result<Owner, LoginError> {
        let owner = rules.owner(Identity::new(principal.to_owned(), &[]));
        if owner.is_scram_user
            || !principal.starts_with("User:")
            || principal == "User:*"
            || rules.snapshot().is_none()
        {
            return Ok(owner);
        }

        match self.ask_directory(principal).await {
            Some(Entry::Found(identity)) => Ok(Owner {
                membership: Membership::Directory,
                ..Owner::new(identity)
            }),
            Some(Entry::Missing | Entry::NotApplicable) => Ok(owner),
            None => Err(LoginError::Unavailable(format!(
                "the directory cannot be asked for {owner}"
            ))),
        }
    }

    /// Returns the owner of work with the groups that count now. An outage keeps the last ones.
    pub async fn present(&self, owner: &Owner) -> Owner {
        let Ok(rules) = self.rules().await else {
            return owner.clone();
        };
        if rules.has_directory_groups(owner) {
            self.ask_directory(owner.principal()).await;
        }
        self.last_known(&rules, owner)
    }

    /// Like [`Self::present`], without a request.
    pub fn last_known(&self, rules: &AccessRules, owner: &Owner) -> Owner {
        if !rules.has_directory_groups(owner) {
            return owner.clone();
        }
        owner.with_entry(self.0.directory.last(owner.principal()))
    }

    /// Like [`Self::present`], with the rules that judge a grant.
    pub async fn present_in_grant(&self, rules: &AccessRules, owner: &Owner) -> Owner {
        if !rules.has_directory_groups(owner) {
            return owner.clone();
        }
        owner.with_entry(self.ask_directory(owner.principal()).await)
    }

    /// Returns `None` if the directory has never answered for this principal.
    pub(super) async fn ask_directory(&self, principal: &str) -> Option<Entry> {
        Box::pin(self.0.directory.current(self.0.brokers.get()?, principal)).await
    }

    pub(super) fn bootstrap(&self) -> &Arc<Bootstrap> {
        &self.0.bootstrap
    }

    async fn rules_within(&self, max_age: Duration) -> Result<Arc<AccessRules>, LoginError> {
        let asked = Instant::now();
        let mut latest = self.0.latest.lock().await;
        let is_current = |fetch: &&Fetch| match fetch.result {
            Ok(_) => fetch.started + max_age >= asked,
            Err(_) => fetch.ended + FAILURE_LIFETIME >= asked,
        };
        if let Some(fetch) = latest.as_ref().filter(is_current) {
            return fetch.result.clone();
        }

        let started = Instant::now();
        let mut fetched = Box::pin(self.0.fetch()).await;
        for _ in 0..MAX_RECONNECTS {
            if let Err(Error::ConnectionLost { .. } | Error::Disconnected { .. }) = fetched {
                fetched = Box::pin(self.0.fetch()).await;
            }
        }

        let earlier = latest
            .as_ref()
            .and_then(|fetch| fetch.result.as_deref().ok());
        if let Ok(Knowledge::Unreadable(reason)) = &fetched
            && !matches!(earlier, Some(AccessRules(Knowledge::Unreadable(_))))
        {
            tracing::warn!("the rights of owners cannot be checked: {reason}");
        }

        let result = fetched.map(|knowledge| Arc::new(AccessRules(knowledge)));
        let result = result.map_err(|error| LoginError::Unavailable(Chain(&error).to_string()));
        latest
            .insert(Fetch {
                started,
                ended: Instant::now(),
                result,
            })
            .result
            .clone()
    }
}

impl Shared {
    async fn fetch(&self) -> Result<Knowledge, Error> {
        let brokers = self
            .brokers
            .get_or_try_init(|| self.bootstrap.log_in(self.sasl.clone()))
            .await?;
        let broker = brokers.any_broker().await?;
        let needed = [
            protocol::ApiKey::DescribeCluster,
            protocol::ApiKey::DescribeAcls,
        ];
        if !needed.into_iter().all(|api| broker.has(api)) {
            return Ok(Knowledge::Unreadable(UnreadableRules::MissingApi));
        }

        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..Default::default()
        };
        let cluster = broker.request(&request).await?;

        // A request without its right would be a denial in the audit log each time.
        let granted = super::Operations::from_bits(cluster.cluster_authorized_operations);
        let is_answered = cluster.error_code == ErrorCode::NONE.0
            && cluster.cluster_authorized_operations != UNKNOWN_OPERATIONS;
        if is_answered && !granted.contains(super::Operation::Describe) {
            return Ok(Knowledge::Unreadable(UnreadableRules::MissingRight));
        }

        let response = broker.request(&all_acls()).await?;
        match ErrorCode(response.error_code) {
            ErrorCode::NONE => {}
            ErrorCode::SECURITY_DISABLED => return Ok(Knowledge::NoAuthorizer),
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
                return Ok(Knowledge::Unreadable(UnreadableRules::MissingRight));
            }
            code => {
                return Err(Error::Refused {
                    subject: "DescribeAcls".to_owned(),
                    code,
                    message: None,
                });
            }
        }

        let settings = match granted.contains(super::Operation::DescribeConfigs) {
            true => settings(brokers, cluster).await?,
            false => BrokerSettings::default(),
        };
        let is_foreign = |class: &&String| {
            ![".StandardAuthorizer", ".AclAuthorizer"]
                .iter()
                .any(|it| class.ends_with(it))
        };
        if let Some(class) = settings.authorizer_class.as_ref().filter(is_foreign) {
            let reason = UnreadableRules::ForeignAuthorizer(class.clone());
            return Ok(Knowledge::Unreadable(reason));
        }

        let (address, has_groups) = match identify(&broker).await? {
            Some((_, address)) => (address, true),
            None => (
                self.bootstrap
                    .local_address()
                    .await
                    .unwrap_or(Ipv4Addr::UNSPECIFIED.into()),
                false,
            ),
        };

        let counts = |acl: &Acl| {
            has_groups || !(acl.principal.starts_with(GROUP_PREFIX) || acl.is_membership())
        };
        let restricted = acls(&response)
            .filter(|acl| acl.permission == Permission::Deny)
            .map(|acl| acl.principal)
            .collect();
        let (reading, read_denials): (Vec<Acl>, Vec<Acl>) = acls(&response)
            .filter(counts)
            .filter(is_about_reading)
            .partition(|acl| acl.permission == Permission::Allow);
        let acls = acls(&response).filter(counts).collect();
        let scram_users = scram_users(&broker).await?;
        Ok(Knowledge::Acls(Box::new(Snapshot {
            acls,
            reading,
            read_denials,
            restricted,
            settings,
            scram_users,
            address,
        })))
    }
}

fn is_about_reading(acl: &Acl) -> bool {
    acl.resource_type == ResourceType::Topic && acl.covers(Operation::Read)
}

/// Leaves out what only a newer broker knows.
fn acls(response: &DescribeAclsResponse) -> impl Iterator<Item = Acl> {
    response.resources.iter().flat_map(|resource| {
        resource.acls.iter().filter_map(move |acl| {
            Some(Acl {
                resource_type: ResourceType::from_wire(resource.resource_type)?,
                resource_name: resource.resource_name.to_string(),
                pattern_type: PatternType::from_wire(resource.pattern_type)?,
                principal: acl.principal.to_string(),
                host: acl.host.to_string(),
                operation: Operation::from_wire(acl.operation)?,
                permission: Permission::from_wire(acl.permission_type)?,
            })
        })
    })
}

async fn scram_users(broker: &Connection) -> Result<Option<HashSet<String>>, Error> {
    if !broker.has(protocol::ApiKey::DescribeUserScramCredentials) {
        return Ok(None);
    }
    let response = broker
        .request(&DescribeUserScramCredentialsRequest { users: None })
        .await?;
    let users = response
        .results
        .iter()
        .map(|result| format!("User:{}", result.user));
    Ok((response.error_code == ErrorCode::NONE.0).then(|| users.collect()))
}

/// Reads the settings of the first broker that can be reached.
async fn settings(
    brokers: &Brokers,
    cluster: DescribeClusterResponse,
) -> Result<BrokerSettings, Error> {
    let mut last = Error::Disconnected {
        address: "the cluster".into(),
    };
    for node in cluster.brokers {
        let address = Address {
            host: node.host.to_string(),
            port: node.port.try_into().unwrap_or(0),
        };
        match brokers.connection(&address).await {
            Ok(broker) => return settings_of(&broker, node.broker_id.to_string()).await,
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn settings_of(broker: &Connection, id: String) -> Result<BrokerSettings, Error> {
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: id.into(),
        configuration_keys: None,
    };
    let response = broker
        .request(&DescribeConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        })
        .await?;
    let configs = match response.results.first() {
        Some(result) if result.error_code == ErrorCode::NONE.0 => &result.configs,
        other => {
            let code = other.map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |result| {
                ErrorCode(result.error_code)
            });
            return Err(Error::Refused {
                subject: "DescribeConfigs".to_owned(),
                code,
                message: None,
            });
        }
    };

    // Apache Kafka lists a setting of its authorizer only if it is set, and then hides the value.
    let value = |key: &str| match configs.iter().find(|entry| *entry.name == *key) {
        Some(entry) if entry.is_sensitive => None,
        entry => Some(
            entry
                .and_then(|entry| entry.value.as_deref())
                .unwrap_or_default()
                .trim(),
        ),
    };

    // A listener can have a claim of its own, and the server does not know the name of its
    // listener.
    let mut claims = configs
        .iter()
        .filter(|entry| entry.name.ends_with("sasl.oauthbearer.sub.claim.name"));
    let claim = claims
        .next()
        .filter(|first| claims.all(|other| other.value == first.value));

    let has_other_groups = configs.iter().any(|entry| {
        let text = entry.value.as_deref().unwrap_or_default();
        (entry.name.ends_with("sasl.enabled.mechanisms") && text.contains("OAUTHBEARER"))
            || (entry.name.ends_with(".groups.attribute") && !text.is_empty())
    });
    let allows_everyone =
        value("allow.everyone.if.no.acl.found").map(|value| value.eq_ignore_ascii_case("true"));

    // The authorizer below is not told `allows_everyone`, which turns this entry off.
    let mut reserved = value("mainstem.acl.reserved.prefixes")
        .unwrap_or_default()
        .to_owned();
    if allows_everyone == Some(true) {
        reserved = reserved.replace(security::acl::PLATFORM_ENTRY, "");
    }

    Ok(BrokerSettings {
        has_other_groups,
        authorizer: value("super.users")
            .and_then(|users| Authorizer::new(users, false).ok())
            .map(|it| it.with_reserved_prefixes(&reserved)),
        allows_everyone,
        subject_claim: claim
            .and_then(|entry| entry.value.as_deref())
            .map(str::to_owned),
        authorizer_class: value("authorizer.class.name").map(str::to_owned),
    })
}
