//! Pure: Iceberg's table format.
//!
//! Source: the Iceberg table specification, versions 2 and 3.

pub(super) mod bounds;
pub(super) mod column;
pub(super) mod manifest;
pub(super) mod metadata;
pub(super) mod partition;
pub(super) mod sort_order;

use connect_api::Error;
use serde_json::Value as Json;

/// Returns the elements of an array, or none.
pub(super) fn items(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn invalid(part: &str) -> Error {
    Error::new(format!("the table's metadata has no valid `{part}`"))
}

fn id(json: &Json, key: &str) -> Result<i32, Error> {
    json[key]
        .as_i64()
        .and_then(|id| id.try_into().ok())
        .ok_or_else(|| invalid(key))
}

fn text<'a>(json: &'a Json, key: &str) -> Result<&'a str, Error> {
    json[key].as_str().ok_or_else(|| invalid(key))
}
