//! Credentials and access rules as the image keeps them. What they allow is decided by `security`.
use bytes::Bytes;
use protocol::metadata_records::DelegationTokenRecord;
use security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use std::fmt;
use uuid::Uuid;
use wire::Text;

/// The hash function of a SCRAM credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScramMechanism {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

impl ScramMechanism {
    /// Reads the number that the protocol uses. `None` if it is unknown.
    pub fn from_wire(value: i8) -> Option<Self> {
        match value {
            1 => Some(Self::Sha256),
            2 => Some(Self::Sha512),
            _ => None,
        }
    }

    /// Returns the number that the protocol uses.
    pub fn to_wire(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }
}

/// What a server stores in place of a user's password (RFC 5802).
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// The salt of the password's hash.
    pub salt: Bytes,
    /// Verifies the client's proof.
    pub stored_key: Bytes,
    /// Signs the server's response.
    pub server_key: Bytes,
    /// How often the password was hashed.
    pub iterations: i32,
}

/// Never the keys.
impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

/// The enumerations are Kafka's numbers, so that a value of a later version survives a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessControlEntry {
    /// The id of the ACL.
    pub id: Uuid,
    /// Kafka's number of the resource type.
    pub resource_type: i8,
    /// The name of the resource, or its prefix.
    pub resource_name: Text,
    /// Kafka's number for how the name is matched.
    pub pattern_type: i8,
    /// Whom the ACL is for, such as `User:alice`.
    pub principal: Text,
    /// The client address that the ACL is for, or `*`.
    pub host: Text,
    /// Kafka's number of the operation.
    pub operation: i8,
    /// Kafka's number for whether the operation is allowed or denied.
    pub permission_type: i8,
}

impl AccessControlEntry {
    /// Returns the rule. `None` if it has a number of a later version, so that it applies to no
    /// request.
    pub fn to_acl(&self) -> Option<Acl> {
        Some(Acl {
            resource_type: ResourceType::from_wire(self.resource_type)?,
            resource_name: self.resource_name.to_string(),
            pattern_type: PatternType::from_wire(self.pattern_type)?,
            principal: self.principal.to_string(),
            host: self.host.to_string(),
            operation: Operation::from_wire(self.operation)?,
            permission: Permission::from_wire(self.permission_type)?,
        })
    }
}

/// A token with which a client authenticates as its owner (KIP-48).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    /// The id of the token.
    pub token_id: Text,
    /// The principal that the token stands for.
    pub owner: Text,
    /// The principal that created it.
    pub requester: Text,
    /// The principals that may renew it.
    pub renewers: Vec<Text>,
    /// When it was created, in milliseconds since 1970.
    pub issue_timestamp_ms: i64,
    /// The time beyond which it cannot be renewed.
    pub max_timestamp_ms: i64,
    /// When it expires unless it is renewed.
    pub expiration_timestamp_ms: i64,
}

impl DelegationToken {
    /// Whether it can no longer be used or renewed. The controller removes it some time later.
    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expiration_timestamp_ms.min(self.max_timestamp_ms) < now_ms
    }

    pub(crate) fn to_record(&self) -> DelegationTokenRecord {
        DelegationTokenRecord {
            owner: self.owner.clone(),
            requester: self.requester.clone(),
            renewers: self.renewers.clone(),
            issue_timestamp: self.issue_timestamp_ms,
            max_timestamp: self.max_timestamp_ms,
            expiration_timestamp: self.expiration_timestamp_ms,
            token_id: self.token_id.clone(),
        }
    }
}
