mod conformance;

use super::matching::maximum_matching;
use crate::{Difference, ParseError, ParsedSchema, Policy, ResolvedReference, registry::Format};

const MODERN: &str = r#""$schema":"https://json-schema.org/draft/2020-12/schema""#;

fn parse_with(text: &str, references: &[(&str, &str)]) -> Result<ParsedSchema, ParseError> {
    let reference = |(name, text): &(&str, &str)| ResolvedReference {
        name: (*name).into(),
        text: (*text).into(),
    };
    ParsedSchema::parse(
        Format::Json,
        text,
        &references.iter().map(reference).collect::<Vec<_>>(),
    )
}

fn parse(text: &str) -> ParsedSchema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn differences(reader: &str, writer: &str) -> Vec<Difference> {
    parse(reader).incompatibilities(&parse(writer), Policy::Strict)
}

fn object(properties: &str, more: &str) -> String {
    format!(r#"{{"type":"object","properties":{{{properties}}}{more}}}"#)
}

/// Returns why a value is refused, or nothing.
fn complaint(schema: &ParsedSchema, json: &str) -> String {
    schema
        .from_json(json, None, &mut Vec::new())
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
}

#[test]
fn errors_have_a_line_and_a_column() {
    let deep = format!(
        "{}{{}}{}",
        r#"{"items":"#.repeat(10_000),
        "}".repeat(10_000)
    );
    for (text, expected) in [
        (
            "{\n \"type\": \"text\"\n}",
            "line 2, column 10: \"text\" is not a type",
        ),
        (
            r#"{"properties":{"a":"string"}}"#,
            "line 1, column 20: \"string\" is not a schema",
        ),
        (
            r#"{"required":true}"#,
            "line 1, column 13: `required` is true",
        ),
        (
            r#"{"minLength":"3"}"#,
            "`minLength` is \"3\"; expected an integer",
        ),
        (r#"{"pattern":"(a"}"#, "expected a regular expression"),
        (
            r##"{"$ref":"#/definitions/A"}"##,
            "line 1, column 9: \"#/definitions/A\" is not defined",
        ),
        (
            r#"{"$ref":"http://example.invalid/a.json"}"#,
            "is never fetched",
        ),
        ("[]", "expected an object or a boolean"),
        (&deep, "nested more than 500 levels"),
        (&" ".repeat(10_000_000), "the maximum is 4194304"),
    ] {
        let error = parse_with(text, &[])
            .and_then(|schema| schema.validate())
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{text:.80}: {error}");
    }
}

#[test]
fn the_stored_text_keeps_order_and_digits() {
    let schema = parse(
        "\u{feff}{ \"title\": \"T\\u00e9\\u001f\",\r\n \"minimum\": 1.50, \"const\": {\"b\": 1e3, \"a\": 1} }",
    );
    assert_eq!(
        schema.canonical_text(),
        r#"{"title":"Té\u001F","minimum":1.50,"const":{"b":1E+3,"a":1}}"#
    );
    assert_eq!(
        schema.normalized_text(),
        r#"{"const":{"a":1,"b":1E+3},"minimum":1.50,"title":"Té\u001F"}"#
    );
    assert_eq!(schema.name(), Some("Té\u{1f}"));
}

#[test]
fn references_are_found_by_pointer_id_anchor_and_name() {
    let used = [
        (
            "types/id.json",
            r##"{"definitions":{"Id":{"$ref":"#/definitions/N"},"N":{"$ref":"../int.json"}}}"##,
        ),
        (
            "int.json",
            r#"{"$id":"http://example.invalid/integer","type":"integer"}"#,
        ),
    ];

    for text in [
        r#"{"$ref":"types/id.json#/definitions/Id"}"#,
        r#"{"$id":"http://example.invalid/v1/order.json","$ref":"http://example.invalid/v1/int.json"}"#,
        r#"{"$ref":"./int.json"}"#,
        r#"{"$ref":"http://example.invalid/integer#"}"#,
        r##"{"$ref":"#/definitions/a~1b%20c","definitions":{"a/b c":{"type":"integer"}}}"##,
        r##"{"$ref":"#/$defs/A","definitions":{"A":{"type":"integer"}}}"##,
        r##"{"$ref":"#A","definitions":{"B":{"$id":"#A","type":"integer"}}}"##,
        &format!(
            r##"{{{MODERN},"$ref":"#A","$defs":{{"B":{{"$anchor":"A","type":"integer"}}}}}}"##
        ),
    ] {
        let schema = parse_with(text, &used).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(
            [complaint(&schema, "1"), complaint(&schema, "true")],
            ["", "the value is true; expected integer"],
            "{text}"
        );
    }

    for anything in [
        r##"{"$ref":"#"}"##,
        r#"{"$ref":"http://json-schema.org/draft-07/schema#"}"#,
    ] {
        assert_eq!(complaint(&parse(anything), "{}"), "");
    }

    let changed = parse_with(r#"{"$ref":"a"}"#, &[("a", r#"{"type":"string"}"#)]).unwrap();
    assert_eq!(
        changed.incompatibilities(&parse("{\"type\":\"null\"}"), Policy::Strict)[0].kind,
        "TYPE_CHANGED"
    );
}

#[test]
fn incompatibilities_name_the_property_the_reason_and_the_way_out() {
    let a = r#""a":{"type":"string"}"#;
    let closed = r#","additionalProperties":false"#;
    let inner = |schema: &str| {
        object(
            &format!(r#""o":{}"#, object(&format!(r#""a":{schema}"#), "")),
            "",
        )
    };

    for (reader, writer, kind, expected) in [
        (
            object(a, ""),
            object("", ""),
            "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
            "`\"additionalProperties\": false` from their first version on, or set \
             `compatibilityPolicy`",
        ),
        (
            object("", closed),
            object(a, closed),
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
            "the property `a` is in the writer",
        ),
        (
            object(a, r#","required":["a"]"#),
            object(a, ""),
            "REQUIRED_ATTRIBUTE_ADDED",
            "`a` is required by the reader",
        ),
        (
            inner(r#"{"maxLength":5}"#),
            inner(r#"{"maxLength":9}"#),
            "MAX_LENGTH_DECREASED",
            "`o.a` has `maxLength` 5 in the reader, but 9 in the writer; keep",
        ),
        (
            inner(r#"{"type":"string"}"#),
            inner(r#"{"type":["string","null"]}"#),
            "TYPE_CHANGED",
            "`o.a` is string or null in the writer and string in the reader",
        ),
        (
            inner(r#"{"enum":[1.0]}"#),
            inner(r#"{"enum":[1,"x"]}"#),
            "ENUM_ARRAY_NARROWED",
            "can be \"x\" in the writer",
        ),
        (
            format!(
                r#"{{"oneOf":[{{"type":"null"}},{}]}}"#,
                inner(r#"{"type":"integer"}"#)
            ),
            format!(
                r#"{{"oneOf":[{},{{"type":"null"}}]}}"#,
                inner(r#"{"type":"number"}"#)
            ),
            "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
            "within it, the property `o.a` is number in the writer and integer in the reader",
        ),
    ] {
        let found = differences(&reader, &writer);
        assert!(
            matches!(&found[..], [only] if only.kind == kind && only.to_string().contains(expected)),
            "{found:#?}"
        );
    }
}

#[test]
fn the_lenient_policy_lets_optional_properties_come_and_go() {
    for more in ["", r#","additionalProperties":false"#] {
        let with = parse(&object(r#""a":{"type":"string"}"#, more));
        let without = parse(&object("", more));
        let count = |policy| {
            with.incompatibilities(&without, policy).len()
                + without.incompatibilities(&with, policy).len()
        };
        assert_eq!([count(Policy::Strict), count(Policy::Lenient)], [1, 0]);
    }
}

/// While `A` is compared, `B` seems compatible, since it only leads back to `A`.
#[test]
fn a_cycle_hides_no_incompatibility() {
    let schema = |type_: &str| {
        format!(
            r##"{{"anyOf":[{{"$ref":"#/definitions/A"}},{{"$ref":"#/definitions/B"}}],"definitions":{{
            "A":{{"properties":{{"b":{{"$ref":"#/definitions/B"}},"n":{{"type":"{type_}"}}}}}},
            "B":{{"properties":{{"a":{{"$ref":"#/definitions/A"}}}}}}}}}}"##
        )
    };
    assert_eq!(differences(&schema("number"), &schema("integer")), []);

    let only_b = schema("number").replacen(
        r##""anyOf":[{"$ref":"#/definitions/A"},{"$ref":"#/definitions/B"}]"##,
        r##""$ref":"#/definitions/B""##,
        1,
    );
    assert_eq!(
        differences(&schema("integer"), &only_b)[0].kind,
        "TYPE_CHANGED"
    );
}

#[test]
fn large_comparisons_end() {
    // Each definition uses the next one twice, which makes 2^levels paths.
    let chain = |levels: usize, last: &str| {
        let link = |n| {
            format!(
                r##""{n}":{{"properties":{{"a":{{"$ref":"#/$defs/{0}"}},"b":{{"$ref":"#/$defs/{0}"}}}}}},"##,
                n + 1
            )
        };
        format!(
            r##"{{"$ref":"#/$defs/0","$defs":{{{}"{levels}":{{"type":"{last}"}}}}}}"##,
            (0..levels).map(link).collect::<String>()
        )
    };
    assert_eq!(differences(&chain(60, "number"), &chain(60, "integer")), []);
    assert_eq!(
        differences(&chain(60, "integer"), &chain(60, "number")).len(),
        100
    );
    assert_eq!(
        differences(&chain(1_000, "null"), &chain(1_000, "null"))[0].kind,
        "SCHEMA_TOO_COMPLEX"
    );

    let nested = |open: &str| format!("{}{{}}{}", open.repeat(240), "]}".repeat(240));
    assert_eq!(
        differences(&nested(r#"{"anyOf":["#), &nested(r#"{"anyOf":["#)),
        []
    );

    let choices = |first: usize| {
        format!(
            r#"{{"oneOf":[{}]}}"#,
            (first..3_000)
                .map(|n| format!(r#"{{"const":{n}}}"#))
                .collect::<Vec<_>>()
                .join(",")
        )
    };
    assert_eq!(differences(&choices(0), &choices(1)), []);
}

#[test]
fn branches_give_way_to_those_with_fewer_partners() {
    let mut fits = |left: usize, right: usize| {
        Some([&[0, 1, 2][..], &[0, 1], &[0], &[0]][left].contains(&right))
    };
    assert_eq!(
        maximum_matching(4, 3, &mut fits).unwrap(),
        [Some(2), Some(1), Some(0), None]
    );
}

#[test]
fn values_are_validated() {
    let modern = |keywords: &str| format!("{{{MODERN},{keywords}}}");
    let draft_4 = r#"{"$schema":"http://json-schema.org/draft-04/schema#","minimum":1,"exclusiveMinimum":true}"#;
    for (schema, valid, invalid, expected) in [
        (
            r#"{"type":"integer"}"#,
            "1.0",
            "1.5",
            "is 1.5; expected integer",
        ),
        (
            r#"{"multipleOf":0.01}"#,
            "19.99",
            "0.001",
            "a multiple of 0.01",
        ),
        (
            r#"{"maximum":9007199254740992}"#,
            "\"x\"",
            "9007199254740993",
            "expected at most",
        ),
        (draft_4, "2", "1", "expected more than 1"),
        (
            r#"{"maxLength":1,"pattern":"^\\D"}"#,
            "\"é\"",
            "\"1\"",
            "does not match the pattern",
        ),
        (
            r#"{"enum":[{"a":1,"b":2}]}"#,
            r#"{"b":2.0,"a":1}"#,
            "{}",
            "expected one of",
        ),
        (r#"{"uniqueItems":true}"#, "[1,2]", "[1,1.0]", "twice"),
        (
            r#"{"items":[{}],"additionalItems":false}"#,
            "[1]",
            "[1,2]",
            "more than 1 items",
        ),
        (
            r#"{"contains":{"const":1}}"#,
            "[2,1]",
            "[2]",
            "match `contains`",
        ),
        (
            r#"{"oneOf":[{"minimum":1},{"maximum":2}]}"#,
            "3",
            "2",
            "matches 2 branches",
        ),
        (
            r#"{"if":{"minimum":5},"then":{"const":7},"else":{"not":{"const":1}}}"#,
            "2",
            "1",
            "under `not`",
        ),
        (
            r#"{"dependencies":{"a":["b"]}}"#,
            r#"{"b":1}"#,
            r#"{"a":1}"#,
            "lacks the required property `b`",
        ),
        (
            r#"{"patternProperties":{"^x":{}},"additionalProperties":false}"#,
            r#"{"xa":1}"#,
            r#"{"a":1}"#,
            "has `a`",
        ),
        (
            r##"{"type":"object","properties":{"a":{"items":{"$ref":"#"}}}}"##,
            r#"{"a":[{}]}"#,
            r#"{"a":[{"a":[1]}]}"#,
            "`a.0.a.0` is 1",
        ),
        (
            &modern(r#""allOf":[{"properties":{"a":{}}}],"unevaluatedProperties":false"#),
            r#"{"a":1}"#,
            r#"{"b":1}"#,
            "`b` is not allowed",
        ),
        (
            &modern(r#""prefixItems":[{}],"items":{"type":"null"}"#),
            "[1,null]",
            "[1,2]",
            "`1` is 2; expected null",
        ),
        (
            r##"{"anyOf":[{"type":"null"},{"$ref":"#"}]}"##,
            "null",
            "1",
            "too many levels",
        ),
    ] {
        let parsed = parse(schema);
        assert_eq!(complaint(&parsed, valid), "", "{schema}");
        assert!(
            complaint(&parsed, invalid).contains(expected),
            "{schema}: {}",
            complaint(&parsed, invalid)
        );
    }
}

#[test]
fn records_keep_their_digits() {
    let schema = parse("true");
    let mut bytes = Vec::new();
    let mut text = String::new();
    schema
        .from_json(
            "{ \"a\": [1.10, 1e400, {}, []],\n \"b\": \"\\u00e9\" }",
            None,
            &mut bytes,
        )
        .unwrap();
    schema.to_json(&bytes, &mut text).unwrap();
    assert_eq!(text, r#"{"a":[1.10,1e400,{},[]],"b":"é"}"#);
    assert!(schema.to_json(b"{\"a\":1} x", &mut text).is_err());
}
