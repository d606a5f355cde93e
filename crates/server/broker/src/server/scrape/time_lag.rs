//! Lag in time: finds the timestamp of the first record at or behind each offset that a group has
//! committed.
//!
//! It is measured, not estimated. So the marker of a transaction is no lag, and a restart forgets
//! nothing. The cost is one short read for each offset that lags and has changed since the previous
//! scrape.
use crate::{api::services::Services, context::tasks, partitions::partition::Partition};
use base::{CollectOrdered, NodeId, Offset};
use bytes::Bytes;
use protocol::{
    ErrorCode, FetchRequest,
    fetch::request::{FetchPartition, FetchTopic},
};
use rand::seq::SliceRandom;
use records::Batches;
use std::{
    collections::BTreeMap,
    ops::Range,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};
use storage::Read;
use wire::Text;

/// No read begins after this time. The offsets that are left have no value in this scrape.
const BUDGET: Duration = Duration::from_secs(1);
/// Enough for a usual batch. The first batch of a response may be larger.
const READ_BYTES: i32 = 16 << 10;
const FETCH_BYTES: i32 = 4 << 20;
const MAX_INFLATED_BYTES: usize = 32 << 20;

/// A topic, a partition and an offset.
pub(super) type Position = (String, i32, i64);

/// The search for the first record of a position.
struct Search {
    position: Position,
    /// The offsets that have not been read, up to the high watermark.
    unread: Range<i64>,
    timestamp: Option<i64>,
}

impl Search {
    fn is_done(&self) -> bool {
        self.timestamp.is_some() || self.unread.is_empty()
    }

    /// Returns `None` if the batches are damaged or too large.
    fn look_at(&mut self, batches: Bytes) -> Option<()> {
        for batch in Batches::new(batches) {
            let batch = batch.ok()?;
            if !batch.header().is_control() {
                for record in batch.records(MAX_INFLATED_BYTES).ok()?.iter() {
                    let record = record.ok()?;
                    if record.offset.0 >= self.unread.start {
                        self.timestamp = Some(record.timestamp);
                        return Some(());
                    }
                }
            }
            self.unread.start = self.unread.start.max(batch.header().next_offset().0);
        }
        Some(())
    }
}

/// Takes positions with their high watermarks. Returns the age of each one's record in
/// milliseconds, and 0 if only markers follow. A position is left out if its record has no
/// timestamp or cannot be read in time.
pub(super) async fn measure(
    services: &Services,
    ends: BTreeMap<Position, i64>,
) -> BTreeMap<Position, i64> {
    let deadline = Instant::now() + BUDGET;
    let known = services.node.metrics.lag_timestamps.lock().clone();
    let search = |(position, end): (Position, i64)| Search {
        timestamp: known.get(&position).copied(),
        unread: position.2..end,
        position,
    };
    let (mut done, mut searches): (Vec<_>, Vec<_>) =
        ends.into_iter().map(search).partition(Search::is_done);

    // If time is short, it is not always the same groups that are left out.
    searches.shuffle(&mut rand::rng());
    let mut local = Vec::new();
    let mut remote = Vec::new();
    for search in searches {
        match services
            .topics
            .partition(&search.position.0, search.position.1)
        {
            Some(partition) => local.push((partition, search)),
            None => remote.push(search),
        }
    }

    let threads = &services.node.host.threads;
    let read = move || {
        local
            .into_iter()
            .filter_map(|it| read_here(it, deadline))
            .collect::<Vec<_>>()
    };
    let local = tasks::blocking(threads, read);
    while !remote.is_empty() && Instant::now() < deadline {
        remote = fetch_once(services, remote).await;
        done.extend(remote.extract_if(.., |search| search.is_done()));
    }

    // The thread heeds the deadline only between two reads, and a disk can hang.
    if let Ok(read) = tokio::time::timeout(2 * BUDGET, local).await {
        done.extend(read.unwrap_or_default());
    }

    let found = done
        .iter()
        .filter_map(|search| Some((search.position.clone(), search.timestamp?)));
    *services.node.metrics.lag_timestamps.lock() = found.collect_map();

    let now_ms = services.node.now_ms();
    let age = |search: Search| match search.timestamp {
        Some(timestamp) => (timestamp >= 0).then(|| (search.position, (now_ms - timestamp).max(0))),
        None => Some((search.position, 0)),
    };
    done.into_iter().filter_map(age).collect_map()
}

fn read_here(
    (partition, mut search): (Arc<Partition>, Search),
    deadline: Instant,
) -> Option<Search> {
    while !search.is_done() && Instant::now() < deadline {
        let from = Offset(search.unread.start);
        let upper_bound = partition.high_watermark();
        let read = Read {
            from,
            max_bytes: READ_BYTES as usize,
            upper_bound,
            min_one_batch: true,
        };
        let fetched = match partition
            .remote()
            .filter(|_| from < partition.log.log_start_offset())
            .map(|remote| remote.try_read(read))
        {
            None => partition.log.read(read).ok(),
            Some(Poll::Ready(found)) => found.ok().map(|(fetched, _)| fetched),
            // A later scrape finds it in the cache.
            Some(Poll::Pending) => None,
        };

        let fetched = fetched.filter(|fetched| fetched.size > 0)?;
        search.look_at(fetched.chunks.concat().into())?;
    }
    search.is_done().then_some(search)
}

/// Sends one Fetch to each leader, and returns the searches that have not failed.
async fn fetch_once(services: &Services, searches: Vec<Search>) -> Vec<Search> {
    let image = services.node.image();
    let mut requests = BTreeMap::<NodeId, _>::new();
    let mut asked = BTreeMap::new();
    let mut waiting = Vec::new();
    for search in searches {
        let (name, index, _) = &search.position;
        let Some(topic) = image.topic_named(name) else {
            continue;
        };

        let Some(leader) = topic
            .partition(*index)
            .and_then(|partition| partition.leader)
        else {
            continue;
        };

        // A request names a partition only once.
        if asked.contains_key(&(topic.id.0, *index)) {
            waiting.push(search);
            continue;
        }

        let partitions = vec![FetchPartition {
            partition: *index,
            fetch_offset: search.unread.start,
            partition_max_bytes: READ_BYTES,
            ..Default::default()
        }];
        let new = || FetchRequest {
            max_bytes: FETCH_BYTES,
            ..Default::default()
        };
        let wanted = FetchTopic {
            topic: Text::copy_from(name),
            topic_id: topic.id.0,
            partitions,
        };
        requests
            .entry(leader)
            .or_insert_with(new)
            .topics
            .push(wanted);
        asked.insert((topic.id.0, *index), search);
    }

    for response in services
        .other_brokers
        .request_each(requests)
        .await
        .into_values()
    {
        let mut has_records = false;
        let mut empty = Vec::new();
        for topic in response.responses {
            for data in topic
                .partitions
                .into_iter()
                .filter(|data| data.error_code == ErrorCode::NONE.0)
            {
                let Some(mut search) = asked.remove(&(topic.topic_id, data.partition_index)) else {
                    continue;
                };
                match data.records.filter(|records| !records.is_empty()) {
                    Some(records) => {
                        has_records = true;
                        waiting.extend(search.look_at(records.into_bytes()).map(|()| search));
                    }
                    None => empty.push(search),
                }
            }
        }

        // A large batch is sent only as the first of a response. Without any batch, asking again
        // would not help.
        waiting.extend(empty.into_iter().filter(|_| has_records));
    }
    waiting
}
