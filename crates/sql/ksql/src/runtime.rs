//! What queries of all kinds need: the handling of bad records, and the way of rows to a client.
pub mod failure_policy;
pub mod inline;
pub mod instance;
pub mod observer;
pub mod omissions;
pub mod processing_log;
pub mod results;
pub mod selects;
pub mod services;
