//! Finds the next step of a move in place between Apache Kafka and Mainstem. It only reads.
mod plan;

pub use plan::{Broker, Layout, Software, Step};

use crate::all_brokers;
use base::NodeId;
use client::{
    Admin, Error, Topic,
    admin::{ConfigEntry, DescribeConfigsOptions, Quorum, Resource},
};
use protocol::problems::{BROKER_VERSION, OWN_CONTROLLERS};
use std::{collections::BTreeMap, sync::Arc};

const ROLES: &str = "process.roles";
const STATIC_VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
const TIERED: &str = "remote.storage.enable";
/// A controller that is further behind its leader counts as stopped.
const MAX_CONTROLLER_LAG_MS: i64 = 10_000;

/// Why no node should be stopped now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// A broker is registered, and does not serve.
    #[error("broker {0} does not serve; start it, or wait for it")]
    Fenced(NodeId),
    /// A voter does not follow its leader.
    #[error("controller {0} is behind; start it, or wait for it")]
    LaggingVoter(NodeId),
    /// The brokers cannot tell yet what the controller runs.
    #[error("the leading controller has not registered yet; wait for it")]
    UnknownController,
    /// So many partitions lack an in-sync replica.
    #[error("partitions with a replica that is not in sync: {0}; wait for them")]
    OutOfSync(usize),
    /// Neither program reads the remote tier of the other.
    #[error(
        "the topic `{0}` has tiered storage, which cannot move in place; use `mainstem mirror --keep-offsets`"
    )]
    Tiered(String),
    /// Apache Kafka would let producers write to a copy.
    #[error("the topic `{0}` is the copy of a mirror; promote it with `mainstem mirror finish`")]
    Copy(String),
}

/// What a cluster looks like during a move.
#[derive(Debug)]
pub struct Survey {
    /// Which node runs what. It is complete only without obstacles.
    pub layout: Layout,
    /// The controllers, with their directory ids.
    pub quorum: Quorum,
    /// The level of each feature.
    pub features: BTreeMap<String, i16>,
    /// What must be removed before the next step.
    pub obstacles: Vec<Obstacle>,
    /// How many partitions are offline while their only broker restarts.
    pub unreplicated_partitions: usize,
}

/// Looks at a cluster that is to run `goal`.
pub async fn survey(admin: &Admin, goal: Software) -> Result<Survey, Error> {
    let features = admin.describe_features(None).await?.finalized;
    let quorum = admin.describe_quorum().await?;
    let mut obstacles = Vec::new();

    let mut layout = read_quorum(&quorum, &mut obstacles);
    layout.is_dynamic = features
        .get("kraft.version")
        .is_some_and(|level| *level > 0);
    for node in all_brokers(admin).await?.brokers {
        if node.fenced {
            obstacles.push(Obstacle::Fenced(node.id));
            continue;
        }

        let options = only(&[
            BROKER_VERSION,
            OWN_CONTROLLERS,
            ROLES,
            STATIC_VOTERS,
            BOOTSTRAP_SERVERS,
        ]);
        let resource = [Resource::Broker(node.id.to_string())];
        let settings = admin.describe_configs(&resource, &options).await.only()?;
        let broker = read_broker(&settings);
        match value(&settings, OWN_CONTROLLERS).parse::<bool>() {
            Ok(true) => layout.controllers = Software::Mainstem,
            Err(_) if broker.software == Software::Mainstem => {
                obstacles.push(Obstacle::UnknownController);
            }
            _ => {}
        }
        layout.brokers.insert(node.id, broker);
    }
    obstacles.dedup();

    let topics = admin.list_topics().await?;
    let partitions = || topics.iter().flat_map(|topic| &topic.partitions);
    let out_of_sync = partitions()
        .filter(|it| it.isr.len() < it.replicas.len())
        .count();
    obstacles.extend((out_of_sync > 0).then_some(Obstacle::OutOfSync(out_of_sync)));
    if layout
        .brokers
        .values()
        .any(|broker| broker.software != goal)
    {
        obstacles.extend(immovable_topics(admin, &topics).await?);
    }

    let unreplicated_partitions = partitions().filter(|it| it.replicas.len() == 1).count();
    Ok(Survey {
        layout,
        quorum,
        features,
        obstacles,
        unreplicated_partitions,
    })
}

fn read_quorum(quorum: &Quorum, obstacles: &mut Vec<Obstacle>) -> Layout {
    // All times are from the leader's clock.
    let now_ms = quorum
        .voters
        .iter()
        .filter_map(|it| it.last_caught_up_ms)
        .max()
        .unwrap_or(0);
    let is_recent = |time: Option<i64>| time.is_some_and(|ms| now_ms - ms < MAX_CONTROLLER_LAG_MS);

    let mut layout = Layout::default();
    for voter in &quorum.voters {
        if quorum.leader != Some(voter.id) && !is_recent(voter.last_caught_up_ms) {
            obstacles.push(Obstacle::LaggingVoter(voter.id));
        }
        let endpoint = quorum.endpoints.get(&voter.id).and_then(|all| all.first());
        layout
            .voters
            .insert(voter.id, endpoint.map(|it| it.address.to_string()));
    }

    let running = quorum
        .observers
        .iter()
        .filter(|it| is_recent(it.last_fetch_ms));
    layout.observers = running.map(|it| it.id).collect();
    layout
}

fn read_broker(settings: &[ConfigEntry]) -> Broker {
    let is_kafka = value(settings, BROKER_VERSION).is_empty();
    let addresses = value(settings, BOOTSTRAP_SERVERS).split(',');
    Broker {
        software: if is_kafka {
            Software::Kafka
        } else {
            Software::Mainstem
        },
        is_controller: value(settings, ROLES).contains("controller"),
        has_static_voters: !value(settings, STATIC_VOTERS).is_empty(),
        known_controllers: addresses.map(|it| it.trim().to_owned()).collect(),
    }
}

async fn immovable_topics(admin: &Admin, topics: &[Arc<Topic>]) -> Result<Vec<Obstacle>, Error> {
    let resources: Vec<_> = topics
        .iter()
        .map(|it| Resource::Topic(it.name.to_string()))
        .collect();
    let options = only(&[TIERED, copies::COPY_OF]);

    let mut obstacles = Vec::new();
    for (topic, settings) in admin.describe_configs(&resources, &options).await {
        let settings = settings?;
        if value(&settings, TIERED) == "true" {
            obstacles.push(Obstacle::Tiered(topic.name().to_owned()));
        }
        if !value(&settings, copies::COPY_OF).is_empty() {
            obstacles.push(Obstacle::Copy(topic.name().to_owned()));
        }
    }
    Ok(obstacles)
}

fn only(names: &[&str]) -> DescribeConfigsOptions {
    DescribeConfigsOptions {
        names: Some(names.iter().map(ToString::to_string).collect()),
        ..DescribeConfigsOptions::default()
    }
}

fn value<'a>(settings: &'a [ConfigEntry], name: &str) -> &'a str {
    let entry = settings.iter().find(|entry| entry.name == name);
    entry
        .and_then(|entry| entry.value.as_deref())
        .unwrap_or_default()
}
