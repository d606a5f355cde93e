//! Replays one record of a dead letter queue, as it is or with an edit.
use super::{
    Error, Replay, Report, Routing, connector_of,
    progress::{MAX_SINGLE_RECORDS, Progress, Scope},
};
use client::{
    TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    consumer::{ConsumedHeader, ConsumedRecord, End, Start},
};
use std::slice;

/// What is sent instead of the content of a dead letter.
#[derive(Clone, Debug, Default)]
pub struct Edit {
    /// With the key of the dead letter, the record keeps its partition.
    pub key: Option<Vec<u8>>,
    /// `None` is a tombstone.
    pub value: Option<Vec<u8>>,
    /// Names and values.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

/// Why a single record was not replayed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordError {
    /// The partition has no committed record at this offset.
    #[error("there is no record {1} in {0}")]
    Missing(TopicPartition, i64),
    /// It needs [`Options::from_beginning`](super::Options::from_beginning).
    #[error("record {1} of {0} was replayed or skipped before")]
    AlreadyReplayed(TopicPartition, i64),
    /// The committed offset has no room to remember another record.
    #[error(
        "{MAX_SINGLE_RECORDS} records of {0} were replayed ahead of older ones; replay or delete \
         the older ones first"
    )]
    TooMany(TopicPartition),
    /// A failure that each replay can have.
    #[error(transparent)]
    Replay(#[from] Error),
}

impl From<client::Error> for RecordError {
    fn from(error: client::Error) -> Self {
        Self::Replay(error.into())
    }
}

impl Replay {
    /// Replays only the record at this position. Later replays leave it out.
    pub async fn run_record(
        mut self,
        partition: i32,
        offset: i64,
        edit: Option<Edit>,
    ) -> Result<Report, RecordError> {
        let at = TopicPartition::new(self.options.queue.as_str(), partition);
        let missing = || RecordError::Missing(at.clone(), offset);
        let mut progress = self
            .progress
            .remove(&at)
            .filter(|_| offset >= 0)
            .ok_or_else(missing)?;
        progress.resolve(&at, self.options.in_doubt)?;

        let letter = Box::pin(self.fetch(&at, offset, &mut progress))
            .await?
            .ok_or_else(missing)?;
        if progress.contains(offset, connector_of(&letter)) && !self.options.from_beginning {
            return Err(RecordError::AlreadyReplayed(at, offset));
        }
        if !progress.has_room_for(offset) {
            return Err(RecordError::TooMany(at));
        }

        let Routing {
            mut records,
            obstacle,
        } = self.route(slice::from_ref(&letter)).await?;
        if let Some((offset, obstacle)) = obstacle {
            return Err(Error::NotReplayable {
                partition: at,
                offset,
                obstacle,
            }
            .into());
        }

        let edited = edit.map(|edit| edit.apply(&letter));
        if let Some(((destination, record), edited)) = records.first_mut().zip(edited.as_ref()) {
            destination.partition = destination.partition.filter(|_| edited.key == letter.key);
            *record = edited;
        }

        progress.begin(Scope::Record, offset..offset + 1);
        self.commit(&at, &progress).await?;
        let sent = Box::pin(self.send(&records)).await;
        match &sent {
            Ok(()) => progress.finish(),
            // It may have arrived, so it stays in doubt.
            Err(error) if error.is_timeout() || error.is_connection() || error.is_retriable() => {}
            Err(_) => progress.abort(),
        }

        sent.and(self.commit(&at, &progress).await)?;
        Ok(self.report)
    }

    /// Reads the record, and lets `progress` forget those that the queue no longer has.
    async fn fetch(
        &self,
        at: &TopicPartition,
        offset: i64,
        progress: &mut Progress,
    ) -> Result<Option<ConsumedRecord>, client::Error> {
        let earliest = [(at.clone(), OffsetSpec::Earliest)].into();
        let log_start = self
            .admin
            .list_offsets(&earliest, IsolationLevel::ReadUncommitted)
            .await
            .only()?;
        progress.advance(log_start.offset.unwrap_or(0));
        let mut consumer = self.consumer();
        consumer
            .assign(&[(at.clone(), Start::Offset(offset))], End::Latest)
            .await?;
        Ok(consumer
            .next()
            .await?
            .filter(|record| record.offset == offset))
    }
}

impl Edit {
    fn apply(self, letter: &ConsumedRecord) -> ConsumedRecord {
        let headers = self.headers.into_iter();
        let headers = headers.map(|(key, value)| ConsumedHeader {
            key: key.into(),
            value: value.map(Into::into),
        });
        let mut record = letter.clone();
        (record.key, record.value) = (self.key.map(Into::into), self.value.map(Into::into));
        record.headers = headers.collect();
        record
    }
}
