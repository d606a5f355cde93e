//! Reads a topic with `read_committed`. When it is told to end, it first reads on to the high watermarks.

use crate::{
    Task,
    lines::{Line, Writer},
    read::numbers,
};
use anyhow::{Context, Result, ensure};
use client::{
    Admin, Config, Consumer, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    consumer::{self, End, Start},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// A last stable offset that is still behind after this time belongs to a hanging transaction.
const END_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) async fn run(task: &Task) -> Result<()> {
    let writer = Writer::create(&task.file)?;
    let (mut client, mut config) = (Config::new(Vec::new()), consumer::Config::default());
    task.properties()
        .apply_to_consumer(&mut client, &mut config)?;
    config.isolation = IsolationLevel::ReadCommitted;
    let end = task.watch_end()?;
    let cluster = task.connect(client).await?;
    let mut consumer = Consumer::new(&cluster, config);
    let partitions = || {
        (0..task.partitions).map(|partition| TopicPartition::new(task.topic.as_str(), partition))
    };
    let starts: Vec<_> = partitions().map(|at| (at, Start::Earliest)).collect();
    while let Err(error) = consumer.assign(&starts, End::Never).await {
        ensure!(
            !end.is_finished(),
            "the partitions cannot be assigned: {error}"
        );
    }
    while !end.is_finished() {
        poll(&mut consumer, task.id, &writer).await?;
    }

    let latest = partitions().map(|at| (at, OffsetSpec::Latest)).collect();
    let mut behind = BTreeMap::new();
    for (at, listed) in Admin::new(&cluster)
        .list_offsets(&latest, IsolationLevel::ReadUncommitted)
        .await
    {
        behind.insert(at, listed?.offset.context("a partition has no end")?);
    }
    let started = Instant::now();
    loop {
        let positions = consumer.positions();
        behind.retain(|at, end| {
            positions
                .get(at)
                .is_none_or(|position| position.offset < *end)
        });
        if behind.is_empty() {
            return writer.finish();
        }
        ensure!(
            started.elapsed() < END_TIMEOUT,
            "a transaction hangs: {positions:?} do not reach {behind:?}"
        );
        poll(&mut consumer, task.id, &writer).await?;
    }
}

async fn poll(consumer: &mut Consumer, reader: u32, writer: &Writer) -> Result<()> {
    // The consumer repeats what fails for a while; the rest is not this program's affair.
    let Ok(Some(batch)) = consumer.poll(Duration::from_millis(100)).await else {
        return Ok(());
    };
    for record in batch.records() {
        let (producer, number) = numbers(record?.value.unwrap_or_default())?;
        writer.write(&Line::ReadCommitted {
            reader,
            producer,
            number,
        })?;
    }
    Ok(())
}
