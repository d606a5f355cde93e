//! The rebuilds that are under way: a new query is built beside an old one, and takes its place.
//!
//! The new query has an id, a group and state of its own. Each change of [`Phase`] is a command, so
//! all servers agree on the [`Role`] of both queries, and any of them can go on after a crash. A
//! server writes that command when the brokers show that the phase is complete.
//!
//! Invariant: the two queries never write the same topic at the same time.
mod headless;
mod phases;

pub use headless::rewind_to_rebuild;
pub use phases::{Handover, Offsets, Phase, Role, StoredCut};

use super::{
    Action, Command, KsqlEngine, KsqlState, QueryState, QueryStatus, RebuildStatus, Result, Write,
    apply::CommandResult, command::REBUILD,
};
use ksql_plan::{
    catalogue::QueryUsage,
    plan::{Plan, QueryPlan},
    text::{Error, quoted, quoted_if_needed},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sql_catalog::engine::{
    CommandId, Engine, RESULT_RETENTION, START_OFFSETS, Session, ownership::CREATED_SINK,
    stored_settings,
};
use std::{collections::BTreeMap, sync::Arc};

/// The entry among the server's settings in a command that ends a phase.
const TRANSITION: &str = "mainstem.rebuild.transition";
/// An entry among the settings of a rebuilt query, with the id of the one that it has replaced.
pub const REPLACED_QUERY: &str = "mainstem.replaced.query";

/// What the first command of a rebuild has besides the new plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    /// The id of the old query.
    pub replaces: String,
    pub handover: Handover,
    /// Whether queries that were planned for the old result can read the new one.
    pub suits_readers: bool,
    pub from_ms: Option<i64>,
    pub accepts_loss: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Transition {
    /// The id of the new query.
    query_id: String,
    /// The [`Rebuild::step`] that is complete. Another server may have said so before.
    step: u64,
    /// `None` completes the rebuild.
    next: Option<Phase>,
}

#[derive(Clone, Debug)]
pub struct Rebuild {
    pub request: Request,
    pub old: Arc<QueryPlan>,
    pub new: Arc<QueryPlan>,
    pub phase: Phase,
    /// Counts the changes of the phase.
    pub step: u64,
    command: Arc<Command>,
    /// What this server has last seen of the backlog, and why it could not look.
    pub backlog: Option<i64>,
    pub obstacle: Option<String>,
    /// Why the new query has failed on this server.
    pub error: Option<String>,
}

impl Rebuild {
    /// Returns the roles of the old and of the new query.
    fn roles(&self) -> [Role; 2] {
        let have_state = [&self.old, &self.new].map(|plan| plan.physical_plan.has_state());
        self.phase.roles(self.request.handover, have_state)
    }
}

impl Command {
    pub fn rebuild_request(&self) -> Option<Request> {
        serde_json::from_str(&self.stored(REBUILD)?).ok()
    }

    pub fn set_rebuild_request(&mut self, request: &Request) {
        self.store(REBUILD, json!(request).to_string());
    }
}

impl KsqlState {
    pub fn rebuilds(&self) -> impl Iterator<Item = &Rebuild> {
        self.rebuilds.values()
    }

    /// Returns the rebuild whose new query has this id.
    pub fn rebuild_into(&mut self, id: &str) -> Option<&mut Rebuild> {
        self.rebuilds.values_mut().find(|it| it.new.query_id == id)
    }

    /// Returns the plans of all queries, also of those that are still being built.
    pub fn plans(&self) -> impl Iterator<Item = &QueryPlan> {
        let running = self.queries.values().map(|query| &*query.plan);
        running.chain(self.rebuilds().map(|rebuild| &*rebuild.new))
    }

    /// Applies a command if it begins a rebuild or ends a phase.
    pub(super) fn apply_rebuild(&mut self, command: &Command) -> Option<Result<CommandResult>> {
        let unreadable =
            |error: serde_json::Error| Error::new(format!("the rebuild cannot be read: {error}"));
        if let Some(request) = command.stored(REBUILD) {
            let request = serde_json::from_str(&request).map_err(unreadable);
            return Some(request.and_then(|request| self.begin_rebuild(command, request)));
        }

        let transition = serde_json::from_str(&command.stored(TRANSITION)?).map_err(unreadable);
        Some(transition.map(|transition| CommandResult {
            actions: self.advance_rebuild(transition),
            ..CommandResult::new("The rebuild goes on.")
        }))
    }

    fn begin_rebuild(&mut self, command: &Command, request: Request) -> Result<CommandResult> {
        let old_id = request.replaces.clone();
        self.check_no_rebuild(&old_id)?;
        let new = command
            .plan
            .as_ref()
            .and_then(|plan| plan.query_plan.clone());
        let (Some(old), Some(new)) = (self.queries.get(&old_id), new.map(Arc::new)) else {
            return Err(Error::new(format!("Unknown queryId: {old_id}")));
        };

        let id = new.query_id.clone();
        let mut overrides = stored_settings::query_overrides(&id, command, None);
        if request.handover != Handover::NewTopic {
            // These describe the topic, which stays.
            for name in [CREATED_SINK, RESULT_RETENTION] {
                overrides.remove(name);
                let kept = self.overrides.get(&old_id).and_then(|old| old.get(name));
                overrides.extend(kept.map(|value| (name.to_owned(), value.clone())));
            }
        }
        self.overrides.insert(id.clone(), overrides);
        self.catalogue.start_query(
            &id,
            QueryUsage {
                reads: new.sources.clone(),
                writes: None,
            },
        );

        let message = format!(
            "Query {id} is being built, and will replace {old_id}. SHOW QUERIES has the progress."
        );
        let rebuild = Rebuild {
            request,
            old: Arc::clone(&old.plan),
            new: Arc::clone(&new),
            phase: Phase::Building(None),
            step: 0,
            command: Arc::new(command.clone()),
            backlog: None,
            obstacle: None,
            error: None,
        };
        self.rebuilds.insert(old_id, rebuild);

        let mut actions = self.restart_version_writers(&new);
        actions.push(Action::Start(new));
        Ok(CommandResult {
            message,
            query: Some(id),
            actions,
        })
    }

    fn advance_rebuild(
        &mut self,
        Transition {
            query_id,
            step,
            next,
        }: Transition,
    ) -> Vec<Action> {
        let Some(rebuild) = self.rebuild_into(&query_id).filter(|it| it.step == step) else {
            return Vec::new();
        };
        let old_id = rebuild.request.replaces.clone();
        let Some(next) = next else {
            return self.complete_rebuild(&old_id);
        };

        let [old_was, new_was] = rebuild.roles();
        rebuild.phase = next;
        rebuild.step += 1;
        (rebuild.backlog, rebuild.obstacle) = (None, None);
        let [old_is, new_is] = rebuild.roles();

        let mut actions = Vec::new();
        if new_was != new_is {
            actions.push(Action::Start(Arc::clone(&rebuild.new)));
        }
        if old_was != old_is {
            actions.extend(self.restart(&old_id));
        }
        actions
    }

    fn complete_rebuild(&mut self, old_id: &str) -> Vec<Action> {
        let Some(Rebuild {
            new,
            command,
            phase,
            ..
        }) = self.rebuilds.remove(old_id)
        else {
            return Vec::new();
        };
        let was_paused = self
            .queries
            .get(old_id)
            .is_some_and(|old| old.state == QueryState::Paused);
        self.end(old_id);
        self.note_successor(old_id, &new.query_id);

        // From now on, the query shows as the statement that would create it.
        let mut command = Arc::unwrap_or_clone(command);
        if let Some(plan) = &command.plan {
            command.common.statement.clone_from(&plan.statement_text);
            if let Some(ddl) = &plan.ddl_command {
                self.catalogue.swap(ddl);
                self.statements
                    .insert(new.sink.clone(), command.statement.clone());
            }
        }
        self.add_query(&command, &new);
        if let Some(query) = self.queries.get_mut(&new.query_id).filter(|_| was_paused) {
            query.state = QueryState::Paused;
        }

        let overrides = self.overrides.entry(new.query_id.clone()).or_default();
        overrides.insert(REPLACED_QUERY.to_owned(), old_id.to_owned());
        if let Phase::Swapping(Some(offsets)) = phase {
            // A query without state has not run yet.
            overrides.insert(START_OFFSETS.to_owned(), json!(offsets).to_string());
        }

        // The new one comes first, so that the readers always have a writer to wait for.
        let mut actions = self.restart(&new.query_id);
        actions.push(Action::Stop(old_id.to_owned()));
        actions
    }

    pub fn check_cancel(&self, id: &str) -> Result<()> {
        match self.rebuilds.get(id).map(|rebuild| &rebuild.phase) {
            None => Err(Error::new(format!("The query {id} is not being rebuilt."))),
            Some(Phase::Swapping(_)) => Err(Error::new(format!(
                "The query {id} is being swapped already."
            ))
            .advise("Wait until that is complete, and rebuild it with its old text.")),
            Some(_) => Ok(()),
        }
    }

    pub(super) fn cancel_rebuild(&mut self, id: &str) -> Result<CommandResult> {
        self.check_cancel(id)?;
        let must_restart = self.is_handing_over(id);
        let mut actions = Vec::from_iter(self.discard_rebuild(id));
        if must_restart {
            actions.extend(self.restart(id));
        }
        Ok(CommandResult {
            actions,
            ..CommandResult::new("Rebuild cancelled.")
        })
    }

    /// Ends the rebuilds of the queries that were terminated or dropped.
    pub(super) fn end_orphaned_rebuilds(&mut self) -> Vec<Action> {
        let mut ids: Vec<String> = self.rebuilds.keys().cloned().collect();
        ids.retain(|id| !self.queries.contains_key(id));
        ids.iter()
            .filter_map(|id| self.discard_rebuild(id))
            .collect()
    }

    fn discard_rebuild(&mut self, old_id: &str) -> Option<Action> {
        let id = self.rebuilds.remove(old_id)?.new.query_id.clone();
        self.end(&id);
        Some(Action::Stop(id))
    }

    pub fn check_no_rebuild(&self, id: &str) -> Result<()> {
        if !self.rebuilds.contains_key(id) {
            return Ok(());
        }
        let advice = format!(
            "Wait for that, or run ALTER QUERY {} CANCEL REBUILD;",
            quoted_if_needed(id)
        );
        Err(Error::new(format!("The query {id} is being rebuilt.")).advise(&advice))
    }

    /// Refuses a plan that a rebuild would undo or outdate.
    pub fn check_beside_rebuilds(&self, plan: &Plan) -> Result<()> {
        for (id, Rebuild { request, new, .. }) in &self.rebuilds {
            if plan.created().is_some_and(|it| it.source_name == new.sink) {
                self.check_no_rebuild(id)?;
            }
            let uses =
                |query: &QueryPlan| query.sink == new.sink || query.sources.contains(&new.sink);
            if !request.suits_readers && plan.query_plan.as_ref().is_some_and(uses) {
                let message = format!(
                    "A rebuild is changing the columns or the topic of {}.",
                    quoted(&new.sink)
                );
                return Err(Error::new(message).advise("Try again when it is complete."));
            }
        }
        Ok(())
    }

    /// Whether a query has stopped taking records, so that another can take its place.
    pub(super) fn is_handing_over(&self, id: &str) -> bool {
        self.rebuilds
            .get(id)
            .is_some_and(|it| !matches!(it.phase, Phase::Building(_)))
    }

    /// Adds the role that a query has in a rebuild to its settings.
    pub(super) fn add_role(&self, id: &str, settings: &mut BTreeMap<String, String>) {
        for rebuild in self.rebuilds() {
            let mut roles = [&rebuild.old, &rebuild.new]
                .into_iter()
                .zip(rebuild.roles());
            if let Some((_, role)) = roles.find(|(plan, _)| plan.query_id == id) {
                role.add_to(settings);
            }
        }
    }

    /// Returns the part of a query's status that needs no other server.
    pub fn known_status(&self, id: &str) -> QueryStatus {
        let rebuild = self.rebuilds.get(id).map(|it| RebuildStatus {
            query_id: it.new.query_id.clone(),
            phase: it.phase.name(),
            backlog: it.backlog,
            error: it.error.clone().or_else(|| it.obstacle.clone()),
        });
        QueryStatus {
            rebuild,
            ..QueryStatus::default()
        }
    }
}

/// Returns the command that ends the present phase of a rebuild.
pub(super) fn transition(engine: &Engine, rebuild: &Rebuild, next: Option<Phase>) -> Write {
    let query_id = rebuild.new.query_id.clone();
    let id = CommandId::new("query", &query_id, "rebuild");
    let text = format!(
        "ALTER QUERY {} REBUILD;",
        quoted_if_needed(&rebuild.old.query_id)
    );
    let mut command = engine.command(&text, &Session::default(), None);
    let transition = Transition {
        query_id,
        step: rebuild.step,
        next,
    };
    command.store(TRANSITION, json!(transition).to_string());
    Write {
        id,
        command,
        creates: None,
        deletes: None,
    }
}
