//! Decides whether a principal may do something.
use super::{
    Acl, Acls, CLUSTER_NAME, GROUP_PREFIX, Groups, Operation, PatternType, Permission,
    ResourceType, WILDCARD,
};
use std::{collections::BTreeSet, fmt, net::IpAddr};

/// A client that wants to do something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject<'a> {
    /// Its principal with the type, such as `User:alice`.
    pub principal: &'a str,
    /// The address that it connects from.
    pub address: IpAddr,
}

/// A client with the groups of its login.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    pub(super) subject: Subject<'a>,
    pub(super) groups: &'a Groups,
}

static NO_GROUPS: Groups = Groups::new();

impl<'a> Subject<'a> {
    /// Adds the groups of a token or a certificate. Those that the cluster keeps count anyway.
    pub fn in_groups(self, groups: &'a Groups) -> Member<'a> {
        Member {
            subject: self,
            groups,
        }
    }
}

/// A decision with its reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a denial must be enforced"]
pub enum Verdict<'a> {
    /// Allowed, because the principal or one of its groups is in `super.users`.
    SuperUser,
    /// This ACL allows it, and none denies it.
    AllowedBy(&'a Acl),
    /// This ACL denies it.
    DeniedBy(&'a Acl),
    /// The resource has no ACL at all.
    NoAclFound {
        /// `allow.everyone.if.no.acl.found`
        is_allowed: bool,
    },
    /// Denied: the resource has ACLs, but none allows this.
    NoMatchingAcl,
}

impl Verdict<'_> {
    /// Whether the operation may be done.
    pub fn is_allowed(self) -> bool {
        matches!(
            self,
            Self::SuperUser | Self::AllowedBy(_) | Self::NoAclFound { is_allowed: true }
        )
    }
}

impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SuperUser => f.write_str("the principal is in super.users"),
            Self::AllowedBy(acl) => write!(f, "the ACL `{acl}` allows it"),
            Self::DeniedBy(acl) => write!(f, "the ACL `{acl}` denies it"),
            Self::NoAclFound { is_allowed } => {
                write!(
                    f,
                    "the resource has no ACL, and allow.everyone.if.no.acl.found is {is_allowed}"
                )
            }
            Self::NoMatchingAcl => f.write_str("no ACL of the resource allows it"),
        }
    }
}

/// A principal without its type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a principal; write it with its type, such as `User:{0}`, and put `;` between \
     principals"
)]
pub struct InvalidPrincipal(pub String);

/// The beginnings of the platform's own topics, which have rows, positions or schemas of all teams.
pub const PLATFORM_PREFIXES: [&str; 5] = [
    "_confluent-ksql-",
    "_connect-",
    "_schemas",
    "__consumer_offsets",
    "default_ksql_processing_log",
];

/// What follows `connect` in the usual names of the topics with a worker's configurations, which
/// have passwords, and with its offsets.
const CONNECT_ENDINGS: [&str; 8] = [
    "-config",
    "-configs",
    "_configs",
    "-cluster-configs",
    "-offset",
    "-offsets",
    "_offsets",
    "-cluster-offsets",
];

/// Stands for [`PLATFORM_PREFIXES`] and for Connect's usual topics in a list of reserved prefixes.
/// No topic can have this name.
pub const PLATFORM_ENTRY: &str = "@platform";

/// The settings with which ACLs are judged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorizer {
    super_users: BTreeSet<String>,
    /// The groups among them.
    super_groups: Vec<String>,
    allow_everyone_if_no_acl_found: bool,
    /// The beginnings of the names of topics that wider ACLs do not open.
    reserved_prefixes: Vec<String>,
    /// Whether topics such as `connect-configs` are reserved too.
    reserves_connect_topics: bool,
}

impl Authorizer {
    /// Takes the values of `super.users`, such as `User:a;User:b`, and
    /// `allow.everyone.if.no.acl.found`.
    pub fn new(
        super_users: &str,
        allow_everyone_if_no_acl_found: bool,
    ) -> Result<Self, InvalidPrincipal> {
        let principal = |text: &str| match text.contains(':') {
            true => Ok(text.to_owned()),
            false => Err(InvalidPrincipal(text.to_owned())),
        };
        let names = super_users
            .split(';')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        Ok(Self {
            super_groups: names
                .clone()
                .filter(|name| name.starts_with(GROUP_PREFIX))
                .map(str::to_owned)
                .collect(),
            super_users: names.map(principal).collect::<Result<_, _>>()?,
            allow_everyone_if_no_acl_found,
            reserved_prefixes: Vec::new(),
            reserves_connect_topics: false,
        })
    }

    /// Takes the value of `mainstem.acl.reserved.prefixes`. Such topics have copies of the records
    /// of others, so an ACL opens them only if its own name begins with the prefix. Wider ones
    /// count for a principal with Alter on the cluster, which could create that ACL itself.
    #[must_use]
    pub fn with_reserved_prefixes(mut self, list: &str) -> Self {
        let mut prefixes = Vec::new();
        self.reserves_connect_topics = false;
        for entry in list.split(',').map(|it| it.trim().trim_end_matches('*')) {
            match entry {
                "" => {}
                // The servers of such a cluster have no ACLs, and the operator has asked for that.
                PLATFORM_ENTRY if self.allow_everyone_if_no_acl_found => {}
                PLATFORM_ENTRY => {
                    prefixes.extend(PLATFORM_PREFIXES);
                    self.reserves_connect_topics = true;
                }
                prefix => prefixes.push(prefix),
            }
        }

        self.reserved_prefixes = prefixes.into_iter().map(str::to_owned).collect();
        self
    }

    /// Returns what the name in an ACL must begin with to allow this, if the resource is reserved.
    pub fn reserved_prefix<'a>(
        &self,
        operation: Operation,
        resource_type: ResourceType,
        name: &'a str,
    ) -> Option<&'a str> {
        // Monitoring sees no records.
        if resource_type != ResourceType::Topic
            || matches!(operation, Operation::Describe | Operation::DescribeConfigs)
        {
            return None;
        }

        let listed = self
            .reserved_prefixes
            .iter()
            .filter(|prefix| name.starts_with(prefix.as_str()))
            .map(|prefix| &name[..prefix.len()])
            .max();
        let of_connect = connect_prefix(name).filter(|_| self.reserves_connect_topics);
        listed.max(of_connect)
    }

    /// Whether the principal may do everything, whatever the ACLs say.
    pub fn is_super_user(&self, principal: &str) -> bool {
        self.super_users.contains(principal)
    }

    /// Returns a group of the member that is in `super.users`.
    pub fn super_group(&self, acls: &Acls, member: Member<'_>) -> Option<&str> {
        self.super_groups
            .iter()
            .map(String::as_str)
            .find(|group| acls.is_in_group(member, group))
    }

    /// Decides on one operation on one resource.
    pub fn authorize<'a>(
        &self,
        acls: &'a Acls,
        subject: Subject<'_>,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Verdict<'a> {
        self.authorize_member(
            acls,
            subject.in_groups(&NO_GROUPS),
            operation,
            resource_type,
            name,
        )
    }

    /// Like [`Self::authorize`], for a login with groups.
    pub fn authorize_member<'a>(
        &self,
        acls: &'a Acls,
        member: Member<'_>,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> Verdict<'a> {
        if self.is_super_user(member.subject.principal) || self.super_group(acls, member).is_some()
        {
            return Verdict::SuperUser;
        }

        let reserved = self.reserved_prefix(operation, resource_type, name);
        let is_too_wide = |acl: &Acl| {
            acl.permission == Permission::Allow
                && reserved.is_some_and(|prefix| !acl.resource_name.starts_with(prefix))
                && !self.may_change_acls(acls, member)
        };
        let mut allowing = None;
        let mut denying = None;

        // `for_each` runs the chained iterators as plain loops.
        acls.applying(member, resource_type, name).for_each(|acl| {
            if acl.covers(operation) && !is_too_wide(acl) {
                let first = if acl.permission == Permission::Deny {
                    &mut denying
                } else {
                    &mut allowing
                };
                first.get_or_insert(acl);
            }
        });

        match (denying, allowing) {
            (Some(acl), _) => Verdict::DeniedBy(acl),
            (None, Some(acl)) => Verdict::AllowedBy(acl),
            (None, None) if reserved.is_some() || acls.has_any_for(resource_type, name) => {
                Verdict::NoMatchingAcl
            }
            (None, None) => Verdict::NoAclFound {
                is_allowed: self.allow_everyone_if_no_acl_found,
            },
        }
    }

    /// Only an ACL counts, because `allow.everyone.if.no.acl.found` opens no reserved topic.
    fn may_change_acls(&self, acls: &Acls, member: Member<'_>) -> bool {
        let verdict = self.authorize_member(
            acls,
            member,
            Operation::Alter,
            ResourceType::Cluster,
            CLUSTER_NAME,
        );
        matches!(verdict, Verdict::AllowedBy(_))
    }

    /// Whether the operation is allowed on at least one resource of the type, which need not exist.
    pub fn allows_on_some(
        &self,
        acls: &Acls,
        subject: Subject<'_>,
        operation: Operation,
        resource_type: ResourceType,
    ) -> bool {
        self.allows_member_on_some(
            acls,
            subject.in_groups(&NO_GROUPS),
            operation,
            resource_type,
        )
    }

    /// Like [`Self::allows_on_some`], for a login with groups.
    pub fn allows_member_on_some(
        &self,
        acls: &Acls,
        member: Member<'_>,
        operation: Operation,
        resource_type: ResourceType,
    ) -> bool {
        // Kafka tries this name for super users and for resources without ACLs.
        if self
            .authorize_member(acls, member, operation, resource_type, "hardcode")
            .is_allowed()
        {
            return true;
        }

        let has = |acl: &Acl, permission| acl.permission == permission && acl.covers(operation);
        let is_overruled = |allowing: &Acl| {
            let name = &allowing.resource_name;
            // A denial of one name leaves the other names of a prefix.
            let is_as_wide = |denying: &Acl| match (denying.pattern_type, allowing.pattern_type) {
                _ if is_wildcard(denying) => true,
                _ if is_wildcard(allowing) => false,
                (denied, allowed) => {
                    denied == PatternType::Prefixed || allowed == PatternType::Literal
                }
            };
            acls.applying(member, resource_type, name)
                .any(|acl| has(acl, Permission::Deny) && is_as_wide(acl))
        };
        acls.applying_to_type(member, resource_type)
            .any(|acl| has(acl, Permission::Allow) && !is_overruled(acl))
    }
}

fn is_wildcard(acl: &Acl) -> bool {
    acl.pattern_type == PatternType::Literal && acl.resource_name == WILDCARD
}

/// Returns the name up to the word `connect`, if it is a usual name of a worker's topic.
fn connect_prefix(name: &str) -> Option<&str> {
    let prefix = CONNECT_ENDINGS
        .iter()
        .filter_map(|ending| name.strip_suffix(ending))
        .find(|prefix| prefix.ends_with("connect"))?;
    let head = prefix.strip_suffix("connect")?;

    (!head.ends_with(char::is_alphanumeric)).then_some(prefix)
}
