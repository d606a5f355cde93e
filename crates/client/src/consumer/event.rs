//! Returns records and changes of the partitions in one sequence.
//!
//! A listener is for programs that keep their own state apart from the consumer. A program whose
//! loop polls the consumer and also owns what works on the partitions needs no shared state: it
//! gets each change as a value, carries it out, and asks for the next one.
use super::{Consumer, FetchedBatch, WaitCondition, membership::Change, state::State};
use crate::{Error, TopicPartition};
use std::time::Duration;

/// What a consumer has for the program.
///
/// Each change is returned once. It takes effect when the program calls the consumer again for
/// records or events. [`super::RebalanceListener`] says when a list can be empty or complete.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "most events are records, which need no allocation of their own"
)]
pub enum Event {
    /// A batch of records from one partition.
    Records(FetchedBatch),
    /// These partitions were added. They have no position yet, so you can `seek` to one. Otherwise
    /// the consumer begins at the committed offset.
    Assigned(Vec<TopicPartition>),
    /// These partitions will go to other members. Until the next call, offsets can be committed for
    /// them.
    Revoked(Vec<TopicPartition>),
    /// These partitions are gone. Another member may already own them, so commits for them fail.
    Lost(Vec<TopicPartition>),
}

impl Event {
    fn of(change: Change) -> Self {
        match change {
            Change::Assign(partitions) => Self::Assigned(partitions.into_iter().collect()),
            Change::Revoke(partitions) => Self::Revoked(partitions.into_iter().collect()),
            Change::Lose(partitions) => Self::Lost(partitions.into_iter().collect()),
        }
    }
}

impl Consumer {
    /// Waits for the next batch of records or change of the partitions. `None` at the end, as for
    /// [`Consumer::stream`].
    ///
    /// If this call is dropped, nothing is lost, so it can be a branch of a `select!`. A program
    /// with a [`super::RebalanceListener`] gets no changes here, because the listener is told.
    /// [`Consumer::unsubscribe`] and [`Consumer::close`] give up all partitions without an event,
    /// and so do other calls that read.
    ///
    /// ```no_run
    /// # use mainstem_client::{Consumer, Error, TopicPartition, consumer::FetchedBatch};
    /// # use std::collections::BTreeMap;
    /// # struct Task;
    /// # impl Task {
    /// #     fn start(_: &TopicPartition) -> Self { Self }
    /// #     async fn put(&mut self, _: FetchedBatch) {}
    /// #     async fn finish(self) {}
    /// # }
    /// # async fn run(mut consumer: Consumer) -> Result<(), Error> {
    /// use mainstem_client::consumer::Event;
    ///
    /// let mut tasks = BTreeMap::new();
    /// while let Some(event) = consumer.next_event().await? {
    ///     match event {
    ///         Event::Records(batch) => {
    ///             if let Some(task) = tasks.get_mut(&batch.at) {
    ///                 Task::put(task, batch).await;
    ///             }
    ///         }
    ///         Event::Assigned(new) => tasks.extend(new.into_iter().map(|at| (at.clone(), Task::start(&at)))),
    ///         Event::Revoked(gone) => {
    ///             for task in gone.iter().filter_map(|at| tasks.remove(at)).collect::<Vec<_>>() {
    ///                 task.finish().await;
    ///             }
    ///             consumer.commit().await?;
    ///         }
    ///         Event::Lost(gone) => tasks.retain(|at, _| !gone.contains(at)),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn next_event(&mut self) -> Result<Option<Event>, Error> {
        /// After this time, the wait simply begins again.
        const LONG: Duration = Duration::from_secs(3600);
        let next = |state: &mut State| state.next_batch().map(Event::Records);
        loop {
            let wanted = WaitCondition {
                find: next,
                change: Some(Event::of as _),
                has_ended: State::is_finished,
            };
            if let Some(event) = self.wait_for(LONG, wanted).await? {
                return Ok(Some(event));
            }
            if self.is_finished() {
                return Ok(None);
            }
        }
    }
}
