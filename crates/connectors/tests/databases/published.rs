//! Configurations as people publish them pass `validate`, once their addresses are those of a
//! server here.
//!
//! Each has the settings of a published one: in tutorials, questions and repositories people
//! combine them so. Names of tables and columns are our own. `{url}` stands for the address of the
//! database, and `{login}` for a user's name and password in it.
//!
//! Not here: configurations with converters or transformations that this worker does not have, such
//! as Avro's.

use super::{
    database::{Database, Which},
    server::{PASSWORD, USER},
};
use connect::{Connect, catalogue::Catalogue, config_def::Settings};

const SOURCE: &str = "io.confluent.connect.jdbc.JdbcSourceConnector";
const SINK: &str = "io.confluent.connect.jdbc.JdbcSinkConnector";
const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
const STRINGS: &str = "org.apache.kafka.connect.storage.StringConverter";

type Published = &'static [(&'static str, &'static str)];

const TABLES: &[&str] = &[
    "CREATE TABLE users (id int not null primary key, name varchar(50), updated_at timestamp not \
     null)",
    "CREATE TABLE orders (id int not null primary key, amount int, created_at timestamp not null)",
];

const ON_POSTGRES: &[Published] = &[
    &[
        ("connector.class", SOURCE),
        ("connection.url", "{url}"),
        ("connection.user", USER),
        ("connection.password", PASSWORD),
        ("topic.prefix", "jdbc_"),
        ("table.whitelist", "orders"),
        ("mode", "bulk"),
    ],
    // ksqlDB takes `key` for itself, and passes it on.
    &[
        ("connector.class", SOURCE),
        ("connection.url", "{url}?{login}"),
        ("topic.prefix", ""),
        ("table.whitelist", "orders"),
        ("mode", "incrementing"),
        ("numeric.mapping", "best_fit"),
        ("incrementing.column.name", "id"),
        ("key", "id"),
    ],
    &[
        ("name", "published"),
        ("connector.class", "JdbcSourceConnector"),
        ("tasks.max", "1"),
        ("connection.url", "{url}?{login}"),
        ("mode", "timestamp"),
        ("timestamp.column.name", "updated_at"),
        ("table.whitelist", "users"),
        ("validate.non.null", "false"),
        ("topic.prefix", "compact_"),
        ("key.converter", JSON),
        ("key.converter.schemas.enable", "false"),
        ("value.converter", JSON),
        ("value.converter.schemas.enable", "false"),
        ("transforms", "createKey,extractInt"),
        (
            "transforms.createKey.type",
            "org.apache.kafka.connect.transforms.ValueToKey",
        ),
        ("transforms.createKey.fields", "id"),
        (
            "transforms.extractInt.type",
            "org.apache.kafka.connect.transforms.ExtractField$Key",
        ),
        ("transforms.extractInt.field", "id"),
    ],
    &[
        ("connector.class", SOURCE),
        ("tasks.max", "1"),
        ("connection.url", "{url}?{login}"),
        (
            "query",
            "SELECT 1::INT AS a, '2026-01-02 03:04:05'::TIMESTAMP AS b",
        ),
        ("transforms", "Cast"),
        (
            "transforms.Cast.type",
            "org.apache.kafka.connect.transforms.Cast$Value",
        ),
        ("transforms.Cast.spec", "a:boolean"),
        ("mode", "bulk"),
        ("topic.prefix", "clients"),
    ],
    &[
        ("_comment", "Settings of the connection"),
        ("connector.class", SOURCE),
        ("connection.url", "{url}"),
        ("connection.user", USER),
        ("connection.password", PASSWORD),
        ("connection.attempts", "3"),
        ("poll.interval.ms", "100000000"),
        ("batch.max.rows", "1000"),
        ("mode", "timestamp+incrementing"),
        ("timestamp.column.name", "updated_at"),
        ("incrementing.column.name", "id"),
        ("schema.pattern", "public"),
        ("table.whitelist", "users"),
        ("topic.prefix", "postgres."),
        ("key.converter", STRINGS),
        ("key.converter.schemas.enable", "false"),
        ("transforms", "dropTopicPrefix"),
        (
            "transforms.dropTopicPrefix.type",
            "org.apache.kafka.connect.transforms.RegexRouter",
        ),
        ("transforms.dropTopicPrefix.regex", r"postgres\.(.*)"),
        ("transforms.dropTopicPrefix.replacement", "$1"),
    ],
    &[
        ("connector.class", SINK),
        ("connection.url", "{url}"),
        ("connection.user", USER),
        ("connection.password", PASSWORD),
        ("auto.create", "true"),
        ("topics", "new"),
        ("key.converter", JSON),
        ("key.converter.schemas.enable", "true"),
        ("value.converter", JSON),
        ("value.converter.schemas.enable", "true"),
    ],
    &[
        ("connector.class", SINK),
        ("connection.url", "{url}?stringtype=unspecified"),
        ("connection.user", USER),
        ("connection.password", PASSWORD),
        ("dialect.name", "PostgreSqlDatabaseDialect"),
        ("topics", "prices"),
        ("insert.mode", "upsert"),
        ("auto.create", "true"),
        ("auto.evolve", "true"),
        ("pk.mode", "record_value"),
        ("pk.fields", "symbol,exchange,date"),
        ("transforms", "InsertField"),
        (
            "transforms.InsertField.type",
            "org.apache.kafka.connect.transforms.InsertField$Value",
        ),
        ("transforms.InsertField.timestamp.field", "created_ts"),
    ],
    &[
        ("connector.class", SINK),
        ("tasks.max", "2"),
        ("topics", "shop.orders.v1"),
        ("connection.url", "{url}"),
        ("connection.user", USER),
        ("connection.password", PASSWORD),
        ("insert.mode", "upsert"),
        ("pk.mode", "record_key"),
        ("pk.fields", "id"),
        ("auto.create", "false"),
        ("auto.evolve", "false"),
        ("table.name.format", "orders"),
        ("batch.size", "3000"),
        ("key.converter", STRINGS),
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "shop.dlq.v1"),
        ("errors.deadletterqueue.context.headers.enable", "true"),
    ],
    &[
        ("connector.class", SINK),
        ("topics", "orders"),
        ("connection.url", "{url}?{login}"),
        ("tasks.max", "3"),
        ("consumer.override.group.id", "connect-my-sink-blue"),
    ],
];

const ON_MARIADB: &[Published] = &[
    &[
        ("connector.class", SOURCE),
        ("tasks.max", "1"),
        ("connection.url", "{url}?{login}"),
        ("mode", "timestamp+incrementing"),
        ("incrementing.column.name", "id"),
        ("timestamp.column.name", "updated_at"),
        ("table.whitelist", "users"),
        ("topic.prefix", "test-mysql-jdbc-"),
        ("poll.interval.ms", "1000"),
        ("key.converter", JSON),
        ("key.converter.schemas.enable", "false"),
    ],
    &[
        ("connector.class", SOURCE),
        ("connection.url", "{url}?useSSL=false&serverTimezone=UTC"),
        ("connection.user", USER),
        ("connection.password", PASSWORD),
        ("mode", "timestamp"),
        ("timestamp.column.name", "created_at"),
        ("validate.non.null", "false"),
        ("numeric.mapping", "best_fit"),
        ("table.whitelist", ""),
        (
            "query",
            "SELECT * FROM (SELECT id, created_at FROM orders) AS recent",
        ),
        ("topic.prefix", "db_"),
    ],
    &[
        ("connector.class", SINK),
        ("topics", "users"),
        ("connection.url", "{url}"),
        ("connection.user", USER),
        ("connection.password", PASSWORD),
        ("auto.create", "true"),
        ("auto.evolve", "true"),
        ("insert.mode", "upsert"),
        ("delete.enabled", "true"),
        ("pk.mode", "record_key"),
        ("pk.fields", "id"),
        ("quote.sql.identifiers", "ALWAYS"),
        ("db.timezone", "UTC"),
        ("table.types", "TABLE"),
    ],
];

const ON_SQLITE: &[Published] = &[
    &[
        ("connector.class", SOURCE),
        ("tasks.max", "1"),
        ("connection.url", "{url}"),
        ("mode", "incrementing"),
        ("incrementing.column.name", "id"),
        ("topic.prefix", "test-sqlite-jdbc-"),
    ],
    &[
        ("connector.class", SINK),
        ("tasks.max", "1"),
        ("topics", "new"),
        ("connection.url", "{url}"),
        ("auto.create", "true"),
    ],
];

/// Writes a text as a value behind `?` in an address.
fn in_address(text: &str) -> String {
    text.bytes()
        .map(|byte| match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' => char::from(byte).to_string(),
            _ => format!("%{byte:02X}"),
        })
        .collect()
}

async fn validate(which: Which, all: &[Published]) {
    let database = Database::new(which).await;
    for table in TABLES {
        database.run(table).await;
    }

    let own = database.settings();
    let url = own
        .iter()
        .find(|(key, _)| *key == "connection.url")
        .map(|(_, url)| url.clone())
        .unwrap();
    let login = format!(
        "user={}&password={}",
        in_address(USER),
        in_address(PASSWORD)
    );

    // A check of a sink looks for records.
    let broker = testkit::TestBroker::with(&[]);
    let settings = [("bootstrap.servers".to_owned(), broker.address().to_string())].into();
    let worker = Connect::start(Catalogue::new(mainstem_connectors::all()), &settings).unwrap();
    for published in all {
        let fill = |value: &str| value.replace("{url}", &url).replace("{login}", &login);
        let mut settings: Settings = published
            .iter()
            .map(|(key, value)| ((*key).to_owned(), fill(value)))
            .collect();
        // Many have it outside of `config`.
        settings
            .entry("name".to_owned())
            .or_insert_with(|| "published".to_owned());
        let infos = worker.validate(&settings).await.unwrap();
        assert_eq!(infos.refusal(), None, "{published:?}");
    }
    worker.stop().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn published_configurations_are_valid_on_postgres() {
    validate(Which::Postgres, ON_POSTGRES).await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn published_configurations_are_valid_on_mariadb() {
    validate(Which::Mariadb, ON_MARIADB).await;
}

#[tokio::test]
async fn published_configurations_are_valid_on_sqlite() {
    validate(Which::Sqlite, ON_SQLITE).await;
}
