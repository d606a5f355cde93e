//! Pure: finds the types of data that declares none, for SQL, the connectors and `mainstem load`.
//!
//! - A [`Shape`] is what JSON values have in common. Each part maps it to its own types.
//! - A [`ColumnSurvey`] does the same for cells as people write them, such as `1.234,50 €` or
//!   `03/04/2026`. Where two readings are possible, it chooses neither.
//!
//! Invariant: a number is judged by its digits, and never passes through a double that changes it.

mod column;
mod decode;
mod number;
mod shape;
mod total;
mod written_number;
mod written_time;

pub use column::{
    Ambiguity, Cell, ColumnSurvey, ColumnType, Example, Notation, is_placeholder, read_boolean,
    read_infinity,
};
pub use decode::{decode, json_of};
pub use number::{Numbers, UNDECLARED_SCALE, parse as parse_number, without_padding};
pub use shape::{Misfit, Shape, Texts};
pub use total::Total;
pub use written_number::{DecimalMark, WrittenNumber};
pub use written_time::{DateOrder, WrittenTime, read_time_of_day};

/// The parameter of a decimal that was a number in JSON, and is written as one again.
pub const NUMERIC_DECIMAL: &str = "mainstem.json.number";
/// Data with more fields has values in the names of its members.
pub const MAX_FIELDS: usize = 2000;
