//! Describes an update whose event lacks the whole document, for the sink that gets its row.

use super::structs::Structs;
use crate::bson::{Bson, read_json};
use connect_api::{Result, partial::PartialUpdate};
use schema::data::{Data, Value};

/// Returns `None` unless the event is such an update.
pub(super) fn describe(
    event: &Data,
    structs: &Structs,
    is_flattened: bool,
) -> Result<Option<PartialUpdate>> {
    let present = |name: &str| event.get(name).filter(|field| !field.value.is_null());
    let (None, Some(description)) = (present("after"), present("updateDescription")) else {
        return Ok(None);
    };
    let items = |name: &str| {
        description
            .get(name)
            .and_then(|field| field.value.as_array())
            .unwrap_or_default()
    };

    let updated = description
        .get("updatedFields")
        .and_then(|field| field.value.as_str());
    let mut changes = read_json::document(updated.unwrap_or("{}"))?;
    for path in items("removedFields").iter().filter_map(Value::as_str) {
        changes.set(path, Bson::Null);
    }

    let mut update = PartialUpdate::default();
    update.has_nested_changes = !items("truncatedArrays").is_empty();
    for (path, value) in &changes.0 {
        // A flattened document has a column for each field, and nothing names those that it had.
        let may_replace_document = matches!(value, Bson::Null | Bson::Document(_));
        update.has_nested_changes |= path.contains('.') || is_flattened && may_replace_document;
        if matches!(value, Bson::Null) {
            update.removed.push(structs.names.field_name(path));
        }
    }
    Ok(Some(update))
}
