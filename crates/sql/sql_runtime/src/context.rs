//! The surroundings of the server, and the engine with the current catalog.

pub mod blocking;
pub mod environment;
pub mod erasure;
pub mod session_review;
pub mod shared_engine;
