use super::{Fixture, eventually, record, record_text};
use crate::Settings;
use client::{
    Admin,
    admin::{
        AclBinding, AclOperation, AclPermission, AclResourceType, PatternType, ResourcePattern,
    },
};
use serde_json::{Value, Value::Null, json};

fn key(subject: &str, version: i32) -> String {
    format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":{version},"magic":1}}"#)
}

fn stored(subject: &str, version: i32, id: i32, body: Value) -> (String, String) {
    let value = super::with(
        json!({ "subject": subject, "version": version, "id": id }),
        body,
    );
    (key(subject, version), value.to_string())
}

fn pair(key: &str, value: &str) -> (String, String) {
    (key.to_owned(), value.to_owned())
}

#[test]
fn records_have_the_format_of_confluent() {
    let fixture = Fixture::new();
    let server = fixture.start("");
    server.register("s", json!({ "schema": "\"int\"" }), 1);
    server.register(":.c:s", json!({ "schema": "{}", "schemaType": "JSON" }), 1);
    server.check("PUT /config", json!({ "compatibility": "FULL" }), json!({}));
    server.check("PUT /mode/t", json!({ "mode": "READONLY" }), json!({}));
    server.check("DELETE /subjects/s", Null, json!([1]));

    let expected = [
        pair(
            &key("s", 1),
            r#"{"subject":"s","version":1,"id":1,"schema":"\"int\"","deleted":false}"#,
        ),
        pair(
            r#"{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}"#,
            r#"{"tenant":"default","context":".c"}"#,
        ),
        pair(
            &key(":.c:s", 1),
            r#"{"subject":":.c:s","version":1,"id":1,"schemaType":"JSON","schema":"{}","deleted":false}"#,
        ),
        pair(
            r#"{"keytype":"CONFIG","subject":null,"magic":0}"#,
            r#"{"compatibilityLevel":"FULL"}"#,
        ),
        pair(
            r#"{"keytype":"MODE","subject":"t","magic":0}"#,
            r#"{"subject":"t","mode":"READONLY"}"#,
        ),
        pair(
            r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}"#,
            r#"{"subject":"s","version":1}"#,
        ),
    ];
    assert_eq!(fixture.compacted(), expected);
}

#[test]
fn the_topic_of_another_registry_is_taken_over() {
    let spaced = record_text("a").replace(',', ", ");
    let circular = |name: &str| json!({ "schema": "\"int\"", "references": [{ "name": name, "subject": name, "version": 1 }] });
    let fixture = Fixture::with_records(&[
        pair(
            r#"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#,
            &stored("s", 1, 5, json!({ "schema": spaced, "new": 1 })).1,
        ),
        stored(
            "sorted",
            1,
            4,
            json!({ "schema": r#"{"title":"a","type":"string"}"#, "schemaType": "JSON" }),
        ),
        stored("unparsable", 1, 6, json!({ "schema": "{" })),
        stored("x", 1, 7, circular("y")),
        stored("y", 1, 8, circular("x")),
        stored("good", 1, 9, record("g")),
        pair(&key("good", 1), "{broken"),
        pair(&key("broken", 1), r#"{"id":20}"#),
        pair("no JSON", "{}"),
        pair(r#"{"keytype":"FUTURE","magic":0}"#, "?"),
        stored("second", 1, 5, record("z")),
        stored(
            "cleared",
            1,
            10,
            json!({ "schema": "\"long\"", "deleted": true }),
        ),
        pair(
            r#"{"keytype":"CLEAR_SUBJECT","subject":"cleared","magic":0}"#,
            r#"{"subject":"cleared"}"#,
        ),
        pair(
            r#"{"keytype":"CONFIG","magic":0}"#,
            r#"{"compatibilityLevel":"FORWARD"}"#,
        ),
        pair(
            r#"{"keytype":"ASSOC","subject":"s"}"#,
            r#"{"subject":"s","resourceName":"t","resourceNamespace":"n","associationType":"value"}"#,
        ),
    ]);
    let server = fixture.start("");
    assert!(server.has_metric("mainstem_registry_skipped_records_total 4"));
    server.get(
        "/subjects?deleted=true",
        json!(["good", "s", "sorted", "unparsable", "x", "y"]),
    );
    server.get("/config", json!({ "compatibilityLevel": "FORWARD" }));
    server.check(
        "POST /subjects/s/versions",
        record("a"),
        json!({ "id": 5, "schema": spaced }),
    );
    server.register(
        "sorted",
        json!({ "schema": r#"{"type":"string","title":"a"}"#, "schemaType": "JSON" }),
        4,
    );
    server.get("/schemas/ids/6", json!({ "schema": "{" }));
    server.get(
        "/associations/resources/-/t?associationType=value",
        json!([{ "subject": "s" }]),
    );
    server.get("/associations/resources/-/t?associationType=key", json!([]));
    server.refuses(
        "POST /subjects/unparsable/versions",
        record("a"),
        42201,
        "stored version 1 of the subject 'unparsable'",
    );
    server.refuses(
        "POST /subjects/z/versions",
        circular("x"),
        42201,
        "circular",
    );
    server.register("new", record("n"), 21);
    let value_of = |key: &str| {
        fixture
            .compacted()
            .into_iter()
            .find(|(other, _)| other == key)
            .map(|(_, value)| value)
    };
    eventually("the good record is the last one", || {
        value_of(&key("good", 1)).unwrap().contains("\"id\":9")
    });

    server.check("DELETE /subjects/s/versions/1", Null, json!(1));
    assert!(
        value_of(&key("s", 1))
            .unwrap()
            .ends_with(r#""deleted":true,"new":1}"#)
    );
    server.check(
        "DELETE /subjects/s/versions/1?permanent=true",
        Null,
        json!(1),
    );
    assert!(
        !fixture
            .compacted()
            .iter()
            .any(|(key, _)| key.contains("SCHEMA") && key.contains("\"s\""))
    );

    // A former leader's late record takes neither the version nor the id.
    fixture.write(&[
        stored("new", 1, 21, record("late")),
        stored("late", 1, 21, record("late")),
    ]);
    eventually("the late records are replaced", || {
        value_of(&key("late", 1)).is_none()
            && !value_of(&key("new", 1)).unwrap().contains(r#"\"l\""#)
    });
    server.get("/schemas/ids/21", json!({ "schema": record_text("n") }));
}

#[test]
fn a_schema_of_karapace_keeps_its_id_in_a_new_subject() {
    // What a producer sends, and what Karapace stores for it.
    let cases = [
        (
            "AVRO",
            r#"{"type":"record","name":"K","fields":[]}"#,
            r#"{"fields":[],"name":"K","type":"record"}"#,
        ),
        ("AVRO", r#"{"type": "string"}"#, r#"{"type":"string"}"#),
        (
            "JSON",
            r#"{"type":"string","title":"a"}"#,
            r#"{"title":"a","type":"string"}"#,
        ),
        (
            "JSON",
            r#"{"minimum":0.10,"maximum":1e3}"#,
            r#"{"maximum":1000.0,"minimum":0.1}"#,
        ),
        (
            "PROTOBUF",
            "syntax = \"proto3\"; message K {}",
            "syntax = \"proto3\";\n\n// A key.\nmessage K {}\n",
        ),
    ];

    let records = (1..).zip(cases).map(|(id, (kind, _, text))| {
        stored(
            &format!("old{id}"),
            1,
            id,
            json!({ "schema": text, "schemaType": kind }),
        )
    });

    let fixture = Fixture::with_records(&records.collect::<Vec<_>>());
    let server = fixture.start("");
    for (id, (kind, sent, text)) in (1..).zip(cases) {
        let body = json!({ "schema": sent, "schemaType": kind });
        server.check(
            &format!("POST /subjects/new{id}/versions"),
            body,
            json!({ "id": id, "schema": text }),
        );
    }

    server.register(
        "other",
        json!({ "schema": r#"{"type":"record","name":"K","doc":"?","fields":[]}"# }),
        6,
    );
}

#[test]
fn the_file_that_confluent_ships_is_accepted() {
    let review = |text: &str| Settings::review(&config::parse_properties(text).unwrap());
    let secret = "metadata.encoder.secret";
    let class = "resource.extension.class";
    let keys = "io.confluent.dekregistry.DekRegistryResourceExtension";
    let settings = review(&format!(
        "{secret}=REPLACE_ME_WITH_HIGH_ENTROPY_STRING\n{class}={keys}"
    ))
    .unwrap();
    assert_eq!(settings.notices().len(), 2);
    assert!(review(&format!("{secret}=chosen")).is_err());
    assert!(review(&format!("{class}={keys},com.example.Authorizer")).is_err());
}

#[test]
fn a_topic_that_can_lose_schemas_is_refused() {
    let fixture = Fixture::new();
    for (topic, partitions, policy, words) in [
        ("a", 1, "delete", "retention would delete schemas"),
        ("b", 1, "compact,delete", "retention would delete schemas"),
        ("c", 2, "compact", "has 2 partitions"),
    ] {
        fixture
            .broker
            .connect()
            .create_with(topic, partitions, &[("cleanup.policy", policy)]);
        let error = fixture
            .try_start(fixture.settings(&format!("kafkastore.topic={topic}")))
            .err()
            .unwrap();
        assert!(error.to_string().contains(words), "{error}");
    }
}

#[test]
fn an_embedded_server_creates_its_topic_for_the_first_write() {
    let fixture = Fixture::new();
    let mut settings = Settings::embedded(&fixture.broker.address().to_string()).unwrap();
    settings.timeout = fixture.settings("").timeout;
    let server = fixture.try_start(settings).unwrap();
    let admin = fixture
        .runtime
        .block_on(async { Admin::new(&fixture.cluster().await) });
    server.get("/subjects", json!([]));
    server.refuses("DELETE /subjects/s", Null, 40401, "not found");
    assert!(
        fixture
            .runtime
            .block_on(admin.list_topics())
            .unwrap()
            .is_empty()
    );
    server.register("s", record("a"), 1);
    fixture
        .runtime
        .block_on(admin.delete_topic("_schemas"))
        .unwrap();
    eventually("the schemas are gone", || {
        server.send("GET /subjects", &Null).text() == "[]"
    });
    server.register("t", record("b"), 2);
    server.get("/schemas/ids/2", json!({ "schema": record_text("b") }));
    assert!(server.has_metric("mainstem_registry_topic_losses_total 1"));
}

#[test]
fn no_id_is_given_again_if_the_topic_is_restored_while_no_server_runs() {
    let backup = [stored("s", 1, 1, record("a"))];
    let fixture = Fixture::with_records(&backup);
    let server = fixture.start("");
    server.register("t", record("b"), 2);

    let mut wire = fixture.broker.connect();
    eventually("the ids are saved", || {
        testkit::values_in(wire.fetch("__schema_ids", 0, 0).records)
            .iter()
            .any(|(_, ids)| ids.contains('2'))
    });
    server.stop().unwrap();
    fixture.runtime.block_on(async {
        Admin::new(&fixture.cluster().await)
            .delete_topic("_schemas")
            .await
            .unwrap();
    });
    wire.create_with("_schemas", 1, &[("cleanup.policy", "compact")]);
    fixture.write(&backup);
    fixture.start("").register("u", record("c"), 3);
}

#[test]
fn a_server_works_without_rights_on_the_copy_of_its_ids() {
    let fixture = Fixture::with(&[
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("allow.everyone.if.no.acl.found", "true"),
    ]);
    fixture.broker.connect().create("__schema_ids", 1);

    let first = fixture.start("");
    first.register("first", record("a"), 1);
    let mut wire = fixture.broker.connect();
    eventually("the ids are saved", || {
        !testkit::values_in(wire.fetch("__schema_ids", 0, 0).records).is_empty()
    });
    first.stop().unwrap();

    // The first ACL takes all rights away, and the others give some back.
    for (id, name, principal, operation) in [
        (2, "b", "User:other", AclOperation::All),
        (3, "c", "User:ANONYMOUS", AclOperation::Describe),
        (4, "d", "User:ANONYMOUS", AclOperation::Read),
    ] {
        let acl = AclBinding {
            pattern: ResourcePattern {
                resource_type: AclResourceType::Topic,
                name: "__schema_ids".to_owned(),
                pattern_type: PatternType::Literal,
            },
            principal: principal.to_owned(),
            host: "*".to_owned(),
            operation,
            permission: AclPermission::Allow,
        };
        fixture.runtime.block_on(async {
            Admin::new(&fixture.cluster().await)
                .create_acls(&[acl])
                .await
                .only()
                .unwrap();
        });

        let server = fixture.start("");
        server.register(name, record(name), id);
        assert_eq!(server.send("GET /readyz", &Null).status, 200);
        server.stop().unwrap();
    }
}

#[test]
fn an_import_skips_the_ids_that_a_restored_cluster_has_forgotten() {
    let fixture = Fixture::with_records(&[stored("s", 1, 1, record("a"))]);
    let server = fixture.start("");
    let mode = json!({ "mode": "IMPORT" });
    server.check("PUT /mode/restored", mode.clone(), mode);
    let schema = r#"{"type":"fixed","name":"Restored","size":1}"#;
    server.register(
        "restored",
        json!({ "id": 100_000, "version": 1, "schema": schema }),
        100_000,
    );
    server.register("t", record("b"), 100_001);
}

#[test]
fn an_empty_topic_with_the_defaults_of_the_broker_is_adopted() {
    let fixture = Fixture::new();
    fixture.broker.connect().create("_schemas", 1);
    let server = fixture.start("");
    server.register("s", record("a"), 1);
    server.stop().unwrap();
    fixture.start("").get("/subjects", json!(["s"]));
}

#[test]
fn an_embedded_server_waits_until_its_topic_is_corrected() {
    let fixture = Fixture::new();
    fixture.broker.connect().create("_schemas", 2);
    let server = fixture
        .try_start(Settings::embedded(&fixture.broker.address().to_string()).unwrap())
        .unwrap();
    assert_eq!(server.send("GET /readyz", &Null).status, 503);
    server.refuses("GET /subjects", Null, 50001, "has 2 partitions");
    fixture.runtime.block_on(async {
        Admin::new(&fixture.cluster().await)
            .delete_topic("_schemas")
            .await
            .unwrap();
    });
    eventually("the server works", || {
        server.send("GET /subjects", &Null).status == 200
    });
    server.register("s", record("a"), 1);
}

#[test]
fn an_outage_is_no_missing_schema() {
    let fixture = Fixture::with_records(&[stored("s", 1, 1, record("a"))]);
    let proxy = testkit::Proxy::start(fixture.broker.address());
    let more = format!(
        "kafkastore.bootstrap.servers={}\nkafkastore.timeout.ms=300\nleader.eligibility=false",
        proxy.address()
    );
    let server = fixture.start(&more);
    proxy.freeze();
    server.get("/schemas/ids/1", json!({ "schema": record_text("a") }));
    server.register("s", record("a"), 1);
    assert!(
        server
            .send("GET /schemas/ids/2", &Null)
            .status
            .is_server_error()
    );
    eventually("the server is not ready", || {
        server.send("GET /readyz", &Null).status == 503
    });
    proxy.thaw();
    eventually("the id is missing", || {
        server.send("GET /schemas/ids/2", &Null).status == 404
    });
}

#[test]
fn a_schema_stays_readable_after_its_reference_is_deleted_softly() {
    use schema::registry::{Client, Config, Registry};
    let fixture = Fixture::new();
    let server = fixture.start("");
    server.register(
        "used",
        json!({ "schema": r#"{"type":"fixed","name":"F","size":1}"# }),
        1,
    );

    let references = json!([{ "name": "F", "subject": "used", "version": 1 }]);
    server.register(
        "s",
        json!({ "schema": r#"{"type":"array","items":"F"}"#, "references": references }),
        2,
    );
    for subject in ["s", "used"] {
        server.check(&format!("DELETE /subjects/{subject}"), Null, json!([1]));
    }

    let client = Client::new(
        Config::read([("schema.registry.url", server.url.to_string().as_str())])
            .unwrap()
            .unwrap(),
    );
    let definition = client.schema(2).unwrap();
    schema::resolve(&client, &definition).unwrap();
    assert_eq!(client.version_of("s", &definition), Ok(1));
}
