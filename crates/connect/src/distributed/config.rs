//! The settings of a worker in a group, under Kafka Connect's names.

use super::forward::HMAC;
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Key, Policy, Type},
    distributed::balance::messages::Protocol,
    runtime::exactly_once::{SourceSupport, one_of_any_case},
};
use std::time::Duration;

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
    /// Returns the worker's setting for the replication factor. A connector's own topic has that of the worker's offsets.
    pub(super) fn replication_key(&self) -> String {
        self.key.replace("offsets.", "offset.").replace(".topic", ".replication.factor")
    }
}

/// Returns the settings of distributed mode.
pub(crate) fn definition() -> ConfigDef {
    let key = |name: &str, kind, default: &str, doc: &str| Key::new(name, kind).default(default).doc(doc);
    let optional = |name: &str, doc: &str| Key::new(name, Type::String).optional().doc(doc);
    let replicas = |name: &str| {
        key(
            name,
            Type::Short,
            "3",
            "Replication factor of the topic, if it must be created. -1 is the broker's default.",
        )
    };
    let partitions = |name: &str, default: &str| {
        key(
            name,
            Type::Int,
            default,
            "Partitions of the topic, if it must be created. -1 is the broker's default.",
        )
    };
    let millis = |name: &str, default: &str, doc: &str| key(name, Type::Int, default, doc).at_least(0);
    ConfigDef::new()
        .define(optional("group.id", "Name of the group of workers. With it the worker runs in distributed mode, and without it in standalone mode."))
        .define(optional("config.storage.topic", "Topic for the configurations of connectors."))
        .define(replicas("config.storage.replication.factor"))
        .define(optional("offset.storage.topic", "Topic for the source offsets."))
        .define(replicas("offset.storage.replication.factor"))
        .define(partitions("offset.storage.partitions", "25"))
        .define(optional("status.storage.topic", "Topic for the statuses of connectors and tasks."))
        .define(replicas("status.storage.replication.factor"))
        .define(partitions("status.storage.partitions", "5"))
        .define(millis("session.timeout.ms", "10000", "The group removes a worker that it has not heard from for so long."))
        .define(millis("heartbeat.interval.ms", "3000", "Time between two heartbeats to the group."))
        .define(millis("rebalance.timeout.ms", "60000", "How long the group waits for a worker in a rebalance."))
        .define(millis("worker.sync.timeout.ms", "3000", "How long the worker may take to read the newest configurations."))
        .define(millis(
            "scheduled.rebalance.max.delay.ms",
            "300000",
            "How long the work of a lost worker waits until others get it.",
        ))
        .define(
            key("connect.protocol", Type::String, "sessioned", "How the workers share the work. All can speak older ones, too.")
                .one_of(&["eager", "compatible", "sessioned"]),
        )
        .define(millis("inter.worker.key.ttl.ms", "3600000", "How long a key for requests between workers is valid."))
        .define(
            key(
                "exactly.once.source.support",
                Type::String,
                "disabled",
                "`enabled` lets all sources write in transactions. A running group gets there in two rolling restarts, the first to `preparing`.",
            )
            .check(one_of_any_case(&["disabled", "preparing", "enabled"])),
        )
        .define(key(
            "internal.topics.automatic.creation.enable",
            Type::Boolean,
            "true",
            "Whether the worker creates its three topics if they are missing.",
        ))
        .with_policy(policy())
}

fn policy() -> Policy {
    const SIGNATURES: &str = "workers sign their requests with HmacSHA256 and keys of 256 bits; remove it";
    Policy::new()
        .obey(["config.storage.*", "offset.storage.*", "status.storage.*"])
        .without_effect(["config.storage.partitions"], "the topic of configurations has one partition")
        .without_effect(
            [
                "config.storage.cleanup.policy",
                "offset.storage.cleanup.policy",
                "status.storage.cleanup.policy",
            ],
            "the worker's topics are always compacted",
        )
        .without_effect(
            ["worker.unsync.backoff.ms"],
            "a worker that is behind rejoins after a short, fixed backoff",
        )
        .refuse_unless("inter.worker.key.generation.algorithm", &[HMAC], SIGNATURES)
        .refuse_unless("inter.worker.signature.algorithm", &[HMAC], SIGNATURES)
        .refuse_unless("inter.worker.verification.algorithms", &[HMAC], SIGNATURES)
        .refuse_unless("inter.worker.key.size", &["256"], SIGNATURES)
}

impl GroupConfig {
    /// Returns `None` if the worker works alone.
    pub(crate) fn new(worker: &Config) -> Result<Option<Self>> {
        let Some(group) = worker.optional_string("group.id") else { return Ok(None) };
        let millis = |key: &str| worker.millis(key).unwrap_or_default();
        let topic = |key: &'static str, prefix: &str, partitions: Option<i64>| {
            let name = worker.optional_string(key).filter(|name| !name.trim().is_empty());
            let name = name
                .ok_or_else(|| Error::new(format!("a worker with `group.id` needs the setting `{key}`")))?;
            let is_own =
                |key: &str| ["topic", "partitions", "replication.factor", "file.filename"].contains(&key);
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
                partitions: partitions.and_then(positive).and_then(|number| number.try_into().ok()),
                replication_factor: replicas.and_then(|number| number.try_into().ok()),
                configs: configs.chain([("cleanup.policy".to_owned(), "compact".to_owned())]).collect(),
            })
        };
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
    url.split_once("://").map_or(url, |(_, address)| address).trim_end_matches('/')
}

/// Returns the address under which other workers find this one.
fn url(worker: &Config) -> Result<String> {
    let listeners = worker.list("listeners").join(",");
    let (listener, _) = web::Listener::parse(&listeners).map_err(|error| Error::new(error.to_string()))?;
    let host = worker
        .optional_string("rest.advertised.host.name")
        .map_or_else(|| listener.advertised_host(), str::to_owned);
    match worker.optional_int("rest.advertised.port").unwrap_or(listener.port.into()) {
        port @ 1..=65_535 => Ok(format!("{}://{host}:{port}/", listener.scheme())),
        _ => Err(Error::new(format!(
            "the port of `listeners={listeners}` is not known; set `rest.advertised.port`"
        ))),
    }
}
