//! Which permissions each request needs, and the response if the sender lacks them, as in Kafka's
//! `KafkaApis` and `ControllerApis`.
//!
//! A request reaches its handler only through its [`Rule`], so an API without one does not compile.
//! The rule takes out of the request what the sender may not touch, and the handler never sees
//! that. A resource that the sender may not describe gets the same response whether it exists or
//! not.
//!
//! A few handlers check topics themselves, because the request alone does not name them: Produce,
//! Fetch, Metadata, DescribeTopicPartitions, ShareFetch and ShareAcknowledge.
mod cluster;
mod configs;
mod groups;
mod offsets;
mod tokens;
mod topics;
mod transactions;
mod undoing;

use super::{
    access::Access,
    audit::{Auditor, ChangeLog},
    authorization::{Permission, permission},
    request::RequestContext,
};
use base::TopicId;
use protocol::{ErrorCode, Request};
use std::sync::atomic::{AtomicBool, Ordering};
use wire::Text;

pub(crate) trait Rule: Request + Sized {
    /// Whether the sender needs no permission, so that it is answered before the ACLs are loaded.
    const IS_OPEN: bool = false;
    /// Whether [`Self::check`] can refuse something on a node without an authorizer.
    const APPLIES_WITHOUT_AUTHORIZER: bool = false;
    /// Describes the changes of such a request for the audit log.
    const AUDITOR: Option<Auditor<Self>> = None;

    fn check(&mut self, access: &Access<'_>) -> Ruling<Self::Response>;
}

/// `Err` is the whole response: the handler does not run.
pub(crate) type Ruling<R> = Result<Option<Amendment<R>>, R>;
/// Changes the handler's response: adds what was refused, or removes what the sender may not see.
pub(crate) type Amendment<R> = Box<dyn FnOnce(&Access<'_>, &mut R) + Send>;

/// A request that has passed its rule. Its response must go through [`Self::finish`].
#[must_use]
pub(super) struct Admission<R: Rule> {
    amendment: Option<(RequestContext, Amendment<R::Response>)>,
    changes: Option<ChangeLog>,
}

/// Applies the rule of a request.
pub(super) fn admit<R: Rule>(
    context: &RequestContext,
    request: &mut R,
) -> Result<Admission<R>, R::Response> {
    let applies =
        !R::IS_OPEN && (R::APPLIES_WITHOUT_AUTHORIZER || context.node().access_control.is_some());
    let amendment = if applies {
        request.check(&context.access())?
    } else {
        None
    };
    Ok(Admission {
        amendment: amendment.map(|amendment| (context.clone(), amendment)),
        changes: R::AUDITOR.map(|auditor| ChangeLog::new(context, (auditor.changes)(request))),
    })
}

impl<R: Rule> Admission<R> {
    pub(super) fn has_work(&self) -> bool {
        self.amendment.is_some() || self.changes.is_some()
    }

    pub(super) fn finish(self, response: &mut R::Response) {
        if let (Some(auditor), Some(mut log)) = (R::AUDITOR, self.changes) {
            (auditor.results)(response, &mut log.changes);
        }
        if let Some((context, amend)) = self.amendment {
            amend(&context.access(), response);
        }
    }
}

/// Returns what a request must wait for: until the ACLs are loaded, only super users are answered.
pub(super) fn loading(context: &RequestContext) -> Option<super::request::Pending<()>> {
    static HAS_WARNED: AtomicBool = AtomicBool::new(false);
    // The other listeners open after the load.
    let control = context
        .node()
        .access_control
        .as_ref()
        .filter(|_| context.connection.is_for_controllers)?;
    let principal = context.requester().principal.as_str();
    if control.can_decide(principal) {
        return None;
    }

    if !HAS_WARNED.swap(true, Ordering::Relaxed) {
        tracing::warn!(
            ?principal,
            peer = %context.connection.peer,
            "a request waits until the ACLs are loaded; if it is from a controller, add its \
             principal to super.users"
        );
    }

    let node = context.services().node.clone();
    Some(Box::pin(async move {
        if let Some(control) = &node.access_control {
            control.wait_until_loaded().await;
        }
    }))
}

/// Requests that need no permission.
macro_rules! open {
    ($($request:ident),*) => {$(
        impl Rule for protocol::$request {
            const IS_OPEN: bool = true;

            fn check(&mut self, _: &Access<'_>) -> Ruling<Self::Response> {
                Ok(None)
            }
        }
    )*};
}

open!(
    ApiVersionsRequest,
    GetTelemetrySubscriptionsRequest,
    PushTelemetryRequest,
    SaslAuthenticateRequest,
    SaslHandshakeRequest
);

/// Builds a part of a response with an error code. The fields that are not named have their
/// defaults.
macro_rules! refused {
    ($($type:ident)::+, $code:expr $(, $field:ident: $value:expr)* $(,)?) => {{
        #[allow(clippy::needless_update, reason = "some parts have no other fields")]
        let part = $($type)::+ { error_code: $code.0, $($field: $value,)* ..Default::default() };
        part
    }};
}

use refused;

/// The message for an error. It says no more than the code.
fn message(code: ErrorCode) -> Option<Text> {
    Some(Text::from_static(code.message()))
}

fn amend<R>(amendment: impl FnOnce(&Access<'_>, &mut R) + Send + 'static) -> Ruling<R> {
    Ok(Some(Box::new(amendment)))
}

/// Takes the items out of a request for which `refuse` has a result. Returns these results.
fn take_refused<Item, Part>(
    items: &mut Vec<Item>,
    mut refuse: impl FnMut(&Item) -> Option<Part>,
) -> Vec<Part> {
    let mut refused = Vec::new();
    items.retain(|item| refuse(item).map(|part| refused.push(part)).is_none());
    refused
}

/// Rules on each item of a request. The results of those that are refused go to the end of the
/// response's list, as in Kafka.
fn each<Item, Part: Send + 'static, R: Default + 'static>(
    items: &mut Vec<Item>,
    list: fn(&mut R) -> &mut Vec<Part>,
    refuse: impl FnMut(&Item) -> Option<Part>,
) -> Ruling<R> {
    let refused = take_refused(items, refuse);
    if refused.is_empty() {
        return Ok(None);
    }
    if items.is_empty() {
        let mut response = R::default();
        *list(&mut response) = refused;
        return Err(response);
    }
    amend(move |_, response| list(response).extend(refused))
}

/// Adds a filter for the handler's response to a ruling.
fn and_filter<R: 'static>(ruling: Ruling<R>, filter: fn(&Access<'_>, &mut R)) -> Ruling<R> {
    let first = ruling?;
    amend(move |access, response| {
        filter(access, response);
        if let Some(first) = first {
            first(access, response);
        }
    })
}

/// Checks a topic that the request names by its id from `ids_from_version` on.
fn require_topic(
    access: &Access<'_>,
    permission: Permission,
    ids_from_version: i16,
    (name, id): (&str, uuid::Uuid),
) -> Result<(), ErrorCode> {
    match access.context.version() >= ids_from_version {
        true => access.require_by_id(permission, TopicId(id)),
        false => access.require(permission, name),
    }
}
