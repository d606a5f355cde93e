//! Turns the variables of Apache's, Confluent's and Bitnami's container images into settings.
//!
//! Those images have start scripts that derive listeners, read password files and write login
//! modules. These modules come to the same settings, and start nothing.
//!
//! Invariant: each variable of such an image becomes a setting, which its role obeys, names or
//! refuses, or it is named in [`Variables::into_warnings`]. No warning shows a value, because it
//! can be a secret.
mod bitnami;
pub(crate) mod broker;
mod listeners;
mod role;
pub(crate) mod services;
pub(crate) mod storage;
#[cfg(test)]
mod tests;
pub(crate) mod topics;
mod variables;
pub(crate) mod zookeeper;

pub(crate) use role::Role;
pub(crate) use variables::Variables;
