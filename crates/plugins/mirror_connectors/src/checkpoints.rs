//! Translates the offsets of groups, writes them as checkpoints, and commits them for groups that
//! have not moved yet.

use super::{
    clusters::{self, ClientType, Side},
    connector::Schedule,
    names::{Filter, ReplicationPolicy},
    records::{self, Checkpoint},
    topics::partition_counts,
    translation::Runs,
};
use base::CollectOrdered;
use client::{
    Admin, ByteCount, Replay, TopicPartition,
    admin::{
        CommittedOffset, GroupFilter, GroupListing, GroupState, GroupType, IsolationLevel,
        OffsetSpec, OffsetsOf,
    },
    consumer,
};
use connect_api::{
    Result,
    config_def::Config,
    connector::{SourceTask, Step},
    progress::Progress,
    record::SourceRecord,
};
use connector_support::kafka::{self, failure};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

/// The last checkpoints of each group, by their partitions in the target.
pub(super) type Checkpoints = BTreeMap<String, BTreeMap<TopicPartition, Checkpoint>>;

pub(super) struct Task {
    config: Config,
    policy: ReplicationPolicy,
    topics: Filter,
    groups: Filter,
    emit: Schedule,
    commit: Schedule,
    is_preview: bool,
    clients: Option<Clients>,
    runs: BTreeMap<TopicPartition, Runs>,
    checkpoints: Checkpoints,
    last_contact: Option<Instant>,
}

struct Clients {
    source: Admin,
    target: Admin,
    syncs: Replay,
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        Ok(Self {
            config: config.clone(),
            policy: ReplicationPolicy::new(config),
            topics: Filter::topics(config)?,
            groups: Filter::groups(config)?,
            emit: Schedule::new(
                config,
                "emit.checkpoints.enabled",
                "emit.checkpoints.interval.seconds",
            ),
            commit: Schedule::new(
                config,
                "sync.group.offsets.enabled",
                "sync.group.offsets.interval.seconds",
            ),
            is_preview: false,
            clients: None,
            runs: BTreeMap::new(),
            checkpoints: Checkpoints::new(),
            last_contact: None,
        })
    }

    async fn replay(&self, side: Side, topic: &str) -> Result<Replay> {
        let settings = clusters::settings(&self.config, side, ClientType::Consumer)?;
        let defaults = consumer::Config {
            isolation: IsolationLevel::ReadCommitted,
            ..<_>::default()
        };
        let (cluster, config) = kafka::consumer(&settings, defaults).await?;
        Replay::open(&cluster, [topic], config)
            .await
            .map_err(|error| failure(&format!("read {topic}"), error))
    }

    async fn connect(&mut self) -> Result<Clients> {
        let source = clusters::admin(&self.config, Side::Source).await?;
        let target = clusters::target(&self.config).await?;
        let topic = self.policy.checkpoints_topic();
        clusters::create_internal(
            &target,
            &self.config,
            &topic,
            "checkpoints.topic.replication.factor",
        )
        .await?;

        let mut replay = self.replay(Side::Target, &topic).await?;
        let read = replay.catch_up(|record| match records::read_checkpoint(&record) {
            Some((group, at, checkpoint)) => {
                drop(
                    self.checkpoints
                        .entry(group)
                        .or_default()
                        .insert(at, checkpoint),
                );
            }
            None => tracing::warn!(topic, offset = record.offset, "a record is no checkpoint"),
        });
        read.await
            .map_err(|error| failure(&format!("read {topic}"), error))?;

        let topic = clusters::create_offset_syncs(&self.config).await?;
        let syncs = self
            .replay(Side::of_offset_syncs(&self.config), &topic)
            .await?;
        Ok(Clients {
            source,
            target,
            syncs,
        })
    }

    /// Returns the checkpoints that have changed, with their groups and partitions.
    async fn translate(
        &mut self,
        clients: &mut Clients,
    ) -> Result<Vec<(String, TopicPartition, Checkpoint)>> {
        let mut groups = list_groups(&clients.source, "source").await?;
        self.groups
            .check(groups.iter().map(|group| group.group_id.as_str()))?;
        groups.retain(|group| {
            group.group_type != Some(GroupType::Share) && self.groups.allows(&group.group_id)
        });
        let groups: Vec<_> = groups
            .into_iter()
            .map(|it| OffsetsOf {
                group: it.group_id,
                partitions: None,
            })
            .collect();
        let committed = clients.source.list_group_offsets(&groups, false).await;
        let read = clients.syncs.catch_up(|record| match records::read_offset_sync(&record) {
            Some((at, run)) => self.runs.entry(at).or_default().add(run),
            None => {
                tracing::warn!(topic = %record.at.topic, offset = record.offset, "a record is no offset sync");
            }
        });
        read.await
            .map_err(|error| failure("read the offset syncs", error))?;

        let mut changed = Vec::new();
        let mut untranslated = Vec::new();
        for (group, offsets) in committed {
            let offsets = match offsets {
                Ok(offsets) => offsets.committed,
                Err(error) => {
                    tracing::warn!(group, %error, "cannot read the offsets of a group in the source");
                    continue;
                }
            };

            for (
                at,
                CommittedOffset {
                    offset: upstream,
                    metadata,
                    ..
                },
            ) in offsets
            {
                if upstream < 0 || !self.topics.allows(&at.topic) {
                    continue;
                }
                let remote = self.policy.remote_partition(&at);
                let last = self
                    .checkpoints
                    .get(&group)
                    .and_then(|of| of.get(&remote))
                    .filter(|last| last.upstream <= upstream);

                let Some(runs) = self.runs.get(&at) else {
                    let first = Checkpoint {
                        upstream,
                        downstream: 0,
                        metadata,
                    };
                    untranslated.extend(last.is_none().then(|| (group.clone(), remote, first)));
                    continue;
                };

                let downstream = match runs.translate(upstream) {
                    Some(downstream) => downstream,
                    None if last.is_some() => continue,
                    // Without an offset, a consumer would begin at the end.
                    None => earliest(&clients.target, &remote).await?,
                };

                // Thinned runs give a lower offset than before, and the earlier one is still right.
                // It is not if the copy was created again.
                if last.is_none_or(|last| !runs.right_offsets(upstream).contains(&last.downstream))
                {
                    changed.push((
                        group.clone(),
                        remote,
                        Checkpoint {
                            upstream,
                            downstream,
                            metadata,
                        },
                    ));
                }
            }
        }
        // A partition whose records have all expired has no offset syncs. Its groups must not miss
        // the first ones in the target.
        let unused = never_written(
            &clients.target,
            untranslated
                .iter()
                .map(|(_, at, _)| at.clone())
                .collect_set(),
        )
        .await?;
        changed.extend(
            untranslated
                .into_iter()
                .filter(|(_, at, _)| unused.contains(at)),
        );
        Ok(changed)
    }

    /// Commits offsets that are ahead of those in the target.
    async fn commit(&self, target: &Admin) -> Result<()> {
        let active = list_groups(target, "target")
            .await?
            .into_iter()
            .filter(has_members);
        let active = active.map(|group| group.group_id).collect_set();
        for (group, checkpoints) in &self.checkpoints {
            if !active.contains(group)
                && self.groups.allows(group)
                && let Err(error) = commit_group(target, group, checkpoints).await
            {
                tracing::warn!(group, %error, "cannot commit the offsets of a group in the target");
            }
        }
        Ok(())
    }

    async fn round(&mut self, clients: &mut Clients) -> Result<Vec<SourceRecord>> {
        let topic = self.policy.checkpoints_topic();
        let mut records = Vec::new();
        if self.commit.is_due() {
            self.commit(&clients.target).await?;
        }

        if self.emit.wait().await {
            for (group, at, checkpoint) in self.translate(clients).await? {
                records.push(records::checkpoint(&topic, &group, &at, &checkpoint));
                self.checkpoints
                    .entry(group)
                    .or_default()
                    .insert(at, checkpoint);
            }
            self.last_contact = Some(Instant::now());
        }
        Ok(records)
    }
}

pub(super) async fn list_groups(admin: &Admin, side: &str) -> Result<Vec<GroupListing>> {
    let listed = admin
        .list_groups(&GroupFilter::default())
        .await
        .and_then(|listed| listed.all());
    listed.map_err(|error| failure(&format!("list the groups of the {side}"), error))
}

pub(super) fn has_members(group: &GroupListing) -> bool {
    !matches!(
        group.state,
        Some(GroupState::Empty | GroupState::Dead) | None
    )
}

async fn earliest(admin: &Admin, at: &TopicPartition) -> Result<i64> {
    let listed = admin
        .list_offsets(
            &[(at.clone(), OffsetSpec::Earliest)].into(),
            IsolationLevel::default(),
        )
        .await
        .only();
    Ok(listed
        .map_err(|error| failure(&format!("find the first offset of {at}"), error))?
        .offset
        .unwrap_or(0))
}

/// Returns those of these partitions that exist, and have never had a record.
async fn never_written(
    admin: &Admin,
    mut partitions: BTreeSet<TopicPartition>,
) -> Result<BTreeSet<TopicPartition>> {
    if !partitions.is_empty() {
        let counts = partition_counts(admin, "list the topics of the target").await?;
        partitions.retain(|at| {
            counts
                .get(&*at.topic)
                .is_some_and(|count| at.partition < *count)
        });
    }

    let wanted = partitions
        .into_iter()
        .map(|at| (at, OffsetSpec::Latest))
        .collect_map();
    let ends = admin
        .list_offsets(&wanted, IsolationLevel::ReadUncommitted)
        .await
        .into_iter();
    Ok(ends
        .filter_map(|(at, end)| (end.ok()?.offset == Some(0)).then_some(at))
        .collect_set())
}

async fn commit_group(
    target: &Admin,
    group: &str,
    checkpoints: &BTreeMap<TopicPartition, Checkpoint>,
) -> Result<(), client::Error> {
    let present = target.group_offsets(group).await?;
    let ahead = checkpoints.iter().filter(|(at, it)| {
        present
            .get(*at)
            .is_none_or(|own| own.offset < it.downstream)
    });
    let offset = |it: &Checkpoint| CommittedOffset {
        offset: it.downstream,
        leader_epoch: -1,
        metadata: it.metadata.clone(),
    };
    let ahead: BTreeMap<_, _> = ahead
        .map(|(at, checkpoint)| (at.clone(), offset(checkpoint)))
        .collect_map();

    if ahead.is_empty() {
        Ok(())
    } else {
        target
            .alter_group_offsets(group, &ahead)
            .await
            .all::<Vec<_>>()
            .map(drop)
    }
}

impl SourceTask for Task {
    /// A preview must neither create topics nor commit offsets.
    fn will_be_shown(&mut self) {
        self.is_preview = true;
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        progress.last_contact = self.last_contact;
        progress.contact_interval = self.emit.interval.unwrap_or_default();
        progress
    }

    fn is_at_end(&self) -> bool {
        self.is_preview
    }

    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async {
            if self.is_preview {
                return Ok(Vec::new());
            }
            let mut clients = match self.clients.take() {
                Some(clients) => clients,
                None => Box::pin(self.connect()).await?,
            };
            let records = Box::pin(self.round(&mut clients)).await;
            self.clients = Some(clients);
            records
        })
    }
}
