//! What the HTTP ports write to the audit topic.
use super::{Fixture, client_settings, cluster_of, until};
use crate::console;
use client::{
    Consumer, TopicPartition,
    consumer::{Config, End, Start},
};
use serde_json::{Value, json};
use std::net::SocketAddr;

const SERVER: &str = "mainstem.audit.topic.enable=true\nmainstem.http.trusted.proxies=127.0.0.1";
/// It is only named in a header.
const CLIENT: &str = "192.0.2.7";

fn start_console(fixture: &mut Fixture, registry: SocketAddr) -> SocketAddr {
    let client = client_settings(&fixture.bootstrap, "admin");
    let folder = fixture.folder.path().display();
    let text = format!(
        "{client}\n{SERVER}\nmainstem.http.ssl.keystore.location={folder}/key.pem\n\
         schema.registry.url=https://{registry}\nschema.registry.ssl.truststore.location={folder}/ca.pem"
    );
    let settings = console::Settings::review(
        &config::parse_properties(&text).unwrap(),
        ([127, 0, 0, 1], 0).into(),
    )
    .unwrap();
    let listener = settings.bind().unwrap();
    fixture
        .node
        .add(console::start(settings, listener).unwrap())
}

/// `plain_registry` trusts no proxy.
pub(super) async fn check(fixture: &mut Fixture, plain_registry: SocketAddr) {
    let registry = super::registry::start(fixture, &format!("leader.eligibility=false\n{SERVER}"));
    let console = start_console(fixture, registry);
    fixture.node.ready().await.unwrap();
    let fixture = &*fixture;
    for (server, user, call, body, status) in [
        (
            console,
            "admin",
            "POST /api/topics",
            json!({ "name": "audited", "configs": {} }),
            200,
        ),
        (
            console,
            "admin",
            "PUT /registry/config/audited",
            json!({ "compatibility": "NONE" }),
            200,
        ),
        (console, "reader", "GET /api/audit", Value::Null, 403),
        (
            registry,
            "admin",
            "DELETE /subjects/sales-key",
            Value::Null,
            200,
        ),
        (
            registry,
            "admin",
            "DELETE /subjects/sales-key?permanent=true",
            Value::Null,
            200,
        ),
        (registry, "reader", "GET /schemas/ids/2", Value::Null, 403),
        (
            plain_registry,
            "reader",
            "DELETE /subjects/audited",
            Value::Null,
            403,
        ),
    ] {
        let response = fixture
            .request(server, user, call, &body)
            .header(web::FORWARDED_FOR, CLIENT)
            .send()
            .await
            .unwrap();
        assert_eq!(response.status, status, "{call}: {}", response.text());
    }
    let login = fixture
        .request(console, "reader", "POST /login", &Value::Null)
        .send()
        .await
        .unwrap();
    let cookie = login
        .header("Set-Cookie")
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    fixture
        .request(console, "", "POST /logout", &Value::Null)
        .header("Cookie", cookie)
        .send()
        .await
        .unwrap();

    for expected in [
        json!({ "listener": "console", "action": "POST /api/topics", "address": CLIENT, "principal": "User:admin" }),
        json!({ "action": "PUT /config/audited", "address": CLIENT, "detail": "compatibility=NONE" }),
        json!({ "action": "DELETE /subjects/sales-key", "detail": "permanent=true" }),
        json!({ "event": "denial", "action": "GET /schemas/ids/2", "address": CLIENT }),
        json!({ "action": "DELETE /subjects/audited", "address": "127.0.0.1" }),
        json!({ "event": "logout", "principal": "User:reader" }),
    ] {
        let fits = |entry: &Value| {
            expected
                .as_object()
                .unwrap()
                .iter()
                .all(|(key, value)| entry[key] == *value)
        };
        until(&format!("the topic has {expected}"), async || {
            let (_, text) = fixture
                .send(console, "admin", "GET /api/audit", &Value::Null)
                .await;
            let report: Value = serde_json::from_str(&text).unwrap();
            // Earlier checks may have caused more denials than the log takes.
            for gap in report["gaps"]
                .as_array()
                .unwrap_or_else(|| panic!("{text}"))
            {
                assert!(
                    gap["message"].as_str().unwrap().contains("`denial` events"),
                    "{gap}"
                );
            }
            report["entries"].as_array().unwrap().iter().any(fits)
        })
        .await;
    }
    let (_, metrics) = fixture
        .send(registry, "admin", "GET /metrics", &Value::Null)
        .await;
    assert!(
        metrics.contains("\nmainstem_audit_topic_delay_seconds "),
        "{metrics}"
    );
    // The broker shares this process and writes the same entries, so a search cannot show who has
    // written them.
    let cluster = cluster_of(&fixture.bootstrap, "admin").await;
    until("the registry has written to the topic itself", async || {
        let mut consumer = Consumer::new(&cluster, Config::default());
        consumer
            .assign(
                &[(TopicPartition::new("__mainstem-audit", 0), Start::Earliest)],
                End::Latest,
            )
            .await
            .unwrap();

        while let Some(record) = consumer.next().await.unwrap() {
            if String::from_utf8_lossy(&record.value.unwrap())
                .contains(r#""server":"schema registry "#)
            {
                return true;
            }
        }
        false
    })
    .await;
}
