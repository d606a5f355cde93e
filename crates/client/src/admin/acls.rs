use super::{Admin, Each, check, fanout::Target, route::Call, words::codes};
use crate::Error;
use base::{ColdSort, CollectOrdered};
use protocol::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest,
    create_acls::request::AclCreation,
    delete_acls::{request::DeleteAclsFilter, response::DeleteAclsMatchingAcl},
};
use std::{collections::BTreeSet, fmt};

codes! {
    /// An operation on a resource. Each type of resource has some of them.
    AclOperation is "an operation", else "UNKNOWN" {
        /// Only for filters.
        Any = 1 "ANY",
        /// Every operation.
        All = 2 "ALL",
        /// Consuming from a topic, or joining a group.
        Read = 3 "READ",
        /// Producing to a topic, or using a transactional id.
        Write = 4 "WRITE",
        /// Creating a topic.
        Create = 5 "CREATE",
        /// Deleting a topic, its records or a group.
        Delete = 6 "DELETE",
        /// Changing the partitions of a topic, or the cluster.
        Alter = 7 "ALTER",
        /// Reading metadata and offsets.
        Describe = 8 "DESCRIBE",
        /// Requests between brokers.
        ClusterAction = 9 "CLUSTER_ACTION",
        /// Reading settings.
        DescribeConfigs = 10 "DESCRIBE_CONFIGS",
        /// Changing settings.
        AlterConfigs = 11 "ALTER_CONFIGS",
        /// Getting a producer id for idempotent writes.
        IdempotentWrite = 12 "IDEMPOTENT_WRITE",
        /// Creating delegation tokens for a user.
        CreateTokens = 13 "CREATE_TOKENS",
        /// Listing the delegation tokens of a user.
        DescribeTokens = 14 "DESCRIBE_TOKENS",
        /// Taking part in a two-phase commit (KIP-939).
        TwoPhaseCommit = 15 "TWO_PHASE_COMMIT",
    }
}

codes! {
    /// Whether an entry allows or denies.
    AclPermission is "a permission", else "UNKNOWN" {
        /// Only for filters.
        Any = 1 "ANY",
        /// Counts more than `Allow`.
        Deny = 2 "DENY",
        /// Permits the operation, unless another entry denies it.
        Allow = 3 "ALLOW",
    }
}

codes! {
    /// The kind of a resource.
    AclResourceType is "a resource type", else "UNKNOWN" {
        /// Only for filters.
        Any = 1 "ANY",
        /// Topics, by name.
        Topic = 2 "TOPIC",
        /// Groups of all types, by group id.
        Group = 3 "GROUP",
        /// Its only name is `kafka-cluster`.
        Cluster = 4 "CLUSTER",
        /// Transactional producers, by transactional id.
        TransactionalId = 5 "TRANSACTIONAL_ID",
        /// Delegation tokens, by token id.
        DelegationToken = 6 "DELEGATION_TOKEN",
        /// Principals whose delegation tokens can be created or seen (KIP-373).
        User = 7 "USER",
    }
}

codes! {
    /// How the name of a resource pattern is compared (KIP-290).
    PatternType is "a pattern type", else "UNKNOWN" {
        /// Only for filters. Matches all patterns with this name.
        Any = 1 "ANY",
        /// Only for filters. Matches all patterns that apply to a resource with this name.
        Match = 2 "MATCH",
        /// Exactly this name, or `*` for all names.
        Literal = 3 "LITERAL",
        /// All names that begin with this.
        Prefixed = 4 "PREFIXED",
    }
}

/// The only name for [`AclResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// The resources that an entry is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourcePattern {
    /// The type of the resource.
    pub resource_type: AclResourceType,
    /// The name of the resource, its prefix, or `*`.
    pub name: String,
    /// How the name is compared.
    pub pattern_type: PatternType,
}

/// An entry of access control: it allows or denies somebody an operation on some resources.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclBinding {
    /// The resources that the entry is about.
    pub pattern: ResourcePattern,
    /// `User:alice`, or `User:*` for everybody.
    pub principal: String,
    /// An address, or `*` for all hosts.
    pub host: String,
    /// The operation on the resource.
    pub operation: AclOperation,
    /// Whether the operation is allowed or denied.
    pub permission: AclPermission,
}

/// Selects entries. `None` and `Any` match everything, and [`AclFilter::any`] matches all entries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AclFilter {
    /// The type of the resource.
    pub resource_type: AclResourceType,
    /// The name in the resource pattern. `None` matches all.
    pub name: Option<String>,
    /// How the name is compared.
    pub pattern_type: PatternType,
    /// The principal, such as `User:alice`. `None` matches all.
    pub principal: Option<String>,
    /// The host of the client. `None` matches all.
    pub host: Option<String>,
    /// The operation on the resource.
    pub operation: AclOperation,
    /// Whether the operation is allowed or denied.
    pub permission: AclPermission,
}

impl AclFilter {
    /// Matches all entries.
    pub const fn any() -> Self {
        Self {
            resource_type: AclResourceType::Any,
            name: None,
            pattern_type: PatternType::Any,
            principal: None,
            host: None,
            operation: AclOperation::Any,
            permission: AclPermission::Any,
        }
    }
}

impl From<&AclBinding> for AclFilter {
    /// Matches only this entry.
    fn from(acl: &AclBinding) -> Self {
        Self {
            resource_type: acl.pattern.resource_type,
            name: Some(acl.pattern.name.clone()),
            pattern_type: acl.pattern.pattern_type,
            principal: Some(acl.principal.clone()),
            host: Some(acl.host.clone()),
            operation: acl.operation,
            permission: acl.permission,
        }
    }
}

/// Writes it like `kafka-acls`.
impl fmt::Display for ResourcePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "ResourcePattern(resourceType={}, name={}, patternType={})",
            self.resource_type, self.name, self.pattern_type
        )
    }
}

/// Writes it like `kafka-acls`, without the resource.
impl fmt::Display for AclBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "(principal={}, host={}, operation={}, permissionType={})",
            self.principal, self.host, self.operation, self.permission
        )
    }
}

impl fmt::Display for AclFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let any = |text: &Option<String>| text.clone().unwrap_or_else(|| "ANY".to_owned());
        write!(
            f,
            "filter (resourceType={}, name={}, patternType={}, principal={}, host={}, \
             operation={}, permissionType={})",
            self.resource_type,
            any(&self.name),
            self.pattern_type,
            any(&self.principal),
            any(&self.host),
            self.operation,
            self.permission
        )
    }
}

impl Admin {
    /// Returns the entries that match a filter, sorted. It can be dropped at any time.
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<AclBinding>, Error> {
        self.one(
            Target::Any,
            "ACLs",
            |_| DescribeAclsRequest {
                resource_type_filter: filter.resource_type.code(),
                resource_name_filter: filter.name.as_ref().map(Into::into),
                pattern_type_filter: filter.pattern_type.code(),
                principal_filter: filter.principal.as_ref().map(Into::into),
                host_filter: filter.host.as_ref().map(Into::into),
                operation: filter.operation.code(),
                permission_type: filter.permission.code(),
            },
            |response| {
                check(
                    "ACLs",
                    response.error_code,
                    response.error_message.as_deref(),
                )?;

                let mut acls = Vec::new();
                for resource in &response.resources {
                    let pattern = ResourcePattern {
                        resource_type: AclResourceType::from_code(resource.resource_type),
                        name: resource.resource_name.to_string(),
                        pattern_type: PatternType::from_code(resource.pattern_type),
                    };
                    acls.extend(resource.acls.iter().map(|acl| AclBinding {
                        pattern: pattern.clone(),
                        principal: acl.principal.to_string(),
                        host: acl.host.to_string(),
                        operation: AclOperation::from_code(acl.operation),
                        permission: AclPermission::from_code(acl.permission_type),
                    }));
                }

                acls.cold_sort();
                Ok(acls)
            },
        )
        .await
    }

    /// Creates entries. It is not an error if an entry already exists. If this call is dropped, the
    /// entries may still be created.
    pub async fn create_acls(&self, acls: &[AclBinding]) -> Each<AclBinding, ()> {
        self.each(
            Call::new(acls.iter().cloned(), |_| Target::Any),
            |acls, _| CreateAclsRequest {
                creations: acls.iter().map(write_creation).collect(),
            },
            |requested, response| {
                // The responses have the same order.
                let responses =
                    requested
                        .keys
                        .iter()
                        .zip(&response.results)
                        .map(|(acl, result)| {
                            let outcome = check(
                                acl.to_string(),
                                result.error_code,
                                result.error_message.as_deref(),
                            );
                            (acl.clone(), outcome)
                        });
                Ok(responses.collect())
            },
        )
        .await
    }

    /// Deletes the entries that match each filter, and returns them. An entry that could not be
    /// deleted has its error. If this call is dropped, the entries may still be deleted.
    pub async fn delete_acls(
        &self,
        filters: &[AclFilter],
    ) -> Each<AclFilter, Vec<(AclBinding, Result<(), Error>)>> {
        self.each(
            Call::new(filters.iter().cloned(), |_| Target::Any),
            |filters, _| DeleteAclsRequest {
                filters: filters.iter().map(write_filter).collect(),
            },
            |requested, response| {
                // The responses have the same order.
                let responses =
                    requested
                        .keys
                        .iter()
                        .zip(&response.filter_results)
                        .map(|(filter, result)| {
                            let outcome = check(
                                filter.to_string(),
                                result.error_code,
                                result.error_message.as_deref(),
                            );
                            (
                                filter.clone(),
                                outcome.map(|()| {
                                    result.matching_acls.iter().map(read_deleted).collect()
                                }),
                            )
                        });
                Ok(responses.collect())
            },
        )
        .await
    }
}

fn write_creation(acl: &AclBinding) -> AclCreation {
    AclCreation {
        resource_type: acl.pattern.resource_type.code(),
        resource_name: acl.pattern.name.as_str().into(),
        resource_pattern_type: acl.pattern.pattern_type.code(),
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    }
}

fn write_filter(filter: &AclFilter) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: filter.resource_type.code(),
        resource_name_filter: filter.name.as_ref().map(Into::into),
        pattern_type_filter: filter.pattern_type.code(),
        principal_filter: filter.principal.as_ref().map(Into::into),
        host_filter: filter.host.as_ref().map(Into::into),
        operation: filter.operation.code(),
        permission_type: filter.permission.code(),
    }
}

fn read_deleted(acl: &DeleteAclsMatchingAcl) -> (AclBinding, Result<(), Error>) {
    let binding = AclBinding {
        pattern: ResourcePattern {
            resource_type: AclResourceType::from_code(acl.resource_type),
            name: acl.resource_name.to_string(),
            pattern_type: PatternType::from_code(acl.pattern_type),
        },
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: AclOperation::from_code(acl.operation),
        permission: AclPermission::from_code(acl.permission_type),
    };

    let response = check(
        binding.to_string(),
        acl.error_code,
        acl.error_message.as_deref(),
    );
    (binding, response)
}

/// Reads a set of operations. Bit `n` is the operation with the code `n` (KIP-430). The smallest
/// number means that it was not asked for.
pub(super) fn authorized_operations(bits: i32) -> Option<BTreeSet<AclOperation>> {
    if bits == i32::MIN {
        return None;
    }
    let operations = AclOperation::ALL
        .iter()
        .copied()
        .filter(|operation| bits >> operation.code() & 1 == 1);
    Some(operations.collect_set())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_bits() {
        use AclOperation::{Alter, Read, TwoPhaseCommit};
        for (bits, expected) in [
            (i32::MIN, None),
            (0, Some(vec![])),
            (1 << 3 | 1 << 7, Some(vec![Read, Alter])),
            (1 << 15 | 1 << 0 | 1 << 30, Some(vec![TwoPhaseCommit])),
        ] {
            assert_eq!(
                authorized_operations(bits),
                expected.map(|list| list.into_iter().collect()),
                "{bits}"
            );
        }
    }

    #[test]
    fn entries_read_as_in_kafkas_tool() {
        let acl = AclBinding {
            pattern: ResourcePattern {
                resource_type: AclResourceType::Topic,
                name: "orders".to_owned(),
                pattern_type: PatternType::Prefixed,
            },
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: AclOperation::DescribeConfigs,
            permission: AclPermission::Allow,
        };
        assert_eq!(
            acl.pattern.to_string(),
            "ResourcePattern(resourceType=TOPIC, name=orders, patternType=PREFIXED)"
        );
        assert_eq!(
            acl.to_string(),
            "(principal=User:alice, host=*, operation=DESCRIBE_CONFIGS, permissionType=ALLOW)"
        );
    }
}
