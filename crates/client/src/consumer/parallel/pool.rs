//! Runs the calls that the schedule chooses, each as a task, and takes over their results.
use super::{
    ProcessError, ProcessSummary, Workers,
    dead_letters::DeadLetters,
    schedule::{JobId, Schedule},
};
use crate::{
    BoxError, Chain, Cluster, Error, FOREVER, TopicPartition, Unavailable, attempts::Timeouts,
    consumer::ConsumedRecord, future::BoxFuture,
};
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    task::{self, AbortHandle, JoinError, JoinSet},
    time::{sleep_until, timeout, timeout_at},
};

/// An outage fails many calls, so only one in this time is logged as a warning.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);
/// A cancelled call ends at its next await. Only one that blocks takes longer than this.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) type Handler =
    Arc<dyn Fn(ConsumedRecord) -> BoxFuture<'static, Result<(), BoxError>> + Send + Sync>;

enum Outcome {
    Call(Result<(), BoxError>),
    TimedOut,
    DeadLetter(Result<(), Error>),
}

pub(super) struct Pool {
    pub(super) workers: Workers,
    pub(super) schedule: Schedule,
    pub(super) summary: ProcessSummary,
    /// The error that ends the processing.
    pub(super) failure: Option<ProcessError>,
    handler: Handler,
    dead_letters: Option<Arc<DeadLetters>>,
    tasks: JoinSet<Outcome>,
    running: HashMap<task::Id, (JobId, AbortHandle)>,
    timeouts: Timeouts,
    next_warning: Instant,
}

impl Pool {
    pub(super) fn new(cluster: &Cluster, workers: Workers, handler: Handler) -> Self {
        let topic = workers.dead_letter_topic.clone();
        Self {
            schedule: Schedule::new(workers.order),
            workers,
            summary: ProcessSummary::default(),
            failure: None,
            handler,
            dead_letters: topic.map(|topic| Arc::new(DeadLetters::new(cluster, topic))),
            tasks: JoinSet::new(),
            running: HashMap::new(),
            timeouts: Timeouts::default(),
            next_warning: Instant::now(),
        }
    }

    /// Starts calls, and waits until one ends or another one is due. It can be dropped at any time.
    pub(super) async fn turn(&mut self) {
        let now = Instant::now();
        while self.has_idle_worker()
            && let Some(id) = self.schedule.take_next(now, self.workers.calls)
        {
            self.start(id);
        }

        let wake_at = self.schedule.wake_at().filter(|_| self.has_idle_worker());
        tokio::select! {
            Some(ended) = self.tasks.join_next_with_id() => self.take(ended),
            () = sleep_until(wake_at.unwrap_or(now + FOREVER).into()) => {}
        }
        while let Some(ended) = self.tasks.try_join_next_with_id() {
            self.take(ended);
        }
    }

    /// Begins no more calls for these partitions, and waits for the running ones. After `grace`, it
    /// cancels them. Other partitions go on meanwhile.
    pub(super) async fn drain(&mut self, partitions: &[TopicPartition], grace: Duration) {
        for at in partitions {
            if let Some(backlog) = self.schedule.partitions.get_mut(at) {
                backlog.is_draining = true;
            }
        }
        let mut calls: Vec<AbortHandle> = self
            .running
            .values()
            .filter(|(id, _)| partitions.contains(&self.schedule.job(*id).record.at))
            .map(|(_, call)| call.clone())
            .collect();

        let deadline = Instant::now() + grace;
        if timeout_at(deadline.into(), self.wait_for(&mut calls))
            .await
            .is_err()
        {
            tracing::warn!(
                calls = calls.len(),
                "cancelling unfinished calls; their records will be handled again"
            );
            calls.iter().for_each(AbortHandle::abort);
            if timeout(CANCEL_TIMEOUT, self.wait_for(&mut calls))
                .await
                .is_err()
            {
                tracing::warn!(
                    calls = calls.len(),
                    "leaving calls behind that block their threads"
                );
                for call in calls {
                    self.running.remove(&call.id());
                }
            }
        }
    }

    async fn wait_for(&mut self, calls: &mut Vec<AbortHandle>) {
        while !calls.is_empty() {
            self.turn().await;
            calls.retain(|call| self.running.contains_key(&call.id()));
        }
    }

    fn has_idle_worker(&self) -> bool {
        self.running.len() < self.workers.calls
    }

    fn start(&mut self, id: JobId) {
        let job = self.schedule.job(id);
        let record = job.record.clone();
        let task = match job.final_error.clone().zip(self.dead_letters.clone()) {
            Some((message, queue)) => self
                .tasks
                .spawn(async move { Outcome::DeadLetter(queue.write(&record, &message).await) }),
            None => {
                let call = call(Arc::clone(&self.handler), record, self.workers.timeout);
                self.tasks.spawn(job.record.traced(call))
            }
        };
        self.running.insert(task.id(), (id, task));
    }

    fn take(&mut self, ended: Result<(task::Id, Outcome), JoinError>) {
        let task = ended.as_ref().map_or_else(JoinError::id, |(task, _)| *task);
        let Some((id, _)) = self.running.remove(&task) else {
            return;
        };

        match ended.map(|(_, outcome)| outcome) {
            Ok(Outcome::Call(Ok(()))) => {
                self.summary.handled += 1;
                self.timeouts.reset();
                self.schedule.finish(id);
            }
            Ok(Outcome::DeadLetter(Ok(()))) => {
                self.summary.dead_letters += 1;
                self.schedule.finish(id);
            }
            Ok(Outcome::Call(Err(error))) => self.fail(id, &*error),
            Ok(Outcome::TimedOut) => {
                let limit = self.workers.timeout;
                let message =
                    format!("the call took longer than {limit:?}; `Workers::timeout` allows more");
                let error = self.timeouts.error(self.schedule.job(id).attempts, message);
                self.fail(id, &*error);
            }
            Ok(Outcome::DeadLetter(Err(error))) if error.is_retriable() || error.is_timeout() => {
                self.fail(id, &Unavailable::new(error));
            }
            Ok(Outcome::DeadLetter(Err(error))) => {
                let record = &self.schedule.job(id).record;
                self.failure = Some(ProcessError::DeadLetter {
                    partition: record.at.clone(),
                    offset: record.offset,
                    source: Box::new(error),
                });
            }
            Err(error) if error.is_cancelled() => {}
            Err(panic) => self.fail(id, &panic),
        }
    }

    /// Schedules the next attempt for a record, or its dead letter.
    fn fail(&mut self, id: JobId, error: &(dyn std::error::Error + 'static)) {
        let now = Instant::now();
        self.summary.failed_attempts += 1;
        if Unavailable::marks(error) {
            self.schedule.note_outage();
        }

        let job = self.schedule.job(id);
        let pause = job
            .attempts
            .fail(&self.workers.retries, error, rand::random());
        let partition = &job.record.at;
        let offset = job.record.offset;
        let attempts = job.attempts.count();
        let error = Chain(error);
        if pause.is_none() {
            tracing::warn!(%partition, offset, attempts, %error, "sending a record to the dead letter queue");
            job.final_error = Some(error.to_string());
        } else if now >= self.next_warning {
            self.next_warning = now + WARNING_INTERVAL;
            let all_failures = self.summary.failed_attempts;
            tracing::warn!(%partition, offset, attempts, all_failures, %error, "repeating a failed call; the records behind it wait");
        }
        self.schedule.retry_at(id, now + pause.unwrap_or_default());
    }
}

async fn call(handler: Handler, record: ConsumedRecord, limit: Duration) -> Outcome {
    let result = timeout(limit, handler(record)).await;
    result.map_or(Outcome::TimedOut, Outcome::Call)
}
