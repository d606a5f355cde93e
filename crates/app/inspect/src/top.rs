//! The metrics of a live view: throughput of topics and lag of groups, from two samples of a
//! cluster.
//!
//! [`Sample::fetch`] sends the requests. [`Monitor`] computes rates without I/O and without a
//! clock.
use crate::counts::Counter;
use crate::groups;
use base::{ColdSort, CollectOrdered};
use client::{
    Admin, Cluster, Error, TopicPartition,
    admin::{
        GroupFilter, GroupState, IsolationLevel, OffsetSpec, TransactionFilter, TransactionState,
    },
};
use std::{collections::BTreeMap, time::Instant};

/// The brokers, topics and groups of a cluster at one moment.
#[derive(Clone, Debug)]
pub struct Sample {
    /// When the log end offsets were requested.
    pub at: Instant,
    /// The id of the cluster. Empty if the brokers send none.
    pub cluster_id: String,
    /// The brokers that serve clients.
    pub brokers: Vec<Broker>,
    /// All topics.
    pub topics: Vec<Topic>,
    /// The groups whose offsets could be read.
    pub groups: Vec<Group>,
}

/// A broker in a [`Sample`].
#[derive(Clone, Debug)]
pub struct Broker {
    /// Its node id.
    pub id: i32,
    /// Its advertised `HOST:PORT`.
    pub address: String,
    /// Number of partitions that it leads.
    pub leader_count: usize,
}

/// A topic in a [`Sample`].
#[derive(Clone, Debug)]
pub struct Topic {
    /// The name of the topic.
    pub name: String,
    /// Number of partitions.
    pub partitions: usize,
    /// Number of partitions with replicas that are not in sync.
    pub under_replicated: usize,
    /// The sum of its partitions' log end offsets.
    pub log_end_offsets: i64,
}

/// A group in a [`Sample`].
#[derive(Clone, Debug)]
pub struct Group {
    /// The group id.
    pub name: String,
    /// `None` if the broker is too old to list states.
    pub state: Option<GroupState>,
    /// The sum of its partitions' lags. `None` if the group has committed no offset.
    pub lag: Option<i64>,
}

impl Sample {
    /// Requests a sample from the cluster.
    pub async fn fetch(cluster: &Cluster) -> Result<Self, Error> {
        Ok(Box::pin(Sampler::default().fetch(cluster)).await?.0)
    }
}

/// The records that each topic has got since the previous sample. Markers and aborted records do
/// not count.
pub type NewRecords = BTreeMap<String, i64>;

/// Takes one sample after another, and counts the records between them.
#[derive(Debug, Default)]
pub struct Sampler {
    counter: Counter,
    ends: BTreeMap<TopicPartition, i64>,
}

impl Sampler {
    /// Requests the next sample from the cluster.
    pub async fn fetch(&mut self, cluster: &Cluster) -> Result<(Sample, NewRecords), Error> {
        /// What is not counted by then is estimated.
        const COUNT_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);
        let admin = Admin::new(cluster);
        let topics = cluster.all_topics().await?;
        let mut partitions = BTreeMap::new();
        for topic in &topics {
            for partition in topic
                .partitions
                .iter()
                .filter(|partition| partition.leader.is_some())
            {
                partitions.insert(
                    TopicPartition::new(topic.name.clone(), partition.index),
                    OffsetSpec::Latest,
                );
            }
        }

        // The ends come last. Otherwise a busy group would appear to be beyond them.
        let mut committed = Vec::new();
        let mut listed = admin.list_groups(&GroupFilter::default()).await?.found;
        listed.retain(|it| !groups::is_of_sql_servers(it));
        for group in groups::progress_of_all(&admin, &topics, listed).await {
            committed.extend(group.positions.map(|positions| (group.listing, positions)));
        }

        let at = Instant::now();
        let listed = admin
            .list_offsets(&partitions, IsolationLevel::ReadUncommitted)
            .await;
        let ends: BTreeMap<TopicPartition, i64> = listed
            .into_iter()
            .filter_map(|(at, end)| Some((at, end.ok()?.offset?)))
            .collect_map();
        let mut groups = Vec::new();
        let mut ranges = Vec::new();
        let mut readers = Vec::new();

        for (listed, positions) in committed {
            let mut total = None;
            for (at, position) in positions {
                let Some(mut lag) = position.lag(ends.get(&at).copied()) else {
                    continue;
                };
                // A broker counts for a share group.
                if lag > 0 && position.lag(None).is_none() {
                    ranges.push((
                        at,
                        position.offset..position.offset + std::mem::take(&mut lag),
                    ));
                    readers.push(groups.len());
                }
                total = Some(groups::add_lags(total.unwrap_or(0), lag));
            }

            groups.push(Group {
                name: listed.group_id,
                state: listed.state,
                lag: total,
            });
        }

        let previous = std::mem::replace(&mut self.ends, ends.clone()).into_iter();
        let previous = previous.filter(|(at, _)| !crate::topics::is_platform_topic(&at.topic));
        ranges
            .extend(previous.filter_map(|(at, start)| ends.get(&at).map(|end| (at, start..*end))));

        let mut new_records = NewRecords::new();
        for (index, count) in self
            .counter
            .count(cluster, &ranges, COUNT_TIMEOUT)
            .await
            .into_iter()
            .enumerate()
        {
            let total = match readers.get(index) {
                Some(reader) => groups[*reader].lag.get_or_insert(0),
                None => new_records
                    .entry(ranges[index].0.topic.to_string())
                    .or_default(),
            };
            *total = groups::add_lags(*total, count.records);
        }

        let metadata = cluster.metadata();
        let brokers = metadata.brokers.values().map(|broker| {
            let led = topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .filter(|p| p.leader == Some(broker.id));
            Broker {
                id: broker.id.0,
                address: broker.address.to_string(),
                leader_count: led.count(),
            }
        });

        let summaries = topics.iter().map(|topic| Topic {
            name: topic.name.to_string(),
            partitions: topic.partitions.len(),
            under_replicated: topic
                .partitions
                .iter()
                .filter(|p| p.isr.len() < p.replicas.len())
                .count(),
            log_end_offsets: ends
                .range(TopicPartition::new(topic.name.clone(), 0)..)
                .take_while(|(at, _)| at.topic == topic.name)
                .map(|(_, end)| end)
                .sum(),
        });

        let sample = Sample {
            at,
            cluster_id: metadata.cluster_id.clone().unwrap_or_default(),
            brokers: brokers.collect(),
            topics: summaries.collect(),
            groups,
        };
        Ok((sample, new_records))
    }
}

/// Returns the number of transactions that are open or ending. `None` if a broker does not list
/// them.
pub async fn open_transactions(cluster: &Cluster) -> Option<usize> {
    let states = vec![
        TransactionState::Ongoing,
        TransactionState::PrepareCommit,
        TransactionState::PrepareAbort,
    ];
    let filter = TransactionFilter {
        states,
        ..TransactionFilter::default()
    };
    Some(
        Admin::new(cluster)
            .list_transactions(&filter)
            .await
            .ok()?
            .all()
            .ok()?
            .len(),
    )
}

/// How topics and groups are sorted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Topics with the highest rate and groups with the highest lag first.
    #[default]
    Busiest,
    /// By name.
    Name,
}

/// A topic with its throughput.
#[derive(Clone, Copy, Debug)]
pub struct TopicRate<'a> {
    /// The topic in the latest sample.
    pub topic: &'a Topic,
    /// Records per second. It is 0 until two samples have the topic.
    pub rate: f64,
}

/// A group with the change of its lag.
#[derive(Clone, Copy, Debug)]
pub struct GroupRate<'a> {
    /// The group in the latest sample.
    pub group: &'a Group,
    /// Records per second. It is negative while the group catches up.
    pub lag_rate: f64,
}

/// Keeps the last two samples, and computes the rates between them.
#[derive(Debug, Default)]
pub struct Monitor {
    new_records: NewRecords,
    previous: Option<Sample>,
    latest: Option<Sample>,
}

impl Monitor {
    /// Adds the next sample.
    pub fn update(&mut self, sample: Sample) {
        self.update_counted(sample, NewRecords::new());
    }

    /// Adds a sample of a [`Sampler`]. The rates of its topics are then those of records, not of
    /// offsets.
    pub fn update_counted(&mut self, sample: Sample, new_records: NewRecords) {
        self.new_records = new_records;
        self.previous = self.latest.replace(sample);
    }

    /// Returns the latest sample.
    pub fn latest(&self) -> Option<&Sample> {
        self.latest.as_ref()
    }

    /// Returns the topics of the latest sample with their rates.
    pub fn topics(&self, order: Order) -> Vec<TopicRate<'_>> {
        let previous = self.previous.iter().flat_map(|sample| &sample.topics);
        let previous: BTreeMap<&str, i64> = previous
            .map(|t| (t.name.as_str(), t.log_end_offsets))
            .collect_map();
        let mut rates = Vec::new();
        for topic in self.latest.iter().flat_map(|sample| &sample.topics) {
            let appended = previous.get(topic.name.as_str()).map_or(0, |end| {
                self.new_records
                    .get(&topic.name)
                    .copied()
                    .unwrap_or((topic.log_end_offsets - end).max(0))
            });
            rates.push(TopicRate {
                topic,
                rate: self.per_second(appended),
            });
        }

        rates.cold_sort_by(|a, b| match order {
            Order::Name => a.topic.name.cmp(&b.topic.name),
            Order::Busiest => b
                .rate
                .total_cmp(&a.rate)
                .then_with(|| a.topic.name.cmp(&b.topic.name)),
        });
        rates
    }

    /// Returns the groups of the latest sample with the rates of their lag.
    pub fn groups(&self, order: Order) -> Vec<GroupRate<'_>> {
        let previous = self.previous.iter().flat_map(|sample| &sample.groups);
        let previous: BTreeMap<&str, i64> = previous
            .filter_map(|g| Some((g.name.as_str(), g.lag?)))
            .collect_map();
        let mut rates = Vec::new();
        for group in self.latest.iter().flat_map(|sample| &sample.groups) {
            let change = previous
                .get(group.name.as_str())
                .zip(group.lag)
                .map_or(0, |(before, lag)| lag - before);
            rates.push(GroupRate {
                group,
                lag_rate: self.per_second(change),
            });
        }

        rates.cold_sort_by(|a, b| match order {
            Order::Name => a.group.name.cmp(&b.group.name),
            Order::Busiest => b
                .group
                .lag
                .cmp(&a.group.lag)
                .then_with(|| a.group.name.cmp(&b.group.name)),
        });
        rates
    }

    fn per_second(&self, count: i64) -> f64 {
        let Some((previous, latest)) = self.previous.as_ref().zip(self.latest.as_ref()) else {
            return 0.0;
        };
        let seconds = latest
            .at
            .saturating_duration_since(previous.at)
            .as_secs_f64();
        if seconds > 0.0 {
            count as f64 / seconds
        } else {
            0.0
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn sample(at: Instant, ends: &[(&str, i64)], lags: &[(&str, Option<i64>)]) -> Sample {
        let topic = |&(name, log_end_offsets): &(&str, i64)| Topic {
            name: name.to_owned(),
            partitions: 1,
            under_replicated: 0,
            log_end_offsets,
        };
        let group = |&(name, lag): &(&str, Option<i64>)| Group {
            name: name.to_owned(),
            state: None,
            lag,
        };
        let topics = ends.iter().map(topic).collect();
        let groups = lags.iter().map(group).collect();
        Sample {
            at,
            cluster_id: String::new(),
            brokers: Vec::new(),
            topics,
            groups,
        }
    }

    #[test]
    fn rates_come_from_the_last_two_samples() {
        let start = Instant::now();
        let mut monitor = Monitor::default();
        assert!(monitor.topics(Order::Name).is_empty());
        monitor.update(sample(
            start,
            &[("a", 100), ("b", 100), ("recreated", 9)],
            &[("x", Some(50)), ("y", Some(10))],
        ));

        let ends = [("a", 110), ("b", 140), ("new", 7), ("recreated", 0)];
        monitor.update(sample(
            start + Duration::from_secs(2),
            &ends,
            &[("w", None), ("x", Some(20)), ("y", Some(30))],
        ));

        let topics = |order| {
            monitor
                .topics(order)
                .iter()
                .map(|t| (t.topic.name.as_str(), t.rate))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            topics(Order::Busiest),
            [("b", 20.0), ("a", 5.0), ("new", 0.0), ("recreated", 0.0)]
        );
        assert_eq!(topics(Order::Name)[0], ("a", 5.0));

        let groups: Vec<_> = monitor
            .groups(Order::Busiest)
            .iter()
            .map(|g| (g.group.name.as_str(), g.lag_rate))
            .collect();
        assert_eq!(groups, [("y", 10.0), ("x", -15.0), ("w", 0.0)]);
    }
}
