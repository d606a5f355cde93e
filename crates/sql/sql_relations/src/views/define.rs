//! Turns a plan into a stored definition, and finds out what an edit needs.
pub mod creation;
pub mod creator;
pub mod derived_topics;
pub(super) mod family_choice;
pub mod indirect_sources;
pub(super) mod joined_writers;
pub(super) mod replacement;
pub mod retention;
mod returning_sinks;
pub(super) mod spare_columns;
