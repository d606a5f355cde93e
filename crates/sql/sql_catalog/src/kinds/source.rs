//! What all sources that follow a database share, and the list of their kinds.

pub mod mysql;
pub mod postgres;

use super::{
    CLASS,
    address::DatabaseAddress,
    given::{GivenOptions, is_reserved, only_for_plain_connectors},
};
use crate::options::{
    declared::{CONNECTIONS, PASSWORD, URL, USER},
    invalid,
};
use connect_api::config_def::{Password, Settings};
use postgres::Postgres;
use query::{
    Result,
    definition::{CreateDatabaseSource, DatabaseSystem, OptionValue},
};
use serde::{Deserialize, Serialize};
use table::source::{CHOICE_SETTING, REVISION_SETTING, choice::Choice, choice_to_setting};

/// The value of a setting that Debezium requires, and for which the URL counts.
pub(super) const FROM_URL: &str = "-";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseSource {
    pub database: Database,
    pub url: String,
    pub user: Option<String>,
    pub password: Option<String>,
    pub connections: Option<String>,
    /// What it takes from its database.
    pub choice: Choice,
    /// Has another value after each `ALTER SOURCE ... SET`.
    pub revision: Option<String>,
    /// What the statement gives to the connector under that one's own names.
    pub connector_settings: Settings,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Database {
    Postgres(Postgres),
    Mysql,
}

impl DatabaseSource {
    pub fn read(create: &CreateDatabaseSource) -> Result<Self> {
        let options = GivenOptions::new(&create.options)?;
        let source = Self::from_options(create.system, options, create.choice.clone())?;

        if let Some(key) = source.connector_settings.keys().find(|it| is_reserved(it)) {
            return Err(only_for_plain_connectors(key));
        }
        if let Database::Postgres(postgres) = &source.database {
            postgres.check()?;
        }
        Ok(source)
    }

    pub(super) fn from_options(
        system: DatabaseSystem,
        mut options: GivenOptions,
        choice: Choice,
    ) -> Result<Self> {
        let (database, statement) = match system {
            DatabaseSystem::Postgres => (
                Database::Postgres(Postgres::read(&mut options)?),
                postgres::OPTIONS,
            ),
            DatabaseSystem::Mysql => (Database::Mysql, mysql::OPTIONS),
        };
        Ok(Self {
            database,
            url: options.require(&URL)?,
            user: options.take(&USER)?,
            password: options.take(&PASSWORD)?,
            connections: options.take(&CONNECTIONS)?,
            choice,
            revision: None,
            connector_settings: options.finish(&statement)?,
        })
    }

    /// Takes the options of `ALTER SOURCE ... SET`.
    pub fn set_connection(&mut self, given: &[(String, OptionValue)]) -> Result<()> {
        let mut options = GivenOptions::new(given)?;
        for (name, value) in &options.0 {
            if ![URL.name, USER.name, PASSWORD.name].contains(&name.as_str()) {
                let message =
                    format!("ALTER SOURCE sets only url, user and password, and not {name}");
                return Err(invalid(message).with_hint(
                    "To change another option, give the whole statement to mainstem sql apply.",
                ));
            }
            // Connect would put the earlier password there, which the catalog then lacks.
            if value.contains(Password::HIDDEN) {
                let message = format!("the option {name} has {}", Password::HIDDEN);
                return Err(invalid(message).with_hint("Write the password itself, or a SECRET."));
            }
        }

        if let Some(url) = options.take(&URL)? {
            self.url = url;
        }
        self.user = options.take(&USER)?.or(self.user.take());
        self.password = options.take(&PASSWORD)?.or(self.password.take());
        Ok(())
    }

    /// Returns the word after `FROM`.
    pub fn system(&self) -> &'static str {
        match self.database {
            Database::Postgres(_) => "postgres",
            Database::Mysql => "mysql",
        }
    }

    pub fn is_postgres(&self) -> bool {
        matches!(self.database, Database::Postgres(_))
    }

    /// Returns the settings of its connector.
    pub fn settings(&self, name: &str, id: u64) -> Settings {
        let (class, of_kind) = match &self.database {
            Database::Postgres(postgres) => (postgres::CLASS, postgres.settings()),
            Database::Mysql => (mysql::CLASS, Vec::new()),
        };
        let shared = [
            (CLASS, Some(class.to_owned())),
            ("mainstem.source.name", Some(name.to_owned())),
            ("mainstem.source.id", Some(format!("{id:016x}"))),
            ("mainstem.source.url", Some(self.url.clone())),
            ("database.user", self.user.clone()),
            ("database.password", self.password.clone()),
            ("mainstem.source.connections", self.connections.clone()),
            (CHOICE_SETTING, choice_to_setting(&self.choice)),
            (REVISION_SETTING, self.revision.clone()),
        ];

        let mut settings = self.connector_settings.clone();
        for (key, value) in shared.into_iter().chain(of_kind) {
            settings.extend(value.map(|it| (key.to_owned(), it)));
        }

        let required = ["database.hostname", "database.user"].into_iter();
        for key in required.chain(self.is_postgres().then_some("database.dbname")) {
            settings
                .entry(key.to_owned())
                .or_insert_with(|| FROM_URL.to_owned());
        }
        settings
    }

    /// Whether its log has the changes of a database. That of MySQL has all databases of a server.
    pub(super) fn has_log_of(&self, other: &DatabaseAddress) -> bool {
        let own = DatabaseAddress::of(&self.url);
        own.has_server_of(other) && (!self.is_postgres() || own.database == other.database)
    }

    /// Whether it takes every new table of a schema, which MySQL also calls a database.
    pub(super) fn takes_schema(&self, schema: &str) -> bool {
        let is_named = self.choice.schemas.iter().any(|it| it == schema);
        match &self.database {
            Database::Postgres(postgres) => {
                postgres.publication.is_none() && (is_named || self.choice.takes_all_tables())
            }
            Database::Mysql => is_named,
        }
    }
}
