mod pairs;
mod recorded;

use crate::{ParsedSchema, Policy, ResolvedReference, registry::Format};

fn parse(text: &str) -> ParsedSchema {
    ParsedSchema::parse(Format::Avro, text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#)
}

fn refusal(text: &str) -> String {
    ParsedSchema::parse(Format::Avro, text, &[])
        .and_then(|schema| schema.validate())
        .unwrap_err()
        .to_string()
}

#[test]
fn errors_have_a_line_and_a_column() {
    for (text, expected) in [
        (
            "{\n  \"type\": \"record\",\n  \"name\": }",
            "line 3, column 11: expected a value",
        ),
        ("\u{feff}[\"é\", 3]", "line 1, column 7: 3 is not a type"),
        (
            "// first\r\n/* é */ \"Missing\"",
            "line 2, column 9: the type Missing is not defined",
        ),
        ("\"int\" \"int\"", "line 1, column 7: expected the end"),
        (r#"["int",["long"]]"#, "line 1, column 8: a union cannot be"),
        (
            r#"{"type":"fixed","name":"F","size":-1}"#,
            "line 1, column 35: `size` is -1",
        ),
        (
            &record(r#"{"name":"a","type":"int"},{"name":"a","type":"int"}"#),
            "two fields have the name `a`",
        ),
        ("", "line 1, column 1"),
    ] {
        assert!(
            refusal(text).contains(expected),
            "{text}: {}",
            refusal(text)
        );
    }
}

#[test]
fn stored_schemas_may_have_what_new_ones_may_not() {
    for (text, expected) in [
        (
            &*record(r#"{"name":"a","type":"string","default":null}"#),
            "the default null of the field `a`",
        ),
        (
            &record(r#"{"name":"a","type":"R","default":{}}"#),
            "the default {} of the field `a`",
        ),
        (
            &record(r#"{"name":"unit price","type":"int"}"#),
            "`unit price` is not a valid name",
        ),
        (
            r#"{"type":"enum","name":"my-shop.E","symbols":[]}"#,
            "`my-shop` is not a valid name",
        ),
        (
            r#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#,
            "is not a symbol of E",
        ),
        (r#"["int","int"]"#, "two branches of the type int"),
        ("string", "with the quotes"),
    ] {
        parse(text);
        assert!(
            refusal(text).contains(expected),
            "{text}: {}",
            refusal(text)
        );
    }

    parse(&record(
        r#"{"name":"a","type":["string","null"],"default":null},{"name":"b","type":"float","default":"NaN"}"#,
    ))
    .validate()
    .unwrap();
}

#[test]
fn huge_and_deep_schemas_are_refused() {
    assert!(refusal(&record(&" ".repeat(10_000_000))).contains("the maximum is 4194304"));
    let nested = |open: &str, close: &str, levels| {
        format!("{}\"int\"{}", open.repeat(levels), close.repeat(levels))
    };
    for levels in [300, 10_000] {
        assert!(refusal(&nested(r#"{"type":"array","items":"#, "}", levels)).contains("levels"));
    }
    // Each record uses the next one, which is defined later.
    let link = |n: usize| {
        format!(
            r#"{{"type":"record","name":"T{n}","fields":[{{"name":"f","type":"T{}"}}]}}"#,
            (n + 1) % 5_000
        )
    };
    assert!(
        refusal(&format!(
            "[{}]",
            (0..5_000).map(link).collect::<Vec<_>>().join(",")
        ))
        .contains("levels")
    );

    let open = |n: usize| {
        format!(r#"{{"type":"record","name":"T{n}","fields":[{{"name":"f","type":["null","#)
    };
    let deep = parse(&format!(
        "{}\"int\"{}",
        (0..120).map(open).collect::<String>(),
        "]}]}".repeat(120)
    ));
    assert_eq!(
        parse(&deep.normalized_text()).incompatibilities(&deep, Policy::Strict),
        []
    );
}

#[test]
fn normalising_sorts_properties_and_types_defaults() {
    let text = r#"{"z":{"b":1,"a":2},"aliases":["Y","n.X"],"doc":"","name":"n.R","type":"record","a":1.50,"fields":[
        {"name":"d","type":{"type":"bytes","a":1,"scale":2,"precision":4,"logicalType":"decimal"},"y":1,"x":2},
        {"default":1,"name":"f","type":["double","null"],"aliases":["h","g"]}]}"#;
    let expected = concat!(
        r#"{"type":"record","name":"R","namespace":"n","fields":["#,
        r#"{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2,"a":1},"x":2,"y":1},"#,
        r#"{"name":"f","type":["double","null"],"default":1.0,"aliases":["g","h"]}],"#,
        r#""a":1.5,"z":{"a":2,"b":1},"aliases":["X","Y"]}"#
    );
    assert_eq!(parse(text).normalized_text(), expected);
}

#[test]
fn referenced_types_are_named_or_written_out() {
    let fixed = r#"{"type":"fixed","name":"F","namespace":"n","size":1}"#;
    let parse = |text: &str| {
        let reference = ResolvedReference {
            name: "n.F".into(),
            text: text.into(),
        };
        ParsedSchema::parse(Format::Avro, r#"["null", "n.F"]"#, &[reference])
    };
    assert_eq!(parse(fixed).unwrap().canonical_text(), r#"["null","n.F"]"#);
    assert_eq!(
        parse(fixed).unwrap().resolved_text().unwrap(),
        format!(r#"["null",{fixed}]"#)
    );
    assert!(
        parse("{")
            .unwrap_err()
            .to_string()
            .starts_with("in the reference `n.F`: line 1, column 2")
    );
}

#[test]
fn incompatibilities_name_the_field_the_reason_and_the_way_out() {
    let home = |fields: &str| {
        record(&format!(
            r#"{{"name":"home","type":["null",{}]}}"#,
            record(fields).replace('R', "A")
        ))
    };
    let typed = |type_: &str| record(&format!(r#"{{"name":"a","type":{type_}}}"#));

    for (reader, writer, expected) in [
        (
            home(r#"{"name":"zip","type":"int"}"#),
            home(""),
            "the field `home.zip` has no default in the reader, and the writer does not have it; \
             give `zip` a default",
        ),
        (
            typed(r#""int""#),
            typed(r#""long""#),
            "the field `a` can be long in the writer, which the reader's int cannot read; keep",
        ),
        (
            typed(r#""int""#),
            typed(r#"["int","null"]"#),
            "keep \"null\" in the reader's type",
        ),
        (
            typed(r#"["int","null"]"#),
            typed(r#""string""#),
            "only [int, null] in the reader; keep string",
        ),
        (
            typed(r#"{"type":"enum","name":"E","symbols":["A"]}"#),
            typed(r#"{"type":"enum","name":"E","symbols":["A","B"]}"#),
            "can be B in the writer, which the reader's enum E lacks",
        ),
        (
            record("").replace('R', "S"),
            record(""),
            "add \"R\" to the `aliases` of S",
        ),
        (
            record(r#"{"name":"a","type":"int","aliases":["b"]}"#),
            record(r#"{"name":"a","type":"int"},{"name":"b","type":"int"}"#),
            "matches 2 fields",
        ),
    ] {
        let found = parse(&reader).incompatibilities(&parse(&writer), Policy::Strict);
        assert!(
            matches!(&found[..], [only] if only.to_string().contains(expected)),
            "{found:#?}"
        );
    }
}

#[test]
fn json_is_validated_and_completed() {
    let schema = parse(&record(
        r#"{"name":"id","type":"long"},{"name":"note","type":["null","string"]},{"name":"n","type":"int","default":3},
        {"name":"price","type":["null",{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}],"default":null},
        {"name":"any","type":["null","int","R"],"default":null}"#,
    ));
    let round_trip = |json: &str| {
        let mut bytes = Vec::new();
        let mut text = String::new();
        match schema
            .from_json(json, None, &mut bytes)
            .and_then(|()| schema.to_json(&bytes, &mut text))
        {
            Ok(()) => text,
            Err(error) => format!("{error}{bytes:?}"),
        }
    };

    for (json, expected) in [
        (
            r#"{"id":9007199254740993}"#,
            r#"{"id":9007199254740993,"note":null,"n":3,"price":null,"any":null}"#,
        ),
        (
            r#"{"id":1,"note":{"string":"x"},"price":1.5,"any":2}"#,
            r#"{"id":1,"note":"x","n":3,"price":1.50,"any":{"int":2}}"#,
        ),
        (
            r#"{"id":1,"note":7}"#,
            "field `note`: 7 is not a value of the type string[]",
        ),
        (
            r#"{"id":1,"price":123.45}"#,
            "field `price`: 123.45 is not a value of the type decimal(4, 2)[]",
        ),
        (
            r#"{"id":1,"any":{"R":{"id":1.5}}}"#,
            "field `any`: field `id`: 1.5 is not a value of the type long[]",
        ),
        (r#"{"id":1,"nte":"x"}"#, "the schema has no field `nte`[]"),
        ("{}", "field `id`: it is missing, and has no default[]"),
    ] {
        assert_eq!(round_trip(json), expected);
    }
}

#[test]
fn damaged_records_are_errors() {
    let list = record(r#"{"name":"next","type":["null","R"]}"#);
    let nulls = r#"{"type":"array","items":"null"}"#;
    for (schema, bytes, expected) in [
        (&*list, &[2; 100_000][..], "levels"),
        (&record(r#"{"name":"a","type":"R"}"#), &[], "levels"),
        (nulls, &[0xfe, 0xff, 0xff, 0xff, 0x7f], "too many values"),
        (r#""int""#, &[2, 2], "1 more bytes"),
    ] {
        let mut text = String::from("before");
        let error = parse(schema)
            .to_json(bytes, &mut text)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(expected) && text == "before",
            "{schema}: {error}"
        );
    }

    let deep = format!("{}null{}", r#"{"next":"#.repeat(490), "}".repeat(490));
    assert!(
        parse(&list)
            .from_json(&deep, None, &mut Vec::new())
            .unwrap_err()
            .to_string()
            .contains("levels")
    );
}
