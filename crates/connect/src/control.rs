//! Controls a worker: [`Connect`] checks configurations, passes requests on to the worker, and
//! waits for what they do.
//!
//! One task owns the state of a worker and is the only one that changes it. It is in the module
//! `standalone` for a worker by itself, and in `distributed` for one in a group. Everybody else
//! sends it a message and waits for the response.
mod checks;
mod connect;
mod java_supervisor;
mod positions;
mod releases;

pub use crate::{
    herder::{Connector, Refusal, Request, State, Status, Target, Task, TaskId},
    runtime::messages::Problem,
};
pub use connect::Connect;
pub use positions::Position;
