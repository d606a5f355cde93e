//! Compares each statement of a file with a copy of the engine, and changes that copy to fit.
mod connectors;
mod displaced_sinks;
mod edits;
mod in_ksql;
mod kafka_sinks;
mod objects;
mod pauses;
mod pruning;
mod readers;
mod renamed_columns;
mod renamed_sinks;
mod tables;
mod views;

use super::{
    PlannedChange, Report, Request, Verb,
    file::{before_target, digest, located, refuse_search_path, undefined_variable},
    steps::{Action, Step},
};
use crate::routing::{Route, Router};
use ksql::request::script::zone_of;
use ksql_plan::text;
use postgres_wire::{DATABASE, SessionState, codes};
use query::{
    Error, Result, SqlState,
    definition::{Change, Statement},
};
use sql_catalog::{
    catalog::{
        deployments::{Deployment, Displaced, Member, Removal},
        relation::{Relation, RelationId},
    },
    engine::{Engine, Session, Topics, stored_settings::HISTORY},
};
use sql_runtime::request::dialect::Dialect;
use sql_statements::statements::{
    editor::Editor,
    request::PostgresStatement,
    scope::{Client, Scope},
    upward_rebuilds::after_swaps,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

const MAX_STATEMENTS: usize = 5000;
const MAX_NAME_BYTES: usize = 200;

#[derive(Default)]
pub(super) struct Plan {
    pub steps: Vec<Step>,
    pub report: Report,
}

struct Planner<'a> {
    request: &'a Request,
    /// What exists.
    committed: Arc<Engine>,
    /// What would exist after the steps so far.
    engine: Arc<Engine>,
    topics: Topics,
    /// The deployment as it is stored.
    stored: Deployment,
    /// The readers that are missing after the steps so far.
    displaced: Displaced,
    /// What the file has declared so far.
    members: Vec<Member>,
    /// The statements after the present one.
    rest: &'a [&'a str],
    /// The session at the present statement, and where that is.
    client: Client,
    place: String,
    /// The views that keep their old columns until the edits so far are committed.
    unswapped: BTreeSet<RelationId>,
    /// Whether a step has effects that the copy of the engine lacks.
    is_incomplete: bool,
    is_first_round: bool,
    plan: Plan,
}

pub(super) fn plan(client: &Client, request: &Request, round: usize) -> Result<Plan> {
    let statements = split(request)?;
    let mut planner = Planner::new(client, request, round)?;

    for (index, piece) in statements.iter().enumerate() {
        client.control.check()?;
        planner.rest = &statements[index + 1..];
        planner.place = format!("line {}", text::line_of(piece, &request.script));

        match planner.statement(piece) {
            Ok(()) => {}
            Err(error) if planner.is_incomplete && lacks_input(&error) => {
                let is_whole = planner.check_nothing_vanishes(&[]);
                is_whole
                    .and_then(|()| planner.check_readers_fit())
                    .map_err(|_| {
                        located(&error, &planner.place).with_hint(
                            "Apply the changes of sources and of persistent queries first.",
                        )
                    })?;
                return Ok(planner.defer());
            }
            Err(error) => return Err(located(&error, &planner.place)),
        }
    }

    // A test declares one object after the other.
    if request.is_test {
        return Ok(planner.plan);
    }
    planner.prune()?;
    planner.check_readers_follow()?;
    Ok(planner.finish())
}

fn split(request: &Request) -> Result<Vec<&str>> {
    if !(1..=MAX_NAME_BYTES).contains(&request.name.len()) {
        return Err(Error::new(
            codes::INVALID_NAME,
            format!("the name of a deployment has 1 to {MAX_NAME_BYTES} bytes"),
        ));
    }

    let script = text::split(&request.script);
    if let Some(rest) = script.unfinished {
        let line = text::line_of(rest, &request.script);
        return Err(Error::new(
            SqlState::SYNTAX_ERROR,
            format!("line {line}: the statement does not end with a semicolon"),
        ));
    }
    if script.statements.len() > MAX_STATEMENTS {
        return Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("a file can have {MAX_STATEMENTS} statements"),
        )
        .with_hint("Split it into several deployments."));
    }
    Ok(script.statements)
}

fn lacks_input(error: &Error) -> bool {
    [
        SqlState::UNDEFINED_TABLE,
        SqlState::UNDEFINED_COLUMN,
        codes::INVALID_STATEMENT,
    ]
    .contains(&error.code())
}

impl<'a> Planner<'a> {
    fn new(client: &Client, request: &'a Request, round: usize) -> Result<Self> {
        let scope = client.scope(&[])?;
        let roles = scope.execution.roles()?;
        let mut stored = match scope.objects().deployments.get(&request.name) {
            Some(known) if roles.owns(&known.privileges) => Deployment::clone(known),
            Some(_) => {
                return Err(Error::new(
                    codes::INSUFFICIENT_PRIVILEGE,
                    format!("must be owner of deployment {}", request.name),
                )
                .with_hint(
                    "Its owner can give it to a team with --owner. Or choose another with --name.",
                ));
            }
            None => Deployment {
                privileges: roles.new_privileges(),
                ..Deployment::default()
            },
        };

        let mut plan = Plan::default();
        if let Some(role) = &request.owner {
            let owner = Editor::new(&scope)?.new_owner(role)?;
            if owner != stored.privileges.owner {
                stored.privileges.owner = owner;
                plan.report.changes.push(PlannedChange {
                    action: Verb::Change,
                    object: format!("owner of deployment {}", request.name),
                    loss: None,
                    is_loss_accepted: false,
                });
            }
        }

        let topics = client
            .control
            .wait(client.service.environment.cluster.topics())?;
        let keeps_history = request
            .keep_history
            .then(|| (HISTORY.to_owned(), "keep".to_owned()));
        let settings = Session {
            variables: request.variables.clone(),
            properties: keeps_history.into_iter().collect(),
        };
        Ok(Self {
            request,
            committed: Arc::clone(scope.engine()),
            engine: after_swaps(Arc::clone(scope.engine()))?,
            topics: topics.map_err(|error| Error::new(codes::SYSTEM_ERROR, error))?,
            displaced: stored.displaced.clone(),
            stored,
            members: Vec::new(),
            rest: &[],
            client: Client {
                session: Arc::new(settings),
                ..client.clone()
            },
            place: String::new(),
            unswapped: BTreeSet::new(),
            is_incomplete: false,
            is_first_round: round == 0,
            plan,
        })
    }

    fn statement(&mut self, piece: &str) -> Result<()> {
        refuse_search_path(piece)?;
        if let Some(zone) = zone_of(piece) {
            let user = self.client.access.user_name();
            let state = SessionState::new(user.as_deref().unwrap_or(DATABASE), DATABASE, 0, 0);
            state.set_zone(&zone)?;
            self.client.state = Arc::new(state);
            return Ok(());
        }

        let earlier_steps = self.plan.steps.len();
        let undefined = undefined_variable(piece, &self.client.session.variables);
        match self.route(piece)? {
            Route::Postgres(PostgresStatement::Definition(request)) => match &request.statement {
                Statement::Change(change) => {
                    refuse_undefined(piece, change, &self.client.session.variables)?;
                    self.object(&request.text, change)?;
                }
                _ => return Err(no_declaration()),
            },
            Route::Ksql(_) => self.ksql(piece)?,
            Route::Postgres(_) | Route::Query(..) => return Err(no_declaration()),
        }

        if let Some(name) = undefined {
            self.client.warn(format!(
                "{}: ${{{name}}} stays as text, because no DEFINE or --define gives it a value",
                self.place
            ));
        }

        // The warnings of an unchanged statement were given when it was applied.
        while let Some(warning) = self.client.control.warnings.pop() {
            if self.plan.steps.len() > earlier_steps {
                self.plan.report.warn(warning);
            }
        }
        Ok(())
    }

    fn route<'t>(&self, piece: &'t str) -> Result<Route<'t>> {
        let router = Router::for_http(&self.engine, &self.client.session, Dialect::Postgres);
        router.route(piece)
    }

    fn scope(&self) -> Result<Scope<'_>> {
        self.client.scope_of(Arc::clone(&self.engine))
    }

    /// Makes an object a member of the deployment.
    fn declare(&mut self, label: &str, removal: Removal) -> Result<()> {
        if self.is_declared(&removal) {
            return Err(Error::new(
                codes::DUPLICATE_TABLE,
                format!("the file has the {label} twice"),
            )
            .with_hint("Keep only its latest statement."));
        }
        self.members.push(Member {
            label: label.to_owned(),
            removal,
            digest: None,
        });
        Ok(())
    }

    fn is_declared(&self, removal: &Removal) -> bool {
        self.members.iter().any(|it| it.removal == *removal)
    }

    fn push(&mut self, action: Action) {
        self.plan.steps.push(Step {
            client: self.client.clone(),
            place: self.place.clone(),
            action,
        });
    }

    /// The step shares a transaction with the edit before it.
    fn record_displaced(&mut self) {
        self.push(Action::Displace(
            self.request.name.clone(),
            self.displaced.clone(),
        ));
    }

    /// A view can change with what it reads, and again with its own statement. The last note counts.
    fn note(&mut self, action: Verb, object: &str, loss: Option<String>) {
        let changes = &mut self.plan.report.changes;
        changes.retain(|it| it.object != object);
        changes.push(PlannedChange {
            action,
            object: object.to_owned(),
            loss,
            is_loss_accepted: self.request.accept_loss,
        });
    }

    fn accept_loss_of(&mut self, object: &str) {
        for change in &mut self.plan.report.changes {
            change.is_loss_accepted |= change.object == object;
        }
    }

    /// Leaves the rest of the file to the next round.
    fn defer(mut self) -> Plan {
        self.note(
            Verb::Defer,
            &format!("the statements from {} on", self.place),
            None,
        );
        self.record_first();
        self.plan
    }

    fn finish(mut self) -> Plan {
        self.record_first();

        let is_headless = self.client.has_file();
        let deployment = Deployment {
            privileges: self.stored.privileges.clone(),
            members: std::mem::take(&mut self.members),
            applied_file: is_headless.then(|| digest(&self.request.script)),
            displaced: Displaced::default(),
        };
        // A headless service does not look at a recorded file again, so its connectors must exist.
        // The record also ends all pauses, so the last paused reader must have its new query before.
        if is_headless || !self.displaced.paused.is_empty() {
            self.push(Action::Commit);
        }
        self.push(Action::Record(self.request.name.clone(), deployment));
        self.plan
    }

    /// Stores the new members before they exist, so that a crash leaves nothing that cannot be pruned.
    fn record_first(&mut self) {
        if self.plan.steps.is_empty() {
            return;
        }

        let mut deployment = Deployment {
            applied_file: None,
            ..self.stored.clone()
        };
        let new = self
            .members
            .iter()
            .filter(|it| self.stored.member(&it.removal).is_none());
        deployment.members.extend(new.cloned());
        self.push(Action::Record(self.request.name.clone(), deployment));
        self.plan.steps.rotate_right(1);
    }
}

pub(super) fn label_of(view: &Relation) -> String {
    format!("{} {}", view.noun(), view.full_name())
}

/// A forgotten variable would change a result. Only the options of connectors have templates of the
/// same form, such as `${topic}`.
fn refuse_undefined(
    statement: &str,
    change: &Change,
    variables: &BTreeMap<String, String>,
) -> Result<()> {
    let without_templates = match change {
        Change::CreateDatabaseSource(_) => return Ok(()),
        Change::CreateSink(_) => before_target(statement),
        _ => statement,
    };
    let Some(name) = undefined_variable(without_templates, variables) else {
        return Ok(());
    };

    let message = format!("the variable ${{{name}}} has no value");
    Err(
        Error::new(SqlState::UNDEFINED_OBJECT, message).with_hint(format!(
            "Give it one with DEFINE or --define. For that text itself, write $${{{name}}}."
        )),
    )
}

fn no_declaration() -> Error {
    Error::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        "a deployment only declares objects",
    )
    .with_hint(
        "It has CREATE, INSERT INTO ... SELECT for streams, GRANT, REVOKE, COMMENT, OWNER TO, SET \
         and DEFINE. Run other statements with `mainstem sql -f`.",
    )
}
