//! Pure: keys, values and headers that nobody has looked at, so that they still are as they came.
//!
//! To convert a record costs more than all other steps together. So transformations, predicates and
//! sinks say which [`Parts`] of a record they look at, and the worker converts only those. Every
//! other part keeps the bytes of its topic, and leaves with them if the record is written again. A
//! part that cannot be converted does no harm where nobody looks at it.
//!
//! Such a part is [`Data`] like any other, with a schema that no converter makes ([`raw`]). What
//! takes its place is ordinary data.

use bytes::Bytes;
use schema::data::{Data, Schema, Value};
use std::{
    ops::BitOr,
    sync::{Arc, LazyLock},
};

/// Parts of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Parts {
    /// The key.
    pub key: bool,
    /// The value.
    pub value: bool,
    /// The values of headers. Their names are always there.
    pub headers: bool,
}

impl Parts {
    /// No part: only the topic, partition, timestamp and names of headers.
    pub const NONE: Self = Self {
        key: false,
        value: false,
        headers: false,
    };
    /// Only the key.
    pub const KEY: Self = Self {
        key: true,
        ..Self::NONE
    };
    /// Only the value.
    pub const VALUE: Self = Self {
        value: true,
        ..Self::NONE
    };
    /// Only the values of headers.
    pub const HEADERS: Self = Self {
        headers: true,
        ..Self::NONE
    };
    /// The key, the value and the headers.
    pub const ALL: Self = Self {
        key: true,
        value: true,
        headers: true,
    };
}

impl BitOr for Parts {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self {
            key: self.key || other.key,
            value: self.value || other.value,
            headers: self.headers || other.headers,
        }
    }
}

static RAW: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    Schema::bytes()
        .optional()
        .with_name("mainstem.connect.Raw")
        .into()
});

/// Makes data of bytes that are already as a converter would write them. A source connector that
/// copies records can return it, too.
pub fn raw(bytes: Option<Bytes>) -> Data {
    Data {
        schema: Some(Arc::clone(&RAW)),
        value: bytes.into(),
    }
}

/// Returns the bytes of data that was never converted, and `None` for all other data. The inner
/// `None` is a record's missing key or value.
pub fn raw_bytes(data: &Data) -> Option<Option<Bytes>> {
    let is_raw = data
        .schema
        .as_ref()
        .is_some_and(|schema| Arc::ptr_eq(schema, &RAW));
    match &data.value {
        Value::Bytes(bytes) if is_raw => Some(Some(bytes.to_bytes())),
        Value::Null if is_raw => Some(None),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_raw_data_has_bytes_to_pass_on() {
        let bytes = || Some(Bytes::from_static(b"{ no JSON"));
        assert_eq!(raw_bytes(&raw(bytes())), Some(bytes()));
        assert_eq!(raw_bytes(&raw(None)), Some(None));
        assert_eq!(raw_bytes(&Data::null()), None);
        assert_eq!(
            raw_bytes(&Data {
                value: Value::Int64(1),
                ..raw(None)
            }),
            None
        );
        assert_eq!(raw_bytes(&Data::schemaless(bytes())), None);
    }

    #[test]
    fn parts_add_up() {
        assert_eq!(Parts::KEY | Parts::VALUE | Parts::HEADERS, Parts::ALL);
        assert_eq!(Parts::NONE | Parts::KEY, Parts::KEY);
    }
}
