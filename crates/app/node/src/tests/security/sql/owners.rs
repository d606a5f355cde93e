//! What a user's queries may do, show and take.
use super::super::{
    AclFilter,
    AclOperation::{Create, Describe, Read, Write},
    AclResourceType::Topic,
    Fixture, until,
};
use serde_json::{Value, json};
use std::{fs, net::SocketAddr};

pub(super) struct Sql<'a>(pub(super) &'a Fixture, pub(super) SocketAddr);

pub(super) async fn check(fixture: &Fixture, server: SocketAddr) {
    fixture
        .allow("reader", &[Describe, Read], Topic, "lent")
        .await;
    fixture.allow("heir", &[Read], Topic, "lent").await;
    for user in ["reader", "heir"] {
        fixture
            .allow(user, &[Read, Write, Create], Topic, "KEPT")
            .await;
    }

    let sql = Sql(fixture, server);
    // The value is too large for an INT, and that error quotes it.
    let setup =
        "CREATE STREAM lent (v STRING) WITH (KAFKA_TOPIC='lent', FORMAT='JSON', PARTITIONS=1);
        INSERT INTO lent VALUES ('998877665501');";
    sql.expect("admin", setup, 200, "SUCCESS").await;
    Box::pin(sql.check_owner()).await;
    Box::pin(sql.check_errors()).await;
    Box::pin(sql.check_limits()).await;
}

impl Sql<'_> {
    async fn run(&self, caller: &str, statement: &str) -> (u16, String) {
        let call = if statement.starts_with("SELECT") {
            "POST /query"
        } else {
            "POST /ksql"
        };
        self.0
            .send(self.1, caller, call, &json!({ "ksql": statement }))
            .await
    }

    pub(super) async fn expect(
        &self,
        caller: &str,
        statement: &str,
        status: u16,
        part: &str,
    ) -> String {
        let (found, text) = self.run(caller, statement).await;
        assert!(
            found == status && text.contains(part),
            "{caller}: {statement} {found} {text}"
        );
        text
    }

    pub(super) async fn until(&self, caller: &str, statement: &str, part: &str) {
        let what = format!("{statement} shows {part}");
        until(&what, async || {
            self.run(caller, statement).await.1.contains(part)
        })
        .await;
    }

    async fn check_owner(&self) {
        let created = self
            .expect(
                "reader",
                "CREATE STREAM kept AS SELECT * FROM lent;",
                200,
                "SUCCESS",
            )
            .await;
        let created: Value = serde_json::from_str(&created).unwrap();
        let id = created[0]["commandStatus"]["queryId"].as_str().unwrap();
        let explain = format!("EXPLAIN {id};");
        let rows = "SELECT * FROM kept;";
        self.expect("reader", &explain, 200, r#""owner":"User:reader""#)
            .await;
        self.until("reader", rows, "998877665501").await;

        let acls = self.0.admin.describe_acls(&AclFilter::any()).await.unwrap();
        let read = acls.iter().find(|it| {
            it.principal == "User:reader" && it.pattern.name == "lent" && it.operation == Read
        });
        assert!(
            self.0.admin.delete_acls(&[read.unwrap().into()]).await.0[0]
                .1
                .is_ok()
        );
        let missing = "Read on the topic `lent`";
        self.until("reader", &explain, missing).await;
        self.expect(
            "admin",
            "INSERT INTO lent VALUES ('998877665502');",
            200,
            "",
        )
        .await;
        self.until("reader", "SELECT * FROM lent;", missing).await;
        self.expect("reader", &format!("RESUME {id};"), 403, missing)
            .await;
        let hand_over = |user: &str| format!("ALTER QUERY {id} OWNER TO 'User:{user}';");
        self.expect("reader", &hand_over("heir"), 403, "Alter on the cluster")
            .await;
        self.expect("admin", &hand_over("nobody"), 400, missing)
            .await;
        assert!(
            !self
                .expect("reader", rows, 200, "998877665501")
                .await
                .contains("998877665502")
        );

        self.expect("admin", &hand_over("heir"), 200, "Owner changed")
            .await;
        self.until("reader", rows, "998877665502").await;
        self.expect("reader", "SHOW QUERIES;", 200, "User:heir")
            .await;
        for statement in [&format!("TERMINATE {id};"), "DROP STREAM kept;"] {
            self.expect("reader", statement, 403, "Alter on the topic `KEPT`")
                .await;
        }
    }

    /// By now, the reader may only describe the source.
    async fn check_errors(&self) {
        self.expect("admin", "SELECT CAST(v AS INT) FROM lent;", 200, "null")
            .await;
        let failing = "CREATE STREAM numbers (v INT) WITH (KAFKA_TOPIC='lent', FORMAT='JSON');
            SET 'ksql.fail.on.deserialization.error'='true';
            CREATE STREAM kept_numbers AS SELECT * FROM numbers;";
        self.expect("admin", failing, 200, "SUCCESS").await;
        self.expect("admin", "SELECT * FROM numbers;", 200, "")
            .await;
        self.until("admin", "SHOW QUERIES;", "998877665501").await;

        for statement in [
            "SHOW QUERIES;",
            "SHOW QUERIES EXTENDED;",
            "DESCRIBE numbers;",
            "DESCRIBE STREAMS;",
        ] {
            self.until("reader", statement, "the reason needs Read")
                .await;
            assert!(
                !self
                    .run("reader", statement)
                    .await
                    .1
                    .contains("99887766550"),
                "{statement}"
            );
        }

        let entries = "SELECT * FROM ksql_processing_log;";
        self.until("admin", entries, "The query has failed").await;
        let log = fs::read_to_string(self.0.folder.path().join("log")).unwrap()
            + &self.run("admin", entries).await.1;
        assert_eq!(log.lines().find(|line| line.contains("998877665501")), None);
    }

    async fn check_limits(&self) {
        let huge =
            "INSERT INTO lent VALUES (REPLACE(LPAD('', 99999, 'a'), 'a', LPAD('', 99999, 'a')));";
        self.expect("nobody", huge, 403, "Write on the topic `lent`")
            .await;
        self.expect("admin", huge, 400, "memory budget").await;

        let create = |name: &str| format!("CREATE STREAM kept_{name} AS SELECT * FROM shop;");
        self.expect(
            "reader",
            &format!("SET 'num.stream.threads'='300'; {}", create("a")),
            200,
            "gets 8 threads",
        )
        .await;
        self.expect("reader", &create("b"), 200, "SUCCESS").await;
        self.expect("reader", &create("c"), 200, "SUCCESS").await;
        self.expect(
            "reader",
            &create("d"),
            400,
            "User:reader owns 4 persistent queries",
        )
        .await;

        let push = "SELECT * FROM shop EMIT CHANGES;";
        let mut open = Vec::new();
        for caller in ["reader", "reader", "admin", "admin", "admin"] {
            let request = self.0.request(
                self.1,
                caller,
                "POST /query-stream",
                &json!({ "sql": push }),
            );
            let mut rows = request.stream().await.unwrap();
            assert!(
                rows.line().await.unwrap().unwrap().contains("queryId"),
                "{caller}"
            );
            open.push(rows);
        }
        self.expect("reader", push, 400, "mainstem.sql.user.max.push.queries")
            .await;
        drop(open);
    }
}
