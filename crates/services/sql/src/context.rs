//! The surroundings of the server, and the engine with the current catalog.

pub(crate) mod blocking;
pub(crate) mod environment;
pub(crate) mod erasure;
pub(crate) mod ksql_planning;
pub(crate) mod session_review;
pub(crate) mod shared_engine;
