//! ORDER BY in pull queries.
use crate::text::{Error, Query, SortKey};
use schema::data::Value;
use std::cmp::Ordering;

/// How the names of the columns with sort keys begin.
pub(crate) const SORT_COLUMN_PREFIX: &str = "KSQL_SORT_KEY_";

/// A query with ORDER BY, split into a query without it and the order of its rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Sorting {
    query: Query,
    keys: Vec<SortKey>,
}

impl Sorting {
    /// Returns `None` if the query has no ORDER BY. Fails for a push query.
    pub fn of(query: &Query) -> Result<Option<Self>, Error> {
        let keys = query.order_by();
        if keys.is_empty() {
            return Ok(None);
        }
        if query.emit.is_some() {
            return Err(unsorted());
        }

        let column = |(index, key): (usize, &SortKey)| {
            key.clone()
                .into_column(format!("{SORT_COLUMN_PREFIX}{index}"))
        };
        let select = query
            .projection()
            .iter()
            .cloned()
            .chain(keys.iter().enumerate().map(column))
            .collect();
        Ok(Some(Self {
            query: Query {
                select,
                limit: None,
                ..query.clone()
            },
            keys,
        }))
    }

    /// Returns the query without ORDER BY and LIMIT. Its last columns are the sort keys.
    pub fn query(&self) -> &Query {
        &self.query
    }

    /// Returns how many columns at the end of a row are only for sorting.
    pub fn hidden_columns(&self) -> usize {
        self.keys.len()
    }

    /// Compares two whole rows of [`Sorting::query`].
    pub fn compare(&self, left: &[Value], right: &[Value]) -> Ordering {
        let start = left.len().saturating_sub(self.keys.len());
        let values = left.iter().zip(right).skip(start);
        let mut orders = self.keys.iter().zip(values).map(|(key, (left, right))| {
            let (order, is_reversed) = match (left, right) {
                (Value::Null, _) | (_, Value::Null) => {
                    (left.is_null().cmp(&right.is_null()), key.nulls_first)
                }
                // NaN is the largest number.
                (Value::Float64(left), Value::Float64(right)) => (
                    left.partial_cmp(right)
                        .unwrap_or_else(|| left.is_nan().cmp(&right.is_nan())),
                    key.descending,
                ),
                _ => (
                    left.compare(right).unwrap_or(Ordering::Equal),
                    key.descending,
                ),
            };
            if is_reversed { order.reverse() } else { order }
        });
        orders
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    }
}

/// The error for ORDER BY anywhere but at the end of a pull query.
pub(super) fn unsorted() -> Error {
    Error::new(
        "ORDER BY is only supported at the end of a pull query: the rows of other queries have \
         no end.",
    )
    .advise("Sort with a pull query on the result, or keep the largest values with TOPK.")
}
