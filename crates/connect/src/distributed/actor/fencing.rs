//! The leader's part in fencing: it decides which earlier tasks of an exactly-once source must be
//! fenced, and records that they were.

use super::Actor;
use crate::{
    Result,
    catalogue::Kind,
    distributed::{link::Round, state::configs::ConfigRecord},
    herder::{Refusal, TaskId},
    plugins::lookup,
    runtime::messages::Problem,
};
use tokio::time::timeout;

impl Actor {
    pub(super) async fn read_to_end(&mut self) -> bool {
        matches!(
            timeout(self.config.sync_timeout, self.catch_up()).await,
            Ok(Ok(()))
        )
    }

    pub(super) async fn plan_round(&mut self, connector: String) -> Result<Option<Round>, Problem> {
        self.claim_leadership().await?;
        if !self.read_to_end().await {
            let text = "Failed to read to end of config topic before performing zombie fencing";
            return Err(Problem::Failed(text.to_owned()));
        }

        let configs = &self.member.protocol().configs;
        let known = configs
            .connector(&connector)
            .ok_or_else(|| Refusal::UnknownConnector(connector.clone()))?;
        if lookup::connector(&self.shared.catalogue, &known.config)
            .is_ok_and(|plugin| plugin.kind() == Kind::Sink)
        {
            return Err(Problem::Invalid(format!(
                "Connector {connector} is not a source connector"
            )));
        }

        let fencing = configs.fencing(&connector);
        let tasks = known.tasks.len();
        Ok(fencing.is_needed.then(|| Round {
            settings: known.config.clone(),
            generation: configs.generation(&connector),
            zombies: fencing.zombies(tasks),
            tasks,
            connector,
        }))
    }

    pub(super) async fn complete_round(&mut self, round: Round) -> Result<(), Problem> {
        self.claim_leadership().await?;
        if self.member.protocol().configs.generation(&round.connector) != round.generation {
            let text =
                "Fencing failed because new task configurations were generated for the connector";
            return Err(Problem::Conflict(text.to_owned()));
        }
        let record = ConfigRecord::Fenced {
            connector: round.connector,
            tasks: round.tasks,
        };
        Ok(self.write(&[record]).await?)
    }

    pub(super) async fn may_write(&mut self, id: &TaskId, run: u64) -> bool {
        let is_member = self.read_to_end().await
            && self.generation.is_some()
            && self.member.session().is_alive();
        let configs = &self.member.protocol().configs;
        is_member
            && !configs.fencing(&id.connector).is_needed
            && self.assigned.is_current(id, run, configs)
    }
}
