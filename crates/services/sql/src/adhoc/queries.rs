//! What all ad-hoc queries of a server share.
use super::{
    ksql_bridge::KsqlBridge, limits::AdHocLimits, metrics::Counters, rights_watch::DelayedTasks,
    sessions::Sessions, tables::AdHocTables,
};
use crate::{
    commands::{log::CommandLog, new_features::FeatureChecks},
    connectors::service::ManagedConnectors,
    context::{environment::Environment, shared_engine::SharedEngine},
    relations::{sources::service::Sources, tables::journals::StoredTables},
    rights::user_limits::UserLimits,
    runtime::{member::ServiceMember, services::Services},
    views::service::MaterializedViews,
};
use std::sync::Arc;

/// The limits, sessions and metrics of ad-hoc queries, and the sources of their rows.
pub(crate) struct AdHocQueries {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub services: Arc<Services>,
    pub member: Arc<dyn ServiceMember>,
    pub user_limits: Arc<UserLimits>,
    pub commands: Arc<CommandLog>,
    pub features: Arc<FeatureChecks>,
    pub ksql: Box<dyn KsqlBridge>,
    pub adhoc_tables: AdHocTables,
    pub materialized: Arc<MaterializedViews>,
    pub stored: Arc<StoredTables>,
    pub sources: Arc<Sources>,
    pub connectors: Arc<ManagedConnectors>,
    pub limits: AdHocLimits,
    pub counters: Counters,
    pub sessions: Sessions,
    pub rights_watches: DelayedTasks,
}
