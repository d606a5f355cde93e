//! Containers for more rows than fit into memory.
//!
//! A row is packed into an [`Entry`], together with a key whose bytes compare as its values do. A
//! [`BlockStore`] keeps entries in blocks, which it moves to a file when memory runs short. The
//! [`Sorter`] keeps its sorted runs there, and the [`RowStore`] its rows.
//!
//! Steps that use a hash table stop adding to it when memory runs short, and sort the rows of all
//! further keys. Unlike partitioning by a hash, that needs no estimate of the size, and it works
//! however skewed the keys are.
mod block_store;
mod entry;
mod order;
mod row_store;
mod sorter;

pub(super) use block_store::{Access, BlockStore};
pub(super) use entry::Entry;
pub(super) use row_store::RowStore;
pub(super) use sorter::{Sorted, Sorter, encode_sort_key};

use crate::Result;
use std::ops::Range;

/// [`BlockStore::find`] at a random place costs about so many steps.
pub(super) const FIND_STEPS: usize = 128;

/// Returns the first number for which `is_before` is false, by a binary search.
pub(super) fn partition_point(
    mut range: Range<usize>,
    is_before: impl Fn(usize) -> Result<bool>,
) -> Result<usize> {
    while !range.is_empty() {
        let middle = range.start.midpoint(range.end);
        if is_before(middle)? {
            range.start = middle + 1;
        } else {
            range.end = middle;
        }
    }
    Ok(range.start)
}
