//! Pure: hands each view only those moments of a journal that concern its tables.
//!
//! A server reads each journal once. A worker that has caught up *subscribes*, and stops fetching
//! the journal itself. So it *sleeps* through the commits of other tables. To its follower, the
//! moments that it misses look like compacted ones.
//!
//! Two views have subscribed at the moment with the offset 10:
//!
//! ```text
//! offset of the moment       10       12       14       16
//! end of orders              5        8        8        8
//! end of payments            7        7        9        11
//! a view of orders           gets     gets     sleeps   sleeps
//! a view of payments         gets     sleeps   gets     gets
//! ```
//!
//! Once a minute, a sleeping view also gets the latest moment.
//!
//! Nothing here is stored. A worker whose subscription ends fetches on from its last moment.
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc, task::Waker};
use streams::InputRecord;
use table::{Moment, TableId};

/// So often a sleeping view moves to the latest moment, so that monitors see its group advance.
const REFRESH_INTERVAL_MS: i64 = 60_000;
/// The time between the refreshes of two subscriptions, which spreads them over the interval.
const REFRESH_SPACING_MS: i64 = 1009;
/// A view with more unread moments fetches them itself, which bounds their memory.
pub(crate) const MAX_WAITING_MOMENTS: usize = if cfg!(test) { 4 } else { 256 };
/// A view that subscribes can skip so many offsets, or it might never catch up with a busy journal.
const MAX_SKIPPED_OFFSETS: i64 = 16;

/// One journal on one server.
#[derive(Debug, Default)]
pub struct JournalFeed(Mutex<Feed>);

#[derive(Debug, Default)]
struct Feed {
    /// The offset before which the server has read all. It is `None` while it does not read.
    position: Option<i64>,
    latest: Option<Arc<LoggedMoment>>,
    now_ms: i64,
    subscribers: BTreeMap<i64, Subscriber>,
    next_number: i64,
}

#[derive(Debug)]
struct LoggedMoment {
    record: InputRecord,
    moment: Moment,
}

#[derive(Debug)]
struct Subscriber {
    tables: Vec<TableId>,
    waker: Waker,
    /// It has all that it needs before this offset.
    next_offset: i64,
    /// The last moment that it was given.
    known: Option<Arc<LoggedMoment>>,
    refresh_due_ms: i64,
    /// The server's position at its last refresh.
    refreshed_position: i64,
    pending: Delivery,
}

/// What a subscriber has got since it last asked.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    pub moments: Vec<InputRecord>,
    /// An offset before which the journal has no later moment.
    pub end: Option<i64>,
    /// Whether it should commit its offsets, even without an epoch.
    pub needs_commit: bool,
}

impl JournalFeed {
    /// Takes the journal's next moment, and wakes the views whose tables it changes.
    pub fn take_moment(&self, record: InputRecord, moment: Moment) {
        let latest = Arc::new(LoggedMoment { record, moment });
        let mut feed = self.0.lock();
        feed.subscribers.retain(|_, subscriber| {
            if subscriber.is_changed_by(&latest.moment) {
                subscriber.give(&latest);
            }
            subscriber.pending.moments.len() <= MAX_WAITING_MOMENTS
        });
        feed.position = Some(latest.record.offset + 1);
        feed.latest = Some(latest);
    }

    /// Notes that all moments before an offset are taken. It must be called about once a second,
    /// with the time of a monotonic clock.
    pub fn advance(&self, position: i64, now_ms: i64) {
        let feed = &mut *self.0.lock();
        feed.position = Some(position);
        feed.now_ms = now_ms;

        for subscriber in feed.subscribers.values_mut() {
            if subscriber.refresh_due_ms <= now_ms {
                subscriber.refresh_due_ms = now_ms + REFRESH_INTERVAL_MS;
                subscriber.refresh(position, feed.latest.as_ref());
            }
        }
    }

    /// Ends all subscriptions, because the server cannot read on.
    pub fn interrupt(&self) {
        let mut feed = self.0.lock();
        feed.position = None;
        feed.latest = None;
        for subscriber in std::mem::take(&mut feed.subscribers).into_values() {
            subscriber.waker.wake();
        }
    }

    /// Returns the moment at an offset, if that is the latest one.
    pub fn moment_at(&self, offset: i64) -> Option<Moment> {
        let latest = self.0.lock().latest.clone()?;
        (latest.record.offset == offset).then(|| latest.moment.clone())
    }

    /// Returns `None` unless a reader that goes on at `next_offset` has caught up.
    pub(crate) fn subscribe(
        self: &Arc<Self>,
        tables: Vec<TableId>,
        next_offset: i64,
        waker: Waker,
    ) -> Option<Subscription> {
        let mut feed = self.0.lock();
        let earliest = match &feed.latest {
            Some(latest) => latest.record.offset - MAX_SKIPPED_OFFSETS,
            None => feed.position?,
        };
        if next_offset < earliest {
            return None;
        }

        let number = feed.next_number;
        feed.next_number += 1;
        let mut subscriber = Subscriber {
            tables,
            waker,
            next_offset,
            known: None,
            refresh_due_ms: feed.now_ms + REFRESH_INTERVAL_MS
                - number * REFRESH_SPACING_MS % REFRESH_INTERVAL_MS,
            refreshed_position: next_offset,
            pending: Delivery::default(),
        };
        if let Some(latest) = &feed.latest {
            subscriber.give(latest);
        }

        feed.subscribers.insert(number, subscriber);
        Some(Subscription {
            feed: Arc::clone(self),
            number,
        })
    }
}

impl Subscriber {
    /// The first moment always counts. So a view sleeps only after a marker that has its tables'
    /// ends, even if an earlier release has written the one before.
    fn is_changed_by(&self, moment: &Moment) -> bool {
        self.known.as_ref().is_none_or(|known| {
            let differs = |id: &TableId| known.moment.tables.get(id) != moment.tables.get(id);
            self.tables.iter().any(differs)
        })
    }

    fn give(&mut self, moment: &Arc<LoggedMoment>) {
        if moment.record.offset >= self.next_offset {
            debug_assert!(
                self.known
                    .as_ref()
                    .is_none_or(|known| known.record.offset < moment.record.offset),
                "a subscriber gets each moment at most once, in the order of the journal"
            );

            self.next_offset = moment.record.offset + 1;
            self.known = Some(Arc::clone(moment));
            self.pending.moments.push(moment.record.clone());
            self.waker.wake_by_ref();
        }
    }

    fn refresh(&mut self, position: i64, latest: Option<&Arc<LoggedMoment>>) {
        if self.refreshed_position >= position {
            return;
        }

        self.refreshed_position = position;
        self.pending.needs_commit = true;
        self.waker.wake_by_ref();
        if let Some(latest) = latest {
            self.give(latest);
        }
    }
}

/// A worker's place in a [`JournalFeed`], until it is dropped.
pub(crate) struct Subscription {
    feed: Arc<JournalFeed>,
    number: i64,
}

impl Subscription {
    /// Returns `None` if the subscription has ended.
    pub(crate) fn receive(&self) -> Option<Delivery> {
        let feed = &mut *self.feed.0.lock();
        let subscriber = feed.subscribers.get_mut(&self.number)?;

        // A follower whose position is at the journal's end takes its last moment for the latest.
        let has_latest = feed
            .latest
            .as_ref()
            .is_none_or(|it| it.record.offset < subscriber.next_offset);
        let end = feed.position.filter(|_| has_latest);
        subscriber.next_offset = subscriber.next_offset.max(end.unwrap_or(0));

        Some(Delivery {
            end,
            ..std::mem::take(&mut subscriber.pending)
        })
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.feed.0.lock().subscribers.remove(&self.number);
    }
}

#[cfg(test)]
mod simulation;
