//! The quotas of clients on this broker: `rules` says which apply, and `ledger` what was used of
//! them.
//!
//! While nobody has a quota of a type, asking for it costs one load of an atomic. Otherwise it
//! takes one of several short locks. What a connection does with a throttle time is in
//! `api::throttling`.
mod ledger;
mod rules;

pub(crate) use ledger::Usage;
pub(crate) use rules::{Client, QuotaType};

use super::limits::Windows;
use ::metadata::MetadataImage;
use arc_swap::ArcSwap;
use config::ServerConfig;
use ledger::{Account, Ledger};
use parking_lot::Mutex;
use rules::{Quota, Rules};
use std::{
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

const LEDGERS: usize = 16;

#[derive(Debug)]
pub(crate) struct Quotas {
    /// For each type, whether anybody has such a quota.
    is_set: [AtomicBool; QuotaType::ALL.len()],
    rules: ArcSwap<Rules>,
    windows: Windows,
    mutation_windows: Windows,
    begun: Instant,
    hasher: RandomState,
    ledgers: [Mutex<Ledger>; LEDGERS],
    /// For each type, how often a client was throttled.
    throttles: [AtomicU64; QuotaType::ALL.len()],
}

impl Quotas {
    pub(crate) fn new(config: &ServerConfig) -> Self {
        let quota = &config.quota;
        let mutations = config.client_quotas();
        Self {
            is_set: Default::default(),
            rules: ArcSwap::default(),
            windows: Windows::new(quota.quota_window_num, quota.quota_window_size_seconds),
            mutation_windows: Windows::new(
                mutations.controller_quota_window_num,
                mutations.controller_quota_window_size_seconds,
            ),
            begun: Instant::now(),
            hasher: RandomState::new(),
            ledgers: Default::default(),
            throttles: Default::default(),
        }
    }

    /// Takes the quotas of an image. What clients have used goes on counting.
    pub(crate) fn configure(&self, image: &MetadataImage) {
        let mut rules = Rules::default();
        for (entity, values) in image.quotas() {
            values
                .iter()
                .for_each(|(key, limit)| rules.insert(entity, key, *limit));
        }
        let is_set = QuotaType::ALL.map(|quota_type| rules.has(quota_type));
        self.rules.store(Arc::new(rules));
        self.is_set
            .iter()
            .zip(is_set)
            .for_each(|(flag, is_set)| flag.store(is_set, Relaxed));
    }

    /// Whether anybody has a quota of this type.
    #[inline]
    pub(crate) fn is_set(&self, quota_type: QuotaType) -> bool {
        self.is_set[quota_type as usize].load(Relaxed)
    }

    /// Records use, and returns how long the client must wait.
    pub(crate) fn charge(
        &self,
        quota_type: QuotaType,
        client: Client<'_>,
        amount: f64,
    ) -> Duration {
        let wait = self.with_client(quota_type, client, |account| {
            account.add(amount);
            account.throttle()
        });
        self.count(quota_type, wait.unwrap_or_default())
    }

    /// Records use, or with a negative amount gives it back, without asking whether the client must
    /// wait.
    pub(crate) fn add(&self, quota_type: QuotaType, client: Client<'_>, amount: f64) {
        self.with_client(quota_type, client, |account| account.add(amount));
    }

    /// Records use if the client is within its quota, and returns how much more it may use.
    /// Otherwise returns how long it must wait.
    pub(crate) fn try_add(
        &self,
        quota_type: QuotaType,
        client: Client<'_>,
        amount: f64,
    ) -> Result<f64, Duration> {
        let admitted = self.with_client(quota_type, client, |account| {
            if account.allowance() < 0.0 {
                return Err(account.throttle());
            }
            account.add(amount);
            Ok(account.allowance())
        });
        admitted
            .unwrap_or(Ok(f64::INFINITY))
            .map_err(|wait| self.count(quota_type, wait))
    }

    /// Counts a new connection. If there are too many, returns how long it must be held before it
    /// is closed.
    pub(crate) fn admit_connection(&self, address: IpAddr) -> Result<(), Duration> {
        let quota = self
            .is_set(QuotaType::Connection)
            .then(|| self.rules.load().of_address(address));
        let Some(quota) = quota.flatten() else {
            return Ok(());
        };

        let wait = self.with_account(quota, |account| {
            account.add(1.0);
            let wait = account.throttle();
            if !wait.is_zero() {
                account.add(-1.0);
            }
            wait
        });

        if wait.is_zero() {
            Ok(())
        } else {
            Err(self.count(QuotaType::Connection, wait))
        }
    }

    pub(crate) fn throttles(&self, quota_type: QuotaType) -> u64 {
        self.throttles[quota_type as usize].load(Relaxed)
    }

    /// Returns the accounts of the types that are still set.
    pub(crate) fn usage(&self) -> Vec<Usage> {
        let now = self.begun.elapsed();
        let mut all = Vec::new();
        for ledger in &self.ledgers {
            all.extend(
                ledger
                    .lock()
                    .usage(now)
                    .filter(|usage| self.is_set(usage.quota_type)),
            );
        }
        all
    }

    fn with_client<T>(
        &self,
        quota_type: QuotaType,
        client: Client<'_>,
        work: impl FnOnce(&mut Account) -> T,
    ) -> Option<T> {
        let quota = self
            .is_set(quota_type)
            .then(|| self.rules.load().of_client(quota_type, client))??;
        Some(self.with_account(quota, work))
    }

    fn with_account<T>(&self, quota: Quota<'_>, work: impl FnOnce(&mut Account) -> T) -> T {
        let hash = self.hasher.hash_one(quota.group);
        let windows = if quota.group.quota_type == QuotaType::Mutation {
            self.mutation_windows
        } else {
            self.windows
        };
        let now = self.begun.elapsed();
        work(
            self.ledgers[hash as usize % LEDGERS]
                .lock()
                .account(hash, quota, windows, now),
        )
    }

    fn count(&self, quota_type: QuotaType, wait: Duration) -> Duration {
        if !wait.is_zero() {
            self.throttles[quota_type as usize].fetch_add(1, Relaxed);
        }
        wait
    }
}
