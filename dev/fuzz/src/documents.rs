//! Any text is either refused as `jsonb`, or gives a document that survives printing and copying.
use query::{Json, JsonKind};

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"id": 7, "items": [{"sku": "a", "price": 19.90}, {}], "paid": true, "note": null}"#,
        r#"{"a": 1, "": [], "\u0061": {"b": 2, "b": [3]}, "ab": false}"#,
        r#"["\u00e9\ud83d\ude00", "é\"\\\/\b\f\n\r\t", [[[]]]]"#,
        "[0, -0.0, 1e2, 1.5E-7, 123456789012345678901234567890123456789012.50]",
    ];
    texts.map(|text| text.as_bytes().to_vec()).to_vec()
}

/// Parses a text as `jsonb`.
pub fn jsonb(data: &[u8]) {
    let Some(json) = str::from_utf8(data)
        .ok()
        .and_then(|it| Json::parse(it).ok())
    else {
        return;
    };
    json.check_limits().expect("the parser keeps the limits");
    check_members(&json);

    let text = json.to_string();
    let copy = Json::array([&json]).item(0).expect("it has one element");
    assert_eq!(copy.detached().to_string(), text);

    // A number that is printed without its exponent may be too long to be read again.
    if text.len() <= 4000 {
        let again = Json::parse(&text).expect("what is printed can be read");
        assert_eq!(again.to_string(), text);
        assert!(again.compare_documents(&json).is_eq());
    }
}

/// The keys of each object are unique and sorted, and each finds its own entry.
fn check_members(json: &Json) {
    if json.kind() == JsonKind::Array {
        return json.items().for_each(|item| check_members(&item));
    }

    let keys = json.entries().map(|(key, _)| (key.len(), key));
    assert!(keys.is_sorted_by(|left, right| left < right));
    for (key, value) in json.entries() {
        assert_eq!(json.entry(key).map(|(found, _)| found), Some(key));
        check_members(&value);
    }
}
