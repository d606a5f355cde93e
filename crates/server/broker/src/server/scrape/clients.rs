//! The quotas of clients, and the metrics that clients push.
use crate::context::{
    NodeContext,
    client_metrics::OWN_LABELS,
    quotas::{QuotaType, Usage},
};
use base::{ColdSort, CollectOrdered};
use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};
use telemetry::{Encoder, Kind};

/// Maximum number of accounts with series of their own. Those nearest to their limit come first.
const MAX_ACCOUNTS: usize = 1000;

pub(super) fn write(node: &NodeContext, encoder: &mut Encoder) {
    write_quotas(node, encoder);
    write_pushed(node, encoder);
}

fn write_quotas(node: &NodeContext, encoder: &mut Encoder) {
    let help = "Requests and connections that were throttled.";
    let mut throttles = encoder.family("mainstem_quota_throttles_total", Kind::Counter, help);
    for quota_type in QuotaType::ALL {
        throttles.sample(
            &[("quota", quota_type.key())],
            node.quotas.throttles(quota_type),
        );
    }

    let mut usage = node.quotas.usage();
    usage.cold_sort_by(|a, b| (b.rate / b.limit).total_cmp(&(a.rate / a.limit)));

    // Names that were shortened can be equal. The heavier account then wins.
    let accounts: BTreeMap<_, _> = usage
        .iter()
        .take(MAX_ACCOUNTS)
        .rev()
        .map(|usage| ((usage.quota_type, &usage.names), usage))
        .collect_map();
    if accounts.is_empty() {
        return;
    }

    let mut write = |name, kind, help, value: fn(&Usage) -> f64| {
        let mut family = encoder.family(name, kind, help);
        for usage in accounts.values() {
            let [user, client_id, ip] = &usage.names;
            let labels = [
                ("quota", usage.quota_type.key()),
                ("user", user),
                ("client_id", client_id),
                ("ip", ip),
            ];
            family.sample(&labels, value(usage));
        }
    };
    write(
        "mainstem_quota_usage",
        Kind::Gauge,
        "The measured rate, in the unit of the quota.",
        |usage| usage.rate,
    );
    write(
        "mainstem_quota_limit",
        Kind::Gauge,
        "The quota at its last use.",
        |usage| usage.limit,
    );

    let help = "The sum of all throttle times.";
    write(
        "mainstem_quota_throttle_seconds_total",
        Kind::Counter,
        help,
        |usage| usage.throttled.as_secs_f64(),
    );
}

fn write_pushed(node: &NodeContext, encoder: &mut Encoder) {
    let metrics = &node.client_metrics;
    let (instances, reports) = metrics.reports();
    encoder.gauge(
        "mainstem_client_metrics_instances",
        "Clients that have asked which metrics to push.",
        instances,
    );

    let help = "Pushes of metrics that were refused.";
    encoder.counter(
        "mainstem_client_metrics_refused_pushes_total",
        help,
        metrics.refused_pushes.load(Relaxed),
    );

    let help = "Pushed values that are not shown, for their kind or for lack of memory.";
    encoder.counter(
        "mainstem_client_metrics_dropped_values_total",
        help,
        metrics.dropped_values.load(Relaxed),
    );

    // A client can send a series twice, and Prometheus would refuse the whole scrape for that.
    let mut families = BTreeMap::<&str, (bool, BTreeMap<Vec<(&str, &str)>, f64>)>::new();
    for report in &reports {
        let own = OWN_LABELS
            .into_iter()
            .zip(report.client.iter().map(String::as_str));
        for series in &report.series {
            let (is_counter, values) = families
                .entry(&series.name)
                .or_insert((true, BTreeMap::new()));
            *is_counter &= series.is_counter;
            let labels = series
                .labels
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str()));
            values.insert(own.clone().chain(labels).collect(), series.value);
        }
    }

    for (name, (is_counter, values)) in families {
        let kind = if is_counter {
            Kind::Counter
        } else {
            Kind::Gauge
        };
        let mut family = encoder.family(name, kind, "The latest value that a client has pushed.");
        for (labels, value) in values {
            family.sample(&labels, value);
        }
    }
}
