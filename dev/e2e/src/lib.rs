//! What a Kafka client can see of the broker, behaviour by behaviour; the tests are in `tests/`.
//!
//! The doc comment of each test says in a sentence what holds.
#![allow(clippy::unwrap_used, reason = "it is a part of tests")]

pub mod batches;
