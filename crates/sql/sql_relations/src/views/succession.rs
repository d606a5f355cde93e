//! Lets one generation of a view or a sink take over from another.
pub(super) mod fencing;
pub(super) mod handover;
pub(super) mod revised_log;
