//! The schema registry's REST API.
use super::{AclOperation, AclResourceType, Fixture, client_settings, until};
use crate::registry::{self as role, Settings};
use serde_json::{Value, json};
use std::net::SocketAddr;

const SERVER: &str = "
mainstem.http.authentication=cluster
ssl.keystore.location={folder}/key.pem
ssl.truststore.location={folder}/ca.pem
kafkastore.timeout.ms=60000
kafkagroup.heartbeat.interval.ms=100
";

pub(super) fn start(fixture: &mut Fixture, more: &str) -> SocketAddr {
    let client = client_settings(&fixture.bootstrap, "admin");
    let is_of_client = |key: &str| {
        client
            .lines()
            .any(|line| line.starts_with(&format!("{key}=")))
    };
    let renamed = |(key, value): (String, _)| {
        (
            if is_of_client(&key) {
                format!("kafkastore.{key}")
            } else {
                key
            },
            value,
        )
    };

    let settings = Settings::review(
        &fixture
            .settings(&format!("{SERVER}{more}"))
            .into_iter()
            .map(renamed)
            .collect(),
    )
    .unwrap();

    let listener = settings.bind().unwrap();
    fixture.node.add(role::start(settings, listener).unwrap())
}

/// Returns the address of a server that goes on running. It forwards writes to another one.
pub(super) async fn check(fixture: &mut Fixture) -> SocketAddr {
    let (leader, server) = (
        start(fixture, ""),
        start(fixture, "leader.eligibility=false"),
    );
    fixture.node.ready().await.unwrap();
    let fixture = &*fixture;
    fixture
        .allow(
            "reader",
            &[AclOperation::Write],
            AclResourceType::Topic,
            "sales",
        )
        .await;
    let named = |name: &str| json!({ "schema": json!({ "type": "fixed", "name": name, "size": 1 }).to_string() });
    let using = |name: &str, subject: &str| json!({ "schema": json!(["null", name]).to_string(), "references": [{ "name": name, "subject": subject, "version": 1 }] });
    for (subject, body) in [
        ("shared", named("Shared")),
        ("secret-value", named("Secret")),
        ("sales-value", using("Shared", "shared")),
    ] {
        let (status, text) = fixture
            .send(
                server,
                "admin",
                &format!("POST /subjects/{subject}/versions"),
                &body,
            )
            .await;
        assert_eq!(status, 200, "{text}");
    }
    until("the leader says so", async || {
        fixture
            .send(leader, "admin", "GET /metrics", &Value::Null)
            .await
            .1
            .contains("\nmainstem_registry_leader 1")
    })
    .await;

    // Lists are filtered, and the id and the GUID of the walk do not exist.
    let routes = registry::routes();
    let names: Vec<_> = routes
        .iter()
        .map(|route| format!("{} {}", route.method, route.path))
        .collect();
    let is_for_all_users = |name: &&str| {
        let name = name.replace("/contexts/{context}/", "/");
        [
            "GET /",
            "POST /",
            "GET /subjects",
            "GET /config",
            "GET /mode",
            "GET /contexts",
        ]
        .contains(&name.as_str())
            || [
                "GET /schemas",
                "GET /v1/metadata/",
                "GET /associations/resources/",
            ]
            .iter()
            .any(|it| name.starts_with(it))
    };
    let for_all_users: Vec<_> = names
        .iter()
        .map(String::as_str)
        .filter(is_for_all_users)
        .collect();
    fixture
        .walk(
            server,
            &routes,
            &["GET /livez", "GET /readyz"],
            &for_all_users,
        )
        .await;

    assert_eq!(
        fixture
            .send(
                server,
                "admin",
                "PUT /config/sales-alias",
                &json!({ "alias": "secret-value" })
            )
            .await
            .0,
        200
    );
    for (call, body, expected) in [
        ("POST /subjects/sales-key/versions", named("Key"), 200),
        (
            "POST /subjects/sales-key/versions?force=true",
            named("Other"),
            403,
        ),
        (
            "POST /subjects/sales2-key/versions",
            using("Secret", "secret-value"),
            403,
        ),
        ("POST /subjects/secret-value/versions", named("Secret"), 403),
        ("GET /subjects/sales-alias/versions/1", Value::Null, 403),
        ("GET /subjects/shared/versions/1", Value::Null, 200),
        ("GET /schemas/ids/1", Value::Null, 200),
        ("GET /schemas/ids/2", Value::Null, 403),
        ("GET /schemas/ids/2/subjects", Value::Null, 403),
        ("DELETE /subjects/sales-key", Value::Null, 403),
    ] {
        let (status, text) = fixture.send(server, "reader", call, &body).await;
        assert_eq!(status, expected, "{call}: {text}");
    }
    for call in ["GET /subjects", "GET /schemas"] {
        let (_, text) = fixture.send(server, "reader", call, &Value::Null).await;
        assert!(
            text.contains("sales-value") && !text.contains("secret"),
            "{call}: {text}"
        );
    }
    server
}
