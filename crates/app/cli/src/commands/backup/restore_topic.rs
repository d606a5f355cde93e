//! `mainstem backup restore-topic`: writes one topic of a restore point into a running cluster.
//!
//! Under its own name, the topic keeps its id and its offsets (`in_place`). Under another name, or
//! where that is not possible, it is a copy (`as_copy`).
mod as_copy;
pub(super) mod copy;
mod in_place;
mod tables;

use super::{PointArguments, describe};
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure},
    output,
    text::key_value,
};
use backup::{
    Point, Repository,
    topic::{GroupOffset, SavedTopic},
};
use clap::Args;
use client::{
    Admin, OnUnknownTopic, TopicPartition,
    admin::{CommittedOffset, DescribeClusterOptions},
};
use config::Properties;
use copies::COPY_OF;
use host::Host;
use std::collections::BTreeMap;
use terminal::counted;

/// Creating one of these with the settings for filling would break its coordinator.
const BROKERS_TOPICS: [&str; 3] = [
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];

/// Restore one topic into the running cluster, with the offsets of its groups.
///
/// Under its own name, the topic keeps its id and its offsets. It must not exist.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem backup restore-topic orders --from s3://backups/kafka --at 2h
  mainstem backup restore-topic orders --as old -c server.properties --point 812")]
pub(crate) struct Arguments {
    /// Name of the topic in the restore point.
    topic: String,
    /// Name of the new topic. Default: the same.
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    /// Delete a newer topic that has the name. `mainstem undo` can bring that one back.
    #[arg(long, conflicts_with = "new_name")]
    replace: bool,
    /// Give the topic a new id, and offsets from 0 without gaps. Its views and sinks then stop.
    #[arg(long, conflicts_with = "replace")]
    new_offsets: bool,
    /// Setting of the new topic that wins over the saved one, such as retention.ms=-1. Repeatable.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    topic_config: Vec<(String, String)>,
    /// Leave out the offsets of groups.
    #[arg(long)]
    skip_groups: bool,
    #[command(flatten)]
    point: PointArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

/// What both ways to restore a topic work with.
struct Restore<'a> {
    arguments: &'a Arguments,
    /// The name that the topic gets.
    name: &'a str,
    repository: Repository,
    point: Point,
    saved: SavedTopic,
    /// The topic in the last point before its deletion, if that is another one.
    latest: Option<SavedTopic>,
    /// The saved ones, with those of the command line.
    settings: Properties,
    replication_factor: i16,
    admin: Admin,
}

pub(super) async fn run(arguments: &Arguments) -> Result<(), Failure> {
    let name = arguments.new_name.as_ref().unwrap_or(&arguments.topic);
    if BROKERS_TOPICS.contains(&name.as_str()) {
        let failure = Failure::new(Exit::Usage, format!("only brokers can write to `{name}`"));
        return Err(failure.next_step("choose another name with --as, or use `mainstem restore`"));
    }

    let config = arguments.point.bucket.settings()?;
    let (repository, point) = arguments.point.choose(&config).await?;
    let saved = SavedTopic::open(
        &Host::default(),
        &config,
        (&repository, &point),
        &arguments.topic,
    )
    .await?;

    let mut latest = None;
    if *name == arguments.topic {
        match Box::pin(saved.latest(&Host::default(), &config, &point)).await {
            Ok(found) => latest = found,
            Err(error) => note!("warning: later points cannot be compared with this one: {error}"),
        }
    }

    let admin = Admin::new(&arguments.cluster.connect().await?);
    let brokers = count_brokers(&admin).await;
    if brokers < saved.replication_factor {
        note!(
            "warning: the topic had {} replicas, and gets {brokers}",
            saved.replication_factor
        );
    }
    let replication_factor = saved
        .replication_factor
        .min(brokers)
        .try_into()
        .unwrap_or(-1);
    let mut settings = saved.settings.clone();
    if latest
        .as_ref()
        .is_some_and(|it| !it.settings.contains_key(COPY_OF))
    {
        // The copy of a mirror stays promoted.
        settings.remove(COPY_OF);
    }
    // It would refuse the restored records. SQL sets it again where it is needed.
    settings.remove(copies::WRITER);
    settings.extend(arguments.topic_config.iter().cloned());

    let mut restore = Restore {
        arguments,
        name,
        repository,
        point,
        saved,
        latest,
        settings,
        replication_factor,
        admin,
    };
    Box::pin(restore.check_table()).await?;
    Box::pin(restore.warn_of_earlier_topic()).await;
    if *name == arguments.topic {
        let Some(obstacle) = Box::pin(restore.in_place()).await? else {
            return Ok(());
        };
        note!(
            "warning: `{name}` cannot keep its id and its offsets, because {obstacle}; queries, views and sinks report a loss, and sources do not write again what it lacks"
        );
    }

    // With other offsets, no mirror can continue the topic.
    restore.settings.remove(COPY_OF);
    Box::pin(restore.as_copy()).await
}

/// A broker that is down at the moment counts too, if the cluster tells of it.
async fn count_brokers(admin: &Admin) -> usize {
    let options = DescribeClusterOptions {
        fenced_brokers: true,
        ..DescribeClusterOptions::default()
    };
    match admin.describe_cluster(options).await {
        Ok(cluster) => cluster.brokers.len(),
        Err(_) => admin.cluster().metadata().brokers.len(),
    }
}

impl Restore<'_> {
    /// A producer creates a deleted topic again, and then the newest point has the wrong one.
    async fn warn_of_earlier_topic(&self) {
        let Arguments { topic, point, .. } = self.arguments;
        if point.at.is_some() || point.point.is_some() {
            return;
        }

        // The distances double, so that a long history costs few downloads.
        let mut earlier = Vec::new();
        let numbers = self.repository.numbers().await.unwrap_or_default();
        for (distance, number) in numbers.into_iter().rev().enumerate() {
            if distance.is_power_of_two() {
                earlier.extend(self.repository.point(number).await);
            }
        }

        let states = self.repository.topic_history(&earlier, topic).await;
        if states
            .iter()
            .flatten()
            .flatten()
            .any(|state| state.id != self.saved.id())
        {
            note!(
                "warning: earlier points have another topic of this name; `mainstem backup list --topic {topic}` shows them"
            );
        }
    }

    async fn announce(&self) {
        note!("restoring `{}` from {}", self.name, describe(&self.point));
        if let Some(lacks) = Box::pin(self.repository.describe_lacks(&self.point)).await {
            note!("warning: {lacks}");
        }
    }

    fn warn_of_share_groups(&self) {
        if self.saved.may_have_share_groups() {
            note!(
                "warning: share groups begin anew in `{}`, by default after the restored records; choose their start with `mainstem kafka-share-groups --reset-offsets`",
                self.name
            );
        }
    }

    fn report(&self, records: u64) -> Result<(), Failure> {
        output::say(&format!(
            "restored `{}`: {}",
            self.name,
            counted(records, "record")
        ))
    }

    async fn exists(&self, name: &str) -> Failure {
        let found = self
            .admin
            .cluster()
            .fresh_topic(name, OnUnknownTopic::Fail)
            .await;
        let is_newer =
            name == self.arguments.topic && found.is_ok_and(|topic| topic.id != self.saved.id());

        let failure = Failure::new(
            Exit::Usage,
            format!("the topic `{name}` exists; nothing was changed"),
        );
        let can_add_replace = !self.arguments.replace && !self.arguments.new_offsets;
        failure.next_step(if is_newer && can_add_replace {
            "it was created again; take its place with --replace, or choose another name with --as"
        } else {
            "choose another name with --as, or delete the topic first"
        })
    }

    /// Returns settings under which the oldest record stays.
    fn final_settings(&self, oldest_ms: i64) -> Properties {
        let age_ms = u128::try_from(host::clock::now_ms().saturating_sub(oldest_ms)).unwrap_or(0);
        let is_chosen = self
            .arguments
            .topic_config
            .iter()
            .any(|(key, _)| key == "retention.ms");

        let mut settings = self.settings.clone();
        if let Some(retention_ms) = self
            .saved
            .retention_ms
            .filter(|ms| !is_chosen && age_ms > *ms)
        {
            settings.insert("retention.ms".to_owned(), "-1".to_owned());
            note!(
                "warning: `{}` has retention.ms=-1, because its earlier {retention_ms} would delete restored records at once",
                self.name
            );
        }
        settings
    }

    async fn group_offsets(&self) -> Result<Vec<GroupOffset>, Failure> {
        if self.arguments.skip_groups {
            return Ok(Vec::new());
        }
        Ok(self.saved.group_offsets().await?)
    }

    /// Commits the offsets of all groups. Those that are refused are printed, to be set later.
    async fn commit_offsets(
        &self,
        offsets: Vec<GroupOffset>,
        leader_epoch: i32,
    ) -> Result<(), Failure> {
        let mut groups = BTreeMap::<String, BTreeMap<_, _>>::new();
        for GroupOffset {
            group,
            partition,
            offset,
            metadata,
            ..
        } in offsets
        {
            let committed = CommittedOffset {
                offset,
                leader_epoch,
                metadata,
            };
            groups
                .entry(group)
                .or_default()
                .insert(TopicPartition::new(self.name, partition), committed);
        }

        let mut refused = 0_u64;
        for (group, offsets) in &groups {
            let refused_before = refused;
            for (at, outcome) in self.admin.alter_group_offsets(group, offsets).await {
                if let Err(error) = outcome {
                    note!(
                        "warning: group `{group}` belongs at offset {} of {at}: {error}",
                        offsets[&at].offset
                    );
                    refused += 1;
                }
            }
            if refused == refused_before {
                output::say(&format!("restored the offsets of group `{group}`"))?;
            }
        }

        // The members of a group need not stop for a copy beside their topic.
        if refused == 0 || self.name != self.arguments.topic {
            return Ok(());
        }
        let what = format!(
            "the records are restored, but the brokers have refused {}",
            counted(refused, "offset")
        );
        Err(Failure::new(Exit::Other, what).next_step(
            "stop the members of these groups, and set the offsets with `mainstem group reset`",
        ))
    }
}
