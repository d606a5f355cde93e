//! Access control lists, with the semantics of Kafka's `StandardAuthorizer`.
//!
//! An [`Acl`] allows or denies an operation on the resources that its pattern matches, for a
//! principal on some hosts. [`Acls`] is an index of them, and an [`Authorizer`] decides with it.
//! Its [`Verdict`] names the ACL that has decided.
//!
//! Sources: KIP-11, KIP-290 (prefixes), KIP-801 (`StandardAuthorizer`), KIP-679 (by resource type),
//! KIP-1276 (address ranges).
mod authorizer;
mod filter;
mod groups;
mod host;
mod index;
#[cfg(test)]
mod tests;

pub use authorizer::{
    Authorizer, InvalidPrincipal, Member, PLATFORM_ENTRY, PLATFORM_PREFIXES, Subject, Verdict,
};
pub use filter::{AclFilter, PatternFilter};
pub use groups::{
    DIRECTORY_FILTER, DIRECTORY_OUTAGE, FORWARDED_USER_PREFIX, GROUP_PREFIX, Groups,
    IDENTITY_FILTER, Identity,
};
pub use host::Hosts;
pub use index::Acls;
use std::fmt;

/// The only name of the resource type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// As a literal resource name or as a host, it matches all of them.
pub const WILDCARD: &str = "*";
/// The principal that matches all principals.
pub const ANY_PRINCIPAL: &str = "User:*";

macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $number:literal, $text:literal;)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum $name { $($(#[$variant_doc])* $variant = $number,)* }

        impl $name {
            /// All values, in the order of their numbers.
            pub const VALUES: &[Self] = &[$(Self::$variant,)*];

            /// Reads the number that the protocol uses. `None` if it is unknown, or only for filters.
            pub fn from_wire(number: i8) -> Option<Self> {
                Self::VALUES.iter().copied().find(|value| value.to_wire() == number)
            }

            /// Returns the number that the protocol uses.
            pub const fn to_wire(self) -> i8 {
                self as i8
            }

            /// Returns the name that Kafka's tools print.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

numbered! {
    /// What is done to a resource.
    Operation {
        /// In an ACL, every operation.
        All = 2, "ALL";
        /// Consume from a topic, or be a member of a group.
        Read = 3, "READ";
        /// Produce to a topic, or use a transactional id.
        Write = 4, "WRITE";
        /// Create a topic.
        Create = 5, "CREATE";
        /// Delete a topic, its records, or a group.
        Delete = 6, "DELETE";
        /// Add partitions to a topic, or administer the cluster.
        Alter = 7, "ALTER";
        /// See the resource and its state.
        Describe = 8, "DESCRIBE";
        /// Act as a node of the cluster.
        ClusterAction = 9, "CLUSTER_ACTION";
        /// Read settings.
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        /// Change settings.
        AlterConfigs = 11, "ALTER_CONFIGS";
        /// Get a producer id.
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        /// Create delegation tokens for a user.
        CreateTokens = 13, "CREATE_TOKENS";
        /// See the delegation tokens of a user.
        DescribeTokens = 14, "DESCRIBE_TOKENS";
        /// Take part in a two-phase commit (KIP-939).
        TwoPhaseCommit = 15, "TWO_PHASE_COMMIT";
    }
}

numbered! {
    /// The kind of a resource.
    ResourceType {
        /// A topic.
        Topic = 2, "TOPIC";
        /// A group of any kind.
        Group = 3, "GROUP";
        /// The cluster, whose name is [`CLUSTER_NAME`].
        Cluster = 4, "CLUSTER";
        /// A transactional id.
        TransactionalId = 5, "TRANSACTIONAL_ID";
        /// A delegation token, by its id.
        DelegationToken = 6, "DELEGATION_TOKEN";
        /// A principal as the owner of delegation tokens.
        User = 7, "USER";
    }
}

numbered! {
    /// How the resource name of an ACL is matched.
    PatternType {
        /// The whole name, or [`WILDCARD`].
        Literal = 3, "LITERAL";
        /// The beginning of the name.
        Prefixed = 4, "PREFIXED";
    }
}

numbered! {
    /// Whether an ACL allows or denies.
    Permission {
        /// It wins over every ACL that allows.
        Deny = 2, "DENY";
        /// It holds unless an ACL denies.
        Allow = 3, "ALLOW";
    }
}

impl ResourceType {
    /// Returns the operations that a request can need on a resource of this type.
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
            DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => &[
                Read,
                Write,
                Create,
                Delete,
                Alter,
                Describe,
                DescribeConfigs,
                AlterConfigs,
            ],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// The kind of the resources that it is about.
    pub resource_type: ResourceType,
    /// Their name, or its prefix.
    pub resource_name: String,
    /// How `resource_name` is matched.
    pub pattern_type: PatternType,
    /// Whom it is for, such as `User:alice`.
    pub principal: String,
    /// The client addresses that it is for: see [`Hosts`].
    pub host: String,
    /// What it allows or denies.
    pub operation: Operation,
    /// Whether it allows or denies.
    pub permission: Permission,
}

impl Acl {
    /// Whether the pattern matches a resource of the ACL's type.
    pub fn matches_name(&self, name: &str) -> bool {
        match self.pattern_type {
            PatternType::Literal => self.resource_name == name || self.resource_name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.resource_name),
        }
    }

    /// Whether it decides on the operation. Who may use or change a resource may also describe it;
    /// a denial implies nothing.
    pub fn covers(&self, operation: Operation) -> bool {
        use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
        let is_implied = matches!(
            (self.operation, operation),
            (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        );
        self.operation == All
            || self.operation == operation
            || is_implied && self.permission == Permission::Allow
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            resource_type,
            resource_name,
            pattern_type,
            principal,
            host,
            operation,
            permission,
        } = self;
        write!(
            f,
            "{permission} {principal} from {host} to {operation} \
             {resource_type}:{pattern_type}:{resource_name}"
        )
    }
}
