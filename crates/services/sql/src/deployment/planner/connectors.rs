//! Plans what Kafka Connect runs: database sources, sinks and plain connectors.
use super::{Action, Planner, Verb, kafka_sinks::take_accepted_loss, objects::qualified};
use crate::deployment::file::digest;
use ksql::connectors::settings_of;
use ksql_plan::text::{ParsedStatement, Property, quoted};
use query::{
    Result,
    definition::{
        Change, CreateDatabaseSource, CreateSink, Existing, Kind, Name, OptionValue, SinkInput,
    },
    quote_identifier,
};
use serde_json::Value;
use sql_catalog::{
    catalog::{
        connectors::{ManagedConnector, Role},
        deployments::Removal,
    },
    kinds::{sink::Sink, source::DatabaseSource},
};
use sql_relations::connectors::clause::source_clause;
use sql_runtime::{connect_worker::has_settings, rights::credentials::are_checked_by_connect};
use sql_statements::statements::{
    choice_warnings::choice_warnings,
    connectors::{require_creator, require_operator, require_owner, status},
    editor::Editor,
};
use web::Operation;

impl Planner<'_> {
    pub(super) fn database_source(
        &mut self,
        text: &str,
        create: &CreateDatabaseSource,
    ) -> Result<()> {
        let label = self.declare_object(Kind::Source, &quote_identifier(&create.name))?;
        let Some(old) = self.engine.objects().database_source(&create.name).cloned() else {
            self.edit_as(
                Verb::Create,
                &label,
                text,
                Change::CreateDatabaseSource(create.clone()),
            )?;
            self.push(Action::Commit);
            self.is_incomplete = true;
            return Ok(());
        };
        require_owner(&self.scope()?, &old)?;

        let mut source = DatabaseSource::read(create)?;
        source.revision.clone_from(&old.source().revision);
        let mut new = old.with_source(source);
        if new.settings() != old.settings() {
            new.clause = source_clause(create);
            let warnings = choice_warnings(&self.scope()?, &old, &new)?;
            for warning in warnings {
                self.plan.report.warn(warning);
            }
            self.configure(Verb::Change, &label, new)?;
        } else if !self.provide(&label, &old)? && !self.lacks_tables(&old) {
            return Ok(());
        }
        self.push(Action::AwaitTables(old));
        self.is_incomplete = true;
        Ok(())
    }

    /// Whether a crash may have interrupted the wait for its first snapshot.
    fn lacks_tables(&self, source: &ManagedConnector) -> bool {
        self.is_first_round
            && self
                .engine
                .objects()
                .relations
                .values()
                .all(|it| it.schema != source.schema)
    }

    pub(super) fn sink(&mut self, text: &str, create: &CreateSink) -> Result<()> {
        let name = qualified(&create.name);
        let label = self.declare_object(Kind::Sink, &name.to_string())?;
        let running = self.committed.objects().find_sink(&name, &[]).cloned();
        let mut create = create.clone();
        if let Some(running) = &running {
            keep_merged_schemas(running, &mut create);
            keep_text_decimals(running, &mut create);
        }

        if let Some(old) = self.engine.objects().find_sink(&name, &[]).cloned() {
            require_owner(&self.scope()?, &old)?;
            if self.is_same_sink(&old, &create)? {
                self.provide(&label, &old)?;
                return self.restore_sink(&name, &label);
            }
            self.displace_sink(&old, &name, &label)?;
        }

        let verb = running.as_ref().map_or(Verb::Create, |_| Verb::Rebuild);
        self.edit_as(verb, &label, text, Change::CreateSink(create))?;
        self.restore_sink(&name, &label)
    }

    /// Plans a sink with a view of its own. A changed one is replaced, and so repeats no event.
    pub(super) fn query_sink(&mut self, text: &str, mut create: CreateSink) -> Result<()> {
        let name = qualified(&create.name);
        let label = self.declare_object(Kind::Sink, &name.to_string())?;
        self.drop_renamed_sink(&create)?;
        let mut new = Editor::new(&self.scope()?)?.new_query_sink(&create)?;
        let accepts_loss = take_accepted_loss(&mut new.view.query.options);

        let old_view = self.engine.objects().find_sink_view(&name, &[]).cloned();
        if let Some(old) = self.engine.objects().find_sink(&name, &[]).cloned() {
            require_owner(&self.scope()?, &old)?;
            let has_same_target =
                new.connector.has_options_of(&old) && old.target() == new.connector.target();
            match &old_view {
                Some(view) if has_same_target && self.is_unchanged(view, &new.view.query)? => {
                    self.finish_swap(view, &label);
                    self.provide(&label, &old)?;
                    return self.restore_sink(&name, &label);
                }
                Some(_) => {}
                None => self.displace_sink(&old, &name, &label)?,
            }
        }

        self.swap_inputs(&new.view.query);
        create.existing = Existing::Replace;
        self.edit(text, Change::CreateSink(create))?;
        if self.displaced.sinks.contains_key(&label) {
            match self.displaced.views.remove(&label) {
                Some(displaced) if new.connector.delivers_events() => {
                    self.note_repeated_events(&name, &label, &displaced);
                }
                _ => self.note(Verb::Rebuild, &label, None),
            }
        }
        if accepts_loss {
            self.accept_loss_of(&label);
        }
        self.restore_sink(&name, &label)
    }

    fn displace_sink(&mut self, old: &ManagedConnector, name: &Name, label: &str) -> Result<()> {
        self.edit_by(&format!("DROP SINK {name}"))?;
        self.displaced.add_sink(label.to_owned(), old);
        self.record_displaced();
        Ok(())
    }

    /// Lets an alert that was created again go on at its position, if it reads the same log.
    fn restore_position(&mut self, name: &Name, label: &str) -> Result<()> {
        let old = self.displaced.alerts.remove(label);
        let new = self.engine.objects().find_sink(name, &[]).cloned();
        let Some((old, new)) = old.zip(new).filter(|(_, new)| new.sends_alerts()) else {
            return Ok(());
        };

        // Only its owner may change the settings of a connector that stays.
        if self.has_same_input(&old, &new) && require_creator(&self.scope()?, &old).is_ok() {
            self.push(Action::InheritPosition(Box::new(old)));
            self.note(Verb::Change, label, None);
        } else {
            self.plan.report.warn(format!(
                "the {label} starts anew, and posts all present rows"
            ));
        }
        Ok(())
    }

    fn has_same_input(&self, old: &ManagedConnector, new: &ManagedConnector) -> bool {
        let (Role::RelationSink { input: before, .. }, Role::RelationSink { input: now, .. }) =
            (&old.role, &new.role)
        else {
            return old.role == new.role;
        };

        // A view that was dropped for a change has another id now, but still its topic.
        let committed = self.committed.objects();
        let dropped = committed.dropped.values().map(|(view, _)| view);
        let earlier = committed
            .relations
            .values()
            .chain(dropped)
            .find(|it| it.id == *before);
        let topic = self.engine.objects().relations[now].topic();
        old.target() == new.target() && earlier.is_none_or(|it| it.topic() == topic)
    }

    /// Gives a sink that was created again the position and the owner that it had before.
    fn restore_sink(&mut self, name: &Name, label: &str) -> Result<()> {
        let Some(privileges) = self.displaced.sinks.remove(label) else {
            return Ok(());
        };

        self.restore_position(name, label)?;
        if let Some(owner) = privileges.owner() {
            let role = quote_identifier(owner.principal());
            self.edit_by(&format!("ALTER SINK {name} OWNER TO {role}"))?;
        }
        self.record_displaced();
        Ok(())
    }

    fn is_same_sink(&self, old: &ManagedConnector, create: &CreateSink) -> Result<bool> {
        let has_same_options = |new: &Sink| old.sink().is_some_and(|it| new.has_options_of(it));

        Ok(match (&create.input, &old.role) {
            (SinkInput::Schema(schema), Role::SchemaSink { input, except }) => {
                let (sink, table) = Sink::of_tables(create, schema)?;
                schema == input
                    && *except == create.except_tables.iter().cloned().collect()
                    && table.is_none()
                    && has_same_options(&sink)
            }
            (SinkInput::Relation(name), Role::RelationSink { input, target }) => {
                let view = self.scope()?.visible(name)?;
                let (sink, table) = Sink::of_tables(create, &view.schema)?;
                view.id == *input
                    && has_same_options(&sink)
                    && table.unwrap_or(view.name) == *target
            }
            _ => false,
        })
    }

    /// Configures the connector if a crash has come between the command and Connect, and says so.
    fn provide(&mut self, label: &str, connector: &ManagedConnector) -> Result<bool> {
        let state = status(&self.client, connector)?.state;
        let is_unfinished = matches!(state.as_str(), "missing" | "outdated");
        if is_unfinished {
            self.configure(Verb::Finish, label, connector.clone())?;
        }
        Ok(is_unfinished)
    }

    fn configure(&mut self, verb: Verb, label: &str, connector: ManagedConnector) -> Result<()> {
        let scope = self.scope()?;
        require_operator(&scope, &connector)?;
        require_creator(&scope, &connector)?;
        if !are_checked_by_connect(&self.engine) {
            scope
                .execution
                .require(vec![Operation::Alter.on_cluster()])?;
        }

        self.push(Action::Configure(Box::new(connector)));
        self.note(verb, label, None);
        Ok(())
    }

    pub(super) fn plain_connector(
        &mut self,
        parsed: &ParsedStatement,
        name: &str,
        properties: &[Property],
    ) -> Result<()> {
        let label = format!("connector {name}");
        let removal = Removal::Ksql(format!("DROP CONNECTOR IF EXISTS {};", quoted(name)));
        let mut wanted = settings_of(properties);
        wanted.insert("name".to_owned(), name.into());
        wanted.sort_keys();

        let digest = Some(digest(&Value::from(wanted.clone()).to_string()));
        let was_edited = self
            .stored
            .member(&removal)
            .is_some_and(|it| it.digest != digest);
        self.declare(&label, removal)?;
        self.members
            .last_mut()
            .expect("it was just declared")
            .digest = digest;

        // A change needs the same rights as the statement.
        self.prepare(parsed)?;
        match self.client.wait(self.client.worker()?.settings(name))? {
            Some(found) if !was_edited && has_settings(&found, &wanted) => {}
            Some(_) => {
                self.push(Action::ConfigurePlain(name.to_owned(), wanted.into()));
                self.note(Verb::Change, &label, None);
            }
            None => {
                self.push(Action::Ksql(parsed.text.clone()));
                self.note(Verb::Create, &label, None);
            }
        }
        Ok(())
    }
}

/// A file that leaves the option out must not move a sink's tables into other schemas.
fn keep_merged_schemas(old: &ManagedConnector, create: &mut CreateSink) {
    let is_affected = old.needs_merge_option()
        && create.system == old.system()
        && matches!(create.input, SinkInput::Schema(_));

    if is_affected && create.options.iter().all(|(name, _)| name != "schemas") {
        let value = OptionValue::Plain("merge".to_owned());
        create.options.push(("schemas".to_owned(), value));
    }
}

/// Nor must it change the types of the columns in SQLite.
fn keep_text_decimals(old: &ManagedConnector, create: &mut CreateSink) {
    let is_affected =
        old.sink().is_some_and(Sink::needs_exact_option) && create.system == old.system();
    if is_affected && create.options.iter().all(|(name, _)| name != "decimals") {
        let value = OptionValue::Plain("exact".to_owned());
        create.options.push(("decimals".to_owned(), value));
    }
}
