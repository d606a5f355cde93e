//! What Java does with dates, regular expressions, numbers and hash codes.
//!
//! Kafka, Connect and ksqlDB expose these details of Java: a group's partition is its `hashCode`, a
//! setting holds a `SimpleDateFormat` pattern, and a double in JSON is written by
//! `Double.toString`. Mainstem must give the same results.
//!
//! | Java | here | feature |
//! |---|---|---|
//! | `String.hashCode`, the order of a `HashMap` | [`hash_code`], [`sort_in_hash_order`] | |
//! | `Double.toString`, `Float.toString` | [`double_to_string`], [`float_to_string`] | |
//! | `LocalDate.ofEpochDay`, `toEpochDay` | [`calendar`] | |
//! | `java.text.SimpleDateFormat` | [`SimpleDateFormat`] | |
//! | `DateTimeFormatter`, `ZoneId` | `time` | `time` |
//! | `java.util.regex` | `regex` | `regex` |
//!
//! Without features the crate has no dependencies, so pure cores can use it. The tests compare all
//! of it with answers recorded from a JDK.
//!
//! Not here: `BigDecimal`, which is `Decimal` in `mainstem-schema`.
#![warn(missing_docs)]

pub mod calendar;
mod error;
mod hash;
mod number;
#[cfg(feature = "regex")]
pub mod regex;
mod simple_date_format;
#[cfg(feature = "time")]
pub mod time;

pub use error::Error;
pub use hash::{hash_code, sort_in_hash_order};
pub use number::{double_to_string, float_to_string};
pub use simple_date_format::SimpleDateFormat;
