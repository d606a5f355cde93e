//! Creates and deletes topics all the time. At the end, every node must know those that exist, and no other.

use crate::Task;
use anyhow::{Result, ensure};
use client::{
    Admin, Cluster, Config, Properties, TopicId,
    admin::{CreateOptions, NewTopic},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// How long a node may need to learn the last changes.
const METADATA_TIMEOUT: Duration = Duration::from_secs(60);

/// What the cluster has said about a topic. Topics of which nobody can know are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TopicState {
    Exists(TopicId),
    Deleted,
}

pub(crate) async fn run(task: &Task) -> Result<()> {
    let mut config = Config::new(Vec::new());
    task.properties().apply(&mut config)?;
    let admin = Admin::new(&task.connect(config).await?);
    let mut topics = BTreeMap::new();
    let mut end = std::pin::pin!(task.end());
    for number in 0_u64.. {
        let name = format!("{}-{}-{number}", task.topic, task.id);
        let change = change(&admin, &name, number % 2 == 1);
        tokio::select! {
            ended = &mut end => { ended?; break }
            known = change => if let Some(known) = known { topics.insert(name, known); },
        }
    }
    println!("{} topics", topics.len());
    for address in task.bootstrap.split(',') {
        compare(task, address, &topics).await?;
    }
    Ok(())
}

/// Creates a topic, and deletes it again if it shall not stay.
async fn change(admin: &Admin, name: &str, delete: bool) -> Option<TopicState> {
    tokio::time::sleep(Duration::from_millis(100)).await;
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        ..Default::default()
    };
    let created = admin
        .create_topic(&topic, CreateOptions::default())
        .await
        .ok()?;
    if !delete {
        return Some(TopicState::Exists(created.id));
    }
    admin
        .delete_topic(name)
        .await
        .ok()
        .map(|()| TopicState::Deleted)
}

/// Asks one node for its topics until it knows what the cluster has said.
async fn compare(task: &Task, address: &str, topics: &BTreeMap<String, TopicState>) -> Result<()> {
    let started = Instant::now();
    loop {
        let mut properties = Properties::default();
        properties.set("bootstrap.servers", address);
        let mut config = Config::new(Vec::new());
        properties.apply(&mut config)?;
        let found = Admin::new(&Cluster::connect(config).await?)
            .list_topics()
            .await?;
        let found: BTreeMap<&str, TopicId> =
            found.iter().map(|topic| (&*topic.name, topic.id)).collect();
        let wrong = topics.iter().find(|(name, known)| match known {
            TopicState::Exists(id) => found.get(name.as_str()) != Some(id),
            TopicState::Deleted => found.contains_key(name.as_str()),
        });
        let Some((name, known)) = wrong else {
            return Ok(());
        };
        ensure!(
            started.elapsed() < METADATA_TIMEOUT,
            "{address} has {:?} for {name} of {}, and the cluster said {known:?}",
            found.get(name.as_str()),
            task.topic
        );
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
