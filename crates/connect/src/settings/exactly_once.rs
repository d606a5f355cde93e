//! Pure: the settings of exactly-once sources, and what is wrong with them (KIP-618).

use crate::{
    config_def::Config,
    connector::{Connector, Finding},
};
use connect_api::transactions::ExactlyOnceSupport;
use std::time::Duration;

/// The worker's setting `exactly.once.source.support`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SourceSupport {
    #[default]
    Disabled,
    /// The leader writes in transactions and fences tasks for other workers. Its own tasks deliver
    /// at least once.
    Preparing,
    Enabled,
}

impl SourceSupport {
    pub(crate) fn new(worker: &Config) -> Self {
        match worker
            .string("exactly.once.source.support")
            .to_lowercase()
            .as_str()
        {
            "enabled" => Self::Enabled,
            "preparing" => Self::Preparing,
            _ => Self::Disabled,
        }
    }
}

/// The connector's setting `transaction.boundary`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Boundary {
    Poll,
    Interval(Duration),
    Connector,
}

impl Boundary {
    /// `default_interval` is the worker's `offset.flush.interval.ms`.
    pub(crate) fn new(connector: &Config, default_interval: Duration) -> Self {
        match connector
            .string("transaction.boundary")
            .to_lowercase()
            .as_str()
        {
            "connector" => Self::Connector,
            "interval" => {
                let millis = connector.optional_int("transaction.boundary.interval.ms");
                Self::Interval(millis.map_or(default_interval, |millis| {
                    Duration::from_millis(millis.unsigned_abs())
                }))
            }
            _ => Self::Poll,
        }
    }

    /// Returns the default of `transaction.timeout.ms`. Kafka Connect's is a minute, which its
    /// default interval always exceeds.
    pub(crate) fn transaction_timeout(self) -> Duration {
        const MARGIN: Duration = Duration::from_secs(60);
        match self {
            Self::Interval(interval) => interval.saturating_add(MARGIN),
            Self::Poll | Self::Connector => MARGIN,
        }
    }
}

/// Returns the transactional id of a task's producer.
pub(crate) fn task_transactional_id(group: &str, connector: &str, task: usize) -> String {
    format!("{group}-{connector}-{task}")
}

/// Returns the transactional id with which the leader writes to the topic of configurations.
pub(crate) fn leader_transactional_id(group: &str) -> String {
    format!("connect-cluster-{group}")
}

pub(crate) fn is_required(connector: &Config) -> bool {
    connector
        .string("exactly.once.support")
        .eq_ignore_ascii_case("required")
}

/// Returns what a source's settings ask for that the worker or the connector cannot do.
pub(crate) fn findings(
    support: SourceSupport,
    config: &Config,
    connector: &dyn Connector,
) -> Vec<Finding> {
    let is_enabled = support == SourceSupport::Enabled;
    let mut findings = Vec::new();
    let mut add = |key: &str, message: &str| findings.push(Finding::new(key, message));
    if is_required(config) {
        let key = "exactly.once.support";
        if !is_enabled {
            add(
                key,
                "This worker does not have exactly-once source support enabled. It needs \
                 distributed mode, and `exactly.once.source.support=enabled`.",
            );
        }

        match connector.exactly_once_support() {
            ExactlyOnceSupport::Supported => {}
            ExactlyOnceSupport::Unsupported => {
                add(
                    key,
                    "The connector does not support exactly-once semantics with the provided \
                     configuration.",
                );
            }
            _ => add(
                key,
                "The connector does not implement the API required for preflight validation of \
                 exactly-once source support. If its documentation says that it supports \
                 exactly-once semantics, use the value \"requested\".",
            ),
        }
    }

    if is_enabled
        && Boundary::new(config, Duration::ZERO) == Boundary::Connector
        && !connector.can_define_transactions()
    {
        add(
            "transaction.boundary",
            "The connector does not support connector-defined transaction boundaries with the \
             given configuration. Use `poll` or `interval`.",
        );
    }
    findings
}
