//! The REST API with its websocket and its page, and PostgreSQL's protocol.

pub(crate) mod postgres;
pub mod rest;
