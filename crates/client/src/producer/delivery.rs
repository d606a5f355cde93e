use crate::Error;
use std::sync::Arc;
use tokio::sync::SetOnce;

/// The result of [`Producer::send`](crate::Producer::send). It tells whether the record was
/// delivered. You can drop it if you do not need to know.
#[derive(Clone, Debug)]
pub struct Delivery {
    batch: Arc<BatchDelivery>,
    index: i32,
}

/// Where a record was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordMetadata {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The number of the partition.
    pub partition: i32,
    /// `None` with `acks=0`, and if the broker only answered a repeated request.
    pub offset: Option<i64>,
    /// The time in milliseconds since 1970, if the broker and not the producer sets timestamps.
    pub log_append_time: Option<i64>,
}

#[derive(Debug)]
pub(super) struct BatchDelivery {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    outcome: SetOnce<Outcome>,
}

#[derive(Debug)]
enum Outcome {
    Ended(Result<Ack, Error>),
    /// The batch was too large for the broker. It was divided, and each part has its own outcome.
    Split(Vec<Part>),
}

/// The records of a batch from `first` on, up to the next part.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) first: i32,
    pub(super) delivery: Arc<BatchDelivery>,
}

/// The broker's response about a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ack {
    pub(super) base_offset: Option<i64>,
    pub(super) log_append_time: Option<i64>,
}

/// Set when the result of an operation is known.
pub(super) type Promise = Arc<SetOnce<Result<(), Error>>>;

/// Sets the result, unless it is already set.
pub(super) fn fulfil(promise: &Promise, outcome: Result<(), Error>) {
    let _ = promise.set(outcome);
}

impl Delivery {
    /// Waits until the record is delivered or has failed. If this call is dropped, the record is
    /// still sent, and you can call it again.
    pub async fn wait(&self) -> Result<RecordMetadata, Error> {
        let mut batch = &self.batch;
        let mut index = self.index;
        loop {
            match batch.outcome.wait().await {
                Outcome::Ended(outcome) => return batch.delivered(index, outcome),
                Outcome::Split(parts) => (batch, index) = part_of(parts, index),
            }
        }
    }

    /// Returns the result if it is already known.
    pub fn outcome(&self) -> Option<Result<RecordMetadata, Error>> {
        let mut batch = &self.batch;
        let mut index = self.index;
        loop {
            match batch.outcome.get()? {
                Outcome::Ended(outcome) => return Some(batch.delivered(index, outcome)),
                Outcome::Split(parts) => (batch, index) = part_of(parts, index),
            }
        }
    }
}

/// Returns the part that has the record, and the record's place there.
fn part_of(parts: &[Part], index: i32) -> (&Arc<BatchDelivery>, i32) {
    let part = parts
        .iter()
        .rev()
        .find(|part| part.first <= index)
        .expect("the first part begins at zero");
    (&part.delivery, index - part.first)
}

impl BatchDelivery {
    pub(super) fn new(topic: Arc<str>, partition: i32) -> Arc<Self> {
        Arc::new(Self {
            topic,
            partition,
            outcome: SetOnce::new(),
        })
    }

    pub(super) fn of_record(self: &Arc<Self>, index: i32) -> Delivery {
        Delivery {
            batch: self.clone(),
            index,
        }
    }

    /// Sets the outcome. Returns `false` if it was already known; then the first one counts.
    pub(super) fn complete(&self, outcome: Result<Ack, Error>) -> bool {
        self.outcome.set(Outcome::Ended(outcome)).is_ok()
    }

    pub(super) fn split(&self, parts: Vec<Part>) {
        self.outcome
            .set(Outcome::Split(parts))
            .expect("a batch ends once");
    }

    /// Waits until the whole batch is delivered or has failed.
    pub(super) async fn wait(self: &Arc<Self>) -> Result<(), Error> {
        let mut left = vec![self.clone()];
        let mut all = Ok(());
        while let Some(batch) = left.pop() {
            match batch.outcome.wait().await {
                Outcome::Split(parts) => {
                    left.extend(parts.iter().map(|part| part.delivery.clone()));
                }
                Outcome::Ended(outcome) => all = all.and(outcome.clone().map(drop)),
            }
        }
        all
    }

    fn delivered(&self, index: i32, outcome: &Result<Ack, Error>) -> Result<RecordMetadata, Error> {
        let ack = outcome.as_ref().map_err(Error::clone)?;
        Ok(RecordMetadata {
            topic: self.topic.clone(),
            partition: self.partition,
            offset: ack.base_offset.map(|base| base + i64::from(index)),
            log_append_time: ack.log_append_time,
        })
    }
}
