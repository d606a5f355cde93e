//! Confluent's own pairs of schemas, with their verdicts and differences.
//!
//! Their licence keeps them out of this project. They are looked for in the folder
//! `registry-conformance` of `$MAINSTEM_SHARED`, or of `../shared` beside the checkout.

use crate::{Policy, document::Json, json_schema::tree::Tree};
use std::path::{Path, PathBuf};

/// One of the files has commas before closing brackets.
fn without_trailing_commas(text: &str) -> String {
    let is_trailing = |at: usize| text[at + 1..].trim_start().starts_with([']', '}']);
    text.char_indices()
        .filter(|&(at, character)| character != ',' || !is_trailing(at))
        .map(|(_, it)| it)
        .collect()
}

/// Returns what is wrong with our answer to a case.
fn judge(case: &Json) -> Option<String> {
    let parse = |name| Tree::parse(&case.get(name).unwrap().to_compact_text(), &[]);
    let (writer, reader) = match (parse("original_schema"), parse("update_schema")) {
        (Ok(writer), Ok(reader)) => (writer, reader),
        (Err(error), _) | (_, Err(error)) => return Some(error.to_string()),
    };
    if let Err(error) = writer.validate().and(reader.validate()) {
        return Some(error.to_string());
    }

    let changes = reader.changes(&writer, Policy::Strict, true).unwrap();
    let mut found: Vec<String> = changes
        .list
        .iter()
        .map(|it| format!("{} #/{}", it.kind, it.path))
        .collect();
    let expected = case.get("changes").unwrap().as_array().unwrap().iter();
    let mut expected: Vec<&str> = expected.map(|it| it.as_str().unwrap()).collect();

    // Confluent's order is that of Java's hash tables.
    found.sort_unstable();
    expected.sort_unstable();
    let verdicts = [Policy::Strict, Policy::Lenient]
        .map(|policy| reader.incompatibilities(&writer, policy).is_empty());
    let verdict = |name| {
        case.get(name)
            .or(case.get("compatible"))
            .unwrap()
            .as_bool()
            .unwrap()
    };

    let is_right =
        found == expected && verdicts == ["compatible", "compatible_lenient"].map(verdict);
    (!is_right).then(|| format!("{found:?} and {verdicts:?}; expected {expected:?}"))
}

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn json_schemas_differ_as_confluent_says() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap();
    let shared =
        std::env::var_os("MAINSTEM_SHARED").map_or_else(|| root.join("../shared"), PathBuf::from);
    let mut count = 0;
    let mut failures = Vec::new();

    for file in shared
        .join("registry-conformance/json-schema")
        .read_dir()
        .unwrap()
    {
        let file = file.unwrap().path();
        let cases = Json::parse(
            &without_trailing_commas(&std::fs::read_to_string(&file).unwrap()),
            false,
        )
        .unwrap();
        for case in cases.as_array().unwrap() {
            let description = case.get("description").unwrap().as_str().unwrap();
            failures.extend(
                judge(case).map(|wrong| format!("{}: {description}: {wrong}", file.display())),
            );
            count += 1;
        }
    }

    assert!(
        count >= 263 && failures.is_empty(),
        "{} of {count} cases fail:\n{}",
        failures.len(),
        failures.join("\n")
    );
}
