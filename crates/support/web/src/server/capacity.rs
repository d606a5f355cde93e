//! The connections and the memory for request bodies that all ports share.
//!
//! A connection is *busy* while a handler runs, a response is sent, or a web socket is open.
//! Otherwise it is *waiting* for its client: for a request, or for the rest of a body. These rules
//! keep a port usable under overload:
//!
//! - At the limit, a new connection replaces the one that has been waiting longest. Silent
//!   connections lock out nobody.
//! - The last eighth of the connections becomes busy only for plain `GET` and `HEAD`. Push queries
//!   lock out no health probe.
//! - The last eighth of the memory is only for small bodies. Uploads lock out no ordinary request.
//! - On a port with a login, users who hold little have a reserve: that eighth of the connections,
//!   and half as much memory again. No user locks out the others.

use super::shares::{Holder, Shares};
use host::memory::{Part, Pool};
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    fmt,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{self, Instant},
};

const MIN_CONNECTIONS: usize = 2;
const MAX_CONNECTIONS: usize = 4096;
/// A body of 16 MiB, the largest that any port takes, must fit even on a small machine.
const MIN_BODY_BYTES: usize = 20 << 20;

/// A connection that has waited less than this is not evicted. It gives a new client the time to
/// send its request.
const EVICTION_GRACE: Duration = Duration::from_millis(250);

/// A limit on connections, and a memory budget for request bodies. Clones share both.
///
/// While others have used the budget up, users with a login can exceed it by half.
#[derive(Clone)]
pub struct Capacity(Arc<Shared>);

struct Shared {
    /// `None` follows the limit of open files, which the process may raise after it has started.
    max_connections: Option<usize>,
    max_body_bytes: usize,
    body_bytes: Mutex<Shares>,
    table: Mutex<Table>,
    released: Notify,
}

#[derive(Default)]
struct Table {
    next_id: u64,
    connections: HashMap<u64, Entry>,
    busy_connections: Shares,
}

struct Entry {
    /// Requests in progress, including those whose body is still arriving.
    requests: usize,
    /// Requests that have reached their handler.
    busy_requests: usize,
    /// Whose request has made the connection busy.
    holder: Holder,
    has_had_request: bool,
    /// When the client last made progress, or a response ended.
    waiting_since: Instant,
    is_evicted: bool,
    eviction: Arc<Notify>,
}

impl fmt::Debug for Capacity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Capacity")
            .field("max_connections", &self.max_connections())
            .field("max_body_bytes", &self.0.max_body_bytes)
            .finish_non_exhaustive()
    }
}

impl Capacity {
    /// Returns the capacity that all ports of this process share by default.
    ///
    /// It has the pool's memory for bodies, and as many connections as a quarter of the limit of open
    /// files, at most 4,096. The other files remain for a broker's logs and clients.
    pub fn process() -> Self {
        static PROCESS: LazyLock<Capacity> = LazyLock::new(|| {
            let pool = Pool::process();
            let body_bytes = pool.budget().of(Part::HttpBodies).max(MIN_BODY_BYTES);
            let capacity = Capacity::with_limits(None, body_bytes);
            let observed = capacity.clone();
            pool.observe(Part::HttpBodies, move || {
                Some(observed.0.body_bytes.lock().total())
            });
            capacity
        });
        PROCESS.clone()
    }

    /// Returns a separate capacity. It allows at least two connections.
    pub fn new(max_connections: usize, max_body_bytes: usize) -> Self {
        Self::with_limits(Some(max_connections), max_body_bytes)
    }

    fn with_limits(max_connections: Option<usize>, max_body_bytes: usize) -> Self {
        let (body_bytes, table, released) = Default::default();
        Self(Arc::new(Shared {
            max_connections,
            max_body_bytes,
            body_bytes,
            table,
            released,
        }))
    }

    pub(super) fn max_connections(&self) -> usize {
        let by_open_files = || {
            let open_files =
                host::process::open_file_limit().and_then(|limit| usize::try_from(limit).ok());
            open_files.map_or(MAX_CONNECTIONS, |limit| MAX_CONNECTIONS.min(limit / 4))
        };
        self.0
            .max_connections
            .unwrap_or_else(by_open_files)
            .max(MIN_CONNECTIONS)
    }

    /// Waits until there is room for another connection, and makes room if it can.
    pub(super) async fn admit(&self) -> Arc<Slot> {
        loop {
            let released = self.0.released.notified();
            if let Some(slot) = self.try_admit() {
                return Arc::new(slot);
            }
            // Nothing signals that a connection's grace has ended, so look again soon.
            let _ = time::timeout(EVICTION_GRACE / 10, released).await;
        }
    }

    fn try_admit(&self) -> Option<Slot> {
        let max_connections = self.max_connections();
        let mut table = self.0.table.lock();
        if table.connections.len() >= max_connections {
            table.evict_one();
            return None;
        }

        let id = table.next_id;
        let eviction = Arc::new(Notify::new());
        table.next_id += 1;
        let entry = Entry {
            requests: 0,
            busy_requests: 0,
            holder: Holder::Anybody,
            has_had_request: false,
            waiting_since: Instant::now(),
            is_evicted: false,
            eviction: eviction.clone(),
        };
        table.connections.insert(id, entry);
        Some(Slot {
            capacity: self.clone(),
            id,
            eviction,
        })
    }

    /// Returns an empty share of the memory budget.
    pub(super) fn reservation(&self, holder: Holder) -> Reservation {
        Reservation {
            capacity: self.clone(),
            holder,
            bytes: 0,
        }
    }
}

impl Table {
    /// Evicts the connection that has been waiting longest. It stays the longest until it has
    /// closed, so repeated calls evict only one.
    fn evict_one(&mut self) {
        let waiting = self
            .connections
            .values_mut()
            .filter(|entry| entry.busy_requests == 0);
        if let Some(entry) = waiting.min_by_key(|entry| entry.waiting_since)
            && entry.waiting_since.elapsed() >= EVICTION_GRACE
        {
            entry.is_evicted = true;
            entry.eviction.notify_one();
        }
    }

    fn entry(&mut self, slot: &Slot) -> &mut Entry {
        self.connections
            .get_mut(&slot.id)
            .expect("an entry lives as long as its slot")
    }
}

/// Whether a request may use the last eighth of a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
    Normal,
    High,
}

impl Priority {
    fn share_of(self, limit: usize) -> usize {
        match self {
            Self::Normal => limit - limit.div_ceil(8),
            Self::High => limit,
        }
    }
}

/// The right of one connection to be open.
pub(super) struct Slot {
    capacity: Capacity,
    id: u64,
    eviction: Arc<Notify>,
}

/// The state of a connection without a request in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Idleness {
    pub(super) since: Instant,
    pub(super) has_had_request: bool,
}

impl Slot {
    /// Waits until the connection must close to make room for another one.
    pub(super) async fn evicted(&self) {
        self.eviction.notified().await;
    }

    /// Returns `None` while a request is in progress.
    pub(super) fn idleness(&self) -> Option<Idleness> {
        let mut table = self.capacity.0.table.lock();
        let entry = table.entry(self);
        (entry.requests == 0).then_some(Idleness {
            since: entry.waiting_since,
            has_had_request: entry.has_had_request,
        })
    }

    /// Records that the headers of a request have arrived.
    pub(super) fn begin_request(self: &Arc<Self>) -> ActiveRequest {
        let mut table = self.capacity.0.table.lock();
        let entry = table.entry(self);
        entry.requests += 1;
        entry.has_had_request = true;
        entry.waiting_since = Instant::now();
        ActiveRequest {
            slot: self.clone(),
            is_busy: AtomicBool::new(false),
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.capacity.0.table.lock().connections.remove(&self.id);
        self.capacity.0.released.notify_waiters();
    }
}

/// A request from its headers to the end of its response.
pub(super) struct ActiveRequest {
    slot: Arc<Slot>,
    is_busy: AtomicBool,
}

impl ActiveRequest {
    /// Records that more of the body has arrived.
    pub(super) fn record_progress(&self) {
        self.slot
            .capacity
            .0
            .table
            .lock()
            .entry(&self.slot)
            .waiting_since = Instant::now();
    }

    /// Protects the connection from eviction until this request ends. Returns `false` if too many
    /// are busy.
    pub(super) fn try_become_busy(&self, holder: &Holder, priority: Priority) -> bool {
        let all = self.slot.capacity.max_connections();
        let max_busy = match (holder, priority) {
            // A user's `GET` can be an endless stream, too.
            (Holder::User(_), Priority::High) => all - all / 32,
            _ => priority.share_of(all),
        };
        let mut table = self.slot.capacity.0.table.lock();
        let Entry {
            is_evicted,
            busy_requests,
            ..
        } = *table.entry(&self.slot);
        if is_evicted
            || (busy_requests == 0 && !table.busy_connections.try_take(holder, 1, max_busy, all))
        {
            return false;
        }

        let entry = table.entry(&self.slot);
        if busy_requests == 0 {
            entry.holder = holder.clone();
        }

        entry.busy_requests += 1;
        self.is_busy.store(true, Relaxed);
        true
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let mut table = self.slot.capacity.0.table.lock();
        let entry = table.entry(&self.slot);
        entry.requests -= 1;
        entry.waiting_since = Instant::now();
        if *self.is_busy.get_mut() {
            entry.busy_requests -= 1;
            if entry.busy_requests == 0 {
                let holder = entry.holder.clone();
                table.busy_connections.release(&holder, 1);
            }
        }
    }
}

/// A share of the memory budget. Dropping it gives the share back.
pub(super) struct Reservation {
    capacity: Capacity,
    holder: Holder,
    bytes: usize,
}

impl Reservation {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Grows to `bytes`, or returns `false`. It never waits: bodies that wait for each other's
    /// memory would deadlock.
    pub(super) fn try_grow_to(&mut self, bytes: usize, priority: Priority) -> bool {
        let Shared {
            body_bytes,
            max_body_bytes,
            ..
        } = &*self.capacity.0;
        let more = bytes.saturating_sub(self.bytes);
        let limit = priority.share_of(*max_body_bytes);
        let ceiling = max_body_bytes.saturating_add(max_body_bytes / 2);
        let has_grown = body_bytes
            .lock()
            .try_take(&self.holder, more, limit, ceiling);
        if has_grown {
            self.bytes += more;
        }
        has_grown
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.capacity
            .0
            .body_bytes
            .lock()
            .release(&self.holder, self.bytes);
    }
}
