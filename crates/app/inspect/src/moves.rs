//! Moves replicas and leaders: balances a cluster, empties brokers, changes replication factors,
//! and prepares a node for a restart.
//!
//! A [`Proposal`] shows what an [`Operation`] would do, and carries it out. All state is in the
//! cluster: running reassignments, throttles, and settings that mark brokers. So an operation can
//! be dropped at any time, and the same one continues it.
//!
//! Only Kafka's requests are used. The crate `balance` makes the decisions.
use balance::{Cluster, Goal, Limits, Obstacle, Pause, Plan, Progress, Risk};
use base::{CollectOrdered, NodeId};
use client::Admin;
use observer::Observer;
use std::{collections::BTreeSet, num::NonZeroU64, sync::Arc, time::Duration};
use terminal::counted;

mod decommission;
mod maintenance;
pub mod manual_throttles;
mod observer;
mod runner;
mod throttles;

pub use runner::cancel;

/// What an operator wants.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operation {
    /// Spreads replicas and leaders over all brokers.
    Balance,
    /// Spreads leaders, and copies nothing.
    BalanceLeaders,
    /// Empties these brokers, and unregisters them.
    Decommission(BTreeSet<NodeId>),
    /// Gives these topics so many replicas.
    Replicate(BTreeSet<Arc<str>>, usize),
    /// Takes the leaders from a node, and waits until it can be stopped.
    EnterMaintenance(NodeId),
    /// Waits until a node has caught up, and gives it back what it led.
    LeaveMaintenance(NodeId),
}

/// How an operation is carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The bytes that each broker sends and receives each second for moves. `None` means no limit.
    pub throttle: Option<NonZeroU64>,
    /// The size of batches, and the disk space that stays free.
    pub limits: Limits,
    /// Whether a partition may end in fewer racks than it had.
    pub allow_fewer_racks: bool,
    /// How long to wait while nothing comes closer to its end.
    pub timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        let timeout = Duration::from_secs(600);
        Self {
            throttle: None,
            limits: Limits::default(),
            allow_fewer_racks: false,
            timeout,
        }
    }
}

/// What happens during an operation.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// The moves are this far.
    Progress(Progress),
    /// The operation has begun to wait for this reason.
    Waiting(String),
    /// The broker has refused the setting that marks it, so other commands and the controller do
    /// not know of this operation.
    Unmarked(NodeId, client::Error),
}

/// Receives the events of an operation.
pub type Listener<'a> = &'a mut dyn FnMut(Event);

/// Why an operation is refused, or has not ended.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A request has failed.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The cluster knows no such node.
    #[error("the cluster has no broker {0}")]
    UnknownBroker(NodeId),
    /// The node has no broker role.
    #[error("node {0} is a controller and no broker, so it has no partitions")]
    OnlyController(NodeId),
    /// The operation needs a broker that is away.
    #[error("broker {0} is not running, or cannot be reached from here")]
    BrokerAway(NodeId),
    /// No broker would be left.
    #[error("no other broker is available")]
    LastBroker,
    /// Some partitions cannot be moved. It has the first of them, and the number of the others.
    #[error("{first}{}", others(*.more, "partition"))]
    Obstacles {
        /// The first obstacle.
        first: Obstacle,
        /// The number of further obstacles.
        more: usize,
    },
    /// A broker has refused the throttle.
    #[error("cannot set the throttle")]
    Throttle(#[source] client::Error),
    /// Nothing has moved for [`Options::timeout`].
    #[error("nothing has moved for {after:?}{}", .pause.as_ref().map_or(String::new(), |pause| format!(": {pause}")))]
    Stalled {
        /// The timeout.
        after: Duration,
        /// The reason, if one is known.
        pause: Option<Pause>,
    },
    /// The node cannot be stopped without harm.
    #[error("it is not safe to stop node {node}: {first}{}", others(*.more, "risk"))]
    Unsafe {
        /// The node.
        node: NodeId,
        /// The first risk. A permanent one, if there is any.
        first: Risk,
        /// The number of further risks.
        more: usize,
    },
    /// The node has not caught up within [`Options::timeout`].
    #[error("node {node} is not back after {after:?}: {reason}")]
    NotBack {
        /// The node.
        node: NodeId,
        /// The timeout.
        after: Duration,
        /// What it lacks.
        reason: String,
    },
}

fn others(count: usize, noun: &str) -> String {
    if count == 0 {
        String::new()
    } else {
        format!(" (and {})", counted(count as u64, &format!("more {noun}")))
    }
}

/// An operation with its plan. Nothing has changed yet.
#[derive(Debug)]
pub struct Proposal {
    observer: Observer,
    operation: Operation,
    options: Options,
    goal: Goal,
    cluster: Cluster,
    plan: Plan,
    controllers: BTreeSet<NodeId>,
}

impl Proposal {
    /// Describes the cluster and makes the plan. Fails if the operation cannot be completed.
    ///
    /// Partitions without a leader do not fail it yet, so that the others can get their replicas
    /// first.
    pub async fn new(admin: &Admin, operation: Operation, options: Options) -> Result<Self, Error> {
        let mut observer = Observer::new(admin);
        let mut goal = match &operation {
            Operation::Balance => Goal::balance(),
            Operation::BalanceLeaders => Goal::leaders(),
            Operation::Decommission(brokers) => {
                observer.draining.clone_from(brokers);
                Goal::drain(brokers.iter().copied())
            }
            Operation::Replicate(topics, factor) => {
                Goal::replicate(topics.iter().cloned(), *factor)
            }
            Operation::EnterMaintenance(node) => {
                observer.maintenance = Some((*node, true));
                Goal::default()
            }
            Operation::LeaveMaintenance(node) => {
                observer.maintenance = Some((*node, false));
                Goal::default()
            }
        };
        (goal.allow_fewer_racks, goal.min_free) =
            (options.allow_fewer_racks, options.limits.min_free);

        let cluster = observer.cluster().await?;
        if let Operation::LeaveMaintenance(node) = operation {
            goal.restore = maintenance::former_orders(&cluster, node);
        }

        let controllers = match operation {
            Operation::Balance | Operation::BalanceLeaders | Operation::Replicate(..) => {
                BTreeSet::new()
            }
            _ => observer.voters(&cluster).await?.into_keys().collect_set(),
        };
        check(&operation, &cluster, &controllers)?;

        let plan = feasible_plan(&cluster, &goal)?;
        Ok(Self {
            observer,
            operation,
            options,
            goal,
            cluster,
            plan,
            controllers,
        })
    }

    /// Returns the cluster for which the plan was made. Its brokers have the marks that the
    /// operation will set.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the plan.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Whether a node that the operation names votes in the metadata quorum.
    pub fn is_controller(&self, node: NodeId) -> bool {
        self.controllers.contains(&node)
    }

    /// Fails if it would not be safe to stop the node even after its leaders have moved.
    pub async fn check_stop(&self, node: NodeId) -> Result<(), Error> {
        let mut risks = maintenance::risks(&self.observer, &self.cluster, node).await?;
        risks.retain(|risk| !matches!(risk, Risk::StillLeads(_)));
        maintenance::verdict(node, &risks)
    }

    /// Carries the operation out, and returns what has moved. It can be dropped at any time:
    /// reassignments that have begun go on with their throttle.
    pub async fn execute(self, listener: Listener<'_>) -> Result<Progress, Error> {
        let Self {
            observer,
            operation,
            options,
            goal,
            cluster,
            plan,
            ..
        } = self;

        let mut runner = runner::Runner::new(observer, goal, options, listener);
        match operation {
            Operation::Decommission(_) => decommission::run(&mut runner, &cluster, plan).await?,
            Operation::EnterMaintenance(node) => {
                maintenance::enter(&mut runner, &cluster, node).await?;
            }
            Operation::LeaveMaintenance(node) => maintenance::leave(&mut runner, node).await?,
            Operation::Balance | Operation::BalanceLeaders | Operation::Replicate(..) => {
                let left = refuse(&plan.obstacles);
                runner.execute(plan).await?;
                left?;
            }
        }
        Ok(runner.total)
    }
}

fn check(
    operation: &Operation,
    cluster: &Cluster,
    controllers: &BTreeSet<NodeId>,
) -> Result<(), Error> {
    let loads = cluster.loads();
    match operation {
        Operation::Balance => {
            // A balance without this broker would have to be made again when it is back.
            let away = loads
                .iter()
                .find(|(id, load)| load.replicas > 0 && !cluster.is_alive(**id));
            away.map_or(Ok(()), |(id, _)| Err(Error::BrokerAway(*id)))
        }
        Operation::BalanceLeaders => Ok(()),
        Operation::Replicate(topics, _) => {
            let existing: BTreeSet<&Arc<str>> =
                cluster.partitions.keys().map(|id| &id.topic).collect_set();
            let unknown = topics.iter().find(|topic| !existing.contains(topic));
            unknown.map_or(Ok(()), |topic| {
                Err(client::Error::UnknownTopic(topic.to_string()).into())
            })
        }
        Operation::Decommission(brokers) => {
            match brokers
                .iter()
                .find(|id| !loads.contains_key(id) && cluster.partitions_on(**id).next().is_none())
            {
                Some(id) if controllers.contains(id) => Err(Error::OnlyController(*id)),
                Some(id) => Err(Error::UnknownBroker(*id)),
                None if cluster.brokers.values().any(balance::Broker::is_available) => Ok(()),
                None => Err(Error::LastBroker),
            }
        }
        Operation::EnterMaintenance(node)
            if loads.contains_key(node) && !cluster.is_alive(*node) =>
        {
            Err(Error::BrokerAway(*node))
        }
        Operation::EnterMaintenance(node) | Operation::LeaveMaintenance(node) => {
            let is_known = loads.contains_key(node) || controllers.contains(node);
            if is_known {
                Ok(())
            } else {
                Err(Error::UnknownBroker(*node))
            }
        }
    }
}

/// Returns the plan, unless it has obstacles other than offline partitions.
fn feasible_plan(cluster: &Cluster, goal: &Goal) -> Result<Plan, Error> {
    let plan = balance::plan(cluster, goal);
    refuse(
        plan.obstacles
            .iter()
            .filter(|obstacle| !matches!(obstacle, Obstacle::Offline(_))),
    )?;
    Ok(plan)
}

fn refuse<'a>(obstacles: impl IntoIterator<Item = &'a Obstacle>) -> Result<(), Error> {
    let mut obstacles = obstacles.into_iter();
    let first = obstacles.next().cloned();
    first.map_or(Ok(()), |first| {
        Err(Error::Obstacles {
            first,
            more: obstacles.count(),
        })
    })
}

/// Whether the same request may succeed when a broker or controller is back.
fn is_transient(error: &client::Error) -> bool {
    error.is_retriable()
        || error.is_timeout()
        || error.is_connection()
        || error.code() == Some(client::ErrorCode::BROKER_ID_NOT_REGISTERED)
}

/// Whether the topic was deleted meanwhile.
fn is_deleted(error: &client::Error) -> bool {
    error.code() == Some(client::ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}
