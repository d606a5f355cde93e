//! FindCoordinator (key 10, v0-v6): the broker that coordinates a group, a transaction or the state
//! of a share partition.
//!
//! Versions: v1 key type; v3 flexible; v4 several keys; v5 transactions version 2; v6 share groups
//! (KIP-932). Errors, for each key: COORDINATOR_NOT_AVAILABLE, INVALID_REQUEST for an unknown key
//! type or a malformed share key, TRANSACTIONAL_ID_AUTHORIZATION_FAILED while a broker without
//! transactions is registered. That error is final to clients.
//!
//! It creates the coordinator's internal topic where that does not exist, and waits for it: the
//! client would only ask again.
use super::*;
use crate::context::internal_topics::{
    OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC, coordinator_of,
};
use protocol::{
    FindCoordinatorRequest, FindCoordinatorResponse, find_coordinator::response::Coordinator,
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::FindCoordinator,
    versions: 0..=6,
    authorization: Authorization::ByRequest(&[
        permission!(Describe on Group),
        permission!(Describe on TransactionalId),
        permission!(ClusterAction on Cluster),
    ]),
};

pub(crate) const SEVERAL_KEYS_FROM_VERSION: i16 = 4;
const SHARE_GROUPS_FROM_VERSION: i16 = 6;

pub(crate) mod key_type {
    pub(crate) const GROUP: i8 = 0;
    pub(crate) const TRANSACTION: i8 = 1;
    pub(crate) const SHARE: i8 = 2;
}

pub(crate) async fn handle(
    context: &RequestContext,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let topic = match request.key_type {
        key_type::GROUP => Some(OFFSETS_TOPIC),
        key_type::TRANSACTION => Some(TRANSACTIONS_TOPIC),
        key_type::SHARE if context.version() >= SHARE_GROUPS_FROM_VERSION => Some(SHARE_TOPIC),
        _ => None,
    };
    let has_several = context.version() >= SEVERAL_KEYS_FROM_VERSION;
    let keys = if has_several {
        request.coordinator_keys
    } else {
        vec![request.key]
    };

    if let Some(topic) = topic.filter(|topic| keys.iter().any(|key| refusal(topic, key).is_none()))
    {
        context
            .services()
            .topic_creator
            .create_internal(topic)
            .await;
    }

    let mut coordinators: Vec<_> = keys
        .into_iter()
        .map(|key| find(context, topic, key))
        .collect();
    if has_several {
        return FindCoordinatorResponse {
            coordinators,
            ..Default::default()
        };
    }

    let found = coordinators.swap_remove(0);
    FindCoordinatorResponse {
        error_code: found.error_code,
        error_message: found.error_message,
        node_id: found.node_id,
        host: found.host,
        port: found.port,
        ..Default::default()
    }
}

/// Why a key has no coordinator, whether or not its topic exists.
fn refusal(topic: &str, key: &str) -> Option<(ErrorCode, String)> {
    (topic == SHARE_TOPIC && !is_share_key(key)).then(|| {
        let message = "a share key has the form group:topicId:partition";
        (ErrorCode::INVALID_REQUEST, message.to_owned())
    })
}

/// A share key is `group:topic id:partition`. The group's name may have colons.
fn is_share_key(key: &str) -> bool {
    let mut parts = key.rsplitn(3, ':');
    parts
        .next()
        .is_some_and(|index| index.parse::<i32>().is_ok())
        && parts.next().is_some_and(|id| id.parse::<TopicId>().is_ok())
        && parts.next().is_some_and(|group| !group.trim().is_empty())
}

fn find(context: &RequestContext, topic: Option<&str>, key: Text) -> Coordinator {
    let refused = |key: Text, code: ErrorCode, message: &str| Coordinator {
        key,
        node_id: -1,
        port: -1,
        error_code: code.0,
        error_message: Some(Text::from(message)),
        ..Default::default()
    };

    let failed = |key: Text, code: ErrorCode| refused(key, code, code.message());
    let Some(topic) = topic else {
        return failed(key, ErrorCode::INVALID_REQUEST);
    };
    if let Some((code, message)) = refusal(topic, &key) {
        return refused(key, code, &message);
    }

    let image = context.node().image();
    let leader =
        coordinator_of(context.node(), &image, topic, &key).and_then(|id| image.broker(id));
    let endpoint =
        leader.and_then(|broker| Some((broker.id, broker.endpoint(context.listener_name())?)));
    match endpoint {
        Some((node, endpoint)) => Coordinator {
            key,
            node_id: node.0,
            host: endpoint.host.clone(),
            port: endpoint.port.into(),
            error_message: None,
            ..Default::default()
        },
        None => failed(key, ErrorCode::COORDINATOR_NOT_AVAILABLE),
    }
}
