//! Makes a program a member of any kind of group, for programs that share work which is not the
//! partitions of topics.
//!
//! The brokers let members of a group agree on a leader, and let the leader give something to each
//! member. Consumers share partitions so, the workers of Kafka Connect share connectors, and schema
//! registries elect the one that writes. A [`Protocol`] says what members tell each other, and what
//! the leader decides. [`Member`] does the rest.
//!
//! In a group of Kafka Streams, the broker assigns the work. [`StreamsMember`] is a member of one.
//!
//! For consumers, use [`crate::Consumer`]. Its memberships stand on the same state machine,
//! `classic`.
//!
//! This program elects a leader among all programs of the group `cleaners`:
//!
//! ```no_run
//! use mainstem_client::{Bytes, Cluster, group::{Config, Event, JoinedMember, Member, Protocol, Round}};
//!
//! struct Election;
//!
//! impl Protocol for Election {
//!     fn kind(&self) -> &str {
//!         "election"
//!     }
//!
//!     fn metadata(&mut self) -> Vec<(String, Bytes)> {
//!         vec![("v1".to_owned(), Bytes::new())]
//!     }
//!
//!     fn assign(&mut self, _: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)> {
//!         members.iter().map(|member| (member.member_id.clone(), Bytes::new())).collect()
//!     }
//! }
//!
//! # async fn run(cluster: Cluster) {
//! let mut member = Member::join(&cluster, Config::new("cleaners"), Election);
//! loop {
//!     match member.next().await {
//!         Event::Joined { member_id, leader, .. } if member_id == leader => println!("this program leads"),
//!         Event::Joined { leader, .. } => println!("{leader} leads"),
//!         Event::Rejoining => println!("the group elects again"),
//!         Event::Lost => println!("the group did not hear from this program"),
//!         Event::Failed(error) => break eprintln!("{error}"),
//!     }
//! }
//! # }
//! ```
pub(crate) mod classic;
pub(crate) mod coordinator;
pub(crate) mod heartbeat;
mod retry;
mod session;
mod streams;
mod task;
#[cfg(test)]
mod tests;

use crate::{Cluster, Error, FOREVER, GroupMetadata, member_thread};
use bytes::Bytes;
pub use classic::JoinedMember;
use coordinator::{Coordinator, GroupSettings};
pub use retry::Leave;
pub(crate) use retry::{Failure, Identity, InFlightRequest, NextStep, RetryBackoff, failure};
use session::Lease;
pub use session::Session;
use std::time::Duration;
pub use streams::{
    EndpointPartitions, StreamsConfig, StreamsEvent, StreamsMember, StreamsStatus,
    StreamsStatusKind, Subtopology, TaskProgress, Topology,
};
use task::{Command, Notification, Task};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
};

/// What the members of a kind of group tell each other. Its methods are called by [`Member::next`]
/// and must not wait.
pub trait Protocol {
    /// The kind of group, such as `connect`. All members must have the same.
    fn kind(&self) -> &str;

    /// The names of the protocols that this member speaks, best first, each with what it tells the
    /// leader. The group uses one that all members speak. It is asked for each time the member
    /// joins.
    fn metadata(&mut self) -> Vec<(String, Bytes)>;

    /// Decides as the leader what each member gets, by member id. Members that are left out get
    /// nothing.
    fn assign(&mut self, round: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)>;
}

/// A round in which this member leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    /// The generation of the group. It grows with each rebalance.
    pub generation: i32,
    /// The id of this member.
    pub member_id: String,
    /// The name of the protocol that the group has chosen.
    pub protocol: String,
}

/// The settings of a member. The defaults are those of Kafka Connect's workers.
#[derive(Clone, Debug)]
pub struct Config {
    /// The name of the group (`group.id`).
    pub group_id: String,
    /// Name of a static member. After a restart, it gets the same without a rebalance
    /// (`group.instance.id`).
    pub instance_id: Option<String>,
    /// The group removes this member if it sends no heartbeat for this long (`session.timeout.ms`).
    pub session_timeout: Duration,
    /// Time between two heartbeats (`heartbeat.interval.ms`).
    pub heartbeat_interval: Duration,
    /// How long the group waits for this member in a rebalance (`rebalance.timeout.ms`).
    pub rebalance_timeout: Duration,
}

impl Config {
    /// Returns the default settings for a group.
    pub fn new(group_id: impl Into<String>) -> Self {
        Self {
            group_id: group_id.into(),
            instance_id: None,
            session_timeout: Duration::from_secs(10),
            heartbeat_interval: Duration::from_secs(3),
            rebalance_timeout: Duration::from_secs(60),
        }
    }
}

/// What happens to a member.
#[derive(Clone, Debug)]
pub enum Event {
    /// A round has ended, and this is what the leader gave to this member.
    Joined {
        /// The generation of the group. It grows with each rebalance.
        generation: i32,
        /// The id of the member in its group.
        member_id: String,
        /// The member id of the leader.
        leader: String,
        /// The name of the protocol that the group has chosen.
        protocol: String,
        /// Empty if the leader has left this member out.
        assignment: Bytes,
    },
    /// The group begins another round. Before you call [`Member::next`] again, give up what other
    /// members may get in it. The group waits for that for up to [`Config::rebalance_timeout`].
    Rejoining,
    /// The group has removed this member, and others may already have what it had. It joins again
    /// with the next call.
    Lost,
    /// The member cannot work with the group, and has what it had no longer. The next call tries
    /// again.
    Failed(Error),
}

/// A member of a group. It leaves the group when it is dropped.
///
/// Heartbeats come from a separate thread, so the group keeps this member while the program does
/// other work. But members join and leaders decide only in [`Member::next`], and the whole group
/// waits for that.
#[derive(Debug)]
pub struct Member<P> {
    protocol: P,
    commands: mpsc::UnboundedSender<Command>,
    news: mpsc::UnboundedReceiver<Notification>,
    task: JoinHandle<()>,
    metadata: GroupMetadata,
    session: Session,
    standing: MemberState,
    /// Who waits until the program has carried out [`Event::Rejoining`].
    preparation: Option<oneshot::Sender<Vec<(String, Bytes)>>>,
}

/// What the program knows about its membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberState {
    Outside,
    Joined,
    /// It was told that the group begins another round.
    Rejoining,
    Failed,
}

impl<P: Protocol> Member<P> {
    /// Joins a group. Call [`Member::next`] to learn what happens.
    pub fn join(cluster: &Cluster, config: Config, protocol: P) -> Self {
        let terms = GroupSettings {
            group: config.group_id.as_str().into(),
            protocol_type: protocol.kind().into(),
            instance_id: config.instance_id.clone(),
            session_timeout: config.session_timeout.min(FOREVER),
            rebalance_timeout: config.rebalance_timeout.min(FOREVER),
            leaves_because: "the member was closed",
        };

        let settings = classic::Settings {
            heartbeat_interval: config.heartbeat_interval.min(FOREVER),
            instance_id: config.instance_id.clone(),
            backoff: cluster.config().backoff,
        };
        let (commands, command_receiver) = mpsc::unbounded_channel();
        let (notifier, news) = mpsc::unbounded_channel();
        let coordinator = Coordinator::new(&cluster.for_members(), terms);
        let (lease, session) = Lease::new();
        let task = member_thread::spawn(
            Task::new(coordinator, settings, lease, command_receiver, notifier).run(),
        );
        let metadata = GroupMetadata {
            instance_id: config.instance_id,
            ..GroupMetadata::of_group(config.group_id)
        };
        let standing = MemberState::Outside;
        Self {
            protocol,
            commands,
            news,
            task,
            metadata,
            session,
            standing,
            preparation: None,
        }
    }

    /// Waits until something happens to this member. If this call is dropped, nothing is lost, so
    /// it can be a branch of a `select!`.
    pub async fn next(&mut self) -> Event {
        if let Some(preparation) = self.preparation.take() {
            self.prepare(preparation);
        }
        if self.standing == MemberState::Failed {
            self.standing = MemberState::Outside;
            let _ = self.commands.send(Command::Enter);
        }

        loop {
            let Some(news) = self.news.recv().await else {
                // The task ends only with its runtime.
                return std::future::pending().await;
            };

            match news {
                Notification::Prepare(preparation) if self.standing == MemberState::Joined => {
                    self.preparation = Some(preparation);
                    self.standing = MemberState::Rejoining;
                    return Event::Rejoining;
                }
                Notification::Prepare(preparation) => self.prepare(preparation),
                // The round may have ended without this member.
                Notification::Assign { response, .. } if response.is_closed() => {}
                Notification::Assign {
                    round,
                    members,
                    response,
                } => {
                    let _ = response.send(self.protocol.assign(&round, &members));
                }
                Notification::Joined { round, assignment } => {
                    self.standing = MemberState::Joined;
                    self.metadata.generation = round.generation;
                    self.metadata.member_id.clone_from(&round.member_id);
                    return Event::Joined {
                        generation: round.generation,
                        member_id: round.member_id,
                        leader: round.leader,
                        protocol: round.protocol,
                        assignment,
                    };
                }
                // The program had nothing.
                Notification::FellOut if self.standing == MemberState::Outside => {}
                Notification::FellOut => {
                    self.standing = MemberState::Outside;
                    return Event::Lost;
                }
                Notification::Failed(error) => {
                    self.standing = MemberState::Failed;
                    return Event::Failed(error);
                }
            }
        }
    }

    /// Lets the member join, unless it has fallen out of the group meanwhile.
    fn prepare(&mut self, preparation: oneshot::Sender<Vec<(String, Bytes)>>) {
        if !preparation.is_closed() {
            let _ = preparation.send(self.protocol.metadata());
        }
    }

    /// Asks the group for another round, for example because [`Protocol::metadata`] has changed.
    /// The brokers log the reason.
    pub fn rejoin(&self, reason: &str) {
        let _ = self.commands.send(Command::Rejoin(reason.to_owned()));
    }

    /// Returns the protocol.
    pub fn protocol(&self) -> &P {
        &self.protocol
    }

    /// Returns the protocol, for changes of what it says in the next round.
    pub fn protocol_mut(&mut self) -> &mut P {
        &mut self.protocol
    }

    /// Returns the identity of this member in the last round that it knows, for a transaction that
    /// commits offsets of the group. If the group has removed the member since, the transaction
    /// fails.
    pub fn metadata(&self) -> &GroupMetadata {
        &self.metadata
    }

    /// Returns the session, which tells at any time whether other members may have taken over.
    pub fn session(&self) -> Session {
        self.session.clone()
    }

    /// Leaves the group, and waits until the coordinator knows. If this call is dropped, the member
    /// still leaves. A static member keeps its place until its session ends.
    pub async fn leave(self) {
        let Self {
            commands,
            news,
            task,
            ..
        } = self;
        drop((commands, news));
        // It fails only if its runtime has ended.
        let _ = task.await;
    }
}
