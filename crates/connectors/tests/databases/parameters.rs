//! Parameters of JDBC URLs, and settings of Confluent's connector, do what they do there.

use super::{
    database::{Database, Which},
    runner::{poll, put, record, settings, sink, source, values},
    server::{POSTGRES, STANDBY},
};
use connect::record::SourceOffsets;
use schema::data::{Data, Schema, Value};
use std::sync::Arc;

/// Returns the value of an expression in the session of a source.
async fn select(database: &Database, url: &str, expression: &str) -> String {
    let query = format!("SELECT {expression} AS found");
    let settings = settings(
        database,
        &[("connection.url", url), ("mode", "bulk"), ("query", &query)],
    );
    let mut task = source(&settings, &SourceOffsets::new()).await;
    values(&poll(&mut *task, 1).await, "found").remove(0)
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_target_server_type_chooses_among_hosts() {
    let database = Database::new(Which::Postgres).await;
    let primary = format!("127.0.0.1:{}", POSTGRES.port);
    let standby = format!("127.0.0.1:{}", STANDBY.port);
    for (hosts, parameters, expected) in [
        (
            format!("{standby},{primary}"),
            "targetServerType=primary",
            "false off",
        ),
        (
            format!("{standby},{primary}"),
            "targetServerType=primary&readOnly=true",
            "false on",
        ),
        (
            format!("{primary},{standby}"),
            "targetServerType=secondary",
            "true on",
        ),
        (
            format!("{primary},{standby}"),
            "targetServerType=preferSecondary",
            "true on",
        ),
        (
            primary.clone(),
            "targetServerType=preferSecondary",
            "false off",
        ),
    ] {
        let url = format!("jdbc:postgresql://{hosts}/postgres?{parameters}");
        let role = "pg_is_in_recovery()::text || ' ' || current_setting('transaction_read_only')";
        assert_eq!(select(&database, &url, role).await, expected, "{url}");
    }
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_failover_mode_and_session_variables_are_obeyed() {
    let database = Database::new(Which::Mariadb).await;
    let Database::Server { server, name } = &database else {
        unreachable!("it is on a server")
    };
    let url = server.address(name).replace("://", ":sequential://")
        + "?sessionVariables=wait_timeout=77&initSql=SET @a='x'";
    assert_eq!(
        select(&database, &url, "CONCAT(@@wait_timeout, CAST(@a AS CHAR))").await,
        "77x"
    );
}

#[tokio::test]
async fn pragmas_of_sqlite_are_obeyed() {
    let database = Database::new(Which::Sqlite).await;
    database.run("CREATE TABLE users (id integer)").await;
    let url = format!(
        "{}?foreign_keys=false&query_only=true&busy_timeout=77",
        database.settings()[0].1
    );
    let pragmas = "(SELECT foreign_keys || ' ' || query_only || ' ' || timeout FROM pragma_foreign_keys, \
         pragma_query_only, pragma_busy_timeout)";
    assert_eq!(select(&database, &url, pragmas).await, "0 1 77");
}

/// Writes a number and a text that count the time since 1970 into a new table.
async fn epoch_fields(which: Which, expected: &str) {
    for (mode, count) in [
        ("microseconds", 1_714_564_800_123_456_i64),
        ("NANOSECONDS", 1_714_564_800_123_456_789),
    ] {
        let database = Database::new(which).await;
        let fields = Schema::structure()
            .field("a", Schema::int64())
            .field("b", Schema::string())
            .field("c", Schema::int64());
        let row = vec![
            Value::Int64(count),
            count.to_string().as_str().into(),
            Value::Int64(7),
        ];
        let value = Data::new(Arc::new(fields.build().unwrap()), Value::Struct(row.into()));
        let more = [
            ("auto.create", "true"),
            ("timestamp.fields.list", "a,b"),
            ("timestamp.precision.mode", mode),
        ];
        let mut task = sink(&settings(&database, &more)).await;
        let reply = put(&mut *task, &[record("times", 0, Data::null(), value)])
            .await
            .unwrap();
        assert!(reply.rejected.is_empty(), "{:?}", reply.rejected);
        assert_eq!(
            database.rows("SELECT a, b, c FROM times").await,
            [format!("{expected}|{expected}|7")]
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn epoch_fields_on_postgres() {
    epoch_fields(Which::Postgres, "2024-05-01 12:00:00.123456").await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn epoch_fields_on_mariadb() {
    epoch_fields(Which::Mariadb, "2024-05-01 12:00:00.123456").await;
}

#[tokio::test]
async fn epoch_fields_on_sqlite() {
    epoch_fields(Which::Sqlite, "2024-05-01 12:00:00.123456").await;
}
