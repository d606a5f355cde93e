//! Selects ACLs, for DescribeAcls and DeleteAcls.
use super::{Acl, Operation, PatternType, Permission, ResourceType};

/// How a filter compares its resource name with the pattern of an ACL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// The ACL has exactly this name, with any pattern type.
    #[default]
    Any,
    /// The ACL applies to the resource of this name: also by a prefix or the wildcard.
    Match,
    /// The ACL has exactly this name and this pattern type.
    Exactly(PatternType),
}

/// A condition on ACLs. `None` matches everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AclFilter<'a> {
    /// The resource type of the ACL.
    pub resource_type: Option<ResourceType>,
    /// A name, compared as `pattern` says.
    pub resource_name: Option<&'a str>,
    /// How the name is compared.
    pub pattern: PatternFilter,
    /// The principal as the ACL spells it.
    pub principal: Option<&'a str>,
    /// The host as the ACL spells it.
    pub host: Option<&'a str>,
    /// The operation that the ACL names.
    pub operation: Option<Operation>,
    /// Whether the ACL allows or denies.
    pub permission: Option<Permission>,
}

impl AclFilter<'_> {
    /// Whether the ACL meets the condition.
    pub fn matches(&self, acl: &Acl) -> bool {
        let has_name = || {
            self.resource_name
                .is_none_or(|name| name == acl.resource_name)
        };
        self.resource_type
            .is_none_or(|resource_type| resource_type == acl.resource_type)
            && self
                .operation
                .is_none_or(|operation| operation == acl.operation)
            && self
                .permission
                .is_none_or(|permission| permission == acl.permission)
            && self
                .principal
                .is_none_or(|principal| principal == acl.principal)
            && self.host.is_none_or(|host| host == acl.host)
            && match self.pattern {
                PatternFilter::Any => has_name(),
                PatternFilter::Match => {
                    self.resource_name.is_none_or(|name| acl.matches_name(name))
                }
                PatternFilter::Exactly(pattern_type) => {
                    pattern_type == acl.pattern_type && has_name()
                }
            }
    }
}
