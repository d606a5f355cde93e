//! Changes of ACLs, users, quotas and tokens hold on the broker that has answered them.
//!
//! A script that adds an ACL or a user goes on at once. The response of a controller on another
//! node does not say where its records are in the log, so the broker waits until it sees their
//! effect.
use super::request::RequestContext;
use ::metadata::{
    AccessControlEntry, MetadataImage, QuotaEntity, ScramMechanism, controller::Decide,
};
use base::CollectOrdered;
use protocol::*;
use std::time::Duration;

/// Another change may undo this one before it is seen.
const MAX_WAIT: Duration = Duration::from_secs(2);
const NONE: i16 = ErrorCode::NONE.0;

pub(crate) trait AccessChange: Decide + Clone + Send + Sync + 'static {
    /// Whether the image has all that the response reports as done.
    fn is_in(
        &self,
        response: &Self::Response,
        image: &MetadataImage,
        context: &RequestContext,
    ) -> bool;
}

impl RequestContext {
    pub(crate) async fn change_access<R: AccessChange>(&self, request: R) -> R::Response
    where
        R::Response: Send + Sync + 'static,
    {
        let response = self.send_to_controller(request.clone()).await;
        if !self.services().controller.is_local() {
            self.wait_briefly(&|image| request.is_in(&response, image, self))
                .await;
        }
        response
    }

    async fn wait_briefly(&self, is_seen: &(dyn Fn(&MetadataImage) -> bool + Sync)) {
        let _ = tokio::time::timeout(MAX_WAIT, self.node().wait_for_metadata(is_seen)).await;
    }
}

/// Whether the image has the ACL whose fields `$acl` has.
macro_rules! has_acl {
    ($image:expr, $acl:expr, $pattern_type:ident) => {{
        let entry = AccessControlEntry {
            id: uuid::Uuid::nil(),
            resource_type: $acl.resource_type,
            resource_name: $acl.resource_name.clone(),
            pattern_type: $acl.$pattern_type,
            principal: $acl.principal.clone(),
            host: $acl.host.clone(),
            operation: $acl.operation,
            permission_type: $acl.permission_type,
        };
        entry
            .to_acl()
            .is_some_and(|acl| $image.acl_index().contains(&acl))
    }};
}

impl AccessChange for CreateAclsRequest {
    fn is_in(
        &self,
        response: &CreateAclsResponse,
        image: &MetadataImage,
        _: &RequestContext,
    ) -> bool {
        let mut created = self.creations.iter().zip(&response.results);
        created.all(|(acl, result)| {
            result.error_code != NONE || has_acl!(image, acl, resource_pattern_type)
        })
    }
}

impl AccessChange for DeleteAclsRequest {
    fn is_in(
        &self,
        response: &DeleteAclsResponse,
        image: &MetadataImage,
        _: &RequestContext,
    ) -> bool {
        !response
            .filter_results
            .iter()
            .flat_map(|result| &result.matching_acls)
            .any(|acl| has_acl!(image, acl, pattern_type))
    }
}

impl AccessChange for AlterUserScramCredentialsRequest {
    fn is_in(&self, response: &Self::Response, image: &MetadataImage, _: &RequestContext) -> bool {
        let failed = response
            .results
            .iter()
            .filter(|result| result.error_code != NONE);
        let failed: std::collections::BTreeSet<_> = failed.map(|result| &result.user).collect_set();
        let deleted = self
            .deletions
            .iter()
            .map(|deletion| (&deletion.name, deletion.mechanism, None));
        let set = self
            .upsertions
            .iter()
            .map(|upsertion| (&upsertion.name, upsertion.mechanism, Some(&upsertion.salt)));
        deleted.chain(set).all(|(user, mechanism, salt)| {
            let stored = ScramMechanism::from_wire(mechanism)
                .and_then(|mechanism| image.scram_credential(user, mechanism));
            failed.contains(user) || stored.map(|credential| &credential.salt) == salt
        })
    }
}

impl AccessChange for AlterClientQuotasRequest {
    fn is_in(&self, response: &Self::Response, image: &MetadataImage, _: &RequestContext) -> bool {
        let has_entry = |entry: &alter_client_quotas::request::EntryData| {
            let parts = entry
                .entity
                .iter()
                .map(|part| (part.entity_type.clone(), part.entity_name.clone()));
            let stored = image.quota(&QuotaEntity::new(parts.collect()));
            entry.ops.iter().all(|op| {
                stored.and_then(|values| values.get(&op.key)) == (!op.remove).then_some(&op.value)
            })
        };

        // Kafka's controllers answer in another order, so the failed entries are only counted.
        let failures = response
            .entries
            .iter()
            .filter(|entry| entry.error_code != NONE)
            .count();
        self.validate_only
            || self
                .entries
                .iter()
                .filter(|entry| !has_entry(entry))
                .count()
                <= failures
    }
}

impl AccessChange for CreateDelegationTokenRequest {
    fn is_in(&self, response: &Self::Response, image: &MetadataImage, _: &RequestContext) -> bool {
        response.error_code != NONE || image.delegation_token(&response.token_id).is_some()
    }
}

/// Whether the token with this HMAC expires at this time, or is gone.
fn has_expiry(
    image: &MetadataImage,
    context: &RequestContext,
    hmac: &[u8],
    expiry_ms: i64,
) -> bool {
    let config = context.node().config.delegation_tokens();
    let is_its_id = security::delegation::is_hmac_of(config.secret().unwrap_or_default(), hmac);
    !image
        .delegation_tokens()
        .any(|token| token.expiration_timestamp_ms != expiry_ms && is_its_id(&token.token_id))
}

impl AccessChange for RenewDelegationTokenRequest {
    fn is_in(
        &self,
        response: &Self::Response,
        image: &MetadataImage,
        context: &RequestContext,
    ) -> bool {
        response.error_code != NONE
            || has_expiry(image, context, &self.hmac, response.expiry_timestamp_ms)
    }
}

impl AccessChange for ExpireDelegationTokenRequest {
    fn is_in(
        &self,
        response: &Self::Response,
        image: &MetadataImage,
        context: &RequestContext,
    ) -> bool {
        response.error_code != NONE
            || has_expiry(image, context, &self.hmac, response.expiry_timestamp_ms)
    }
}
