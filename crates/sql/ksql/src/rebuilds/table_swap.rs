//! The phases of a table's rebuild.
use super::{NEAR_OFFSETS, POLL_INTERVAL, Rebuilder, Result, difference::Difference};
use crate::{
    persistent::applications::staging_topic,
    state::{
        flows::sink_topic,
        rebuild::{Phase, Rebuild},
    },
};
use client::{
    Producer, TopicPartition,
    consumer::{End, Start},
    producer,
};
use sql_runtime::cluster::{interface::ClusterError, kafka::committed_reader};
use std::{collections::BTreeSet, time::Duration};
use streams::{Cut, GroupProgress, InputProgress};
use tokio::time::{Instant, sleep};

/// How long the windows of the new query may stand still before it counts as having closed all that
/// it can. That covers the default idle timeout.
const SETTLING_TIME: Duration = Duration::from_secs(8);
/// Readers of the table wait for so long if a server dies while it writes the difference.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);

impl Rebuilder {
    pub(super) async fn complete_for_table(&self, rebuild: &Rebuild) -> Result<Option<Phase>> {
        match rebuild.phase {
            Phase::Building(_) => {
                self.until_staging_exists().await?;
                self.approach(rebuild).await?;
                Ok(Some(Phase::Draining(None)))
            }
            Phase::Stopping | Phase::Draining(_) => {
                // The new query gets at least as far as the old one, so that no row goes back.
                self.until_stopped(&rebuild.old).await?;
                self.catch_up(rebuild).await?;
                Ok(Some(Phase::Swapping(None)))
            }
            Phase::Swapping(_) => {
                tokio::try_join!(
                    self.until_stopped(&rebuild.old),
                    self.until_stopped(&rebuild.new)
                )?;
                Box::pin(self.write_difference(rebuild)).await?;
                Ok(None)
            }
        }
    }

    /// With empty sources, nothing else shows that the new query has started.
    async fn until_staging_exists(&self) -> Result<()> {
        let staging = staging_topic(&self.prefix, &self.id);
        let admin = client::Admin::new(&self.cluster);
        while admin
            .list_topics()
            .await?
            .iter()
            .all(|topic| *topic.name != *staging)
        {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until the new query is near the ends of its sources, and has closed its old windows.
    pub(super) async fn approach(&self, rebuild: &Rebuild) -> Result<()> {
        let mut before = i64::MAX;
        loop {
            let backlog = self.catch_up(rebuild).await?;
            if backlog <= NEAR_OFFSETS || backlog >= before {
                break;
            }
            before = backlog;
        }

        // Otherwise the swap would delete final results, which the new query then writes again.
        let of_old = self.progress_of(&rebuild.old).await?;
        let latest = of_old.inputs.values().map(InputProgress::time).max();
        let target = earliest_pending(&of_old).or(latest);
        let mut last = (None, Instant::now());
        loop {
            let pending = earliest_pending(&self.progress_of(&rebuild.new).await?);
            if pending != last.0 {
                last = (pending, Instant::now());
            }
            if pending.is_none() || pending >= target || last.1.elapsed() > SETTLING_TIME {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the records that the sources have now have passed all repartition topics of the
    /// new query. Returns its backlog after that.
    async fn catch_up(&self, rebuild: &Rebuild) -> Result<i64> {
        let mut progress = self.progress_of(&rebuild.new).await?;
        let mut rounds = 0;
        while rounds <= repartition_topics(&progress) {
            let target = progress.clone();
            while !has_reached(&progress, &target) {
                self.note_backlog(progress.backlog(&Cut::default()));
                sleep(POLL_INTERVAL).await;
                progress = self.progress_of(&rebuild.new).await?;
            }
            rounds += 1;
        }
        Ok(progress.backlog(&Cut::default()))
    }

    /// Makes the sink equal to the staging topic. It can be repeated after any failure.
    ///
    /// All servers use one transactional id. So a server either fences the one before it, or finds
    /// no difference because that one has finished.
    async fn write_difference(&self, rebuild: &Rebuild) -> Result<()> {
        let staging = staging_topic(&self.prefix, &self.id);
        let sink = sink_topic(&rebuild.new.physical_plan).unwrap_or_default();
        let config = producer::Config {
            transactional_id: Some(staging.clone()),
            transaction_timeout: TRANSACTION_TIMEOUT,
            // The staging topic has taken each of the rows.
            max_request_size: producer::Config::default().buffer_memory / 2,
            ..producer::Config::default()
        };
        let mut producer = Producer::new(&self.cluster, config)
            .init_transactions()
            .await?;

        let (state, _temporary) = self.storage.temporary().map_err(ClusterError)?;
        let difference = Difference::read(&self.cluster, state, sink, &staging).await?;

        // If the rebuild was over meanwhile, the sink has newer rows than the staging topic.
        self.follow_commands().await?;
        if self.is_current(rebuild) {
            difference.write(&mut producer, sink).await?;
        }
        Ok(())
    }

    /// Waits until this server has applied all commands that there are now.
    async fn follow_commands(&self) -> Result<()> {
        let at = TopicPartition::new(self.commands.transition_topic().unwrap_or_default(), 0);
        let mut next = self.engine.current().next_offset();
        let mut consumer = committed_reader(&self.cluster);
        consumer
            .assign(&[(at, Start::Offset(next))], End::Latest)
            .await?;
        while let Some(record) = consumer.next().await? {
            next = record.offset + 1;
        }
        self.commands
            .wait_for(next)
            .await
            .map_err(|failure| ClusterError(failure.message))
    }
}

fn has_reached(progress: &GroupProgress, target: &GroupProgress) -> bool {
    progress.inputs.iter().all(|(at, input)| {
        target
            .inputs
            .get(at)
            .is_none_or(|wanted| input.position >= wanted.end.min(input.end))
    })
}

fn repartition_topics(progress: &GroupProgress) -> usize {
    let internal = progress
        .inputs
        .iter()
        .filter(|(_, input)| input.is_internal);
    internal
        .map(|(at, _)| &at.topic)
        .collect::<BTreeSet<_>>()
        .len()
}

fn earliest_pending(progress: &GroupProgress) -> Option<i64> {
    progress
        .inputs
        .values()
        .filter_map(InputProgress::pending)
        .min()
}
