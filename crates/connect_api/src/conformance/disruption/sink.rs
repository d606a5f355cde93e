//! Checks that a sink skips nothing in silence when its topic or its other system changes.

use super::{
    AFTER_BACKUP, AFTER_DISRUPTION, BACKOFF, DEADLINE, Disruption, IN_BACKUP, Mistake, Moment,
    OF_NEIGHBOUR, Outcome, Supervisor, System, rename_hosts, silent,
};
use crate::{
    Result,
    config_def::Settings,
    conformance::sink::sink_task,
    connector::{Durable, SinkTask},
    loss::{CommittedPosition, TopicIdentity},
    plugin::ConnectorPlugin,
    progress::SILENCE_TIMEOUT,
    record::{Record, SinkRecord},
    resets::OffsetResets,
};
use client::TopicPartition;
use std::ops::Range;
use tokio::time::{Instant, sleep, timeout};

/// The system to which a sink writes.
pub trait SinkSystem: System {
    /// Returns the record with this number.
    fn record(&self, number: u64) -> Record;

    /// Returns the numbers of the records that a reader sees.
    fn stored(&mut self) -> impl Future<Output = Vec<u64>>;
}

/// Lets a sink write some records of partition 0 of the topic `conformance`, disrupts it, and gives
/// it more. They come in multiples of five.
///
/// # Panics
/// If new records are missing while the task looks healthy, if those of another topic have replaced
/// the old ones, or if the task does not go on after its loss was accepted.
pub async fn check_sink_disruption(
    plugin: &ConnectorPlugin,
    system: &mut impl SinkSystem,
    disruption: Disruption,
    moment: Moment,
) -> Outcome {
    let mut run = Run::new(plugin, "first-cluster", "first-topic");
    assert_eq!(
        run.write(system, IN_BACKUP).await,
        Outcome::Complete,
        "before the backup"
    );
    if disruption == Disruption::Restore {
        system.back_up().await;
    }

    assert_eq!(
        run.write(system, AFTER_BACKUP).await,
        Outcome::Complete,
        "before {disruption:?}"
    );
    if moment == Moment::Stopped {
        run.task = None;
    }

    system.disrupt(disruption).await;
    let (mut run, first_kept) = match disruption {
        Disruption::OtherCluster => (Run::new(plugin, "second-cluster", "second-topic"), 0),
        Disruption::RecreateTopic => {
            // The worker revokes the partitions of a topic that has another id.
            run.task = None;
            (Run::new(plugin, "first-cluster", "second-topic"), 0)
        }
        Disruption::Silence => (run, 0),
        Disruption::Restore | Disruption::Recreate => (run, AFTER_DISRUPTION.start),
    };

    let outcome = run.write(system, AFTER_DISRUPTION).await;
    let expected = match outcome {
        Outcome::Stopped(_) => return outcome,
        Outcome::Complete => first_kept..AFTER_DISRUPTION.end,
        Outcome::Loss(_) => {
            assert_eq!(
                run.write(system, 0..0).await,
                Outcome::Complete,
                "after the loss was accepted"
            );
            AFTER_DISRUPTION
        }
    };

    let stored = system.stored().await;
    let missing: Vec<_> = expected.filter(|number| !stored.contains(number)).collect();
    assert!(
        missing.is_empty(),
        "the task looks healthy without the records {missing:?} after {disruption:?}"
    );
    outcome
}

/// Lets a sink write beside another connector, gives its server another name, and loads the topic
/// again. `empty` deletes all records as a person would, so it leaves stored offsets where it can.
///
/// # Panics
/// - if the sink removes records that it has not written;
/// - if records are missing or doubled after the change of the address;
/// - if it does not write all records after a reset, which is also the advice of each loss.
pub async fn check_sink_as_guest<S: SinkSystem>(
    plugin: &ConnectorPlugin,
    system: &mut S,
    empty: impl AsyncFnOnce(&mut S),
) {
    let mut neighbour = Run::new(plugin, "first-cluster", "first-topic");
    neighbour.at.partition = 1;
    neighbour.edit = |settings| _ = settings.insert("name".to_owned(), "neighbour".to_owned());
    neighbour
        .complete(system, OF_NEIGHBOUR, "as the neighbour")
        .await;
    neighbour.task = None;

    let mut run = Run::new(plugin, "first-cluster", "first-topic");
    run.complete(system, 0..AFTER_BACKUP.end, "beside a neighbour")
        .await;
    run.task = None;
    run.edit = rename_hosts;
    run.complete(system, AFTER_DISRUPTION, "at another address")
        .await;
    let all = 0..AFTER_DISRUPTION.end;
    let with_neighbour = Vec::from_iter(all.clone().chain(OF_NEIGHBOUR));
    assert_eq!(
        sorted(system.stored().await),
        with_neighbour,
        "before the reset"
    );

    run.task = None;
    empty(system).await;
    run.resets.insert(None, 1);
    (run.committed, run.bookmark) = (0, None);
    run.complete(system, 0..0, "after the reset").await;
    assert_eq!(
        sorted(system.stored().await),
        Vec::from_iter(all),
        "after the reset"
    );
}

/// Stops a sink with a wrong setting while records arrive, and corrects it as the error advises.
///
/// # Panics
/// - if the task goes on, reports a loss, or fails without the advice;
/// - if records are missing after the correction.
pub async fn check_sink_advice(
    plugin: &ConnectorPlugin,
    system: &mut impl SinkSystem,
    mistake: Mistake<'_>,
) {
    let mut run = Run::new(plugin, "first-cluster", "first-topic");
    run.complete(system, IN_BACKUP, "at first").await;

    run.task = None;
    run.mistake = Some(mistake);
    mistake.expect_in(&Box::pin(run.write(system, AFTER_BACKUP)).await);

    run.task = None;
    run.mistake = None;
    run.supervisor = Supervisor::default();
    run.complete(system, AFTER_DISRUPTION, "after the correction")
        .await;
    let mut stored = sorted(system.stored().await);
    stored.dedup();
    assert_eq!(
        stored,
        Vec::from_iter(0..AFTER_DISRUPTION.end),
        "after {mistake:?}"
    );
}

fn sorted(mut numbers: Vec<u64>) -> Vec<u64> {
    numbers.sort_unstable();
    numbers
}

struct Run<'a> {
    /// Changes the settings of the system.
    edit: fn(&mut Settings),
    mistake: Option<Mistake<'a>>,
    resets: OffsetResets,
    plugin: &'a ConnectorPlugin,
    at: TopicPartition,
    identity: TopicIdentity,
    log: Vec<SinkRecord>,
    task: Option<Box<dyn SinkTask>>,
    supervisor: Supervisor,
    next: i64,
    committed: i64,
    bookmark: Option<String>,
}

impl<'a> Run<'a> {
    fn new(plugin: &'a ConnectorPlugin, cluster_id: &str, topic_id: &str) -> Self {
        let identity = TopicIdentity {
            cluster_id: Some(cluster_id.to_owned()),
            topic_id: Some(topic_id.to_owned()),
        };
        let at = TopicPartition::new("conformance", 0);
        let supervisor = Supervisor::default();
        Self {
            plugin,
            edit: |_| {},
            mistake: None,
            resets: OffsetResets::default(),
            at,
            identity,
            log: Vec::new(),
            task: None,
            supervisor,
            next: 0,
            committed: 0,
            bookmark: None,
        }
    }

    fn end(&self) -> i64 {
        self.log.last().map_or(0, |record| record.offset + 1)
    }

    async fn complete(&mut self, system: &impl SinkSystem, numbers: Range<u64>, when: &str) {
        let outcome = Box::pin(self.write(system, numbers)).await;
        assert_eq!(outcome, Outcome::Complete, "{when}");
    }

    /// Appends records to the topic, and runs tasks until all are durable.
    async fn write(&mut self, system: &impl SinkSystem, numbers: Range<u64>) -> Outcome {
        for number in numbers {
            self.log.push(SinkRecord {
                record: system.record(number),
                at: self.at.clone(),
                offset: self.end(),
            });
        }

        let deadline = Instant::now() + DEADLINE;
        while self.committed < self.end() {
            match timeout(SILENCE_TIMEOUT, self.step(&system.settings())).await {
                Err(_) => return silent(),
                Ok(Ok(())) => {
                    self.supervisor.failures = 0;
                    assert!(
                        Instant::now() < deadline,
                        "the task looks healthy, and its records do not become durable"
                    );
                    sleep(BACKOFF / 10).await;
                }
                Ok(Err(error)) => {
                    self.task.take_if(|_| !error.is_retriable());
                    if let Some(outcome) = self.supervisor.judge(&error) {
                        return outcome;
                    }
                    sleep(BACKOFF).await;
                }
            }
        }
        Outcome::Complete
    }

    /// Starts a task if there is none, gives it the rest of the topic, and commits.
    async fn step(&mut self, settings: &Settings) -> Result<()> {
        let end = self.end();
        let task = match &mut self.task {
            Some(task) => task,
            None => {
                let mut settings = settings.clone();
                (self.edit)(&mut settings);
                settings.extend(self.mistake.map(Mistake::setting));
                let mut task = sink_task(self.plugin, &settings).await;
                task.obey_resets(&self.resets);
                task.accept_losses(&self.supervisor.accepted);
                task.start().await?;
                task.identify_topic(&self.at.topic, &self.identity);
                if self.committed > 0 {
                    task.restore(
                        &self.at,
                        &CommittedPosition {
                            offset: self.committed,
                            bookmark: self.bookmark.clone(),
                            is_truncated: false,
                            log_end_offset: Some(end),
                        },
                    );
                }

                let begin = task.assigned(std::slice::from_ref(&self.at)).await?;
                self.next = begin.get(&self.at).copied().unwrap_or(self.committed);
                self.task.insert(task)
            }
        };

        let batch = &self.log[self.log.partition_point(|record| record.offset < self.next)..];
        if !batch.is_empty()
            || task
                .call_again_at()
                .is_some_and(|at| at <= std::time::Instant::now())
        {
            let reply = task.put(batch).await?;
            if let Some((_, error)) = reply.rejected.into_iter().next() {
                return Err(error);
            }
            self.next = reply.rewind.get(&self.at).copied().unwrap_or(end);
        }

        self.committed = match task.flush().await? {
            Durable::Everything => self.next,
            Durable::Before(offsets) => offsets.get(&self.at).copied().unwrap_or(self.committed),
        };
        self.bookmark = task.bookmark(&self.at);
        Ok(())
    }
}
