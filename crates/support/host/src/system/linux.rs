//! The system calls of Linux for which no library has a safe function.
use std::{
    io,
    os::fd::{AsRawFd, BorrowedFd},
};

// From `linux/fcntl.h` and `asm-generic/unistd.h`.
const GET_RW_HINT: libc::c_int = 1024 + 11;
const SET_RW_HINT: libc::c_int = 1024 + 12;
const CACHESTAT: libc::c_long = 451;

/// Whether a time service has synchronised the clock (`man 2 adjtimex`).
pub(crate) fn is_clock_synchronised() -> bool {
    // SAFETY: the struct has only integers. Without `modes`, the system changes no clock, and only
    // writes to the struct.
    let state = unsafe {
        let mut status: libc::timex = std::mem::zeroed();
        libc::adjtimex(&raw mut status)
    };
    ![-1, libc::TIME_ERROR].contains(&state)
}

/// Says how long what is written to a file will live (`man 2 fcntl`).
pub(crate) fn set_write_hint(file: BorrowedFd<'_>, hint: u64) -> io::Result<()> {
    // SAFETY: the file is open, and the system reads eight bytes from where `hint` is.
    check(unsafe { libc::fcntl(file.as_raw_fd(), SET_RW_HINT, &raw const hint) })
}

pub(crate) fn write_hint(file: BorrowedFd<'_>) -> io::Result<u64> {
    let mut hint = 0_u64;
    // SAFETY: the file is open, and the system writes eight bytes to where `hint` is.
    check(unsafe { libc::fcntl(file.as_raw_fd(), GET_RW_HINT, &raw mut hint) })?;
    Ok(hint)
}

/// Whether all pages of a part of a file are in the page cache. The part must not be empty. Needs
/// Linux 6.5.
pub(crate) fn is_cached(file: BorrowedFd<'_>, position: u64, length: u64) -> io::Result<bool> {
    // `struct cachestat_range`, and `struct cachestat`, which begins with the number of cached
    // pages.
    let range = [position, length];
    let mut counts = [0_u64; 5];

    // SAFETY: the file is open. The system reads two numbers of eight bytes from `range`, and
    // writes five to `counts`.
    check(unsafe {
        libc::syscall(
            CACHESTAT,
            file.as_raw_fd(),
            &raw const range,
            &raw mut counts,
            0,
        )
    })?;

    // SAFETY: the call takes no pointer.
    let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as u64;
    Ok(counts[0] == (position + length).div_ceil(page) - position / page)
}

/// Writes the changed pages of a file and waits for that, without a flush of the disk's cache. It
/// reports the same errors of earlier writes as `fsync` (`man 2 sync_file_range`).
///
/// Without a length, it goes to the end of the file.
pub(crate) fn write_back(
    file: BorrowedFd<'_>,
    position: u64,
    length: Option<std::num::NonZeroU64>,
) -> io::Result<()> {
    let position = position.cast_signed();
    let length = length.map_or(0, |length| length.get().cast_signed());
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE
        | libc::SYNC_FILE_RANGE_WRITE
        | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the file is open, and the call takes no pointer.
    check(unsafe { libc::sync_file_range(file.as_raw_fd(), position, length, flags) })
}

/// Sets how many bytes a socket must have before it counts as readable (`SO_RCVLOWAT` in
/// `man 7 socket`).
pub(crate) fn set_low_water_mark(socket: BorrowedFd<'_>, bytes: libc::c_int) -> io::Result<()> {
    let value = (&raw const bytes).cast();
    let size = size_of_val(&bytes) as libc::socklen_t;
    // SAFETY: the socket is open, and the system reads `size` bytes from where `bytes` is.
    check(unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_RCVLOWAT,
            value,
            size,
        )
    })
}

fn check(result: impl Into<i64>) -> io::Result<()> {
    if result.into() == -1 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}
