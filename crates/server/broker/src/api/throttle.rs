//! How long a connection is muted for its quotas, and how long it has kept its thread busy.
use crate::context::quotas::{QuotaType, Quotas};
use parking_lot::Mutex;
use std::{
    future::poll_fn,
    pin::Pin,
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

/// What quotas know of one connection.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// Saves the lock and the clock on a connection that is not muted.
    may_be_muted: AtomicBool,
    muted_until: Mutex<Option<Instant>>,
    /// Time of the thread that has not been charged yet.
    busy_nanos: AtomicU64,
}

impl Throttle {
    /// Returns when the connection may read its next request, if that is not now.
    #[inline]
    pub(crate) fn muted_until(&self) -> Option<Instant> {
        if !self.may_be_muted.load(Relaxed) {
            return None;
        }
        let until = self
            .muted_until
            .lock()
            .filter(|until| *until > Instant::now());
        self.may_be_muted.store(until.is_some(), Relaxed);
        until
    }

    /// Runs a connection, and measures its polls while anybody has a quota of request time.
    pub(crate) async fn measure<T>(
        &self,
        quotas: &Quotas,
        mut connection: Pin<&mut impl Future<Output = T>>,
    ) -> T {
        poll_fn(|context| {
            let begun = quotas.is_set(QuotaType::Request).then(Instant::now);
            let polled = connection.as_mut().poll(context);
            if let Some(begun) = begun {
                self.busy_nanos.fetch_add(
                    u64::try_from(begun.elapsed().as_nanos()).unwrap_or(u64::MAX),
                    Relaxed,
                );
            }
            polled
        })
        .await
    }

    /// Tells the client how long its connection is muted.
    #[inline]
    pub(crate) fn announce(&self, throttle_time_ms: Option<&mut i32>) {
        if let (Some(field), Some(until)) = (throttle_time_ms, self.muted_until()) {
            *field = millis(until.saturating_duration_since(Instant::now())).max(*field);
        }
    }

    /// Returns the time that has not been charged yet.
    pub(super) fn take_busy_time(&self) -> Duration {
        Duration::from_nanos(self.busy_nanos.swap(0, Relaxed))
    }

    pub(super) fn mute(&self, time: Duration) {
        if !time.is_zero() {
            let mut until = self.muted_until.lock();
            *until = Some(Instant::now() + time).max(*until);
            self.may_be_muted.store(true, Relaxed);
        }
    }
}

/// Rounds up, so that a client that waits as told finds its connection open.
pub(super) fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_micros().div_ceil(1000)).unwrap_or(i32::MAX)
}
