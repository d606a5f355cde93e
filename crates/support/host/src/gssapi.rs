//! Kerberos, through the GSS-API of MIT's library (RFC 2743).
//!
//! The library is loaded by the first call, so a program that uses no Kerberos does not need it. It
//! reads its own settings, from `KRB5_CONFIG` or the system's `krb5.conf`. All calls can block, on
//! files or on the KDC.
pub use crate::system::gssapi::{Context, Credential, Error, Step, default_realm};
