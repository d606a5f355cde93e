//! The subjects that serializers make, and the ids that all teams share.
use super::{
    super::{AclBinding, AclOperation, AclResourceType},
    Platform,
    restart::read_acl,
};
use serde_json::{Value, json};

pub(super) async fn check(platform: &Platform<'_>) {
    let write = AclBinding {
        operation: AclOperation::Write,
        ..read_acl("User:north", AclResourceType::Topic, "single")
    };
    platform.set_acl(&write, true).await;

    let proto = |text: &str| json!({ "schemaType": "PROTOBUF", "schema": format!("syntax = \"proto3\"; {text}") });
    let common = proto("message Id { int32 a = 1; }");
    let changed = proto("message Id { int32 a = 1; int32 b = 2; }");
    let mut event = proto("import \"acme/id.proto\"; message Event { Id id = 1; }");
    event["references"] =
        json!([{ "name": "acme/id.proto", "subject": "acme/id.proto", "version": 1 }]);

    let register = "POST /subjects/acme%2Fid.proto/versions";
    let look_up = "POST /subjects/acme%2Fid.proto";
    let last_id = json!({ "schema": "\"long\"", "id": i32::MAX, "version": 1 });
    for (user, call, body, status) in [
        ("viewer", register, &common, 403),
        ("north", register, &common, 200),
        ("north", look_up, &common, 200),
        (
            "north",
            "POST /subjects/north-events-value/versions",
            &event,
            200,
        ),
        ("north", register, &common, 200),
        ("viewer", look_up, &common, 200),
        ("viewer", register, &changed, 403),
        ("south", look_up, &common, 403),
        ("south", register, &changed, 403),
        ("north", register, &changed, 200),
        (
            "south",
            "POST /subjects/south-events-value/versions",
            &event,
            403,
        ),
        ("south", register, &json!({ "metadata": {} }), 403),
        ("south", register, &common, 200),
        ("south", look_up, &common, 200),
        (
            "south",
            "POST /subjects/south-events-value/versions",
            &event,
            200,
        ),
        (
            "north",
            "DELETE /subjects/acme%2Fid.proto",
            &Value::Null,
            403,
        ),
        (
            "north",
            "POST /subjects/single-acme.Id/versions",
            &common,
            200,
        ),
        (
            "north",
            "POST /subjects/single-other-value/versions",
            &common,
            403,
        ),
        (
            "south",
            "GET /subjects/single-acme.Id/versions",
            &Value::Null,
            403,
        ),
        (
            "north",
            "PUT /mode/north-ids-value",
            &json!({ "mode": "IMPORT" }),
            200,
        ),
        (
            "north",
            "POST /subjects/north-ids-value/versions",
            &last_id,
            403,
        ),
        (
            "north",
            "POST /subjects/north-ids-value/versions",
            &json!({ "schema": "\"bytes\"", "id": 100_001 }),
            200,
        ),
        (
            "south",
            "POST /subjects/south-ids-value/versions",
            &json!({ "schema": "\"float\"" }),
            200,
        ),
    ] {
        platform
            .expect(platform.registry, (user, call), body, status)
            .await;
    }
}
