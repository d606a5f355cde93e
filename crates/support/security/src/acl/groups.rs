//! Groups of users, which ACLs name as `Group:NAME`. Apache Kafka has none.
//!
//! A user is in the groups of the login, which a token or a certificate names, and in those that
//! the cluster keeps. A kept membership is the ACL that allows the user `READ` on the resource of
//! type `USER` that has the group's name. No request needs that permission, so it has no other
//! meaning, and memberships are stored, replicated and audited as all ACLs are. Groups do not nest.
use super::{Acl, Operation, PatternType, Permission, ResourceType};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use std::{collections::BTreeSet, iter};

/// What the principal of a group begins with.
pub const GROUP_PREFIX: &str = "Group:";

/// As the host in a filter of DescribeAcls, it asks who the sender is, which needs no permission.
///
/// Mainstem responds with one ACL. Its principal is [`Identity::to_text`], and its host is the
/// sender's address. Apache Kafka finds none.
pub const IDENTITY_FILTER: &str = "mainstem/identity";

/// As the host in a filter of DescribeAcls, it asks the broker's directory for the principal of the
/// filter. That needs Describe on the cluster.
///
/// Mainstem responds as to [`IDENTITY_FILTER`], with RESOURCE_NOT_FOUND if the directory lacks the
/// user, and with another error during an outage. No ACL means that no directory can have the name.
pub const DIRECTORY_FILTER: &str = "mainstem/directory";

/// Begins the line among a broker's problems which says that its directory does not respond. The
/// reason follows.
pub const DIRECTORY_OUTAGE: &str = "directory-unavailable ";

/// What a user name of PLAIN begins with if a trusted proxy speaks for the holder of a certificate.
/// [`Identity::to_text`] follows.
pub const FORWARDED_USER_PREFIX: &str = "certificate:";

/// The groups of a login, as principals such as `Group:shop`.
pub type Groups = BTreeSet<String>;

/// Who has logged in.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Identity {
    /// The principal with its type, such as `User:alice`.
    pub principal: String,
    /// The groups of the token or the certificate.
    pub groups: Groups,
}

impl Identity {
    /// Takes a principal with its type, and the names of groups without theirs.
    pub fn new(principal: String, group_names: &[&str]) -> Self {
        let mut groups = Groups::new();
        groups.extend(
            group_names
                .iter()
                .filter(|name| !name.is_empty())
                .map(|name| format!("{GROUP_PREFIX}{name}")),
        );
        Self { principal, groups }
    }

    /// Returns one word of ASCII: the principal and each group in base64, with dots between them.
    pub fn to_text(&self) -> String {
        iter::once(&self.principal)
            .chain(&self.groups)
            .map(|name| BASE64.encode(name))
            .collect::<Vec<_>>()
            .join(".")
    }

    /// Reads what [`Self::to_text`] has written.
    pub fn parse(text: &str) -> Option<Self> {
        let mut names = text
            .split('.')
            .map(|part| String::from_utf8(BASE64.decode(part).ok()?).ok());
        let mut identity = Self::new(names.next()?.filter(|name| name.contains(':'))?, &[]);
        for name in names {
            identity
                .groups
                .insert(name.filter(|name| name.starts_with(GROUP_PREFIX))?);
        }
        Some(identity)
    }
}

impl Acl {
    /// Whether it makes its principal a member of the group that is its resource.
    pub fn is_membership(&self) -> bool {
        (self.resource_type, self.pattern_type) == (ResourceType::User, PatternType::Literal)
            && (self.permission, self.operation) == (Permission::Allow, Operation::Read)
            && self.resource_name.starts_with(GROUP_PREFIX)
    }
}
