//! Pure: who runs which task in a classic group, as Kafka Streams' assignor `stream` decides it.
//!
//! The members of the group are consumers to the broker. One of them leads: it learns what the
//! others run and what state they have, and gives each its tasks. Members in Java and in Rust can
//! share a group, and either can lead.
//!
//! Members go on with their tasks while the group begins a rebalance (KIP-429). So a task that
//! moves is free for one rebalance: its old member gives it up, and the new one asks for the
//! rebalance in which it gets it.

pub(crate) mod balance;
pub(crate) mod messages;
pub(crate) mod placement;

use crate::{model::ids::TaskId, processing::topology::Subtopology};
use balance::Candidate;
use base::CollectOrdered;
use bytes::Bytes;
use client::{
    TopicPartition,
    consumer::assignor::{Assignment, Subscription},
    group::JoinedMember,
};
use messages::{Hosts, LeaderInfo, MemberInfo};
use placement::{Rules, Share, common_worker_version, place};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The name of the assignor in the group.
pub(crate) const PROTOCOL: &str = "stream";

/// The next step when instances have different topologies.
pub(crate) const SAME_TOPOLOGY: &str = "stop all instances before you start one with another topology, or give it another \
     application id";

/// The input partitions of each task.
pub(crate) type Tasks = BTreeMap<TaskId, BTreeSet<TopicPartition>>;

/// Finds the tasks of a topology whose topics have these numbers of partitions.
pub(crate) fn tasks(parts: &[Subtopology], partitions: &BTreeMap<Arc<str>, i32>) -> Tasks {
    let mut tasks = Tasks::new();
    for part in parts {
        let subtopology = i32::try_from(part.id).unwrap_or(i32::MAX);
        for topic in part.inputs() {
            for partition in 0..partitions.get(topic).copied().unwrap_or(0) {
                let inputs = tasks
                    .entry(TaskId {
                        subtopology,
                        partition,
                    })
                    .or_default();
                inputs.insert(TopicPartition::new(Arc::clone(topic), partition));
            }
        }
    }
    tasks
}

/// What a member runs when it joins, and what its program has.
pub(crate) fn join(
    topics: BTreeSet<Arc<str>>,
    owned: BTreeSet<TopicPartition>,
    generation: i32,
    info: &MemberInfo,
) -> Bytes {
    let subscription = Subscription {
        topics,
        user_data: Some(info.encode()),
        owned,
        generation,
        rack: None,
    };
    subscription.encode().expect("names of topics are short")
}

/// A member that could be understood.
struct MemberSubscription<'a> {
    id: &'a str,
    topics: BTreeSet<Arc<str>>,
    owned: BTreeSet<TopicPartition>,
    info: MemberInfo,
}

/// What the leader decides by.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leader<'a> {
    pub(crate) tasks: &'a Tasks,
    /// The topics that each member should read. `None` if they change with a pattern.
    pub(crate) topics: Option<&'a BTreeSet<Arc<str>>>,
    pub(crate) rules: &'a Rules,
    /// When members with a provisional share ask for a rebalance at the latest, in milliseconds
    /// since 1970.
    pub(crate) probe_at: i64,
}

/// Decides as the leader who gets which tasks. Returns the assignment of each member, and warnings
/// about members.
///
/// Members whose message cannot be read get nothing to do.
pub(crate) fn lead(
    leader: Leader<'_>,
    members: &[JoinedMember],
) -> (Vec<(String, Bytes)>, Vec<String>) {
    let tasks = leader.tasks;
    let mut joined = Vec::new();
    let mut problems = Vec::new();
    let mut responses = Vec::new();
    for member in members {
        match read(member) {
            Ok(member) => joined.push(member),
            Err(problem) => {
                problems.push(format!(
                    "member `{}`: {problem}; it gets no tasks",
                    member.member_id
                ));
                responses.push((
                    member.member_id.clone(),
                    tell(BTreeSet::new(), &LeaderInfo::default()),
                ));
            }
        }
    }

    problems.extend(
        joined
            .iter()
            .filter_map(|member| other_topology(leader.topics?, member)),
    );
    if let Some(error) = joined
        .iter()
        .map(|member| member.info.error)
        .find(|error| *error != 0)
    {
        let stop = tell(
            BTreeSet::new(),
            &LeaderInfo {
                error,
                ..LeaderInfo::default()
            },
        );
        responses.extend(
            joined
                .iter()
                .map(|member| (member.id.to_owned(), stop.clone())),
        );
        return (responses, problems);
    }

    let candidates: Vec<Candidate> = joined
        .iter()
        .map(|member| candidate(tasks, member))
        .collect();
    let mut shares = place(
        &tasks.keys().copied().collect_set(),
        &candidates,
        leader.rules,
    );
    let mut next_rebalances = Vec::with_capacity(shares.len());

    for (member, share) in shares.iter_mut().enumerate() {
        let mut next_rebalance = if share.is_provisional {
            leader.probe_at
        } else {
            i64::MAX
        };
        for (_, owner) in candidates
            .iter()
            .enumerate()
            .filter(|(owner, _)| *owner != member)
        {
            for task in &owner.running {
                if !share.active.remove(task) {
                    continue;
                }
                next_rebalance = 0;
                // Its state goes on following meanwhile.
                if owner.process != candidates[member].process
                    && leader.rules.logged.contains(&task.subtopology)
                {
                    share.standbys.insert(*task);
                }
            }
        }
        next_rebalances.push(next_rebalance);
    }

    let hosts = hosts(tasks, &joined, &shares);
    for ((member, share), next_rebalance) in joined.iter().zip(shares).zip(next_rebalances) {
        let inputs: BTreeMap<&TopicPartition, TaskId> = share
            .active
            .iter()
            .flat_map(|task| tasks[task].iter().map(|at| (at, *task)))
            .collect_map();
        let info = LeaderInfo {
            tasks: inputs.values().copied().collect(),
            standbys: share
                .standbys
                .iter()
                .map(|task| (*task, tasks[task].clone()))
                .collect_map(),
            hosts: hosts.clone(),
            error: 0,
            next_rebalance,
            worker_version: common_worker_version(&candidates),
        };
        responses.push((
            member.id.to_owned(),
            tell(inputs.into_keys().cloned().collect_set(), &info),
        ));
    }
    (responses, problems)
}

fn read(member: &JoinedMember) -> Result<MemberSubscription<'_>, String> {
    let Subscription {
        topics,
        owned,
        user_data,
        ..
    } = Subscription::decode(&member.member_id, member.metadata.clone())
        .map_err(|error| error.to_string())?;
    let info = MemberInfo::decode(user_data.unwrap_or_default())
        .map_err(|error| format!("its data for Kafka Streams cannot be read: {error}"))?;
    Ok(MemberSubscription {
        id: &member.member_id,
        topics,
        owned,
        info,
    })
}

fn other_topology(topics: &BTreeSet<Arc<str>>, member: &MemberSubscription<'_>) -> Option<String> {
    let topic = topics.symmetric_difference(&member.topics).next()?;
    let id = member.id;
    let who = if topics.contains(topic) {
        "this instance"
    } else {
        "that member"
    };
    Some(format!(
        "member `{id}` has a different topology: only {who} reads `{topic}`; {SAME_TOPOLOGY}"
    ))
}

fn candidate(tasks: &Tasks, member: &MemberSubscription<'_>) -> Candidate {
    // A task may have got more inputs since the last rebalance.
    let running = tasks
        .iter()
        .filter(|(_, inputs)| !inputs.is_disjoint(&member.owned))
        .map(|(task, _)| *task);
    let MemberInfo {
        process,
        state,
        report,
        ..
    } = member.info.clone();
    Candidate {
        process,
        running: running.collect_set(),
        state,
        report,
    }
}

fn tell(partitions: BTreeSet<TopicPartition>, info: &LeaderInfo) -> Bytes {
    Assignment {
        partitions,
        user_data: Some(info.encode()),
    }
    .encode()
    .expect("names of topics are short")
}

fn hosts(tasks: &Tasks, members: &[MemberSubscription<'_>], shares: &[Share]) -> Hosts {
    let mut hosts = Hosts::default();
    for (member, share) in members.iter().zip(shares) {
        let Some(host) = &member.info.host else {
            continue;
        };
        for (hosts, share) in [
            (&mut hosts.active, &share.active),
            (&mut hosts.standby, &share.standbys),
        ] {
            hosts
                .entry(host.clone())
                .or_default()
                .extend(share.iter().flat_map(|task| tasks[task].iter().cloned()));
        }
    }
    hosts
}

/// What a member has been given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TaskAssignment {
    /// A task has no inputs here if the group does not name them.
    pub(crate) tasks: Tasks,
    /// Tasks whose state is wanted here, but not the work: standby and warm-up tasks.
    pub(crate) standbys: BTreeSet<TaskId>,
    /// Where the instances are. `None` if that is told apart from the tasks.
    pub(crate) hosts: Option<Hosts>,
    /// 0, or why there is no assignment.
    pub(crate) error: i32,
    /// When to ask for another rebalance. 0 is at once, and `i64::MAX` never.
    pub(crate) next_rebalance: i64,
    /// The version of workers that all members can run.
    pub(crate) worker_version: i32,
}

/// Reads what the leader has given to a member.
pub(crate) fn given(member: &str, assignment: Bytes) -> Result<TaskAssignment, String> {
    let assignment = Assignment::decode(member, assignment).map_err(|error| error.to_string())?;
    let info = LeaderInfo::decode(assignment.user_data.unwrap_or_default())
        .map_err(|error| format!("the leader's data for Kafka Streams cannot be read: {error}"))?;
    if info.tasks.len() != assignment.partitions.len() {
        return Err(format!(
            "the leader gave {} partitions for {} tasks",
            assignment.partitions.len(),
            info.tasks.len()
        ));
    }

    let mut tasks = Tasks::new();
    for (task, at) in info.tasks.iter().copied().zip(assignment.partitions) {
        tasks.entry(task).or_default().insert(at);
    }

    let LeaderInfo {
        standbys,
        hosts,
        error,
        next_rebalance,
        worker_version,
        ..
    } = info;
    Ok(TaskAssignment {
        tasks,
        standbys: standbys.into_keys().collect(),
        hosts: Some(hosts),
        error,
        next_rebalance,
        worker_version,
    })
}

/// What a leader's error means.
pub(crate) fn meaning(error: i32) -> String {
    match error {
        1 => "an input topic is missing, says the leader of the group".to_owned(),
        4 => "an instance has asked the whole application to stop".to_owned(),
        _ => format!("the leader of the group could not assign tasks (error {error}); see its log"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Host;
    use uuid::Uuid;

    /// A member with what it was given in the last rebalance.
    #[derive(Default)]
    struct Member {
        id: String,
        process: u128,
        given: TaskAssignment,
    }

    impl Member {
        fn new(number: u128) -> Self {
            Self {
                id: format!("m{number}"),
                process: number,
                given: TaskAssignment::default(),
            }
        }

        fn joins(&self) -> JoinedMember {
            let info = MemberInfo {
                process: Uuid::from_u128(self.process),
                host: Some(Host {
                    name: self.id.clone(),
                    port: 1,
                }),
                state: self
                    .given
                    .tasks
                    .keys()
                    .map(|task| (*task, messages::RUNNING))
                    .collect(),
                rebalance: 0,
                error: 0,
                report: Some(messages::Report::default()),
            };

            let owned = self.given.tasks.values().flatten().cloned().collect();
            let metadata = join(BTreeSet::from(["in".into()]), owned, 1, &info);
            JoinedMember {
                member_id: self.id.clone(),
                instance_id: None,
                metadata,
            }
        }
    }

    fn lead(tasks: &Tasks, members: &[JoinedMember]) -> (Vec<(String, Bytes)>, Vec<String>) {
        let ordered = vec![[1].into(), [2].into()];
        let rules = Rules {
            standbys: 1,
            logged: [0].into(),
            ordered,
            ..Rules::default()
        };
        super::lead(
            Leader {
                tasks,
                topics: Some(&["in".into()].into()),
                rules: &rules,
                probe_at: 1,
            },
            members,
        )
    }

    /// Plays a rebalance. Returns whether a member wants another one.
    fn play(tasks: &Tasks, members: &mut [Member]) -> bool {
        let joined: Vec<JoinedMember> = members.iter().map(Member::joins).collect();
        let (responses, problems) = lead(tasks, &joined);
        assert!(problems.is_empty(), "{problems:?}");
        for (id, assignment) in responses {
            let member = members.iter_mut().find(|member| member.id == id).unwrap();
            member.given = given(&id, assignment).unwrap();
        }

        let mut seen = BTreeSet::new();
        for at in members
            .iter()
            .flat_map(|member| member.given.tasks.values().flatten())
        {
            assert!(seen.insert(at.clone()), "{at} has two members");
        }

        members
            .iter()
            .any(|member| member.given.next_rebalance == 0)
    }

    fn twelve() -> Tasks {
        let task = |partition| {
            (
                TaskId {
                    subtopology: 0,
                    partition,
                },
                BTreeSet::from([TopicPartition::new("in", partition)]),
            )
        };
        (0..12).map(task).collect()
    }

    #[test]
    fn a_task_that_moves_is_free_for_one_rebalance() {
        let tasks = twelve();
        let mut members = vec![Member::new(1)];
        assert!(!play(&tasks, &mut members));
        assert_eq!(members[0].given.tasks.len(), 12);
        members.push(Member::new(2));
        assert!(
            play(&tasks, &mut members),
            "the new member asks for another round"
        );
        assert_eq!(
            members
                .iter()
                .map(|member| member.given.tasks.len())
                .collect::<Vec<_>>(),
            [6, 0]
        );
        assert!(!play(&tasks, &mut members));
        assert_eq!(
            members
                .iter()
                .map(|member| member.given.tasks.len())
                .collect::<Vec<_>>(),
            [6, 6]
        );

        let host = Host {
            name: "m2".to_owned(),
            port: 1,
        };
        assert_eq!(
            members[0].given.hosts.as_ref().unwrap().active[&host].len(),
            6
        );
        assert_eq!(
            members[0].given.hosts.as_ref().unwrap().standby[&host].len(),
            6
        );
        assert!(
            members[0]
                .given
                .standbys
                .iter()
                .eq(members[1].given.tasks.keys())
        );

        // The first one is gone.
        members.remove(0);
        assert!(!play(&tasks, &mut members));
        assert_eq!(members[0].given.tasks.len(), 12);
    }

    #[test]
    fn a_group_settles_after_its_backlogs_are_read() {
        for (size, shape) in (2..7).flat_map(|size| (0..64).map(move |shape| (size, shape))) {
            let mut tasks = Tasks::new();
            for (subtopology, last) in (0..).zip([shape % 4, shape / 4 % 4, shape / 16]) {
                for partition in 0..=last {
                    let input = TopicPartition::new("in", 4 * subtopology + partition);
                    tasks.insert(
                        TaskId {
                            subtopology,
                            partition,
                        },
                        [input].into(),
                    );
                }
            }

            let mut members: Vec<Member> = (0..size).map(Member::new).collect();
            let settles = (0..6).any(|_| {
                play(&tasks, &mut members);
                members
                    .iter()
                    .all(|member| member.given.next_rebalance == i64::MAX)
            });
            assert!(settles, "{size} members, {:?}", tasks.keys());
            assert_eq!(
                members
                    .iter()
                    .map(|member| member.given.tasks.len())
                    .sum::<usize>(),
                tasks.len()
            );
        }
    }

    #[test]
    fn a_member_that_cannot_be_understood_gets_nothing() {
        let mut others = vec![Member::new(1).joins()];
        others.push(JoinedMember {
            member_id: "x".into(),
            instance_id: None,
            metadata: Bytes::new(),
        });
        let (responses, problems) = lead(&twelve(), &others);
        assert_eq!((responses.len(), problems.len()), (2, 1));
        for (id, assignment) in responses {
            let expected = if id == "x" { 0 } else { 12 };
            assert_eq!(given(&id, assignment).unwrap().tasks.len(), expected);
        }
    }

    #[test]
    fn hosts_are_read_from_text() {
        let host = |text: &str| text.parse::<Host>().ok().map(|host| host.to_string());
        for text in ["a:1", "[::1]:65535"] {
            assert_eq!(host(text).as_deref(), Some(text));
        }
        for text in ["", "a", ":1", "a:", "a:65536", "a:-1"] {
            assert_eq!(host(text), None, "{text}");
        }
    }
}
