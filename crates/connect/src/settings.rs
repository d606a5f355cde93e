//! The settings of workers and connectors under Kafka Connect's names, and what is wrong with given
//! values.

pub(crate) mod clients;
pub(crate) mod connector;
pub(crate) mod exactly_once;
pub(crate) mod group;
pub(crate) mod java;
pub(crate) mod jvm;
pub(crate) mod old_defaults;
pub(crate) mod overrides;
pub mod private_files;
pub(crate) mod review;
pub(crate) mod security;
pub(crate) mod teams;
pub(crate) mod validation;
pub(crate) mod worker;
