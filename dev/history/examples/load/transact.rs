//! Sends numbered records in transactions, aborts some, and writes down what the cluster said about each.

use crate::{
    Task,
    lines::{Line, TransactionEnd, Writer},
    send::{result_line, value},
};
use anyhow::{Result, ensure};
use client::{
    Cluster, Config, Error, Producer,
    producer::{self, Record, Transaction, TransactionalProducer},
};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(20);
const RECORDS: u64 = 4;
/// How long a new producer may need to replace one that has failed.
const START_TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) async fn run(task: &Task) -> Result<()> {
    let writer = Writer::create(&task.file)?;
    let (mut client, mut config) = (Config::new(Vec::new()), producer::Config::default());
    let mut properties = task.properties();
    properties.set("transactional.id", format!("{}-{}", task.topic, task.id));
    properties.apply_to_producer(&mut client, &mut config)?;
    let cluster = task.connect(client).await?;
    let end = task.watch_end()?;
    let mut producer = start(&cluster, &config).await?;
    let mut count = 0;
    while !end.is_finished() {
        match producer.begin().await {
            Ok(transaction) => {
                transact(task, transaction, count, &writer).await?;
                count += 1;
            }
            Err(Error::TransactionUnconfirmed { .. } | Error::TransactionAborted { .. }) => {}
            // A transaction that took too long has fenced the producer.
            Err(error) => {
                eprintln!("the producer is replaced: {error}");
                producer = start(&cluster, &config).await?;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    // A successor ends what is still open, so that readers reach the end.
    start(&cluster, &config).await?;
    writer.finish()
}

async fn start(cluster: &Cluster, config: &producer::Config) -> Result<TransactionalProducer> {
    let started = Instant::now();
    loop {
        match Producer::new(cluster, config.clone())
            .init_transactions()
            .await
        {
            Ok(producer) => return Ok(producer),
            Err(error) => ensure!(
                started.elapsed() < START_TIMEOUT,
                "no transactional producer: {error}"
            ),
        }
        tokio::time::sleep(10 * PAUSE).await;
    }
}

/// Sends records to several partitions. Every fifth transaction is aborted after they were acknowledged.
async fn transact(
    task: &Task,
    transaction: Transaction<'_>,
    count: u64,
    writer: &Writer,
) -> Result<()> {
    let (first, producer) = (count * RECORDS, task.id);
    let mut deliveries = Vec::new();
    for number in first..first + RECORDS {
        let partition = (number % u64::from(task.partitions.cast_unsigned())) as i32;
        let value = value(producer, number);
        let record = Record {
            topic: &task.topic,
            partition: Some(partition),
            value: Some(value.as_bytes()),
            ..Default::default()
        };
        deliveries.push((
            number,
            partition.cast_unsigned(),
            transaction.send(record).await,
        ));
    }
    let mut is_complete = true;
    for (number, partition, delivery) in deliveries {
        let line = result_line(producer, number, partition, delivery).await;
        is_complete &= matches!(line, Line::Acknowledged { .. });
        writer.write(&line)?;
    }
    let end = if is_complete && !count.is_multiple_of(5) {
        match transaction.commit().await {
            Ok(()) => TransactionEnd::Committed,
            Err(Error::TransactionAborted { .. }) => TransactionEnd::Aborted,
            Err(_) => TransactionEnd::Unknown,
        }
    } else {
        // If this fails, the next `begin` does, too.
        let _ = transaction.abort().await;
        TransactionEnd::Aborted
    };
    writer.write(&Line::Transaction {
        producer,
        first,
        count: RECORDS,
        end,
    })
}
