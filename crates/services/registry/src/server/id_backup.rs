//! Keeps the highest ids in a second topic, so that none is given again if the first is lost while
//! no server runs.
//!
//! A registry that was taken over may have no rights on that topic, and works without it.

use super::{Error, Leadership, Shared, describe, topic};
use crate::{
    error::ApiError,
    record::{Fields, Record},
    settings::TopicSettings,
    state::State,
};
use client::{Producer, Replay, consumer::ConsumedRecord, producer};
use serde_json::Value;
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// All registries of a cluster share it. A key is the name of a registry's topic.
const TOPIC: &str = "__schema_ids";
/// Many new ids in a row cost one record.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
const BACKOFF: Duration = Duration::from_secs(1);
const BACKOFF_AFTER_REFUSAL: Duration = Duration::from_secs(600);

impl Shared {
    /// As the leader, saves the highest ids after each change.
    pub(super) async fn back_up_ids(self: Arc<Self>) {
        let mut states = self.state.subscribe();
        let mut saved = Fields::new();
        let mut producer = None;
        while states.changed().await.is_ok() {
            // Before its first write, a leader has not compared its ids with the saved ones.
            let has_written = self.writer.lock().await.is_some();
            let ids = self.state().max_ids();
            let leads = matches!(*self.leadership.borrow(), Leadership::Leader { .. });
            if !(leads && has_written) || ids.is_empty() || ids == saved {
                continue;
            }

            let producer = producer.get_or_insert_with(|| {
                Producer::new(&self.cluster, self.settings.producer.clone())
            });
            match self.save_ids(producer, &ids).await {
                Ok(()) => saved = ids,
                Err(error) => {
                    tracing::warn!(
                        topic = TOPIC,
                        error = describe(&error),
                        "cannot save a copy of the highest ids"
                    );
                    sleep(if is_outage(&error) {
                        BACKOFF
                    } else {
                        BACKOFF_AFTER_REFUSAL
                    })
                    .await;
                    states.mark_changed();
                }
            }
            sleep(MIN_INTERVAL).await;
        }
    }

    async fn save_ids(&self, producer: &Producer, ids: &Fields) -> Result<(), Error> {
        if topic::find(&self.cluster, TOPIC).await?.is_none() {
            topic::create(
                &self.cluster,
                &TopicSettings {
                    name: TOPIC.to_owned(),
                    ..self.settings.topic.clone()
                },
            )
            .await?;
        }

        let text = Value::from(ids.clone()).to_string();
        let key = Some(self.settings.topic.name.as_bytes());
        let value = Some(text.as_bytes());
        producer
            .send(producer::Record {
                topic: TOPIC,
                key,
                value,
                ..<_>::default()
            })
            .await?;
        Ok(producer.flush().await?)
    }

    /// Returns the record that raises the highest ids of a state to the saved ones, if those are
    /// higher.
    pub(super) async fn restore_ids(&self, state: &State) -> Result<Option<Record>, ApiError> {
        let mut raised = state.clone();
        let read = timeout(self.settings.timeout, Box::pin(self.read_ids(&mut raised))).await;
        match read.map_err(|_| ApiError::timeout(format!("cannot read the topic `{TOPIC}`")))? {
            Err(error) if is_outage(&error) => return Err(ApiError::store(describe(&error))),
            Err(error) => tracing::warn!(
                topic = TOPIC,
                error = describe(&error),
                "cannot read the copy of the highest ids"
            ),
            Ok(()) => {}
        }

        Ok((raised.max_ids() != state.max_ids()).then(|| {
            tracing::error!(
                topic = self.settings.topic.name,
                "the topic has lost schemas; their ids are not given again"
            );
            raised.max_ids_record()
        }))
    }

    async fn read_ids(&self, state: &mut State) -> Result<(), Error> {
        if topic::find(&self.cluster, TOPIC).await?.is_none() {
            return Ok(());
        }
        let apply: &mut (dyn FnMut(ConsumedRecord) + Send) = &mut |record| {
            if record.key.as_deref() == Some(self.settings.topic.name.as_bytes()) {
                state.note_ids(
                    &serde_json::from_slice(&record.value.unwrap_or_default()).unwrap_or_default(),
                );
            }
        };

        // On shared connections, its fetches would wait behind those for the schemas.
        let cluster = Box::pin(client::Cluster::connect(self.settings.client.clone())).await?;
        let mut replay = Replay::open(
            &cluster,
            [Arc::<str>::from(TOPIC)],
            self.settings.consumer.clone(),
        )
        .await?;
        Ok(replay.catch_up(apply).await?)
    }
}

fn is_outage(error: &Error) -> bool {
    matches!(error, Error::Cluster(it) if it.is_retriable() || it.is_connection() || it.is_timeout())
}
