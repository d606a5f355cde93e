//! PostgreSQL's types, their values, and their text forms.
pub(crate) mod calendar;
pub(crate) mod cast;
mod conversion;
mod input;
pub(crate) mod interval;
pub(crate) mod json;
mod kind;
pub(crate) mod numeric;
mod output;
mod time_input;
mod value;
mod zone;

pub(crate) use input::decode_hex;
pub use interval::Interval;
pub use json::Json;
pub use kind::Type;
pub(crate) use output::encode_hex;
pub(crate) use value::row_bytes;
pub use value::{Field, Value};
pub use zone::Zone;
