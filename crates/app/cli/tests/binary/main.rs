//! The binary as its users meet it: started as a process, spoken to over its ports and its command
//! line.
//!
//! Each test starts its own server on ports that the system chooses, with its data in a temporary
//! folder.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

mod applications;
mod bad_input;
mod build_note;
mod connect;
mod consume;
mod container;
mod coordinators;
mod crash;
mod dev;
mod fake;
mod groups;
mod hostile;
mod https;
mod input;
mod local;
mod mirror;
mod moves;
mod node;
mod oauth;
mod offsets;
mod operations;
mod outage;
mod pages;
mod readme;
mod release_levels;
mod retried;
mod schemas;
mod security;
mod server;
mod settings;
mod shells;
mod shown;
mod sql;
mod streams;
mod streams_groups;
mod terminal;
mod topics;
