//! Time and chance that a seed decides, for a whole process.
//!
//! The program beside this library runs a cluster in one thread, and the seed must decide
//! everything that happens there. The standard library and other crates ask the system for time and
//! randomness. So this library answers in the system's place.
#![warn(unnameable_types)]
#![warn(missing_docs)]

mod random;
pub mod system;

pub use random::Random;
