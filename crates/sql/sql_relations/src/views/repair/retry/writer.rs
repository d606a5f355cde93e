//! Commits a sink's ledger together with other records.
//!
//! All servers use one transactional id for a sink. A writer reads the ledger only after it has fenced
//! all earlier ones, and can commit only until a later one fences it. So no two settle the same row.
use crate::views::{
    context::{MAX_RECORD_BYTES, ViewContext},
    inputs::event_time::{ledger_topic, new_kept_topic},
    sinks::rejection_ledger::{Ledger, RejectionTopics},
};
use client::{
    Cluster, Producer,
    producer::{self, Header, Record, TransactionalProducer},
};
use query::{Error, Result};
use sql_catalog::catalog::{
    definition::{Definition, Extent},
    errors::system_error,
};
use sql_runtime::cluster::brokers::{NOT_READY, until_known, until_stable};
use std::{collections::BTreeSet, time::Duration};
use streams::{OutputRecord, Partitioning};

/// If a server dies in a transaction, the readers of the sink's topic wait for so long.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(15);

const LEDGER_KEY: &[u8] = b"ledger";

pub(super) struct LedgerWriter {
    cluster: Cluster,
    producer: TransactionalProducer,
    topic: String,
    /// What the next commit stores.
    pub ledger: Ledger,
    committed: Ledger,
}

impl LedgerWriter {
    /// Also returns the sink's lists, as they were after all earlier writers had ended.
    pub(super) async fn open(
        context: &ViewContext,
        view: &Definition,
    ) -> Result<(Self, Vec<Extent>)> {
        let cluster = context.cluster();
        let topic = ledger_topic(context, view);
        create_topic(context, &topic).await?;

        let config = producer::Config {
            transactional_id: Some(topic.clone()),
            transaction_timeout: TRANSACTION_TIMEOUT,
            // The limits of the topics have judged each record.
            max_request_size: 2 * MAX_RECORD_BYTES as usize,
            ..producer::Config::default()
        };
        let start = Producer::new(cluster, config).init_transactions();
        let producer = start.await.map_err(|error| interrupted(&error))?;

        let topics = RejectionTopics::list(context, view)
            .await?
            .with_ledger(&topic);
        until_stable(cluster, &topics.names()).await?;
        let extents = topics.extents(context).await?;
        let ledger = extents.read_ledger(context).await?;

        let writer = Self {
            cluster: cluster.clone(),
            producer,
            topic,
            committed: ledger.clone(),
            ledger,
        };
        Ok((writer, extents.lists))
    }

    /// Returns when readers see the records. After an error, the writer must be dropped.
    pub(super) async fn commit(&mut self, records: &[OutputRecord]) -> Result<()> {
        if records.is_empty() && self.ledger == self.committed {
            return Ok(());
        }
        let ledger = serde_json::to_vec(&self.ledger).map_err(system_error)?;
        let written = self.write(records, &ledger).await;
        written.map_err(|error| interrupted(&error))?;
        self.committed.clone_from(&self.ledger);

        let mut topics = BTreeSet::from_iter(records.iter().map(|it| &*it.topic));
        topics.insert(&self.topic);
        until_stable(&self.cluster, &Vec::from_iter(topics)).await
    }

    async fn write(
        &mut self,
        records: &[OutputRecord],
        ledger: &[u8],
    ) -> std::result::Result<(), client::Error> {
        let transaction = self.producer.begin().await?;
        for record in records {
            let headers = Vec::from_iter(record.headers.iter().map(|(name, value)| Header {
                key: name.as_bytes(),
                value: value.as_deref(),
            }));
            let sent = transaction.send(Record {
                topic: &record.topic,
                partition: match record.partition {
                    Partitioning::To(partition) => Some(partition),
                    _ => None,
                },
                timestamp: Some(record.timestamp),
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                headers: &headers,
            });
            sent.await?;
        }

        let sent = transaction.send(Record {
            topic: &self.topic,
            partition: Some(0),
            timestamp: None,
            key: Some(LEDGER_KEY),
            value: Some(ledger),
            headers: &[],
        });
        sent.await?;
        transaction.commit().await
    }
}

async fn create_topic(context: &ViewContext, name: &str) -> Result<()> {
    let mut topic = new_kept_topic(context, name.to_owned());
    topic.configs = [("cleanup.policy".to_owned(), "compact".to_owned())].into();

    let created = context.environment.cluster.create_topic(&topic).await;
    created.map_err(system_error)?;
    until_known(context.cluster(), name).await?;
    Ok(())
}

fn interrupted(error: &client::Error) -> Error {
    let message = format!("the statement was interrupted: {error}");
    Error::new(NOT_READY, message).with_hint(
        "Another RETRY or DISCARD for this sink may have taken over. It is safe to run the \
         statement again, since no row is delivered twice.",
    )
}
