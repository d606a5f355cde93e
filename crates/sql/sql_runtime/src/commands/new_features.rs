//! Checks that all servers understand a format, before a statement stores it.
use crate::{
    context::environment::Environment,
    releases::{
        earlier_peers,
        level::{Level, Readiness, readiness},
        roster::Roster,
    },
    request::failure::Failure,
    rights::access::Access,
    runtime::member::ServiceMember,
};
use sql_catalog::catalog::definition::Definition;
use sql_plan::text::Error;
use std::sync::Arc;

/// Checks a command against the other servers.
pub struct FeatureChecks {
    pub environment: Arc<Environment>,
    pub member: Arc<dyn ServiceMember>,
    pub roster: Arc<Roster>,
    pub command_topic: Option<String>,
}

impl FeatureChecks {
    /// Refuses schemas and views in PostgreSQL's dialect while another server lacks them.
    pub async fn require_views(&self, access: &Access) -> Result<(), Failure> {
        let feature = "schemas and views in PostgreSQL's dialect";
        self.require(access, "", feature, Level::VIEWS).await
    }

    /// The same for stored tables.
    pub async fn require_tables(&self, access: &Access) -> Result<(), Failure> {
        let feature = "tables in PostgreSQL's dialect";
        self.require(access, "", feature, Level::TABLES).await
    }

    /// Refuses a feature while a server is known to have a lower level.
    pub async fn require(
        &self,
        access: &Access,
        piece: &str,
        feature: &str,
        needed: Level,
    ) -> Result<(), Failure> {
        let Some(host) = self.server_below(access, needed).await else {
            return Ok(());
        };
        let error = Error::new(format!(
            "The server {host} runs an earlier release, which lacks a feature of this \
             statement: {feature}.\nUpgrade all servers first."
        ));
        Err(Failure::statement(piece, &error))
    }

    /// Returns a server that is known to have a lower level.
    pub async fn server_below(&self, access: &Access, needed: Level) -> Option<String> {
        let probes = earlier_peers::of_servers(&self.member.statuses(access).await);
        match readiness(needed, &self.roster.peers(), &probes) {
            Readiness::Behind { peer } => Some(peer),
            Readiness::Ready | Readiness::Unknown => None,
        }
    }

    /// Also looks for unknown servers, for a format that a statement can do without.
    /// `views` are those that are not dropped.
    pub async fn readiness(
        &self,
        access: &Access,
        needed: Level,
        views: &[Arc<Definition>],
    ) -> query::Result<Readiness> {
        let lowest_unknown = match (self.member.applications(), &self.command_topic) {
            (Some(applications), Some(topic)) => {
                let now_ms = self.environment.now().unsigned_abs();
                earlier_peers::lowest_unknown_server(applications, topic, views, now_ms).await?
            }
            _ => None,
        };

        // This comes second, so that it reaches every server that has been met by now.
        let mut probes = earlier_peers::of_servers(&self.member.statuses(access).await);
        probes.lowest_unknown = lowest_unknown;
        Ok(readiness(needed, &self.roster.peers(), &probes))
    }
}
