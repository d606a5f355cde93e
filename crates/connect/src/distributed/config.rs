//! What the settings of a worker in a group mean.

use super::balance::messages::Protocol;
use crate::{Error, Result, config_def::Config, settings::exactly_once::SourceSupport};
use std::time::Duration;

/// Pause after something that does not work at present.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// What the worker needs to know about its group.
#[derive(Clone, Debug)]
pub(crate) struct GroupConfig {
    pub(crate) member: client::group::Config,
    /// Address of this worker's REST API for the others.
    pub(crate) url: String,
    /// The newest protocol that it speaks.
    pub(crate) protocol: Protocol,
    /// How long lost work waits for its worker.
    pub(crate) max_delay: Duration,
    /// How long a key for requests between workers is valid.
    pub(crate) key_lifetime: Duration,
    /// How long the worker may take to read what the leader knows.
    pub(crate) sync_timeout: Duration,
    pub(crate) exactly_once: SourceSupport,
    pub(crate) secret_keys: web::SecretKeys,
    pub(crate) configs: GroupTopic,
    pub(crate) offsets: GroupTopic,
    pub(crate) statuses: GroupTopic,
}

/// A topic that the workers share.
#[derive(Clone, Debug)]
pub(crate) struct GroupTopic {
    pub(crate) name: String,
    /// The setting that names it.
    pub(crate) key: &'static str,
    pub(crate) may_create: bool,
    pub(crate) partitions: Option<i32>,
    pub(crate) replication_factor: Option<i16>,
    pub(crate) configs: Vec<(String, String)>,
}

impl GroupTopic {
    /// Returns the worker's setting for the replication factor. A connector's own topic has that of
    /// the worker's offsets.
    pub(super) fn replication_key(&self) -> String {
        self.key
            .replace("offsets.", "offset.")
            .replace(".topic", ".replication.factor")
    }
}

impl GroupConfig {
    /// Returns `None` if the worker works alone.
    pub(crate) fn new(worker: &Config) -> Result<Option<Self>> {
        let Some(group) = worker.optional_string("group.id") else {
            return Ok(None);
        };
        let millis = |key: &str| worker.millis(key).unwrap_or_default();
        let topic = |key: &'static str, prefix: &str, partitions: Option<i64>| {
            let name = worker
                .optional_string(key)
                .filter(|name| !name.trim().is_empty());
            let name = name.ok_or_else(|| {
                Error::new(format!(
                    "a worker with `group.id` needs the setting `{key}`"
                ))
            })?;
            let is_own = |key: &str| {
                ["topic", "partitions", "replication.factor", "file.filename"].contains(&key)
            };
            let configs = worker
                .with_prefix(prefix)
                .into_iter()
                .filter(|(key, _)| !is_own(key) && key != "cleanup.policy");
            let positive = |number: i64| Some(number).filter(|number| *number > 0);
            let replicas = positive(worker.int(&format!("{prefix}replication.factor")));
            Ok::<_, Error>(GroupTopic {
                name: name.trim().to_owned(),
                key,
                may_create: worker.boolean("internal.topics.automatic.creation.enable"),
                partitions: partitions
                    .and_then(positive)
                    .and_then(|number| number.try_into().ok()),
                replication_factor: replicas.and_then(|number| number.try_into().ok()),
                configs: configs
                    .chain([("cleanup.policy".to_owned(), "compact".to_owned())])
                    .collect(),
            })
        };

        let secret_keys = web::SecretKeys::new(worker.settings());
        secret_keys
            .active()
            .map_err(|error| Error::new(error.to_string()))?;

        let partitions = |key: &str| Some(worker.int(key));
        Ok(Some(Self {
            member: client::group::Config {
                session_timeout: millis("session.timeout.ms"),
                heartbeat_interval: millis("heartbeat.interval.ms"),
                rebalance_timeout: millis("rebalance.timeout.ms"),
                ..client::group::Config::new(group)
            },
            url: url(worker)?,
            protocol: match worker.string("connect.protocol") {
                "eager" => Protocol::Eager,
                "compatible" => Protocol::Compatible,
                _ => Protocol::Sessioned,
            },
            max_delay: millis("scheduled.rebalance.max.delay.ms"),
            key_lifetime: millis("inter.worker.key.ttl.ms"),
            sync_timeout: millis("worker.sync.timeout.ms"),
            exactly_once: SourceSupport::new(worker),
            secret_keys,
            configs: topic("config.storage.topic", "config.storage.", Some(1))?,
            offsets: topic(
                "offset.storage.topic",
                "offset.storage.",
                partitions("offset.storage.partitions"),
            )?,
            statuses: topic(
                "status.storage.topic",
                "status.storage.",
                partitions("status.storage.partitions"),
            )?,
        }))
    }

    /// The worker's name in statuses: host and port.
    pub(crate) fn worker_id(&self) -> &str {
        worker_id(&self.url)
    }
}

/// Returns the name in statuses of the worker whose REST API has this address.
pub(super) fn worker_id(url: &str) -> &str {
    url.split_once("://")
        .map_or(url, |(_, address)| address)
        .trim_end_matches('/')
}

/// Returns the address under which other workers find this one.
fn url(worker: &Config) -> Result<String> {
    let listeners = worker.list("listeners").join(",");
    let (listener, _) =
        web::Listener::parse(&listeners).map_err(|error| Error::new(error.to_string()))?;
    let host = worker
        .optional_string("rest.advertised.host.name")
        .map_or_else(|| listener.advertised_host(), str::to_owned);
    match worker
        .optional_int("rest.advertised.port")
        .unwrap_or(listener.port.into())
    {
        port @ 1..=65_535 => Ok(format!("{}://{host}:{port}/", listener.scheme())),
        _ => Err(Error::new(format!(
            "the port of `listeners={listeners}` is not known; set `rest.advertised.port`"
        ))),
    }
}
