//! Takes requests from the ports, chooses who runs them, and returns a `Reply`.

mod changes;
pub(crate) mod dispatch;
mod explanation;
pub(crate) mod views;
