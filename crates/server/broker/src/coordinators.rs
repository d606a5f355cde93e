//! State machines whose state is a partition of an internal topic.
mod batches;
pub(crate) mod epoch_ends;
pub(crate) mod groups;
pub(crate) mod markers;
pub(crate) mod persister;
pub(crate) mod runtime;
pub(crate) mod share;
pub(crate) mod transactions;
