//! Reads topics from their beginning, for programs that keep a state in a compacted topic.
//!
//! Such a program first reads what the topics have, and then follows them. When it has written
//! something, or when another program says that it has, it reads up to the present end again.
//!
//! An end is an offset, and the last offsets before it may have no record for the program: markers
//! of transactions, records of aborted ones, and what compaction has removed. So the position
//! decides whether an end was reached, not the last record.
//!
//! A log can be truncated. Then the position is of no use until it was found in the log of the new
//! leader. And the log may never reach an end that was looked up before, so ends are looked up
//! again while nothing comes.
use super::{
    Config, ConsumedRecord, Consumer, End, OnOutOfRange, Position, Start, WaitCondition,
    state::State,
};
use crate::{
    Admin, Cluster, Error, OnUnknownTopic, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    future::BoxFuture,
};
use base::CollectOrdered;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Reads whole topics, and follows them.
///
/// ```no_run
/// # async fn run(cluster: mainstem_client::Cluster) -> Result<(), mainstem_client::Error> {
/// use mainstem_client::{Replay, consumer::Config};
/// use std::collections::BTreeMap;
///
/// let mut users = BTreeMap::new();
/// let mut replay = Replay::open(&cluster, ["users"], Config::default()).await?;
/// // After this, `users` has everything that was written before the call.
/// replay.catch_up(|record| {
///     match record.value {
///         Some(value) => users.insert(record.key, value),
///         None => users.remove(&record.key),
///     };
/// }).await?;
/// loop {
///     let record = replay.next().await?;
///     println!("{:?} is {:?} now", record.key, record.value);
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Replay {
    consumer: Consumer,
    topics: Vec<Arc<str>>,
    isolation: IsolationLevel,
}

/// The ends that must be reached, last partition first.
type Ends = Vec<(TopicPartition, i64)>;

impl Replay {
    /// Begins to read topics from their first records. The topics must exist.
    ///
    /// `config` says among other things whether only committed records are read. The settings for
    /// groups have no effect. If records were deleted before they were read, the replay continues
    /// with the first one that is left.
    pub async fn open<T: Into<Arc<str>>>(
        cluster: &Cluster,
        topics: impl IntoIterator<Item = T>,
        config: Config,
    ) -> Result<Self, Error> {
        let isolation = config.isolation;
        let config = Config {
            group_id: None,
            on_out_of_range: OnOutOfRange::Earliest,
            ..config
        };
        let topics = topics.into_iter().map(Into::into).collect();
        let mut replay = Self {
            consumer: Consumer::new(cluster, config),
            topics,
            isolation,
        };
        replay.add_partitions().await?;
        Ok(replay)
    }

    /// Passes records to `apply` until everything was read that the topics have at the time of this
    /// call.
    ///
    /// If only committed records are read, it does not wait for open transactions. Records of
    /// partitions that were added to a topic are read from this call on. If this call is dropped or
    /// fails, the next one continues with the next record.
    pub async fn catch_up(&mut self, mut apply: impl FnMut(ConsumedRecord)) -> Result<(), Error> {
        /// After this time without a record, the ends are looked up again.
        const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
        self.consumer.state().reset_halted();
        self.add_partitions().await?;

        let mut ends = self.ends().await?;
        while !self.has_reached(&mut ends) {
            let has_ended = |state: &State| ends.last().is_some_and(|end| is_reached(state, end));
            let wanted = WaitCondition {
                find: State::next_record,
                change: None,
                has_ended,
            };
            if let Some(record) = self.consumer.wait_for(IDLE_TIMEOUT, wanted).await? {
                apply(record);
            } else if !self.has_reached(&mut ends) {
                let present: BTreeMap<_, _> = self.ends().await?.into_iter().collect_map();
                for (at, end) in &mut ends {
                    *end = present.get(at).map_or(*end, |present| (*end).min(*present));
                }
            }
        }
        Ok(())
    }

    /// Waits for the next record and returns it. If this call is dropped, nothing is lost, so it
    /// can be a branch of a `select!`. After an error, the next call continues.
    pub async fn next(&mut self) -> Result<ConsumedRecord, Error> {
        self.consumer.state().reset_halted();
        match self.consumer.next().await? {
            Some(record) => Ok(record),
            // There are no partitions, and only `catch_up` adds some.
            None => std::future::pending().await,
        }
    }

    /// Returns the position in each partition.
    pub fn positions(&self) -> BTreeMap<TopicPartition, Position> {
        self.consumer.positions()
    }

    /// Continues after batches that cannot be read. Until then, each call fails. See
    /// [`Consumer::skip_unreadable`].
    pub fn skip_unreadable(&mut self) -> bool {
        self.consumer.skip_unreadable()
    }

    fn add_partitions(&mut self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let cluster = self.consumer.cluster();
            let assigned = self.consumer.assignment();
            let mut new = Vec::new();
            for name in &self.topics {
                let topic = cluster.fresh_topic(name, OnUnknownTopic::Fail).await?;
                let all = topic
                    .partitions
                    .iter()
                    .map(|partition| TopicPartition::new(name.clone(), partition.index));
                new.extend(
                    all.filter(|at| !assigned.contains(at))
                        .map(|at| (at, Start::Earliest)),
                );
            }

            if new.is_empty() {
                Ok(())
            } else {
                self.consumer.assign(&new, End::Never).await
            }
        })
    }

    fn ends(&self) -> BoxFuture<'_, Result<Ends, Error>> {
        Box::pin(async move {
            let requested = self
                .consumer
                .assignment()
                .into_iter()
                .map(|at| (at, OffsetSpec::Latest))
                .collect_map();
            let listed = Admin::new(&self.consumer.cluster())
                .list_offsets(&requested, self.isolation)
                .await;
            let ends = listed
                .into_iter()
                .map(|(at, listed)| Ok((at, listed?.offset.unwrap_or(0))));
            ends.rev().collect()
        })
    }

    /// Removes the last ends as far as they were reached. Returns whether none is left.
    fn has_reached(&self, ends: &mut Ends) -> bool {
        let state = self.consumer.state();
        while ends.pop_if(|end| is_reached(&state, end)).is_some() {}
        ends.is_empty()
    }
}

fn is_reached(state: &State, (at, end): &(TopicPartition, i64)) -> bool {
    state
        .fetcher
        .consumed(at)
        .is_some_and(|position| position.offset >= *end)
        && state.fetcher.is_checked(at, &state.cluster.metadata())
}
