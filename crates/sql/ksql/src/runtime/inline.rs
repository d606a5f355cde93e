//! Lets a caller run a pull query on its own thread, under its own limits.
use super::observer::Observer;
use parking_lot::Mutex;
use sql_runtime::cluster::interface::BoxFuture;
use std::{
    fmt,
    sync::{Arc, atomic::AtomicU64},
};

/// A pull query without a task. It produces rows only while its future is polled.
pub struct InlineQuery {
    /// `None` after its end.
    pub future: Option<BoxFuture<'static, ()>>,
    /// Grows by the key and the value of each input record.
    pub read_bytes: Arc<AtomicU64>,
    pub observer: Arc<Observer>,
}

/// Where the server leaves such a query for its caller.
#[derive(Clone, Default)]
pub struct InlineSlot(pub Arc<Mutex<Option<InlineQuery>>>);

impl fmt::Debug for InlineSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InlineSlot")
    }
}
