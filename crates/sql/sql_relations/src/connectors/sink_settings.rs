//! Pure: the connector behind each kind of `CREATE SINK`.
use super::options::{Options, invalid, only_for_plain_connectors};
use connect_api::{
    config_def::Settings,
    table_sink::{
        DECIMALS, INTERVAL, KEY_FIELD, NAMESPACE, NEW_COLUMNS, RECORDS, SCHEMAS, TABLE_FIELD,
        TRIGGERS, VALUES, ZERO_DATES,
    },
    tables::ICEBERG_SINK,
};
use query::{
    Result, Type,
    definition::{CreateSink, SinkInput},
};
use sql_catalog::{
    catalog::relation::Relation,
    options::{
        Declaration,
        declared::{self, FileFormat, HttpPayload},
        statements::{self, Statement},
    },
};
use std::collections::BTreeMap;
use table::source::{CHOICE_SETTING, choice_from_setting};

const CLASS: &str = "connector.class";
const SYSTEMS: &str = "KAFKA, JDBC, ICEBERG, FILES, HTTP, ELASTICSEARCH, OPENSEARCH, \
     MONGODB, FIRESTORE, FIREBASE or SNOWFLAKE";

/// The prefixes of the settings that JDBC uses for tables. Its others are about records.
const JDBC_SETTINGS: [&str; 3] = ["connection.", "consumer.override.", "errors."];
/// The ends of Iceberg's settings that are about records.
const ICEBERG_RECORD_SETTINGS: [&str; 8] = [
    "iceberg.tables",
    "route-field",
    "route-regex",
    "dynamic-enabled",
    "id-columns",
    "cdc-field",
    "upsert-mode-enabled",
    "commit.interval-ms",
];
/// The settings that say where the files or the documents of a table go.
const PLACE_SETTINGS: &str = "connector.class azblob.account.name azblob.container.name \
    connection.uri connection.url database firestore.url gcp.firebase.database.reference \
    gcp.firebase.project.id gcs.bucket.name s3.bucket.name snowflake.database.name \
    snowflake.schema.name snowflake.url.name store.url topics.dir";

/// Returns the settings, and the option `table`. `schema` is that of the sink's input.
pub fn sink_settings(create: &CreateSink, schema: &str) -> Result<(Settings, Option<String>)> {
    let mut sink = Translation {
        options: Options::new(&create.options)?,
        defaults: Settings::new(),
        fixed: Settings::new(),
    };
    let statement = match create.system.as_str() {
        "jdbc" => sink.jdbc(&create.input)?,
        "iceberg" => sink.iceberg(schema),
        "files" => sink.files()?,
        "http" => sink.http(&create.input)?,
        "elasticsearch" | "opensearch" => sink.search_index()?,
        "mongodb" => sink.mongodb()?,
        "firestore" => sink.firestore(),
        "firebase" => sink.firebase()?,
        "snowflake" => sink.snowflake()?,
        other => {
            return Err(invalid(format!("there is no sink INTO {other}"))
                .with_hint(format!("Use {SYSTEMS}.")));
        }
    };

    if let Some(interval) = sink.options.take(&declared::INTERVAL_MS) {
        declared::INTERVAL_MS.parse(&interval)?;
        sink.fix(INTERVAL, &interval);
    }
    for (option, key) in [
        (declared::DECIMALS, DECIMALS),
        (declared::ZERO_DATES, ZERO_DATES),
    ] {
        if let Some(word) = sink.options.take_value(&option)? {
            sink.fix(key, &word);
        }
    }
    let table = sink.options.take(&declared::TABLE);
    if table.as_deref() == Some("") {
        return Err(invalid("the option table is empty".to_owned()));
    }

    let settings = sink.finish(&statement)?;
    if let Some((key, _)) = create
        .options
        .iter()
        .find(|(key, _)| is_ignored(&create.system, key))
    {
        return Err(only_for_plain_connectors(key));
    }
    Ok((settings, table))
}

/// Warns of the first decimal that becomes text in SQLite, unless the statement has chosen that.
pub fn decimals_warning(settings: &Settings, inputs: &BTreeMap<&str, &Relation>) -> Option<String> {
    let url = settings.get("connection.url")?.trim_start_matches("jdbc:");
    if !url.starts_with("sqlite:") || settings.contains_key(DECIMALS) {
        return None;
    }

    let mut columns = inputs.values().flat_map(|it| &it.query.columns);
    let column = columns.find(|it| it.type_oid == Type::Numeric.oid())?;
    Some(format!(
        "SQLite gets decimals such as {} as text, which is exact but does not compare as a \
         number; for numbers, add the option decimals = 'number'",
        column.name
    ))
}

/// Whether the connector has a setting that would have no effect on tables.
fn is_ignored(system: &str, key: &str) -> bool {
    match system {
        "jdbc" => key.contains('.') && !JDBC_SETTINGS.iter().any(|it| key.starts_with(it)),
        "iceberg" => ICEBERG_RECORD_SETTINGS.iter().any(|it| key.ends_with(it)),
        _ => false,
    }
}

/// Whether two sinks would mix their tables of one name. Targets that keep tables know their sink.
pub fn share_place(one: &Settings, other: &Settings) -> bool {
    one.contains_key(RECORDS)
        && !one.contains_key("http.api.url")
        && PLACE_SETTINGS
            .split(' ')
            .all(|key| one.get(key) == other.get(key))
}

/// Whether a source would capture the tables of its schema's sink, and so on without end. It
/// notices only a database that both name alike.
pub fn feeds_source(sink: &Settings, source: &Settings) -> bool {
    let urls = sink
        .get("connection.url")
        .zip(source.get("mainstem.source.url"));
    let Some((sink_url, source_url)) = urls else {
        return false;
    };
    let target = database_of(sink_url);
    let original = database_of(source_url);

    // MySQL's log has all databases of a server, which it also calls schemas. A secret has no parts.
    let is_postgres = source.contains_key("database.dbname");
    let (shares_log, default_schema) = if is_postgres {
        (target == original, "public")
    } else if sink_url.contains("://") {
        let (server, database) = target.split_once('/').unwrap_or((target, ""));
        (original.split('/').next() == Some(server), database)
    } else {
        (target == original, "")
    };
    let schema = sink.get(NAMESPACE).map_or(default_schema, String::as_str);

    let choice = source.get(CHOICE_SETTING).map(String::as_str);
    let takes_schema = !source.contains_key("mainstem.source.publication")
        && choice_from_setting(choice).is_ok_and(|it| {
            (is_postgres && it.takes_all_tables()) || it.schemas.iter().any(|it| it == schema)
        });
    let writes_originals = sink.get(SCHEMAS).is_some_and(|it| it == "keep");
    shares_log && (takes_schema || writes_originals)
}

/// Returns a URL without its scheme, login and parameters.
fn database_of(url: &str) -> &str {
    let url = url.split_once("://").map_or(url, |(_, rest)| rest);
    let url = url.split_once('?').map_or(url, |(start, _)| start);
    url.rsplit_once('@').map_or(url, |(_, rest)| rest)
}

/// Writes a folder such as `out` as `./out`, because the connector could take it for a host.
fn marked_if_relative(url: String) -> String {
    let begins_with_name = url.starts_with(|first: char| first.is_alphanumeric() || first == '_');
    // A URL has a colon, and so has a reference to a secret.
    if begins_with_name && !url.contains(':') {
        format!("./{url}")
    } else {
        url
    }
}

/// The method for each kind of sink takes its options, and returns the statement that lists them.
struct Translation {
    options: Options,
    /// The settings that the statement can replace by their own names.
    defaults: Settings,
    fixed: Settings,
}

impl Translation {
    fn jdbc(&mut self, input: &SinkInput) -> Result<Statement> {
        self.fix(CLASS, "io.confluent.connect.jdbc.JdbcSinkConnector");
        self.required(&declared::URL, "connection.url")?;
        self.optional(&declared::USER, "connection.user");
        self.optional(&declared::PASSWORD, "connection.password");
        self.optional(&declared::SCHEMA, NAMESPACE);
        for (option, key) in [
            (declared::SCHEMAS, SCHEMAS),
            (declared::TRIGGERS, TRIGGERS),
            (declared::NEW_COLUMNS, NEW_COLUMNS),
        ] {
            if let Some(word) = self.options.take_value(&option)? {
                self.fix(key, &word);
            }
        }

        if self.fixed.contains_key(SCHEMAS) && !matches!(input, SinkInput::Schema(_)) {
            let message = "the option schemas is only for a sink FROM SCHEMA";
            return Err(invalid(message.to_owned())
                .with_hint("The options schema and table say where a single table goes."));
        }
        Ok(statements::JDBC_SINK)
    }

    fn iceberg(&mut self, schema: &str) -> Statement {
        self.fix(CLASS, ICEBERG_SINK);
        self.optional(&declared::WAREHOUSE, "iceberg.catalog.warehouse");
        self.optional(&declared::URL, "iceberg.catalog.uri");
        self.optional(&declared::CATALOG, "iceberg.catalog.type");
        self.optional(&declared::NAMESPACE, NAMESPACE);
        self.prefer(NAMESPACE, schema);
        self.prefer(INTERVAL, "60000");
        statements::ICEBERG_SINK
    }

    fn files(&mut self) -> Result<Statement> {
        let url = marked_if_relative(self.options.require(&declared::URL)?);
        let (scheme, place) = url.split_once("://").unwrap_or_default();
        let (bucket, folder) = place.split_once('/').unwrap_or((place, ""));
        let (class, root_key, root, folder) = match scheme {
            "s3" => ("s3.S3SinkConnector", "s3.bucket.name", bucket, folder),
            "gs" => ("gcs.GcsSinkConnector", "gcs.bucket.name", bucket, folder),
            "az" => (
                "azure.blob.AzureBlobStorageSinkConnector",
                "azblob.container.name",
                bucket,
                folder,
            ),
            _ => ("hdfs3.Hdfs3SinkConnector", "store.url", url.as_str(), ""),
        };
        let folder = folder.trim_matches('/');
        self.fix(CLASS, &format!("io.confluent.connect.{class}"));
        self.fix(root_key, root);
        self.fix("topics.dir", folder);
        self.prefer(
            "logs.dir",
            format!("{folder}/_logs").trim_start_matches('/'),
        );

        let (format, values) = match self.options.take_or_default(&declared::FILE_FORMAT)? {
            FileFormat::Json => {
                self.fix("json.decimal.format", "NUMERIC");
                ("JsonFormat", "json")
            }
            FileFormat::Csv => ("CsvFormat", "json"),
            FileFormat::Parquet => ("ParquetFormat", "columnar"),
        };
        self.fix("format.class", format);
        self.records("events", values);
        self.prefer("flush.size", "1000000");
        self.prefer(INTERVAL, "60000");
        Ok(statements::FILES_SINK)
    }

    fn http(&mut self, input: &SinkInput) -> Result<Statement> {
        self.fix(CLASS, "io.confluent.connect.http.HttpSinkConnector");
        self.required(&declared::URL, "http.api.url")?;
        self.optional(&declared::HTTP_HEADERS, "headers");
        self.fix("request.body.format", "json");
        self.fix("behavior.on.error", "fail");
        if matches!(input, SinkInput::Schema(_)) {
            self.fix(TABLE_FIELD, "_table");
        }

        match self.options.take_or_default(&declared::SEND)? {
            HttpPayload::Changes => {
                self.records("events", "json");
                self.prefer("batch.max.size", "500");
            }
            HttpPayload::NewRows => {
                self.records("alerts", "json");
                self.prefer("batch.json.as.array", "false");
            }
        }
        Ok(statements::HTTP_SINK)
    }

    fn search_index(&mut self) -> Result<Statement> {
        self.fix(
            CLASS,
            "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
        );
        self.required(&declared::URL, "connection.url")?;
        self.optional(&declared::USER, "connection.username");
        self.optional(&declared::PASSWORD, "connection.password");
        self.optional(&declared::API_KEY, "connection.api.key");
        self.fix("key.ignore", "false");
        self.fix("behavior.on.null.values", "delete");
        self.fix("behavior.on.malformed.documents", "fail");
        self.fix("drop.invalid.message", "false");
        self.records("documents", "bson");
        Ok(statements::SEARCH_SINK)
    }

    fn mongodb(&mut self) -> Result<Statement> {
        self.fix(CLASS, "com.mongodb.kafka.connect.MongoSinkConnector");
        self.required(&declared::URL, "connection.uri")?;
        self.required(&declared::DATABASE, "database")?;
        self.fix(
            "document.id.strategy",
            "com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInKeyStrategy",
        );
        self.fix("document.id.strategy.overwrite.existing", "true");
        self.fix("delete.on.null.values", "true");
        self.fix(KEY_FIELD, "_id");
        self.records("documents", "bson");
        Ok(statements::MONGODB_SINK)
    }

    fn firestore(&mut self) -> Statement {
        self.fix(CLASS, "io.mainstem.connect.firebase.FirestoreSinkConnector");
        self.optional(&declared::PROJECT, "gcp.firebase.project.id");
        self.optional(&declared::URL, "firestore.url");
        self.optional(&declared::CREDENTIALS, "gcp.firebase.credentials.json");
        self.records("documents", "bson");
        statements::FIRESTORE_SINK
    }

    fn firebase(&mut self) -> Result<Statement> {
        self.fix(CLASS, "io.confluent.connect.firebase.FirebaseSinkConnector");
        self.required(&declared::URL, "gcp.firebase.database.reference")?;
        self.optional(&declared::CREDENTIALS, "gcp.firebase.credentials.json");
        self.fix("insert.mode", "set");
        self.records("documents", "json");
        Ok(statements::FIREBASE_SINK)
    }

    fn snowflake(&mut self) -> Result<Statement> {
        self.fix(
            CLASS,
            "com.snowflake.kafka.connector.SnowflakeStreamingSinkConnector",
        );
        self.required(&declared::URL, "snowflake.url.name")?;
        self.required(&declared::USER, "snowflake.user.name")?;
        self.required(&declared::PRIVATE_KEY, "snowflake.private.key")?;
        self.required(&declared::DATABASE, "snowflake.database.name")?;
        self.required(&declared::SCHEMA, "snowflake.schema.name")?;
        self.optional(&declared::ROLE, "snowflake.role.name");
        self.records("events", "json");
        Ok(statements::SNOWFLAKE_SINK)
    }

    fn records(&mut self, records: &str, values: &str) {
        self.fix(RECORDS, records);
        self.fix(VALUES, values);
    }

    fn required(&mut self, option: &Declaration, key: &str) -> Result<()> {
        let value = self.options.require(option)?;
        self.fix(key, &value);
        Ok(())
    }

    fn optional(&mut self, option: &Declaration, key: &str) {
        if let Some(value) = self.options.take(option) {
            self.fix(key, &value);
        }
    }

    fn fix(&mut self, key: &str, value: &str) {
        self.fixed.insert(key.to_owned(), value.to_owned());
    }

    fn prefer(&mut self, key: &str, value: &str) {
        self.defaults.insert(key.to_owned(), value.to_owned());
    }

    fn finish(self, statement: &Statement) -> Result<Settings> {
        let given = self.options.finish(statement)?;
        if let Some(key) = given.keys().find(|key| self.fixed.contains_key(*key)) {
            return Err(invalid(format!("the sink sets {key} itself")).with_hint("Leave it out."));
        }
        Ok(self
            .defaults
            .into_iter()
            .chain(given)
            .chain(self.fixed)
            .collect())
    }
}
