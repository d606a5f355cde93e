//! Compares what we do with ksqlDB's own test cases.
//!
//! Their licence keeps them out of this project. They are looked for in the folder `ksql-conformance` of
//! `$MAINSTEM_SHARED`, or of `../shared` beside the checkout.

mod broker;
mod cases;
mod rest;
mod rows;
mod statements;
