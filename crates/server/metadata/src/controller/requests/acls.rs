//! CreateAcls and DeleteAcls. Whether the node has an authorizer, and whether the sender may ask,
//! is for the caller to check.
use super::{Decide, Moment, code_and_message, within_limit};
use crate::{
    AccessControlEntry, Error, MetadataImage, WireAclFilter,
    controller::{Decision, MAX_RECORDS_PER_REQUEST},
    feature,
};
use protocol::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, ErrorCode,
    create_acls::{request::AclCreation, response::AclCreationResult},
    delete_acls::{
        request::DeleteAclsFilter,
        response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl},
    },
    metadata_records::{AccessControlEntryRecord, RemoveAccessControlEntryRecord},
};
use security::acl::{
    Acl, CLUSTER_NAME, Hosts, Operation, PatternFilter, PatternType, Permission, ResourceType,
};
use std::collections::{BTreeMap, BTreeSet};
use wire::Text;

/// The most ACLs that a response to DeleteAcls lists. Several filters can match the same ACL.
const MAX_MATCHES: usize = 10 * MAX_RECORDS_PER_REQUEST;

impl Decide for CreateAclsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<CreateAclsResponse>, Error> {
        let mut created = BTreeSet::new();
        let mut records = Vec::new();
        let mut results = Vec::new();
        for creation in &self.creations {
            let outcome = validate(image, creation).map(|acl| {
                if !image.acl_index().contains(&acl) && created.insert(acl) {
                    records.push(record((moment.ids)(), creation).into());
                }
            });
            within_limit(&records, "ACLs")?;
            let (error_code, error_message) = code_and_message(&outcome);
            results.push(AclCreationResult {
                error_code,
                error_message,
            });
        }

        Ok(Decision {
            records,
            reply: CreateAclsResponse {
                results,
                ..Default::default()
            },
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> CreateAclsResponse {
        let result = AclCreationResult {
            error_code: code.0,
            error_message: Some(Text::copy_from(message)),
        };
        CreateAclsResponse {
            results: vec![result; self.creations.len()],
            ..Default::default()
        }
    }
}

fn record(id: uuid::Uuid, creation: &AclCreation) -> AccessControlEntryRecord {
    AccessControlEntryRecord {
        id,
        resource_type: creation.resource_type,
        resource_name: creation.resource_name.clone(),
        pattern_type: creation.resource_pattern_type,
        principal: creation.principal.clone(),
        host: creation.host.clone(),
        operation: creation.operation,
        permission_type: creation.permission_type,
    }
}

fn validate(image: &MetadataImage, creation: &AclCreation) -> Result<Acl, Error> {
    fn read<T>(what: &str, number: i8, from_wire: fn(i8) -> Option<T>) -> Result<T, Error> {
        from_wire(number)
            .ok_or_else(|| Error::InvalidRequest(format!("an ACL cannot have {what} {number}")))
    }
    let acl = Acl {
        resource_type: read(
            "resource type",
            creation.resource_type,
            ResourceType::from_wire,
        )?,
        resource_name: creation.resource_name.to_string(),
        pattern_type: read(
            "pattern type",
            creation.resource_pattern_type,
            PatternType::from_wire,
        )?,
        principal: creation.principal.to_string(),
        host: creation.host.to_string(),
        operation: read("operation", creation.operation, Operation::from_wire)?,
        permission: read(
            "permission type",
            creation.permission_type,
            Permission::from_wire,
        )?,
    };

    let Acl {
        resource_name: name,
        principal,
        host,
        ..
    } = &acl;
    let is_range = host.contains('/');
    if is_range && image.feature_level(feature::METADATA_VERSION) < feature::ADDRESS_RANGES_LEVEL {
        return Err(Error::UnsupportedVersion(format!(
            "the address range `{host}` needs metadata.version 4.4-IV1 or later; raise it with \
             kafka-features upgrade"
        )));
    }

    let fault = if name.is_empty() {
        "the resource name is empty; the literal name `*` matches all resources".to_owned()
    } else if acl.resource_type == ResourceType::Cluster && name != CLUSTER_NAME {
        format!("the name of the cluster in an ACL is `{CLUSTER_NAME}`, not `{name}`")
    } else if !principal.contains(':') {
        format!("the principal `{principal}` has no type; write it as `User:{principal}`")
    } else if host.is_empty() {
        "the host is empty; `*` matches all hosts".to_owned()
    } else if is_range && Hosts::parse(host).is_none() {
        format!("`{host}` is not an address range such as `10.0.0.0/8` or `2001:db8::/32`")
    } else {
        return Ok(acl);
    };
    Err(Error::InvalidRequest(fault))
}

type Candidate<'a> = (Acl, &'a AccessControlEntry);

impl Decide for DeleteAclsRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<DeleteAclsResponse>, Error> {
        // Tools delete many ACLs with one exact filter for each.
        let mut by_name = BTreeMap::<&str, Vec<Candidate<'_>>>::new();
        for entry in image.acls() {
            by_name
                .entry(&entry.resource_name)
                .or_default()
                .extend(entry.to_acl().map(|acl| (acl, &**entry)));
        }

        let mut deleted = BTreeSet::new();
        let mut matches = 0;
        let mut filter_results = Vec::new();
        for filter in &self.filters {
            let mut matching_acls = Vec::new();
            let outcome = matching(&by_name, filter).map(|entries| {
                deleted.extend(entries.iter().map(|entry| entry.id));
                matching_acls.extend(entries.into_iter().map(deleted_acl));
            });
            matches += matching_acls.len();
            if deleted.len() > MAX_RECORDS_PER_REQUEST || matches > MAX_MATCHES {
                return Err(Error::InvalidRequest(format!(
                    "one request can delete at most {MAX_RECORDS_PER_REQUEST} ACLs; use narrower \
                     filters"
                )));
            }

            let (error_code, error_message) = code_and_message(&outcome);
            filter_results.push(DeleteAclsFilterResult {
                error_code,
                error_message,
                matching_acls,
            });
        }

        let records = deleted
            .into_iter()
            .map(|id| RemoveAccessControlEntryRecord { id }.into())
            .collect();
        Ok(Decision {
            records,
            reply: DeleteAclsResponse {
                filter_results,
                ..Default::default()
            },
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> DeleteAclsResponse {
        let result = DeleteAclsFilterResult {
            error_code: code.0,
            error_message: Some(Text::copy_from(message)),
            matching_acls: Vec::new(),
        };
        DeleteAclsResponse {
            filter_results: vec![result; self.filters.len()],
            ..Default::default()
        }
    }
}

fn matching<'a>(
    by_name: &BTreeMap<&str, Vec<Candidate<'a>>>,
    filter: &DeleteAclsFilter,
) -> Result<Vec<&'a AccessControlEntry>, Error> {
    let filter = WireAclFilter::from(filter).parse()?;
    let select = |(acl, entry): &Candidate<'a>| filter.matches(acl).then_some(*entry);
    Ok(
        match filter
            .resource_name
            .filter(|_| filter.pattern != PatternFilter::Match)
        {
            Some(name) => by_name
                .get(name)
                .into_iter()
                .flatten()
                .filter_map(select)
                .collect(),
            None => by_name.values().flatten().filter_map(select).collect(),
        },
    )
}

fn deleted_acl(entry: &AccessControlEntry) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_code: ErrorCode::NONE.0,
        error_message: None,
        resource_type: entry.resource_type,
        resource_name: entry.resource_name.clone(),
        pattern_type: entry.pattern_type,
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        operation: entry.operation,
        permission_type: entry.permission_type,
    }
}
