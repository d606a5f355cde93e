//! Sends records, and measures how long each takes to be acknowledged.
use super::{Keys, Payloads, Throttler, due_after, interrupted};
use client::{
    Error, Producer,
    producer::{Delivery, Record, Transaction},
};
use std::time::{Duration, Instant};
use terminal::Interrupt;
use tokio::task::JoinSet;

/// What to send, and how.
#[derive(Debug)]
pub struct Workload {
    /// The topic to send to.
    pub topic: String,
    /// Number of records to send.
    pub records: u64,
    /// The keys of the records.
    pub keys: Keys,
    /// The values of the records.
    pub payloads: Payloads,
    /// How fast to send.
    pub rate: Rate,
    /// One record in this many is timed, because timing takes time itself.
    pub sample_every: u64,
    /// How long each transaction lasts. `None` sends without transactions.
    pub transaction: Option<Duration>,
    /// What a failed record does to the run.
    pub on_error: OnError,
    /// Ends the run early.
    pub interrupt: Option<Interrupt>,
}

/// Records per second, and the time from which the latency of a record counts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Rate {
    /// As fast as possible. Latency counts from the call of `send`.
    Unlimited,
    /// Latency counts from the time at which a record is due, so a slow cluster cannot hide its
    /// latency by slowing down the sender. The rate must not be zero.
    Scheduled(u64),
    /// A [`Throttler`] waits after each record. Latency counts from the call of `send`, as in
    /// Kafka's tool.
    Throttled(f64),
}

/// What happens when a record fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnError {
    /// The run ends with the error.
    Stop,
    /// [`Observer::failed`] gets the error, as in Kafka's tool. A failed commit still ends the run.
    Continue,
}

/// A record that was handed to the producer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct SentRecord {
    /// Its number in the run, from 0.
    pub number: u64,
    /// The size of its value.
    pub bytes: u64,
    /// The time from which its latency counts. See [`Rate`].
    pub sent_at: Instant,
}

/// Receives the measurements of a run.
pub trait Observer {
    /// The error of the run.
    type Error: From<Error>;

    /// Called once, when the producer is ready for the first record.
    fn started(&mut self) {}

    /// Called for every record.
    fn sent(&mut self, record: SentRecord);

    /// Called for every timed record that was delivered.
    fn acknowledged(&mut self, record: SentRecord, at: Instant) -> Result<(), Self::Error>;

    /// Called for every timed record that has failed, with [`OnError::Continue`].
    fn failed(&mut self, _error: &Error) {}
}

/// Sends the workload. Returns the time from the first record to the last flush or commit.
pub async fn run<O: Observer>(
    producer: Producer,
    workload: Workload,
    observer: &mut O,
) -> Result<Duration, O::Error> {
    let Some(duration) = workload.transaction else {
        let mut generator = Generator::start(workload, observer);
        generator.send(Sink::Producer(&producer), None).await?;

        let flushed = producer.flush().await;
        if generator.workload.on_error == OnError::Stop {
            flushed?;
        }
        return generator.finish().await;
    };

    let mut producer = producer.init_transactions().await?;
    let mut generator = Generator::start(workload, observer);
    while generator.has_more() {
        let transaction = producer.begin().await?;
        generator
            .send(Sink::Transaction(&transaction), Some(duration))
            .await?;
        transaction.commit().await?;
    }
    generator.finish().await
}

/// Where records are sent: straight to the producer, or into a transaction.
enum Sink<'a> {
    Producer(&'a Producer),
    Transaction(&'a Transaction<'a>),
}

impl Sink<'_> {
    async fn send(&self, record: Record<'_>) -> Result<Delivery, Error> {
        match self {
            Self::Producer(producer) => producer.send(record).await,
            Self::Transaction(transaction) => transaction.send(record).await,
        }
    }
}

/// A timed record, and when it was acknowledged.
type Sample = Result<(SentRecord, Instant), Error>;

struct Generator<'a, O> {
    workload: Workload,
    observer: &'a mut O,
    started: Instant,
    sent: u64,
    /// Each timed record has a task, which reads the clock even while the generator waits.
    samples: JoinSet<Sample>,
}

impl<'a, O: Observer> Generator<'a, O> {
    fn start(workload: Workload, observer: &'a mut O) -> Self {
        observer.started();
        Self {
            workload,
            observer,
            started: Instant::now(),
            sent: 0,
            samples: JoinSet::new(),
        }
    }

    fn has_more(&self) -> bool {
        let interrupt = self.workload.interrupt.as_ref();
        self.sent < self.workload.records && !interrupt.is_some_and(Interrupt::is_requested)
    }

    /// Sends until all records are sent, or the maximum duration is over.
    async fn send(
        &mut self,
        sink: Sink<'_>,
        max_duration: Option<Duration>,
    ) -> Result<(), O::Error> {
        let begun = Instant::now();
        while self.has_more() {
            let Some(sent_at) = self.wait_until_due().await else {
                break;
            };
            self.send_one(&sink, sent_at).await?;

            while let Some(Ok(sample)) = self.samples.try_join_next() {
                self.report(sample)?;
            }

            if max_duration.is_some_and(|maximum| begun.elapsed() >= maximum) {
                break;
            }
            if let Rate::Throttled(rate) = self.workload.rate {
                Throttler::new(self.started, rate)
                    .wait_if_ahead(self.sent)
                    .await;
            }
        }
        Ok(())
    }

    /// Returns the time from which the next record's latency counts, or `None` after a signal.
    async fn wait_until_due(&mut self) -> Option<Instant> {
        let Rate::Scheduled(rate) = self.workload.rate else {
            return Some(Instant::now());
        };

        let due = self.started + due_after(self.sent, rate);
        tokio::select! {
            () = tokio::time::sleep_until(due.into()) => Some(due),
            () = interrupted(self.workload.interrupt.as_mut()) => None,
        }
    }

    async fn send_one(&mut self, sink: &Sink<'_>, sent_at: Instant) -> Result<(), Error> {
        let workload = &mut self.workload;
        let number = self.sent;
        let value = workload.payloads.next(number);
        let key = workload.keys.next(number);
        let record = Record {
            topic: &workload.topic,
            key: key.as_deref().map(str::as_bytes),
            value: Some(value),
            ..Record::default()
        };

        let delivery = match sink.send(record).await {
            Err(error) if workload.on_error == OnError::Stop => return Err(error),
            delivery => delivery,
        };

        let sent = SentRecord {
            number,
            bytes: value.len() as u64,
            sent_at,
        };
        self.sent += 1;
        self.observer.sent(sent);

        if number.is_multiple_of(workload.sample_every) {
            self.samples.spawn(async move {
                delivery?.wait().await?;
                Ok((sent, Instant::now()))
            });
        }
        Ok(())
    }

    fn report(&mut self, sample: Sample) -> Result<(), O::Error> {
        match (sample, self.workload.on_error) {
            (Ok((record, at)), _) => self.observer.acknowledged(record, at),
            (Err(error), OnError::Stop) => Err(error.into()),
            (Err(error), OnError::Continue) => {
                self.observer.failed(&error);
                Ok(())
            }
        }
    }

    async fn finish(mut self) -> Result<Duration, O::Error> {
        let took = self.started.elapsed();
        while let Some(sample) = self.samples.join_next().await {
            self.report(sample.expect("the task neither panics nor is cancelled"))?;
        }
        Ok(took)
    }
}
