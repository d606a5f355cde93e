//! The size of the worker's process, from which the limits of single tasks follow.

use host::{files::OsFileSystem, machine, memory::Pool};
use std::sync::LazyLock;

/// Returns how many bytes one record or response may take when it is decoded.
///
/// That is a quarter of what the machine, its control group and `ulimit` allow, since a task also
/// needs its input and its encoded output, and other tasks must go on.
pub fn max_decoded_bytes() -> usize {
    static LIMIT: LazyLock<u64> = LazyLock::new(|| {
        let of_mappings = machine::mapping_limit(&OsFileSystem).unwrap_or(u64::MAX);
        (Pool::process().budget().limit() as u64).min(of_mappings) / 4
    });
    usize::try_from(*LIMIT).unwrap_or(usize::MAX)
}
