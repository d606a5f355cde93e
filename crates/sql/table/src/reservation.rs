//! Reserves the topics of tables for their writer, so that Mainstem's brokers refuse all others.
//!
//! The writer is named by its transactional id, which in all releases is the journal's name.
//! An empty name refuses nobody, and only tells tools that SQL writes the topic.
use crate::{
    Result, TopicIdentity,
    log::{Log, is_refusal},
};
use client::{
    Admin, Cluster, ErrorCode,
    admin::{ConfigChange, CreateOptions, NewTopic, Resource},
};
pub use copies::WRITER;

/// Creates a topic, which is reserved if the brokers can do that.
pub async fn create(admin: &Admin, topic: &NewTopic, journal: &str) -> Result<(), client::Error> {
    let mut reserved = topic.clone();
    reserved
        .configs
        .extend([(WRITER.to_owned(), journal.to_owned())]);

    let is_denied =
        |error: &client::Error| error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    match admin
        .create_topic(&reserved, CreateOptions::default())
        .await
    {
        Err(error) if is_refusal(&error) && !is_denied(&error) => admin
            .create_topic(topic, CreateOptions::default())
            .await
            .map(drop),
        outcome => outcome.map(drop),
    }
}

/// Reserves a topic that exists. Returns `true` only if it was reserved already.
pub async fn ensure(cluster: &Cluster, topic: &TopicIdentity, journal: &str) -> Result<bool> {
    let log = Log::new(cluster, topic);
    match log.setting(WRITER).await?.as_deref() {
        Some(writer) if writer == journal => return Ok(true),
        // An operator has turned it off.
        Some("") => return Ok(false),
        _ => {}
    }

    // Apache Kafka would log an error for each attempt.
    if log.setting("mainstem.durability").await?.is_some() {
        change(
            &log,
            ConfigChange::Set(WRITER.to_owned(), journal.to_owned()),
        )
        .await?;
    }
    Ok(false)
}

/// Notes that SQL writes a topic, which stays open to all producers.
pub async fn mark(cluster: &Cluster, topic: &TopicIdentity) -> Result<()> {
    ensure(cluster, topic, "").await.map(drop)
}

/// Opens a topic to all producers.
pub async fn release(cluster: &Cluster, topic: &TopicIdentity) -> Result<()> {
    let log = Log::new(cluster, topic);
    if log.setting(WRITER).await?.is_some() {
        change(&log, ConfigChange::Delete(WRITER.to_owned())).await?;
    }
    Ok(())
}

async fn change(log: &Log, change: ConfigChange) -> Result<()> {
    log.check_identity().await?;

    let topic = &log.topic.name;
    let changes = [(Resource::Topic(topic.clone()), vec![change])];
    let outcome = Admin::new(&log.cluster)
        .alter_configs(&changes, false)
        .await;
    match outcome.only() {
        Err(error) if is_refusal(&error) => {
            tracing::info!("cannot change {WRITER} of the topic {topic}: {error}");
            Ok(())
        }
        outcome => Ok(outcome?),
    }
}
