//! DescribeAcls (key 29, v1-v3): the ACLs that match a filter, by resource pattern.
//!
//! Versions: v2 flexible; v3 the resource type `User` (KIP-373).
//! Errors: SECURITY_DISABLED without an authorizer, INVALID_REQUEST for an unknown number in the
//! filter.
//!
//! The host [`IDENTITY_FILTER`] asks for the sender's own principal and groups instead, and
//! [`DIRECTORY_FILTER`] for those of a user in the directory.
use super::*;
use crate::context::{security::lookups::Lookup, zookeeper};
use ::metadata::WireAclFilter;
use protocol::describe_acls::response::{AclDescription, DescribeAclsResource};
use protocol::{DescribeAclsRequest, DescribeAclsResponse};
use security::acl::{self, DIRECTORY_FILTER, IDENTITY_FILTER};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DescribeAcls,
    versions: 1..=3,
    authorization: Authorization::AllOf(&[permission!(Describe on Cluster)]),
};

pub(crate) const NO_AUTHORIZER: &str = "this node has no authorizer, so there are no ACLs; set \
     authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

pub(crate) async fn handle(
    context: &RequestContext,
    request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    if request.host_filter.as_deref() == Some(IDENTITY_FILTER) {
        return identity(context, &context.requester().principal.identity);
    }
    if request.host_filter.as_deref() == Some(DIRECTORY_FILTER) {
        let principal = request.principal_filter.as_deref().unwrap_or_default();
        return Box::pin(directory_user(context, principal)).await;
    }

    if context.node().access_control.is_none() && !zookeeper::stores_acls(&context.node().config) {
        return failed(ErrorCode::SECURITY_DISABLED, NO_AUTHORIZER);
    }

    let filter = match WireAclFilter::from(&request).parse() {
        Ok(filter) => filter,
        Err(error) => return failed(error.code(), &error.to_string()),
    };
    let image = context.node().image();
    let mut by_pattern = BTreeMap::<_, BTreeSet<_>>::new();

    for entry in image
        .acls()
        .filter(|entry| entry.to_acl().is_some_and(|acl| filter.matches(&acl)))
    {
        let acls = by_pattern
            .entry((
                entry.resource_type,
                &entry.resource_name,
                entry.pattern_type,
            ))
            .or_default();
        acls.insert((
            &entry.principal,
            &entry.host,
            entry.operation,
            entry.permission_type,
        ));
    }

    let resources = by_pattern
        .into_iter()
        .map(|((resource_type, name, pattern_type), acls)| {
            let acls = acls
                .into_iter()
                .map(
                    |(principal, host, operation, permission_type)| AclDescription {
                        principal: principal.clone(),
                        host: host.clone(),
                        operation,
                        permission_type,
                    },
                );
            DescribeAclsResource {
                resource_type,
                resource_name: name.clone(),
                pattern_type,
                acls: acls.collect(),
            }
        });
    DescribeAclsResponse {
        error_message: None,
        resources: resources.collect(),
        ..Default::default()
    }
}

async fn directory_user(context: &RequestContext, principal: &str) -> DescribeAclsResponse {
    let node = context.node();
    let image = node.image();
    match node
        .security
        .look_up(context.listener_name(), principal, &image)
        .await
    {
        Lookup::Found(user) => identity(context, &user),
        Lookup::NotApplicable => DescribeAclsResponse::default(),
        Lookup::Missing => failed(
            ErrorCode::RESOURCE_NOT_FOUND,
            "the directory has no such user",
        ),
        Lookup::Unavailable => failed(
            ErrorCode::UNKNOWN_SERVER_ERROR,
            "the directory does not respond",
        ),
    }
}

fn failed(code: ErrorCode, message: &str) -> DescribeAclsResponse {
    DescribeAclsResponse {
        error_code: code.0,
        error_message: Some(Text::copy_from(message)),
        ..Default::default()
    }
}

fn identity(context: &RequestContext, user: &acl::Identity) -> DescribeAclsResponse {
    let entry = AclDescription {
        principal: user.to_text().into(),
        host: context.requester().address.to_string().into(),
        operation: acl::Operation::Describe.to_wire(),
        permission_type: acl::Permission::Allow.to_wire(),
    };
    let resource = DescribeAclsResource {
        resource_type: acl::ResourceType::User.to_wire(),
        resource_name: Text::copy_from(&user.principal),
        pattern_type: acl::PatternType::Literal.to_wire(),
        acls: vec![entry],
    };
    DescribeAclsResponse {
        error_message: None,
        resources: vec![resource],
        ..Default::default()
    }
}
