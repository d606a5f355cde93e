//! The REST API with its websocket and its page, and PostgreSQL's protocol.

mod engine;
pub mod http;
pub(crate) mod postgres;
pub mod rest;
