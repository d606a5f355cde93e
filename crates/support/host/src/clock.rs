//! The wall clock, in the unit that Kafka's timestamps have.

use std::time::UNIX_EPOCH;

/// Returns the milliseconds since 1970, or zero if the clock is set to an earlier time.
#[inline]
pub fn now_ms() -> i64 {
    let elapsed = UNIX_EPOCH.elapsed().unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}

/// Whether the kernel says that a time service keeps the clock right. Only Linux is asked.
pub fn is_synchronised() -> bool {
    cfg_select! {
        target_os = "linux" => crate::system::linux::is_clock_synchronised(),
        _ => false,
    }
}
