//! Removes old windows from the topics of queries.
//!
//! Brokers compare the times of records with their own clock. A table of old events would lose its
//! windows as soon as it has them, and its query the state that it goes on with after a restart. So
//! the topics of windows have no limit of their own (`retention.ms=-1`). Instead, a record goes
//! when it is old beside the latest one of its partition, as in a store. The markers of
//! transactions have the time of the broker's clock, so they do not count as the latest.
//!
//! A sink is trimmed only if the query has created it, and its owner may create it or delete its
//! records.
use crate::state::flows::sink_topic;
use base::CollectOrdered;
use client::{
    Admin, Error, TopicPartition,
    admin::{
        ConfigChange, ConfigEntry, ConfigSource, DescribeConfigsOptions, IsolationLevel,
        OffsetSpec, Resource,
    },
    consumer::{End, Start},
};
use ksql_plan::plan::Step;
use sql_catalog::engine::SinkOrigin;
use sql_runtime::{cluster::kafka::committed_reader, rights::owner::OwnerRights};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use streams::Topology;
use web::Operation::{AlterConfigs, Create, Delete};

/// How often old windows are removed. Kafka's brokers look as often.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// A table keeps its windows for at least as long as Kafka keeps other records.
const MIN_TABLE_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// As `retention.ms`.
const UNLIMITED: &str = "-1";

/// The result of [`windows_of`] for a query that has started.
#[derive(Clone)]
pub(crate) struct WindowTopics {
    pub application_id: String,
    pub topics: BTreeMap<String, Duration>,
    /// The sink, if it is among them.
    sink: Option<String>,
    rights: Arc<OwnerRights>,
}

impl WindowTopics {
    pub(crate) fn new(
        plan: &Step,
        topology: &Topology,
        application_id: &str,
        rights: Arc<OwnerRights>,
    ) -> Self {
        let topics = windows_of(plan, topology, application_id);
        let sink = sink_topic(plan)
            .filter(|sink| topics.contains_key(*sink))
            .map(str::to_owned);
        Self {
            application_id: application_id.to_owned(),
            topics,
            sink,
            rights,
        }
    }

    /// Leaves out a sink that is not the query's own, and lifts limits. Returns a notice if the
    /// sink is not trimmed.
    pub(crate) async fn prepare(&mut self, admin: &Admin, origin: SinkOrigin) -> Option<String> {
        let mut lifted = self.topics.clone();
        let mut notice = None;
        if let Some(sink) = self.sink.clone() {
            let may_lift = origin == SinkOrigin::Unknown
                && self
                    .rights
                    .check_further(AlterConfigs.on_topic(&sink))
                    .await
                    .is_ok();
            if !may_lift {
                lifted.remove(&sink);
            }

            let obstacle = if is_own(admin, &sink, origin).await {
                self.check_trimming(&sink).await.err()
            } else {
                self.topics.remove(&sink);
                self.sink = None;
                Some("the query has not created it".to_owned())
            };
            notice = obstacle.map(|reason| {
                format!(
                    "only the topic's own retention removes old windows from `{sink}`: {reason}"
                )
            });
        }

        lift_limits(admin, &lifted, &self.application_id).await;
        notice
    }

    /// Whoever creates a topic chooses its retention, and trimming takes the place of that.
    async fn check_trimming(&self, sink: &str) -> Result<(), String> {
        if self
            .rights
            .check_again(&[Create.on_topic(sink)])
            .await
            .is_ok()
        {
            return Ok(());
        }
        self.rights.check_further(Delete.on_topic(sink)).await
    }
}

/// Whether a query has created its sink. If that was not stored, the cleanup policy that queries
/// choose is the evidence.
async fn is_own(admin: &Admin, sink: &str, origin: SinkOrigin) -> bool {
    if origin != SinkOrigin::Unknown {
        return origin == SinkOrigin::Created;
    }
    policies(admin, &[(sink.to_owned(), Duration::ZERO)].into())
        .await
        .iter()
        .any(|(_, policy, _)| is_for_windows(policy))
}

fn is_for_windows(policy: &ConfigEntry) -> bool {
    policy.source == ConfigSource::Topic && has(policy, "compact") && has(policy, "delete")
}

/// The topics of a query that have windows, and how much older than the latest record others may
/// be.
fn windows_of(plan: &Step, topology: &Topology, application: &str) -> BTreeMap<String, Duration> {
    let parts = topology.subtopologies(application);
    let changelogs = parts.iter().flat_map(|part| &part.changelogs);
    let kept = changelogs
        .filter_map(|changelog| Some((changelog.topic.to_string(), changelog.retention?)));
    let mut topics: BTreeMap<String, Duration> = kept.collect_map();
    if let Step::TableSink(sink) = plan
        && has_windows(&sink.source)
    {
        let longest = topics.values().max().copied().unwrap_or_default();
        topics.insert(sink.topic_name.clone(), longest.max(MIN_TABLE_RETENTION));
    }
    topics
}

/// Whether the rows of a table are in windows.
fn has_windows(table: &Step) -> bool {
    match table {
        Step::StreamWindowedAggregate(_) => true,
        Step::TableSelect(it) => has_windows(&it.source),
        Step::TableFilter(it) => has_windows(&it.source),
        Step::TableSuppress(it) => has_windows(&it.source),
        _ => false,
    }
}

/// Lets topics keep all windows that were created with a limit of their own, as earlier versions of
/// this server did it. What a statement says about its table stays.
async fn lift_limits(admin: &Admin, topics: &BTreeMap<String, Duration>, application: &str) {
    let mut changes = Vec::new();
    for (topic, policy, retention) in policies(admin, topics).await {
        let is_internal = topic.name().starts_with(application);
        let is_wanted = retention.source == ConfigSource::Topic && !is_internal;
        if is_for_windows(&policy) && !is_wanted && retention.value.as_deref() != Some(UNLIMITED) {
            changes.push((
                topic,
                vec![ConfigChange::Set(retention.name, UNLIMITED.to_owned())],
            ));
        }
    }

    for (topic, changed) in admin.alter_configs(&changes, false).await {
        if let Err(error) = changed {
            tracing::warn!("{topic} may lose windows of old events: {error}");
        }
    }
}

/// What topics say about old records: `cleanup.policy` and `retention.ms`. Topics that are not
/// there are left out.
async fn policies(
    admin: &Admin,
    topics: &BTreeMap<String, Duration>,
) -> Vec<(Resource, ConfigEntry, ConfigEntry)> {
    let names = ["cleanup.policy", "retention.ms"].map(str::to_owned).into();
    let options = DescribeConfigsOptions {
        names: Some(names),
        ..DescribeConfigsOptions::default()
    };
    let resources: Vec<Resource> = topics.keys().cloned().map(Resource::Topic).collect();
    let described = admin
        .describe_configs(&resources, &options)
        .await
        .into_iter();
    let described = described.filter_map(|(topic, configs)| {
        let [policy, retention] = configs.ok()?.try_into().ok()?;
        Some((topic, policy, retention))
    });
    described.collect()
}

fn has(policy: &ConfigEntry, word: &str) -> bool {
    policy
        .value
        .as_deref()
        .is_some_and(|value| value.contains(word))
}

/// Removes the old windows of queries. A window that waits for a watermark is not old, however far
/// others are ahead.
pub(crate) async fn remove_closed(admin: &Admin, queries: Vec<WindowTopics>) -> Result<(), Error> {
    let mut topics = BTreeMap::new();
    let mut watermarks = BTreeMap::new();
    for mut query in queries {
        if let Some(sink) = &query.sink
            && let Err(reason) = query.check_trimming(sink).await
        {
            tracing::info!("old windows in {sink} were not removed: {reason}");
            query.topics.remove(sink);
        }
        watermarks.extend(streams::changelog_watermarks(admin, &query.application_id).await?);
        topics.extend(query.topics);
    }
    remove_old(admin, &topics, &watermarks).await
}

/// Removes what is too old from topics that have no limit of their own.
async fn remove_old(
    admin: &Admin,
    topics: &BTreeMap<String, Duration>,
    watermarks: &BTreeMap<TopicPartition, i64>,
) -> Result<(), Error> {
    let kept = retention_of_partitions(admin, topics).await?;
    let oldest = oldest_times_to_keep(admin, &kept, watermarks).await;

    let first = admin
        .list_offsets(&oldest, IsolationLevel::ReadUncommitted)
        .await
        .into_iter();
    let before: BTreeMap<TopicPartition, i64> = first
        .filter_map(|(at, first)| Some((at, first.ok()?.offset.filter(|offset| *offset > 0)?)))
        .collect_map();
    for (at, removed) in admin.delete_records(&before).await {
        if let Err(error) = removed {
            tracing::info!("old windows in {at} were not removed: {error}");
        }
    }
    Ok(())
}

/// Returns how long each partition keeps its windows, for the topics that the brokers do not trim.
async fn retention_of_partitions(
    admin: &Admin,
    topics: &BTreeMap<String, Duration>,
) -> Result<BTreeMap<TopicPartition, Duration>, Error> {
    let mut unlimited = BTreeMap::new();
    for (topic, policy, retention) in policies(admin, topics).await {
        if has(&policy, "delete") && retention.value.as_deref() == Some(UNLIMITED) {
            unlimited.extend(
                topics
                    .get(topic.name())
                    .map(|kept| (topic.name().to_owned(), *kept)),
            );
        }
    }
    let mut kept = BTreeMap::new();
    for topic in admin.list_topics().await? {
        let Some(longest) = unlimited.get(&*topic.name) else {
            continue;
        };
        let at = |partition| TopicPartition::new(Arc::clone(&topic.name), partition);
        kept.extend(
            topic
                .partitions
                .iter()
                .map(|partition| (at(partition.index), *longest)),
        );
    }
    Ok(kept)
}

/// Counts each partition's retention back from its latest record, or from its watermark if that is
/// earlier.
async fn oldest_times_to_keep(
    admin: &Admin,
    kept: &BTreeMap<TopicPartition, Duration>,
    watermarks: &BTreeMap<TopicPartition, i64>,
) -> BTreeMap<TopicPartition, OffsetSpec> {
    let latest = kept
        .keys()
        .map(|at| (at.clone(), OffsetSpec::MaxTimestamp))
        .collect_map();
    let mut oldest = BTreeMap::new();
    for (at, latest) in admin
        .list_offsets(&latest, IsolationLevel::ReadUncommitted)
        .await
    {
        let kept = i64::try_from(kept[&at].as_millis()).unwrap_or(i64::MAX);
        let Some(offset) = latest.ok().and_then(|latest| latest.offset) else {
            continue;
        };

        let latest = time_of_records(admin, &at, offset)
            .await
            .unwrap_or_else(|error| {
                tracing::info!("old windows in {at} were not removed: {error}");
                None
            });
        let latest = latest.min(watermarks.get(&at).copied().or(latest));

        if let Some(time) = latest
            .map(|latest| latest.saturating_sub(kept))
            .filter(|time| *time > 0)
        {
            oldest.insert(at, OffsetSpec::Timestamp(time));
        }
    }
    oldest
}

/// Returns the latest timestamp of the committed records at an offset and shortly before it.
async fn time_of_records(
    admin: &Admin,
    at: &TopicPartition,
    offset: i64,
) -> Result<Option<i64>, Error> {
    /// Enough to reach past the markers of many producers.
    const OFFSETS: i64 = 1000;
    let mut consumer = committed_reader(admin.cluster());
    consumer
        .assign(
            &[(at.clone(), Start::Offset((offset - OFFSETS).max(0)))],
            End::Latest,
        )
        .await?;

    let mut latest = None;
    while let Some(record) = consumer
        .next()
        .await?
        .filter(|record| record.offset <= offset)
    {
        latest = latest.max(Some(record.timestamp));
    }
    Ok(latest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_catalog::engine::{Insertion, NewTopic};
    use sql_runtime::cluster::{interface::Cluster, kafka::KafkaCluster};
    use testkit::TestBroker;

    const DAY: i64 = 24 * 3_600_000;

    async fn create(cluster: &KafkaCluster, name: &str, configs: &[(&str, &str)]) {
        let configs = configs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: 1,
            replicas: None,
            configs,
        };
        cluster.create_topic(&topic).await.unwrap();
    }

    #[tokio::test]
    async fn topics_of_earlier_versions_keep_their_windows() {
        let broker = TestBroker::start();
        let client = client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        let cluster = KafkaCluster::new(client.clone());
        let windows = ("cleanup.policy", "compact,delete");
        let topics = [
            (
                "app-store-changelog",
                vec![windows, ("retention.ms", "1000")],
                "-1",
            ),
            ("result", vec![windows], "-1"),
            ("set", vec![windows, ("retention.ms", "1000")], "1000"),
            ("of-others", vec![], "604800000"),
        ];

        for (name, configs, _) in &topics {
            create(&cluster, name, configs).await;
        }
        let admin = Admin::new(&client);
        let names = topics
            .iter()
            .map(|(name, ..)| ((*name).to_owned(), Duration::ZERO))
            .collect();
        lift_limits(&admin, &names, "app").await;

        let found: BTreeMap<String, Option<String>> = policies(&admin, &names)
            .await
            .into_iter()
            .map(|(topic, _, retention)| (topic.name().to_owned(), retention.value))
            .collect();
        for (name, _, expected) in topics {
            assert_eq!(found[name].as_deref(), Some(expected), "{name}");
        }
    }

    #[tokio::test]
    async fn only_its_own_sink_is_trimmed_or_changed() {
        let broker = TestBroker::start();
        let client = client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        let cluster = KafkaCluster::new(client.clone());
        let admin = Admin::new(&client);
        let owners = web::Owners::new(client.config().bootstrap.clone(), None, None);

        for (name, origin, policy, owner, expected) in [
            (
                "created",
                SinkOrigin::Created,
                "compact,delete",
                None,
                (1, false),
            ),
            (
                "denied",
                SinkOrigin::Created,
                "compact,delete",
                Some(String::new()),
                (0, false),
            ),
            ("ledger", SinkOrigin::Existing, "delete", None, (0, false)),
            (
                "people",
                SinkOrigin::Existing,
                "compact,delete",
                None,
                (0, false),
            ),
            (
                "old-ledger",
                SinkOrigin::Unknown,
                "delete",
                None,
                (0, false),
            ),
            (
                "old-result",
                SinkOrigin::Unknown,
                "compact,delete",
                None,
                (1, true),
            ),
        ] {
            let mut configs = vec![("cleanup.policy", policy)];
            let has_limit = ["people", "old-result"].contains(&name);
            configs.extend((!has_limit).then_some(("retention.ms", UNLIMITED)));
            create(&cluster, name, &configs).await;
            for day in [1, 0] {
                let timestamp = testkit::now_ms() - day * DAY;
                let key = Some(day.to_be_bytes().into());
                cluster
                    .write(Insertion {
                        topic: name.to_owned(),
                        timestamp,
                        key,
                        value: Some(vec![1]),
                    })
                    .await
                    .unwrap();
            }

            let topics = BTreeMap::from([(name.to_owned(), Duration::from_secs(1))]);
            let rights = Arc::new(OwnerRights::new(owners.clone(), owner, Vec::new()));
            let mut windows = WindowTopics {
                application_id: "app".to_owned(),
                topics: topics.clone(),
                sink: Some(name.to_owned()),
                rights,
            };
            let notice = windows.prepare(&admin, origin).await;
            remove_closed(&admin, vec![windows]).await.unwrap();

            let first = BTreeMap::from([(TopicPartition::new(name, 0), OffsetSpec::Earliest)]);
            let first = admin
                .list_offsets(&first, IsolationLevel::ReadUncommitted)
                .await
                .only()
                .unwrap()
                .offset
                .unwrap();

            let is_lifted = has_limit
                && policies(&admin, &topics).await[0].2.value.as_deref() == Some(UNLIMITED);
            assert_eq!(
                ((first, is_lifted), notice.is_some()),
                (expected, first == 0),
                "{name}"
            );
        }
    }

    /// Writes a record on each of these days after 1970, and returns the first offset that is left.
    async fn left(policy: &str, retention: &str, days: &[i64]) -> Option<i64> {
        left_with(policy, retention, days, None).await
    }

    async fn left_with(
        policy: &str,
        retention: &str,
        days: &[i64],
        watermark: Option<i64>,
    ) -> Option<i64> {
        let broker = TestBroker::start();
        let client = client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        let cluster = KafkaCluster::new(client.clone());
        create(
            &cluster,
            "t",
            &[("cleanup.policy", policy), ("retention.ms", retention)],
        )
        .await;

        for day in days {
            let key = Some(day.to_be_bytes().into());
            let record = Insertion {
                topic: "t".to_owned(),
                timestamp: day * DAY,
                key,
                value: Some(vec![1]),
            };
            cluster.write(record).await.unwrap();
        }

        let admin = Admin::new(&client);
        let kept = Duration::from_millis(u64::try_from(3 * DAY).unwrap());

        // A topic that is not there harms no other.
        let topics = BTreeMap::from(["none", "t"].map(|name| (name.to_owned(), kept)));
        let watermarks = watermark
            .map(|day| (TopicPartition::new("t", 0), day * DAY))
            .into_iter()
            .collect();
        remove_old(&admin, &topics, &watermarks).await.unwrap();

        let first = BTreeMap::from([(TopicPartition::new("t", 0), OffsetSpec::Earliest)]);
        admin
            .list_offsets(&first, IsolationLevel::ReadUncommitted)
            .await
            .only()
            .unwrap()
            .offset
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_marker_of_a_transaction_makes_no_window_old() {
        let broker = TestBroker::with(&[("transaction.state.log.num.partitions", "1")]);
        let client = client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap();
        create(
            &KafkaCluster::new(client.clone()),
            "t",
            &[("retention.ms", "-1")],
        )
        .await;

        let config = client::producer::Config {
            transactional_id: Some("a".to_owned()),
            ..<_>::default()
        };
        let producer = || client::Producer::new(&client, config.clone()).init_transactions();
        let transaction = producer().await.unwrap().begin_owned().await.unwrap();

        for day in [10, 12, 14] {
            let record = client::producer::Record {
                topic: "t",
                timestamp: Some(day * DAY),
                ..<_>::default()
            };
            transaction.send(record).await.unwrap();
        }

        transaction.commit().await.1.unwrap();
        // The next producer starts when the marker is written.
        producer().await.unwrap();
        let admin = Admin::new(&client);
        let kept = Duration::from_millis(u64::try_from(3 * DAY).unwrap());
        remove_old(&admin, &[("t".to_owned(), kept)].into(), &BTreeMap::new())
            .await
            .unwrap();

        let first = BTreeMap::from([(TopicPartition::new("t", 0), OffsetSpec::Earliest)]);
        assert_eq!(
            admin
                .list_offsets(&first, IsolationLevel::ReadUncommitted)
                .await
                .only()
                .unwrap()
                .offset,
            Some(1)
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn windows_go_when_they_are_old_beside_the_latest() {
        assert_eq!(
            left("compact,delete", "-1", &[10, 11, 12, 13, 14]).await,
            Some(1)
        );
        assert_eq!(
            left("compact,delete", "-1", &[10, 14, 11]).await,
            Some(1),
            "a late record stays"
        );
        assert_eq!(
            left("compact", "-1", &[10, 14]).await,
            Some(0),
            "this topic keeps everything"
        );
        assert_eq!(
            left_with("delete", "-1", &[10, 11, 99], Some(14)).await,
            Some(1),
            "open windows stay"
        );

        let limit = i64::MAX.to_string();
        assert_eq!(
            left("delete", &limit, &[10, 14]).await,
            Some(0),
            "somebody has set a limit"
        );
    }
}
