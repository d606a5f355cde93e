//! The statements of a request, and its responses and rows in the form of ksqlDB's REST API.
pub mod failure;
pub mod reply;
pub mod script;
pub mod statement;
