use super::{File, built_in_files};
use crate::{ResolvedReference, protobuf::differences};
use base64::{Engine, engine::general_purpose::STANDARD};
use std::path::{Path, PathBuf};

const ORDER: &str = r#"// An order.
syntax = "proto3";
package shop;
import "google/protobuf/timestamp.proto";
option java_package = "com.example";
message Order {
  reserved 9 to 11, 20;
  optional string note = 2 [deprecated = true, json_name = "text"];
  map<string, Line> lines = 1;
  oneof pay { Kind kind = 3; google.protobuf.Timestamp at = 4; }
  message Line { repeated Line parts = 1; enum Unit { PIECE = 0; } }
}
enum Kind { CASH = 0; CARD = 1; }
service Orders { rpc Watch (Order) returns (stream Order); }"#;

/// What confluent-kafka 2.16 sends for [`ORDER`], compiled with grpcio-tools 1.86.
const ORDER_DESCRIPTOR: &str = "CgtvcmRlci5wcm90bxIEc2hvcBofZ29vZ2xlL3Byb3RvYnVmL3RpbWVzdGFtcC5wcm90byKpAgoFT3JkZXISGwoEbm90ZRgCIAEoCUICGAFIAVIEdGV4dIgBARIlCgVsaW5lcxgBIAMoCzIWLnNob3AuT3JkZXIuTGluZXNFbnRyeRIaCgRraW5kGAMgASgOMgouc2hvcC5LaW5kSAASKAoCYXQYBCABKAsyGi5nb29nbGUucHJvdG9idWYuVGltZXN0YW1wSAAaPgoKTGluZXNFbnRyeRILCgNrZXkYASABKAkSHwoFdmFsdWUYAiABKAsyEC5zaG9wLk9yZGVyLkxpbmU6AjgBGjoKBExpbmUSHwoFcGFydHMYASADKAsyEC5zaG9wLk9yZGVyLkxpbmUiEQoEVW5pdBIJCgVQSUVDRRAAQgUKA3BheUIHCgVfbm90ZUoECAkQDEoECBQQFSoaCgRLaW5kEggKBENBU0gQABIICgRDQVJEEAEyLQoGT3JkZXJzEiMKBVdhdGNoEgsuc2hvcC5PcmRlchoLLnNob3AuT3JkZXIwAUINCgtjb20uZXhhbXBsZWIGcHJvdG8z";

#[track_caller]
fn parse(text: &str) -> File {
    File::parse(text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn proto3(body: &str) -> String {
    format!("syntax = \"proto3\";\n{body}")
}

fn reference(name: &str, text: &str) -> ResolvedReference {
    ResolvedReference {
        name: name.to_owned(),
        text: text.to_owned(),
    }
}

#[test]
fn the_canonical_text_has_confluents_layout() {
    let expected = r#"syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";

option java_package = "com.example";

message Order {
  reserved 9 to 11, 20;

  optional string note = 2 [
    deprecated = true,
    json_name = "text"
  ];
  map<string, Line> lines = 1;

  oneof pay {
    Kind kind = 3;
    google.protobuf.Timestamp at = 4;
  }

  message Line {
    repeated Line parts = 1;
__
    enum Unit {
      PIECE = 0;
    }
  }
}
enum Kind {
  CASH = 0;
  CARD = 1;
}

service Orders {
  rpc Watch (Order) returns (stream Order);
}
"#
    .replace("__", "  ");

    for text in [
        ORDER,
        &expected,
        &format!("\u{feff}{}", ORDER.replace('\n', "\r\n")),
    ] {
        assert_eq!(parse(text).canonical_text(), expected);
    }
    assert_eq!(parse(ORDER).name(), Some("shop.Order"));
}

#[test]
fn a_descriptor_is_the_text_that_java_sends() {
    let descriptor = parse(ORDER_DESCRIPTOR);
    let text = descriptor.canonical_text();
    for part in [
        "repeated .shop.Order.LinesEntry lines = 1;",
        "option map_entry = true;",
        "reserved 20;",
    ] {
        assert!(text.contains(part), "{text}");
    }

    assert_eq!(parse(&text).canonical_text(), text);
    assert_eq!(parse(&descriptor.serialized()).canonical_text(), text);
    let normalized = parse(ORDER).normalized_text();
    assert!(
        normalized.contains("  map<string, .shop.Order.Line> lines = 1;\n  optional string"),
        "{normalized}"
    );

    for file in [
        &descriptor,
        &parse(&normalized),
        &parse(&parse(ORDER).serialized()),
    ] {
        assert_eq!(file.normalized_text(), normalized);
        assert!(file.incompatibilities(&parse(ORDER)).is_empty());
    }
}

/// A descriptor has the entry type of a map among its messages, and a text does not.
#[test]
fn indexes_count_the_messages_that_the_schema_spells_out() {
    for (text, indexes) in [
        (ORDER, [4, 0, 0]),
        (&parse(ORDER).serialized(), [4, 0, 0]),
        (ORDER_DESCRIPTOR, [4, 0, 2]),
    ] {
        let mut bytes = Vec::new();
        parse(text)
            .encode_json("{}", Some("shop.Order.Line"), &mut bytes)
            .unwrap();
        assert_eq!(bytes, indexes);
    }

    let stand_in = proto3("import public \"order.proto\";");
    let file = File::parse(&stand_in, &[reference("order.proto", ORDER_DESCRIPTOR)]).unwrap();
    let mut json = String::new();
    file.to_json(&[0, 24, 1], &mut json).unwrap();
    assert_eq!(
        (file.name(), &*json),
        (Some("shop.Order"), r#"{"lines":{},"kind":"CARD"}"#)
    );
}

#[test]
fn ways_to_write_an_option_have_one_normalised_form() {
    let normalized = |options: &str| {
        parse(&proto3(&format!(
            "message M {{ int32 a = 1 [{options}]; }}"
        )))
    };
    let whole = normalized(
        r#"deprecated = true, (confluent.field_meta) = { tags: ["a", "b"] doc: 'x\ty' }"#,
    );
    let parts = r#"(.confluent.field_meta).tags = "a", (confluent.field_meta).doc = "x\x09" "y", deprecated = true,
        (confluent.field_meta).tags = "b""#;

    for other in [
        normalized(parts),
        parse(&whole.serialized()),
        parse(&normalized(parts).serialized()),
    ] {
        assert_eq!(other.normalized_text(), whole.normalized_text());
    }
}

#[test]
fn proto2_keeps_its_defaults_and_extensions() {
    let text = r#"message M { required bytes a = 1 [default = "\001\"z"]; optional float b = 2 [default = -inf];
        extensions 100 to max; extend M { repeated int32 more = 100 [packed = true]; } }"#;
    assert_eq!(
        parse(&parse(text).serialized()).normalized_text(),
        parse(text).normalized_text()
    );
    let group = parse("message M { optional group G = 1 { optional int32 a = 2; } }");
    assert_eq!(
        group.canonical_text(),
        "\nmessage M {\n  optional group G = 1 {\n    optional int32 a = 2;\n  }\n}\n"
    );
}

#[test]
fn built_in_types_need_no_reference() {
    assert_eq!(built_in_files().len(), 30);
    for (name, _) in built_in_files() {
        assert!(
            parse(&proto3(&format!("import public \"{name}\";")))
                .name()
                .is_some(),
            "{name}"
        );
    }

    let text = proto3(
        "import \"options.proto\"; message M { google.type.Money price = 1 [(rules).min = 1]; }",
    );
    assert_eq!(File::imports(&text).unwrap(), ["options.proto"]);
    assert_eq!(
        parse(&parse(&text).serialized()).source.imports,
        ["google/type/money.proto"]
    );
}

#[test]
fn errors_have_a_position_and_a_reason() {
    for (body, expected) in [
        (
            "message M {\n  int32 a = ;\n}",
            "line 3, column 13: expected a number, but found `;`",
        ),
        (
            "message M { int32 a = 1 }",
            "line 2, column 25: expected `;`, but found `}`",
        ),
        (
            "message M {",
            "line 2, column 12: expected `}`, but found the end",
        ),
        (
            "/* é */ message M { Gone a = 1; }",
            "line 2, column 21: the type `Gone` is not defined",
        ),
        (
            "import \"b.proto\"; message M { B a = 1; }",
            "the import \"b.proto\" has no reference",
        ),
        (
            "message M { int32 a = 1; bool b = 1; }",
            "column 26: the field `b` of `M` has the number 1, which `a`",
        ),
        (
            "message M { int32 a = 1; oneof o { bool a = 2; } }",
            "`a` of `M` is defined twice",
        ),
        (
            "message M { reserved 2 to 4; int32 a = 3; }",
            "has a reserved number",
        ),
        ("message M { int32 a = 0; }", "use one from 1 to 536870911"),
        (
            "message M { map<float, int32> a = 1; }",
            "the keys of a map cannot be `float`",
        ),
        (
            "message M { required int32 a = 1; }",
            "proto3 has no required fields",
        ),
        ("message M {} enum M { A = 0; }", "`M` is defined twice"),
        ("enum E {}", "has no values"),
        (
            "option a = \"open;\n",
            "line 2, column 12: the string is not closed",
        ),
        ("/* open", "the comment is not closed"),
    ] {
        let error = File::parse(&proto3(body), &[])
            .and_then(|file| file.validate())
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{body}: {error}");
    }

    let error = File::parse(ORDER, &[reference("b.proto", "message {")])
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("in the reference `b.proto`: line 1, column 9"),
        "{error}"
    );
}

#[test]
fn huge_deep_and_empty_schemas_are_refused() {
    let wrap = |inner: Vec<u8>, number| {
        let mut outer = b"\x0a\x01M".to_vec();
        super::wire::Encoded::Bytes(&inner).write(number, &mut outer);
        outer
    };
    let descriptor = wrap((0..10_000).fold(Vec::new(), |inner, _| wrap(inner, 3)), 4);

    for (text, expected) in [
        ("message M {".repeat(10_000), "levels"),
        (format!("option a = {}", "{ b: [".repeat(10_000)), "levels"),
        (format!("option (a){} = 1;", ".b".repeat(10_000)), "levels"),
        (format!("package a{};", ".a".repeat(10_000)), "parts"),
        (
            format!("package {}; message M {{}}", "a".repeat(10_000)),
            "longer than",
        ),
        (STANDARD.encode(descriptor), "levels"),
        (" ".repeat(10 << 20), "maximum"),
        ("// nothing\n;".to_owned(), "empty"),
    ] {
        let error = File::parse(&text, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn incompatibilities_name_the_field_and_the_way_out() {
    for (old, new, expected) in [
        (
            "int32 a = 1; string b = 2;",
            "bool c = 1; repeated bytes b = 2; M next = 3;",
            "",
        ),
        (
            "int32 a = 1;",
            "string a = 1;",
            "FIELD_SCALAR_KIND_CHANGED #/M/1: the field `M.a` (number 1) is `string` in the \
             reader and `int32` in the writer; keep",
        ),
        (
            "map<int32, int32> a = 1;",
            "map<int64, float> a = 1;",
            "FIELD_SCALAR_KIND_CHANGED #/M/1",
        ),
        (
            "map<int32, int32> a = 1;",
            "repeated M a = 1;",
            "FIELD_KIND_CHANGED #/M/1",
        ),
        (
            "M a = 1;",
            "google.type.Date a = 1;",
            "FIELD_NAMED_TYPE_CHANGED #/M/1",
        ),
        (
            "optional int32 a = 1;",
            "repeated int32 a = 1;",
            "FIELD_NUMERIC_LABEL_CHANGED #/M/1",
        ),
        (
            "message N {}",
            "",
            "MESSAGE_REMOVED #/M/N: the reader lacks the writer's message `M.N`",
        ),
        (
            "oneof o { bool a = 1; bool b = 2; }",
            "oneof o { bool a = 1; }",
            "ONEOF_FIELD_REMOVED #/M/o/2",
        ),
        (
            "bool a = 1; bool b = 2;",
            "oneof o { bool a = 1; bool b = 2; }",
            "MULTIPLE_FIELDS_MOVED_TO_ONEOF #/M/o",
        ),
    ] {
        let [old, new] =
            [old, new].map(|fields| parse(&proto3(&format!("message M {{ {fields} }}"))));
        let found: Vec<String> = new
            .incompatibilities(&old)
            .iter()
            .map(|it| format!("{} {}: {it}", it.kind, it.path))
            .collect();
        assert_eq!(found.len(), usize::from(!expected.is_empty()), "{found:?}");
        assert!(found.concat().starts_with(expected), "{found:?}");
    }
}

#[test]
fn a_change_at_the_end_of_a_long_cycle_in_a_reference_is_found() {
    let with_last = |last: &str| {
        let chain: String = (0..5_000)
            .map(|it| format!("message T{it} {{ T{} next = 1; }}", it + 1))
            .collect();
        let used = proto3(&format!(
            "{chain} message T5000 {{ T0 first = 1; {last} end = 2; }}"
        ));
        File::parse(
            &proto3("message M { T0 chain = 1; }"),
            &[reference("chain.proto", &used)],
        )
        .unwrap()
    };

    let old = with_last("int32");
    assert!(with_last("int64").incompatibilities(&old).is_empty());
    let found = with_last("string").incompatibilities(&old);
    assert_eq!((found.len(), &*found[0].path), (100, "#/T5000/2"));
}

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn confluents_cases_have_the_same_differences() {
    let beside = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared");
    let shared = std::env::var_os("MAINSTEM_SHARED").map_or_else(beside, PathBuf::from);
    let text = std::fs::read_to_string(
        shared.join("registry-conformance/protobuf/diff-schema-examples.json"),
    );
    let cases: Vec<serde_json::Value> = serde_json::from_str(&text.unwrap()).unwrap();
    assert!(cases.len() >= 54);

    for case in &cases {
        let list = |key: &str| case[key].as_array().into_iter().flatten();
        let [old, new] = ["original", "update"].map(|side| {
            let used = |it: &serde_json::Value| {
                reference(
                    it["name"].as_str().unwrap(),
                    it["dependency"].as_str().unwrap(),
                )
            };
            let references: Vec<_> = list(&format!("{side}_dependencies")).map(used).collect();
            let file = File::parse(
                case[format!("{side}_schema")].as_str().unwrap(),
                &references,
            );
            file.unwrap_or_else(|error| panic!("{}: {error}", case["description"]))
        });

        let changes = differences::changes(&new, &old);
        let mut found: Vec<String> = changes
            .iter()
            .map(|it| format!("{} {}", it.kind, it.path))
            .collect();
        let mut expected: Vec<&str> = list("changes")
            .map(|change| change.as_str().unwrap())
            .collect();
        found.sort();
        expected.sort_unstable();
        assert_eq!(found, expected, "{}", case["description"]);
        assert_eq!(
            new.incompatibilities(&old).is_empty(),
            case["compatible"],
            "{}",
            case["description"]
        );
    }
}
