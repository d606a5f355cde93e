//! Divides the partitions of the source among tasks, and looks for changes on a schedule.

use super::{
    clusters::{self, ClientType, Side},
    names::{Filter, Patterns},
    source::ASSIGNED,
    topics::{PartitionCounts, Topics},
};
use base::CollectOrdered;
use connect_api::{
    Error, Result,
    config_def::{Config, Settings},
    connector::{Connector, Finding, Step},
    record::Document,
    transactions::ExactlyOnceSupport,
};
use connector_support::kafka;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Something that is done at once, and then again and again.
pub(super) struct Schedule {
    pub interval: Option<Duration>,
    next: Instant,
}

impl Schedule {
    pub(super) fn new(config: &Config, enabled: &str, seconds: &str) -> Self {
        Self {
            interval: clusters::interval(config, enabled, seconds),
            next: Instant::now(),
        }
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.interval.map(|_| self.next)
    }

    /// Whether it is time. If so, the next interval begins.
    pub(super) fn is_due(&mut self) -> bool {
        let Some(interval) = self.interval.filter(|_| self.next <= Instant::now()) else {
            return false;
        };
        self.next = Instant::now() + interval;
        true
    }

    /// Waits until it is time, but not so long that the worker misses its turn.
    pub(super) async fn wait(&mut self) -> bool {
        let limit = Instant::now() + Duration::from_secs(1);
        sleep_until(self.next().map_or(limit, |next| next.min(limit))).await;
        self.is_due()
    }
}

pub(super) struct SourceConnector {
    config: Config,
    /// `None` before the first tasks were made.
    topics: Option<Topics>,
    known: PartitionCounts,
    refresh: Schedule,
    settings: Schedule,
    acls: Schedule,
}

impl SourceConnector {
    pub(super) fn new(config: &Config) -> Result<Self> {
        Filter::topics(config)?;
        Patterns::purged_topics(config)?;
        clusters::settings(config, Side::Source, ClientType::Consumer)?;
        Ok(Self {
            config: config.clone(),
            topics: None,
            known: PartitionCounts::new(),
            refresh: Schedule::new(
                config,
                "refresh.topics.enabled",
                "refresh.topics.interval.seconds",
            ),
            settings: Schedule::new(
                config,
                "sync.topic.configs.enabled",
                "sync.topic.configs.interval.seconds",
            ),
            acls: Schedule::new(
                config,
                "sync.topic.acls.enabled",
                "sync.topic.acls.interval.seconds",
            ),
        })
    }

    /// A topic that cannot be created stops the start only if there is no other.
    async fn start(&mut self) -> Result<()> {
        let topics = Topics::connect(&self.config).await?;
        if self.config.boolean("emit.offset-syncs.enabled") {
            clusters::create_offset_syncs(&self.config).await?;
        }
        let (known, mut problems) = topics.refresh(&self.known).await?;
        if known.values().all(|count| *count == 0) {
            problems.pop().map_or(Ok(()), Err)?;
            tracing::warn!("no topic of the source matches the setting `topics`");
        }
        problems.iter().for_each(report);
        self.refresh.is_due();
        (self.known, self.topics) = (known, Some(topics));
        Ok(())
    }
}

fn report(problem: &Error) {
    tracing::error!(
        error = problem.trace(),
        "the mirror is not complete, and tries again later"
    );
}

impl Connector for SourceConnector {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move {
            if self.topics.is_none() && self.config.boolean("enabled") {
                Box::pin(self.start()).await?;
            }
            let partitions = self
                .known
                .iter()
                .flat_map(|(topic, count)| (0..*count).map(move |it| format!("{topic}-{it}")));
            let partitions: Vec<String> = partitions.collect();
            let task = |index| {
                let own: Vec<&str> = partitions
                    .iter()
                    .skip(index)
                    .step_by(max_tasks)
                    .map(String::as_str)
                    .collect();
                self.config
                    .settings()
                    .clone()
                    .into_iter()
                    .chain([(ASSIGNED.to_owned(), own.join(","))])
                    .collect_map()
            };
            Ok((0..max_tasks.min(partitions.len())).map(task).collect())
        })
    }

    fn changed(&mut self) -> Step<'_, Result<()>> {
        Box::pin(async move {
            loop {
                let next = [&self.refresh, &self.settings, &self.acls]
                    .into_iter()
                    .filter_map(Schedule::next)
                    .min();
                let (Some(topics), Some(next)) = (&self.topics, next) else {
                    return std::future::pending().await;
                };

                sleep_until(next).await;
                if self.acls.is_due() {
                    topics
                        .copy_acls(&self.known)
                        .await
                        .err()
                        .iter()
                        .for_each(report);
                }

                if self.settings.is_due() {
                    for (topic, count) in &self.known {
                        if *count > 0 {
                            topics
                                .copy_settings(topic)
                                .await
                                .err()
                                .iter()
                                .for_each(report);
                        }
                    }
                }

                if self.refresh.is_due() {
                    let (found, problems) = topics
                        .refresh(&self.known)
                        .await
                        .unwrap_or_else(|error| (self.known.clone(), vec![error]));
                    problems.iter().for_each(report);
                    if std::mem::replace(&mut self.known, found) != self.known {
                        self.acls.next = Instant::now();
                        return Ok(());
                    }
                }
            }
        })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            let check = async {
                let consumer =
                    clusters::settings(&self.config, Side::Source, ClientType::Consumer)?;
                Topics::connect(&self.config).await?;
                kafka::consumer(&consumer, <_>::default()).await
            };
            check
                .await
                .err()
                .map(Error::into_finding)
                .into_iter()
                .collect()
        })
    }

    fn check_offset(&self, partition: &Document, offset: Option<&Document>) -> Result<()> {
        let has = |key: &str, is_right: fn(&serde_json::Value) -> bool| {
            partition.get(key).is_some_and(is_right)
        };
        let is_partition = has("cluster", |it| it.is_string())
            && has("topic", |it| it.is_string())
            && has("partition", |it| it.is_u64());

        match offset {
            Some(offset)
                if !is_partition
                    || offset.get("offset").and_then(serde_json::Value::as_i64) < Some(-1) =>
            {
                Err(Error::new(
                    "a partition needs `cluster`, `topic` and `partition`, and an offset needs \
                     `offset`, that of the last copied record",
                ))
            }
            _ => Ok(()),
        }
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        let consumer = clusters::settings(&self.config, Side::Source, ClientType::Consumer)
            .unwrap_or_default();
        let reads_aborted = consumer
            .get("isolation.level")
            .is_some_and(|it| it.trim().eq_ignore_ascii_case("read_uncommitted"));
        if reads_aborted {
            ExactlyOnceSupport::Unsupported
        } else {
            ExactlyOnceSupport::Supported
        }
    }
}

/// The connector of checkpoints or of heartbeats.
pub(super) struct SingleTask {
    config: Config,
    is_enabled: bool,
}

impl SingleTask {
    pub(super) fn new(config: &Config, enabled: &str) -> Result<Self> {
        Ok(Self {
            config: config.clone(),
            is_enabled: config.boolean("enabled") && config.boolean(enabled),
        })
    }
}

impl Connector for SingleTask {
    fn tasks(&mut self, _: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async {
            Ok(self
                .is_enabled
                .then(|| self.config.settings().clone())
                .into_iter()
                .collect())
        })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            clusters::target(&self.config)
                .await
                .err()
                .map(Error::into_finding)
                .into_iter()
                .collect()
        })
    }
}
