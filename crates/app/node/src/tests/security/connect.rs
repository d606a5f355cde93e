//! Connect's REST API.
use super::{AclOperation, AclResourceType, Fixture, until};
use crate::connect::{self as role, Settings};
use serde_json::{Value, json};
use std::{fs, net::SocketAddr};

pub(super) const WORKER: &str = "
mainstem.http.authentication=cluster
listeners.https.ssl.keystore.location={folder}/key.pem
listeners.https.ssl.truststore.location={folder}/ca.pem
group.id=workers
heartbeat.interval.ms=200
config.storage.topic=configs
config.storage.replication.factor=1
offset.storage.topic=offsets
offset.storage.replication.factor=1
offset.storage.partitions=1
status.storage.topic=statuses
status.storage.replication.factor=1
status.storage.partitions=1
";

const GET_TABLE: &str = "GET /iceberg/v1/namespaces/db/tables/t";

pub(super) async fn start(fixture: &mut Fixture, settings: &str) -> SocketAddr {
    let settings = Settings::review(fixture.settings(settings)).unwrap();
    assert_eq!(settings.notices(), []);
    let address = fixture
        .node
        .add(role::start(&settings, settings.bind().unwrap()).unwrap());
    fixture.node.ready().await.unwrap();
    address
}

/// Returns the address of a worker that goes on running.
pub(super) async fn check(fixture: &mut Fixture) -> SocketAddr {
    let leader = start(fixture, WORKER).await;
    let follower = start(fixture, WORKER).await;
    fixture
        .allow(
            "reader",
            &[AclOperation::Describe],
            AclResourceType::Group,
            "connect-shop-",
        )
        .await;
    fixture
        .allow(
            "reader",
            &[AclOperation::AlterConfigs],
            AclResourceType::Group,
            "connect-shop-b",
        )
        .await;
    let file = fixture.folder.path().join("out.txt");
    let config = json!({ "connector.class": "FileStreamSink", "topics": "lines", "file": file });
    for name in ["shop-a", "other"] {
        // The follower passes it on over TLS.
        let put = format!("PUT /connectors/{name}/config");
        until("it is created", async || {
            matches!(
                fixture.send(follower, "admin", &put, &config).await.0,
                200 | 201
            )
        })
        .await;
    }
    // One connector runs on the follower, which sends its tasks to the leader with a signature.
    until("both have a task", async || {
        let (_, all) = fixture
            .send(
                leader,
                "admin",
                "GET /connectors?expand=status",
                &Value::Null,
            )
            .await;
        all.matches(r#""id":0,"state":"RUNNING""#).count() == 2
    })
    .await;

    let signed = [
        "POST /connectors/{name}/tasks",
        "PUT /connectors/{name}/fence",
        "POST /java-worker/requests",
    ];
    // The last three need rights on the name in their body, which the test of teams sends.
    let for_all_users = [
        "GET /",
        "GET /connectors",
        "GET /iceberg/v1/config",
        "GET /iceberg/v1/namespaces",
        "GET /iceberg/v1/namespaces/{namespace}",
        "GET /iceberg/v1/namespaces/{namespace}/tables",
        "GET /iceberg/v1/namespaces/{namespace}/tables/{table}",
        "GET /connector-plugins",
        "GET /connector-plugins/{plugin}/config",
        "POST /connectors",
        "POST /connectors/{name}/tables",
        "PUT /connector-plugins/{plugin}/config/validate",
        "PUT /connector-plugins/{plugin}/config/preview",
    ];
    fixture
        .walk(
            follower,
            &connect::rest::route_table(),
            &[signed[0], signed[1], signed[2], "GET /health"],
            &for_all_users,
        )
        .await;
    for call in signed {
        let (status, text) = fixture
            .send(leader, "", &call.replace("{name}", "other"), &json!([]))
            .await;
        assert!(
            status == 400 && text.contains("signature"),
            "{call}: {status} {text}"
        );
    }

    for (caller, expected) in [
        ("nobody", json!([])),
        ("reader", json!(["shop-a"])),
        ("admin", json!(["other", "shop-a"])),
    ] {
        assert_eq!(
            fixture
                .send(leader, caller, "GET /connectors", &Value::Null)
                .await
                .1,
            expected.to_string()
        );
    }
    assert_eq!(
        fixture
            .send(
                leader,
                "reader",
                "GET /connectors?expand=info",
                &Value::Null
            )
            .await
            .1,
        r#"{"shop-a":{}}"#
    );
    for (call, expected) in [
        ("GET /connectors/shop%2Da/status/", 200),
        ("GET /connectors/shop-b/status", 404),
        ("GET /connectors/other/status", 403),
        ("PUT /connectors/shop-a/pause", 403),
        ("PUT /connectors/shop-b/pause", 404),
        ("GET /connectors/shop-a/config", 403),
        ("DELETE /connectors/shop-a", 403),
    ] {
        assert_eq!(
            fixture.status(leader, "reader", call).await,
            expected,
            "{call}"
        );
    }
    assert_eq!(
        fixture
            .send(leader, "reader", "PUT /connectors/shop-b/config", &config)
            .await
            .0,
        403
    );
    check_iceberg_catalog(fixture, leader).await;
    check_users_of_a_file(fixture).await;
    leader
}

/// A table shows only to those who may read all topics in it.
async fn check_iceberg_catalog(fixture: &Fixture, worker: SocketAddr) {
    let warehouse = fixture.folder.path().join("lake");
    let metadata = json!({
        "format-version": 2,
        "table-uuid": "u",
        "location": warehouse.join("db/t"),
        "last-column-id": 0,
        "current-schema-id": 0,
        "schemas": [{ "schema-id": 0, "type": "struct", "fields": [] }],
        "properties": { "mainstem.offset/lake-a//0/c/main": "", "mainstem.offset/lake-b//0/c/main": "" },
    });
    fs::create_dir_all(warehouse.join("db/t/metadata")).unwrap();
    fs::write(
        warehouse.join("db/t/metadata/v1.metadata.json"),
        metadata.to_string(),
    )
    .unwrap();

    let config = json!({ "connector.class": "IcebergSink", "topics": "lake-a", "iceberg.tables": "db.t", "iceberg.catalog.warehouse": warehouse });
    let stopped = json!({ "name": "lake", "config": config, "initial_state": "STOPPED" });
    until("it is created", async || {
        fixture
            .send(worker, "admin", "POST /connectors", &stopped)
            .await
            .0
            == 201
    })
    .await;

    fixture
        .allow(
            "reader",
            &[AclOperation::Read],
            AclResourceType::Topic,
            "lake-a",
        )
        .await;
    until("it is served", async || {
        fixture.status(worker, "admin", GET_TABLE).await == 200
    })
    .await;
    assert_eq!(fixture.status(worker, "reader", GET_TABLE).await, 404);
    fixture
        .allow(
            "reader",
            &[AclOperation::Read],
            AclResourceType::Topic,
            "lake-b",
        )
        .await;
}

/// The end of [`check_iceberg_catalog`]. The worker remembers for ten seconds that the reader
/// lacked a right, so other checks run in between.
pub(super) async fn check_granted_table(fixture: &Fixture, worker: SocketAddr) {
    until("the reader sees the table", async || {
        fixture.status(worker, "reader", GET_TABLE).await == 200
    })
    .await;
}

/// Kafka Connect's own settings. The worker's connection to Kafka has no TLS, so `ssl.*` is for the
/// port alone.
async fn check_users_of_a_file(fixture: &mut Fixture) {
    let package = "org.apache.kafka.connect.rest.basic.auth.extension";
    let jaas = fixture.folder.path().join("jaas.conf");
    let users = fixture.folder.path().join("users.properties");
    fs::write(
        jaas,
        format!("KafkaConnect {{ {package}.PropertyFileLoginModule required file={users:?}; }};"),
    )
    .unwrap();
    fs::write(users, "operator=secret\r\n").unwrap();

    let settings = format!(
        "ssl.keystore.location={{folder}}/key.pem\nrest.extension.classes={package}.BasicAuthSecurityRestExtension\n\
         mainstem.jaas.file={{folder}}/jaas.conf"
    );
    let worker = start(fixture, &settings).await;
    for (caller, expected) in [
        ("", 401),
        ("admin", 401),
        ("operator:wrong", 401),
        ("operator", 200),
    ] {
        assert_eq!(
            fixture.status(worker, caller, "GET /metrics").await,
            expected,
            "{caller}"
        );
    }
}
