//! Validates a statement, and decides what it does.
use super::{KsqlPlanner, insert::insertions_with, topics};
use crate::{
    registry::{check_schema_ids, note_reader_schemas, with_columns},
    state::{
        ExternalRequest, KsqlEngine, Outcome, Response, StatementError, Write,
        check_beside_objects, prepare_function,
    },
};
use config::policy::Notice;
use ksql_plan::{
    eval::Scratch,
    plan::{DdlCommand, Plan, upgraded},
    text::{CreateAs, CreateSource, Error, ParsedStatement, QuerySelection, Statement, quoted},
};
use sql_catalog::engine::{CommandId, Origin, Session, Topics, settings};

impl KsqlPlanner<'_> {
    /// Validates a statement, and decides what it does. Only the session changes. `now_ms` is the time for rows that are inserted without one.
    pub fn prepare(
        &self,
        parsed: &ParsedStatement,
        session: &mut Session,
        topics: &Topics,
        now_ms: i64,
    ) -> std::result::Result<Outcome, StatementError> {
        let outcome = self.decide(parsed, session, topics, now_ms)?;
        if let Outcome::Write(write) = &outcome {
            check_beside_objects(self.engine, &write.command)?;
        }
        Ok(outcome)
    }

    fn decide(
        &self,
        parsed: &ParsedStatement,
        session: &mut Session,
        topics: &Topics,
        now_ms: i64,
    ) -> std::result::Result<Outcome, StatementError> {
        let inferred;
        let parsed = match self.engine.ksql().registry() {
            None => parsed,
            Some(registry) => {
                inferred = with_columns(parsed, &self.engine.settings_for(session), registry)?;
                &inferred
            }
        };

        let text = parsed.text.as_str();
        let write = |id: CommandId| {
            let command = self.engine.command(text, session, None);
            Ok(Outcome::Write(Box::new(Write {
                id,
                command,
                creates: None,
                deletes: None,
            })))
        };

        if parsed.statement.as_function_text().is_some() {
            return Ok(prepare_function(self.engine, text, session)?);
        }
        if let Some(statement) = parsed.statement.as_view() {
            return Ok(self.prepare_view(&statement, text, session)?);
        }

        if let Some(alteration) = parsed.statement.as_alteration() {
            let write = self.prepare_alteration(&alteration, text, session, topics, now_ms)?;
            return Ok(Outcome::Write(Box::new(write)));
        }
        if let Some((id, _)) = parsed.statement.as_owner_change() {
            self.engine
                .chosen(&QuerySelection::Id(id.to_owned()))
                .map_err(StatementError::NotFound)?;
            return write(CommandId::new("cluster", id, "alter"));
        }

        match &parsed.statement {
            Statement::List(listing) => Ok(self.list(*listing, session, topics)),
            Statement::CreateConnector { .. } | Statement::DropConnector { .. } => Ok(
                Outcome::External(ExternalRequest::Connect(Box::new(parsed.statement.clone()))),
            ),
            Statement::Describe(description) => self.describe(description, topics),
            Statement::Explain(inner) => self.explain(inner, text, session).map(Outcome::Response),
            Statement::ExplainQuery(id) => self.explain_query(id).map(Outcome::Response),
            Statement::Terminate(selection) => {
                let is_broken =
                    matches!(selection, QuerySelection::Id(id) if self.engine.ksql().is_broken(id));
                if !is_broken {
                    self.engine
                        .chosen(selection)
                        .map_err(StatementError::NotFound)?;
                }
                write(selected(selection, "terminate"))
            }
            Statement::Pause(selection) => {
                self.engine
                    .chosen(selection)
                    .map_err(StatementError::NotFound)?;
                write(selected(selection, "pause"))
            }
            Statement::Resume(selection) => {
                self.engine
                    .chosen(selection)
                    .map_err(StatementError::NotFound)?;
                write(selected(selection, "resume"))
            }
            Statement::AlterSystem { name, value } => {
                let setting = [(name.clone(), value.clone())].into();
                match self
                    .engine
                    .review(Origin::AlterSystem, &setting)
                    .map_err(|it| StatementError::Setting(it.into()))?
                    .first()
                {
                    Some(notice) => Ok(Outcome::Response(Response::Warning(notice.to_string()))),
                    None => write(CommandId::new("cluster", name, "alter")),
                }
            }
            Statement::SetProperty { name, value } => {
                let setting = [(name.clone(), value.clone())].into();
                let notices = self
                    .engine
                    .review(Origin::Session, &setting)
                    .map_err(|it| StatementError::Setting(it.into()))?;
                settings::override_with(&mut session.properties, &setting);
                let warning =
                    |notice: &Notice| Outcome::Response(Response::Warning(notice.to_string()));
                Ok(notices.first().map_or(Outcome::SessionChanged, warning))
            }
            Statement::UnsetProperty(name) => {
                session.properties.remove(name);
                Ok(Outcome::SessionChanged)
            }
            Statement::Define { name, value } => {
                session
                    .variables
                    .retain(|known, _| !known.eq_ignore_ascii_case(name));
                session.variables.insert(name.clone(), value.clone());
                Ok(Outcome::SessionChanged)
            }
            Statement::Undefine(name) => {
                let before = session.variables.len();
                session
                    .variables
                    .retain(|known, _| !known.eq_ignore_ascii_case(name));
                if session.variables.len() < before {
                    return Ok(Outcome::SessionChanged);
                }
                let warning = format!("Cannot undefine variable '{name}' which was never defined");
                Ok(Outcome::Response(Response::Warning(warning)))
            }
            Statement::InsertValues(insert) => {
                self.engine.check_inserts()?;
                let settings = self.engine.settings_for(session);
                self.engine.ksql().planner(&settings).plan(parsed, 0)?;
                let source = self.engine.ksql().catalogue().source(&insert.target);
                let source = source.ok_or_else(|| Error::new("the source does not exist"))?;
                let scratch = Scratch::new(now_ms, self.engine.ksql().take_seed());
                let records = insertions_with(
                    source,
                    insert,
                    self.engine.ksql().functions(),
                    scratch,
                    self.engine.ksql().registry(),
                )?;
                Ok(records
                    .try_into()
                    .map_or_else(Outcome::InsertAll, |[only]: [_; 1]| Outcome::Insert(only)))
            }
            Statement::AssertTopic {
                exists,
                topic,
                properties,
                timeout,
            } => {
                let expected = topics::expected(properties)?;
                let timeout_ms = self.engine.timeout_ms(
                    *timeout,
                    session,
                    "ksql.assert.topic.default.timeout.ms",
                );
                let exists = *exists;
                let topic = topic.clone();
                Ok(Outcome::External(ExternalRequest::AssertTopic {
                    exists,
                    topic,
                    expected,
                    timeout_ms,
                }))
            }
            Statement::AssertSchema {
                exists,
                subject,
                id,
                timeout,
            } => {
                let id = id.map(i32::try_from).transpose();
                let id = id.map_err(|_| Error::new("the id of a schema is an INTEGER"))?;
                let timeout_ms = self.engine.timeout_ms(
                    *timeout,
                    session,
                    "ksql.assert.schema.default.timeout.ms",
                );
                let exists = *exists;
                let subject = subject.clone();
                Ok(Outcome::External(ExternalRequest::AssertSchema {
                    exists,
                    subject,
                    id,
                    timeout_ms,
                }))
            }
            Statement::Query(_) | Statement::Print(_) => Err(StatementError::NeedsQueryEndpoint),
            _ => self.plan(parsed, session, topics),
        }
    }

    /// Lets the query of CREATE OR REPLACE go on with the id, the offsets and the state of the one that it replaces.
    fn replace_query(&self, plan: &mut Plan) -> Result<(), Error> {
        let (Some(_), Some(query)) = (&plan.ddl_command, &mut plan.query_plan) else {
            return Ok(());
        };
        let writers: Vec<_> = self
            .engine
            .ksql()
            .queries()
            .filter(|(_, it)| it.plan.sink == query.sink)
            .collect();

        match writers[..] {
            [] => {}
            [(id, old)] => {
                query.physical_plan =
                    upgraded(&old.plan.physical_plan, query.physical_plan.clone())?;
                id.clone_into(&mut query.query_id);
            }
            _ => {
                let ids: Vec<&str> = writers.iter().map(|(id, _)| *id).collect();
                return Err(Error::new(format!(
                    "REPLACE for sink {} is not supported because there are multiple queries writing into it: [{}]",
                    quoted(&query.sink),
                    ids.join(", ")
                )));
            }
        }
        Ok(())
    }

    /// Checks what the planner cannot, and adds the schemas by which fields are found.
    pub(super) fn complete(&self, plan: &mut Plan) -> Result<(), StatementError> {
        let Some(registry) = self.engine.ksql().registry() else {
            return check_formats(plan);
        };
        check_schema_ids(plan, registry)?;

        match note_reader_schemas(plan, &**registry) {
            // A headless server must go on with the queries that it has, also during an outage.
            Err(error) if self.engine.ksql().is_headless => {
                tracing::warn!("fields are found only by their names: {error}");
                Ok(())
            }
            noted => Ok(noted?),
        }
    }

    /// Statements that change the catalogue or start a query.
    fn plan(
        &self,
        parsed: &ParsedStatement,
        session: &Session,
        topics: &Topics,
    ) -> std::result::Result<Outcome, StatementError> {
        let statement = &parsed.statement;
        let text = parsed.text.as_str();
        let settings = self.engine.settings_for(session);
        let planned = self.engine.ksql().with_event_times(&settings, &|planner| {
            planner.plan(parsed, self.engine.ksql().next_number())
        });
        let Some(mut plan) = planned? else {
            return Ok(Outcome::Response(Response::Warning(unchanged(statement))));
        };

        self.engine.ksql().check_beside_rebuilds(&plan)?;
        self.replace_query(&mut plan)?;
        if let Some(query) = &mut plan.query_plan {
            // The offsets of a QUERY_ID are those of its last rebuild.
            query.query_id = self.engine.ksql().present_id(&query.query_id).to_owned();
        }
        if let (Some(query), Statement::InsertInto { .. }) = (&plan.query_plan, statement)
            // A headless server has yet to give the query the id of its earlier runs.
            && !(self.engine.ksql().is_headless && query.query_id.starts_with("INSERTQUERY_"))
            && self.engine.ksql().has_query(&query.query_id)
        {
            return Err(StatementError::QueryIdInUse(query.query_id.clone()));
        }

        let limit = self
            .engine
            .number(&Session::default(), "ksql.query.persistent.active.limit");
        if let (Some(query), Some(limit)) = (&plan.query_plan, limit)
            && !self.engine.ksql().has_query(&query.query_id)
            && self.engine.ksql().queries().count() + self.engine.objects().running_views().count()
                >= limit
        {
            return Err(StatementError::TooManyQueries(limit));
        }

        self.complete(&mut plan)?;

        if plan
            .query_plan
            .as_ref()
            .is_some_and(|query| query.query_id == "CLUSTER")
        {
            // TERMINATE CLUSTER; would end all queries.
            return Err(Error::new("Query ID 'CLUSTER' cannot be used.").into());
        }

        let creates = topics::needed(statement, &plan, self.engine.ksql().catalogue(), topics)?;
        let deletes = match statement {
            Statement::DropSource {
                delete_topic: true,
                name,
                ..
            } => {
                let source = self.engine.ksql().catalogue().source(name);
                if source.is_some_and(|source| source.read_only) {
                    return Err(StatementError::ReadOnlySource(name.clone()));
                }

                let topic = source.map(|source| source.topic.clone());
                let sharing = self
                    .engine
                    .ksql()
                    .catalogue()
                    .sources()
                    .filter(|it| it.name != *name && Some(&it.topic) == topic.as_ref());
                let others: Vec<&str> = sharing.map(|source| source.name.as_str()).collect();

                if let Some(topic) = topic.as_ref().filter(|_| !others.is_empty()) {
                    let others = others.join(", ");
                    let message = format!(
                        "Refusing to delete topic. Found other data sources ({others}) using topic {topic}"
                    );
                    return Err(Error::new(message).into());
                }
                topic
            }
            _ => None,
        };

        let id = command_id(&plan);
        let mut command = self.engine.command(text, session, Some(plan));
        self.engine
            .ksql()
            .note_current_tables(statement, &mut command);
        Ok(Outcome::Write(Box::new(Write {
            id,
            command,
            creates,
            deletes,
        })))
    }
}

/// Rejects a stream or table whose records nobody could read or write.
fn check_formats(plan: &Plan) -> std::result::Result<(), StatementError> {
    let Some(create) = plan.created() else {
        return Ok(());
    };
    let formats = [&create.formats.key_format, &create.formats.value_format];
    match formats.iter().find(|info| info.format.infers_schema()) {
        Some(info) => Err(StatementError::NeedsRegistry(info.format)),
        None => Ok(()),
    }
}

fn selected(selection: &QuerySelection, kind: &str) -> CommandId {
    let id = match selection {
        QuerySelection::All => "ALL",
        QuerySelection::Id(id) => id.as_str(),
    };
    CommandId::new(kind, id, "execute")
}

fn command_id(plan: &Plan) -> CommandId {
    match (&plan.ddl_command, &plan.query_plan) {
        (Some(DdlCommand::CreateStream(create)), _) => {
            CommandId::new("stream", &quoted(&create.source_name), "create")
        }
        (Some(DdlCommand::CreateTable(create)), _) => {
            CommandId::new("table", &quoted(&create.source_name), "create")
        }
        (Some(DdlCommand::DropSource { source_name }), _) => {
            CommandId::new("stream", &quoted(source_name), "drop")
        }
        (Some(DdlCommand::RegisterType { type_name, .. }), _) => {
            CommandId::new("type", type_name, "create")
        }
        (Some(DdlCommand::DropType { type_name }), _) => CommandId::new("type", type_name, "drop"),
        (Some(DdlCommand::AlterSource { source_name, .. }), _) => {
            CommandId::new("stream", &quoted(source_name), "alter")
        }
        (None, Some(query)) => CommandId::new("stream", &quoted(&query.query_id), "create"),
        (None, None) => CommandId::new("command", "none", "execute"),
    }
}

/// Why a statement with IF EXISTS or IF NOT EXISTS does nothing.
fn unchanged(statement: &Statement) -> String {
    match statement {
        Statement::CreateSource(CreateSource { kind, name, .. })
        | Statement::CreateAs(CreateAs { kind, name, .. }) => {
            let kind = kind.to_string().to_lowercase();
            format!(
                "Cannot add {kind} {}: A source with the same name already exists.",
                quoted(name)
            )
        }
        Statement::DropSource { name, .. } => format!("Source {} does not exist.", quoted(name)),
        Statement::CreateType { name, .. } => format!("Type {name} already exists."),
        Statement::DropType { name, .. } => format!("Type {name} does not exist."),
        _ => "The statement changes nothing.".to_owned(),
    }
}
