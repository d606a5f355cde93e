//! The order in which a table wants the rows of each file.

use super::{
    bounds::{is_less, prefix},
    items,
    metadata::Metadata,
    partition::Spec,
};
use schema::data::Value;
use serde_json::json;
use std::cmp::Ordering;

/// Longer texts are sorted by their beginning, which bounds the memory.
const MAX_KEY_LENGTH: usize = 128;

pub(crate) struct SortOrder {
    /// Sort fields have the same sources and transforms as partition fields.
    transforms: Spec,
    directions: Vec<Direction>,
}

struct Direction {
    is_descending: bool,
    has_nulls_last: bool,
}

impl SortOrder {
    /// Returns `None` if the table is unsorted, or its order cannot be applied.
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        let id = metadata.counter("default-sort-order-id");
        let orders = items(&metadata.json["sort-orders"]);
        let order = orders
            .iter()
            .find(|order| id != 0 && order["order-id"] == id)?;

        let mut fields = Vec::new();
        let mut directions = Vec::new();
        for field in items(&order["fields"]) {
            fields.push(json!({
                "field-id": 0,
                "name": "of the sort order",
                "source-id": field["source-id"],
                "transform": field["transform"],
            }));
            directions.push(Direction {
                is_descending: field["direction"] == "desc",
                has_nulls_last: field["null-order"] == "nulls-last",
            });
        }

        let spec = json!({ "spec-id": 0, "fields": fields });
        let transforms = Spec::parse(&spec, &metadata.schema, &|_| None).ok()?;
        Some(Self {
            transforms,
            directions,
        })
    }

    /// Returns the values by which a row is sorted.
    pub(crate) fn key(&self, row: &[Value]) -> Result<Vec<Value>, String> {
        let values = self.transforms.partition_of(row)?.values;
        Ok(values
            .iter()
            .map(|value| prefix(value, MAX_KEY_LENGTH))
            .collect())
    }

    pub(crate) fn compare(&self, left: &[Value], right: &[Value]) -> Ordering {
        let fields = self.directions.iter().zip(left.iter().zip(right));
        fields
            .map(|(direction, (left, right))| direction.compare(left, right))
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    }
}

impl Direction {
    fn compare(&self, left: &Value, right: &Value) -> Ordering {
        if left.is_null() || right.is_null() {
            let nulls_last = left.is_null().cmp(&right.is_null());
            return if self.has_nulls_last {
                nulls_last
            } else {
                nulls_last.reverse()
            };
        }

        let ascending = is_less(right, left).cmp(&is_less(left, right));
        if self.is_descending {
            ascending.reverse()
        } else {
            ascending
        }
    }
}
