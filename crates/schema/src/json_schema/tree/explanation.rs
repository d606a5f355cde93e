//! Says in words why a change of a JSON Schema is incompatible, and what to do about it.

use super::compatibility::Change;
use crate::Difference;

const LENIENT: &str = "or set `compatibilityPolicy` to LENIENT";

pub(super) fn explain(change: &Change) -> Difference {
    let (subject, keyword) = subject(&change.path);
    let (written, read) = change
        .values
        .as_ref()
        .map_or(("", ""), |(written, read)| (written, read));
    let (reason, advice): (String, String) = match change.kind {
        "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
        | "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL" => (
            "is described only by the reader, and the writer allows additional properties, so \
             its records may have any value there"
                .into(),
            format!(
                "give objects `\"additionalProperties\": false` from their first version on, \
                 {LENIENT}"
            ),
        ),
        "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL" => (
            "is required by the reader, and the writer does not have it".into(),
            "make it optional or give it a default, and set `compatibilityPolicy` to LENIENT, \
             because the writer allows additional properties"
                .into(),
        ),
        "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL" | "REQUIRED_ATTRIBUTE_ADDED" => (
            "is required by the reader, and the writer's records may lack it".into(),
            "take it out of `required`, or give it a `default`".into(),
        ),
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL" => (
            "is in the writer, and the reader neither has it nor allows additional properties"
                .into(),
            format!("keep it as an optional property, {LENIENT}"),
        ),
        "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL" => (
            "is in the writer, and the reader allows no item at that position".into(),
            "keep the item".into(),
        ),
        "ITEM_ADDED_TO_OPEN_CONTENT_MODEL" | "SCHEMA_ADDED" => (
            "has a schema in the reader, and can be any value in the writer".into(),
            "leave these items without a schema".into(),
        ),
        kind if kind.contains("_REMOVED_NOT_COVERED") => (
            "is described only by the writer, and the reader's schema for additional ones does \
             not accept it"
                .into(),
            "keep it, or widen that schema".into(),
        ),
        kind if kind.contains("_ADDED_NOT_COVERED") => (
            "is described only by the reader, which accepts less than the writer's schema for \
             additional ones"
                .into(),
            "let it accept all that this schema does".into(),
        ),
        kind if kind.starts_with("ADDITIONAL_") || kind.starts_with("UNEVALUATED_") => (
            format!("allows less by `{keyword}` in the reader than in the writer"),
            if kind.contains("PROPERTIES") {
                format!("keep `{keyword}` as it is in the writer, {LENIENT}")
            } else {
                format!("keep `{keyword}` as it is in the writer")
            },
        ),
        kind if kind.starts_with("DEPENDENCY_") => (
            "has a dependency in the reader that the writer's records may not meet".into(),
            "keep the dependencies of the writer, or remove some".into(),
        ),
        "TYPE_CHANGED" | "TYPE_NARROWED" | "COMBINED_TYPE_CHANGED" => (
            format!("is {written} in the writer and {read} in the reader"),
            "keep the writer's type, allow both with `anyOf`, or add a new property".into(),
        ),
        "ENUM_ARRAY_NARROWED" | "ENUM_ARRAY_CHANGED" => (
            format!(
                "can be {written} in the writer, which the reader's `{keyword}` does not allow"
            ),
            "keep every value of the writer".into(),
        ),
        "SUM_TYPE_NARROWED" => (
            "has fewer alternatives in the reader than in the writer".into(),
            "keep every type and branch of the writer".into(),
        ),
        "PRODUCT_TYPE_EXTENDED" => (
            "must meet more conditions in the reader than in the writer".into(),
            "remove the new keyword or part of `allOf`".into(),
        ),
        "COMBINED_TYPE_SUBSCHEMAS_CHANGED" => (
            format!("has a branch that no branch of the reader accepts; within it, {written}"),
            read.into(),
        ),
        "NOT_TYPE_EXTENDED" => (
            "excludes more by `not` in the reader than in the writer".into(),
            "exclude no more than the writer does".into(),
        ),
        "UNIQUE_ITEMS_ADDED" => (
            "must have unique items only in the reader".into(),
            "remove `uniqueItems`".into(),
        ),
        _ => (
            format!("has `{keyword}` {read} in the reader, but {written} in the writer"),
            format!("keep the writer's `{keyword}`, or remove it from the reader"),
        ),
    };
    Difference {
        kind: change.kind,
        path: format!("#/{}", change.path),
        description: format!("{subject} {reason}"),
        advice,
    }
}

/// Returns the property that a path leads to, in words, and the keyword at its end.
fn subject(path: &str) -> (String, &str) {
    let mut name = String::new();
    let mut keyword = "";
    let mut parts = path.split('/');
    while let Some(part) = parts.next() {
        match part {
            "properties" | "required" | "dependencies" => {
                name.push_str(if name.is_empty() { "" } else { "." });
                name.push_str(parts.next().unwrap_or_default());
            }
            "items" => name.push_str("[]"),
            _ => keyword = part,
        }
    }

    (
        if name.is_empty() {
            "the value".to_owned()
        } else {
            format!("the property `{name}`")
        },
        keyword,
    )
}
