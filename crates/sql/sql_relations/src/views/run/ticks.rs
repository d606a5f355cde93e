//! Carries the [ticks](incremental::Ticks) of views between the servers, through one topic.
//!
//! The first reader that has to wait for two views creates it, or the first server that has its
//! clock checked. Only new records matter.
use crate::views::{context::ViewContext, succession::fencing::delete_topics};
use incremental::{TickMessage, Ticks};
use query::Result;
use sql_catalog::{
    catalog::errors::system_error,
    engine::{Insertion, NewTopic, find_setting},
};
use sql_runtime::cluster::{
    brokers::{topic_id, until_known},
    interface::{Read, StartAt},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// How often a server looks whether another one has created the topic.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(2);
/// The proposals of this time become one tick.
const SEND_INTERVAL: Duration = Duration::from_millis(15);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const RETENTION_MS: i64 = 3_600_000;

/// Deletes the topic if the service has ended, or has no view left.
pub(crate) async fn delete_if_unused(context: &ViewContext) {
    let engine = context.engine.current();
    let objects = engine.objects();
    let dropped = objects.dropped.values().map(|(view, _)| view);
    let mut relations = objects.relations.values().chain(dropped);
    let is_unused = engine.is_terminated() || relations.all(|it| it.definitions().next().is_none());

    let topic = topic_name(context);
    if is_unused && let Err(error) = delete_topics(context, &topic).await {
        tracing::warn!("the topic {topic} is still there: {error}");
    }
}

/// Fails if the brokers find this time too far ahead of their own, by default more than an hour.
/// To be called before anything is deleted for its age, because one server's clock can be wrong.
///
/// Kafka's protocol tells no time. But brokers refuse a record from the future, and an empty
/// message changes no tick.
pub(crate) async fn confirm_time(context: &ViewContext, now_ms: i64) -> Result<()> {
    let topic = topic_name(context);
    if topic_id(context.cluster(), &topic).await?.is_none() {
        create(context, &topic).await?;
    }

    let written = write(context, &topic, &TickMessage::default(), now_ms).await;
    written.map_err(|error| {
        system_error(format!(
            "the brokers have not confirmed this server's clock: {error}"
        ))
    })
}

fn topic_name(context: &ViewContext) -> String {
    format!("{}ticks", context.prefix("all"))
}

/// Never returns.
pub(crate) async fn keep_relaying(context: Arc<ViewContext>) {
    let topic = topic_name(&context);
    loop {
        if let Err(error) = Box::pin(relay(&context, &topic)).await {
            tracing::warn!(
                "those who read several busy views wait, because {topic} cannot be used: {error}"
            );
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn relay(context: &ViewContext, topic: &str) -> Result<()> {
    // An outage is not worth a warning while nobody needs ticks.
    while !matches!(topic_id(context.cluster(), topic).await, Ok(Some(_))) {
        if timeout(DISCOVERY_INTERVAL, context.relay.has_outgoing.notified())
            .await
            .is_ok()
        {
            create(context, topic).await?;
        }
    }

    tokio::select! {
    ended = receive(context, topic) => ended,
    ended = send(context, topic) => ended,
    }
}

async fn create(context: &ViewContext, name: &str) -> Result<()> {
    let environment = &context.environment;
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: 1,
        replicas: find_setting(&environment.settings, "ksql.internal.topic.replicas")
            .and_then(|it| it.parse().ok()),
        configs: [
            ("cleanup.policy".to_owned(), "delete".to_owned()),
            ("retention.ms".to_owned(), RETENTION_MS.to_string()),
            ("segment.bytes".to_owned(), (50 << 20).to_string()),
        ]
        .into(),
    };
    environment
        .cluster
        .create_topic(&topic)
        .await
        .map_err(system_error)?;
    until_known(context.cluster(), name).await.map(drop)
}

async fn receive(context: &ViewContext, topic: &str) -> Result<()> {
    let mut reader = context
        .environment
        .cluster
        .read(vec![topic.to_owned()], StartAt::End);
    while let Some(read) = reader.recv().await {
        if let Read::Record(found) = read.map_err(system_error)? {
            let json = found.record.value.unwrap_or_default();
            let message: TickMessage = serde_json::from_slice(&json).map_err(system_error)?;
            let now = context.environment.now();
            context
                .relay
                .ticks
                .with(|ticks| ticks.receive(found.record.offset, message, now));
        }
    }
    Ok(())
}

async fn send(context: &ViewContext, topic: &str) -> Result<()> {
    loop {
        let Some(message) = context.relay.ticks.with(Ticks::take_outgoing) else {
            context.relay.has_outgoing.notified().await;
            continue;
        };

        write(context, topic, &message, context.environment.now()).await?;
        sleep(SEND_INTERVAL).await;
    }
}

async fn write(
    context: &ViewContext,
    topic: &str,
    message: &TickMessage,
    timestamp: i64,
) -> Result<()> {
    let record = Insertion {
        topic: topic.to_owned(),
        timestamp,
        key: None,
        value: Some(serde_json::to_vec(message).map_err(system_error)?),
    };
    let written = context.environment.cluster.write(record).await;
    written.map(drop).map_err(system_error)
}
