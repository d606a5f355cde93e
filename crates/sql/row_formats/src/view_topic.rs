//! The records of a materialized view's topic.
pub mod codec;
pub mod formats;
pub mod layout;
