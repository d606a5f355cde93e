//! GetTelemetrySubscriptions (key 71, v0): which metrics a client must push, and how often
//! (KIP-714).
//!
//! Errors: THROTTLING_QUOTA_EXCEEDED if the client asks again before its interval has passed.
use super::*;
use crate::context::client_metrics::ClientInstance;
use protocol::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};
use records::Compression;
use uuid::Uuid;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::GetTelemetrySubscriptions,
    versions: 0..=0,
    authorization: Authorization::Anyone,
};

/// In the order of preference.
const COMPRESSIONS: [Compression; 4] = [
    Compression::Zstd,
    Compression::Lz4,
    Compression::Gzip,
    Compression::Snappy,
];

pub(crate) async fn handle(
    context: &RequestContext,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let metrics = &context.node().client_metrics;
    let instance_id = Some(request.client_instance_id)
        .filter(|id| !id.is_nil())
        .unwrap_or_else(Uuid::new_v4);
    let (demand, result) = metrics.subscribe(&sender(context, instance_id));
    if let Err(code) = result {
        return GetTelemetrySubscriptionsResponse {
            error_code: code.0,
            ..Default::default()
        };
    }

    GetTelemetrySubscriptionsResponse {
        client_instance_id: instance_id,
        subscription_id: demand.id(),
        accepted_compression_types: COMPRESSIONS
            .map(|compression| compression.id().cast_signed())
            .into(),
        push_interval_ms: demand.interval.as_millis().try_into().unwrap_or(i32::MAX),
        telemetry_max_bytes: metrics.max_bytes.try_into().unwrap_or(i32::MAX),
        // Prometheus wants the totals of counters.
        delta_temporality: false,
        requested_metrics: demand.prefixes.into_iter().map(Text::from).collect(),
        ..Default::default()
    }
}

pub(super) fn sender(context: &RequestContext, instance_id: Uuid) -> ClientInstance<'_> {
    let connection = &context.connection;
    ClientInstance {
        instance_id,
        client_id: context.client_id(),
        user: &connection.principal.name,
        software: connection.client_software.lock().clone(),
        peer: connection.peer,
    }
}
