//! Explains why a cluster allows or denies an operation, with the authorizer that Mainstem's
//! brokers use.
//!
//! That has the rules of Kafka's `StandardAuthorizer`, so the explanation also holds for Apache
//! Kafka.
use client::{
    Admin, Error, ErrorCode,
    admin::{
        AclBinding, AclFilter, AclOperation, AclResourceType, DescribeClusterOptions,
        DescribeConfigsOptions, Resource,
    },
};
use security::acl::{
    ANY_PRINCIPAL, Acl, Acls, Authorizer, DIRECTORY_FILTER, GROUP_PREFIX, IDENTITY_FILTER,
    Identity, Operation, PLATFORM_ENTRY, PatternType, Permission, ResourceType, Subject, Verdict,
    WILDCARD,
};
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
};

const SUPER_USERS: &str = "super.users";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const RESERVED_PREFIXES: &str = "mainstem.acl.reserved.prefixes";
const AUTHORIZER: &str = "authorizer.class.name";

/// Whether a request failed because an ACL is missing or denies it.
pub fn is_denial(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
                | ErrorCode::GROUP_AUTHORIZATION_FAILED
                | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
                | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                | ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED
        )
    )
}

/// Returns the operations that a type of resource has, with `All` last.
pub fn operations(resource_type: AclResourceType) -> Vec<AclOperation> {
    let own = resource_type_of(resource_type).map_or(&[][..], ResourceType::operations);
    own.iter()
        .filter_map(|operation| operation.name().parse().ok())
        .chain([AclOperation::All])
        .collect()
}

/// Whether the brokers match ACLs for `Group:NAME`. Apache Kafka stores them, and never does.
pub async fn has_groups(admin: &Admin) -> Result<bool, Error> {
    let filter = AclFilter {
        host: Some(IDENTITY_FILTER.to_owned()),
        ..AclFilter::any()
    };
    Ok(admin
        .describe_acls(&filter)
        .await?
        .iter()
        .any(|acl| Identity::parse(&acl.principal).is_some()))
}

/// Returns a user as the brokers' directory spells it, with its groups there. `None` if there is no
/// such entry, or no directory.
pub async fn directory_user(admin: &Admin, principal: &str) -> Result<Option<Identity>, Error> {
    if !principal.starts_with("User:") || principal == ANY_PRINCIPAL {
        return Ok(None);
    }

    let filter = AclFilter {
        host: Some(DIRECTORY_FILTER.to_owned()),
        principal: Some(principal.to_owned()),
        ..AclFilter::any()
    };
    match admin.describe_acls(&filter).await {
        Err(error)
            if matches!(
                error.code(),
                Some(ErrorCode::RESOURCE_NOT_FOUND | ErrorCode::SECURITY_DISABLED)
            ) =>
        {
            Ok(None)
        }
        found => Ok(found?.first().and_then(|it| Identity::parse(&it.principal))),
    }
}

/// Returns the groups of a login without their type.
pub fn group_names(user: &Identity) -> Vec<&str> {
    user.groups
        .iter()
        .filter_map(|it| it.strip_prefix(GROUP_PREFIX))
        .collect()
}

/// Says why [`has_login_groups`] is false, and what to do.
pub const NO_LOGIN_GROUPS: &str = "the brokers take no groups from tokens or certificates; that needs \
    `mainstem.oauthbearer.groups.claim.name` or `mainstem.certificate.groups.attribute`";

/// Whether some listener of the first broker takes groups from tokens or certificates.
pub async fn has_login_groups(admin: &Admin) -> Result<bool, Error> {
    let cluster = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await?;
    let broker = cluster
        .brokers
        .first()
        .map(|broker| broker.id.to_string())
        .unwrap_or_default();
    let entries = admin
        .describe_configs(
            &[Resource::Broker(broker)],
            &DescribeConfigsOptions::default(),
        )
        .await
        .only()?;

    let mut set = entries.iter().filter(|entry| {
        entry.sensitive
            || entry
                .value
                .as_deref()
                .is_some_and(|value| !value.is_empty())
    });
    Ok(set.any(|entry| {
        [
            ".groups.claim.name",
            ".groups.attribute",
            ".ldap.mechanisms",
        ]
        .iter()
        .any(|end| entry.name.ends_with(end))
    }))
}

/// Whether an ACL makes its principal a member of the group that is its resource.
pub fn is_membership(binding: &AclBinding) -> bool {
    acl_of(binding).is_some_and(|acl| acl.is_membership())
}

/// An operation that somebody may want to do.
#[derive(Clone, Copy, Debug)]
pub struct Action<'a> {
    /// With its type, as in `User:alice`.
    pub principal: &'a str,
    /// The client's address. Without one, only the ACLs for all hosts count.
    pub address: Option<IpAddr>,
    /// What is done.
    pub operation: AclOperation,
    /// The kind of the resource.
    pub resource_type: AclResourceType,
    /// The name of the resource.
    pub name: &'a str,
}

/// The decision on an [`Action`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Explanation {
    /// Whether the brokers carry it out.
    pub is_allowed: bool,
    /// Why, in a sentence.
    pub reason: String,
    /// What could make a broker decide otherwise.
    pub caveats: Vec<String>,
}

/// The ACLs of a cluster, and the settings of its authorizer.
#[derive(Debug, Default)]
pub struct Rules {
    /// `None` if the cluster has no authorizer.
    acls: Option<Vec<Acl>>,
    index: Acls,
    authorizer: Authorizer,
    ignores_groups: bool,
    super_users: String,
    caveats: Vec<String>,
}

impl Rules {
    /// Reads the ACLs, and the settings of one broker. Settings that cannot be read become caveats.
    pub async fn fetch(admin: &Admin) -> Result<Self, Error> {
        let mut bindings = match admin.describe_acls(&AclFilter::any()).await {
            Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => {
                return Ok(Self::default());
            }
            bindings => bindings?,
        };
        let cluster = admin
            .describe_cluster(DescribeClusterOptions::default())
            .await?;
        let broker = cluster
            .brokers
            .first()
            .map(|broker| broker.id.to_string())
            .unwrap_or_default();
        let names = Some(
            [SUPER_USERS, ALLOW_EVERYONE, AUTHORIZER, RESERVED_PREFIXES]
                .map(str::to_owned)
                .to_vec(),
        );
        let options = DescribeConfigsOptions {
            names,
            ..DescribeConfigsOptions::default()
        };
        let mut caveats = Vec::new();
        let entries = match admin
            .describe_configs(&[Resource::Broker(broker)], &options)
            .await
            .only()
        {
            Err(error) if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => {
                caveats.push(format!(
                    "{SUPER_USERS} and {ALLOW_EVERYONE} are taken as unset; reading them needs \
                     `describe-configs` on the cluster"
                ));
                Vec::new()
            }
            entries => entries?,
        };

        // Apache Kafka hides the settings of its authorizer.
        let hidden = entries
            .iter()
            .filter(|entry| entry.sensitive && entry.value.is_none());
        caveats.extend(
            hidden.map(|entry| format!("the broker hides {}, so it is taken as unset", entry.name)),
        );

        let value = |name| {
            entries
                .iter()
                .find(|entry| entry.name == name)
                .and_then(|entry| entry.value.as_deref())
        };

        if let Some(class) =
            value(AUTHORIZER).filter(|class| !class.ends_with(".StandardAuthorizer"))
        {
            caveats.push(format!(
                "the brokers use {class}, which may have other rules"
            ));
        }

        let allows_everyone =
            value(ALLOW_EVERYONE).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));

        // No broker starts with a list that cannot be read.
        let authorizer = Authorizer::new(value(SUPER_USERS).unwrap_or_default(), allows_everyone)
            .unwrap_or_default()
            .with_reserved_prefixes(value(RESERVED_PREFIXES).unwrap_or_default());
        let super_users = value(SUPER_USERS).unwrap_or_default().to_owned();
        let ignores_groups = !has_groups(admin).await?;
        bindings.retain(|binding| !(ignores_groups && is_membership(binding)));
        Ok(Self {
            caveats,
            ignores_groups,
            super_users,
            ..Self::new(&bindings, authorizer)
        })
    }

    pub(crate) fn new(bindings: &[AclBinding], authorizer: Authorizer) -> Self {
        let acls: Vec<Acl> = bindings.iter().filter_map(acl_of).collect();
        Self {
            index: acls.iter().cloned().collect(),
            acls: Some(acls),
            authorizer,
            ..Self::default()
        }
    }

    /// Returns the same rules for brokers without `mainstem.acl.reserved.prefixes`, or `None` if the
    /// cluster has no authorizer.
    pub(crate) fn with_default_reserved_prefixes(&self) -> Option<Self> {
        let acls = self.acls.clone()?;
        Some(Self {
            index: acls.iter().cloned().collect(),
            acls: Some(acls),
            authorizer: self
                .authorizer
                .clone()
                .with_reserved_prefixes(PLATFORM_ENTRY),
            ignores_groups: self.ignores_groups,
            ..Self::default()
        })
    }

    /// Returns what the name in an ACL must begin with to open this topic, if that is reserved.
    pub(crate) fn reserved_prefix<'a>(&self, topic: &'a str) -> Option<&'a str> {
        self.authorizer
            .reserved_prefix(Operation::Read, ResourceType::Topic, topic)
    }

    /// Returns every principal that an ACL or `super.users` names, and that of all others.
    pub(crate) fn principals(&self) -> BTreeSet<String> {
        let named = self.acls.iter().flatten().map(|it| it.principal.as_str());
        let super_users = self.super_users.split(';').map(str::trim);
        named
            .chain(super_users)
            .chain([ANY_PRINCIPAL])
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Returns what could make a broker decide otherwise on reading a topic, for anybody.
    pub(crate) fn caveats_on(&self, topic: &str) -> Vec<String> {
        let depends_on_host = |acl: &&Acl| {
            acl.host != WILDCARD && self.affects(acl, Operation::Read, ResourceType::Topic, topic)
        };
        let left_out = self.acls.iter().flatten().filter(depends_on_host);
        left_out
            .map(|acl| format!("the ACL `{acl}` depends on the client's address"))
            .chain(self.caveats.clone())
            .collect()
    }

    /// Whether an ACL can change the verdict. For a reserved topic, Alter on the cluster does too.
    fn affects(
        &self,
        acl: &Acl,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> bool {
        let reserved = self
            .authorizer
            .reserved_prefix(operation, resource_type, name);
        if reserved.is_some() && acl.resource_type == ResourceType::Cluster {
            return acl.covers(Operation::Alter);
        }
        acl.resource_type == resource_type && acl.matches_name(name) && acl.covers(operation)
    }

    /// Decides as a broker does. Returns `None` for an operation or a type of resource that only
    /// filters have.
    pub fn explain(&self, action: Action<'_>) -> Option<Explanation> {
        self.explain_in_groups(action, &[])
    }

    /// Like [`Self::explain`], for a user whose token or certificate names these groups.
    pub fn explain_in_groups(&self, action: Action<'_>, groups: &[&str]) -> Option<Explanation> {
        let operation = operation_of(action.operation)?;
        let resource_type = resource_type_of(action.resource_type)?;
        let mut caveats = self.caveats.clone();
        let Some(acls) = &self.acls else {
            let reason = format!("the cluster has no {AUTHORIZER}, so it allows everything");
            return Some(Explanation {
                is_allowed: true,
                reason,
                caveats,
            });
        };

        let address = action.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        if self.ignores_groups && action.principal.starts_with(GROUP_PREFIX) {
            return Some(Explanation {
                is_allowed: false,
                reason: "these brokers have no groups".to_owned(),
                caveats,
            });
        }

        let subject = Subject {
            principal: action.principal,
            address,
        };
        let of_login = Identity::new(
            action.principal.to_owned(),
            if self.ignores_groups { &[] } else { groups },
        )
        .groups;
        let member = subject.in_groups(&of_login);
        let kept = self.index.groups_of(subject);
        let verdict = self.authorizer.authorize_member(
            &self.index,
            member,
            operation,
            resource_type,
            action.name,
        );

        let is_own = |principal: &str| {
            [action.principal, ANY_PRINCIPAL].contains(&principal)
                || of_login.contains(principal)
                || kept.contains(&principal)
        };
        let depends_on_host = |acl: &&Acl| {
            acl.host != WILDCARD
                && is_own(&acl.principal)
                && (acl.resource_type == resource_type && acl.matches_name(action.name)
                    || self.affects(acl, operation, resource_type, action.name))
        };

        if action.address.is_none() && verdict != Verdict::SuperUser {
            let left_out = acls.iter().filter(depends_on_host);
            caveats.extend(
                left_out.map(|acl| format!("the ACL `{acl}` depends on the client's address")),
            );
        }

        let would_change = |acl: &&Acl| {
            acl.principal.starts_with(GROUP_PREFIX)
                && !is_own(&acl.principal)
                && self.affects(acl, operation, resource_type, action.name)
                && (acl.permission == Permission::Deny) == verdict.is_allowed()
        };

        if !matches!(verdict, Verdict::SuperUser | Verdict::DeniedBy(_)) {
            let effect = match self.ignores_groups {
                true => "matches nobody, because these brokers have no groups",
                false => "counts if the user's token or certificate names that group",
            };
            caveats.extend(
                acls.iter()
                    .filter(would_change)
                    .map(|acl| format!("the ACL `{acl}` {effect}")),
            );
        }

        let (reason, decisive) = match (verdict, self.authorizer.super_group(&self.index, member)) {
            (_, Some(group)) => (format!("{group} is in {SUPER_USERS}"), group),
            (Verdict::AllowedBy(acl) | Verdict::DeniedBy(acl), None) => {
                (verdict.to_string(), acl.principal.as_str())
            }
            (Verdict::NoMatchingAcl, None)
                if let Some(prefix) =
                    self.authorizer
                        .reserved_prefix(operation, resource_type, action.name) =>
            {
                (
                    format!(
                        "{RESERVED_PREFIXES} covers `{prefix}`, and no ACL within it allows this"
                    ),
                    "",
                )
            }
            _ => (verdict.to_string(), ""),
        };

        let reason = match decisive {
            group if kept.contains(&group) => {
                format!("{reason}, and the cluster keeps the user in that group")
            }
            group if of_login.contains(group) => {
                format!("{reason}, and the user's login names that group")
            }
            _ => reason,
        };
        Some(Explanation {
            is_allowed: verdict.is_allowed(),
            reason,
            caveats,
        })
    }
}

fn operation_of(operation: AclOperation) -> Option<Operation> {
    Operation::VALUES
        .iter()
        .copied()
        .find(|known| known.name() == operation.word())
}

fn resource_type_of(resource_type: AclResourceType) -> Option<ResourceType> {
    ResourceType::VALUES
        .iter()
        .copied()
        .find(|known| known.name() == resource_type.word())
}

/// `None` for what only a newer broker knows.
fn acl_of(binding: &AclBinding) -> Option<Acl> {
    let pattern = &binding.pattern;
    Some(Acl {
        resource_type: resource_type_of(pattern.resource_type)?,
        resource_name: pattern.name.clone(),
        pattern_type: *PatternType::VALUES
            .iter()
            .find(|known| known.name() == pattern.pattern_type.word())?,
        principal: binding.principal.clone(),
        host: binding.host.clone(),
        operation: operation_of(binding.operation)?,
        permission: *Permission::VALUES
            .iter()
            .find(|known| known.name() == binding.permission.word())?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::admin::ResourcePattern;

    fn binding(line: &str) -> AclBinding {
        let [permission, principal, host, operation, pattern_type, name] =
            line.split(' ').collect::<Vec<_>>()[..]
        else {
            panic!("{line}")
        };

        AclBinding {
            pattern: ResourcePattern {
                resource_type: AclResourceType::Topic,
                name: name.to_owned(),
                pattern_type: pattern_type.parse().unwrap(),
            },
            principal: principal.to_owned(),
            host: host.to_owned(),
            operation: operation.parse().unwrap(),
            permission: permission.parse().unwrap(),
        }
    }

    #[test]
    fn a_decision_names_its_acl_and_what_it_leaves_out() {
        let acls = [
            "allow User:a * read prefixed shop-",
            "deny User:* 10.0.0.1 all literal shop-pay",
        ]
        .map(binding);
        let rules = Rules::new(&acls, Authorizer::new("User:root", false).unwrap());

        for (principal, address, operation, name, is_allowed, reason, caveats) in [
            (
                "User:a",
                None,
                "describe",
                "shop-orders",
                true,
                "allows it",
                0,
            ),
            (
                "User:a",
                None,
                "write",
                "shop-orders",
                false,
                "no ACL of the resource",
                0,
            ),
            ("User:a", None, "read", "shop-pay", true, "allows it", 1),
            (
                "User:a",
                Some("10.0.0.1"),
                "read",
                "shop-pay",
                false,
                "denies it",
                0,
            ),
            ("User:a", None, "read", "other", false, "has no ACL", 0),
            (
                "User:root",
                None,
                "read",
                "shop-pay",
                true,
                "super.users",
                0,
            ),
        ] {
            let address = address.map(|text: &str| text.parse().unwrap());
            let operation = operation.parse().unwrap();
            let action = Action {
                principal,
                address,
                operation,
                resource_type: AclResourceType::Topic,
                name,
            };

            let found = rules.explain(action).unwrap();
            assert_eq!(
                (found.is_allowed, found.caveats.len()),
                (is_allowed, caveats),
                "{action:?}"
            );
            assert!(found.reason.contains(reason), "{action:?}: {found:?}");
        }
    }

    #[test]
    fn client_and_authorizer_have_the_same_names() {
        assert_eq!(
            AclOperation::ALL
                .iter()
                .filter(|it| operation_of(**it).is_none())
                .count(),
            1
        );
        assert_eq!(
            AclResourceType::ALL
                .iter()
                .filter(|it| resource_type_of(**it).is_none())
                .count(),
            1
        );
    }
}
