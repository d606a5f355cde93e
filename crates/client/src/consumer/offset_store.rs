//! Lets a program say which records it has finished, so that commits include only those.
use super::{ConsumedRecord, Consumer, state::State};
use crate::{Error, admin::CommittedOffset};
use std::sync::{Arc, Mutex, Weak};

/// Marks records as finished, and commits them. It does not borrow its consumer, so it works inside
/// the loop over [`Consumer::stream`], and in other tasks.
///
/// ```no_run
/// # async fn run(mut consumer: mainstem_client::Consumer) -> Result<(), mainstem_client::Error> {
/// use futures_util::StreamExt as _;
///
/// let offsets = consumer.offset_store();
/// let mut records = consumer.stream();
/// while let Some(record) = records.next().await {
///     let record = record?;
///     println!("{:?}", record.value);
///     offsets.store(&record)?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct OffsetStore(Weak<Mutex<State>>);

impl Consumer {
    /// Returns the handle with which the program stores offsets. Call it before the first poll.
    ///
    /// From then on, reading a record does not mark it as finished. Automatic commits,
    /// [`Consumer::commit`], rebalances and [`Consumer::close`] commit only stored offsets, as with
    /// librdkafka's `enable.auto.offset.store=false`.
    pub fn offset_store(&mut self) -> OffsetStore {
        self.state().stored.get_or_insert_default();
        OffsetStore(Arc::downgrade(&self.state))
    }
}

impl OffsetStore {
    /// Marks a record and **all before it in its partition** as finished. For records that finish
    /// in any order, use [`Consumer::process`].
    ///
    /// Fails with [`Error::NotAssigned`] if the partition has gone to another member, which reads
    /// the record again.
    pub fn store(&self, record: &ConsumedRecord) -> Result<(), Error> {
        let is_stored = self.with_state(|state| state.store(record));
        if is_stored == Some(true) {
            return Ok(());
        }
        Err(Error::NotAssigned {
            partition: record.at.to_string(),
        })
    }

    /// Commits the stored offsets, and waits for the response. If this call is dropped, the commit
    /// continues.
    pub async fn commit(&self) -> Result<(), Error> {
        let commit = self
            .with_state(State::commit_consumed)
            .ok_or(Error::NoGroup)??;
        commit.result().await
    }

    /// Returns `None` if the consumer is closed.
    fn with_state<T>(&self, call: impl FnOnce(&mut State) -> T) -> Option<T> {
        let state = self.0.upgrade()?;
        let mut state = state
            .lock()
            .expect("nothing panics while it holds this lock");
        Some(call(&mut state))
    }
}

impl State {
    /// Returns `false` if the partition is not assigned.
    fn store(&mut self, record: &ConsumedRecord) -> bool {
        if !self.fetcher.is_assigned(&record.at) {
            return false;
        }

        // A slow task can hold a record from before a seek or a rebalance. Its offset must neither
        // pass over unread records nor take back the progress of another member.
        let position = self.fetcher.consumed(&record.at);
        let is_read = position.is_some_and(|position| record.offset < position.offset);
        let stored = self.stored.get_or_insert_default();
        let is_new = stored
            .get(&record.at)
            .is_none_or(|known| known.offset <= record.offset);
        if is_read && is_new {
            let offset = CommittedOffset {
                offset: record.offset + 1,
                leader_epoch: record.leader_epoch.unwrap_or(-1),
                metadata: String::new(),
            };
            stored.insert(record.at.clone(), offset);
        }
        true
    }
}
