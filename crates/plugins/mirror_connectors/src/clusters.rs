//! The settings of the clients for the two clusters, and the internal topics there.

use super::names::ReplicationPolicy;
use base::{ColdSort, CollectOrdered};
use client::{
    Admin, ErrorCode,
    admin::{CreateOptions, NewTopic},
    properties::{admin_policy, consumer_policy, producer_policy},
};
use connect_api::{
    Result,
    config_def::{Config, Notice, Policy, Settings, Verdict},
};
use connector_support::{
    kafka,
    service::{choice, refusal},
};
use std::time::Duration;

/// Settings of the connectors that begin like those of clients.
const OWN: [&str; 4] = [
    "source.cluster.alias",
    "target.cluster.alias",
    "consumer.poll.timeout.ms",
    "admin.timeout.ms",
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Source,
    Target,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientType {
    Producer,
    Consumer,
    Admin,
}

impl Side {
    /// Returns the cluster that holds the offset syncs.
    pub(super) fn of_offset_syncs(config: &Config) -> Self {
        if choice::is(config, "offset-syncs.topic.location", "source") {
            Self::Source
        } else {
            Self::Target
        }
    }
}

/// A setting of clients, with the cluster and the type of client that it is for, if it names them.
fn parse(key: &str) -> Option<(Option<Side>, Option<ClientType>, &str)> {
    let sides = [("source.", Side::Source), ("target.", Side::Target)];
    let side = sides
        .into_iter()
        .find_map(|(prefix, side)| Some((side, key.strip_prefix(prefix)?)));
    let rest = side.map_or(key, |(_, rest)| {
        rest.strip_prefix("cluster.").unwrap_or(rest)
    });
    let types = [
        ("producer.", ClientType::Producer),
        ("consumer.", ClientType::Consumer),
        ("admin.", ClientType::Admin),
    ];
    let client = types
        .into_iter()
        .find_map(|(prefix, client)| Some((client, rest.strip_prefix(prefix)?)));
    let name = client.map_or(rest, |(_, name)| name);
    let is_setting = (side.is_some() || client.is_some())
        && !OWN.contains(&key)
        && !name.starts_with("override.");
    is_setting.then_some((side.map(|it| it.0), client.map(|it| it.0), name))
}

fn policy(client: Option<ClientType>) -> &'static Policy {
    match client {
        Some(ClientType::Producer) => producer_policy(),
        Some(ClientType::Consumer) => consumer_policy(),
        Some(ClientType::Admin) | None => admin_policy(),
    }
}

/// Judges the settings of clients.
pub(super) fn review(settings: &Settings) -> Vec<Verdict> {
    let judge = |(key, value): (&String, &String)| {
        let (_, client, name) = parse(key)?;
        // A setting of a cluster reaches each type of client that has it.
        let types = [
            ClientType::Admin,
            ClientType::Consumer,
            ClientType::Producer,
        ];
        let obeys =
            |client: &ClientType| policy(Some(*client)).judge(name, value) == Verdict::Obeyed;
        let client = client.or_else(|| types.into_iter().find(obeys));

        if client == Some(ClientType::Producer)
            && !admin_policy().knows(name)
            && producer_policy().knows(name)
        {
            let reason = format!(
                "it reaches only the producer of offset syncs; records follow \
                 `producer.override.{name}`"
            );
            return Some(Verdict::NoEffect(Notice::new(key, reason)));
        }

        Some(
            Policy::new()
                .include(&key[..key.len() - name.len()], policy(client))
                .judge(key, value),
        )
    };
    settings.iter().filter_map(judge).collect()
}

/// Returns the settings of a client. Those for its type win over those for its cluster, and those
/// for both win over all.
pub(super) fn settings(config: &Config, side: Side, client: ClientType) -> Result<Settings> {
    let mut own: Vec<_> = config
        .settings()
        .iter()
        .filter_map(|(key, value)| Some((parse(key)?, value)))
        .collect();
    own.retain(|((of, kind, name), _)| {
        of.is_none_or(|of| of == side)
            && kind.is_none_or(|kind| kind == client)
            && policy(Some(client)).knows(name)
    });
    own.cold_sort_by_key(|((of, kind, _), _)| (kind.is_some(), of.is_some()));

    let own: Settings = own
        .into_iter()
        .map(|((.., name), value)| (name.to_owned(), value.clone()))
        .collect_map();
    match (
        own.contains_key("bootstrap.servers"),
        side,
        config.clients(),
    ) {
        (true, ..) => Ok(own),
        (_, Side::Target, Some(worker)) => Ok(connection(&worker.producer)
            .into_iter()
            .chain(own)
            .collect_map()),
        (_, Side::Target, None) => Err(refusal("target.cluster.bootstrap.servers", "is missing")),
        (_, Side::Source, _) => Err(refusal("source.cluster.bootstrap.servers", "is missing")),
    }
}

/// Returns those settings of a client that say how it connects.
fn connection(settings: &Settings) -> Settings {
    settings
        .clone()
        .into_iter()
        .filter(|(key, _)| admin_policy().knows(key))
        .collect_map()
}

pub(super) async fn admin(config: &Config, side: Side) -> Result<Admin> {
    let key = if side == Side::Source {
        "source.cluster.bootstrap.servers"
    } else {
        "target.cluster.bootstrap.servers"
    };
    kafka::admin(&settings(config, side, ClientType::Admin)?)
        .await
        .map_err(|error| error.for_setting(key))
}

pub(super) fn cluster_id(admin: &Admin) -> Option<String> {
    admin.cluster().metadata().cluster_id.clone()
}

/// Connects to the target, and makes sure that the worker writes to it.
pub(super) async fn target(config: &Config) -> Result<Admin> {
    let target = admin(config, Side::Target).await?;
    if let Some(worker) = config.clients() {
        let written = kafka::admin(&connection(&worker.producer)).await?;
        if cluster_id(&written) != cluster_id(&target) {
            let message = "is not the cluster to which the worker writes; run the worker on the target, or \
                 set producer.override.bootstrap.servers";
            return Err(refusal("target.cluster.bootstrap.servers", message));
        }
    }
    Ok(target)
}

/// Returns the replication factor in a setting, or `default` as far as the cluster has brokers.
pub(super) fn replicas(config: &Config, key: &str, default: i16, admin: &Admin) -> Option<i16> {
    let brokers = i16::try_from(admin.cluster().metadata().brokers.len()).unwrap_or(default);
    config
        .optional_int(key)
        .map_or(Some(default.min(brokers)), |set| i16::try_from(set).ok())
        .filter(|it| *it > 0)
}

/// Creates a compacted topic with one partition, unless it exists. `key` is the setting with its
/// replication factor.
pub(super) async fn create_internal(
    admin: &Admin,
    config: &Config,
    name: &str,
    key: &str,
) -> Result<()> {
    if admin.describe_topic(name).await.is_ok() {
        return Ok(());
    }
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        replication_factor: replicas(config, key, 3, admin),
        configs: vec![("cleanup.policy".to_owned(), "compact".to_owned())],
        ..NewTopic::default()
    };

    match admin.create_topic(&topic, CreateOptions::default()).await {
        Err(error) if error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Err(kafka::failure(
            &format!("create the topic {name}; look at {key} and the rights of the user"),
            error,
        )),
        _ => Ok(()),
    }
}

/// Creates the topic of offset syncs, and returns its name.
pub(super) async fn create_offset_syncs(config: &Config) -> Result<String> {
    let side = Side::of_offset_syncs(config);
    let name = ReplicationPolicy::new(config).offset_syncs_topic(side == Side::Source);
    create_internal(
        &admin(config, side).await?,
        config,
        &name,
        "offset-syncs.topic.replication.factor",
    )
    .await?;
    Ok(name)
}

/// Returns the time between two runs of something, or `None` if it is turned off.
pub(super) fn interval(config: &Config, enabled: &str, seconds: &str) -> Option<Duration> {
    /// Keeps a sum with the present time in range.
    const YEAR: u64 = 365 * 86_400;
    let seconds = u64::try_from(config.int(seconds))
        .ok()
        .filter(|_| config.boolean(enabled))?;
    Some(Duration::from_secs(seconds.clamp(1, YEAR)))
}
