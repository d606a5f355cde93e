//! What a caller, or the owner of a query, may do and how much.

pub(crate) mod access;
pub(crate) mod credentials;
pub(crate) mod owner;
pub(crate) mod read_only;
pub(crate) mod reads;
pub(crate) mod required;
pub(crate) mod roles;
pub(crate) mod schemas;
pub(crate) mod user_limits;
