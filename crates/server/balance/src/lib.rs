//! Decides where replicas and leaders belong, and in which order they move there.
//!
//! The commands of an operator and the controller's automatic balancer share this crate. Each of
//! them describes a [`Cluster`], gets a [`Plan`] for a [`Goal`], and carries out the [`Step`]s of
//! an [`Execution`].
//!
//! No plan has to be stored. A plan starts from the targets of the reassignments that are running,
//! so a new plan continues the work of one that was interrupted. A balanced cluster gets an empty
//! plan.
//!
//! Not here: clocks, requests, moves between the log directories of one broker. Sources: KIP-73
//! (throttles), KIP-455 (reassignments).
#![warn(missing_docs)]

mod automatic;
mod cluster;
mod execution;
mod orders;
mod plan;
pub mod proposal;
mod safety;
#[cfg(test)]
mod testing;
pub mod throttle;

pub use automatic::Trigger;
pub use cluster::{Broker, Cluster, DRAINING, Disk, Load, MAINTENANCE, Partition, PartitionId};
pub use execution::{Execution, Limits, Pause, Progress, Step};
pub use orders::{FORMER_ORDERS, ReplicaOrders};
pub use plan::{Goal, Move, Obstacle, Plan, plan};
pub use safety::{Risk, Voters, risks_of_stopping};
