use super::{Fixture, record, record_text, with};
use serde_json::{Value, Value::Null, json};

/// Returns a record that has a field of the type `R`, from this version of a subject.
fn outer(subject: &str, version: i32) -> Value {
    let schema = r#"{"type":"record","name":"Outer","fields":[{"name":"inner","type":"R"}]}"#;
    json!({ "schema": schema, "references": [{ "name": "R", "subject": subject, "version": version }] })
}

#[test]
fn schemas_are_registered_found_and_listed() {
    let fixture = Fixture::new();
    let server = fixture.start("");
    server.register("a-value", record("a"), 1);
    server.register(
        "a-value",
        json!({ "schema": record_text("a").replace(',', " ,\r\n ") }),
        1,
    );
    server.register("a-value", record("aB"), 2);
    server.register("b%2Fc+d", record("a"), 1);
    server.get("/subjects/", json!(["a-value", "b/c+d"]));
    server.get("/subjects?subjectPrefix=b", json!(["b/c+d"]));
    server.get("/subjects?offset=1&limit=1", json!(["b/c+d"]));
    server.get("/subjects/a-value/versions", json!([1, 2]));
    server.get(
        "/subjects/a-value/versions/latest",
        json!({ "subject": "a-value", "version": 2, "id": 2 }),
    );
    server.get(
        "/subjects/a-value/versions/1/schema",
        json!({ "name": "R" }),
    );
    server.get(
        "/schemas/ids/1?fetchMaxId=True",
        json!({ "schema": record_text("a"), "maxId": 2, "subject": null }),
    );
    server.get("/schemas/ids/1/subjects", json!(["a-value", "b/c+d"]));
    server.get(
        "/schemas/ids/2/versions",
        json!([{ "subject": "a-value", "version": 2 }]),
    );
    server.get(
        "/schemas?latestOnly=true",
        json!([{ "id": 2 }, { "id": 1 }]),
    );
    server.get(
        "/v1/metadata/id",
        json!({ "scope": { "clusters": { "kafka-cluster": fixture.broker.cluster_id() } } }),
    );
    server.check(
        "POST /subjects/a-value",
        record("a"),
        json!({ "version": 1, "id": 1 }),
    );
    // `printf '"int"' | md5sum`
    let guid = "ef524ea1-b91e-7317-3d93-8ade36c1db32";
    server.check(
        "POST /subjects/n/versions",
        json!({ "schema": r#"{"type":"int"}"# }),
        json!({ "guid": guid }),
    );
    server.get(
        &format!("/schemas/guids/{guid}"),
        json!({ "schema": "\"int\"" }),
    );
    server.get(
        &format!("/schemas/guids/{guid}/ids"),
        json!([{ "context": ".", "id": 3 }]),
    );

    let properties = |text: &str| json!({ "schemaType": "JSON", "schema": text });
    server.register("j", properties(r#"{"type":"string","title":"a"}"#), 4);
    server.refuses(
        "POST /subjects/j",
        properties(r#"{"title":"a","type":"string"}"#),
        40403,
        "Schema not found",
    );
    server.check(
        "PUT /config/k",
        json!({ "normalize": true }),
        json!({ "normalize": true }),
    );
    server.register("k", properties(r#"{"type":"string","title":"b"}"#), 5);
    server.register("k", properties(r#"{"title":"b","type":"string"}"#), 5);
    server.register("m", json!({ "schema": r#"{"type":"int","b":1,"a":2}"# }), 6);
    server.register("m", json!({ "schema": r#"{"type":"int","a":2,"b":1}"# }), 6);

    let nested = format!(
        "{}\"int\"{}",
        r#"{"type":"array","items":"#.repeat(10_000),
        "}".repeat(10_000)
    );
    let large = json!({ "type": "string", "doc": "x".repeat(10 << 20) }).to_string();
    let remote = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/a.json", remote.local_addr().unwrap());
    let register = "POST /subjects/bad/versions";
    for (call, body, code, words) in [
        (
            "GET /subjects/none/versions",
            Null,
            40401,
            "Subject 'none' not found.",
        ),
        (
            "GET /subjects/a-value/versions/3",
            Null,
            40402,
            "Version 3 not found.",
        ),
        (
            "GET /subjects/a-value/versions/0",
            Null,
            42202,
            "'0' is not a valid version id",
        ),
        ("GET /schemas/ids/99", Null, 40403, "Schema 99 not found"),
        ("GET /schemas/guids/x", Null, 40403, "Schema x not found"),
        ("GET /subjects?limit=many", Null, 400, "`limit` is 'many'"),
        (
            "GET /schemas/ids/1?findTags=PII",
            Null,
            42205,
            "does not support the parameter `findTags`",
        ),
        ("GET /exporters", Null, 404, "does not support exporters"),
        ("PATCH /config", Null, 405, "Method Not Allowed"),
        ("POST /subjects/none", record("a"), 40401, "not found"),
        (
            "POST /subjects/a%0A/versions",
            record("a"),
            42208,
            "is not valid",
        ),
        (register, Null, 422, "no body"),
        (register, json!({}), 42201, "Empty schema"),
        (
            register,
            json!({ "schema": { "type": "int" } }),
            400,
            "sent as a string",
        ),
        (
            register,
            json!({ "schema": "{\n  \"type\": }" }),
            42201,
            "line 2",
        ),
        (
            register,
            json!({ "schema": "a", "schemaType": "XML" }),
            42201,
            "Invalid schema type XML",
        ),
        (
            register,
            json!({ "schema": nested }),
            42201,
            "Invalid schema",
        ),
        (register, json!({ "schema": large }), 42209, "too large"),
        (
            register,
            properties(&json!({ "$ref": url }).to_string()),
            42201,
            &url,
        ),
        (
            register,
            outer("bad", 1),
            42201,
            "No schema reference found for subject \"bad\" and version 1",
        ),
        (
            register,
            with(record("a"), json!({ "id": 7 })),
            42205,
            "not in import mode",
        ),
    ] {
        server.refuses(call, body, code, words);
    }
    remote.set_nonblocking(true).unwrap();
    assert!(remote.accept().is_err(), "the `$ref` was fetched");
    server.get("/subjects?subjectPrefix=bad&deleted=true", json!([]));
}

#[test]
fn each_level_checks_its_directions_and_versions() {
    let fixture = Fixture::new();
    let server = fixture.start("schema.compatibility.level=none");

    // Each new schema breaks one thing: reading the newest or the oldest version, or being read by
    // one of them.
    for fields in ["ab", "Bcd"] {
        assert!(
            server
                .send("POST /subjects/s/versions", &record(fields))
                .status
                .is_success()
        );
    }

    for (level, expected) in [
        ("NONE", [true, true, true, true]),
        ("BACKWARD", [false, true, true, true]),
        ("BACKWARD_TRANSITIVE", [false, false, true, true]),
        ("FORWARD", [true, true, false, true]),
        ("FORWARD_TRANSITIVE", [true, true, false, false]),
        ("FULL", [false, true, false, true]),
        ("full_transitive", [false, false, false, false]),
    ] {
        server.check(
            "PUT /config",
            json!({ "compatibility": level }),
            json!({ "compatibility": level.to_uppercase() }),
        );
        for (fields, is_compatible) in ["aBCD", "ABcD", "ABC", "BCD"].into_iter().zip(expected) {
            server.check(
                "POST /compatibility/subjects/s/versions",
                record(fields),
                json!({ "is_compatible": is_compatible }),
            );
        }
    }

    server.refuses(
        "POST /subjects/s/versions",
        record("aBCD"),
        409,
        "READER_FIELD_MISSING_DEFAULT_VALUE",
    );
    server.register("s", record("ab"), 1);
    server.check(
        "POST /compatibility/subjects/s/versions/1",
        record("AB"),
        json!({ "is_compatible": true }),
    );
    server.check(
        "POST /compatibility/subjects/new/versions/latest",
        record("a"),
        json!({ "is_compatible": true }),
    );

    let other = json!({ "schemaType": "JSON", "schema": "{}" });
    server.refuses(
        "POST /subjects/s/versions",
        other,
        409,
        "different schema type",
    );
    server.refuses(
        "PUT /config",
        json!({ "compatibility": "up" }),
        42203,
        "Invalid compatibility level",
    );
    server.refuses(
        "PUT /config",
        json!({ "compatibilty": "NONE" }),
        42205,
        "the field `compatibilty`",
    );
    server.refuses(
        "GET /config/s",
        Null,
        40408,
        "does not have subject-level compatibility",
    );
    server.get(
        "/config/s?defaultToGlobal=true",
        json!({ "compatibilityLevel": "FULL_TRANSITIVE" }),
    );
    server.check(
        "PUT /config/s",
        json!({ "compatibility": "NONE" }),
        json!({}),
    );
    server.register("s", record("z"), 3);
    server.check(
        "DELETE /config/s",
        Null,
        json!({ "compatibilityLevel": "NONE" }),
    );
    server.check(
        "DELETE /config",
        Null,
        json!({ "compatibilityLevel": "FULL_TRANSITIVE" }),
    );
    server.get("/config", json!({ "compatibilityLevel": "NONE" }));
}

#[test]
fn deletes_keep_ids_and_references_intact() {
    let fixture = Fixture::new();
    let server = fixture.start("");
    server.register("inner", record("a"), 1);
    server.register("outer", outer("inner", -1), 2);
    server.register("inner", record("aB"), 3);
    server.get(
        "/schemas/ids/2",
        json!({ "references": [{ "subject": "inner", "version": 1 }] }),
    );
    server.get("/subjects/inner/versions/1/referencedby", json!([2]));
    let resolved = server
        .send("GET /schemas/ids/2/schema?format=resolved", &Null)
        .text();
    assert!(resolved.contains(&record_text("a")), "{resolved}");
    server.register("outer", json!({ "schema": resolved }), 2);

    server.refuses(
        "DELETE /subjects/inner/versions/1",
        Null,
        42206,
        "references exist",
    );
    server.refuses("DELETE /subjects/inner", Null, 42206, "references exist");
    server.refuses(
        "DELETE /subjects/outer?permanent=true",
        Null,
        40405,
        "was not deleted first",
    );
    server.refuses(
        "DELETE /subjects/inner/versions/2?permanent=true",
        Null,
        40407,
        "was not deleted first",
    );
    server.check("DELETE /subjects/inner/versions/latest", Null, json!(2));
    server.refuses(
        "DELETE /subjects/inner/versions/2",
        Null,
        40406,
        "was soft deleted",
    );
    server.get(
        "/subjects/inner/versions?deletedAsNegative=true",
        json!([1, -2]),
    );
    server.check("DELETE /subjects/outer", Null, json!([1]));
    server.refuses("DELETE /subjects/outer", Null, 40404, "was soft deleted");
    server.get("/subjects?deletedOnly=true", json!(["outer"]));
    server.get("/schemas/ids/2", json!({ "deleted": true }));
    server.check("DELETE /subjects/inner", Null, json!([1]));
    server.refuses(
        "POST /subjects/other/versions",
        outer("inner", 1),
        42201,
        "No schema reference found",
    );
    server.refuses(
        "DELETE /subjects/inner?permanent=true",
        Null,
        42206,
        "references exist",
    );
    server.register("inner", record("aB"), 3);
    server.get("/subjects/inner/versions?deleted=true", json!([1, 3]));
    server.check(
        "PUT /config/inner",
        json!({ "compatibility": "FULL" }),
        json!({}),
    );
    for call in ["outer?permanent=true", "inner", "inner?permanent=true"] {
        assert!(
            server
                .send(&format!("DELETE /subjects/{call}"), &Null)
                .status
                .is_success(),
            "{call}"
        );
    }
    server.refuses("GET /schemas/ids/3", Null, 40403, "not found");
    server.refuses("GET /config/inner", Null, 40408, "subject-level");

    // Compaction has removed every schema, and still no id is given again.
    let compacted = Fixture::with_records(&fixture.compacted());
    compacted.start("").register("inner", record("z"), 4);
}

#[test]
fn modes_contexts_and_aliases() {
    let fixture = Fixture::new();
    let server = fixture.start("");
    let mode = |mode: &str| json!({ "mode": mode });
    server.register("s", record("a"), 1);
    server.register(":.eu:s", record("b"), 1);
    server.check(
        "POST /contexts/.eu/subjects/o/versions",
        outer("s", 1),
        json!({ "id": 2 }),
    );
    server.get("/contexts", json!([".", ".eu"]));
    server.get("/subjects", json!([":.eu:o", ":.eu:s", "s"]));
    server.get("/contexts/eu/subjects", json!([":.eu:o", ":.eu:s"]));
    server.get("/contexts/:.:/subjects", json!(["s"]));
    server.get(
        "/contexts/.eu/schemas/ids/1",
        json!({ "schema": record_text("b") }),
    );
    server.get(
        "/schemas/ids/1?subject=s",
        json!({ "schema": record_text("a"), "subject": "s", "version": 1 }),
    );
    server.get(
        "/schemas/ids/2?subject=o&referenceFormat=qualified",
        json!({ "references": [{ "subject": ":.eu:s" }] }),
    );
    server.refuses("GET /schemas/ids/2", Null, 40403, "not found");
    server.refuses("DELETE /contexts/.eu", Null, 42211, "not empty");
    server.check(
        "PUT /contexts/.eu/config",
        json!({ "compatibility": "NONE" }),
        json!({}),
    );
    server.register(":.eu:s", record("c"), 3);
    server.refuses(
        "POST /subjects/s/versions",
        record("c"),
        409,
        "incompatible with an earlier schema",
    );

    server.check(
        "PUT /config/other",
        json!({ "alias": "s" }),
        json!({ "alias": "s" }),
    );
    server.get("/subjects/other/versions/1", json!({ "subject": "s" }));
    server.get(
        "/schemas?aliases=true&subjectPrefix=other",
        json!([{ "subject": "s", "aliases": ["other"] }]),
    );

    server.check("PUT /mode", mode("readonly"), mode("READONLY"));
    server.register("s", record("a"), 1);
    server.refuses(
        "POST /subjects/s/versions",
        record("aB"),
        42205,
        "read-only mode",
    );
    server.refuses("DELETE /subjects/s", Null, 42205, "read-only mode");
    server.refuses("GET /mode/s", Null, 40409, "subject-level mode");
    server.refuses("PUT /mode/s", mode("FORWARD"), 42204, "Invalid mode");
    server.refuses(
        "PUT /mode/s",
        mode("IMPORT"),
        42205,
        "found existing subjects",
    );
    server.check("PUT /mode/s?force=true", mode("IMPORT"), mode("IMPORT"));
    let imported = |fields, id: i32, version: i32| {
        with(record(fields), json!({ "id": id, "version": version }))
    };
    server.register("s", imported("z", 100, 7), 100);
    server.register("s", imported("z", 100, 7), 100);
    server.refuses(
        "POST /subjects/s/versions",
        imported("y", 100, 8),
        42205,
        "Overwrite new schema with id 100",
    );
    server.refuses(
        "POST /subjects/s/versions",
        imported("y", 101, 7),
        42205,
        "has the id 100",
    );
    server.refuses(
        "POST /subjects/s/versions",
        record("y"),
        42205,
        "not in read-write mode",
    );
    server.check("PUT /mode/p", mode("IMPORT"), json!({}));
    let file = json!({ "schemaType": "PROTOBUF", "schema": "syntax=\"proto3\";message A{}" });
    server.check(
        "POST /subjects/p/versions",
        with(file.clone(), json!({ "id": 50 })),
        file.clone(),
    );
    server.check("PUT /mode", mode("READONLY_OVERRIDE"), json!({}));
    server.refuses(
        "POST /subjects/s/versions",
        imported("y", 101, 8),
        42205,
        "read-only mode",
    );
    server.check(
        "DELETE /mode?recursive=true",
        Null,
        mode("READONLY_OVERRIDE"),
    );
    server.check(
        "POST /subjects/s/versions",
        record("zB"),
        json!({ "id": 101, "version": 8 }),
    );
    server.register(
        "p",
        with(
            file,
            json!({ "schema": "syntax = \"proto3\";\nmessage A {}" }),
        ),
        50,
    );
}

#[test]
fn metadata_and_rules_are_part_of_a_schema() {
    let fixture = Fixture::new();
    let server = fixture.start("");
    let major = |fields, major: &str| {
        with(
            record(fields),
            json!({ "metadata": { "properties": { "major": major } } }),
        )
    };
    let rules = |mode: &str| json!({ "domainRules": [{ "name": "r", "type": "CEL", "mode": mode, "expr": "true" }] });
    server.check(
        "PUT /config/s",
        json!({ "compatibilityGroup": "major" }),
        json!({}),
    );
    server.register("s", major("a", "1"), 1);

    // A serializer knows only the text.
    server.register("s", record("a"), 1);
    server.refuses(
        "POST /subjects/s/versions",
        record("b"),
        409,
        "incompatible",
    );
    server.register("s", major("b", "2"), 2);
    server.register("s", json!({ "ruleSet": rules("WRITE") }), 3);

    let stored = json!({ "schema": record_text("b"), "metadata": { "properties": { "major": "2" } }, "ruleSet": rules("WRITE") });
    server.get("/schemas/ids/3", stored);
    server.get(
        "/subjects/s/metadata?key=major&value=1",
        json!({ "version": 1 }),
    );
    server.get("/schemas?ruleType=CEL", json!([{ "id": 3 }]));
    server.refuses(
        "POST /subjects/s/versions",
        json!({ "ruleSet": rules("UPGRADE") }),
        42210,
        "the mode UPGRADE",
    );
    server.check(
        "PUT /config/s",
        json!({ "overrideMetadata": { "properties": { "owner": "me" } } }),
        json!({}),
    );
    for _ in 0..2 {
        server.register("s", record("b"), 4);
    }

    server.get(
        "/schemas/ids/4",
        json!({ "metadata": { "properties": { "major": "2", "owner": "me" } } }),
    );
    server.refuses(
        "POST /subjects/v/versions",
        with(record("a"), json!({ "version": 2 })),
        42201,
        "not one more",
    );
    server.register("v", with(record("a"), json!({ "version": 1 })), 5);
    server.register("v", record("a"), 5);
    server.get(
        "/schemas/ids/5",
        json!({ "metadata": { "properties": { "confluent:version": "1" } } }),
    );
}
