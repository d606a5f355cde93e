//! The calls of each system. `unix` and `windows` have the same items, which the public modules
//! document and build on.
//!
//! Only these modules have `unsafe`: single calls for which no dependency has a safe function, and
//! those of the Kerberos library.
#![allow(unsafe_code)]

pub(crate) mod gssapi;
#[cfg(target_os = "linux")]
pub(crate) mod linux;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(crate) use unix::{console, files, process};
#[cfg(windows)]
pub(crate) use windows::{console, files, process};
