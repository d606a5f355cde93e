//! Sends numbered records at a steady pace, and writes down what the cluster said about each.

use crate::{
    Task,
    lines::{Line, Writer, now_ms},
};
use anyhow::Result;
use client::{
    Config, Producer,
    producer::{self, Delivery, Record},
};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::mpsc::{self, UnboundedReceiver},
    task::JoinSet,
    time::{self, MissedTickBehavior},
};

const TICK: Duration = Duration::from_millis(10);
/// Records each tick. They are few, so that the cluster has time for its faults, and enough for several requests at once.
const BURST: u64 = 5;
/// Longest time for the records that are still under way at the end.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(150);

pub(crate) async fn run(task: &Task) -> Result<()> {
    let writer = Arc::new(Writer::create(&task.file)?);
    let (mut client, mut config) = (Config::new(Vec::new()), producer::Config::default());
    task.properties()
        .apply_to_producer(&mut client, &mut config)?;
    let producer = Producer::new(&task.connect(client).await?, config);

    // One queue for each partition, so that one that has no leader does not make the others look late.
    let mut answers = JoinSet::new();
    let queues: Vec<_> = (0..task.partitions)
        .map(|partition| {
            let (queue, sent) = mpsc::unbounded_channel();
            answers.spawn(write_answers(
                writer.clone(),
                task.id,
                partition.cast_unsigned(),
                sent,
            ));
            queue
        })
        .collect();

    let mut end = std::pin::pin!(task.end());
    let mut ticks = time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut number = 0;
    loop {
        tokio::select! {
            ended = &mut end => break ended?,
            _ = ticks.tick() => {}
        }
        for _ in 0..BURST {
            let partition = (number % u64::from(task.partitions.cast_unsigned())) as i32;
            let value = value(task.id, number);
            let record = Record {
                topic: &task.topic,
                partition: Some(partition),
                value: Some(value.as_bytes()),
                ..Default::default()
            };
            match producer.send(record).await {
                Ok(delivery) => queues[partition as usize].send((number, delivery))?,
                Err(error) => {
                    writer.write(&unknown(task.id, number, partition.cast_unsigned(), &error))?;
                }
            }
            number += 1;
        }
    }
    drop(queues);
    time::timeout(DRAIN_TIMEOUT, async {
        while let Some(written) = answers.join_next().await {
            written??;
        }
        anyhow::Ok(())
    })
    .await??;
    writer.finish()
}

/// Returns the value of a record, which begins with its producer and its number.
pub(crate) fn value(producer: u32, number: u64) -> String {
    format!("{producer} {number} {:100}", "")
}

/// Waits for the result of a record, and returns its line.
pub(crate) async fn result_line(
    producer: u32,
    number: u64,
    partition: u32,
    sent: Result<Delivery, client::Error>,
) -> Line {
    match async { sent?.wait().await }.await {
        Ok(delivered) => Line::Acknowledged {
            producer,
            number,
            partition,
            offset: delivered.offset,
            ms: now_ms(),
        },
        Err(error) => unknown(producer, number, partition, &error),
    }
}

fn unknown(producer: u32, number: u64, partition: u32, error: &client::Error) -> Line {
    Line::Unknown {
        producer,
        number,
        partition,
        why: error.to_string(),
    }
}

async fn write_answers(
    writer: Arc<Writer>,
    producer: u32,
    partition: u32,
    mut sent: UnboundedReceiver<(u64, Delivery)>,
) -> Result<()> {
    while let Some((number, delivery)) = sent.recv().await {
        writer.write(&result_line(producer, number, partition, Ok(delivery)).await)?;
    }
    Ok(())
}
