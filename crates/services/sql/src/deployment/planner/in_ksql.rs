//! Plans the statements of ksqlDB's dialect. Each that differs becomes a command of its own.
use super::{Action, Planner, Verb, no_declaration};
use crate::export::in_ksql::inserts;
use ksql::{
    persistent::guarantee::Guarantees,
    planner::KsqlPlanner,
    rebuilds::check_rebuild,
    request::{
        script::with_variables,
        statement::{parse_ksql, parse_statement, terminated},
    },
    rights::{
        read_only::check_writable,
        required,
        schemas::{require_schema, schema_ids},
    },
    state::{KsqlEngine, Outcome, PersistentQuery, Response, Write, check_readable},
};
use ksql_plan::text::{
    self, CreateAs, CreateSource, FunctionStatement, ParsedStatement, Property, Query,
    RebuildClause, Statement, ViewStatement, quoted,
};
use postgres_wire::codes;
use query::{Error, Result, SqlState};
use sql_catalog::{
    catalog::deployments::Removal,
    engine::{Session, TopicInfo, stored_settings::HISTORY},
};
use std::{collections::BTreeMap, sync::Arc};

/// These count only when a topic is created.
const TOPIC_SIZE: [&str; 2] = ["PARTITIONS", "REPLICAS"];

impl Planner<'_> {
    pub(super) fn ksql(&mut self, piece: &str) -> Result<()> {
        let parsed = self.parse(piece)?;
        if let Some(ViewStatement::Create { name, query, .. }) = parsed.statement.as_view() {
            return self.ksql_view(&name, &query);
        }
        if parsed.statement.as_function_text().is_some() {
            return self.ksql_function(&parsed);
        }

        match &parsed.statement {
            Statement::SetProperty { .. }
            | Statement::UnsetProperty(_)
            | Statement::Define { .. }
            | Statement::Undefine(_) => {
                let session = Arc::make_mut(&mut self.client.session);
                if let Outcome::Response(Response::Warning(warning)) =
                    KsqlPlanner::new(&self.engine)
                        .prepare(&parsed, session, &self.topics, 0)
                        .map_err(refused)?
                {
                    self.plan.report.warn(warning);
                }
                Ok(())
            }
            Statement::CreateType { name, kind, .. } => {
                let label = self.declare_in_ksql("TYPE", name)?;
                let catalogue = self.engine.ksql().catalogue();
                let wanted = catalogue.resolved(kind).map_err(refused)?;
                if catalogue.types().any(|it| it == (name, &wanted)) {
                    return Ok(());
                }

                let existed = self.command(&format!("DROP TYPE IF EXISTS {};", quoted(name)))?;
                self.command_as(
                    if existed { Verb::Change } else { Verb::Create },
                    &label,
                    &parsed.text,
                )
            }
            Statement::CreateSource(create) => self.declared_source(create.clone()),
            Statement::CreateAs(create) => self.derived_source(&parsed, create.clone()),
            Statement::InsertInto { target, query, .. } => self.insert(&parsed, target, query),
            Statement::CreateConnector { .. } if self.request.is_test => Ok(()),
            Statement::CreateConnector {
                name, properties, ..
            } => self.plain_connector(&parsed, name, properties),
            _ => Err(no_declaration()),
        }
    }

    fn ksql_view(&mut self, name: &str, query: &Query) -> Result<()> {
        let label = self.declare_in_ksql("VIEW", name)?;
        let verb = match self.engine.ksql().catalogue().view(name) {
            Some(old) if old.to_string() == query.to_string() => return Ok(()),
            Some(_) => Verb::Change,
            None => Verb::Create,
        };
        self.command_as(
            verb,
            &label,
            &format!("CREATE OR REPLACE VIEW {} AS {query};", quoted(name)),
        )
    }

    fn ksql_function(&mut self, parsed: &ParsedStatement) -> Result<()> {
        let Some(FunctionStatement::Create { definition, .. }) =
            FunctionStatement::parse_all(&parsed.text)
                .map_err(refused)?
                .pop()
        else {
            return Err(no_declaration());
        };
        let types =
            Vec::from_iter(definition.parameters.iter().map(|it| it.kind.to_string())).join(", ");
        let label = format!("function {}({types})", definition.name);
        self.declare(
            &label,
            Removal::Ksql(format!(
                "DROP FUNCTION IF EXISTS {}({types});",
                quoted(&definition.name)
            )),
        )?;

        // The command has the types written out, and the hash of a module.
        let known = self.engine.guest().function_definitions(&definition.name);
        let replacement = terminated(&FunctionStatement::Create {
            or_replace: true,
            if_not_exists: false,
            definition,
        });
        if let Some(write) = self.prepare(&self.parse(&replacement)?)?
            && let Some(FunctionStatement::Create { definition, .. }) =
                FunctionStatement::parse_stored(&write.command.statement)
                    .map_err(refused)?
                    .pop()
            && known.contains(&definition.to_string())
        {
            return Ok(());
        }
        self.command_as(
            if known.is_empty() {
                Verb::Create
            } else {
                Verb::Change
            },
            &label,
            &replacement,
        )
    }

    fn declared_source(&mut self, mut create: CreateSource) -> Result<()> {
        let label = self.declare_in_ksql(&create.kind.to_string(), &create.name)?;
        create.if_not_exists = false;
        if self.request.is_test {
            create.read_only = false;
            create
                .properties
                .retain(|it| !TOPIC_SIZE.contains(&it.name.as_str()));
            create.properties.push(Property {
                name: "PARTITIONS".to_owned(),
                value: text::Expression::Integer(1),
            });
        }

        let verb = match self.stored_statement(&create.name)? {
            None => Verb::Create,
            Some(Statement::CreateSource(old))
                if (old.kind, old.read_only) == (create.kind, create.read_only)
                    && has_properties(&old.properties, &create.properties)
                    && self.has_columns(&create) =>
            {
                return Ok(());
            }
            Some(_) => {
                create.or_replace = true;
                create
                    .properties
                    .retain(|it| !TOPIC_SIZE.contains(&it.name.as_str()));
                Verb::Change
            }
        };
        self.command_as(verb, &label, &terminated(&Statement::CreateSource(create)))
    }

    /// The registry gives a stream the key or the value that its statement leaves out.
    fn has_columns(&self, create: &CreateSource) -> bool {
        let catalogue = self.engine.ksql().catalogue();
        let Some(source) = catalogue.source(&create.name) else {
            return false;
        };

        let part = |columns: &[text::Column], is_value: bool| {
            let own = columns
                .iter()
                .filter(|it| (it.role == text::ColumnRole::Value) == is_value);
            Vec::from_iter(own.map(|it| (it.name.clone(), catalogue.resolved(&it.kind).ok())))
        };
        let fits = |is_value: bool, format: ksql_plan::catalogue::Format| {
            let wanted = part(&create.columns, is_value);
            let is_inferred = wanted.is_empty() && format.infers_schema();
            is_inferred || wanted == part(&source.schema.0, is_value)
        };

        let has_key = fits(false, source.formats.key_format.format);
        let has_value = fits(true, source.formats.value_format.format);
        has_key && has_value
    }

    fn derived_source(&mut self, parsed: &ParsedStatement, mut create: CreateAs) -> Result<()> {
        let label = self.declare_in_ksql(&create.kind.to_string(), &create.name)?;
        let Some(stored) = self.stored_statement(&create.name)? else {
            if self.request.is_test {
                create
                    .properties
                    .retain(|it| !TOPIC_SIZE.contains(&it.name.as_str()));
                return self.command_as(
                    Verb::Create,
                    &label,
                    &terminated(&Statement::CreateAs(create)),
                );
            }
            return self.command_as(Verb::Create, &label, &parsed.text);
        };
        self.finish_rebuild(&create.name, &label)?;

        let is_same = matches!(&stored, Statement::CreateAs(old) if old.kind == create.kind && old.query.to_string() == create.query.to_string() && has_properties(&old.properties, &create.properties));
        create.or_replace = true;
        create.if_not_exists = false;
        let replacement = terminated(&Statement::CreateAs(create.clone()));
        let id = self.engine.ksql().creating_query(&create.name);
        let running = self
            .engine
            .ksql()
            .queries()
            .find(|(known, _)| Some(*known) == id.as_deref());
        if is_same
            && running.is_none_or(|(_, query)| {
                self.has_settings(query)
                    && self.has_present_copies(query, &create.query, &replacement)
            })
        {
            return Ok(());
        }

        let keeps_kind = self
            .engine
            .ksql()
            .catalogue()
            .source(&create.name)
            .is_some_and(|it| it.kind == create.kind);
        match (self.command_as(Verb::Change, &label, &replacement), id) {
            (Err(error), Some(id)) if keeps_kind && error.code() == codes::INVALID_STATEMENT => {
                let mut clause = RebuildClause::default();
                clause.properties = create.properties;
                clause.query = Some(create.query);
                self.rebuild(&label, (&id, &create.name), clause)
            }
            (outcome, _) => outcome,
        }
    }

    /// Whether a query has the file's settings, apart from those that count only at its creation.
    /// The choice for histories is a setting of the session too, but concerns only materialized views.
    fn has_settings(&self, running: &PersistentQuery) -> bool {
        let mut settings = self.client.session.properties.iter().filter(|(name, _)| {
            !name.ends_with("auto.offset.reset")
                && !name.ends_with(".dialect")
                && name.as_str() != HISTORY
        });
        settings.all(|(name, value)| running.properties.get(name).is_some_and(|it| it == value))
    }

    /// Whether the plan of a query has the present text of its views and functions.
    fn has_present_copies(
        &self,
        running: &PersistentQuery,
        query: &Query,
        replacement: &str,
    ) -> bool {
        let old = &running.plan.physical_plan;
        let has_copies = !old.definitions().is_empty()
            || query
                .sources()
                .iter()
                .any(|it| self.engine.ksql().catalogue().view(it).is_some());
        let has_same_plan = || {
            let write = self
                .parse(replacement)
                .and_then(|it| self.prepare(&it))
                .ok()
                .flatten()?;
            Some(
                serde_json::to_value(&write.query()?.physical_plan).ok()
                    == serde_json::to_value(old).ok(),
            )
        };
        !has_copies || has_same_plan() == Some(true)
    }

    /// An edited statement takes over from a query into the same stream whose text has left the file.
    fn insert(&mut self, parsed: &ParsedStatement, target: &str, query: &Query) -> Result<()> {
        let label = format!("query into {target} from {}", query.sources().join(", "));
        let text = parsed.statement.to_string();
        self.declare(&label, Removal::Insert(text.clone()))?;
        self.finish_rebuild(target, &label)?;

        let running = inserts(&self.engine);
        if running.values().any(|it| *it == text) {
            return Ok(());
        }

        let Some(id) = self.predecessor(&label) else {
            return self.command_as(Verb::Create, &label, &parsed.text);
        };

        let mut clause = RebuildClause::default();
        clause.query = Some(query.clone());
        self.rebuild(&label, (&id, target), clause)
    }

    /// Returns the id of this deployment's `INSERT INTO` that has a label, and has left the file.
    fn predecessor(&self, label: &str) -> Option<String> {
        let statements = with_variables(&self.request.script, self.request.variables.clone());
        let in_file = Vec::from_iter(
            statements
                .iter()
                .filter_map(|it| Some(self.parse(it).ok()?.statement.to_string())),
        );
        let has_label = |text: &str| {
            self.stored
                .member(&Removal::Insert(text.to_owned()))
                .is_some_and(|it| it.label == label)
        };

        let (id, _) = inserts(&self.engine)
            .into_iter()
            .find(|(_, text)| !in_file.contains(text) && has_label(text))?;
        Some(id)
    }

    fn rebuild(
        &mut self,
        label: &str,
        (id, sink): (&str, &str),
        mut clause: RebuildClause,
    ) -> Result<()> {
        let statement = |clause: &RebuildClause| format!("ALTER QUERY {} {clause};", quoted(id));
        let guarantees = Guarantees {
            environment: Arc::clone(&self.client.service.environment),
            engine: Arc::clone(&self.client.service.engine),
        };
        let obstacle = |clause: &RebuildClause| -> Result<Option<Error>> {
            let write = self.prepare(&self.parse(&statement(clause))?)?;
            Ok(write.and_then(|it| {
                let check = check_rebuild(&guarantees, &it.command.statement, &it);
                self.client.wait(check).err()
            }))
        };

        // An obstacle is a loss if accepting that removes it.
        let loss = obstacle(&clause)?;
        clause.accepts_loss = loss.is_some();
        if let Some(error) = obstacle(&clause)? {
            return Err(error);
        }

        self.command(&statement(&clause))?;
        self.push(Action::AwaitRebuilds(sink.to_owned()));
        self.note(
            Verb::Rebuild,
            label,
            loss.map(|it| it.message().lines().take(1).collect()),
        );
        self.is_incomplete = true;
        Ok(())
    }

    /// Defers a statement while a query into its stream or table is rebuilt.
    fn finish_rebuild(&mut self, sink: &str, label: &str) -> Result<()> {
        if self.engine.ksql().rebuilds().all(|it| it.new.sink != sink) {
            return Ok(());
        }

        if self
            .committed
            .ksql()
            .rebuilds()
            .any(|it| it.new.sink == sink)
        {
            self.push(Action::AwaitRebuilds(sink.to_owned()));
            self.note(Verb::Finish, label, None);
        }
        self.is_incomplete = true;
        Err(Error::new(
            codes::INVALID_STATEMENT,
            format!("{sink} is being rebuilt"),
        ))
    }

    fn stored_statement(&self, name: &str) -> Result<Option<Statement>> {
        let right = required::on_source(&self.engine, web::Operation::Describe, name);
        self.scope()?.execution.require(Vec::from_iter(right))?;
        Ok(self.engine.ksql().statement_of(name).and_then(parse_ksql))
    }

    fn declare_in_ksql(&mut self, keyword: &str, name: &str) -> Result<String> {
        let label = format!("{} {name}", keyword.to_lowercase());
        self.declare(
            &label,
            Removal::Ksql(format!("DROP {keyword} IF EXISTS {};", quoted(name))),
        )?;
        Ok(label)
    }

    fn command_as(&mut self, verb: Verb, label: &str, statement: &str) -> Result<()> {
        if self.command(statement)? {
            self.note(verb, label, None);
        }
        Ok(())
    }

    /// Adds a step, unless it changes nothing, and returns whether it has.
    pub(super) fn command(&mut self, statement: &str) -> Result<bool> {
        let parsed = self.parse(statement)?;
        let Some(write) = self.prepare(&parsed)? else {
            let Statement::DropConnector { name, .. } = &parsed.statement else {
                return Ok(false);
            };
            let exists = self
                .client
                .wait(self.client.worker()?.settings(name))?
                .is_some();
            if exists {
                self.push(Action::Ksql(parsed.text));
            }
            return Ok(exists);
        };

        if let Some(topic) = &write.creates {
            let size = TopicInfo {
                partitions: topic.partitions,
                replicas: topic.replicas.map_or(1, i32::from),
            };
            self.topics.insert(topic.name.clone(), size);
        }
        Arc::make_mut(&mut self.engine).apply_next(&write);
        self.push(Action::Ksql(parsed.text));
        Ok(true)
    }

    /// Checks a statement and its caller's rights. Returns its command, if it has one.
    pub(super) fn prepare(&self, parsed: &ParsedStatement) -> Result<Option<Box<Write>>> {
        let Self { client, engine, .. } = self;
        let statement = &parsed.statement;
        client.wait(
            client
                .access
                .require(required::before_preparing(engine, statement)),
        )?;
        for id in schema_ids(statement) {
            client.wait(require_schema(
                &client.service.environment,
                &client.access,
                id,
            ))?;
        }

        check_readable(engine, statement).map_err(refused)?;
        let outcome = KsqlPlanner::new(engine)
            .prepare(
                parsed,
                &mut Session::clone(&client.session),
                &self.topics,
                0,
            )
            .map_err(refused)?;
        check_writable(&outcome, engine).map_err(refused)?;
        client.wait(
            client
                .access
                .require(required::of_outcome(engine, statement, &outcome)),
        )?;
        Ok(match outcome {
            Outcome::Write(write) => Some(write),
            _ => None,
        })
    }

    fn parse(&self, statement: &str) -> Result<ParsedStatement> {
        parse_statement(&self.engine, statement, &self.client.session)
            .map_err(|error| Error::new(SqlState::SYNTAX_ERROR, error))
    }
}

/// A rebuild writes the topic into the statement that it stores.
fn has_properties(stored: &[Property], wanted: &[Property]) -> bool {
    let names_topic = wanted.iter().any(|it| it.name == "KAFKA_TOPIC");
    let lasting = |all: &[Property]| {
        let kept = all.iter().filter(|it| {
            !TOPIC_SIZE.contains(&it.name.as_str()) && (names_topic || it.name != "KAFKA_TOPIC")
        });
        BTreeMap::from_iter(kept.map(|it| (it.name.clone(), it.value.to_string())))
    };
    lasting(stored) == lasting(wanted)
}

fn refused(error: impl Into<text::Error>) -> Error {
    Error::new(codes::INVALID_STATEMENT, error.into())
}
