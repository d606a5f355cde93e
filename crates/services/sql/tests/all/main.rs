//! The integration tests of SQL, in one program, because each program costs a link.
#![allow(clippy::unwrap_used, reason = "a test may fail")]

mod conformance;
mod ksqldb_plans;
mod live;
mod manual;
mod panics;
mod random;
mod registered_state;
