//! State stores, and the backends that keep their bytes.

pub mod backend;
pub(crate) mod store;
