//! The parts of a server that both dialects share.
use crate::{
    commands::log::CommandLog,
    context::{environment::Environment, shared_engine::SharedEngine},
    rights::user_limits::UserLimits,
    runtime::{member::ServiceMember, services::Services},
};
use std::sync::Arc;

/// This server as a member of its service. A function that needs one or two parts takes those.
pub struct Service {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub services: Arc<Services>,
    pub member: Arc<dyn ServiceMember>,
    pub user_limits: Arc<UserLimits>,
    pub commands: Arc<CommandLog>,
}
