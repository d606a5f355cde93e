//! Changes of ACLs, users, quotas and delegation tokens.
use super::{Auditor, Change, change, list, set_all, set_by_resource, set_in_order, unless};
use ::metadata::ScramMechanism;
use base::ColdSort;
use protocol::*;
use security::acl::{Operation, PatternType, Permission, ResourceType};
use wire::Text;

/// Describes an ACL or a filter. In a filter, `ANY` stands for a part that is left open.
fn acl(
    resource: (i8, i8, &str),
    principal: &str,
    host: &str,
    operation: i8,
    permission: i8,
) -> Change {
    let resource_type = ResourceType::from_wire(resource.0).map_or(ANY, ResourceType::name);
    let pattern_type = PatternType::from_wire(resource.1).map_or(ANY, PatternType::name);
    let operation = Operation::from_wire(operation).map_or(ANY, Operation::name);
    let permission = Permission::from_wire(permission).map_or(ANY, Permission::name);
    let resource = format!("{resource_type}:{pattern_type}:{}", resource.2);
    change(
        resource,
        format!("{permission} {principal} from {host} to {operation}"),
    )
}

const ANY: &str = "ANY";

pub(crate) const CREATE_ACLS: Auditor<CreateAclsRequest> = Auditor {
    changes: |request| {
        let changes = request.creations.iter().map(|new| {
            let resource = (
                new.resource_type,
                new.resource_pattern_type,
                &*new.resource_name,
            );
            acl(
                resource,
                &new.principal,
                &new.host,
                new.operation,
                new.permission_type,
            )
        });
        changes.collect()
    },
    results: |response, changes| {
        set_in_order(
            changes,
            response.results.iter().map(|result| result.error_code),
        );
    },
};

/// A filter that has succeeded is replaced by the ACLs that it has deleted.
pub(crate) const DELETE_ACLS: Auditor<DeleteAclsRequest> = Auditor {
    changes: |request| {
        let changes = request.filters.iter().map(|filter| {
            let [name, principal, host] = [
                &filter.resource_name_filter,
                &filter.principal_filter,
                &filter.host_filter,
            ]
            .map(|part| part.as_deref().unwrap_or(ANY));
            let resource = (
                filter.resource_type_filter,
                filter.pattern_type_filter,
                name,
            );
            acl(
                resource,
                principal,
                host,
                filter.operation,
                filter.permission_type,
            )
        });
        changes.collect()
    },
    results: |response, changes| {
        set_in_order(
            changes,
            response
                .filter_results
                .iter()
                .map(|result| result.error_code),
        );
        changes.retain(|change| change.result != Some(ErrorCode::NONE));
        changes.extend(
            response
                .filter_results
                .iter()
                .flat_map(|result| &result.matching_acls)
                .map(|old| {
                    let resource = (old.resource_type, old.pattern_type, &*old.resource_name);
                    let deleted = acl(
                        resource,
                        &old.principal,
                        &old.host,
                        old.operation,
                        old.permission_type,
                    );
                    Change {
                        result: Some(ErrorCode(old.error_code)),
                        ..deleted
                    }
                }),
        );
    },
};

fn user(name: &str) -> String {
    format!("USER:{name}")
}

pub(crate) const ALTER_USER_SCRAM_CREDENTIALS: Auditor<AlterUserScramCredentialsRequest> =
    Auditor {
        changes: |request| {
            let deleted = request
                .deletions
                .iter()
                .map(|deletion| (&deletion.name, "delete", deletion.mechanism));
            let set = request
                .upsertions
                .iter()
                .map(|upsertion| (&upsertion.name, "set", upsertion.mechanism));
            let changes = deleted.chain(set).map(|(name, verb, mechanism)| {
                let bits = if mechanism == ScramMechanism::Sha256.to_wire() {
                    256
                } else {
                    512
                };
                change(user(name), format!("{verb} SCRAM-SHA-{bits}"))
            });
            changes.collect()
        },
        results: |response, changes| {
            set_by_resource(
                changes,
                0,
                response
                    .results
                    .iter()
                    .map(|result| (user(&result.user), result.error_code)),
            );
        },
    };

fn quota_entity<'a>(parts: impl Iterator<Item = (&'a Text, &'a Option<Text>)>) -> String {
    let mut parts: Vec<_> = parts
        .map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("<default>")))
        .collect();
    parts.cold_sort();
    format!("QUOTA:{}", parts.join(","))
}

pub(crate) const ALTER_CLIENT_QUOTAS: Auditor<AlterClientQuotasRequest> = Auditor {
    changes: |request| {
        let changes = request.entries.iter().map(|entry| {
            let operations = entry.ops.iter().map(|operation| match operation.remove {
                true => format!("delete {}", operation.key),
                false => format!("set {}={}", operation.key, operation.value),
            });
            change(
                quota_entity(
                    entry
                        .entity
                        .iter()
                        .map(|part| (&part.entity_type, &part.entity_name)),
                ),
                list(operations),
            )
        });
        unless(request.validate_only, changes)
    },
    results: |response, changes| {
        let results = response.entries.iter().map(|entry| {
            (
                quota_entity(
                    entry
                        .entity
                        .iter()
                        .map(|part| (&part.entity_type, &part.entity_name)),
                ),
                entry.error_code,
            )
        });
        set_by_resource(changes, 0, results);
    },
};

/// Requests name a token by its HMAC, which is its password.
const TOKEN: &str = "DELEGATION_TOKEN:";

pub(crate) const CREATE_DELEGATION_TOKEN: Auditor<CreateDelegationTokenRequest> = Auditor {
    changes: |request| {
        let owner = request
            .owner_principal_name
            .as_deref()
            .filter(|name| !name.is_empty());
        vec![change(
            TOKEN.to_owned(),
            owner
                .map(|name| format!("owner {name}"))
                .unwrap_or_default(),
        )]
    },
    results: |response, changes| {
        let detail = format!(
            "owner {}:{}",
            response.principal_type, response.principal_name
        );
        if response.error_code == ErrorCode::NONE.0 {
            *changes = vec![change(format!("{TOKEN}{}", response.token_id), detail)];
        }
        set_all(changes, response.error_code);
    },
};

fn set_expiry(changes: &mut [Change], code: i16, expiry_ms: i64) {
    changes
        .iter_mut()
        .for_each(|change| change.detail = format!("expires at {expiry_ms} ms"));
    set_all(changes, code);
}

pub(crate) const RENEW_DELEGATION_TOKEN: Auditor<RenewDelegationTokenRequest> = Auditor {
    changes: |_| vec![change(TOKEN.to_owned(), "")],
    results: |response, changes| {
        set_expiry(changes, response.error_code, response.expiry_timestamp_ms);
    },
};

pub(crate) const EXPIRE_DELEGATION_TOKEN: Auditor<ExpireDelegationTokenRequest> = Auditor {
    changes: |_| vec![change(TOKEN.to_owned(), "")],
    results: |response, changes| {
        set_expiry(changes, response.error_code, response.expiry_timestamp_ms);
    },
};
