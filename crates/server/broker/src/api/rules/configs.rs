//! Requests about settings. Those of topics and groups have ACLs of their own, and all others
//! belong to the cluster.
use super::{Access, Auditor, Permission, Rule, Ruling, each, message, permission, refused};
use crate::api::{
    audit,
    authorization::{Operation, ResourceType},
};
use crate::context::audit_topic::{AuditTopic, PROTECTED};
use ::metadata::ConfigResourceType;
use protocol::*;
use wire::Text;

fn require(
    access: &Access<'_>,
    operation: Operation,
    resource_type: i8,
    name: &str,
) -> Result<(), ErrorCode> {
    let on = |resource_type| Permission::new(operation, resource_type);
    let is_controller = access.context.connection.is_for_controllers;
    match ConfigResourceType::from_wire(resource_type) {
        Some(ConfigResourceType::Topic) => access.require(on(ResourceType::Topic), name),
        Some(ConfigResourceType::Group) => access.require(on(ResourceType::Group), name),
        Some(ConfigResourceType::BrokerLogger)
            if is_controller && operation == Operation::AlterConfigs =>
        {
            access.require_on_cluster(permission!(ClusterAction on Cluster))
        }
        Some(_) => access.require_on_cluster(on(ResourceType::Cluster)),
        None => Err(ErrorCode::INVALID_REQUEST),
    }
}

/// Refuses to change the settings of the audit topic.
fn protect(
    access: &Access<'_>,
    resource_type: i8,
    name: &str,
) -> Option<(ErrorCode, Option<Text>)> {
    let is_topic = ConfigResourceType::from_wire(resource_type) == Some(ConfigResourceType::Topic);
    access
        .context
        .node()
        .audit_topic_named(name)
        .filter(|_| is_topic)?;
    Some((
        access.deny(permission!(AlterConfigs on Topic), name, &PROTECTED),
        Some(Text::from_static(PROTECTED)),
    ))
}

fn changes_fixed_setting(
    resource: &incremental_alter_configs::request::AlterConfigsResource,
) -> bool {
    resource
        .configs
        .iter()
        .any(|config| !AuditTopic::is_alterable(&config.name))
}

/// The rule of a request that needs one operation on each of its resources. Their results are in
/// the field `$list` of the response. `$is_change` says whether the audit topic must be protected
/// from what the request does to a resource.
macro_rules! rule {
    ($request:ident, $operation:ident, $auditor:expr, $is_change:expr, $list:ident: $($result:ident)::+) => {
        impl Rule for $request {
            const AUDITOR: Option<Auditor<Self>> = $auditor;

            fn check(&mut self, access: &Access<'_>) -> Ruling<Self::Response> {
                each(
                    &mut self.resources,
                    |response: &mut Self::Response| &mut response.$list,
                    |resource| {
                        let (kind, name) = (resource.resource_type, &resource.resource_name);
                        let (code, error_message) = match require(access, Operation::$operation, kind, name) {
                            Err(code) => (code, message(code)),
                            Ok(()) if $is_change(resource) => protect(access, kind, name)?,
                            Ok(()) => return None,
                        };
                        Some(refused!($($result)::+, code,
                            error_message: error_message, resource_type: kind, resource_name: name.clone()))
                    },
                )
            }
        }
    };
}

rule!(DescribeConfigsRequest, DescribeConfigs, None, |_| false,
    results: describe_configs::response::DescribeConfigsResult);
rule!(AlterConfigsRequest, AlterConfigs, Some(audit::ALTER_CONFIGS), |_| true,
    responses: alter_configs::response::AlterConfigsResourceResponse);
rule!(IncrementalAlterConfigsRequest, AlterConfigs, Some(audit::INCREMENTAL_ALTER_CONFIGS), changes_fixed_setting,
    responses: incremental_alter_configs::response::AlterConfigsResourceResponse);
