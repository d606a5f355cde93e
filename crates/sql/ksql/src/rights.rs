//! The rights that the statements of this dialect need.
pub mod checks;
pub mod read_only;
pub mod required;
pub mod schemas;
