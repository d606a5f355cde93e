//! Checks permissions of the sender of a request, and writes denials to the audit log.
//!
//! In a debug build, a check of a permission that its API has not declared panics, so the page
//! `docs/reference/apis.md` misses none.
//! Source: KIP-430 (authorized operations in responses).
use super::{
    authorization::{Operation, Permission, ResourceType, permission},
    request::RequestContext,
};
use crate::context::audit_topic::PROTECTED;
use ::metadata::MetadataImage;
use base::TopicId;
use protocol::{ApiKey, ErrorCode};
use security::acl::{Authorizer, CLUSTER_NAME, Member, Verdict};
use std::{cell::Cell, fmt::Display, sync::Arc};
use telemetry::audit;

/// The value of a field of authorized operations if the client did not request it.
const NOT_REQUESTED: i32 = i32::MIN;
/// One request can name a million resources. The audit log would leave out all but the first ones
/// anyway.
const MAX_AUDITED_DENIALS: u32 = 100;

impl RequestContext {
    /// What the requester may do now.
    pub(crate) fn access(&self) -> Access<'_> {
        Access::of(self)
    }
}

/// What the sender of a request may do, by the ACLs of one moment. Without an authorizer that is
/// everything.
#[derive(Debug)]
pub(crate) struct Access<'a> {
    pub context: &'a RequestContext,
    judge: Option<(&'a Authorizer, Arc<MetadataImage>)>,
    denials: Cell<u32>,
}

impl<'a> Access<'a> {
    pub(super) fn of(context: &'a RequestContext) -> Self {
        let node = context.node();
        let judge = node
            .access_control
            .as_ref()
            .map(|control| (&control.authorizer, node.image()));
        Self {
            context,
            judge,
            denials: Cell::new(0),
        }
    }

    pub(crate) fn has_authorizer(&self) -> bool {
        self.judge.is_some()
    }

    /// Checks a permission that the request needs. A denial goes to the audit log.
    pub(crate) fn require(&self, permission: Permission, name: &str) -> Result<(), ErrorCode> {
        self.assert_is_declared(permission);
        let Some((_, image)) = &self.judge else {
            return Ok(());
        };

        // A forwarded request has another principal than its connection.
        let is_own = self.context.forwarded_for.is_none();
        let mut grants = is_own.then(|| self.context.connection.grants.lock());
        if grants
            .as_ref()
            .is_some_and(|grants| grants.contains(image, permission, name))
        {
            return Ok(());
        }

        let verdict = self.verdict(permission, name);
        if !verdict.is_allowed() {
            let is_protected = self.by_audit_topic(permission, name).is_some();
            let reason: &dyn Display = if is_protected { &PROTECTED } else { &verdict };
            return Err(self.deny(permission, name, reason));
        }

        if let Some(grants) = &mut grants {
            grants.insert(image, permission, name);
        }
        Ok(())
    }

    /// Like [`Self::require`], for a permission on the cluster.
    pub(crate) fn require_on_cluster(&self, permission: Permission) -> Result<(), ErrorCode> {
        self.require(permission, CLUSTER_NAME)
    }

    /// Like [`Self::require`], for a topic that is named by its id. If it were unknown now and
    /// known to the handler, it would go unchecked, so an unknown id is an error, too.
    pub(crate) fn require_by_id(
        &self,
        permission: Permission,
        id: TopicId,
    ) -> Result<(), ErrorCode> {
        let Some((_, image)) = &self.judge else {
            return Ok(());
        };
        self.require(
            permission,
            &image.topic(id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?.name,
        )
    }

    /// Whether the sender has a permission. For filters and alternatives, where a lack is no
    /// denial.
    pub(crate) fn has(&self, permission: Permission, name: &str) -> bool {
        self.assert_is_declared(permission);
        self.verdict(permission, name).is_allowed()
    }

    pub(crate) fn has_on_cluster(&self, permission: Permission) -> bool {
        self.has(permission, CLUSTER_NAME)
    }

    /// Whether the sender has a permission on at least one resource.
    pub(crate) fn has_on_some(&self, permission: Permission) -> bool {
        self.assert_is_declared(permission);
        self.judge.as_ref().is_none_or(|(authorizer, image)| {
            authorizer.allows_member_on_some(
                image.acl_index(),
                self.subject(),
                permission.operation,
                permission.resource_type,
            )
        })
    }

    /// Checks that the sender may create a topic.
    pub(crate) fn require_creation(&self, topic: &str) -> Result<(), ErrorCode> {
        match self.has_on_cluster(permission!(Create on Cluster)) {
            true => Ok(()),
            false => self.require(permission!(Create on Topic), topic),
        }
    }

    /// Returns the bit field of the operations that the sender may do to a resource, if it has
    /// requested it.
    pub(crate) fn operations_if(
        &self,
        is_requested: bool,
        resource_type: ResourceType,
        name: &str,
    ) -> i32 {
        if !is_requested {
            return NOT_REQUESTED;
        }
        let is_allowed = |operation: &Operation| {
            self.verdict(
                Permission {
                    operation: *operation,
                    resource_type,
                },
                name,
            )
            .is_allowed()
        };
        resource_type
            .operations()
            .iter()
            .copied()
            .filter(is_allowed)
            .map(|operation| 1 << operation.to_wire())
            .sum()
    }

    /// The same for the cluster. It is empty for a sender that may not describe the cluster.
    pub(crate) fn cluster_operations_if(&self, is_requested: bool) -> i32 {
        match self.operations_if(is_requested, ResourceType::Cluster, CLUSTER_NAME) {
            field if is_requested && field & 1 << Operation::Describe.to_wire() == 0 => 0,
            field => field,
        }
    }

    /// Returns a function that tells which topics the sender may describe, for work that outlives
    /// the request.
    pub(crate) fn describable_topics(&self) -> Option<impl Fn(&str) -> bool + Send + Sync + use<>> {
        self.judge.as_ref()?;
        let node = self.context.services().node.clone();
        let requester = self.context.requester();
        let node = Arc::downgrade(&node);
        let principal = requester.principal.clone();
        let address = requester.address;
        Some(move |topic: &str| {
            let Some(node) = node.upgrade() else {
                return false;
            };
            let subject = principal.at(address);
            let image = node.image();
            node.access_control.as_ref().is_none_or(|control| {
                control
                    .authorizer
                    .authorize_member(
                        image.acl_index(),
                        subject,
                        Operation::Describe,
                        ResourceType::Topic,
                        topic,
                    )
                    .is_allowed()
            })
        })
    }

    fn subject(&self) -> Member<'a> {
        let requester = self.context.requester();
        requester.principal.at(requester.address)
    }

    fn verdict(
        &self,
        Permission {
            operation,
            resource_type,
        }: Permission,
        name: &str,
    ) -> Verdict<'_> {
        let Some((authorizer, image)) = &self.judge else {
            return Verdict::NoAclFound { is_allowed: true };
        };
        if let Some(is_allowed) = self.by_audit_topic(
            Permission {
                operation,
                resource_type,
            },
            name,
        ) {
            return Verdict::NoAclFound { is_allowed };
        }

        authorizer.authorize_member(
            image.acl_index(),
            self.subject(),
            operation,
            resource_type,
            name,
        )
    }

    /// Whether the rules of the audit topic allow something, if they come before the ACLs.
    fn by_audit_topic(&self, permission: Permission, name: &str) -> Option<bool> {
        let topic = self
            .context
            .node()
            .audit_topic_named(name)
            .filter(|_| permission.resource_type == ResourceType::Topic)?;
        topic.allows(self.context.requester().principal, permission.operation)
    }

    /// Writes a denial to the audit log, and returns its error.
    #[cold]
    pub(super) fn deny(
        &self,
        permission: Permission,
        name: &str,
        reason: &dyn Display,
    ) -> ErrorCode {
        if self.is_question_about_rights(permission) {
            return permission.error_code();
        }

        if self.denials.replace(self.denials.get().saturating_add(1)) < MAX_AUDITED_DENIALS {
            let context = self.context;
            let resource = format!("{}:{name}", permission.resource_type);
            let operation = permission.operation.name();
            audit::explained_denial(
                context.actor(),
                context.api_name(),
                &resource,
                operation,
                &reason.to_string(),
            );
        }
        permission.error_code()
    }

    /// Whether a server only asks what its caller may see. Any client can claim that, so it counts
    /// only for lookups, whose refusal does not even tell whether the name exists.
    fn is_question_about_rights(&self, permission: Permission) -> bool {
        let api = ApiKey::try_from(self.context.header.request_api_key);
        matches!(api, Ok(ApiKey::Metadata | ApiKey::FindCoordinator))
            && permission.operation == Operation::Describe
            && self.context.client_id() == audit::RIGHTS_CLIENT_ID
    }

    fn assert_is_declared(&self, permission: Permission) {
        if cfg!(debug_assertions) {
            let RequestContext {
                connection, header, ..
            } = self.context;
            let spec = connection
                .served
                .iter()
                .find(|spec| spec.key as i16 == header.request_api_key);
            let is_declared =
                spec.is_some_and(|spec| spec.authorization.permissions().contains(&permission));
            // The requests of `undo` share this key, and have permissions of their own.
            let may_be_undo = header.request_api_key == protocol::ApiKey::DeleteTopics as i16;
            assert!(
                is_declared || may_be_undo,
                "the SPEC of {} lacks {permission:?}",
                self.context.api_name()
            );
        }
    }
}
