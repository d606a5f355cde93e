//! DELETE: writes tombstones where other producers have put the rows.
//!
//! Compaction removes a row only for a tombstone with the same key bytes in the same partition. Any
//! other row would come back once the tombstone has expired.
use crate::{
    state::{KsqlEngine, Outcome, Response},
    tables::cache::Views,
};
use bytes::Bytes;
use client::{Producer, partition_for_key, producer};
use ksql_plan::{
    catalogue::Format,
    text::{InsertedRows, Statement, quoted},
};
use sql_catalog::engine::Insertion;
use sql_runtime::{
    cluster::{interface::ClusterError, kafka::partitions_of},
    context::{environment::Environment, shared_engine::SharedEngine},
    request::failure::Failure,
    rights::access::Access,
};
use std::{collections::BTreeSet, sync::Arc};

/// Finds and deletes the rows that an ordinary tombstone would miss.
pub struct Deletions {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub views: Arc<Views>,
}

impl Deletions {
    /// Deletes the rows that the tombstones of a statement would not reach. Returns a warning if
    /// they cannot be found.
    pub(crate) async fn delete_stray_rows(
        &self,
        access: &Access,
        statement: &Statement,
        outcome: &Outcome,
    ) -> Result<Option<Response>, Failure> {
        let (Statement::InsertValues(insert), Some(client)) =
            (statement, self.environment.cluster.client())
        else {
            return Ok(None);
        };

        let records = match outcome {
            Outcome::Insert(record) => std::slice::from_ref(record),
            Outcome::InsertAll(records) => records,
            _ => return Ok(None),
        };
        if !matches!(insert.rows(), InsertedRows::Tombstones(_)) {
            return Ok(None);
        }

        let source = self
            .engine
            .current()
            .ksql()
            .catalogue()
            .source(&insert.target)
            .cloned();
        let Some((source, first)) = source.zip(records.first()) else {
            return Ok(None);
        };
        let Insertion {
            topic, timestamp, ..
        } = first;

        // With one partition and only one way to write a key, every tombstone meets its row.
        let (_, partitions) = partitions_of(client, topic)
            .await
            .map_err(ClusterError::from)?;
        let partitions = partitions.len();
        if partitions == 1 && source.formats.key_format.format == Format::Kafka {
            return Ok(None);
        }

        let keys: Vec<Bytes> = records
            .iter()
            .filter_map(|record| record.key.clone().map(Bytes::from))
            .collect();
        let mut places = match self.views.places(&source, &keys).await {
            Ok(places) => places,
            Err(reason) => {
                let may_read = access.may_read_topic(topic).await?;
                let reason: &dyn std::fmt::Display = if may_read { &reason } else { &"[hidden]" };
                return Ok(Some(Response::Warning(format!(
                    "The tombstones were written, but {} cannot be read: {reason}. A row that a \
                     producer has put into another partition stays in the topic. Repeat the \
                     statement later.",
                    quoted(&source.name)
                ))));
            }
        };

        // Leave out the rows that the statement's own tombstones reach.
        let keys = BTreeSet::from_iter(keys);
        places.retain(|(at, key)| {
            !keys.contains(key) || usize::try_from(*at) != Ok(partition_for_key(key, partitions))
        });

        // Times decide between partitions, and a row that is inserted in the same millisecond must
        // win.
        write_tombstones(client, topic, &places, (timestamp - 1).max(0))
            .await
            .map_err(ClusterError::from)?;
        Ok(None)
    }
}

async fn write_tombstones(
    client: &client::Cluster,
    topic: &str,
    places: &[(i32, Bytes)],
    timestamp: i64,
) -> Result<(), client::Error> {
    if places.is_empty() {
        return Ok(());
    }
    let producer = Producer::new(client, producer::Config::default());
    let mut deliveries = Vec::new();
    for (partition, key) in places {
        let partition = Some(*partition);
        let timestamp = Some(timestamp);
        let key = Some(&**key);
        let record = producer::Record {
            topic,
            partition,
            timestamp,
            key,
            value: None,
            headers: &[],
        };
        deliveries.push(producer.send(record).await?);
    }

    for delivery in deliveries {
        delivery.wait().await?;
    }
    Ok(())
}
