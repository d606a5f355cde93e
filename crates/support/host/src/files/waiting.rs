//! Reads that do not wait for the disk.
//!
//! A thread that serves many connections must not stand still because one of them reads what only
//! the disk has. It runs a look at a log in [`cached_only`]: what is not in the page cache ends the
//! look, and the caller repeats it on a thread that may wait. The mode belongs to the thread, so
//! nothing between the caller and the file has to pass it on.
use std::{cell::Cell, io};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    MayWait,
    CachedOnly,
    /// Something was asked for that is not cached, so the look is in vain.
    Missed,
}

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::MayWait) };
}

/// Runs `look`, whose reads take only what is in memory. Returns `None` if that was not enough:
/// then `look` met errors, and is to be repeated where waiting is allowed.
pub fn cached_only<T>(look: impl FnOnce() -> T) -> Option<T> {
    let before = MODE.replace(Mode::CachedOnly);
    let found = look();
    let is_complete = MODE.replace(before) != Mode::Missed;
    is_complete.then_some(found)
}

/// Whether reads on this thread may wait for the disk.
pub fn may_wait() -> bool {
    MODE.get() == Mode::MayWait
}

/// Whether a read on this thread has failed because it would have had to wait for the disk.
pub fn has_missed() -> bool {
    MODE.get() == Mode::Missed
}

/// Fails if so many bytes are to be read from the disk on a thread that must not wait.
pub(super) fn check_may_wait(bytes: usize) -> io::Result<()> {
    if may_wait() || bytes == 0 {
        Ok(())
    } else {
        Err(missed())
    }
}

/// The error of a read that would have to wait.
pub(super) fn missed() -> io::Error {
    MODE.set(Mode::Missed);
    io::ErrorKind::WouldBlock.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_look_that_misses_something_is_void_and_leaves_nothing_behind() {
        assert_eq!(cached_only(|| 7), Some(7));
        assert_eq!(cached_only(|| missed().kind()), None);
        assert!(may_wait() && !has_missed());
    }
}
