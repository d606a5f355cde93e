//! What queries of all kinds need: state, memory, and the handling of bad records.

pub mod applications;
pub mod member;
pub mod omissions;
pub mod outage;
pub mod result_retention;
pub mod row_memory;
pub mod services;
pub mod storage;
