//! Shows records as text and judges them by a SQL condition, in the same way for the console and
//! for `consume`.
mod condition;
mod field;

pub use condition::{Condition, InvalidCondition, Subject};
pub use field::{Field, Format, Side};
