//! The metrics that clients push to this broker (KIP-714). Kafka hands them to a plug-in. Here,
//! `/metrics` shows the latest ones.
//!
//! `subscriptions` says what a client is asked for, `instances` remembers each client, and `otlp`
//! reads what it sends.
mod instances;
mod otlp;
mod subscriptions;

pub(crate) use instances::{OWN_LABELS, Report};
pub(crate) use subscriptions::{Demand, Subscription};

use ::metadata::{ConfigResourceType, MetadataImage};
use arc_swap::ArcSwap;
use config::ServerConfig;
use instances::Instances;
use parking_lot::Mutex;
use protocol::{ErrorCode, PushTelemetryRequest};
use records::Compression;
use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};
use uuid::Uuid;
use wire::Text;

/// How many times `telemetry.max.bytes` a push may be when it is decompressed.
const MAX_INFLATION: usize = 4;

#[derive(Debug)]
pub(crate) struct ClientMetrics {
    /// `telemetry.max.bytes`
    pub max_bytes: usize,
    /// Pushes that were refused, and values of accepted ones that are not shown.
    pub refused_pushes: AtomicU64,
    pub dropped_values: AtomicU64,
    subscriptions: ArcSwap<Vec<Subscription>>,
    instances: Mutex<Instances>,
    begun: Instant,
}

/// The sender of a request.
#[derive(Debug)]
pub(crate) struct ClientInstance<'a> {
    pub instance_id: Uuid,
    pub client_id: &'a str,
    pub user: &'a str,
    /// The name and the version.
    pub software: Option<(Text, Text)>,
    pub peer: SocketAddr,
}

impl ClientMetrics {
    pub(crate) fn new(config: &ServerConfig) -> Self {
        let (refused_pushes, dropped_values, subscriptions, instances) = Default::default();
        let max_bytes = config.client_quotas().telemetry_max_bytes.as_usize();
        Self {
            max_bytes,
            refused_pushes,
            dropped_values,
            subscriptions,
            instances,
            begun: Instant::now(),
        }
    }

    /// Takes the subscriptions of an image. A client learns of a change at its next push.
    pub(crate) fn configure(&self, image: &MetadataImage) {
        let configs = image
            .configs()
            .filter(|(resource, _)| resource.resource_type == ConfigResourceType::ClientMetrics);
        let subscriptions = configs.filter_map(|(resource, values)| {
            Subscription::new(values)
                .inspect_err(|error| tracing::warn!(%resource, "no client matches: {error}"))
                .ok()
        });
        self.subscriptions.store(Arc::new(subscriptions.collect()));
    }

    pub(crate) fn has_subscriptions(&self) -> bool {
        !self.subscriptions.load().is_empty()
    }

    /// Returns what a client is asked for, and whether it may ask now.
    pub(crate) fn subscribe(&self, client: &ClientInstance<'_>) -> (Demand, Result<(), ErrorCode>) {
        let demand = self.demand(client);
        let result = self
            .instances
            .lock()
            .get(client.instance_id, &demand, self.begun.elapsed());
        (demand, result)
    }

    pub(crate) fn push(
        &self,
        client: &ClientInstance<'_>,
        request: &PushTelemetryRequest,
    ) -> Result<(), ErrorCode> {
        self.store(client, request).inspect_err(|_| {
            self.refused_pushes.fetch_add(1, Relaxed);
        })
    }

    /// Returns the number of client instances, and the latest values of those that have any.
    pub(crate) fn reports(&self) -> (usize, Vec<Arc<Report>>) {
        self.instances.lock().reports(self.begun.elapsed())
    }

    fn store(
        &self,
        client: &ClientInstance<'_>,
        request: &PushTelemetryRequest,
    ) -> Result<(), ErrorCode> {
        let demand = self.demand(client);
        let id = client.instance_id;
        let now = self.begun.elapsed();
        let compression = u8::try_from(request.compression_type)
            .ok()
            .and_then(|id| Compression::from_id(id).ok());
        let checked = match compression {
            _ if request.subscription_id != demand.id() => Err(ErrorCode::UNKNOWN_SUBSCRIPTION_ID),
            None => Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE),
            Some(_) if request.metrics.len() > self.max_bytes => {
                Err(ErrorCode::TELEMETRY_TOO_LARGE)
            }
            Some(compression) => Ok(compression),
        };
        self.instances
            .lock()
            .push(id, &demand, (request.terminating, checked.err()), now)?;
        if request.metrics.is_empty() || demand.prefixes.is_empty() {
            return Ok(());
        }

        let mut data = Vec::new();
        let inflated =
            checked?.inflate(&request.metrics, MAX_INFLATION * self.max_bytes, &mut data);
        inflated.map_err(|_| ErrorCode::INVALID_RECORD)?;

        let names = [
            client.client_id.to_owned(),
            base::TopicId(id).to_string(),
            client.user.to_owned(),
        ];
        let (report, dropped) =
            Report::read(&data, names, &demand).map_err(|_| ErrorCode::INVALID_RECORD)?;
        let count = report.series.len() as u64;
        let is_stored = self.instances.lock().store(id, report, now);
        self.dropped_values
            .fetch_add(dropped + if is_stored { 0 } else { count }, Relaxed);
        Ok(())
    }

    fn demand(&self, client: &ClientInstance<'_>) -> Demand {
        let (name, version) = client
            .software
            .as_ref()
            .map_or(("unknown", "unknown"), |(name, version)| (name, version));
        let selectors = [
            (
                "client_instance_id",
                &*base::TopicId(client.instance_id).to_string(),
            ),
            ("client_id", client.client_id),
            ("client_software_name", name),
            ("client_software_version", version),
            (
                "client_source_address",
                &client.peer.ip().to_canonical().to_string(),
            ),
            ("client_source_port", &client.peer.port().to_string()),
        ];
        Demand::of(&self.subscriptions.load(), &selectors)
    }
}
