//! The command topic, and all statements other than SELECT and PRINT.

pub(crate) mod assertions;
pub(crate) mod connect;
pub(crate) mod deletion;
pub(crate) mod dry_run;
pub(crate) mod executor;
pub(crate) mod external;
pub(crate) mod follower;
pub(crate) mod grant_expiry;
pub(crate) mod headless;
pub(crate) mod inserts;
pub(crate) mod log;
pub(crate) mod log_stream;
mod names;
pub(crate) mod new_features;
pub(crate) mod objects;
mod rebuilds;
pub(crate) mod reencryption;
pub(crate) mod validation;
pub(crate) mod view_swaps;
pub(crate) mod writer;
