mod assignor;
mod locks;
mod members;
mod random;
mod sessions;
mod state;

use super::{
    ShareKey,
    locks::Limits,
    state::{Error, Operation, Prune, Request, ShareState, StateConfig, StateShard},
};
use crate::tests::player::{Entry, MemoryLog};
use base::TopicId;
use coordinator::{Coordinator, Driver, Now, Token};
use std::time::{Duration, Instant};
use uuid::Uuid;

const TOPIC: TopicId = TopicId(Uuid::from_u128(7));

/// Kafka's defaults: locks of 30 s, 5 deliveries, a window of 2,000.
fn limits() -> Limits {
    Limits::new(&config::GroupSettings::default(), 2)
}

fn key(group: &str) -> ShareKey {
    ShareKey::new(&group.into(), (TOPIC, 0))
}

fn start() -> Now {
    Now {
        instant: Instant::now(),
        unix_ms: 1_000_000,
    }
}

fn later(now: Now, ms: u32) -> Now {
    Now {
        instant: now.instant + Duration::from_millis(ms.into()),
        unix_ms: now.unix_ms + i64::from(ms),
    }
}

fn replay<C: Coordinator>(mut core: C, entries: &[Entry]) -> C {
    for entry in entries {
        let Entry::Record(position, record) = entry else {
            continue;
        };
        core.replay(*position, record)
            .expect("the record can be read");
    }
    core
}

/// A share coordinator that writes a snapshot after three updates, and prunes each second.
struct Store {
    driver: Driver<StateShard>,
    log: MemoryLog,
    now: Now,
}

impl Store {
    const CONFIG: StateConfig = StateConfig {
        updates_per_snapshot: 3,
        cold_snapshot_interval: Duration::from_secs(2),
        prune_interval: Duration::from_secs(1),
    };

    fn new() -> Self {
        let driver = Driver::new(StateShard::new(Self::CONFIG), Duration::from_secs(5));
        let mut store = Self {
            driver,
            log: MemoryLog::default(),
            now: start(),
        };
        drop(store.driver.loaded(&mut store.log, store.now));
        store
    }

    fn request(&mut self, request: Request) -> Result<ShareState, Error> {
        self.driver
            .step(&mut self.log, self.now, Token(0), request)
            .answers
            .remove(0)
            .reply
    }

    fn execute(&mut self, group: &str, operation: Operation) -> Result<ShareState, Error> {
        self.request(Request::Partition(key(group), operation))
    }

    fn wait(&mut self, ms: u32) -> Option<Prune> {
        self.now = later(self.now, ms);
        self.driver.tick(&mut self.log, self.now).effects.pop()
    }

    fn states(&self) -> Vec<(ShareKey, ShareState)> {
        states(self.driver.core())
    }

    /// Returns the states that a shard has after it has loaded these records of the log.
    fn loaded(&self, records: std::ops::Range<usize>) -> Vec<(ShareKey, ShareState)> {
        states(&replay(
            StateShard::new(Self::CONFIG),
            &self.log.entries[records],
        ))
    }
}

fn states(shard: &StateShard) -> Vec<(ShareKey, ShareState)> {
    shard
        .states()
        .map(|(key, state)| (key.clone(), state))
        .collect()
}
