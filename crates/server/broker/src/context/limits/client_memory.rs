//! Bounds what all clients together hold of the broker's memory (`mainstem.client.memory.bytes`).
//!
//! Each connection has a [`MemoryReservation`]: its read buffer, the requests that are carried out,
//! and answers that it has not written. Where records wait in a file they hold nothing. Needs that
//! can wait leave room for those that cannot:
//!
//! - Records are taken from memory for an answer while less than half is used; after that they are
//!   sent from their files.
//! - A long request is read on while less than three quarters are used. Then it waits.
//! - What is short by nature, a heartbeat and its answer, always gets its memory.
//!
//! Above three quarters, and when a long request must wait, connections are closed that have been
//! waiting for their clients for a while, longest first: these most likely neither read nor finish
//! what they began. Who waits for the broker, for an answer or for room, is spared, with two
//! exceptions. Requests that are half read could take all the room and wait for each other; then
//! the largest goes. And above the limit nobody is spared; those go that hold most.
//!
//! Holdings below [`COUNTED_FROM`] are not counted: they are what a connection costs anyway, and
//! `max.connections` bounds them.
use base::ColdSort;
use parking_lot::Mutex;
use std::{
    cmp::Reverse,
    collections::HashMap,
    future::Future,
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{AcqRel, Acquire, Relaxed, Release},
        },
    },
    time::{Duration, Instant},
};
use tokio::sync::Notify;

const COUNTED_FROM: usize = 16 << 10;
/// How long one may wait for its client before it is closed rather than others.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
const REPORT_INTERVAL_MS: u64 = 60_000;
/// Between two looks at all connections while memory is short, unless much more is used by then.
const LOOK_INTERVAL_MS: u64 = 50;
/// Of one who does not wait.
const BUSY: u64 = u64::MAX;
/// Of one who waits for the broker.
const SERVED: u64 = BUSY - 1;

#[derive(Debug)]
pub(crate) struct ClientMemory {
    limit: u64,
    used: AtomicU64,
    begun: Instant,
    holders: Mutex<Holders>,
    /// Rung when something is given back and somebody waits for it.
    freed: Notify,
    /// How many wait for room.
    starving: AtomicU64,
    /// When all connections were last looked at, in milliseconds after the beginning, and how much
    /// was used then.
    looked: AtomicU64,
    used_when_looked: AtomicU64,
    /// When it was last reported that connections are closed, in milliseconds after the beginning.
    reported: AtomicU64,
}

#[derive(Debug, Default)]
struct Holders {
    by_number: HashMap<u64, Arc<Holder>>,
    next_number: u64,
}

#[derive(Debug)]
struct Holder {
    size: AtomicU64,
    /// Milliseconds after the beginning at which its connection began to wait for its client, or
    /// [`BUSY`], or [`SERVED`].
    waits_since: AtomicU64,
    /// How much more it must hold to read its request on, while it waits for that.
    wanted: AtomicU64,
    is_leaving: AtomicBool,
    close: Notify,
}

/// A holder at one moment.
struct HolderSnapshot<'a> {
    holder: &'a Holder,
    size: u64,
    waits_since: u64,
    wanted: u64,
}

impl ClientMemory {
    pub(crate) fn new(limit: u64) -> Arc<Self> {
        Arc::new(Self {
            limit,
            used: AtomicU64::new(0),
            begun: Instant::now(),
            holders: Mutex::default(),
            freed: Notify::new(),
            starving: AtomicU64::new(0),
            looked: AtomicU64::new(0),
            used_when_looked: AtomicU64::new(0),
            reported: AtomicU64::new(0),
        })
    }

    pub(crate) fn limit(&self) -> u64 {
        self.limit
    }

    pub(crate) fn used(&self) -> u64 {
        self.used.load(Acquire)
    }

    /// Whether so many bytes of records may wait in memory until they are written.
    pub(crate) fn has_room_for_records(&self, size: usize) -> bool {
        size < COUNTED_FROM || self.used() + size as u64 <= self.limit / 2
    }

    /// Whether a connection should write what it has before it takes on more.
    pub(crate) fn is_short(&self) -> bool {
        self.used() > self.limit / 2
    }

    /// The longest request that can ever be read.
    pub(crate) fn longest_request(&self) -> usize {
        usize::try_from(self.for_requests()).unwrap_or(usize::MAX)
    }

    fn for_requests(&self) -> u64 {
        self.limit / 4 * 3
    }

    /// For a new connection.
    pub(crate) fn holding(self: &Arc<Self>) -> MemoryReservation {
        let holder = Arc::new(Holder {
            size: AtomicU64::new(0),
            waits_since: AtomicU64::new(BUSY),
            wanted: AtomicU64::new(0),
            is_leaving: AtomicBool::new(false),
            close: Notify::new(),
        });

        let mut holders = self.holders.lock();
        let number = holders.next_number;
        holders.next_number += 1;
        holders.by_number.insert(number, holder.clone());
        MemoryReservation {
            memory: self.clone(),
            number,
            holder,
        }
    }

    fn ms(&self, now: Instant) -> u64 {
        u64::try_from(now.saturating_duration_since(self.begun).as_millis()).unwrap_or(SERVED - 1)
    }

    /// Closes connections whose memory others need.
    fn make_room(&self) {
        let now = Instant::now();
        if !self.is_time_to_look(self.ms(now)) {
            return;
        }

        let patient_since = self.ms(now.checked_sub(STALL_TIMEOUT).unwrap_or(now));
        let holders = self.holders.lock();
        let staying = holders
            .by_number
            .values()
            .filter(|holder| !holder.is_leaving.load(Acquire));
        let mut staying: Vec<HolderSnapshot<'_>> =
            staying.map(|holder| HolderSnapshot::of(holder)).collect();
        let most_wanted = staying.iter().map(|seen| seen.wanted).max().unwrap_or(0);
        let for_others = self.for_requests().saturating_sub(most_wanted);

        if total(&staying) > for_others {
            staying.cold_sort_by_key(|seen| seen.waits_since);
            // More than one needs, as others will follow.
            self.close(&mut staying, for_others.min(self.limit / 2), |seen| {
                seen.waits_since <= patient_since
            });
        }

        staying.cold_sort_by_key(|seen| Reverse(seen.size));
        self.close(&mut staying, self.limit, |seen| seen.waits_since != BUSY);
        staying.retain(|seen| seen.wanted > 0);
        let least_wanted = staying.iter().map(|seen| seen.wanted).min().unwrap_or(0);
        self.close(
            &mut staying,
            self.for_requests().saturating_sub(least_wanted),
            |_| true,
        );
    }

    fn is_time_to_look(&self, now: u64) -> bool {
        let used = self.used();
        let before = self.used_when_looked.load(Relaxed);
        let is_time = now.saturating_sub(self.looked.load(Relaxed)) >= LOOK_INTERVAL_MS
            || used > before + self.limit / 16;
        if is_time {
            self.looked.store(now, Relaxed);
            self.used_when_looked.store(used, Relaxed);
        }
        is_time
    }

    /// Closes those that may go, in their order, until the others hold no more than `limit`.
    fn close(
        &self,
        staying: &mut Vec<HolderSnapshot<'_>>,
        limit: u64,
        may_go: impl Fn(&HolderSnapshot<'_>) -> bool,
    ) {
        let mut held = total(staying);
        staying.retain(|seen| {
            let stays = held <= limit || seen.size == 0 || !may_go(seen);
            if !stays {
                self.report();
                held -= seen.size;
                seen.holder.is_leaving.store(true, Release);
                seen.holder.close.notify_one();
            }
            stays
        });
    }

    fn report(&self) {
        let now = self.ms(Instant::now()) + 1;
        let reported = self.reported.load(Relaxed);
        if reported == 0 || now - reported > REPORT_INTERVAL_MS {
            self.reported.store(now, Relaxed);
            let limit = self.limit;
            tracing::warn!(
                limit,
                "clients hold all of mainstem.client.memory.bytes: those that wait longest are \
                 disconnected"
            );
        }
    }
}

impl<'a> HolderSnapshot<'a> {
    fn of(holder: &'a Holder) -> Self {
        Self {
            holder,
            size: holder.size.load(Acquire),
            waits_since: holder.waits_since.load(Acquire),
            wanted: holder.wanted.load(Acquire),
        }
    }
}

fn total(seen: &[HolderSnapshot<'_>]) -> u64 {
    seen.iter().map(|seen| seen.size).sum()
}

/// What one connection holds.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    memory: Arc<ClientMemory>,
    number: u64,
    holder: Arc<Holder>,
}

impl MemoryReservation {
    /// It holds so much now, whether or not there is room.
    pub(crate) fn set(&self, size: usize) {
        let size = if size < COUNTED_FROM { 0 } else { size as u64 };
        let before = self.holder.size.swap(size, AcqRel);
        if size > before {
            let used = self.memory.used.fetch_add(size - before, AcqRel) + size - before;
            if used > self.memory.for_requests() {
                self.memory.make_room();
            }
        } else if size < before {
            self.memory.used.fetch_sub(before - size, AcqRel);
            if self.memory.starving.load(Acquire) > 0 {
                self.memory.freed.notify_waiters();
            }
        }
    }

    pub(crate) fn size(&self) -> u64 {
        self.holder.size.load(Acquire)
    }

    /// It wants to hold so much, for a long request. Returns whether it does.
    pub(crate) fn try_grow(&self, size: usize) -> bool {
        let before = self.holder.size.load(Acquire);
        let more = (size as u64).saturating_sub(before);
        let limit = self.memory.for_requests();
        let grown = |used| Some(used + more).filter(|used| *used <= limit);
        if more > 0 && self.memory.used.try_update(AcqRel, Acquire, grown).is_err() {
            return false;
        }
        self.holder.size.fetch_add(more, AcqRel);
        true
    }

    /// Completes when it may be worth while to [try](Self::try_grow) again.
    pub(crate) async fn wait_for_memory(&self, size: usize) {
        let more = (size as u64).saturating_sub(self.holder.size.load(Acquire));
        let _starving = MemoryWaiter::begin(self, more);
        loop {
            let mut freed = std::pin::pin!(self.memory.freed.notified());
            // Before the look, so that what is given back in between is not missed.
            freed.as_mut().enable();
            if self.memory.used() + more <= self.memory.for_requests() {
                return;
            }
            self.memory.make_room();
            // Some may have waited long enough for their clients by then.
            let _ = tokio::time::timeout(STALL_TIMEOUT / 4, freed).await;
        }
    }

    /// Its connection waits for its client, since then.
    pub(crate) fn waits_for_client(&self, since: Instant) {
        self.holder
            .waits_since
            .store(self.memory.ms(since), Relaxed);
    }

    /// Its connection waits for an answer, or for room.
    pub(crate) fn waits_for_broker(&self) {
        self.holder.waits_since.store(SERVED, Relaxed);
    }

    /// Its connection goes on.
    pub(crate) fn goes_on(&self) {
        self.holder.waits_since.store(BUSY, Relaxed);
    }

    /// Completes when the connection must close for others.
    pub(crate) fn closing(&self) -> impl Future<Output = ()> + use<> {
        let holder = self.holder.clone();
        async move { holder.close.notified().await }
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.memory.holders.lock().by_number.remove(&self.number);
        self.set(0);
    }
}

/// One that waits for room, until this is dropped.
struct MemoryWaiter<'a>(&'a MemoryReservation);

impl<'a> MemoryWaiter<'a> {
    fn begin(holding: &'a MemoryReservation, wanted: u64) -> Self {
        holding.holder.wanted.store(wanted, Release);
        holding.memory.starving.fetch_add(1, AcqRel);
        Self(holding)
    }
}

impl Drop for MemoryWaiter<'_> {
    fn drop(&mut self) {
        self.0.holder.wanted.store(0, Release);
        self.0.memory.starving.fetch_sub(1, AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: usize = 100_000;

    fn must_close(holding: &MemoryReservation) -> bool {
        holding.holder.is_leaving.load(Relaxed)
    }

    /// As many holdings of one unit each, which wait since then.
    fn waiting<const N: usize>(
        memory: &Arc<ClientMemory>,
        since_ms: [u64; N],
    ) -> [MemoryReservation; N] {
        since_ms.map(|since| {
            let holding = memory.holding();
            holding.waits_for_client(memory.begun + Duration::from_millis(since));
            holding.set(UNIT);
            holding
        })
    }

    #[test]
    fn records_and_long_requests_leave_room_for_the_rest() {
        let memory = ClientMemory::new(8 * UNIT as u64);
        let long = memory.holding();
        let short = memory.holding();
        assert!(
            memory.has_room_for_records(4 * UNIT) && !memory.has_room_for_records(4 * UNIT + 1)
        );
        assert!(!long.try_grow(7 * UNIT) && long.try_grow(2 * UNIT) && long.try_grow(6 * UNIT));
        assert_eq!(memory.used(), 6 * UNIT as u64);
        assert!(!memory.has_room_for_records(UNIT) && memory.has_room_for_records(100));
        short.set(2 * UNIT);
        assert!(!long.try_grow(6 * UNIT + 1) && !must_close(&long));
        drop(long);
        short.set(COUNTED_FROM - 1);
        assert_eq!(memory.used(), 0);
    }

    #[test]
    fn those_are_closed_that_wait_longest_and_at_the_limit_those_that_hold_most() {
        let mut memory = ClientMemory::new(8 * UNIT as u64);
        let an_hour_ago = Instant::now().checked_sub(Duration::from_secs(3600));
        Arc::get_mut(&mut memory).expect("nobody else has it").begun =
            an_hour_ago.expect("a machine that runs");

        let all = waiting(&memory, [2000, 1000, 4_000_000, 4_000_000]);
        all[3].set(2 * UNIT);
        let busy = memory.holding();
        busy.set(UNIT);
        assert!(!all.iter().any(must_close), "three quarters are used");
        busy.set(UNIT + 1);
        assert_eq!(all.each_ref().map(must_close), [true, true, false, false]);

        // Those that are leaving are not counted again.
        busy.set(5 * UNIT);
        assert_eq!(all.each_ref().map(must_close), [true, true, false, false]);
        busy.set(6 * UNIT);
        assert_eq!(all.each_ref().map(must_close), [true, true, false, true]);
        busy.set(20 * UNIT);
        assert!(all.iter().all(must_close) && !must_close(&busy));
        drop((all, busy));
        assert_eq!(
            (memory.used(), memory.holders.lock().by_number.len()),
            (0, 0)
        );
    }

    #[tokio::test]
    async fn who_waits_for_the_broker_stays() {
        let memory = ClientMemory::new(8 * UNIT as u64);
        let [upload] = waiting(&memory, [3_600_000]);
        upload.set(4 * UNIT);
        let [produce, long] = [memory.holding(), memory.holding()];
        for holding in [&produce, &long] {
            holding.waits_for_broker();
            holding.set(UNIT);
        }
        assert!(!long.try_grow(2 * UNIT));
        let room = tokio::time::timeout(2 * STALL_TIMEOUT / 4, long.wait_for_memory(2 * UNIT));
        assert!(room.await.is_err(), "nothing was given back");
        assert!(![&upload, &produce, &long].into_iter().any(must_close));
        drop(upload);
        long.wait_for_memory(2 * UNIT).await;
        assert!(long.try_grow(2 * UNIT));
    }

    #[tokio::test]
    async fn half_read_requests_do_not_wait_for_each_other_for_ever() {
        let memory = ClientMemory::new(8 * UNIT as u64);
        let other = memory.holding();
        other.set(UNIT / 2);
        let halves = [UNIT, 3 * UNIT, UNIT].map(|size| {
            let half = memory.holding();
            half.waits_for_broker();
            half.set(size);
            half
        });
        let [small, large, last] = &halves;
        tokio::select! {
            () = small.wait_for_memory(3 * UNIT) => panic!("nothing was given back"),
            () = large.wait_for_memory(5 * UNIT) => panic!("nothing was given back"),
            () = last.wait_for_memory(3 * UNIT) => panic!("nothing was given back"),
            () = large.closing() => {}
        }
        assert_eq!(halves.each_ref().map(must_close), [false, true, false]);
    }

    #[test]
    fn all_are_looked_at_once_in_a_while_or_when_much_more_is_used() {
        let memory = ClientMemory::new(16 * UNIT as u64);
        let holding = memory.holding();
        let is_time = |used, ms| {
            holding.set(used);
            memory.is_time_to_look(ms)
        };
        let soon = 1000 + LOOK_INTERVAL_MS - 1;
        assert!(is_time(UNIT, 1000));
        assert!(!is_time(2 * UNIT, soon) && is_time(3 * UNIT, soon));
        assert!(!is_time(3 * UNIT, soon + 1) && is_time(3 * UNIT, soon + LOOK_INTERVAL_MS));
    }

    #[tokio::test]
    async fn a_long_request_waits_until_others_have_waited_too_long() {
        let memory = ClientMemory::new(4 * UNIT as u64);
        let [old, new] = waiting(&memory, [0, 3_600_000]);
        let long = memory.holding();
        assert!(!long.try_grow(2 * UNIT));
        let room = long.wait_for_memory(2 * UNIT);
        tokio::select! {
            () = room => panic!("nothing was given back"),
            () = old.closing() => {}
        }
        assert!(!must_close(&new));
        drop(old);
        long.wait_for_memory(2 * UNIT).await;
        assert!(long.try_grow(2 * UNIT));
    }
}
