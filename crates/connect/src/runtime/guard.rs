//! Keeps a connector within the rights of its owner.
//!
//! Tasks use the worker's login. A [`Guard`] judges each topic, group and resource as the owner's
//! before its first use, remembers it, and judges all of them again every few seconds. A connector
//! without an owner has a guard that allows all but writing the audit topic, and the files that an
//! [`OpenWorker`] keeps from it.

use super::{denial::denial, open_worker::OpenWorker, paths::is_below};
use crate::{
    Error, Result,
    config_def::{Config, Settings},
    settings::teams::{self, OWNER, TEAM_MARK, Teams},
};
use client::{Admin, ErrorCode};
use connect_api::resources::{self, Resource};
use std::{
    collections::BTreeSet,
    future::pending,
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};
use table::manifest::{TOPIC_SUFFIX, TableGrant};
use web::{AccessRules, Grant, Judgement, Operation, Owner, Owners, Right};

/// Wraps the denial of a record's topic. Its name can come from a field, so a status must not show
/// it to everybody.
pub(crate) fn of_record(denial: Error) -> Error {
    Error::new("cannot write to the topic of a record")
        .because(denial)
        .unrelated_to_record()
}

/// Returns the owner in a stored configuration.
pub(crate) fn owner_of(settings: &Settings) -> Option<Owner> {
    Owner::parse(settings.get(OWNER)?)
}

/// What the guards of a worker share.
pub(crate) struct Authorizer {
    pub(crate) owners: Owners,
    teams: Teams,
    open_worker: Option<Arc<OpenWorker>>,
    /// The topics of the manifests whose grants count.
    trusted_manifests: Vec<String>,
    /// The ACLs that were read last. They stay in force during an outage.
    rules: Mutex<Option<Arc<AccessRules>>>,
}

impl std::fmt::Debug for Authorizer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authorizer").finish_non_exhaustive()
    }
}

impl Authorizer {
    pub(crate) fn new(
        worker: &Config,
        security: &web::Security,
        client: client::Config,
    ) -> Arc<Self> {
        Arc::new(Self {
            owners: Owners::new(client.bootstrap, client.tls, client.sasl),
            teams: Teams::new(worker.settings()),
            open_worker: OpenWorker::new(worker, security).map(Arc::new),
            trusted_manifests: worker
                .list("mainstem.sql.trusted.services")
                .iter()
                .map(|id| format!("_confluent-ksql-{id}query_{TOPIC_SUFFIX}"))
                .collect(),
            rules: Mutex::default(),
        })
    }

    /// Reads the ACLs, unless that was just done.
    pub(crate) async fn refresh(&self) -> Result<()> {
        let rules = Box::pin(self.owners.rules()).await;
        let rules = rules.map_err(|error| {
            Error::retriable("cannot read the rights of the owner").because(error)
        })?;
        *lock(&self.rules) = Some(rules);
        Ok(())
    }

    /// Returns the principal of an owner, and those of its groups.
    pub(crate) fn principals(&self, owner: &Owner) -> Vec<String> {
        let groups = lock(&self.rules)
            .as_ref()
            .map(|rules| rules.groups_of(&self.owners.last_known(rules, owner)))
            .unwrap_or_default();
        groups
            .into_iter()
            .chain([owner.principal().to_owned()])
            .collect()
    }

    pub(crate) fn check(&self, owner: &Owner, rights: &[Right]) -> Judgement {
        let rules = lock(&self.rules).clone();
        let unread = || Judgement::Unavailable("the ACLs were not read yet".to_owned());
        rules.map_or_else(unread, |rules| {
            rules.check(&self.owners.last_known(&rules, owner), rights)
        })
    }

    /// Returns a new guard for the connector with this configuration.
    pub(crate) fn guard(self: &Arc<Self>, settings: &Settings) -> Result<Guard> {
        let open_worker = self.open_worker.clone();
        if !settings.contains_key(OWNER) {
            return Ok(Guard {
                ownership: None,
                open_worker,
            });
        }

        let owner = owner_of(settings)
            .ok_or_else(|| denial("the stored owner is damaged; hand the connector over"))?;
        let ownership = Ownership {
            authorizer: self.clone(),
            owner,
            is_team: settings.contains_key(TEAM_MARK),
            usage: Mutex::default(),
            is_revoked: AtomicBool::new(false),
        };
        Ok(Guard {
            ownership: Some(Arc::new(ownership)),
            open_worker,
        })
    }
}

/// The judge of one run of a connector or a task. Clones share what it has allowed.
#[derive(Clone, Default)]
pub(crate) struct Guard {
    ownership: Option<Arc<Ownership>>,
    open_worker: Option<Arc<OpenWorker>>,
}

struct Ownership {
    authorizer: Arc<Authorizer>,
    owner: Owner,
    is_team: bool,
    usage: Mutex<Usage>,
    is_revoked: AtomicBool,
}

/// What was allowed so far.
#[derive(Clone, Default)]
struct Usage {
    rights: BTreeSet<Right>,
    resources: Vec<Resource>,
}

impl Guard {
    pub(crate) fn has_owner(&self) -> bool {
        self.ownership.is_some()
    }

    /// Whether the connector may be refused a file or another resource.
    pub(crate) fn limits_resources(&self) -> bool {
        self.has_owner() || self.open_worker.is_some()
    }

    /// Reads the ACLs and the owner's groups, unless that was just done.
    pub(crate) async fn refresh(&self) -> Result<()> {
        let Some(ownership) = &self.ownership else {
            return Ok(());
        };
        ownership.authorizer.refresh().await?;
        Box::pin(ownership.authorizer.owners.present(&ownership.owner)).await;
        Ok(())
    }

    /// Whoever writes a manifest can name any owner in a grant, so the operator lists those topics.
    pub(crate) fn trusts_grants_in(&self, manifest_topic: &str) -> bool {
        let mut trusted = self
            .ownership
            .iter()
            .flat_map(|it| &it.authorizer.trusted_manifests);
        trusted.any(|it| it == manifest_topic)
    }

    /// Returns since when a grant lets the owner read the table that has this topic, if one does.
    /// That is 0 for a grant without a time.
    pub(crate) async fn granted_since_ms(&self, topic: &str, stored: &TableGrant) -> Option<i64> {
        let ownership = self.ownership.as_ref()?;
        let lender = Owner::parse(&stored.owner)?;
        let rules = lock(&ownership.authorizer.rules).clone()?;

        let owners = &ownership.authorizer.owners;
        let reader = owners.present_in_grant(&rules, &ownership.owner).await;
        let lender = owners.present_in_grant(&rules, &lender).await;
        let topics = BTreeSet::from([topic.to_owned()]);
        let grant = Grant {
            owner: &lender,
            grantees: &stored.grantees,
            topics: &topics,
        };
        rules.check_grant(&reader, grant).ok()?;

        let own = stored
            .grantees
            .iter()
            .filter(|it| rules.is_member(&reader, it));
        own.map(|it| stored.granted_at_ms.get(it).copied().unwrap_or(0))
            .min()
    }

    /// Whether the owner has a right that is needed only now.
    pub(crate) fn has(&self, right: Right) -> bool {
        self.ownership
            .as_ref()
            .is_none_or(|ownership| ownership.check_rights(&[right]).is_ok())
    }

    /// Fails unless the owner has a right. If it is lost later, [`Guard::revoked`] returns.
    pub(crate) fn require(&self, right: Right) -> Result<()> {
        // The worker's user may write it, so a connector could forge entries, with or without an
        // owner.
        if right == Operation::Write.on_topic(telemetry::audit::TOPIC) {
            return Err(denial("only servers write the audit topic"));
        }
        let Some(ownership) = &self.ownership else {
            return Ok(());
        };
        ownership.check_rights(std::slice::from_ref(&right))?;
        lock(&ownership.usage).rights.insert(right);
        Ok(())
    }

    /// Requires Read on a topic that a pattern may have found. The error names it only if the owner
    /// may see it.
    pub(crate) fn require_subscribed(&self, topic: &str) -> Result<()> {
        self.require(Operation::Read.on_topic(topic))
            .map_err(|error| {
                if self.has(Operation::Describe.on_topic(topic)) {
                    return error;
                }
                denial("the owner may not read a topic of the subscription; narrow `topics.regex`")
            })
    }

    fn require_resource(&self, resource: Resource) -> Result<()> {
        match resource {
            Resource::InputTopic(topic) => self.require(Operation::Read.on_topic(topic)),
            Resource::OutputTopic(topic) => self.require(Operation::Write.on_topic(topic)),
            // A task may find millions of files, so they are not remembered.
            Resource::FoundFile(path) => self.check_resource(&Resource::Path(path)),
            resource => {
                self.check_resource(&resource)?;
                if let Some(ownership) = &self.ownership {
                    lock(&ownership.usage).resources.push(resource);
                }
                Ok(())
            }
        }
    }

    fn check_resource(&self, resource: &Resource) -> Result<()> {
        // Whoever can write the worker's topics can name any owner, so that lifts no limit.
        if let Some(worker) = &self.open_worker {
            worker.check(resource)?;
        }

        match &self.ownership {
            Some(ownership) => ownership.check_resource(resource),
            None => Ok(()),
        }
    }

    /// Runs code that names its [`resources`].
    pub(crate) fn around<T>(&self, work: impl FnOnce() -> T) -> T {
        resources::with_check(self.as_check(), work)
    }

    fn as_check(&self) -> resources::Check {
        let guard = self.clone();
        Arc::new(move |resource| guard.require_resource(resource))
    }

    /// Returns the topics for which Write was required.
    pub(crate) fn output_topics(&self) -> Vec<String> {
        let Some(ownership) = &self.ownership else {
            return Vec::new();
        };
        let topic = |right: &Right| match (right.operation, &right.resource) {
            (Operation::Write, web::Resource::Topic(name)) => Some(name.clone()),
            _ => None,
        };
        lock(&ownership.usage)
            .rights
            .iter()
            .filter_map(topic)
            .collect()
    }

    /// Fails if a topic is missing and the owner may not create it. The broker would do that for
    /// the worker's producer.
    pub(crate) async fn require_topic(&self, admin: &Admin, topic: &str) -> Result<()> {
        let Some(ownership) = &self.ownership else {
            return Ok(());
        };
        let Err(refusal) = ownership.check_rights(&[Operation::Create.on_topic(topic)]) else {
            return Ok(());
        };
        match Box::pin(admin.describe_topic(topic)).await {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                Err(refusal)
            }
            Err(error) => {
                Err(Error::retriable(format!("cannot describe the topic {topic}")).because(error))
            }
        }
    }

    /// Waits until the owner has lost something that was required.
    pub(crate) async fn revoked(&self) -> Error {
        let Some(ownership) = &self.ownership else {
            return pending().await;
        };
        loop {
            tokio::time::sleep(Owners::INTERVAL).await;
            if self.refresh().await.is_ok()
                && let Err(error) = ownership.check_usage()
                && !error.is_retriable()
            {
                self.revoke();
                return error;
            }
        }
    }

    /// Tells the loop of a task to commit what it has moved, and to end.
    pub(crate) fn revoke(&self) {
        if let Some(ownership) = &self.ownership {
            ownership.is_revoked.store(true, Relaxed);
        }
    }

    /// Whether the task must end.
    pub(crate) fn is_revoked(&self) -> bool {
        self.ownership
            .as_ref()
            .is_some_and(|ownership| ownership.is_revoked.load(Relaxed))
    }
}

impl Ownership {
    /// If the worker cannot judge the ACLs, an owner stays the administrator that the cluster has
    /// confirmed.
    fn is_administrator(&self) -> bool {
        let judge = || {
            self.authorizer
                .check(&self.owner, &[Operation::Alter.on_cluster()])
        };
        !self.is_team && matches!(judge(), Judgement::Allowed | Judgement::Unknown(_))
    }

    fn check_usage(&self) -> Result<()> {
        let Usage { rights, resources } = lock(&self.usage).clone();
        self.check_rights(&Vec::from_iter(rights))?;
        resources
            .iter()
            .try_for_each(|resource| self.check_resource(resource))
    }

    fn check_rights(&self, rights: &[Right]) -> Result<()> {
        match self.authorizer.check(&self.owner, rights) {
            Judgement::Allowed => Ok(()),
            Judgement::Unknown(_) if self.is_administrator() => Ok(()),
            Judgement::Denied(reason) | Judgement::Unknown(reason) => Err(denial(&reason)),
            Judgement::Unavailable(reason) => Err(Error::retriable(reason).unrelated_to_record()),
        }
    }

    fn check_resource(&self, resource: &Resource) -> Result<()> {
        let (list, name) = teams::entry_for(resource);
        let allows = |entry: &String| match resource {
            Resource::Path(path) => is_below(path, Path::new(entry)),
            Resource::Address(_) => teams::allows_address(entry, &name),
            _ => teams::allows_name(entry, &name),
        };
        let Self {
            authorizer, owner, ..
        } = self;

        if self.is_administrator()
            || authorizer
                .teams
                .entries(&authorizer.principals(owner), list)
                .iter()
                .any(allows)
        {
            return Ok(());
        }

        // A team can be a group that the directory has not named yet.
        if let Judgement::Unavailable(reason) = authorizer.check(owner, &[]) {
            return Err(Error::retriable(reason).unrelated_to_record());
        }
        Err(denial(&format!(
            "the connectors of {owner} may not use `{name}`; ask the operator to add it to the \
             worker's `mainstem.team.NAME.{list}`"
        )))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The topics that a source task may write. Most records go to the topic of the one before, which
/// costs one comparison.
#[derive(Default)]
pub(crate) struct WritableTopics {
    known: BTreeSet<Arc<str>>,
    last: Option<Arc<str>>,
}

impl WritableTopics {
    pub(crate) fn require(&mut self, guard: &Guard, topic: &Arc<str>) -> Result<()> {
        if !guard.has_owner()
            || self
                .last
                .as_ref()
                .is_some_and(|last| Arc::ptr_eq(last, topic) || last == topic)
        {
            return Ok(());
        }

        if !self.known.contains(topic) {
            guard
                .require(Operation::Write.on_topic(&**topic))
                .map_err(of_record)?;
            self.known.insert(topic.clone());
        }

        self.last = Some(topic.clone());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_below_its_folder() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("shop");
        std::fs::create_dir(&folder).unwrap();
        for (path, expected) in [
            ("shop", true),
            ("shop/new/file", true),
            ("shop2/file", false),
            ("shop/new/../../hr", false),
        ] {
            assert_eq!(
                is_below(&root.path().join(path), &folder),
                expected,
                "{path}"
            );
        }
    }
}
