//! Sends each route that names a connector or a subject, and each kind of statement that names a
//! topic. The routes come from the servers' tables, so a new one is tried without a change here.
use super::{Platform, TEAMS, USERS, with};
use serde_json::{Value, json};
use std::net::SocketAddr;
use web::{Method, Need, Route};

struct Action {
    server: SocketAddr,
    call: String,
    body: Value,
    access: Access,
}

/// Who may do something with a team's things, by the manual.
#[derive(Clone, Copy, PartialEq)]
enum Access {
    Status,
    Reader,
    Team,
    Administrator,
}

impl Access {
    fn allows(self, user: &str, team: &str) -> bool {
        match self {
            Self::Status => user == team || user == "viewer",
            Self::Reader => user == team || (user, team) == ("viewer", "north"),
            Self::Team => user == team,
            Self::Administrator => false,
        }
    }
}

pub(super) async fn check(platform: &Platform<'_>) {
    for (team, other) in [TEAMS, [TEAMS[1], TEAMS[0]]].map(<(_, _)>::from) {
        let register = format!("POST /subjects/{team}-data-value/versions");
        platform
            .expect(platform.registry, (team, &register), &schema(), 200)
            .await;

        let stream = format!(
            "CREATE STREAM {team} (v STRING) WITH (KAFKA_TOPIC='{team}-data', FORMAT='KAFKA');"
        );
        platform
            .expect(
                platform.sql,
                (team, "POST /ksql"),
                &json!({ "ksql": stream }),
                200,
            )
            .await;

        let actions = actions(platform, team);
        // The team comes last, because it deletes its things.
        for user in USERS.into_iter().filter(|user| *user != team).chain([team]) {
            let foreign = if user == team { other } else { team };
            let before = platform.ledger(foreign).await;
            for Action {
                server,
                call,
                body,
                access,
            } in &actions
            {
                let (status, text) = platform.fixture.send(*server, user, call, body).await;
                let what = format!("{user}: {call} {body}: {status} {text}");
                assert!(
                    status < 500 && (status != 403) == access.allows(user, team),
                    "{what}"
                );
                assert!(
                    Access::Reader.allows(user, team) || !text.contains("-private"),
                    "{what}"
                );
            }

            assert_eq!(
                platform.ledger(foreign).await,
                before,
                "{user} has changed the things of {foreign}"
            );
        }

        let gone = format!("GET /connectors/{team}-out");
        platform
            .expect(platform.connect, (team, &gone), &Value::Null, 404)
            .await;
    }
}

fn schema() -> Value {
    json!({ "schema": "\"string\"" })
}

fn actions(platform: &Platform<'_>, team: &str) -> Vec<Action> {
    let mut actions = statements(platform, team);
    actions.extend(
        connect::rest::route_table()
            .iter()
            .filter_map(|route| of_connect(platform, team, route)),
    );
    actions.extend(
        registry::routes()
            .iter()
            .filter_map(|route| of_registry(platform, team, route)),
    );
    actions.sort_by_key(|action| {
        (
            action.call.starts_with("DELETE"),
            action.call.ends_with("-out"),
        )
    });
    actions
}

fn call(route: &Route, name: &str) -> String {
    let parts = route.path.split('/').map(|part| match part {
        "{name}" | "{subject}" => name,
        "{plugin}" => "FileStreamSink",
        "{context}" => ".teams",
        "{task}" => "0",
        _ if part.starts_with('{') => "1",
        _ => part,
    });
    format!("{} {}", route.method, parts.collect::<Vec<_>>().join("/"))
}

fn of_connect(platform: &Platform<'_>, team: &str, route: &Route) -> Option<Action> {
    let name = format!("{team}-out");
    let config = with(
        platform.sink(&format!("{team}-data"), &format!("{team}/out")),
        &json!({ "name": name }),
    );
    let (access, body) = match (route.method.as_str(), route.path.rsplit('/').next()?) {
        _ if matches!(route.need, Need::Nothing) => return None,
        _ if matches!(route.need, Need::Cluster(_)) => (Access::Administrator, Value::Null),
        ("POST", "connectors") => (Access::Team, json!({ "name": name, "config": config })),
        ("PUT" | "PATCH", "config" | "validate" | "preview") => (Access::Team, config),
        _ if !route.path.contains("{name}") => return None,
        ("PUT", "owner") => (Access::Administrator, json!({ "owner": team })),
        ("GET", "status" | "offsets" | "topics" | "tables") => (Access::Status, Value::Null),
        ("POST", "tables") => (
            Access::Team,
            json!({ "id": 1, "request": { "action": "check" } }),
        ),
        ("PATCH", "offsets") => {
            let partition = json!({ "kafka_topic": config["topics"], "kafka_partition": 0 });
            (
                Access::Team,
                json!({ "offsets": [{ "partition": partition, "offset": { "kafka_offset": 0 } }] }),
            )
        }
        _ => (Access::Team, Value::Null),
    };
    Some(Action {
        server: platform.connect,
        call: call(route, &name),
        body,
        access,
    })
}

fn of_registry(platform: &Platform<'_>, team: &str, route: &Route) -> Option<Action> {
    let only_asks =
        route.path.contains("/compatibility/") || route.path.ends_with("/subjects/{subject}");
    let (access, body) = match route.method {
        _ if matches!(route.need, Need::Cluster(_)) => (Access::Administrator, Value::Null),
        _ if !route.path.contains("{subject}") => return None,
        Method::GET => (Access::Reader, Value::Null),
        Method::POST => (
            if only_asks {
                Access::Reader
            } else {
                Access::Team
            },
            schema(),
        ),
        Method::PUT if route.path.contains("/mode") => {
            (Access::Team, json!({ "mode": "READWRITE" }))
        }
        Method::PUT => (Access::Team, json!({ "compatibility": "FULL" })),
        _ => (Access::Team, Value::Null),
    };
    Some(Action {
        server: platform.registry,
        call: call(route, &format!("{team}-data-value")),
        body,
        access,
    })
}

/// `$` stands for the team.
const STATEMENTS: &[(Access, &str)] = &[
    (Access::Reader, "DESCRIBE $;"),
    (Access::Reader, "EXPLAIN SELECT * FROM $;"),
    (Access::Reader, "SELECT * FROM $;"),
    (Access::Reader, "PRINT '$-data' FROM BEGINNING LIMIT 1;"),
    (Access::Team, "INSERT INTO $ VALUES ('more');"),
    (
        Access::Team,
        "CREATE STREAM $_new (v STRING) WITH (KAFKA_TOPIC='$-new', FORMAT='KAFKA', PARTITIONS=1);",
    ),
    (
        Access::Team,
        "CREATE STREAM $_copy WITH (KAFKA_TOPIC='$-copy') AS SELECT * FROM $ WHERE v = 'none';",
    ),
    (
        Access::Team,
        "CREATE OR REPLACE STREAM $ (v STRING) WITH (KAFKA_TOPIC='$-data', FORMAT='KAFKA');",
    ),
    (Access::Team, "DROP STREAM $;"),
    (Access::Administrator, "CREATE TYPE $_type AS INT;"),
    (
        Access::Administrator,
        "CREATE FUNCTION $_one() RETURNS INT RETURN 1;",
    ),
];

fn statements(platform: &Platform<'_>, team: &str) -> Vec<Action> {
    let action = |&(access, text): &(Access, &str)| {
        let call = if text.starts_with("SELECT") || text.starts_with("PRINT") {
            "POST /query"
        } else {
            "POST /ksql"
        };
        Action {
            server: platform.sql,
            call: call.to_owned(),
            body: json!({ "ksql": text.replace('$', team) }),
            access,
        }
    };
    STATEMENTS.iter().map(action).collect()
}
