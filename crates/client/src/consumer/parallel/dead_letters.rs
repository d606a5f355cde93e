//! Writes the records that were given up to a dead letter queue.
use crate::{
    Cluster, Error, Producer,
    consumer::ConsumedRecord,
    producer::{Config, Header, Record},
};
use std::sync::Arc;

/// A long message must not make a record too large for the queue.
const MAX_MESSAGE_BYTES: usize = 1000;

pub(super) struct DeadLetters {
    producer: Producer,
    topic: Arc<str>,
}

impl DeadLetters {
    pub(super) fn new(cluster: &Cluster, topic: Arc<str>) -> Self {
        // The limit of the topic decides how large a dead letter can be.
        let defaults = Config::default();
        let config = Config {
            max_request_size: defaults.buffer_memory,
            ..defaults
        };
        Self {
            producer: Producer::new(&cluster.with_own_connections(), config),
            topic,
        }
    }

    /// Writes a record with the headers of KIP-1034, which the tools for dead letters know.
    pub(super) async fn write(&self, record: &ConsumedRecord, message: &str) -> Result<(), Error> {
        let partition = record.at.partition.to_string();
        let offset = record.offset.to_string();
        let origin = [
            ("__streams.errors.exception", "ProcessingException"),
            (
                "__streams.errors.message",
                &message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)],
            ),
            ("__streams.errors.topic", &record.at.topic),
            ("__streams.errors.partition", &partition),
            ("__streams.errors.offset", &offset),
        ];

        let mut headers: Vec<Header<'_>> = record
            .headers
            .iter()
            .map(|header| Header {
                key: &header.key,
                value: header.value.as_deref(),
            })
            .collect();
        headers.extend(origin.map(|(key, value)| Header {
            key: key.as_bytes(),
            value: Some(value.as_bytes()),
        }));
        let letter = Record {
            topic: &self.topic,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
            ..Record::default()
        };
        self.producer.send(letter).await?.wait().await.map(drop)
    }
}
