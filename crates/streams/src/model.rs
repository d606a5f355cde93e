//! The values that all other layers use: records, errors, serdes and windows.

pub(crate) mod cut;
pub(crate) mod drops;
pub(crate) mod error;
pub(crate) mod ids;
pub(crate) mod log_fingerprint;
pub(crate) mod record;
pub mod serde;
pub(crate) mod source_record;
pub(crate) mod sync;
pub(crate) mod watermark;
pub(crate) mod windows;
