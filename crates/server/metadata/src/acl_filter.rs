//! The filters of DescribeAcls and DeleteAcls.
use crate::Error;
use protocol::{DescribeAclsRequest, delete_acls::request::DeleteAclsFilter};
use security::acl::{AclFilter, Operation, PatternFilter, PatternType, Permission, ResourceType};

/// In each enumeration, the number that matches all values.
const ANY: i8 = 1;
/// The pattern type that asks for all ACLs that apply to a resource.
const MATCH: i8 = 2;

/// A filter for ACLs as a request has it.
#[derive(Clone, Copy, Debug)]
pub struct WireAclFilter<'a> {
    resource_type: i8,
    resource_name: Option<&'a str>,
    pattern_type: i8,
    principal: Option<&'a str>,
    host: Option<&'a str>,
    operation: i8,
    permission_type: i8,
}

macro_rules! from_fields {
    ($($message:ty),*) => {$(
        impl<'a> From<&'a $message> for WireAclFilter<'a> {
            fn from(filter: &'a $message) -> Self {
                Self {
                    resource_type: filter.resource_type_filter,
                    resource_name: filter.resource_name_filter.as_deref(),
                    pattern_type: filter.pattern_type_filter,
                    principal: filter.principal_filter.as_deref(),
                    host: filter.host_filter.as_deref(),
                    operation: filter.operation,
                    permission_type: filter.permission_type,
                }
            }
        }
    )*};
}

from_fields!(DescribeAclsRequest, DeleteAclsFilter);

impl<'a> WireAclFilter<'a> {
    /// # Errors
    /// If a number is not known.
    pub fn parse(self) -> Result<AclFilter<'a>, Error> {
        let pattern = match self.pattern_type {
            MATCH => PatternFilter::Match,
            number => read("pattern type", number, PatternType::from_wire)?
                .map_or(PatternFilter::Any, PatternFilter::Exactly),
        };
        Ok(AclFilter {
            resource_type: read("resource type", self.resource_type, ResourceType::from_wire)?,
            resource_name: self.resource_name,
            pattern,
            principal: self.principal,
            host: self.host,
            operation: read("operation", self.operation, Operation::from_wire)?,
            permission: read(
                "permission type",
                self.permission_type,
                Permission::from_wire,
            )?,
        })
    }
}

fn read<T>(what: &str, number: i8, from_wire: fn(i8) -> Option<T>) -> Result<Option<T>, Error> {
    match from_wire(number) {
        None if number != ANY => Err(Error::InvalidRequest(format!(
            "{what} {number} is not known"
        ))),
        value => Ok(value),
    }
}
