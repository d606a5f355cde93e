//! The permissions that each API declares (KIP-11). `rules` says which of them a request needs, and
//! `access` checks them.
use protocol::ErrorCode;
pub(crate) use security::acl::{Operation, ResourceType};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Permission {
    pub operation: Operation,
    pub resource_type: ResourceType,
}

/// What a principal needs to use an API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Authorization {
    Anyone,
    AllOf(&'static [Permission]),
    AnyOf(&'static [Permission]),
    /// The content of the request says which of these it needs.
    ByRequest(&'static [Permission]),
}

impl Authorization {
    pub(super) fn permissions(self) -> &'static [Permission] {
        match self {
            Self::Anyone => &[],
            Self::AllOf(permissions) | Self::AnyOf(permissions) | Self::ByRequest(permissions) => {
                permissions
            }
        }
    }
}

/// `permission!(Read on Topic)`. It does not compile if the resource type has no such operation.
macro_rules! permission {
    ($operation:ident on $resource_type:ident) => {
        const {
            $crate::api::authorization::Permission::new(
                $crate::api::authorization::Operation::$operation,
                $crate::api::authorization::ResourceType::$resource_type,
            )
        }
    };
}

pub(crate) use permission;

impl Permission {
    pub(crate) const fn new(operation: Operation, resource_type: ResourceType) -> Self {
        // Kafka accepts this one for DeleteTopics, but never lists it among the authorized
        // operations.
        let mut exists = matches!(
            (operation, resource_type),
            (Operation::Delete, ResourceType::Cluster)
        );
        let mut operations = resource_type.operations();
        while let [first, rest @ ..] = operations {
            exists |= first.to_wire() == operation.to_wire();
            operations = rest;
        }
        assert!(exists, "the resource type has no such operation");
        Self {
            operation,
            resource_type,
        }
    }

    /// The error for a client that lacks it.
    pub(crate) fn error_code(self) -> ErrorCode {
        match self.resource_type {
            ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
            ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            ResourceType::DelegationToken | ResourceType::User => {
                ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED
            }
            _ => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        }
    }
}
