//! One view of every kind of group: classic, consumer, share and streams.
//!
//! Each kind has requests of its own for its members and its offsets. This module finds the kind,
//! and sends the right ones.
use base::{ColdSort, CollectOrdered};
use client::{
    Admin, Error, ErrorCode, Topic, TopicPartition,
    admin::{
        CommittedOffset, DescribeGroupsOptions, GroupDescription, GroupListing, GroupMember,
        GroupState, GroupType, IsolationLevel, OffsetSpec, OffsetsOf, ShareGroupOffsets,
        StreamsGroupDescription, StreamsMember, Subtopology,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A group of any kind.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Group {
    /// What all kinds have. The partitions of a member of a streams group are those that its active
    /// tasks read.
    pub description: GroupDescription,
    /// The topology and the tasks of a streams group.
    pub streams: Option<StreamsGroupDescription>,
}

/// Whether SQL servers tell each other their release levels in this group. It reads nothing, and
/// no work waits for it.
pub fn is_of_sql_servers(group: &GroupListing) -> bool {
    group.protocol_type == "mainstem-sql"
}

/// Describes a group of any kind. The error for a group that does not exist is GROUP_ID_NOT_FOUND.
pub async fn describe(admin: &Admin, group_id: &str) -> Result<Group, Error> {
    let ids = [group_id.to_owned()];
    let options = DescribeGroupsOptions::default();

    // Brokers before Kafka 4.0 describe a missing group as `Dead`.
    let exists = |group: &GroupDescription| group.state != GroupState::Dead;
    if let Some(description) = found(admin.describe_group(group_id).await)?.filter(exists) {
        return Ok(Group {
            description,
            streams: None,
        });
    }

    if let Some(description) =
        found(admin.describe_share_groups(&ids, options).await.only())?.filter(exists)
    {
        return Ok(Group {
            description,
            streams: None,
        });
    }

    match found(admin.describe_streams_groups(&ids, options).await.only())? {
        Some(streams) if streams.state != GroupState::Dead => Ok(Group {
            description: common_parts(&streams),
            streams: Some(streams),
        }),
        _ => {
            let subject = format!("group `{group_id}`");
            Err(Error::Refused {
                subject,
                code: ErrorCode::GROUP_ID_NOT_FOUND,
                message: None,
            })
        }
    }
}

/// Returns `None` if the group is not of the requested kind, or the cluster has no such kind.
fn found<T>(described: Result<T, Error>) -> Result<Option<T>, Error> {
    match described {
        Ok(group) => Ok(Some(group)),
        Err(Error::UnsupportedApi { .. } | Error::UnsupportedVersion { .. }) => Ok(None),
        Err(error) => match error.code() {
            Some(ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION) => Ok(None),
            _ => Err(error),
        },
    }
}

fn common_parts(group: &StreamsGroupDescription) -> GroupDescription {
    let subtopologies = group
        .topology
        .as_ref()
        .and_then(|topology| topology.subtopologies.as_deref());
    let partitions = |tasks| partitions_of_tasks(tasks, subtopologies.unwrap_or_default());
    let members = group
        .members
        .iter()
        .map(|member: &StreamsMember| GroupMember {
            member_id: member.member_id.clone(),
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            host: member.host.clone(),
            member_epoch: Some(member.member_epoch),
            subscribed_topics: Vec::new(),
            subscribed_pattern: None,
            assignment: partitions(&member.assignment.active),
            target_assignment: Some(partitions(&member.target_assignment.active)),
            upgraded: Some(!member.classic),
        });
    GroupDescription {
        group_id: group.group_id.clone(),
        group_type: GroupType::Streams,
        state: group.state,
        protocol_type: "streams".to_owned(),
        assignor: group.assignor.clone().unwrap_or_default(),
        coordinator: group.coordinator,
        group_epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        members: members.collect(),
        authorized_operations: None,
    }
}

fn partitions_of_tasks(
    tasks: &BTreeMap<String, Vec<i32>>,
    subtopologies: &[Subtopology],
) -> Vec<TopicPartition> {
    let mut partitions = Vec::new();
    for subtopology in subtopologies {
        let repartitioned = subtopology
            .repartition_source_topics
            .iter()
            .map(|topic| &topic.name);
        for topic in subtopology.source_topics.iter().chain(repartitioned) {
            let indexes = tasks.get(&subtopology.id).into_iter().flatten();
            partitions.extend(indexes.map(|index| TopicPartition::new(topic.as_str(), *index)));
        }
    }
    partitions.cold_sort();
    partitions
}

/// How far a group has come in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Position {
    /// The committed offset. For a share group, it is the start offset: the first record that is
    /// not finished. Without a commit, it is the log start offset.
    pub offset: i64,
    /// False in a partition of the group's topics in which it has committed nothing.
    pub is_committed: bool,
    /// The text that was committed with the offset. A share group has none.
    pub metadata: String,
    /// The number of records that a share group has not finished, if its broker counts them.
    unfinished: Option<i64>,
}

impl Position {
    /// Returns the offset, if the group has committed it.
    pub fn committed(&self) -> Option<i64> {
        self.is_committed.then_some(self.offset)
    }

    /// Returns the number of records that the group still has to process, if that is known. It is
    /// negative if the offset is beyond the end of the log.
    pub fn lag(&self, log_end_offset: Option<i64>) -> Option<i64> {
        self.unfinished
            .or_else(|| Some(log_end_offset? - self.offset))
    }
}

/// Adds two lags. A negative one does not hide records that wait elsewhere, and shows if there are
/// none.
pub fn add_lags(left: i64, right: i64) -> i64 {
    if left > 0 || right > 0 {
        left.max(0).saturating_add(right.max(0))
    } else {
        left.saturating_add(right)
    }
}

/// Returns the positions of a group of this type. `None` stands for a broker that is too old to
/// know types.
pub async fn positions(
    admin: &Admin,
    group_id: &str,
    group_type: Option<GroupType>,
) -> Result<BTreeMap<TopicPartition, Position>, Error> {
    if group_type != Some(GroupType::Share) {
        return admin.group_offsets(group_id).await.map(committed_positions);
    }
    let all = OffsetsOf {
        group: group_id.to_owned(),
        partitions: None,
    };
    admin
        .list_share_group_offsets(&[all])
        .await
        .only()
        .and_then(share_positions)
}

fn share_positions(listed: ShareGroupOffsets) -> Result<Positions, Error> {
    if let Some((_, error)) = listed.failed.into_iter().next() {
        return Err(error);
    }
    let positions = listed.offsets.into_iter().map(|(at, share)| {
        (
            at,
            Position {
                offset: share.start_offset,
                is_committed: true,
                metadata: String::new(),
                unfinished: share.lag,
            },
        )
    });
    Ok(positions.collect_map())
}

type Positions = BTreeMap<TopicPartition, Position>;

fn committed_positions(committed: BTreeMap<TopicPartition, CommittedOffset>) -> Positions {
    let positions = committed.into_iter().map(|(at, committed)| {
        (
            at,
            Position {
                offset: committed.offset,
                is_committed: true,
                metadata: committed.metadata,
                unfinished: None,
            },
        )
    });
    positions.collect_map()
}

/// Returns the topics that a group's lag covers: those with a commit, and those that its members
/// read. A group that has never committed may keep its offsets elsewhere, so it has none.
fn topics_read(positions: &Positions, members: &[GroupMember]) -> BTreeSet<String> {
    let mut names: BTreeSet<String> = positions
        .keys()
        .map(|at| at.topic.to_string())
        .collect_set();
    if names.is_empty() {
        return names;
    }

    for member in members {
        names.extend(member.subscribed_topics.iter().cloned());
        names.extend(member.assignment.iter().map(|at| at.topic.to_string()));
    }
    names
}

/// Completes the positions of groups with the other partitions of their topics. No commit says
/// that a record of those was processed, so all of them count as lag.
///
/// Share groups do not belong here: their coordinator gives each partition a start offset.
async fn add_uncommitted(
    admin: &Admin,
    topics: &[Arc<Topic>],
    groups: Vec<(&mut Positions, &[GroupMember])>,
) {
    let by_name: BTreeMap<&str, &Topic> = topics
        .iter()
        .map(|topic| (&*topic.name, &**topic))
        .collect_map();

    let mut missing = Vec::new();
    let mut requested = BTreeMap::new();
    for (positions, members) in groups {
        let names = topics_read(positions, members);
        let mut partitions = Vec::new();
        for topic in names.iter().filter_map(|name| by_name.get(name.as_str())) {
            for partition in &topic.partitions {
                let at = TopicPartition::new(Arc::clone(&topic.name), partition.index);
                if positions.contains_key(&at) {
                    continue;
                }
                if partition.leader.is_some() {
                    requested.insert(at.clone(), OffsetSpec::Earliest);
                }
                partitions.push(at);
            }
        }
        missing.push((positions, partitions));
    }

    let listed = Box::pin(admin.list_offsets(&requested, IsolationLevel::ReadUncommitted)).await;
    let starts: BTreeMap<TopicPartition, i64> = listed
        .into_iter()
        .filter_map(|(at, start)| Some((at, start.ok()?.offset?)))
        .collect_map();
    for (positions, partitions) in missing {
        for at in partitions {
            // A partition that does not respond has no known end either, and so no known lag.
            let position = Position {
                offset: starts.get(&at).copied().unwrap_or(0),
                is_committed: false,
                metadata: String::new(),
                unfinished: None,
            };
            positions.insert(at, position);
        }
    }
}

/// Returns the positions of a group in all partitions of its topics, from which its lag follows.
pub async fn whole_positions(
    admin: &Admin,
    topics: &[Arc<Topic>],
    group: &GroupDescription,
) -> Result<Positions, Error> {
    let mut found = positions(admin, &group.group_id, Some(group.group_type)).await?;
    if group.group_type != GroupType::Share {
        add_uncommitted(admin, topics, vec![(&mut found, group.members.as_slice())]).await;
    }
    Ok(found)
}

/// How far one of many groups has come.
#[derive(Debug)]
#[non_exhaustive]
pub struct Progress {
    /// The group.
    pub listing: GroupListing,
    /// `None` if the group could not be described.
    pub members: Option<Vec<GroupMember>>,
    /// Its positions in all partitions of its topics.
    pub positions: Result<Positions, Error>,
}

/// Returns the progress of many groups. Requests are batched by coordinator and kind of group.
pub async fn progress_of_all(
    admin: &Admin,
    topics: &[Arc<Topic>],
    groups: Vec<GroupListing>,
) -> Vec<Progress> {
    let mut members = Box::pin(members_of_all(admin, &groups)).await;
    let mut fetched = Box::pin(positions_of_all(admin, &groups)).await;

    let mut all = Vec::new();
    for listing in groups {
        let found = match fetched.remove(&listing.group_id) {
            Some(found) => found,
            None => positions(admin, &listing.group_id, listing.group_type).await,
        };
        all.push(Progress {
            members: members.remove(&listing.group_id),
            positions: found,
            listing,
        });
    }

    let mut incomplete = Vec::new();
    for group in &mut all {
        if let Ok(positions) = &mut group.positions
            && group.listing.group_type != Some(GroupType::Share)
        {
            incomplete.push((positions, group.members.as_deref().unwrap_or_default()));
        }
    }
    add_uncommitted(admin, topics, incomplete).await;
    all
}

/// Returns the members by group. A group that cannot be described is left out.
async fn members_of_all(
    admin: &Admin,
    groups: &[GroupListing],
) -> BTreeMap<String, Vec<GroupMember>> {
    let mut members = BTreeMap::new();
    let mut consumer = Vec::new();
    let mut share = Vec::new();
    let mut streams = Vec::new();
    for group in groups {
        let id = group.group_id.clone();
        match (group.state, group.group_type) {
            (Some(GroupState::Empty), _) => {
                members.insert(id, Vec::new());
            }
            (_, Some(GroupType::Share)) => share.push(id),
            (_, Some(GroupType::Streams)) => streams.push(id),
            _ => consumer.push(id),
        }
    }

    let options = DescribeGroupsOptions::default();
    for (id, described) in admin.describe_consumer_groups(&consumer, options).await {
        members.extend(described.map(|group| (id, group.members)));
    }
    for (id, described) in admin.describe_share_groups(&share, options).await {
        members.extend(described.map(|group| (id, group.members)));
    }
    for (id, described) in admin.describe_streams_groups(&streams, options).await {
        members.extend(described.map(|group| (id, common_parts(&group).members)));
    }
    members
}

/// Returns what [`positions`] would, by group.
async fn positions_of_all(
    admin: &Admin,
    groups: &[GroupListing],
) -> BTreeMap<String, Result<Positions, Error>> {
    let mut sharing = Vec::new();
    let mut committing = Vec::new();
    for group in groups {
        let requested = if group.group_type == Some(GroupType::Share) {
            &mut sharing
        } else {
            &mut committing
        };
        requested.push(OffsetsOf::from(group.group_id.as_str()));
    }

    let (shared, committed) = tokio::join!(
        Box::pin(admin.list_share_group_offsets(&sharing)),
        Box::pin(admin.list_group_offsets(&committing, false))
    );
    let mut fetched: BTreeMap<_, _> = shared
        .into_iter()
        .map(|(id, offsets)| (id, offsets.and_then(share_positions)))
        .collect_map();

    for (id, offsets) in committed {
        let found = offsets.and_then(|mut offsets| match offsets.failed.pop() {
            Some((_, error)) => Err(error),
            None => Ok(committed_positions(offsets.committed)),
        });
        fetched.insert(id, found);
    }
    fetched
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::admin::TopicInfo;

    #[test]
    fn a_task_reads_one_partition_of_each_input() {
        let repartitioned = TopicInfo {
            name: "r".to_owned(),
            partitions: 0,
            replication_factor: 0,
            configs: BTreeMap::new(),
        };
        let subtopology = |id: &str| Subtopology {
            id: id.to_owned(),
            source_topics: vec![format!("in-{id}")],
            repartition_sink_topics: vec!["written".to_owned()],
            state_changelog_topics: Vec::new(),
            repartition_source_topics: vec![repartitioned.clone()],
        };

        let found = partitions_of_tasks(
            &[("1".to_owned(), vec![2])].into(),
            &[subtopology("0"), subtopology("1")],
        );
        assert_eq!(
            found,
            [TopicPartition::new("in-1", 2), TopicPartition::new("r", 2)]
        );
    }

    #[test]
    fn a_share_group_lags_by_what_it_has_not_finished() {
        let position = |unfinished| Position {
            offset: 4,
            is_committed: true,
            metadata: String::new(),
            unfinished,
        };
        assert_eq!(
            [None, Some(3), Some(9)].map(|end| position(None).lag(end)),
            [None, Some(-1), Some(5)]
        );
        assert_eq!(position(Some(2)).lag(Some(9)), Some(2));
    }

    #[tokio::test]
    async fn share_groups_of_one_coordinator_share_a_request() {
        let broker = testkit::TestBroker::start();
        let groups = Vec::from_iter((0..20).map(|number| GroupListing {
            group_id: format!("g{number}"),
            protocol_type: "share".to_owned(),
            state: None,
            group_type: Some(GroupType::Share),
        }));
        let proxy = testkit::Proxy::start(broker.address());
        let cluster = client::Cluster::connect(proxy.address().to_string().as_str())
            .await
            .unwrap();
        let admin = Admin::new(&cluster);

        // The first call repeats requests until the coordinator has loaded.
        positions_of_all(&admin, &groups).await;
        let (sender, requests) = std::sync::mpsc::channel();
        proxy.set_rule(move |exchange| {
            let _ = sender.send(exchange.key);
            testkit::Fate::Pass
        });
        assert_eq!(positions_of_all(&admin, &groups).await.len(), 20);
        assert_eq!(
            requests
                .try_iter()
                .filter(|key| *key == protocol::ApiKey::DescribeShareGroupOffsets)
                .count(),
            1
        );
    }
}
