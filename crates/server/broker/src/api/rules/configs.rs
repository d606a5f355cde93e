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

impl Rule for DescribeConfigsRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<Self::Response> {
        use describe_configs::response::DescribeConfigsResult;
        each(
            &mut self.resources,
            |response: &mut Self::Response| &mut response.results,
            |resource| {
                if asks_only_for_release(resource) {
                    return None;
                }

                let (kind, name) = (resource.resource_type, &resource.resource_name);
                let code = require(access, Operation::DescribeConfigs, kind, name).err()?;
                Some(refused!(DescribeConfigsResult, code,
                    error_message: message(code), resource_type: kind, resource_name: name.clone()))
            },
        )
    }
}

/// SQL servers and Connect workers must learn of a confirmed upgrade, and have no right on the
/// cluster.
fn asks_only_for_release(resource: &describe_configs::request::DescribeConfigsResource) -> bool {
    let is_broker = resource.resource_type == ConfigResourceType::Broker.to_wire();
    let is_public = |key: &Text| [release::BROKER_STATE, release::BROKER_LEVEL].contains(&&**key);

    // Without any key, the response would have all settings.
    let keys = resource.configuration_keys.as_deref().unwrap_or_default();
    is_broker && !keys.is_empty() && keys.iter().all(is_public)
}

rule!(AlterConfigsRequest, AlterConfigs, Some(audit::ALTER_CONFIGS), |_| true,
    responses: alter_configs::response::AlterConfigsResourceResponse);
rule!(IncrementalAlterConfigsRequest, AlterConfigs, Some(audit::INCREMENTAL_ALTER_CONFIGS), changes_fixed_setting,
    responses: incremental_alter_configs::response::AlterConfigsResourceResponse);

#[cfg(test)]
mod tests {
    use super::*;
    use ConfigResourceType::{Broker, Topic};
    use release::{BROKER_LEVEL, BROKER_STATE};

    #[test]
    fn only_the_release_of_a_broker_needs_no_right() {
        for (kind, keys, is_public) in [
            (Broker, Some(&[BROKER_STATE, BROKER_LEVEL][..]), true),
            (Broker, Some(&[BROKER_STATE, "super.users"]), false),
            (Broker, Some(&[]), false),
            (Broker, None, false),
            (Topic, Some(&[BROKER_STATE]), false),
        ] {
            let resource = describe_configs::request::DescribeConfigsResource {
                resource_type: kind.to_wire(),
                resource_name: Text::from_static("1"),
                configuration_keys: keys
                    .map(|it| it.iter().copied().map(Text::from_static).collect()),
            };
            assert_eq!(asks_only_for_release(&resource), is_public, "{keys:?}");
        }
    }
}
