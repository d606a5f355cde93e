//! Pure: decides for a user who is not logged in to the cluster, with the authorizer that the
//! brokers use.

use super::{Operation, Operations, Owner, Resource, Right, owner::Membership};
use security::acl::{
    self, Acls, Authorizer, CLUSTER_NAME, GROUP_PREFIX, Identity, ResourceType, Subject, Verdict,
};
use std::{collections::HashSet, net::IpAddr};

/// A topic that no ACL names. A user's rights on it show the settings that a broker hides.
pub(super) const PROBE_TOPIC: &str = "__mainstem_rights_probe";

/// Whether an owner has some rights.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a denial must be enforced"]
pub enum Judgement {
    /// The owner has all of them.
    Allowed,
    /// The owner lacks the one that the text names. The work must stop.
    Denied(String),
    /// The cluster does not respond. What was allowed goes on, and anything new waits.
    Unavailable(String),
    /// The server cannot tell until an operator does what the text says. Only what the cluster has
    /// confirmed may go on.
    Unknown(String),
}

/// The ACLs, groups and users of a cluster at one moment.
#[derive(Debug)]
pub struct AccessRules(pub(super) Knowledge);

#[derive(Debug)]
pub(super) enum Knowledge {
    NoAuthorizer,
    Unreadable(UnreadableRules),
    Acls(Box<Snapshot>),
}

/// Why a server does not know the rules of its cluster.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnreadableRules {
    #[error(
        "this server may not read the ACLs; allow its user `describe` and `describe-configs` on \
         the cluster"
    )]
    MissingRight,
    #[error("the brokers lack DescribeCluster or DescribeAcls")]
    MissingApi,
    #[error("the brokers use {0}, whose rules this server does not know")]
    ForeignAuthorizer(String),
}

#[derive(Debug)]
pub(super) struct Snapshot {
    /// Without those of groups if the brokers have no groups.
    pub(super) acls: Acls,
    /// Those among them that allow reading topics.
    pub(super) reading: Vec<acl::Acl>,
    /// Those that deny it.
    pub(super) read_denials: Vec<acl::Acl>,
    /// The principals to which some ACL denies something.
    pub(super) restricted: HashSet<String>,
    pub(super) settings: BrokerSettings,
    /// `None` if the brokers do not list them.
    pub(super) scram_users: Option<HashSet<String>>,
    /// This server's address, which the host of an ACL is compared with.
    pub(super) address: IpAddr,
}

/// Each is `None` if the broker does not show it.
#[derive(Debug, Default)]
pub(super) struct BrokerSettings {
    /// It knows the super users, and allows nothing without an ACL.
    pub(super) authorizer: Option<Authorizer>,
    pub(super) allows_everyone: Option<bool>,
    /// The claim of a token that has the user's name.
    pub(super) subject_claim: Option<String>,
    pub(super) authorizer_class: Option<String>,
    /// Whether tokens or certificates can have groups, which no directory knows.
    pub(super) has_other_groups: bool,
}

impl AccessRules {
    /// Checks that the owner has all these rights.
    pub fn check(&self, owner: &Owner, rights: &[Right]) -> Judgement {
        let denied =
            |right| Judgement::Denied(format!("the owner {owner} lacks the right {right}"));
        let snapshot = match (
            &self.0,
            rights.iter().find(|right| changes_audit_topic(right)),
        ) {
            (Knowledge::NoAuthorizer, _) => return Judgement::Allowed,
            (_, Some(right)) => return denied(right),
            (Knowledge::Unreadable(reason), None) => return Judgement::Unknown(reason.to_string()),
            (Knowledge::Acls(snapshot), None) => snapshot,
        };

        if !["User:", GROUP_PREFIX]
            .iter()
            .any(|kind| owner.principal().starts_with(kind))
        {
            return Judgement::Unknown(format!(
                "the brokers do not say which user {owner} is; hand the work over to that user"
            ));
        }

        if owner.is_scram_user
            && snapshot
                .scram_users
                .as_ref()
                .is_some_and(|all| !all.contains(owner.principal()))
        {
            return Judgement::Denied(format!("the owner {owner} was deleted"));
        }

        match owner.membership {
            Membership::Login | Membership::Directory => {}
            Membership::Pending => {
                return Judgement::Unavailable(format!(
                    "the directory has not named the groups of {owner}"
                ));
            }
            Membership::Ended => {
                return Judgement::Denied(format!(
                    "the owner {owner} is no longer in the directory"
                ));
            }
        }

        let has = |right: &Right| {
            snapshot
                .operations(owner, &right.resource)
                .contains(right.operation)
        };
        let is_implied = |right: &Right| {
            right.operation == Operation::Create && has(&Operation::Create.on_cluster())
        };

        match rights
            .iter()
            .find(|right| !has(right) && !is_implied(right))
        {
            Some(right) if snapshot.settings.authorizer_class.is_none() => {
                Judgement::Denied(format!(
                    "the owner {owner} lacks the right {right}; if the brokers allow it, give \
                     this server's user `describe-configs` on the cluster"
                ))
            }
            missing => missing.map_or(Judgement::Allowed, denied),
        }
    }

    /// Returns the groups of the owner's login and those that the cluster keeps, such as
    /// `Group:shop`.
    pub fn groups_of(&self, owner: &Owner) -> Vec<String> {
        let mut groups = owner.identity.groups.clone();
        if let Some(snapshot) = self.snapshot() {
            groups.extend(
                snapshot
                    .acls
                    .groups_of(snapshot.subject(owner))
                    .into_iter()
                    .map(str::to_owned),
            );
        }
        groups.into_iter().collect()
    }

    /// Returns all that the owner may do with a resource, or why that is unknown.
    pub(super) fn operations(
        &self,
        owner: &Owner,
        resource: &Resource,
    ) -> Result<Operations, String> {
        match &self.0 {
            Knowledge::NoAuthorizer => Ok(Operations::ALL),
            Knowledge::Unreadable(reason) => Err(reason.to_string()),
            Knowledge::Acls(snapshot) => Ok(snapshot.operations(owner, resource)),
        }
    }

    pub(super) fn owner(&self, identity: Identity) -> Owner {
        let users = self
            .snapshot()
            .and_then(|snapshot| snapshot.scram_users.as_ref());
        Owner {
            is_scram_user: users.is_some_and(|all| all.contains(&identity.principal)),
            ..Owner::new(identity)
        }
    }

    pub(super) fn has_hidden_settings(&self) -> bool {
        match &self.0 {
            Knowledge::NoAuthorizer => false,
            Knowledge::Unreadable(_) => true,
            Knowledge::Acls(snapshot) => {
                snapshot.settings.authorizer.is_none()
                    || snapshot.settings.allows_everyone.is_none()
            }
        }
    }

    /// Notes in the owner what the cluster allows on itself and on [`PROBE_TOPIC`] beyond its ACLs.
    /// While those cannot be read, all counts as beyond them, so that the work goes on once they
    /// can.
    pub(super) fn infer_settings(
        &self,
        owner: &mut Owner,
        on_cluster: Operations,
        on_probe: Operations,
    ) {
        let exceeds = |granted: Operations, resource| {
            !self
                .operations(owner, &resource)
                .unwrap_or(Operations::NONE)
                .includes(granted)
        };
        let has_more_on_probe = exceeds(on_probe, Resource::Topic(PROBE_TOPIC.to_owned()));
        let has_more = has_more_on_probe || exceeds(on_cluster, Resource::Cluster);
        let is_probe_open = [Operation::Write, Operation::Delete, Operation::AlterConfigs]
            .into_iter()
            .all(|it| on_probe.contains(it));

        // An administrator by ACLs lacks some right, at least that of brokers. Their work must stop
        // when the ACLs go.
        let of_super_user = [
            acl::Operation::Alter,
            acl::Operation::AlterConfigs,
            acl::Operation::ClusterAction,
        ];
        let of_super_user =
            Operations::from_bits(of_super_user.into_iter().map(|it| 1 << it.to_wire()).sum());
        owner.is_super_user = has_more && is_probe_open && on_cluster.includes(of_super_user);

        // Where no ACL is needed, every operation is allowed.
        owner.needs_no_acl = has_more_on_probe && is_probe_open;
    }

    pub(super) fn snapshot(&self) -> Option<&Snapshot> {
        if let Knowledge::Acls(snapshot) = &self.0 {
            Some(snapshot)
        } else {
            None
        }
    }
}

/// The server's own user may write that topic, and must never do so for an owner.
fn changes_audit_topic(right: &Right) -> bool {
    !matches!(
        right.operation,
        Operation::Read | Operation::Describe | Operation::DescribeConfigs
    ) && matches!(&right.resource, Resource::Topic(name) if name == telemetry::audit::TOPIC)
}

impl Snapshot {
    pub(super) fn subject<'a>(&self, owner: &'a Owner) -> Subject<'a> {
        Subject {
            principal: owner.principal(),
            address: self.address,
        }
    }

    fn operations(&self, owner: &Owner, resource: &Resource) -> Operations {
        let (resource_type, name) = match resource {
            Resource::Cluster => (ResourceType::Cluster, Some(CLUSTER_NAME)),
            Resource::Topic(name) => (ResourceType::Topic, Some(name.as_str())),
            Resource::Group(id) => (ResourceType::Group, Some(id.as_str())),
            Resource::TransactionalId(id) => (ResourceType::TransactionalId, Some(id.as_str())),
            Resource::AnyTopic => (ResourceType::Topic, None),
        };

        let member = self.subject(owner).in_groups(&owner.identity.groups);
        let plain = Authorizer::default();
        let authorizer = self.settings.authorizer.as_ref().unwrap_or(&plain);
        let is_open = self.settings.allows_everyone.unwrap_or(owner.needs_no_acl);
        let is_allowed = |operation: &acl::Operation| match name {
            Some(telemetry::audit::TOPIC)
                if resource_type == ResourceType::Topic && *operation == acl::Operation::Write =>
            {
                false
            }
            _ if owner.is_super_user && self.settings.authorizer.is_none() => true,
            None => {
                is_open
                    || authorizer.allows_member_on_some(
                        &self.acls,
                        member,
                        *operation,
                        resource_type,
                    )
            }
            Some(name) => {
                match authorizer.authorize_member(
                    &self.acls,
                    member,
                    *operation,
                    resource_type,
                    name,
                ) {
                    Verdict::NoAclFound { .. } => is_open,
                    verdict => verdict.is_allowed(),
                }
            }
        };

        let allowed = resource_type
            .operations()
            .iter()
            .copied()
            .filter(is_allowed);
        Operations::from_bits(allowed.map(|operation| 1 << operation.to_wire()).sum())
    }
}

#[cfg(test)]
mod tests {
    use super::{Operation::*, *};

    #[test]
    fn a_holder_of_alter_is_no_super_user() {
        let alter = Operations::from_bits(1 << acl::Operation::Alter.to_wire());
        for (on_cluster, on_probe) in [
            (alter, Operations::NONE),
            (alter, Operations::ALL),
            (Operations::ALL, Operations::NONE),
        ] {
            let mut owner = Owner::new(Identity::new("User:a".to_owned(), &[]));
            AccessRules(Knowledge::Unreadable(UnreadableRules::MissingRight))
                .infer_settings(&mut owner, on_cluster, on_probe);
            assert!(!owner.is_super_user, "{owner:?}");
        }
    }

    #[test]
    fn an_inferred_super_user_counts_only_while_the_setting_is_hidden() {
        let snapshot = |settings| Snapshot {
            acls: Acls::default(),
            reading: Vec::new(),
            read_denials: Vec::new(),
            restricted: HashSet::new(),
            settings,
            scram_users: None,
            address: [127, 0, 0, 1].into(),
        };
        let shown = || BrokerSettings {
            authorizer: Some(Authorizer::default()),
            allows_everyone: Some(false),
            ..Default::default()
        };

        for (granted, settings, topic, expected) in [
            (Operations::ALL, BrokerSettings::default(), "a", true),
            (Operations::NONE, BrokerSettings::default(), "a", false),
            (Operations::ALL, shown(), "a", false),
            (
                Operations::ALL,
                BrokerSettings::default(),
                telemetry::audit::TOPIC,
                false,
            ),
        ] {
            let rules = AccessRules(Knowledge::Acls(Box::new(snapshot(settings))));
            for at_creation in [
                Knowledge::Acls(Box::new(snapshot(BrokerSettings::default()))),
                Knowledge::Unreadable(UnreadableRules::MissingRight),
            ] {
                let mut owner = Owner::new(Identity::new("User:a".to_owned(), &[]));
                AccessRules(at_creation).infer_settings(&mut owner, granted, granted);
                let judgement = rules.check(&owner, &[Write.on_topic(topic)]);
                assert_eq!(
                    judgement == Judgement::Allowed,
                    expected,
                    "{owner:?} {topic}"
                );
            }
        }
    }
}
