//! The plug-ins that every worker has, and the catalogue in which it finds them.

pub mod catalogue;
pub mod convert;
pub(crate) mod java_map;
pub(crate) mod lookup;
pub(crate) mod named_fields;
pub mod predicate;
pub(crate) mod providers;
pub mod transform;
