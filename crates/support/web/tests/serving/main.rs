//! The server and the client on real sockets.
#![allow(clippy::unwrap_used)]

mod bodies;
mod client;
mod connections;
mod guard;
mod http2;
#[cfg(target_os = "linux")]
mod process;
mod security;
mod support;
