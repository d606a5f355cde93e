//! Requests one sample from the cluster. Requests are batched, so their number does not grow with
//! topics or groups.
use super::{
    counters::Counters,
    store::{GroupSample, Position, Sample},
};
use crate::{api::offsets, error::Result};
use base::{ColdSort, CollectOrdered};
use client::{
    Admin, Cluster, Topic, TopicPartition,
    admin::{GroupFilter, GroupListing, OffsetSpec},
};
use inspect::{groups, time_lag};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

/// Time that a sample may spend on fetching records for their timestamps. Groups that are left have
/// their turn next.
const TIME_LAG_BUDGET: Duration = Duration::from_millis(250);
const TIME_LAG_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn fetch(
    cluster: &Cluster,
    time_lags: &mut TimeLags,
    counters: &mut Counters,
    time: i64,
) -> Result<Sample> {
    let admin = Admin::new(cluster);
    let topics = cluster.all_topics().await?;
    let listed = admin.list_groups(&GroupFilter::default()).await?.found;
    let groups = group_offsets(&admin, &topics, &listed).await;
    let ends = offsets(&admin, &topics, OffsetSpec::Latest).await;
    let mut sample = Sample {
        time,
        starts: offsets(&admin, &topics, OffsetSpec::Earliest).await,
        ends,
        sizes: sizes(&admin).await,
        topics: topics.iter().map(|topic| Arc::clone(&topic.name)).collect(),
        groups,
        ..Sample::default()
    };
    counters.fill(cluster, &mut sample).await;
    time_lags.fill(cluster, &mut sample.groups, time).await;
    Ok(sample)
}

async fn sizes(admin: &Admin) -> HashMap<Arc<str>, i64> {
    let mut sizes = HashMap::new();
    for (at, size) in inspect::topics::sizes(admin).await {
        *sizes.entry(at.topic).or_default() += size.cast_signed();
    }
    sizes
}

async fn group_offsets(
    admin: &Admin,
    topics: &[Arc<Topic>],
    listed: &[GroupListing],
) -> BTreeMap<String, GroupSample> {
    let convert = |(at, it): (_, groups::Position)| {
        let position = Position {
            offset: it.offset,
            is_committed: it.is_committed,
            lag: it.lag(None),
            lag_ms: None,
        };
        (at, position)
    };

    let mut found = BTreeMap::new();
    for group in groups::progress_of_all(admin, topics, listed.to_vec()).await {
        let sample = GroupSample {
            members: group.members.map(|members| members.len()),
            positions: group
                .positions
                .ok()
                .map(|all| all.into_iter().map(convert).collect_map()),
        };
        found.insert(group.listing.group_id, sample);
    }
    found
}

/// The latest measurement of each group. A group that stands still is not measured again: its
/// records only grow older.
#[derive(Default)]
pub(super) struct TimeLags(HashMap<String, Measurement>);

struct Measurement {
    time: i64,
    offsets: BTreeMap<TopicPartition, i64>,
    ages: BTreeMap<TopicPartition, i64>,
}

impl TimeLags {
    async fn fill(
        &mut self,
        cluster: &Cluster,
        groups: &mut BTreeMap<String, GroupSample>,
        time: i64,
    ) {
        self.0.retain(|id, _| groups.contains_key(id));
        let mut queue: Vec<_> = groups.iter_mut().collect();
        queue.cold_sort_by_key(|(id, _)| self.0.get(*id).map(|measurement| measurement.time));
        let started = Instant::now();
        for (id, group) in queue {
            let Some(positions) = &mut group.positions else {
                continue;
            };
            let lagging = positions
                .iter()
                .filter(|(_, position)| position.lag.is_some_and(|lag| lag > 0));
            let offsets: BTreeMap<_, _> = lagging
                .map(|(at, position)| (at.clone(), position.offset))
                .collect_map();

            // An age of 0 says that there was no record. There may be one now.
            let is_current = self.0.get(id).is_some_and(|known| {
                known.offsets == offsets
                    && known.ages.values().filter(|age| **age > 0).count() == offsets.len()
            });
            if !is_current && started.elapsed() < TIME_LAG_BUDGET {
                let ages = time_lag::measure(cluster, &offsets, TIME_LAG_TIMEOUT).await;
                self.0.insert(
                    id.clone(),
                    Measurement {
                        time,
                        offsets,
                        ages,
                    },
                );
            }

            for (at, position) in positions {
                let known = self
                    .0
                    .get(id)
                    .filter(|known| known.offsets.get(at) == Some(&position.offset));
                position.lag_ms = match (
                    position.lag,
                    known.and_then(|it| Some((*it.ages.get(at)?, it.time))),
                ) {
                    (Some(0), _) | (_, Some((0, _))) => Some(0),
                    (_, measured) => measured.map(|(age, then)| age + (time - then).max(0)),
                };
            }
        }
    }
}
