//! Statements that correct a running view or sink.
pub mod deletion;
pub mod retry;
