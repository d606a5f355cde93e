//! Checks that a source skips nothing in silence when its other system changes.

mod defaults;

pub use defaults::{check_source_deleted_input, check_source_hiding, check_source_truncation};

use super::{
    AFTER_ACCEPTANCE, AFTER_BACKUP, AFTER_DISRUPTION, BACKOFF, DEADLINE, Disruption, IN_BACKUP,
    Mistake, Moment, Outcome, Supervisor, System, rename_hosts, silent,
};
use crate::{
    Result,
    config_def::Settings,
    conformance::source::{MAX_POLL_BYTES, source_task},
    connector::SourceTask,
    plugin::ConnectorPlugin,
    record::{Record, SourceOffsets, is_offset_tombstone},
};
use std::{collections::BTreeSet, ops::Range};
use tokio::time::{Instant, sleep, timeout};

/// The system that a source reads.
pub trait SourceSystem: System {
    /// Writes a record for each of these numbers.
    fn write(&mut self, numbers: Range<u64>) -> impl Future<Output = ()>;

    /// Returns the number of a record that the source has read. `None` for others, such as
    /// heartbeats.
    fn number(&self, record: &Record) -> Option<u64>;
}

/// Lets a source read some records, disrupts its system, and writes past the old position. A failed
/// task starts again, as in a worker.
///
/// # Panics
/// If new records are missing after 30 seconds while the task looks healthy, or if it does not go
/// on after its loss was accepted.
pub async fn check_source_disruption(
    plugin: &ConnectorPlugin,
    system: &mut impl SourceSystem,
    disruption: Disruption,
    moment: Moment,
) -> Outcome {
    let mut run = Run::new(plugin);
    system.write(IN_BACKUP).await;
    assert_eq!(
        run.read(system, IN_BACKUP).await,
        Outcome::Complete,
        "before the backup"
    );
    if disruption == Disruption::Restore {
        system.back_up().await;
    }

    system.write(AFTER_BACKUP).await;
    assert_eq!(
        run.read(system, AFTER_BACKUP).await,
        Outcome::Complete,
        "before {disruption:?}"
    );
    if moment == Moment::Stopped {
        run.task = None;
    }

    system.disrupt(disruption).await;
    system.write(AFTER_DISRUPTION).await;
    let outcome = run.read(system, AFTER_DISRUPTION).await;
    if let Outcome::Loss(_) = outcome {
        run.go_on_after_loss(system).await;
    }
    outcome
}

/// Gives the server of a source another name, sets its offsets back, and resets them. The source
/// must be one that begins with the records that are there.
///
/// # Panics
/// - if the source loses its position with the address;
/// - if it skips records behind offsets that were set, without reporting a loss;
/// - if records are missing after a reset, which is also the advice of each loss. So the source
///   must have removed none.
pub async fn check_source_as_guest(plugin: &ConnectorPlugin, system: &mut impl SourceSystem) {
    let mut run = Run::new(plugin);
    system.write(IN_BACKUP).await;
    run.complete(system, IN_BACKUP, "at first").await;
    let earlier = run.committed.clone();
    system.write(AFTER_BACKUP).await;
    run.complete(system, AFTER_BACKUP, "at first").await;

    run.stop_at(run.committed.clone());
    run.edit = rename_hosts;
    system.write(AFTER_DISRUPTION).await;
    run.complete(system, AFTER_DISRUPTION, "at another address")
        .await;
    assert!(
        !run.seen.contains(&0),
        "another address has made it begin again"
    );

    // The other system may have released its log, which is a loss.
    run.stop_at(earlier);
    let outcome = run.read(system, AFTER_BACKUP).await;
    assert!(
        !matches!(outcome, Outcome::Stopped(_)),
        "at earlier offsets: {outcome:?}"
    );

    run.stop_at(SourceOffsets::new());
    run.complete(system, 0..AFTER_DISRUPTION.end, "after the reset")
        .await;
}

/// Stops a source with a wrong setting while records arrive, and corrects it as the error advises.
///
/// # Panics
/// - if the task goes on, reports a loss, or fails without the advice;
/// - if records are missing after the correction.
pub async fn check_source_advice(
    plugin: &ConnectorPlugin,
    system: &mut impl SourceSystem,
    mistake: Mistake<'_>,
) {
    let mut run = Run::new(plugin);
    system.write(IN_BACKUP).await;
    run.complete(system, IN_BACKUP, "at first").await;

    run.task = None;
    run.mistake = Some(mistake);
    system.write(AFTER_BACKUP).await;
    mistake.expect_in(&Box::pin(run.read(system, AFTER_BACKUP)).await);
    system.write(AFTER_DISRUPTION).await;

    run.task = None;
    run.mistake = None;
    run.supervisor = Supervisor::default();
    run.complete(system, 0..AFTER_DISRUPTION.end, "after the correction")
        .await;
}

struct Run<'a> {
    /// Changes the settings of the system.
    edit: fn(&mut Settings),
    mistake: Option<Mistake<'a>>,
    plugin: &'a ConnectorPlugin,
    task: Option<Box<dyn SourceTask>>,
    supervisor: Supervisor,
    committed: SourceOffsets,
    seen: BTreeSet<u64>,
    /// All that the tasks have returned.
    records: Vec<Record>,
}

impl<'a> Run<'a> {
    fn new(plugin: &'a ConnectorPlugin) -> Self {
        Self {
            edit: |_| {},
            mistake: None,
            plugin,
            task: None,
            supervisor: Supervisor::default(),
            committed: SourceOffsets::new(),
            seen: BTreeSet::new(),
            records: Vec::new(),
        }
    }

    /// Ends the task, and forgets all but these offsets.
    fn stop_at(&mut self, committed: SourceOffsets) {
        *self = Self {
            edit: self.edit,
            committed,
            ..Self::new(self.plugin)
        };
    }

    async fn complete(&mut self, system: &impl SourceSystem, numbers: Range<u64>, when: &str) {
        let outcome = Box::pin(self.read(system, numbers)).await;
        assert_eq!(outcome, Outcome::Complete, "{when}");
    }

    /// Checks that new records arrive once a loss is accepted.
    async fn go_on_after_loss(&mut self, system: &mut impl SourceSystem) {
        const WHEN: &str = "after the loss was accepted";

        // The task may go on at the end of the log, so it starts before more is written.
        self.complete(system, 0..0, WHEN).await;
        system.write(AFTER_ACCEPTANCE).await;
        self.complete(system, AFTER_ACCEPTANCE, WHEN).await;
    }

    async fn read(&mut self, system: &impl SourceSystem, numbers: Range<u64>) -> Outcome {
        let deadline = Instant::now() + DEADLINE;
        // A task may poll in vain after each start and only then fail. A worker shows it as failed.
        let mut failed_starts = 0;
        loop {
            let Ok(polled) = timeout(DEADLINE, self.poll(&system.settings())).await else {
                return silent();
            };
            let is_late = Instant::now() >= deadline;
            match polled {
                Ok(records) => {
                    self.supervisor.failures = 0;
                    if !records.is_empty() {
                        failed_starts = 0;
                    }
                    self.seen
                        .extend(records.iter().filter_map(|record| system.number(record)));
                    self.records.extend(records);
                    let missing: Vec<_> = numbers
                        .clone()
                        .filter(|number| !self.seen.contains(number))
                        .collect();
                    if missing.is_empty() {
                        return Outcome::Complete;
                    }

                    if is_late {
                        return self.reason().unwrap_or_else(|| {
                            panic!("the task looks healthy without the records {missing:?}")
                        });
                    }
                    sleep(BACKOFF / 10).await;
                }
                Err(error) => {
                    if !error.is_retriable() {
                        self.task = None;
                        failed_starts += 1;
                    }
                    if let Some(outcome) = self.supervisor.judge(&error) {
                        return outcome;
                    }
                    if is_late || failed_starts >= super::MAX_FAILURES {
                        return Outcome::Stopped(error.trace());
                    }
                    sleep(BACKOFF).await;
                }
            }
        }
    }

    /// Returns what the status says about a task that runs.
    fn reason(&self) -> Option<Outcome> {
        let task = self.task.as_ref()?;
        let silence = task.progress().silence(Instant::now().into_std());
        silence
            .map(|_| silent())
            .or_else(|| task.waits_for().map(Outcome::Stopped))
    }

    /// Starts a task if there is none, polls it, and commits.
    async fn poll(&mut self, settings: &Settings) -> Result<Vec<Record>> {
        let task = match &mut self.task {
            Some(task) => task,
            None => {
                let mut settings = settings.clone();
                (self.edit)(&mut settings);
                settings.extend(self.mistake.map(Mistake::setting));
                let mut task = source_task(self.plugin, &settings).await;
                task.accept_losses(&self.supervisor.accepted);
                let from = if task.restore(&self.committed)? {
                    SourceOffsets::new()
                } else {
                    self.committed.clone()
                };
                task.start(&from).await?;
                self.task.insert(task)
            }
        };

        let mut records = Vec::new();
        let mut positions = SourceOffsets::new();
        for record in task.poll(MAX_POLL_BYTES).await? {
            positions.extend(record.offset.map(|offset| (record.partition, offset)));
            records.push(record.record);
        }

        positions.extend(task.take_positions());
        if !positions.is_empty() {
            task.delivered(&positions).await?;
        }

        self.committed.extend(positions);
        self.committed
            .retain(|_, offset| !is_offset_tombstone(offset));
        Ok(records)
    }
}
