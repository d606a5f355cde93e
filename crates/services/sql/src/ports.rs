//! The REST API with its websocket and its page, and PostgreSQL's protocol.

pub mod http;
pub(crate) mod postgres;
pub mod rest;
