//! Rebuilds the edited queries that cannot read their state.
//!
//! Such a query is stored with its predecessor. Each start begins that rebuild anew in the engine,
//! and then replays the commands that have ended its phases, which a topic of their own keeps.
use super::{Identity, KnownQueries, KnownQuery, LASTING_CHOICES, encoded};
use crate::{
    persistent::guarantee::Guarantees,
    planner::KsqlPlanner,
    rebuilds::find_obstacle,
    state::{
        Command, Write,
        rebuild::{Handover, Phase, Request, rewind_to_rebuild},
        rebuilt_id,
    },
};
use ksql_plan::{
    plan::{DdlCommand, Plan, QueryPlan, upgraded},
    text::{Error, SourceKind},
};
use serde::{Deserialize, Serialize};
use sql_catalog::engine::{Engine, RESULT_RETENTION};
use sql_runtime::{
    cluster::interface::ClusterError, context::environment::Environment, request::failure::Failure,
};
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

/// The numbers in the ids of rebuilt queries are from this one to its double.
const FIRST_NUMBER: u64 = 1_000_000_000;

/// The phase of each rebuild by the id of its new query. A complete one has `None`.
pub(super) type Phases = BTreeMap<String, Option<Phase>>;

/// The old query of a rebuild.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Predecessor {
    query: KnownQuery,
    request: Request,
}

/// Returns the name of the topic with the commands that end the phases.
pub fn transition_topic(environment: &Environment) -> String {
    format!(
        "_confluent-ksql-{}_headless_rebuilds",
        environment.service_id()
    )
}

pub(super) async fn read_phases(environment: &Environment) -> Result<Phases, ClusterError> {
    let topic = transition_topic(environment);
    let mut records = Vec::new();
    if environment.cluster.topics().await?.contains_key(&topic) {
        let mut replay = environment.cluster.replay(&topic).await?;
        replay
            .catch_up(&mut |read| records.push(read.record))
            .await?;
    }

    let mut phases = Phases::new();
    for record in records {
        let key = record.key.unwrap_or_default();
        let value = environment.decrypt(&key, &record.value.unwrap_or_default())?;
        let command = serde_json::from_slice::<Command>(&value).ok();
        phases.extend(command.and_then(|command| command.next_phase()));
    }
    Ok(phases)
}

impl KnownQuery {
    pub(super) fn has_had_id(&self, id: &str) -> bool {
        self.plan.query_id == id || self.predecessor.iter().any(|it| it.request.replaces == id)
    }

    fn has_state_for(&self, query: &QueryPlan) -> bool {
        let (old, new) = (&self.plan.physical_plan, &query.physical_plan);
        !(old.has_state() || new.has_state())
            || encoded(old) == encoded(new)
            || upgraded(old, new.clone()).is_ok()
            || old.has_state_layout_of(new)
    }

    /// Returns how the result of a command takes over from this query, or else why it cannot.
    fn handover_to(&self, write: &Write) -> Result<Handover, Error> {
        let plan = write.command.plan.as_ref();
        let Some(new) = plan.and_then(|it| it.ddl_command.as_ref()?.created_source()) else {
            return Ok(Handover::Cut);
        };
        let old = self.result.as_ref().and_then(DdlCommand::created_source);
        let Some(old) = old.filter(|old| old.kind == new.kind) else {
            return Err(Error::new("its kind changes"));
        };
        if old.topic != new.topic {
            return Ok(Handover::NewTopic);
        }

        // Its readers are planned from the same file, so they expect the new columns.
        match (old.obstacle_to(&new, false), new.kind) {
            (Some(obstacle), _) => Err(Error::new(obstacle)),
            (None, SourceKind::Stream) => Ok(Handover::Cut),
            (None, SourceKind::Table) => Ok(Handover::Difference),
        }
    }

    /// Returns the command that runs this query with the settings of its successor.
    fn command_like(&self, successor: &Command) -> Command {
        let mut command = successor.clone();
        command.statement.clone_from(&self.statement);
        command.plan = Some(Plan {
            statement_text: self.statement.clone(),
            ddl_command: self.result.clone(),
            query_plan: Some(self.plan.clone()),
        });

        for choice in LASTING_CHOICES {
            command.original_properties.remove(choice);
        }
        for (choice, value) in &self.choices {
            command.store(choice, value.clone());
        }
        command
    }
}

impl KnownQueries {
    /// Returns the stored query of a statement. A further edit cancels a rebuild before its swap.
    pub(super) fn to_continue(&self, name: &str, full_text: &str) -> Option<&KnownQuery> {
        let known = self.stored.get(name)?;
        let phase = self.phases.get(&known.plan.query_id);
        let can_cancel = !matches!(phase, Some(None | Some(Phase::Swapping(_))));
        match &known.predecessor {
            Some(old) if can_cancel && known.full_text != full_text => Some(&old.query),
            _ => Some(known),
        }
    }

    /// Gives an edited query a new id and a predecessor if it cannot go on with its state.
    pub(in crate::headless) async fn rebuild_if_needed(
        &self,
        guarantees: &Guarantees,
        identity: &mut Identity,
        write: &mut Write,
    ) -> Result<(), Failure> {
        // A new schema in the registry must not disturb a file that nobody has edited.
        let (statement, full_text) = (&identity.statement, &identity.full_text);
        let Some(mut old) = identity.known.take_if(|old| {
            old.full_text != *full_text && write.query().is_some_and(|new| !old.has_state_for(new))
        }) else {
            return Ok(());
        };

        let request = self
            .request(&old, write)
            .map_err(|error| refusal(statement, &error.message))?;
        if let Some(obstacle) = find_obstacle(guarantees, &request, write).await? {
            return Err(refusal(statement, obstacle.message.trim_end_matches('.')));
        }

        // Servers that start with the same edit at the same time must choose the same id.
        let hash =
            BuildHasherDefault::<DefaultHasher>::default().hash_one((&identity.id, full_text));
        identity.id = rebuilt_id(&identity.planned_id, FIRST_NUMBER + hash % FIRST_NUMBER);
        tracing::info!(
            "the edited query {} is rebuilt as {}",
            request.replaces,
            identity.id
        );

        let command = &mut write.command;
        if let Some(query) = command.plan.as_mut().and_then(|it| it.query_plan.as_mut()) {
            query.query_id.clone_from(&identity.id);
        }
        if let Some(retention) = old.choices.get(RESULT_RETENTION) {
            command.store(RESULT_RETENTION, retention.clone());
        }

        old.predecessor = None;
        identity.has_changelog = false;
        identity.marked_choices.clear();
        identity.predecessor = Some(Box::new(Predecessor {
            query: old,
            request,
        }));
        Ok(())
    }

    /// Returns the rebuild of a stored query into that of a command, or else why there is none.
    fn request(&self, old: &KnownQuery, write: &Write) -> Result<Request, Error> {
        let id = &old.plan.query_id;
        if matches!(self.phases.get(id), Some(Some(_))) {
            return Err(Error::new("the swap of its last edit is not complete"));
        }
        let versions = self.stored.values().filter(|it| it.plan.query_id == *id);
        if versions.count() > 1 {
            return Err(Error::new("the file has created it more than once"));
        }

        Ok(Request {
            replaces: id.clone(),
            handover: old.handover_to(write)?,
            suits_readers: true,
            from_ms: None,
            accepts_loss: false,
        })
    }

    pub(in crate::headless) fn note_applied(&mut self, write: &Write) {
        if let Some(query) = write.query() {
            self.commands
                .insert(query.query_id.clone(), write.command.clone());
        }
    }

    pub(in crate::headless) fn has_unfinished_rebuild(&self) -> bool {
        self.present.values().any(|it| {
            it.predecessor.is_some() && !matches!(self.phases.get(&it.plan.query_id), Some(None))
        })
    }

    /// Takes an engine that has applied the whole file back to the beginning of its rebuilds.
    pub(in crate::headless) fn begin_rebuilds(&self, engine: &mut Engine) -> Result<(), Failure> {
        for known in self.present.values() {
            let id = &known.plan.query_id;
            let (Some(old), Some(command)) = (&known.predecessor, self.commands.get(id)) else {
                continue;
            };

            if !self.phases.contains_key(id)
                && let Some(reason) =
                    KsqlPlanner::new(engine).obstacle_in_file(id, old.request.handover)
            {
                return Err(refusal(&known.statement, &reason));
            }
            rewind_to_rebuild(
                engine,
                &old.query.command_like(command),
                command,
                old.request.clone(),
            )
            .map_err(|error| Failure::statement(&known.statement, &error))?;
        }
        Ok(())
    }
}

fn refusal(statement: &str, reason: &str) -> Failure {
    let message =
        format!("The edited query does not fit its state, and cannot be rebuilt: {reason}.");
    let error =
        Error::new(message).advise("Restore its text, or give it a new name and a new topic.");
    Failure::statement(statement, &error)
}
