//! Each user sends every kind of SQL statement about the things of each team.
use super::{Platform, TEAMS, USERS, until};
use Audience::{Administrators, Readers, Team, Users};
use serde_json::json;

/// Who may run a statement.
#[derive(Clone, Copy)]
enum Audience {
    Users,
    Readers,
    Team,
    Administrators,
}

/// `@` stands for the team. Each statement builds on those before it. The queries have no results,
/// so that nothing changes by itself.
const STATEMENTS: &[(Audience, &str)] = &[
    (
        Team,
        "CREATE STREAM @_s (id INT KEY, v STRING) WITH (KAFKA_TOPIC='@-sql-s', FORMAT='JSON', \
         PARTITIONS=1)",
    ),
    (
        Team,
        "CREATE TABLE @_t (id INT PRIMARY KEY, v STRING) WITH (KAFKA_TOPIC='@-sql-t', \
         FORMAT='JSON', PARTITIONS=1)",
    ),
    (Team, "INSERT INTO @_s VALUES (1, '@-private')"),
    (Team, "INSERT INTO @_t VALUES (1, '@-private'), (2, '')"),
    (Team, "DELETE FROM @_t WHERE id = 2"),
    (Team, "ALTER TABLE @_t ADD COLUMN w INT"),
    (
        Team,
        "CREATE STREAM @_c WITH (KAFKA_TOPIC='@-sql-c') AS SELECT * FROM @_s WHERE id < 0",
    ),
    (
        Team,
        "CREATE OR REPLACE STREAM @_c WITH (KAFKA_TOPIC='@-sql-c') AS SELECT * FROM @_s WHERE id \
         < -1",
    ),
    (
        Team,
        "CREATE TABLE @_w WITH (KAFKA_TOPIC='@-sql-w') AS
        SELECT id, COUNT(*) FROM @_s WINDOW TUMBLING (SIZE 1 HOUR) WHERE id < 0 GROUP BY id",
    ),
    (
        Team,
        "INSERT INTO @_c WITH (QUERY_ID='@_q') SELECT * FROM @_s WHERE id < 0",
    ),
    (Readers, "SELECT * FROM @_s"),
    (Readers, "SELECT * FROM @_t WHERE id = 1"),
    (
        Readers,
        "SELECT * FROM (SELECT * FROM @_s) s EMIT CHANGES LIMIT 1",
    ),
    (Readers, "PRINT '@-sql-s' FROM BEGINNING LIMIT 1"),
    (Readers, "DESCRIBE @_c EXTENDED"),
    (Readers, "EXPLAIN @_q"),
    (Readers, "EXPLAIN SELECT * FROM @_s EMIT CHANGES"),
    (Readers, "ASSERT TOPIC '@-sql-s'"),
    (
        Users,
        "SHOW STREAMS; SHOW TABLES EXTENDED; SHOW ALL TOPICS; SHOW QUERIES; SHOW QUERIES \
         EXTENDED; DESCRIBE STREAMS",
    ),
    (
        Users,
        "SHOW TYPES; SHOW FUNCTIONS; DESCRIBE FUNCTION LEN; SHOW PROPERTIES; SHOW CONNECTORS",
    ),
    (
        Users,
        "SET 'auto.offset.reset'='latest'; UNSET 'auto.offset.reset'; DEFINE a='b'; SHOW \
         VARIABLES; UNDEFINE a",
    ),
    (Administrators, "ALTER QUERY @_q OWNER TO 'User:@'"),
    (Administrators, "ALTER SYSTEM 'auto.offset.reset'='latest'"),
    (
        Administrators,
        "CREATE TYPE @_type AS INT; DROP TYPE @_type",
    ),
    (Administrators, "ASSERT SCHEMA ID 1"),
    (
        Administrators,
        "CREATE SINK CONNECTOR `@-sql` WITH ('connector.class'='FileStreamSink')",
    ),
    (Administrators, "DESCRIBE CONNECTOR `shop-a`"),
    (Administrators, "TERMINATE ALL"),
    (Team, "DROP CONNECTOR IF EXISTS `@-sql`"),
    (Team, "PAUSE @_q"),
    (Team, "RESUME @_q"),
    (Team, "TERMINATE @_q"),
    (
        Administrators,
        "CREATE STREAM @_x WITH (KAFKA_TOPIC='@-sql-x') AS SELECT * FROM wages",
    ),
    (
        Administrators,
        "SET 'errors.dead.letter.queue.topic.name'='wages'; INSERT INTO @_c SELECT * FROM @_s",
    ),
    (
        Administrators,
        "INSERT INTO wages SELECT id, 0 AS n FROM @_s",
    ),
    (Team, "DROP TABLE @_w"),
    (Team, "DROP STREAM @_c DELETE TOPIC"),
];

pub(super) async fn check(platform: &Platform<'_>) {
    for team in TEAMS {
        let prefix = format!("{team}-sql");
        for (audience, template) in STATEMENTS {
            let statement = template.replace('@', team) + ";";
            let has_rows = ["SELECT", "PRINT"]
                .iter()
                .any(|word| statement.starts_with(word));
            let call = if has_rows {
                "POST /query"
            } else {
                "POST /ksql"
            };
            let body = json!({ "ksql": statement });
            let before = platform.ledger(&prefix).await;

            for user in USERS {
                let may_read = user == team || (user, team) == ("viewer", "north");
                let status = match audience {
                    Team if user == team => continue,
                    Users => 200,
                    Readers if may_read => 200,
                    _ => 403,
                };
                let text = platform
                    .expect(platform.sql, (user, call), &body, status)
                    .await;
                assert_eq!(
                    text.contains("-private"),
                    has_rows && may_read,
                    "{user}: {statement} {text}"
                );
                assert!(
                    may_read || status == 403 || !text.contains(&prefix),
                    "{user}: {statement} {text}"
                );
            }

            assert_eq!(platform.ledger(&prefix).await, before, "{statement}");
            if matches!(audience, Team) {
                platform
                    .expect(platform.sql, (team, call), &body, 200)
                    .await;
            }
        }

        until("the team has deleted one topic of four", async || {
            let topics = platform.fixture.admin.list_topics().await.unwrap();
            topics
                .iter()
                .filter(|topic| topic.name.starts_with(&prefix))
                .count()
                == 3
        })
        .await;
    }
}
