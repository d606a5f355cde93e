//! What queries of all kinds need: state, memory, and the handling of bad records.

pub(crate) mod applications;
pub(crate) mod failure_policy;
pub(crate) mod inline;
pub(crate) mod member;
pub(crate) mod observer;
pub(crate) mod omissions;
pub(crate) mod outage;
pub(crate) mod processing_log;
pub(crate) mod result_retention;
pub(crate) mod results;
pub(crate) mod row_memory;
pub(crate) mod selects;
pub(crate) mod services;
pub(crate) mod source_findings;
pub(crate) mod storage;
