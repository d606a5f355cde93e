//! Reads a topic for a group, commits what it has read, and asks for the committed offsets.

use crate::{
    Task,
    lines::{Line, Writer},
};
use anyhow::{Context, Result};
use client::{
    Config, Consumer, TopicPartition,
    admin::CommittedOffset,
    consumer::{self, FetchedBatch},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const BETWEEN_COMMITS: Duration = Duration::from_millis(500);

pub(crate) async fn run(task: &Task) -> Result<()> {
    let writer = Writer::create(&task.file)?;
    let mut properties = task.properties();
    properties.set("group.id", format!("{}-{}", task.topic, task.id));
    properties.set("auto.offset.reset", "earliest");
    properties.set("enable.auto.commit", "false");
    properties.set("isolation.level", "read_uncommitted");
    let (mut client, mut config) = (Config::new(Vec::new()), consumer::Config::default());
    properties.apply_to_consumer(&mut client, &mut config)?;
    let mut consumer = Consumer::new(&task.connect(client).await?, config);
    let partitions: Vec<_> = (0..task.partitions)
        .map(|partition| TopicPartition::new(task.topic.as_str(), partition))
        .collect();
    consumer.assign_committed(partitions.clone())?;

    let mut end = std::pin::pin!(task.end());
    let mut last_commit = Instant::now();
    loop {
        tokio::select! {
            ended = &mut end => break ended?,
            // The consumer repeats what fails for a while; the rest is not this program's affair.
            polled = consumer.poll(Duration::from_millis(100)) => if let Ok(Some(batch)) = polled {
                write_records(&writer, &batch)?;
            },
        }
        if last_commit.elapsed() > BETWEEN_COMMITS {
            commit(&mut consumer, task.id, &writer, &partitions).await?;
            last_commit = Instant::now();
        }
    }
    writer.finish()
}

fn write_records(writer: &Writer, batch: &FetchedBatch) -> Result<()> {
    for record in batch.records() {
        let record = record?;
        let (producer, number) = numbers(record.value.unwrap_or_default())?;
        let partition = batch.at.partition.cast_unsigned();
        writer.write(&Line::Read {
            partition,
            offset: record.offset.0,
            producer,
            number,
        })?;
    }
    Ok(())
}

/// The producer and the number that a record begins with.
pub(crate) fn numbers(value: &[u8]) -> Result<(u32, u64)> {
    let text = std::str::from_utf8(value)?;
    let mut words = text.split(' ');
    let mut word = || {
        words
            .next()
            .with_context(|| format!("no number in `{text}`"))
    };
    Ok((word()?.parse()?, word()?.parse()?))
}

async fn commit(
    consumer: &mut Consumer,
    group: u32,
    writer: &Writer,
    partitions: &[TopicPartition],
) -> Result<()> {
    let committed = |(at, position): (TopicPartition, consumer::Position)| {
        let leader_epoch = position.leader_epoch.unwrap_or(-1);
        (
            at,
            CommittedOffset {
                offset: position.offset,
                leader_epoch,
                metadata: String::new(),
            },
        )
    };
    let offsets: BTreeMap<_, _> = consumer.positions().into_iter().map(committed).collect();
    if offsets.is_empty() {
        return Ok(());
    }
    let acknowledged = consumer.commit_offsets(&offsets).await.is_ok();
    for (at, committed) in &offsets {
        let partition = at.partition.cast_unsigned();
        writer.write(&Line::Committed {
            group,
            partition,
            offset: committed.offset,
            acknowledged,
        })?;
    }
    let Ok(known) = consumer.committed(partitions.to_vec()).await else {
        return Ok(());
    };
    for at in partitions {
        let offset = known.get(at).map(|committed| committed.offset);
        writer.write(&Line::Fetched {
            group,
            partition: at.partition.cast_unsigned(),
            offset,
        })?;
    }
    Ok(())
}
