//! Pure: Kafka Connect's data model, a [`Value`] and the [`Schema`] that says what it is.
//!
//! Converters, transforms, SQL and the registry's formats all use these types, so a record is
//! translated once.
//!
//! - A [`Value`] takes 24 bytes. A struct is the list of its values by position; the names are in
//!   its schema, which all records share. So a struct costs one allocation.
//! - [`Text`] and [`Blob`] can be parts of the buffer that a record came in.
//! - Decimals, dates, times and timestamps are values of their own. Java has them as logical types
//!   of a schema, and as plain objects where there is no schema.
//! - `==` compares representations, as Java's `equals` does: `1.10` is not `1.1`, and NaN is NaN.
//!   [`Value::compare`] compares by number and order.
//!
//! ```
//! use mainstem_schema::data::{Data, Schema};
//! let person = Schema::structure()
//!     .field("name", Schema::string())
//!     .field("age", Schema::int32().optional())
//!     .build()?;
//! let ada = Data::structure(person, [("name", "Ada".into()), ("age", 36.into())])?;
//! assert_eq!(ada.get("age").and_then(|age| age.value.as_i64()), Some(36));
//! assert_eq!(ada.to_string(), "Struct{name=Ada,age=36}");
//! # Ok::<(), mainstem_schema::data::Error>(())
//! ```
//!
//! Not here: encodings. There is no I/O.

mod decimal;
mod display;
mod error;
mod map;
mod path;
mod schema;
#[cfg(test)]
mod tests;
mod text;
mod validate;
mod value;
mod view;

pub use self::{
    decimal::{Decimal, Rounding},
    error::Error,
    path::{FieldPath, PathSyntax},
    schema::{Field, Fields, Kind, Logical, Schema, StructBuilder, names},
    text::{Blob, Text},
    value::Value,
    view::{Data, View},
};
pub(crate) use text::RecordBuffer;
