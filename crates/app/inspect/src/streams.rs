//! Describes and resets an application of Kafka Streams or `mainstem-streams`, with either group
//! protocol.
//!
//! A cluster does not record who owns a topic, so internal topics are found by their names, and in
//! the topology of a streams group. Where only the name tells, and it also fits another
//! application, such as `shop-eu-counts-changelog` for `shop` and `shop-eu`, the topic is never
//! deleted unless it is named.
pub use crate::topic_role::Role;
use crate::{
    PartitionSelection,
    cluster::committed_offsets,
    offset_reset::{self, NewOffset, Plan, Target},
    topic_role::role_of,
};
use base::{ColdSort, CollectOrdered};
use client::{
    Admin, ErrorCode, Topic, TopicPartition,
    admin::{
        DescribeGroupsOptions, GroupFilter, GroupState, GroupType, IsolationLevel, OffsetSpec,
        StreamsGroupDescription,
    },
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use terminal::counted;

/// Why an application cannot be reset.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Its instances would write their state and offsets again.
    #[error("application `{application}` is running: its group has {}", counted(*members as u64, "member"))]
    Running {
        /// The application id.
        application: String,
        /// Number of members.
        members: usize,
    },
    /// A topic that was named for deletion is not one of the application's.
    #[error("`{topic}` is not an internal topic of application `{application}`")]
    NotInternal {
        /// The application id.
        application: String,
        /// The name of the topic.
        topic: String,
    },
    /// The new offsets cannot be computed or committed.
    #[error(transparent)]
    Offsets(#[from] offset_reset::Error),
    /// A request failed.
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// An application, as the cluster knows it.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Application {
    /// The application id, which is also the id of its group.
    #[serde(rename = "application")]
    pub id: String,
    /// `classic` or `streams`, if the group exists.
    pub protocol: Option<&'static str>,
    /// The state of the group, if it exists.
    pub state: Option<&'static str>,
    /// One member for each thread of each instance.
    pub members: Vec<Member>,
    /// Its inputs and internal topics. A cluster does not know its outputs.
    pub topics: Vec<ApplicationTopic>,
}

/// A thread of an instance.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Member {
    /// The member id.
    pub member: String,
    /// The client id.
    pub client: String,
    /// The address from which it connects.
    pub host: String,
    /// Its input partitions in a classic group, or its active tasks in a streams group.
    pub active: Vec<String>,
    /// Its standby and warm-up tasks. Only the brokers of a streams group know them.
    pub standby: Option<Vec<String>>,
}

/// A topic that an application reads or owns.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ApplicationTopic {
    /// The name of the topic.
    pub topic: String,
    /// What the application uses it for.
    pub role: Role,
    /// Number of partitions.
    pub partitions: usize,
    /// Records that are not processed yet. `None` for a changelog, and while a partition has no
    /// leader.
    pub lag: Option<i64>,
    /// Another group whose id also fits the name of this internal topic.
    pub other_owner: Option<String>,
}

impl Application {
    /// Looks up the group and the topics of an application. It need not exist; see
    /// [`Application::exists`].
    pub async fn describe(admin: &Admin, id: &str) -> Result<Self, client::Error> {
        let groups = admin.list_groups(&GroupFilter::default()).await?.all()?;
        let mut application = Self {
            id: id.to_owned(),
            protocol: None,
            state: None,
            members: Vec::new(),
            topics: Vec::new(),
        };

        let committed = committed_offsets(admin, id).await?;
        let mut read: BTreeSet<String> = committed
            .keys()
            .map(|at| at.topic.to_string())
            .collect_set();
        let mut declared = BTreeMap::new();

        match groups
            .iter()
            .find(|group| group.group_id == id)
            .map(|group| group.group_type)
        {
            None => {}
            Some(Some(GroupType::Streams)) => {
                let ids = [id.to_owned()];
                let described = admin
                    .describe_streams_groups(&ids, DescribeGroupsOptions::default())
                    .await;
                for (_, group) in described {
                    declared = application.add_streams_group(group?);
                }
            }
            Some(_) => application.add_classic_group(admin, &mut read).await?,
        }

        let group_ids: Vec<&str> = groups.iter().map(|group| group.group_id.as_str()).collect();
        let mut used: Vec<(Role, Arc<Topic>)> = Vec::new();
        for topic in admin.list_topics().await? {
            let by_name = || role_of(id, &topic.name, read.contains(&*topic.name));
            let role = declared.get(&*topic.name).copied().or_else(by_name);
            used.extend(role.map(|role| (role, topic)));
        }

        used.cold_sort_by(|a, b| (a.0, &a.1.name).cmp(&(b.0, &b.1.name)));
        let consumed = || {
            used.iter()
                .filter(|(role, _)| *role != Role::Changelog)
                .map(|(_, topic)| &**topic)
        };
        let starts = list_offsets(admin, consumed(), OffsetSpec::Earliest).await;
        let ends = list_offsets(admin, consumed(), OffsetSpec::Latest).await;

        for (role, topic) in &used {
            let lag = |at: TopicPartition| {
                let position = committed
                    .get(&at)
                    .map_or(0, |committed| committed.offset)
                    .max(*starts.get(&at)?);
                Some((ends.get(&at)? - position).max(0))
            };

            let is_certain = read.contains(&*topic.name) || declared.contains_key(&*topic.name);
            let other = other_owner(id, &topic.name, &group_ids).filter(|_| !is_certain);
            application.topics.push(ApplicationTopic {
                topic: topic.name.to_string(),
                role: *role,
                partitions: topic.partitions.len(),
                lag: partitions_of(topic).map(lag).sum(),
                other_owner: other.map(str::to_owned),
            });
        }
        Ok(application)
    }

    /// Whether the cluster has a group or an internal topic of this application.
    pub fn exists(&self) -> bool {
        self.protocol.is_some() || self.topics.iter().any(|topic| topic.other_owner.is_none())
    }

    async fn add_classic_group(
        &mut self,
        admin: &Admin,
        read: &mut BTreeSet<String>,
    ) -> Result<(), client::Error> {
        let group = admin.describe_group(&self.id).await?;
        if group.state == GroupState::Dead {
            return Ok(());
        }

        (self.protocol, self.state) = (Some(group.group_type.word()), Some(group.state.word()));
        for member in group.members {
            read.extend(member.assignment.iter().map(|at| at.topic.to_string()));
            self.members.push(Member {
                member: member.member_id,
                client: member.client_id,
                host: member.host.trim_start_matches('/').to_owned(),
                active: member
                    .assignment
                    .iter()
                    .map(|at| format!("{}:{}", at.topic, at.partition))
                    .collect(),
                standby: None,
            });
        }
        Ok(())
    }

    /// Returns the topics of the group's topology.
    fn add_streams_group(&mut self, group: StreamsGroupDescription) -> BTreeMap<String, Role> {
        let names = |tasks: &BTreeMap<String, Vec<i32>>| -> Vec<String> {
            let tasks = tasks
                .iter()
                .flat_map(|(id, partitions)| partitions.iter().map(move |index| (id, index)));
            tasks
                .map(|(subtopology, partition)| format!("{subtopology}_{partition}"))
                .collect()
        };
        (self.protocol, self.state) = (Some(GroupType::Streams.word()), Some(group.state.word()));

        for member in group.members {
            self.members.push(Member {
                member: member.member_id,
                client: member.client_id,
                host: member.host.trim_start_matches('/').to_owned(),
                active: names(&member.assignment.active),
                standby: Some(
                    [
                        names(&member.assignment.standby),
                        names(&member.assignment.warmup),
                    ]
                    .concat(),
                ),
            });
        }

        let parts = group
            .topology
            .and_then(|topology| topology.subtopologies)
            .unwrap_or_default();
        let mut roles = BTreeMap::new();
        for part in &parts {
            roles.extend(
                part.state_changelog_topics
                    .iter()
                    .map(|topic| (topic.name.clone(), Role::Changelog)),
            );
            roles.extend(
                part.repartition_source_topics
                    .iter()
                    .map(|topic| (topic.name.clone(), Role::Repartition)),
            );
        }

        // The input of a table can also be its changelog, and must never be deleted.
        roles.extend(
            parts
                .into_iter()
                .flat_map(|part| part.source_topics)
                .map(|topic| (topic, Role::Input)),
        );
        roles
    }
}

/// Returns a group with a longer id for which the topic would be internal, too.
fn other_owner<'a>(application: &str, topic: &str, groups: &[&'a str]) -> Option<&'a str> {
    let owners = groups
        .iter()
        .copied()
        .filter(|group| role_of(group, topic, false).is_some());
    owners
        .filter(|group| group.len() > application.len())
        .max_by_key(|group| group.len())
}

fn partitions_of(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(topic.name.clone(), partition.index))
}

/// Partitions without a leader, or without a response, are left out.
async fn list_offsets(
    admin: &Admin,
    topics: impl Iterator<Item = &Topic>,
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, i64> {
    let led = topics.filter(|topic| {
        topic
            .partitions
            .iter()
            .all(|partition| partition.leader.is_some())
    });
    let specs = led
        .flat_map(partitions_of)
        .map(|at| (at, spec))
        .collect_map();
    let listed = admin
        .list_offsets(&specs, IsolationLevel::ReadUncommitted)
        .await;
    listed
        .into_iter()
        .filter_map(|(at, listed)| Some((at, listed.ok()?.offset?)))
        .collect_map()
}

/// What a reset changes.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ResetOptions {
    /// Input topics whose offsets move, each with its target. They are never deleted.
    pub inputs: Vec<(Vec<String>, Target)>,
    /// The internal topics to delete. If it is empty, these are all that no other application could
    /// own.
    pub internal_topics: Vec<String>,
    /// Whether members that are still in the group are removed. Their instances must have stopped.
    pub force: bool,
    /// Whether a streams group forgets its topology, so that the application can start with another
    /// one. For that the group is deleted, and its offsets are committed again.
    pub forget_topology: bool,
}

/// The changes of a reset. [`Reset::plan`] changes nothing, so that a person can confirm them.
#[derive(Clone, Debug)]
pub struct Reset {
    application: String,
    members: Vec<String>,
    is_streams_group: bool,
    /// The topics whose offsets outlive the deletion of the group. `None` if the group stays.
    kept_offsets: Option<BTreeSet<String>>,
    offsets: Vec<Plan>,
    deletions: Vec<String>,
}

impl Reset {
    /// Computes the new offsets and chooses the topics to delete.
    pub async fn plan(
        admin: &Admin,
        application: &Application,
        options: &ResetOptions,
    ) -> Result<Self, Error> {
        let id = application.id.clone();
        let members = application.members.len();
        if members > 0 && !options.force {
            return Err(Error::Running {
                application: id,
                members,
            });
        }

        let is_input = |topic: &String| {
            options
                .inputs
                .iter()
                .any(|(topics, _)| topics.contains(topic))
        };
        let internal = || {
            application
                .topics
                .iter()
                .filter(|it| it.role != Role::Input && !is_input(&it.topic))
        };
        let mut deletions = options.internal_topics.clone();

        if let Some(topic) = deletions
            .iter()
            .find(|name| !internal().any(|it| it.topic == **name))
        {
            return Err(Error::NotInternal {
                application: id,
                topic: topic.clone(),
            });
        }

        if deletions.is_empty() {
            deletions.extend(
                internal()
                    .filter(|it| it.other_owner.is_none())
                    .map(|it| it.topic.clone()),
            );
        }

        let mut offsets = Vec::new();
        for (topics, target) in options
            .inputs
            .iter()
            .filter(|(topics, _)| !topics.is_empty())
        {
            let whole = |topic: &String| PartitionSelection {
                topic: topic.clone(),
                partitions: Vec::new(),
            };
            let selections: Vec<PartitionSelection> = topics.iter().map(whole).collect();
            offsets.push(Plan::compute(admin, &id, &selections, target).await?);
        }

        let is_streams_group = application.protocol == Some(GroupType::Streams.word());
        let kept = application
            .topics
            .iter()
            .map(|it| it.topic.clone())
            .filter(|it| !deletions.contains(it));
        let kept_offsets =
            (is_streams_group && options.forget_topology).then(|| kept.collect_set());
        let members = application
            .members
            .iter()
            .map(|member| member.member.clone())
            .collect();
        Ok(Self {
            application: id,
            members,
            is_streams_group,
            kept_offsets,
            offsets,
            deletions,
        })
    }

    /// Returns the new offsets of the input partitions.
    pub fn offsets(&self) -> impl Iterator<Item = &NewOffset> {
        self.offsets.iter().flat_map(Plan::offsets)
    }

    /// Returns the topics that will be deleted.
    pub fn deletions(&self) -> &[String] {
        &self.deletions
    }

    /// Whether the topology of a streams group will be forgotten.
    pub fn forgets_topology(&self) -> bool {
        self.kept_offsets.is_some()
    }

    /// Commits the offsets and deletes the topics. After an error, the same reset can be run again.
    ///
    /// The offsets come first: the coordinator refuses them if an instance has started since the
    /// plan was made.
    pub async fn execute(&self, admin: &Admin) -> Result<(), Error> {
        if !self.members.is_empty() {
            self.remove_members(admin).await?;
        }
        if let Some(topics) = &self.kept_offsets {
            let mut offsets = committed_offsets(admin, &self.application).await?;
            offsets.retain(|at, _| topics.contains(&*at.topic));
            admin.delete_group(&self.application).await?;
            admin
                .alter_group_offsets(&self.application, &offsets)
                .await
                .all::<Vec<_>>()?;
        }

        for plan in &self.offsets {
            plan.execute(admin).await?;
        }
        for topic in &self.deletions {
            match admin.delete_topic(topic).await {
                Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                deleted => deleted?,
            }
        }
        Ok(())
    }

    async fn remove_members(&self, admin: &Admin) -> Result<(), client::Error> {
        let results: Vec<_> = if self.is_streams_group {
            let removed = admin
                .remove_streams_members(&self.application, &self.members)
                .await;
            removed.into_iter().map(|(_, result)| result).collect()
        } else {
            let removed = admin
                .remove_all_members(&self.application, "the application is reset")
                .await?;
            removed.into_iter().map(|(_, result)| result).collect()
        };

        // A session can end by itself meanwhile.
        let mut errors = results.into_iter().filter_map(Result::err);
        errors
            .find(|error| error.code() != Some(ErrorCode::UNKNOWN_MEMBER_ID))
            .map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_have_their_role_by_name() {
        for (topic, is_read, role) in [
            ("shop-counts-changelog", false, Some(Role::Changelog)),
            ("shop-prices-changelog", true, Some(Role::Input)),
            ("shop-by-city-repartition", true, Some(Role::Repartition)),
            (
                "shop-albums-subscription-response-topic",
                false,
                Some(Role::Repartition),
            ),
            (
                "shop-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic",
                true,
                Some(Role::Repartition),
            ),
            ("shop-orders", true, Some(Role::Input)),
            ("shop-orders-topic", false, None),
            ("shop-changelog", false, None),
            ("shopping-counts-changelog", false, None),
        ] {
            assert_eq!(role_of("shop", topic, is_read), role, "{topic}");
        }
    }

    #[test]
    fn a_longer_application_id_claims_its_topics() {
        let groups = ["shop", "shop-eu", "shop-counts", "sh"];
        assert_eq!(
            other_owner("shop", "shop-eu-counts-changelog", &groups),
            Some("shop-eu")
        );
        assert_eq!(other_owner("shop", "shop-counts-changelog", &groups), None);
        assert_eq!(
            other_owner("shop-eu", "shop-eu-counts-changelog", &groups),
            None
        );
    }
}
