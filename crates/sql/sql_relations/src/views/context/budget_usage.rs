//! What the views of each owner take of its budget, as last read from their groups.
use sql_views::Remedy;
use std::{collections::BTreeMap, sync::Arc, time::Instant};

pub(crate) type BytesByWorker = BTreeMap<u32, i64>;

/// What one generation takes of its owner's budget.
pub(crate) struct ViewSize {
    /// As the workers count, with all late rows that they have ever kept.
    pub reported: BytesByWorker,
    /// Its state, its results, and the late rows that are still kept.
    pub bytes: i64,
    /// The late rows among that sum.
    pub late_bytes: i64,
}

/// The latest usage of each owner. All its views share one, or each would ask for all others.
#[derive(Default)]
pub struct OwnerUsages(pub(crate) tokio::sync::Mutex<BTreeMap<String, Arc<Usage>>>);

/// What the generations of one owner take of its budget.
pub(crate) struct Usage {
    pub read_at: Instant,
    /// The offset of the catalog that has listed them.
    pub catalog_offset: i64,
    pub total_bytes: i64,
    /// By application id.
    pub sizes: BTreeMap<String, ViewSize>,
    pub remedy: Remedy,
}
