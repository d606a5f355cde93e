//! Writes one record from a form, or a part of a file.
use super::{
    input::{self, EncodedRecord},
    protobuf,
};
use crate::{
    access::Access,
    api::{Reply, body},
    error::Result,
};
use axum::{Json, body::Bytes, extract::Path};
use client::{
    OnUnknownTopic, Producer,
    producer::{self, Delivery, Header, Record},
};
use inspect::key_placement::{KeyHash, Mismatch};
use serde_json::json;
use std::time::Duration;
use web::Operation;

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Names the Protobuf messages that the form can write as key and as value.
pub(crate) async fn formats(access: Access, Path(topic): Path<String>) -> Reply {
    let [key, value] =
        protobuf::types_of(&access.console.settings.protobuf, &topic).map(|it| Some(it?.name));
    Ok(Json(json!({ "key": key, "value": value })))
}

/// Warns if the keys of a compacted topic are not where the console would put them, and names the
/// partition for the key of the record in the body. It writes nothing.
pub(crate) async fn placement(access: Access, Path(topic): Path<String>, bytes: Bytes) -> Reply {
    let records = input::encode(&access, &topic, vec![body(&bytes)?]).await?;
    let found = Box::pin(Mismatch::find(&access.cluster, &topic, KeyHash::Murmur2)).await;

    let partition = found.as_ref().zip(records[0].key.as_deref());
    let partition = partition.and_then(|(mismatch, key)| {
        // Otherwise the response would confirm a guess of a masked key.
        if access.console.settings.masks.is_empty() {
            mismatch.partition_of(key)
        } else {
            mismatch.partition_by_hash(key)
        }
    });
    let warning = found.map(|mismatch| mismatch.describe(&topic));
    Ok(Json(json!({ "warning": warning, "partition": partition })))
}

pub(crate) async fn produce(access: Access, Path(topic): Path<String>, bytes: Bytes) -> Reply {
    let records = input::encode(&access, &topic, vec![body(&bytes)?]).await?;
    let producer = producer_for(&access, &topic, &records).await?;
    let written = send(&producer, &topic, &records[0]).await?.wait().await?;
    access.console.sampler.refresh();
    Ok(Json(
        json!({ "partition": written.partition, "offset": written.offset.map(|it| it.to_string()) }),
    ))
}

/// Writes records in their order. The response has the indexes of those that were not acknowledged,
/// and the first reason.
pub(crate) async fn import(access: Access, Path(topic): Path<String>, bytes: Bytes) -> Reply {
    let records = input::encode(&access, &topic, body(&bytes)?).await?;
    let producer = producer_for(&access, &topic, &records).await?;
    let mut deliveries = Vec::new();
    let mut failed = Vec::new();
    let mut problem = None;
    for record in &records {
        match send(&producer, &topic, record).await {
            Ok(delivery) => deliveries.push(delivery),
            Err(error) => {
                problem = Some(error.message);
                break;
            }
        }
    }

    let unsent = deliveries.len()..records.len();
    for (index, delivery) in deliveries.into_iter().enumerate() {
        if let Err(error) = delivery.wait().await {
            problem.get_or_insert_with(|| terminal::with_causes(&error));
            failed.push(index);
        }
    }

    failed.extend(unsent);
    access.console.sampler.refresh();
    Ok(Json(json!({ "failed": failed, "problem": problem })))
}

pub(super) fn config() -> producer::Config {
    producer::Config {
        linger: Duration::ZERO,
        max_block: DELIVERY_TIMEOUT,
        delivery_timeout: DELIVERY_TIMEOUT,
        // The topic's own limit decides.
        max_request_size: 2 * crate::MAX_BODY_BYTES,
        ..producer::Config::default()
    }
}

async fn producer_for(access: &Access, topic: &str, records: &[EncodedRecord]) -> Result<Producer> {
    // Without this right a producer gets no id, and that error names the cluster. Only a
    // refusal goes through `require`, because the audit log has no lines for written records.
    let rights = [Operation::Write.on_topic(topic)];
    if access.caller.has(&rights).await?.contains(&false) {
        access.caller.require(&rights).await?;
    }

    // A producer would create a topic that was deleted meanwhile, and wait for a missing partition.
    let found = access
        .cluster
        .fresh_topic(topic, OnUnknownTopic::Fail)
        .await?;
    let mut chosen = records.iter().filter_map(|record| record.partition);
    if let Some(partition) = chosen.find(|index| found.partition(*index).is_none()) {
        let error = client::Error::UnknownPartition {
            topic: topic.to_owned(),
            partition,
            partitions: found.partitions.len(),
        };
        return Err(error.into());
    }

    Ok(Producer::new(&access.cluster, config()))
}

async fn send(producer: &Producer, topic: &str, record: &EncodedRecord) -> Result<Delivery> {
    let headers: Vec<_> = record
        .headers
        .iter()
        .map(|(key, value)| Header {
            key: key.as_bytes(),
            value: value.as_deref(),
        })
        .collect();

    let EncodedRecord {
        partition,
        timestamp,
        ..
    } = *record;
    let key = record.key.as_deref();
    let value = record.value.as_deref();
    Ok(producer
        .send(Record {
            topic,
            partition,
            timestamp,
            key,
            value,
            headers: &headers,
        })
        .await?)
}
