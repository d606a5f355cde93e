//! What bounds clients together: how many connections there are and how fast they come, and the
//! memory that they take.

mod client_memory;
mod connections;
mod rate;
mod request_memory;

pub(crate) use client_memory::{ClientMemory, MemoryReservation};
pub(crate) use connections::{ActivityClock, ConnectionLimits, ConnectionPermit, Limits};
pub(crate) use rate::{Rate, Windows};
pub(crate) use request_memory::{Lease, RequestMemory};
