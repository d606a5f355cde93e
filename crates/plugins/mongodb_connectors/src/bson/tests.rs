use super::{
    write_json::{Dialect, JsonStyle},
    *,
};

const ALL_TYPES: &str = include_str!("../../../../../interop/mongodb/types.json");

#[test]
fn every_type_survives_canonical_json_and_bson() {
    let bytes = read_json::document(ALL_TYPES).unwrap().encode().unwrap();
    let json = JsonStyle::spaced(Dialect::Canonical).document(&Document::decode(&bytes).unwrap());
    let parse = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    assert_eq!(parse(&json), parse(ALL_TYPES));
}

#[test]
fn damaged_input_is_an_error_or_another_document() {
    let bytes = read_json::document(ALL_TYPES).unwrap().encode().unwrap();
    for index in 0..bytes.len() {
        assert!(Document::decode(&bytes[..index]).is_err());
        let mut damaged = bytes.clone();
        damaged[index] ^= 0xff;
        if let Ok(document) = Document::decode(&damaged) {
            assert!(
                JsonStyle::spaced(Dialect::Simplified)
                    .document(&document)
                    .ends_with('}')
            );
        }
    }

    for (end, _) in ALL_TYPES.trim().char_indices() {
        assert!(read_json::value(&ALL_TYPES[..end]).is_err());
    }
    assert!(read_json::value(&"[".repeat(100_000)).is_err());
}

#[test]
fn no_number_is_rounded() {
    for text in [
        "9223372036854775808",
        "{$numberInt: '2147483648'}",
        "NumberDecimal('1.0000000000000000000000000000000001')",
        "NumberDecimal('1E+999999999')",
    ] {
        assert!(read_json::value(text).is_err(), "{text}");
    }
}

#[test]
fn the_syntax_of_the_shell_is_read() {
    let found = read_json::value(
        "[{$match: {a: /^x/mi, 'b': new Date('1970-01-02'), c: 1, c: NumberLong(2)}}]",
    )
    .unwrap();
    assert_eq!(
        JsonStyle::spaced(Dialect::Strict).value(&found),
        r#"[{"$match": {"a": {"$regex": "^x", "$options": "im"}, "b": {"$date": 86400000}, "c": {"$numberLong": "2"}}}]"#
    );
}
