//! What queries of all kinds need: state, memory, and the handling of bad records.

pub mod applications;
pub mod failure_policy;
pub mod inline;
pub mod member;
pub mod observer;
pub mod omissions;
pub mod outage;
pub mod processing_log;
pub mod result_retention;
pub mod results;
pub mod row_memory;
pub mod selects;
pub mod services;
pub mod storage;
