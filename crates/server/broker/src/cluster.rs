//! This node as a member of its cluster: where metadata comes from, requests to the controller,
//! registration and heartbeats.
pub(crate) mod auto_join;
pub(crate) mod availability_log;
pub(crate) mod balancer;
pub(crate) mod broker_watch;
pub(crate) mod bucket_guard;
pub(crate) mod controller_client;
pub(crate) mod controller_network;
pub(crate) mod controller_settings;
pub(crate) mod cordons;
mod creations;
pub(crate) mod dynamic_config;
pub(crate) mod features;
pub(crate) mod identity;
mod isolation;
pub(crate) mod keepalives;
pub(crate) mod leader_epochs;
pub(crate) mod lease;
pub(crate) mod lifecycle;
pub(crate) mod metadata_source;
pub(crate) mod offsets_replicas;
pub(crate) mod other_brokers;
pub(crate) mod outdated_brokers;
pub(crate) mod producer_ids;
pub(crate) mod silence;
pub(crate) mod token_expiry;
pub(crate) mod topic_creation;
mod topic_rules;
