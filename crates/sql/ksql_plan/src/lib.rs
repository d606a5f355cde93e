//! Pure: parses, analyses and plans the statements of ksqlDB's dialect, and evaluates its expressions.
//!
//! A statement goes through these modules in order:
//!
//! 1. [`text`] parses it.
//! 2. [`analyse`] resolves its names and types against the [`catalogue`].
//! 3. [`plan`] turns it into a plan, whose JSON form is ksqlDB's.
//!
//! [`eval`] compiles and runs expressions, [`functions`] has the table of all functions, and
//! [`json`] reads and writes values as JSON. [`envelope`] reads the JSON that Connect writes with a
//! schema. [`postgres`] offers this dialect's values and functions to PostgreSQL's.
//!
//! Invariants: an expression is compiled once, and its error in one row is NULL in that row. Each
//! statement is printed as ksqlDB prints it.
//!
//! Not here: topics, state stores and HTTP. The crate `ksql` runs the plans.
#![warn(missing_docs)]

pub mod analyse;
pub mod catalogue;
pub mod envelope;
pub mod eval;
pub mod functions;
pub mod inferred;
pub mod json;
pub mod plan;
pub mod postgres;
pub mod text;

use sql_values::shared;
