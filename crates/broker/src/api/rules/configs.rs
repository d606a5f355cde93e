//! Requests about settings. Those of topics and groups have ACLs of their own, and all others belong to the cluster.
use super::{Access, Auditor, Permission, Rule, Ruling, each, message, permission, refused};
use crate::api::{
    audit,
    authorization::{Operation, ResourceType},
};
use ::metadata::ConfigResourceType;
use protocol::*;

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
        Some(ConfigResourceType::BrokerLogger) if is_controller && operation == Operation::AlterConfigs => {
            access.require_on_cluster(permission!(ClusterAction on Cluster))
        }
        Some(_) => access.require_on_cluster(on(ResourceType::Cluster)),
        None => Err(ErrorCode::INVALID_REQUEST),
    }
}

impl Rule for DescribeConfigsRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<DescribeConfigsResponse> {
        each(
            &mut self.resources,
            |response: &mut DescribeConfigsResponse| &mut response.results,
            |resource| {
                let (kind, name) = (resource.resource_type, &resource.resource_name);
                let code = require(access, Operation::DescribeConfigs, kind, name).err()?;
                Some(refused!(describe_configs::response::DescribeConfigsResult, code,
                error_message: message(code), resource_type: kind, resource_name: name.clone()))
            },
        )
    }
}

impl Rule for AlterConfigsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::ALTER_CONFIGS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<AlterConfigsResponse> {
        each(
            &mut self.resources,
            |response: &mut AlterConfigsResponse| &mut response.responses,
            |resource| {
                let (kind, name) = (resource.resource_type, &resource.resource_name);
                let code = require(access, Operation::AlterConfigs, kind, name).err()?;
                Some(refused!(alter_configs::response::AlterConfigsResourceResponse, code,
                error_message: message(code), resource_type: kind, resource_name: name.clone()))
            },
        )
    }
}

impl Rule for IncrementalAlterConfigsRequest {
    const AUDITOR: Option<Auditor<Self>> = Some(audit::INCREMENTAL_ALTER_CONFIGS);

    fn check(&mut self, access: &Access<'_>) -> Ruling<IncrementalAlterConfigsResponse> {
        each(
            &mut self.resources,
            |response: &mut IncrementalAlterConfigsResponse| &mut response.responses,
            |resource| {
                let (kind, name) = (resource.resource_type, &resource.resource_name);
                let code = require(access, Operation::AlterConfigs, kind, name).err()?;
                Some(refused!(incremental_alter_configs::response::AlterConfigsResourceResponse, code,
                error_message: message(code), resource_type: kind, resource_name: name.clone()))
            },
        )
    }
}
