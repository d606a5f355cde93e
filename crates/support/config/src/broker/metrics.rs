//! Metrics and client telemetry.

use crate::{Scope, known};

known! {
    pub(super) fn known: Scope::Broker {
        /// Time between two calls of `kafka.metrics.reporters`. Mainstem loads no Java classes.
        "kafka.metrics.polling.interval.secs": INT = "10", at_least(1), LOW, MEANINGLESS;
        /// Java classes that report metrics. Mainstem serves metrics over HTTP at `mainstem.admin.listener`.
        "kafka.metrics.reporters": LIST = "", LOW, MEANINGLESS;
        /// Java classes that report metrics. Mainstem serves metrics over HTTP at `mainstem.admin.listener`.
        "metric.reporters": LIST = "org.apache.kafka.common.metrics.JmxReporter", LOW, CLUSTER_WIDE, MEANINGLESS;
        /// Number of samples from which Kafka computes its rates. Mainstem reports counters, from which Prometheus
        /// computes rates.
        "metrics.num.samples": INT = "2", at_least(1), LOW, MEANINGLESS;
        /// Metrics that Kafka records: `INFO`, `DEBUG` or `TRACE`. Mainstem always records all of its metrics.
        "metrics.recording.level": STRING = "INFO", LOW, MEANINGLESS;
        /// Length of each sample in `metrics.num.samples`. Mainstem takes no samples.
        "metrics.sample.window.ms": LONG = "30000", at_least(1), LOW, MEANINGLESS;
    }
}
