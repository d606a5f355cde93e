//! What must hold for any bytes that are read as BSON or as Extended JSON.

use super::{
    bson::{
        Document, read_json,
        write_json::{Dialect, JsonStyle, indent},
    },
    inference::{Naming, ROOT},
    to_connect,
};

/// Reads the bytes in both forms. What is read must survive the binary form, and be valid JSON in
/// each dialect.
pub fn bson(bytes: &[u8]) {
    drop(Document::decode_response(bytes));
    for document in [
        Document::decode_lossy(bytes),
        read_json::document(&String::from_utf8_lossy(bytes)),
    ]
    .into_iter()
    .flatten()
    {
        let Ok(encoded) = document.encode() else {
            continue;
        };
        let again = Document::decode(&encoded).and_then(|again| again.encode());
        assert_eq!(again.ok(), Some(encoded));
        drop(JsonStyle::spaced(Dialect::Strict).document(&document));

        for dialect in [Dialect::Canonical, Dialect::Relaxed, Dialect::Simplified] {
            let json = indent(&JsonStyle::compact(dialect).document(&document));
            if let Err(error) = serde_json::from_str::<serde_json::Value>(&json) {
                assert!(
                    error.to_string().contains("recursion limit"),
                    "{error}: {json}"
                );
            }
        }

        if let Ok(schema) = Naming::MongoDb.structure(ROOT, &[&document]) {
            drop(to_connect::structure(
                &document,
                &schema,
                JsonStyle::RELAXED,
            ));
        }
    }
}

/// Returns a document of Extended JSON in both forms.
pub fn seeds(json: &str) -> Vec<Vec<u8>> {
    vec![
        json.into(),
        read_json::document(json)
            .and_then(|document| document.encode())
            .expect("the seed is valid"),
    ]
}
