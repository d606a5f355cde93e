//! PushTelemetry (key 72, v0): the metrics of a client, in the format of OpenTelemetry (KIP-714).
//!
//! Errors: INVALID_REQUEST without an instance id or after the last push, THROTTLING_QUOTA_EXCEEDED
//! before the interval has passed, UNKNOWN_SUBSCRIPTION_ID, UNSUPPORTED_COMPRESSION_TYPE,
//! TELEMETRY_TOO_LARGE, INVALID_RECORD for metrics that cannot be read.
use super::{get_telemetry_subscriptions::sender, *};
use protocol::{PushTelemetryRequest, PushTelemetryResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::PushTelemetry,
    versions: 0..=0,
    authorization: Authorization::Anyone,
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: PushTelemetryRequest,
) -> PushTelemetryResponse {
    // Kafka reserves 0 and 1.
    let result = match request.client_instance_id.as_u128() {
        0 | 1 => Err(ErrorCode::INVALID_REQUEST),
        _ => context
            .node()
            .client_metrics
            .push(&sender(context, request.client_instance_id), &request),
    };
    PushTelemetryResponse {
        error_code: result.err().unwrap_or(ErrorCode::NONE).0,
        ..Default::default()
    }
}
