//! Leads from the shared engine to this dialect's state, and has what needs both.
use super::{
    Action, Command, KsqlState, Result, StatementError, Write,
    rebuild::{self, Phase, Rebuild},
};
use ksql_plan::{
    plan::{Plan, Settings},
    text::{self, QuerySelection},
};
use schema::registry::Registry;
use sql_catalog::engine::{Catalog, Engine, Session, settings::override_with};
use std::{collections::BTreeMap, sync::Arc};

/// Returns an engine without commands, whose guest is this dialect. The caller has reviewed the
/// settings.
pub fn new_engine(settings: BTreeMap<String, String>) -> Engine {
    Engine::new(Catalog::new(settings), Box::new(KsqlState::default()))
}

/// The methods of an engine from [`new_engine`].
pub trait KsqlEngine {
    fn ksql(&self) -> &KsqlState;

    fn ksql_mut(&mut self) -> &mut KsqlState;

    /// Takes columns that statements leave out from this registry.
    fn with_registry(self, registry: Option<Arc<dyn Registry>>) -> Self;

    /// Gives `UUID()` and `RANDOM()` other values than on other servers.
    fn with_seed(self, seed: u64) -> Self;

    fn with_library(self, library: Option<Arc<wasm::Library>>) -> Self;

    /// Takes a record of the command topic, and says which queries must start or stop.
    fn apply_record(
        &mut self,
        offset: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Vec<Action>;

    /// Takes a command as if it were the next record of the command topic.
    fn apply_next(&mut self, write: &Write) -> Vec<Action>;

    /// Returns the command for a statement, with the settings that it is replayed with.
    fn command(&self, statement: &str, session: &Session, plan: Option<Plan>) -> Command;

    /// Returns the command that ends the present phase of a rebuild.
    fn transition(&self, rebuild: &Rebuild, next: Option<Phase>) -> Write;

    /// Returns the ids of the queries that a statement names.
    fn chosen(&self, selection: &QuerySelection) -> Result<Vec<String>>;

    /// The settings that a query runs with: those of the server, and over them those of the session that made it.
    fn settings_of(&self, query: &str) -> BTreeMap<String, String>;

    /// The settings with which the statements of a session are planned.
    fn settings_for(&self, session: &Session) -> Settings;

    /// Returns the timeout of a statement, or else the value of a setting.
    fn timeout_ms(&self, timeout: Option<text::Span>, session: &Session, setting: &str) -> i64;

    /// Replaces the variables in a statement, unless the session has turned that off.
    fn substitute(&self, statement: &str, session: &Session) -> Result<String>;

    /// Checks that clients may insert rows.
    fn check_inserts(&self) -> std::result::Result<(), StatementError>;
}

impl KsqlEngine for Engine {
    fn ksql(&self) -> &KsqlState {
        self.guest_as()
    }

    fn ksql_mut(&mut self) -> &mut KsqlState {
        self.parts_mut().1
    }

    fn with_registry(mut self, registry: Option<Arc<dyn Registry>>) -> Self {
        self.ksql_mut().registry = registry;
        self
    }

    fn with_seed(mut self, seed: u64) -> Self {
        self.ksql_mut().next_seed = Arc::new(seed.into());
        self
    }

    fn with_library(mut self, library: Option<Arc<wasm::Library>>) -> Self {
        self.ksql_mut().functions.library = library;
        self
    }

    fn apply_record(
        &mut self,
        offset: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Vec<Action> {
        self.apply(offset, key, value);
        std::mem::take(&mut self.ksql_mut().actions)
    }

    fn apply_next(&mut self, write: &Write) -> Vec<Action> {
        let offset = self.next_offset();
        self.apply_record(offset, Some(&write.id.as_key()), Some(&write.value()))
    }

    fn command(&self, statement: &str, session: &Session, plan: Option<Plan>) -> Command {
        Command {
            common: self.new_command(statement, session),
            plan,
        }
    }

    fn transition(&self, rebuild: &Rebuild, next: Option<Phase>) -> Write {
        rebuild::transition(self, rebuild, next)
    }

    fn chosen(&self, selection: &QuerySelection) -> Result<Vec<String>> {
        self.ksql().selected_ids(self, selection)
    }

    fn settings_of(&self, query: &str) -> BTreeMap<String, String> {
        self.ksql().settings_of(self, query)
    }

    fn settings_for(&self, session: &Session) -> Settings {
        let mut settings = self.server_settings().clone();
        override_with(&mut settings, &session.properties);
        Settings(settings)
    }

    fn timeout_ms(&self, timeout: Option<text::Span>, session: &Session, setting: &str) -> i64 {
        timeout
            .map(text::Span::milliseconds)
            .or_else(|| self.number(session, setting))
            .unwrap_or_default()
    }

    fn substitute(&self, statement: &str, session: &Session) -> Result<String> {
        if self.is_enabled(session, "ksql.variable.substitution.enable") {
            text::substitute(statement, &session.variables)
        } else {
            Ok(statement.to_owned())
        }
    }

    fn check_inserts(&self) -> std::result::Result<(), StatementError> {
        if self.is_enabled(&Session::default(), "ksql.insert.into.values.enabled") {
            Ok(())
        } else {
            Err(StatementError::InsertsDisabled)
        }
    }
}
