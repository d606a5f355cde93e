//! Runs Apache Kafka's worker as a child process, for the plug-ins that people install.
//!
//! The children of a group of workers form a group of their own, with its own three topics. So
//! Kafka's code stores the Java connectors and moves their tasks. A small launcher in Java, which is
//! compiled on this machine, starts that code and talks to this process through pipes.
//!
//! Invariants:
//! - Nothing is started or written before somebody installs a plug-in or opts in.
//! - The child ends when its standard input closes, so also after a kill of this process.
//! - Its settings and logins travel through that pipe, and are in no file and no argument.
//! - Its port is on loopback, and needs a password that only this process has. Children reach each
//!   other through their parents.
//! - A new plug-in is scanned in a process of its own, so a broken one stops no connector.
//!
//! # The life of a Java connector
//!
//! 1. `mainstem connect install` uploads the jars in pieces. The group's leader passes each request
//!    to all workers (`connect/src/rest/installation.rs`).
//! 2. Each worker compiles a small launcher against Kafka's jars, scans the upload in a JVM of its
//!    own, moves it into its folder, and restarts its child.
//! 3. The child is Kafka's distributed worker. It reads its settings and the password of its port
//!    from a pipe, and ends when that closes.
//! 4. The children form their own group, which stores the connectors and moves their tasks. Their
//!    requests to each other travel through their parents.
//! 5. Our REST API checks rights, chooses the worker for a new connector, and hides passwords in
//!    Java's responses (`rest/java.rs`).

mod error;
mod folder;
mod installer;
mod logins;
mod process;
mod relay;
mod supervisor;
mod toolchain;

pub(crate) use error::Error;
pub(crate) use folder::Name;
pub(crate) use installer::{Change, Installer};
pub(crate) use relay::{RELAY_PATH, RelayedRequest};
