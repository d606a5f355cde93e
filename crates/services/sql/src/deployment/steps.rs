//! Carries a plan out. Consecutive changes in PostgreSQL's dialect become one command.
use super::{
    Report,
    file::located,
    inheritance::{inherit, inherit_position},
    planner::label_of,
};
use ksql::state::KsqlEngine;
use postgres_wire::codes;
use query::{
    Error, Result,
    definition::{Change, Name},
};
use serde_json::Value;
use sql_catalog::{
    catalog::{
        connectors::ManagedConnector,
        deployments::{Deployment, Displaced},
        objects::Objects,
        relation::Relation,
    },
    engine::object_changes::Edit,
    views::options::is_history_choice,
};
use sql_runtime::cluster::brokers::pause;
use sql_statements::statements::{
    commit::await_rows,
    connectors::{flush_source, reach},
    editor::Editor,
    scope::Client,
    session::ViewSession,
};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

const REBUILD_INTERVAL: Duration = Duration::from_millis(200);
/// Enough for another server to take over the sink of a killed one.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) struct Step {
    /// It has the settings and the time zone at this place of the file.
    pub client: Client,
    pub place: String,
    pub action: Action,
}

pub(super) enum Action {
    Edit {
        text: String,
        change: Box<Change>,
    },
    /// Stores the members of the deployment with this name.
    Record(String, Deployment),
    /// Stores the readers that the deployment with this name has yet to create again.
    Displace(String, Displaced),
    /// Gives a new view the owner, the grants and the notes of this dropped one.
    Inherit(Arc<Relation>),
    /// Lets a new sink go on where this dropped one has ended.
    InheritPosition(Box<ManagedConnector>),
    /// Commits the edits so far, because the next step needs their effects.
    Commit,
    Ksql(String),
    AwaitSwap(Arc<Relation>),
    /// Waits until this paused sink of events has emitted all that it has read.
    AwaitDrain(Arc<Relation>),
    /// Waits until these materialized views have what their inputs have now.
    CatchUp(Vec<Name>),
    /// Waits until the catalog has the tables of a database source.
    AwaitTables(Arc<ManagedConnector>),
    /// Waits for the rebuilds of the queries that write this stream or table.
    AwaitRebuilds(String),
    /// Gives the connector of a source or a sink its settings, and creates it if it is missing.
    Configure(Box<ManagedConnector>),
    /// Gives the plain connector with this name its settings.
    ConfigurePlain(String, Value),
}

pub(super) fn run(session: &ViewSession<'_>, steps: &[Step], report: &mut Report) -> Result<()> {
    let mut session = ViewSession {
        client: session.client.clone(),
        edits: &mut Vec::new(),
    };

    for step in steps {
        if !matches!(
            step.action,
            Action::Edit { .. }
                | Action::Record(..)
                | Action::Displace(..)
                | Action::Inherit(_)
                | Action::InheritPosition(_)
        ) {
            commit(&mut session, report)?;
        }
        session.client = step.client.clone();
        take(&mut session, &step.action).map_err(|error| located(&error, &step.place))?;
        while let Some(warning) = session.client.control.warnings.pop() {
            report.warn(warning);
        }
    }
    commit(&mut session, report)
}

fn take(session: &mut ViewSession<'_>, action: &Action) -> Result<()> {
    let client = &session.client.clone();
    match action {
        Action::Edit { text, change } => {
            let scope = client.scope(session.edits)?;
            let mut editor = Editor::new(&scope)?;
            editor.apply(change)?;
            session.edits.push(editor.finish(text)?);
            Ok(())
        }
        Action::Record(name, deployment) => edit(session, |objects| {
            objects
                .deployments
                .insert(name.clone(), Arc::new(deployment.clone()));
        }),
        Action::Displace(name, displaced) => edit(session, |objects| {
            if let Some(deployment) = objects.deployments.get_mut(name) {
                Arc::make_mut(deployment).displaced.clone_from(displaced);
            }
        }),
        Action::Inherit(old) => edit(session, |objects| inherit(objects, old)),
        Action::InheritPosition(old) => edit(session, |objects| inherit_position(objects, old)),
        Action::Commit => Ok(()),
        Action::Ksql(statement) => session.run_in_ksql(statement),
        Action::AwaitSwap(view) => await_rows(client, view),
        Action::AwaitDrain(sink) => await_drain(client, sink),
        Action::CatchUp(views) => catch_up(client, views),
        Action::AwaitTables(source) => flush_source(client, source),
        Action::AwaitRebuilds(sink) => await_rebuilds(client, sink),
        Action::Configure(connector) => {
            // Connect comes first. After a crash, the catalog then still differs from the file.
            client
                .control
                .wait(client.relations.connectors.publish())??;
            client.control.wait(reach(client, connector)?.update())??;
            edit(session, |objects| {
                objects
                    .connectors
                    .entry(connector.id)
                    .and_modify(|it| *it = Arc::from(connector.clone()));
            })
        }
        Action::ConfigurePlain(name, settings) => {
            client.wait(client.worker()?.update(name, settings))
        }
    }
}

fn edit(session: &mut ViewSession<'_>, change: impl FnOnce(&mut Objects)) -> Result<()> {
    let scope = session.client.scope(session.edits)?;
    let mut objects = scope.objects().clone();
    change(&mut objects);

    let edit = Edit::new("", scope.objects(), &objects);
    if edit.has_changes() {
        session.edits.push(edit);
    }
    Ok(())
}

/// Only the views whose loss the plan has named may lose their history.
fn commit(session: &mut ViewSession<'_>, report: &mut Report) -> Result<()> {
    let may_lose = |view: &Relation| {
        report
            .changes
            .iter()
            .any(|it| it.loss.is_some() && it.object == label_of(view))
    };
    edit(session, |objects| {
        for view in objects
            .relations
            .values_mut()
            .filter(|it| it.is_inlined() && may_lose(it))
        {
            let (name, value) = if view.is_kafka_sink() || view.feeds_connector() {
                ("accept_loss", "true")
            } else {
                ("history", "discard")
            };

            let options = &mut Arc::make_mut(view).query.options;
            options.retain(|(name, _)| !is_history_choice(name));
            options.push((name.to_owned(), value.to_owned()));
        }
    })?;

    session.commit()?;
    while let Some(warning) = session.client.control.warnings.pop() {
        report.warn(warning);
    }
    Ok(())
}

fn await_drain(client: &Client, sink: &Relation) -> Result<()> {
    let Some(definition) = sink.definition() else {
        return Ok(());
    };

    let control = &client.control;
    let views = &client.relations.views;
    let began = Instant::now();
    while !control.wait(Box::pin(views.has_drained(definition)))?? {
        if began.elapsed() > DRAIN_TIMEOUT {
            let name = sink.full_name();
            let message = format!("the sink {name} has read events that it cannot write");
            return Err(
                Error::new(codes::NOT_IN_PREREQUISITE_STATE, message).with_hint(format!(
                    "SHOW SINK {name} says why. Remove the cause, and apply the file again."
                )),
            );
        }
        control.wait(pause(began))?;
    }
    Ok(())
}

/// A view that does not run cannot catch up, and must not keep the file from mending it.
fn catch_up(client: &Client, views: &[Name]) -> Result<()> {
    let engine = client.engine();
    for view in views.iter().filter_map(|it| engine.find_relation(it, &[])) {
        if let Some(definition) = view.definition()
            && let Err(error) = client
                .control
                .wait(client.relations.views.flush(definition))?
            && error.code() != codes::NOT_IN_PREREQUISITE_STATE
        {
            return Err(error);
        }
    }
    Ok(())
}

fn await_rebuilds(client: &Client, sink: &str) -> Result<()> {
    loop {
        let engine = client.engine();
        let Some(rebuild) = engine.ksql().rebuilds().find(|it| it.new.sink == sink) else {
            return Ok(());
        };
        if rebuild.error.is_some() {
            return Err(Error::new(
                codes::NOT_IN_PREREQUISITE_STATE,
                format!("the rebuild of {sink} has an error"),
            )
            .with_hint(format!("EXPLAIN {} shows it.", rebuild.old.query_id)));
        }
        client.control.wait(tokio::time::sleep(REBUILD_INTERVAL))?;
    }
}
