//! What the cluster must offer before a statement may use a feature that ksqlDB and earlier
//! releases lack.
use crate::{
    request::failure::Failure,
    rights::access::Access,
    runtime::member::{PLAN_VERSION, ServiceMember, earlier_release},
};
use sql_plan::text::Error;
use std::sync::Arc;

/// The first [`PLAN_VERSION`] with operators, views, functions and envelopes.
pub const OPERATORS_VERSION: u64 = 2;
/// The first one with rebuilds and declared timings.
pub const REBUILDS_VERSION: u64 = 3;
/// The first one with schemas and views in PostgreSQL's dialect.
const VIEWS_VERSION: u64 = 4;
/// The first one with tables, sources and sinks in that dialect.
const TABLES_VERSION: u64 = 5;

/// Checks a command against the other servers.
pub struct FeatureChecks {
    pub member: Arc<dyn ServiceMember>,
}

impl FeatureChecks {
    /// Refuses schemas and views in PostgreSQL's dialect while another server lacks them.
    pub async fn require_views(&self, access: &Access) -> Result<(), Failure> {
        self.require(
            access,
            "",
            "schemas and views in PostgreSQL's dialect",
            VIEWS_VERSION,
        )
        .await
    }

    /// The same for stored tables.
    pub async fn require_tables(&self, access: &Access) -> Result<(), Failure> {
        self.require(access, "", "tables in PostgreSQL's dialect", TABLES_VERSION)
            .await
    }

    /// The same for a feature of sources and sinks of events.
    pub async fn require_events(&self, access: &Access, feature: &str) -> Result<(), Failure> {
        self.require(access, "", feature, PLAN_VERSION).await
    }

    /// Refuses a feature while another server has an earlier plan version.
    pub async fn require(
        &self,
        access: &Access,
        piece: &str,
        feature: &str,
        version: u64,
    ) -> Result<(), Failure> {
        let Some(host) = earlier_release(&self.member.statuses(access).await, version) else {
            return Ok(());
        };
        let error = Error::new(format!(
            "The server {host} runs an earlier release, which lacks a feature of this \
             statement: {feature}.\nUpgrade all servers first."
        ));
        Err(Failure::statement(piece, &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_live_server_without_the_version_is_an_earlier_release() {
        let mut statuses = json!({ "new": { "hostAlive": true, "planVersion": 2 }, "old": { "hostAlive": false } });
        assert_eq!(earlier_release(&statuses, OPERATORS_VERSION), None);
        statuses["old"]["hostAlive"] = true.into();
        assert_eq!(
            earlier_release(&statuses, OPERATORS_VERSION).as_deref(),
            Some("old")
        );
    }
}
