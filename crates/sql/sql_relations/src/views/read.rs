//! What a statement needs to read a view, or to wait for it.
pub mod common_moment;
pub(super) mod failing_row;
pub(super) mod flush;
pub(super) mod late_records;
