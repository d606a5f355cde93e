//! Numbers the entries of this process, and keeps them until they are in the topic.
//!
//! No request waits for the topic. A full outbox drops new entries, so a flood cannot push out what
//! happened before it. Their numbers are then missing in the topic, which a reader sees as a gap.
use super::MAX_VALUE_LENGTH;
use host::clock::now_ms;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    hash::{BuildHasher, RandomState},
    sync::{Arc, LazyLock, Weak},
    time::{Duration, SystemTime},
};

/// The time after which a server without entries writes a [`Marker::Heartbeat`].
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);

const MAX_QUEUE_BYTES: usize = 32 << 20;
/// About what a field takes beside its value.
const FIELD_BYTES: usize = 64;

/// One lock covers both, so each queue is in the order of the numbers.
static PUBLISHER: Mutex<Publisher> = Mutex::new(Publisher {
    sequence: 0,
    queues: Vec::new(),
});

struct Publisher {
    /// The number of the latest entry.
    sequence: u64,
    queues: Vec<Weak<Mutex<Queue>>>,
}

/// Returns the random id of this run of the process. With its number, it identifies an entry.
pub fn run_id() -> &'static str {
    static ID: LazyLock<String> =
        LazyLock::new(|| format!("{:016x}", RandomState::new().hash_one(SystemTime::now())));
    &ID
}

/// An event or a [`Marker`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Entry {
    /// Counts the events of this run from 1.
    pub sequence: u64,
    /// Milliseconds since 1970.
    pub time_ms: i64,
    /// The kind, such as `denial`.
    pub event: &'static str,
    /// Names and values.
    pub fields: Vec<(&'static str, String)>,
}

/// An entry that repeats the number of the latest event, so that a reader notices a loss at either
/// end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Marker {
    /// A server begins to write.
    Start,
    /// It is still running.
    Heartbeat,
    /// It shuts down.
    Stop,
}

impl Marker {
    /// Returns its [`Entry::event`].
    pub fn name(self) -> &'static str {
        ["start", "heartbeat", "stop"][self as usize]
    }

    /// Returns the marker with this name.
    pub fn parse(event: &str) -> Option<Self> {
        [Self::Start, Self::Heartbeat, Self::Stop]
            .into_iter()
            .find(|marker| marker.name() == event)
    }
}

/// The entries of this process that are not in the topic yet. Clones share them.
#[derive(Clone, Debug)]
pub struct Outbox(Arc<Mutex<Queue>>);

#[derive(Debug, Default)]
struct Queue {
    entries: VecDeque<Arc<Entry>>,
    bytes: usize,
    dropped: u64,
}

impl Outbox {
    /// Returns an outbox with a [`Marker::Start`], which gets all entries from now on.
    pub fn open() -> Self {
        let outbox = Self(Arc::default());
        let mut publisher = PUBLISHER.lock();
        outbox
            .0
            .lock()
            .push(Entry::new(publisher.sequence, Marker::Start.name(), &[]));
        publisher.queues.retain(|queue| queue.strong_count() > 0);
        publisher.queues.push(Arc::downgrade(&outbox.0));
        outbox
    }

    /// Adds a marker, even if the outbox is full.
    pub fn mark(&self, marker: Marker) {
        let publisher = PUBLISHER.lock();
        self.0
            .lock()
            .push(Entry::new(publisher.sequence, marker.name(), &[]));
    }

    /// Returns up to `count` of the oldest entries, and keeps them.
    pub fn oldest(&self, count: usize) -> Vec<Arc<Entry>> {
        self.0.lock().entries.iter().take(count).cloned().collect()
    }

    /// Removes the oldest entries.
    pub fn remove(&self, count: usize) {
        let queue = &mut *self.0.lock();
        for entry in queue.entries.drain(..count.min(queue.entries.len())) {
            queue.bytes -= entry.bytes();
        }
    }

    /// Whether no entry is waiting.
    pub fn is_empty(&self) -> bool {
        self.0.lock().entries.is_empty()
    }

    /// Returns how many entries have found no room since the previous call.
    pub fn take_dropped(&self) -> u64 {
        std::mem::take(&mut self.0.lock().dropped)
    }
}

/// Gives an event its number, and adds it to each outbox.
pub(super) fn publish(event: &'static str, fields: &[(&'static str, &str)]) -> u64 {
    let mut publisher = PUBLISHER.lock();
    publisher.sequence += 1;
    for queue in publisher.queues.iter().filter_map(Weak::upgrade) {
        queue
            .lock()
            .offer(Entry::new(publisher.sequence, event, fields));
    }
    publisher.sequence
}

/// Returns how long the oldest entry has waited for the topic. `None` if this process writes no
/// topic.
pub fn topic_delay() -> Option<Duration> {
    let delay = |queue: Arc<Mutex<Queue>>| {
        queue
            .lock()
            .entries
            .front()
            .map_or(0, |entry| now_ms() - entry.time_ms)
    };
    let delay_ms = PUBLISHER
        .lock()
        .queues
        .iter()
        .filter_map(Weak::upgrade)
        .map(delay)
        .max()?;
    Some(Duration::from_millis(delay_ms.try_into().unwrap_or(0)))
}

impl Queue {
    fn offer(&mut self, entry: Entry) {
        match self.bytes < MAX_QUEUE_BYTES {
            true => self.push(entry),
            false => self.dropped += 1,
        }
    }

    fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.entries.push_back(Arc::new(entry));
    }
}

impl Entry {
    fn new(sequence: u64, event: &'static str, fields: &[(&'static str, &str)]) -> Self {
        let cut = |value: &str| match value.char_indices().nth(MAX_VALUE_LENGTH) {
            Some((end, _)) => format!("{}…", &value[..end]),
            None => value.to_owned(),
        };
        Self {
            sequence,
            time_ms: now_ms(),
            event,
            fields: fields
                .iter()
                .map(|(key, value)| (*key, cut(value)))
                .collect(),
        }
    }

    fn bytes(&self) -> usize {
        self.fields
            .iter()
            .map(|(_, value)| FIELD_BYTES + value.len())
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_outbox_keeps_the_oldest_entries_and_counts_the_others() {
        let outbox = Outbox(Arc::default());
        let fields = || vec![("detail", "x".repeat(MAX_QUEUE_BYTES / 2))];
        let offer = |sequence| {
            outbox.0.lock().offer(Entry {
                sequence,
                time_ms: 0,
                event: "change",
                fields: fields(),
            });
        };
        (1..=4).for_each(offer);
        outbox.remove(1);
        offer(5);
        assert_eq!(
            outbox
                .oldest(9)
                .iter()
                .map(|entry| entry.sequence)
                .collect::<Vec<_>>(),
            [2, 5]
        );
        assert_eq!([outbox.take_dropped(), outbox.take_dropped()], [2, 0]);
    }
}
