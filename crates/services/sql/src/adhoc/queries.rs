//! What all ad-hoc queries of a server share.
use super::{
    limits::AdHocLimits, metrics::Counters, rights_watch::DelayedTasks, sessions::Sessions,
    tables::AdHocTables,
};
use crate::{
    commands::log::CommandLog,
    connectors::service::ManagedConnectors,
    context::{environment::Environment, shared_engine::SharedEngine},
    engine::Session,
    ksql::{
        reading::transient::TransientQueries,
        statements::log_stream::LogStream,
        tables::{cache::Views, reader::TableReader},
    },
    relations::{sources::service::Sources, tables::journals::StoredTables},
    request::{
        failure::Failure,
        reply::{Rows, Warnings},
        statement::classify,
    },
    rights::{access::Access, user_limits::UserLimits},
    runtime::{inline::InlineSlot, services::Services},
    views::service::MaterializedViews,
};
use std::sync::Arc;

/// The limits, sessions and metrics of ad-hoc queries, and the sources of their rows.
pub(crate) struct AdHocQueries {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub services: Arc<Services>,
    pub views: Arc<Views>,
    pub user_limits: Arc<UserLimits>,
    pub tables: Arc<TableReader>,
    pub commands: Arc<CommandLog>,
    pub log_stream: Arc<LogStream>,
    pub transient: Arc<TransientQueries>,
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

impl AdHocQueries {
    /// Starts the pull query that reads a view, and leaves it in the slot for the caller to poll.
    pub(super) async fn select_view(
        &self,
        access: &Access,
        text: &str,
        session: &Session,
        slot: InlineSlot,
        warnings: Warnings,
    ) -> Result<Rows, Failure> {
        self.commands.ready().await?;
        self.log_stream.provide_log_stream(text).await?;

        let statement = classify(&self.engine.current(), text, session)?;
        self.transient
            .start_without_gaps(access, &statement, session, Some(slot), warnings)
            .await
    }
}
