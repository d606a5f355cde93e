//! Says how each view is doing.
pub(super) mod delivery_status;
pub(super) mod metrics;
pub(super) mod stalls;
pub mod status;
pub mod trends;
