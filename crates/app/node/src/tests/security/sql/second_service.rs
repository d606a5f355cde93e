//! A service with a schema registry and a limit on pull queries, which is terminated at the end.
use super::{
    super::{
        AclOperation::{Alter, Delete, Read},
        AclResourceType::{Cluster, Topic},
        CLUSTER_NAME, Fixture, until,
    },
    SERVER,
    owners::Sql,
};
use crate::sql::{self as role, Mode, Settings};
use serde_json::json;
use std::net::SocketAddr;

const SERVICE: &str = "
ksql.service.id=second_
ksql.streams.state.dir={folder}/second
ksql.schema.registry.basic.auth.user.info=admin:secret
ksql.schema.registry.ssl.truststore.location={folder}/ca.pem
mainstem.sql.user.max.pull.queries=1
";

pub(in super::super) async fn check(fixture: &mut Fixture, registry: SocketAddr) {
    fixture.allow("reader", &[Read], Topic, "second").await;
    let settings = fixture.settings(&format!(
        "{SERVER}{SERVICE}ksql.schema.registry.url=https://{registry}"
    ));
    let settings = Settings::review(settings).unwrap();
    let listener = settings.bind().unwrap();
    let server = fixture
        .node
        .add(role::start(settings, listener, Mode::Interactive).unwrap());
    let sql = Sql(fixture, server);
    sql.until("admin", "SHOW STREAMS;", r#""streams""#).await;

    let setup =
        "CREATE STREAM s (v STRING) WITH (KAFKA_TOPIC='second', VALUE_FORMAT='JSON', PARTITIONS=1);
        CREATE STREAM c WITH (KAFKA_TOPIC='second-copy') AS SELECT * FROM s;
        INSERT INTO s VALUES (LPAD('', 100000, 'a'));";
    sql.expect("admin", setup, 200, "SUCCESS").await;
    Box::pin(check_schema_ids(&sql)).await;
    Box::pin(check_pull_limit(&sql)).await;
    Box::pin(check_termination(&sql)).await;
}

/// Schema 2 is that of the topic `secret`, and 3 that of `sales`, which the reader may describe.
/// Both are BYTES.
async fn check_schema_ids(sql: &Sql<'_>) {
    let with =
        |id: i32| format!("VALUE_FORMAT='AVRO', WRAP_SINGLE_VALUE=false, VALUE_SCHEMA_ID={id}");
    let source = |id| {
        format!(
            "CREATE STREAM by_id WITH (KAFKA_TOPIC='second', {});",
            with(id)
        )
    };
    let query = format!(
        "CREATE STREAM own_by_id WITH ({}) AS SELECT * FROM s;",
        with(2)
    );
    for statement in [&source(2), &query] {
        sql.expect("reader", statement, 400, "id 2 needs Describe")
            .await;
    }

    sql.expect("admin", &query, 400, "BYTES").await;
    let (status, text) = sql
        .0
        .send(
            sql.1,
            "reader",
            "POST /console/check",
            &json!({ "ksql": query }),
        )
        .await;
    assert!(status == 200 && !text.contains("BYTES"), "{text}");
    sql.expect("reader", &source(99_999), 400, "does not exist")
        .await;
    sql.expect("reader", &source(3), 200, "SUCCESS").await;
}

async fn check_pull_limit(sql: &Sql<'_>) {
    // No buffer takes this result, so the query runs for as long as its client waits.
    let large = json!({ "sql": "SELECT EXPLODE(GENERATE_SERIES(1, 1000)), v FROM s;" });
    let small = "SELECT LEN(v) FROM s;";
    let mut open = Vec::new();
    for (caller, status, part) in [
        ("reader", 429, "mainstem.sql.user.max.pull.queries"),
        ("admin", 200, "100000"),
    ] {
        open.push(
            sql.0
                .request(sql.1, caller, "POST /query-stream", &large)
                .stream()
                .await
                .unwrap(),
        );
        sql.expect(caller, small, status, part).await;
    }

    drop(open);
    sql.until("reader", small, "100000").await;
}

async fn check_termination(&Sql(fixture, server): &Sql<'_>) {
    let body = json!({ "deleteTopicList": ["second.*"] });
    let terminate = async || {
        fixture
            .send(server, "viewer", "POST /ksql/terminate", &body)
            .await
    };
    let exists = async |name: &str| {
        fixture
            .admin
            .list_topics()
            .await
            .unwrap()
            .iter()
            .any(|it| *it.name == *name)
    };
    fixture
        .allow("viewer", &[Alter], Cluster, CLUSTER_NAME)
        .await;

    let (status, text) = terminate().await;
    assert!(
        status == 403 && text.contains("Delete on the topic `second-copy`"),
        "{text}"
    );
    assert!(exists("second-copy").await);
    fixture.allow("viewer", &[Delete], Topic, "second").await;
    until("the service ends", async || terminate().await.0 == 200).await;
    until("its topic is deleted", async || {
        !exists("second-copy").await
    })
    .await;
    assert!(exists("second").await);
}
