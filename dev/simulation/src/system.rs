//! Replaces the functions of the C library that read clocks and give random bytes.
//!
//! A program that uses this module has its own `clock_gettime` and `getrandom`. On a thread that
//! called [`simulate`], they answer with simulated time and with bytes that follow from the seed.
//! On all other threads they ask the system.
//!
//! Inside of a tokio runtime with paused time, the simulated clock shows the time of that runtime,
//! because programs compare both clocks. Elsewhere it shows the time that [`set_time`] has set.
//!
//! `std` and `rand` ask for random bytes once for each thread and calculate the others from them.
//! Each simulation therefore needs a new thread. tokio also counts the runtimes of the process, so
//! a simulation that must repeat exactly needs a process of its own.
//!
//! Not replaced: direct system calls. Of the libraries here only `ring` makes them, for keys and
//! nonces.
#![allow(unsafe_code, reason = "it replaces functions of the C library")]

use crate::Random;
use std::{
    cell::Cell,
    time::{Duration, Instant},
};

/// What all clocks show at the beginning: 1 January 2026 for wall clocks.
const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// Programs subtract minutes from an `Instant`, which must not lie before the start of the machine.
const UPTIME: Duration = Duration::from_secs(1_000_000);

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
    static TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static START: Cell<Option<Instant>> = const { Cell::new(None) };
    static IS_ASKING_TOKIO: Cell<bool> = const { Cell::new(false) };
    static WALL_CLOCK_ERROR: Cell<WallClockError> = const { Cell::new(WallClockError::NONE) };
    static RANDOM: Cell<Random> = const { Cell::new(Random::new(0)) };
}

/// How far a wall clock is from the true time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WallClockError {
    /// How far the clock is ahead.
    pub ahead: Duration,
    /// How far the clock is behind.
    pub behind: Duration,
}

impl WallClockError {
    /// The clock is exact.
    pub const NONE: Self = Self {
        ahead: Duration::ZERO,
        behind: Duration::ZERO,
    };
}

/// From now on, this thread has simulated time, which begins at zero, and random bytes that follow
/// from the seed.
pub fn simulate(seed: u64) {
    RANDOM.set(Random::new(seed));
    TIME.set(Duration::ZERO);
    IS_SIMULATED.set(true);
    START.set(Some(Instant::now()));
}

/// Sets the time since [`simulate`]. Runtimes that exist keep their own.
pub fn set_time(time: Duration) {
    TIME.set(time);
}

/// Returns what clocks show at this time since [`simulate`].
pub fn instant(time: Duration) -> Instant {
    START.get().expect("this thread simulates") + time
}

/// Sets how wrong the wall clock of this thread is from now on.
pub fn set_wall_clock_error(error: WallClockError) {
    WALL_CLOCK_ERROR.set(error);
}

fn monotonic() -> Duration {
    // tokio reads the clock itself when a runtime is made and outside of runtimes. That question
    // comes back to here.
    if IS_ASKING_TOKIO.replace(true) {
        return TIME.get();
    }
    let time = match START.get() {
        Some(start) => tokio::time::Instant::now().into_std().duration_since(start),
        None => TIME.get(),
    };
    IS_ASKING_TOKIO.set(false);
    time
}

fn wall_clock() -> Duration {
    let error = WALL_CLOCK_ERROR.get();
    EPOCH + monotonic() + error.ahead - error.behind
}

/// The C library's function of this name. See `man 3 clock_gettime`.
///
/// # Safety
/// `time` must be valid for writes, as for the original.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(
    clock: libc::clockid_t,
    time: *mut libc::timespec,
) -> libc::c_int {
    let shown = match clock {
        _ if !IS_SIMULATED.get() => None,
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => Some(wall_clock()),
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_BOOTTIME => Some(UPTIME + monotonic()),
        _ => None,
    };

    match shown {
        Some(shown) => {
            let seconds = libc::time_t::try_from(shown.as_secs()).unwrap_or(libc::time_t::MAX);
            // SAFETY: the caller gives a pointer that can be written to.
            unsafe {
                time.write(libc::timespec {
                    tv_sec: seconds,
                    tv_nsec: shown.subsec_nanos().into(),
                });
            };
            0
        }
        // SAFETY: the arguments are the caller's, and the system call has the contract of this
        // function.
        None => unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as libc::c_int },
    }
}

/// The C library's function of this name. See `man 2 getrandom`.
///
/// # Safety
/// `buffer` must be valid for writes of `length` bytes, as for the original.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(
    buffer: *mut libc::c_void,
    length: libc::size_t,
    flags: libc::c_uint,
) -> libc::ssize_t {
    if !IS_SIMULATED.get() {
        // SAFETY: the arguments are the caller's, and the system call has the contract of this
        // function.
        return unsafe {
            libc::syscall(libc::SYS_getrandom, buffer, length, flags) as libc::ssize_t
        };
    }
    let mut random = RANDOM.get();
    for position in 0..length {
        let byte = random.number().to_le_bytes()[0];
        // SAFETY: the caller gives a buffer of `length` bytes, and `position` is below that.
        unsafe { buffer.cast::<u8>().add(position).write(byte) };
    }
    RANDOM.set(random);
    length.cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        collections::HashMap,
        thread,
        time::{SystemTime, UNIX_EPOCH},
    };

    /// On a new thread that simulates.
    fn simulated<T: Send + 'static>(seed: u64, run: impl FnOnce() -> T + Send + 'static) -> T {
        let thread = thread::spawn(move || {
            simulate(seed);
            run()
        });
        thread.join().unwrap()
    }

    #[test]
    fn a_seed_repeats_random_numbers_and_the_order_of_hash_maps() {
        let chances = || {
            let map: HashMap<_, _> = (0..100).map(|key| (key, ())).collect();
            (
                rand::random::<u64>(),
                uuid::Uuid::new_v4(),
                map.into_keys().collect::<Vec<i32>>(),
            )
        };
        let first = simulated(7, chances);
        assert_eq!(first, simulated(7, chances));
        let other = simulated(8, chances);
        assert!(first.0 != other.0 && first.1 != other.1 && first.2 != other.2);
        assert_ne!(chances(), chances(), "other threads have real randomness");
    }

    #[test]
    fn clocks_show_the_time_that_was_set() {
        simulated(7, || {
            let start = (Instant::now(), SystemTime::now());
            assert_eq!(start.1, UNIX_EPOCH + EPOCH);
            set_time(Duration::from_secs(5));
            assert_eq!(start.0.elapsed(), Duration::from_secs(5));
            assert_eq!(start.1.elapsed().unwrap(), Duration::from_secs(5));
            set_wall_clock_error(WallClockError {
                behind: Duration::from_secs(3),
                ..WallClockError::NONE
            });
            assert_eq!(start.1.elapsed().unwrap(), Duration::from_secs(2));
            assert_eq!(start.0.elapsed(), Duration::from_secs(5));
        });

        let now = SystemTime::now();
        thread::sleep(Duration::from_millis(2));
        assert!(
            now.elapsed().unwrap() >= Duration::from_millis(2),
            "other threads have the real time"
        );
    }

    #[test]
    fn in_a_runtime_both_clocks_show_its_time() {
        simulated(7, || {
            set_time(Duration::from_secs(5));
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_time()
                .start_paused(true)
                .build();
            let start = Instant::now();
            runtime.unwrap().block_on(async {
                assert_eq!(Instant::now(), start);
                tokio::time::sleep(Duration::from_secs(3600)).await;
                assert_eq!(start.elapsed(), Duration::from_secs(3600));
                assert_eq!(tokio::time::Instant::now().into_std(), Instant::now());
            });
            assert_eq!(
                start.elapsed(),
                Duration::ZERO,
                "outside, it is the scheduler's"
            );
        });
    }
}
