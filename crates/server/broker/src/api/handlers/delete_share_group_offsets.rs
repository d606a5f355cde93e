//! DeleteShareGroupOffsets (key 92, v0): makes a share group without members forget topics
//! (KIP-932).
//!
//! Errors for the request: UNSUPPORTED_VERSION while `share.version` is 0, INVALID_GROUP_ID,
//! GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS. For a topic:
//! UNKNOWN_TOPIC_OR_PARTITION (also if the group has no state for it), COORDINATOR_NOT_AVAILABLE. A
//! deletion that failed can be repeated.
use super::{share_requests as shared, *};
use crate::{api::share_offsets, coordinators::persister::ShareError};
use base::CollectOrdered;
use protocol::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    delete_share_group_offsets::response::DeleteShareGroupOffsetsResponseTopic as Topic,
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DeleteShareGroupOffsets,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[
        permission!(Delete on Group),
        permission!(Read on Topic),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let topics = Box::pin(delete(context, request)).await;
    let (error_code, error_message) = ShareError::fields(&topics);
    DeleteShareGroupOffsetsResponse {
        error_code,
        error_message,
        responses: topics.unwrap_or_default(),
        ..Default::default()
    }
}

async fn delete(
    context: &RequestContext,
    request: DeleteShareGroupOffsetsRequest,
) -> Result<Vec<Topic>, ShareError> {
    let group_id = shared::group_id(context, &request.group_id)?;
    let image = context.node().image();
    let ids = request
        .topics
        .iter()
        .filter_map(|topic| image.topic_id(&topic.topic_name))
        .collect_set();
    let results = share_offsets::delete(context.services(), &group_id, Some(ids)).await?;
    let topics = request.topics.into_iter().map(|topic| {
        let id = image.topic_id(&topic.topic_name);
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        let result = match id.map(|id| results.get(&id)) {
            Some(Some(result)) => result.clone(),
            Some(None) => Err(ShareError::new(
                unknown,
                "the group has no offsets for this topic",
            )),
            None => Err(unknown.into()),
        };

        let (error_code, error_message) = ShareError::fields(&result);
        Topic {
            topic_name: topic.topic_name,
            topic_id: id.unwrap_or(TopicId::NONE).0,
            error_code,
            error_message,
        }
    });
    Ok(topics.collect())
}
