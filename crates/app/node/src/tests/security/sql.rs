//! SQL's REST API.
mod owners;
pub(super) mod second_service;

use super::{AclOperation, AclResourceType, Fixture, until};
use crate::sql::{self as role, Mode, Settings};
use serde_json::{Value, json};
use std::net::SocketAddr;

const SERVER: &str = "
mainstem.http.authentication=cluster
ssl.keystore.location={folder}/key.pem
ssl.truststore.location={folder}/ca.pem
ksql.connect.ssl.truststore.location={folder}/ca.pem
mainstem.sql.user.max.push.queries=2
mainstem.sql.user.max.stream.threads=8
mainstem.sql.user.max.persistent.queries=4
ksql.streams.auto.offset.reset=earliest
ksql.streams.commit.interval.ms=100
ksql.streams.state.dir={folder}/state
";

/// Returns the address of a server that goes on running.
pub(super) async fn check(fixture: &mut Fixture, connect: SocketAddr) -> SocketAddr {
    let settings =
        Settings::review(fixture.settings(&format!("{SERVER}ksql.connect.url=https://{connect}")))
            .unwrap();
    let listener = settings.bind().unwrap();
    let server = fixture
        .node
        .add(role::start(settings, listener, Mode::Interactive).unwrap());
    fixture.node.ready().await.unwrap();
    let fixture = &*fixture;
    fixture
        .allow(
            "reader",
            &[AclOperation::Read],
            AclResourceType::Topic,
            "shop",
        )
        .await;
    let own = [
        AclOperation::Read,
        AclOperation::Write,
        AclOperation::Create,
    ];
    fixture
        .allow("reader", &own, AclResourceType::Topic, "OWN")
        .await;
    let run = async |caller: &str, statement: &str| {
        let call = if ["SELECT", "PRINT"]
            .iter()
            .any(|it| statement.starts_with(it))
        {
            "POST /query"
        } else {
            "POST /ksql"
        };
        fixture
            .send(server, caller, call, &json!({ "ksql": statement }))
            .await
    };
    let setup =
        "CREATE STREAM shop (id INT KEY, n INT) WITH (KAFKA_TOPIC='shop', FORMAT='JSON', PARTITIONS=1);
        CREATE STREAM wages (id INT KEY, n INT) WITH (KAFKA_TOPIC='wages', FORMAT='JSON', PARTITIONS=1);
        CREATE TABLE totals AS SELECT id, SUM(n) FROM wages GROUP BY id;
        INSERT INTO shop VALUES (1, 77);";
    let (status, text) = run("admin", setup).await;
    assert_eq!(status, 200, "{text}");
    let lines = fixture.audit_lines("action=\"POST /ksql\"");
    assert_eq!(lines.len(), 4, "each statement has its line: {lines:#?}");
    let insert = r#"resource="Write on the topic `shop`" detail="INSERT INTO shop VALUES (?, ?);""#;
    assert!(
        lines[3].contains(insert) && lines[3].contains("User:admin"),
        "{}",
        lines[3]
    );

    let create = "CREATE FUNCTION salt() RETURNS STRING RETURN 'secret';";
    assert_eq!(
        (run("nobody", create).await.0, run("admin", create).await.0),
        (403, 200)
    );
    assert_eq!(run("nobody", "DROP FUNCTION salt;").await.0, 403);
    assert_eq!(
        fixture
            .audit_lines("CREATE FUNCTION salt() RETURNS STRING RETURN ?;")
            .len(),
        1
    );
    assert!(
        run("admin", "DESCRIBE FUNCTION salt;")
            .await
            .1
            .contains("owner: User:admin")
    );
    let add = fixture
        .request(server, "admin", "PUT /modules/empty", &Value::Null)
        .body(&b"\0asm\x01\0\0\0"[..]);
    let added = add.send().await.unwrap().text();
    assert!(added.contains(r#""owner":"User:admin""#), "{added}");
    assert_eq!(fixture.audit_lines("added the module empty@").len(), 1);

    // Handlers check what a body names. The pages of a query that does not run are 503 for every
    // user, and `/` redirects.
    let mut routes = sql::rest::route_table();
    routes.retain(|route| !["/", "/_sql/v1/pages/{application}"].contains(&route.path));
    assert_eq!(fixture.status(server, "", "GET /").await, 401);

    // A webhook checks the login itself, unless it has a secret.
    routes.retain(|route| route.path != "/sources/{name}");
    assert_eq!(fixture.status(server, "", "POST /sources/shop").await, 401);

    let open = [
        "GET /healthcheck",
        "GET /v1/metadata",
        "GET /v1/metadata/id",
        "GET /chc/live",
        "GET /chc/ready",
    ];
    let for_all_users = [
        "GET /info",
        "GET /views",
        "GET /relations",
        "GET /_sql/v1/queries",
        "POST /ksql",
        "POST /query",
        "POST /query-stream",
        "POST /inserts-stream",
        "POST /load",
        "POST /deployments/plan",
        "POST /deployments/apply",
        "POST /deployments/export",
        "GET /load/{schema}/{table}",
        "POST /close-query",
        "GET /ws/query",
        "GET /is_valid_property/{name}",
        "GET /console/{*path}",
        "POST /console/check",
        "POST /console/complete",
    ];
    fixture.walk(server, &routes, &open, &for_all_users).await;
    let select = json!({ "sql": "SELECT * FROM shop;" });
    for (call, body) in [
        ("POST /query-stream", &select),
        ("POST /inserts-stream", &json!({ "target": "shop" })),
    ] {
        assert_eq!(
            fixture.send(server, "nobody", call, body).await.0,
            403,
            "{call}"
        );
    }
    let (_, queries) = run("admin", "SHOW QUERIES;").await;
    let query = serde_json::from_str::<Value>(&queries).unwrap()[0]["queries"][0]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    let page = format!("POST /_sql/v1/pages/_confluent-ksql-default_query_{query}");
    assert_eq!(fixture.status(server, "", &page).await, 401);
    until("the query runs, and refuses its pages", async || {
        fixture.status(server, "reader", &page).await == 403
    })
    .await;
    for (caller, sees_query) in [("admin", true), ("reader", false), ("nobody", false)] {
        let (_, text) = fixture
            .send(server, caller, "GET /_sql/v1/queries", &Value::Null)
            .await;
        assert_eq!(text.contains(&query), sees_query, "{caller}: {text}");
    }

    for (statement, missing) in [
        ("SELECT * FROM wages;", "Read on the topic `wages`"),
        (
            "SELECT * FROM totals WHERE id = 1;",
            "Read on the topic `TOTALS`",
        ),
        (
            "SELECT * FROM shop JOIN wages WITHIN 1 HOUR ON shop.id = wages.id EMIT CHANGES;",
            "Read on the topic `wages`",
        ),
        (
            "SELECT * FROM (SELECT * FROM wages) w EMIT CHANGES;",
            "Read on the topic `wages`",
        ),
        ("PRINT wages;", "Read on the topic `wages`"),
        ("DESCRIBE wages;", "Describe on the topic `wages`"),
        (
            "EXPLAIN SELECT * FROM wages EMIT CHANGES;",
            "Describe on the topic `wages`",
        ),
        (
            "INSERT INTO shop VALUES (1, 1);",
            "Write on the topic `shop`",
        ),
        (
            "INSERT INTO wages SELECT * FROM shop;",
            "Write on the topic `wages`",
        ),
        (
            "CREATE STREAM own_copy AS SELECT * FROM wages;",
            "Read on the topic `wages`",
        ),
        (
            "CREATE STREAM own_copy WITH (KAFKA_TOPIC='wages') AS SELECT * FROM shop;",
            "Write on the topic `wages`",
        ),
        (
            "CREATE STREAM alias (n INT) WITH (KAFKA_TOPIC='wages', FORMAT='JSON');",
            "Read on the topic `wages`",
        ),
        (
            "CREATE STREAM more (n INT) WITH (KAFKA_TOPIC='shop2', FORMAT='JSON', PARTITIONS=1);",
            "Create on the topic `shop2`",
        ),
        (
            "CREATE STREAM own_first AS SELECT * FROM shop; DROP TABLE totals;",
            "Write on the topic `TOTALS`",
        ),
        ("TERMINATE ALL;", "Write on the topic `TOTALS`"),
        (&format!("PAUSE {query};"), "Write on the topic `TOTALS`"),
        (
            "ALTER STREAM shop ADD COLUMN x INT;",
            "Write on the topic `shop`",
        ),
        ("CREATE TYPE t AS INT;", "Alter on the cluster"),
        (
            "ALTER SYSTEM 'ksql.connect.url'='http://localhost:1';",
            "Alter on the cluster",
        ),
        (
            "DROP CONNECTOR `shop-a`;",
            "Delete on the group `connect-shop-a`",
        ),
    ] {
        let (status, text) = run("reader", statement).await;
        assert!(
            status == 403 && text.contains(missing),
            "{statement} {status} {text}"
        );
    }
    Box::pin(check_hidden_columns(fixture, server)).await;
    // In quotes, a name means the topic. Who may not read it learns nothing about it.
    let (_, hidden) = run("reader", "SELECT * FROM `wages`;").await;
    assert!(hidden.contains("Source `wages` does not exist"), "{hidden}");
    for (statement, shown, hidden) in [
        ("SELECT * FROM shop;", "77", "wages"),
        ("SELECT * FROM `shop`;", "77", "wages"),
        ("SHOW STREAMS;", "SHOP", "WAGES"),
        ("SHOW STREAMS;", "SHOP", "OWN_FIRST"),
        ("SHOW TOPICS;", "shop", "wages"),
        ("SHOW CONNECTORS;", "shop-a", "other"),
        (
            "CREATE STREAM own_copy AS SELECT * FROM shop;",
            "SUCCESS",
            "ERROR",
        ),
        ("SHOW QUERIES;", "OWN_COPY", "TOTALS"),
    ] {
        let (status, text) = run("reader", statement).await;
        assert!(
            status == 200 && text.contains(shown) && !text.contains(hidden),
            "{statement} {status} {text}"
        );
    }
    // The reader may see the source of the first query and the sink of the second.
    let hidden = "CREATE STREAM copied AS SELECT * FROM shop WHERE CAST(n AS STRING) <> 'SALT';
        CREATE STREAM own_pay AS SELECT * FROM wages WHERE CAST(n AS STRING) <> 'SALT';";
    assert_eq!(run("admin", hidden).await.0, 200);
    assert_eq!(
        [" STRING) <> ?;", "SALT", "SHOW"].map(|text| fixture.audit_lines(text).len()),
        [2, 0, 0]
    );
    let failing = "INSERT INTO wages VALUES (1, 1); ASSERT TOPIC absent;";
    assert_ne!(run("admin", failing).await.0, 200);
    assert_eq!(
        fixture.audit_lines("INSERT INTO wages").len(),
        1,
        "what was done before a failure has its line"
    );
    for statement in [
        "SHOW QUERIES;",
        "DESCRIBE shop;",
        "DESCRIBE own_pay;",
        "DESCRIBE STREAMS;",
    ] {
        for caller in ["admin", "reader"] {
            let (status, text) = run(caller, statement).await;
            assert!(
                status == 200 && text.contains("SALT") == (caller == "admin"),
                "{caller} {statement} {text}"
            );
        }
    }
    let (_, text) = run("reader", "DESCRIBE shop;").await;
    assert!(
        text.contains("OWN_COPY") && !text.contains("[hidden]"),
        "{text}"
    );
    for (id, expected) in [
        ("stream/%60SHOP%60/create", 200),
        ("table/%60TOTALS%60/create", 403),
    ] {
        assert_eq!(
            fixture
                .status(server, "reader", &format!("GET /status/{id}"))
                .await,
            expected,
            "{id}"
        );
    }
    Box::pin(check_closing(fixture, server)).await;
    let words = fixture
        .send(
            server,
            "reader",
            "POST /console/complete",
            &json!({ "ksql": "SELECT * FROM " }),
        )
        .await
        .1;
    assert!(
        words.to_uppercase().contains("SHOP") && !words.to_uppercase().contains("WAGES"),
        "{words}"
    );
    Box::pin(owners::check(fixture, server)).await;
    server
}

/// The error of a mistaken statement names the columns only to those who may run it.
async fn check_hidden_columns(fixture: &Fixture, server: SocketAddr) {
    let post = async |caller: &str, call: &str, statement: &str| {
        let properties = json!({ "mainstem.sql.dialect": "ksql" });
        let body = json!({ "ksql": statement, "streamsProperties": properties });
        fixture.send(server, caller, call, &body).await
    };
    for statement in [
        "CREATE STREAM own_guess AS SELECT idd FROM wages;",
        "CREATE VIEW guess AS SELECT idd FROM wages;",
        "INSERT INTO wages SELECT id, n, n AS m FROM shop;",
        "EXPLAIN SELECT idd FROM wages EMIT CHANGES;",
        "ALTER STREAM wages ADD COLUMN id INT;",
        "CREATE OR REPLACE STREAM wages (x INT) WITH (KAFKA_TOPIC='wages', FORMAT='JSON');",
        "SELECT idd FROM wages EMIT CHANGES;",
    ] {
        let call = if statement.starts_with("SELECT") {
            "POST /query"
        } else {
            "POST /ksql"
        };
        for (caller, expected) in [("admin", 400), ("reader", 403)] {
            let (status, text) = post(caller, call, statement).await;
            assert_eq!(status, expected, "{statement} {text}");
            let (status, text) = post(caller, "POST /console/check", statement).await;
            assert!(
                status == 200 && text.contains("problem") == (caller == "admin"),
                "{caller} {text}"
            );
        }
    }

    let unplanned = "CREATE STREAM IF NOT EXISTS shop AS SELECT idd FROM wages;";
    assert_eq!(post("reader", "POST /ksql", unplanned).await.0, 200);
    assert!(
        post(
            "reader",
            "POST /console/check",
            "SELECT idd FROM shop EMIT CHANGES;"
        )
        .await
        .1
        .contains("problem")
    );
}

/// A push query is closed by its user or by an administrator, and by nobody else.
async fn check_closing(fixture: &Fixture, server: SocketAddr) {
    let push = json!({ "sql": "SELECT * FROM shop EMIT CHANGES;" });
    for allowed in ["reader", "admin"] {
        let mut rows = fixture
            .request(server, "reader", "POST /query-stream", &push)
            .stream()
            .await
            .unwrap();
        let header: Value = serde_json::from_str(&rows.line().await.unwrap().unwrap()).unwrap();
        let body = json!({ "queryId": header["queryId"] });
        for (caller, expected) in [("nobody", 403), (allowed, 200)] {
            let (status, text) = fixture
                .send(server, caller, "POST /close-query", &body)
                .await;
            assert_eq!(status, expected, "{caller}: {text}");
        }
    }
}
