//! `INTO JDBC`: PostgreSQL, MySQL, MariaDB and SQLite.
use super::{
    DECIMALS, DELIVERY_OPTIONS, Sink, ZERO_DATES,
    derived::DerivedSettings,
    target::{Input, TargetKind},
};
use crate::{
    kinds::{
        CLASS,
        address::{DatabaseAddress, UserRole, canonical_url, may_be_same_path},
        given::GivenOptions,
        source::DatabaseSource,
    },
    options::{
        declared::{PASSWORD, SCHEMA, URL, USER, options},
        invalid,
        statements::Statement,
        values::{Choice, Columns},
    },
};
use connect_api::table_sink;
use query::{Column, Result};
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement = Statement::of_connector(
    &[
        &URL,
        &USER,
        &PASSWORD,
        &SCHEMA,
        &PRIMARY_KEY,
        &SCHEMAS,
        &TRIGGERS,
        &NEW_COLUMNS,
    ],
    DELIVERY_OPTIONS,
);

options! {
    /// The columns by which the sink upserts its rows. It then leaves the table's other rows and
    /// columns alone.
    PRIMARY_KEY: Columns = Columns, "primary_key";
    /// With `keep`, the tables of a database's other schemas go into schemas of the same names. That
    /// is the default in PostgreSQL, unless the sink has the option `schema`.
    SCHEMAS: Choice<Schemas> = Choice::of(&[
        ("merge", Schemas::Merge),
        ("keep", Schemas::Keep),
    ]), "schemas";
    /// With `skip`, the target's triggers and foreign keys do not act on the sink's rows. That is the
    /// default if the sink's user may do it. Otherwise a table with a trigger needs `fire`.
    TRIGGERS: Choice<Triggers> = Choice::of(&[
        ("fire", Triggers::Fire),
        ("skip", Triggers::Skip),
    ]), "triggers";
    /// With `add`, the sink adds new columns also to tables that it has not created. By default it
    /// stops such a table.
    NEW_COLUMNS: Choice<NewColumns> = Choice::of(&[
        ("stop", NewColumns::Stop),
        ("add", NewColumns::Add),
    ]), "new_columns";
}

/// The prefixes of the settings that the connector uses for tables. Its others are about records.
const TABLE_SETTINGS: [&str; 3] = ["connection.", "consumer.override.", "errors."];
/// The key of a table that a sink creates for events.
const EVENT_KEY: [&str; 3] = ["_topic", "_partition", "_offset"];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Jdbc {
    pub url: String,
    pub user: Option<String>,
    pub password: Option<String>,
    pub schema: Option<String>,
    #[serde(default)]
    pub primary_key: Vec<String>,
    pub schemas: Option<Schemas>,
    pub triggers: Option<Triggers>,
    pub new_columns: Option<NewColumns>,
    pub defaults: ReplicaDefaults,
}

/// What a sink of tables does where its statement is silent, so that it writes as a replica would.
/// A sink of an earlier release has none of it: its triggers fire, its schemas are merged, and
/// SQLite gets its decimals as text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaDefaults {
    /// Whether it skips triggers if it may, and otherwise refuses a table that has one.
    pub avoids_triggers: bool,
    /// Whether SQLite gets decimals as numbers.
    #[serde(default)]
    pub writes_numbers: bool,
    /// Whether events are written as the rows of tables are. Otherwise the plain connector writes
    /// them, whose tables have other types.
    #[serde(default)]
    pub appends_events: bool,
    pub schemas: Option<Schemas>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Schemas {
    Merge,
    Keep,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Triggers {
    Fire,
    Skip,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NewColumns {
    Stop,
    Add,
}

impl TargetKind for Jdbc {
    fn read(options: &mut GivenOptions, input: Input<'_>) -> Result<Self> {
        let jdbc = Self {
            url: options.require(&URL)?,
            user: options.take(&USER)?,
            password: options.take(&PASSWORD)?,
            schema: options.take(&SCHEMA)?,
            primary_key: options.take(&PRIMARY_KEY)?.unwrap_or_default(),
            schemas: options.take(&SCHEMAS)?,
            triggers: options.take(&TRIGGERS)?,
            new_columns: options.take(&NEW_COLUMNS)?,
            defaults: ReplicaDefaults {
                avoids_triggers: true,
                writes_numbers: false,
                appends_events: false,
                schemas: None,
            },
        };

        if jdbc.schemas.is_some() && !input.is_whole_schema {
            return Err(invalid("the option schemas is only for a sink FROM SCHEMA")
                .with_hint("The options schema and table say where a single table goes."));
        }
        if !jdbc.primary_key.is_empty() && input.is_whole_schema {
            let message = "the option primary_key is not for a sink FROM SCHEMA";
            return Err(invalid(message).with_hint("Give that table a sink of its own."));
        }
        Ok(jdbc)
    }

    fn configure(&self, sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(CLASS, "io.confluent.connect.jdbc.JdbcSinkConnector");
        settings.fix("connection.url", &self.url);
        settings.fix_if_set("connection.user", self.user.as_ref());
        settings.fix_if_set("connection.password", self.password.as_ref());

        if !self.primary_key.is_empty() {
            settings.fix(table_sink::PRIMARY_KEY, &self.primary_key.join(","));
        }

        match &sink.events {
            Some(_) if self.defaults.appends_events => {
                settings.fix(table_sink::APPENDS, "true");
                self.configure_tables(settings);
            }
            Some(events) => self.configure_events(&events.table, settings),
            None => self.configure_tables(settings),
        }
        let writes_numbers = self.defaults.writes_numbers || self.defaults.appends_events;
        if writes_numbers && sink.decimals.is_none() {
            settings.fix(table_sink::DECIMALS, "auto");
        }
    }

    fn ignores(&self, setting: &str) -> bool {
        !TABLE_SETTINGS.iter().any(|it| setting.starts_with(it))
    }

    fn forget_tuning(&mut self) {
        let role = if self.is_mysql() || self.schema.is_some() {
            self.user = None;
            UserRole::OnlyLogsIn
        } else {
            UserRole::ChoosesSchema
        };
        if !self.is_sqlite() {
            self.url = canonical_url(&self.url, role);
        }

        self.password = None;
        self.triggers = None;
        self.defaults.avoids_triggers = false;
        self.defaults.appends_events = false;
    }

    fn check_columns(&self, columns: &[Column]) -> Result<()> {
        for (position, name) in self.primary_key.iter().enumerate() {
            if self.primary_key[..position].contains(name) {
                return Err(invalid(format!("primary_key names {name} twice")));
            }
            if columns.iter().all(|it| it.name != *name) {
                let message = format!("primary_key names '{name}', which the sink does not have");
                return Err(invalid(message).with_hint("Select that column, or name another."));
            }
        }
        Ok(())
    }

    fn new_option(&self, sink: &Sink) -> Option<&'static str> {
        if !self.primary_key.is_empty() {
            return Some(PRIMARY_KEY.name);
        }

        let of_events = [
            sink.decimals.map(|_| DECIMALS.name),
            sink.zero_dates.map(|_| ZERO_DATES.name),
            self.triggers.map(|_| TRIGGERS.name),
            self.new_columns.map(|_| NEW_COLUMNS.name),
        ];
        let first = of_events.into_iter().flatten().next();
        first.filter(|_| sink.events.is_some())
    }

    fn event_key(&self) -> &'static [&'static str] {
        &EVENT_KEY
    }
}

impl Jdbc {
    fn configure_tables(&self, settings: &mut DerivedSettings) {
        let triggers = self.triggers.map(|it| TRIGGERS.word_for(&it));
        // A sink that makes no copy writes as the table's application does.
        let default_triggers = if self.defaults.appends_events || !self.primary_key.is_empty() {
            Some("fire")
        } else {
            self.defaults.avoids_triggers.then_some("auto")
        };
        let new_columns = self.new_columns.map(|it| NEW_COLUMNS.word_for(&it));
        settings.fix_if_set(table_sink::NAMESPACE, self.schema.as_ref());
        settings.fix_if_set(table_sink::TRIGGERS, triggers.or(default_triggers));
        settings.fix_if_set(table_sink::NEW_COLUMNS, new_columns);

        if let Some(schemas) = self.schemas.or(self.defaults.schemas) {
            settings.fix(table_sink::SCHEMAS, SCHEMAS.word_for(&schemas));
            if self.schemas.is_none() {
                settings.fix(table_sink::SCHEMAS_BY_DEFAULT, "true");
            }
        }
    }

    fn configure_events(&self, table: &str, settings: &mut DerivedSettings) {
        let names = self.schema.as_deref().into_iter().chain([table]);
        let quoted = names.map(|it| format!("\"{}\"", it.replace('"', "\"\"")));

        settings.fix(table_sink::VALUES, "relational");
        settings.prefer("table.name.format", &Vec::from_iter(quoted).join("."));
        settings.prefer("auto.create", "true");
        settings.prefer("auto.evolve", "true");
        settings.prefer("insert.mode", "upsert");
        settings.prefer("pk.mode", "kafka");
        settings.prefer("pk.fields", &EVENT_KEY.join(","));
    }

    pub fn is_sqlite(&self) -> bool {
        self.plain_url().starts_with("sqlite:")
    }

    fn is_mysql(&self) -> bool {
        let url = self.plain_url();
        url.starts_with("mysql") || url.starts_with("mariadb")
    }

    /// Whether the two can reach the same tables, depending on what only the worker or the database
    /// knows: a working directory, or a user's `search_path`.
    pub(super) fn may_have_place_of(&self, other: &Self) -> bool {
        if let Some((own, others)) = self.sqlite_file().zip(other.sqlite_file()) {
            return may_be_same_path(own, others);
        }

        let own = DatabaseAddress::of(&self.url);
        let others = DatabaseAddress::of(&other.url);
        let may_have_same_schema = if self.is_mysql() {
            // Its schemas are databases.
            let database = self.schema.as_ref().unwrap_or(&own.database);
            database == other.schema.as_ref().unwrap_or(&others.database)
        } else {
            let is_open = self.schema.is_none() || other.schema.is_none();
            own.database == others.database && (is_open || self.schema == other.schema)
        };
        own.has_server_of(&others) && may_have_same_schema
    }

    fn sqlite_file(&self) -> Option<&str> {
        let rest = self.plain_url().strip_prefix("sqlite:")?;
        rest.split('?').next()
    }

    /// Whether only the worker can tell the kind of the target's database.
    pub fn has_secret_url(&self) -> bool {
        self.plain_url().starts_with("${")
    }

    pub fn keeps_schemas(&self) -> bool {
        self.schemas.or(self.defaults.schemas) == Some(Schemas::Keep)
    }

    /// Lets the sink of a schema keep the schemas of its database, unless its statement has decided
    /// that, or the source of that schema would then capture the copies.
    pub fn add_default_schemas(&mut self, source: Option<&DatabaseSource>) {
        if self.schemas.is_some() {
            return;
        }

        self.defaults.schemas = Some(Schemas::Keep);
        if !self.keeps_schemas_by_default() || source.is_some_and(|it| self.feeds(it)) {
            self.defaults.schemas = Some(Schemas::Merge);
        }
    }

    /// Whether the sink of a schema merges schemas, although a new one would keep them.
    pub fn needs_merge_option(&self) -> bool {
        !self.keeps_schemas() && self.defaults.schemas.is_none() && self.keeps_schemas_by_default()
    }

    /// Whether a source would capture the tables that this sink writes from the source's schema,
    /// and so on without end.
    pub fn feeds(&self, source: &DatabaseSource) -> bool {
        let address = DatabaseAddress::of(&self.url);
        let default_schema = if source.is_postgres() {
            "public"
        } else {
            &address.database
        };
        let schema = self.schema.as_deref().unwrap_or(default_schema);

        source.has_log_of(&address) && (source.takes_schema(schema) || self.keeps_schemas())
    }

    pub(super) fn adopt_defaults_of(&mut self, stored: &Self) {
        self.defaults = stored.defaults;

        // The export of a sink that has merged unasked says so.
        let merges_unasked = stored.schemas.or(stored.defaults.schemas).is_none();
        if merges_unasked && self.schemas == Some(Schemas::Merge) {
            self.schemas = None;
        }
    }

    /// A statement that names a schema writes into no other. The worker decides for a secret URL.
    fn keeps_schemas_by_default(&self) -> bool {
        let may_be_postgres = self.plain_url().starts_with("postgres") || self.has_secret_url();
        may_be_postgres && self.schema.is_none()
    }

    fn plain_url(&self) -> &str {
        self.url.trim_start_matches("jdbc:")
    }
}
