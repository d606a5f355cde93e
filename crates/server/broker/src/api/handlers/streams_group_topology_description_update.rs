//! StreamsGroupTopologyDescriptionUpdate (key 93, v0): a member describes its processors, for tools
//! to show (KIP-1331).
//!
//! Kafka hands the description to a Java plugin, and has none by default. Members send one only
//! when a heartbeat's response asks for it, which this broker's never do.
//! Errors: always UNSUPPORTED_VERSION, as from a Kafka without the plugin.
use super::*;
use protocol::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::StreamsGroupTopologyDescriptionUpdate,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Read on Group)]),
};

pub(crate) async fn handle(
    _: &RequestContext,
    _: StreamsGroupTopologyDescriptionUpdateRequest,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    StreamsGroupTopologyDescriptionUpdateResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION.0,
        error_message: Some(Text::from_static(
            "this broker stores no descriptions of topologies",
        )),
        ..Default::default()
    }
}
