//! PostgreSQL's types, their values, and their text forms.
mod array_input;
pub(crate) mod calendar;
pub(crate) mod cast;
mod conversion;
pub(crate) mod encoding;
mod float_output;
mod input;
pub(crate) mod interval;
mod interval_input;
pub(crate) mod json;
mod kind;
pub(crate) mod numeric;
pub(crate) mod ordered_key;
mod output;
mod time_input;
mod value;
mod zone;

pub(crate) use input::decode_hex;
pub use interval::Interval;
pub use json::Json;
pub use kind::Type;
pub(crate) use output::encode_hex;
pub use value::{Field, Value, row_bytes};
pub use zone::Zone;

/// The type modifier of a type without a length or a precision.
pub(crate) const NO_MODIFIER: i32 = -1;
/// PostgreSQL adds this to the modifiers of strings and `numeric`. It is the size of their header.
pub(crate) const MODIFIER_OFFSET: i32 = 4;
