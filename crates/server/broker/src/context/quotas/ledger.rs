//! Pure: what each group of clients has used of its quota, and how long it must wait.
//!
//! Mutations come in bursts, so they have a token bucket (KIP-599). Everything else is a [`Rate`]
//! over windows. Clients choose their ids, so the number of accounts is bounded: at the limit, the
//! half that has used least of its quota is forgotten.
use super::rules::{Quota, QuotaType};
use crate::context::limits::{Rate, Windows};
use base::ColdSort;
use std::{collections::HashMap, time::Duration};

pub(super) const MAX_ACCOUNTS: usize = 1024;
/// Names are kept only for metrics, in at most so many bytes.
const MAX_NAME_BYTES: usize = 128;
/// An account without use leaves the metrics after this time.
const EXPIRY: Duration = Duration::from_secs(3600);
/// The most that `throttle_time_ms` can say.
const MAX_THROTTLE: Duration = Duration::from_millis(i32::MAX as u64);

/// Accounts by the hash of their group. The caller's hash must have a secret key.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    accounts: HashMap<u64, Account>,
}

#[derive(Debug)]
pub(super) struct Account {
    quota_type: QuotaType,
    /// The user, the client id and the address.
    names: [Box<str>; 3],
    windows: Windows,
    limit: f64,
    rate: Rate,
    /// Of the bucket for mutations. It may be negative.
    tokens: f64,
    last_use: Duration,
    throttled: Duration,
}

/// An account as the metrics show it.
#[derive(Debug)]
pub(crate) struct Usage {
    pub quota_type: QuotaType,
    /// The user, the client id and the address. One that does not tell clients apart is empty.
    pub names: [Box<str>; 3],
    pub rate: f64,
    pub limit: f64,
    /// The sum of its throttle times.
    pub throttled: Duration,
}

impl Ledger {
    /// Returns the account of a group, brought up to `now`.
    pub(super) fn account(
        &mut self,
        hash: u64,
        quota: Quota<'_>,
        windows: Windows,
        now: Duration,
    ) -> &mut Account {
        if self.accounts.len() >= MAX_ACCOUNTS && !self.accounts.contains_key(&hash) {
            self.forget_lighter_half(now);
        }
        let account = self
            .accounts
            .entry(hash)
            .or_insert_with(|| Account::new(quota, windows, now));
        (account.limit, account.windows) = (quota.limit, windows);
        let refill = now.saturating_sub(account.last_use).as_secs_f64() * account.limit;
        account.tokens = account.burst().min(account.tokens + refill);
        account.last_use = account.last_use.max(now);
        account
    }

    fn forget_lighter_half(&mut self, now: Duration) {
        let load = |(hash, account): (&u64, &mut Account)| (account.load(now), *hash);
        let mut loads: Vec<_> = self.accounts.iter_mut().map(load).collect();
        loads.cold_sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        loads
            .iter()
            .take(MAX_ACCOUNTS / 2)
            .for_each(|(_, hash)| drop(self.accounts.remove(hash)));
    }

    /// Forgets the accounts that have expired, and returns the others.
    pub(super) fn usage(&mut self, now: Duration) -> impl Iterator<Item = Usage> {
        self.accounts
            .retain(|_, account| now < account.last_use + EXPIRY || account.load(now) > 0.0);
        self.accounts.values_mut().map(move |account| Usage {
            quota_type: account.quota_type,
            names: account.names.clone(),
            rate: account.rate.per_second(now, account.windows),
            limit: account.limit,
            throttled: account.throttled,
        })
    }
}

impl Account {
    fn new(Quota { group, limit }: Quota<'_>, windows: Windows, now: Duration) -> Self {
        let address = group.address.map(|address| address.to_string());
        let names =
            [group.user, group.client_id, address.as_deref()].map(Option::unwrap_or_default);
        Self {
            quota_type: group.quota_type,
            names: names.map(|name| name[..name.floor_char_boundary(MAX_NAME_BYTES)].into()),
            windows,
            limit,
            rate: Rate::default(),
            tokens: f64::INFINITY,
            last_use: now,
            throttled: Duration::ZERO,
        }
    }

    /// Records use. A negative amount gives back what was recorded before.
    pub(super) fn add(&mut self, amount: f64) {
        self.rate.add(self.last_use, self.windows, amount);
        self.tokens = self.burst().min(self.tokens - amount);
    }

    /// Returns how much more may be used now. It is negative above the quota.
    pub(super) fn allowance(&mut self) -> f64 {
        match self.quota_type {
            QuotaType::Mutation => self.tokens,
            _ => self.rate.allowance(self.last_use, self.windows, self.limit),
        }
    }

    /// Returns how long the group must wait until it is within its quota, and counts that time.
    pub(super) fn throttle(&mut self) -> Duration {
        let max = match self.quota_type {
            // One slow request, such as in a pause of the whole process, must not stall a client
            // for long (KIP-124).
            QuotaType::Request | QuotaType::Connection => self.windows.length,
            _ => MAX_THROTTLE,
        };
        let seconds = (-self.allowance() / self.limit).max(0.0);
        let wait = Duration::try_from_secs_f64(seconds).map_or(max, |wait| wait.min(max));
        self.throttled = self.throttled.saturating_add(wait);
        wait
    }

    fn burst(&self) -> f64 {
        self.limit * self.windows.length.as_secs_f64() * f64::from(self.windows.count)
    }

    /// The share of the quota that is used.
    fn load(&mut self, now: Duration) -> f64 {
        let refill = now.saturating_sub(self.last_use).as_secs_f64() * self.limit;
        match self.quota_type {
            QuotaType::Mutation => (1.0 - (self.tokens + refill) / self.burst()).max(0.0),
            _ => self.rate.per_second(now, self.windows) / self.limit,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::rules::Group, *};

    const KAFKAS: Windows = Windows {
        count: 11,
        length: Duration::from_secs(1),
    };

    /// Uses an amount of a quota of 100, and returns the throttle time in milliseconds.
    fn charge(
        ledger: &mut Ledger,
        (hash, quota_type): (u64, QuotaType),
        ms: u64,
        amount: f64,
    ) -> u128 {
        let group = Group {
            quota_type,
            user: None,
            client_id: Some("c"),
            address: None,
        };
        let account = ledger.account(
            hash,
            Quota {
                group,
                limit: 100.0,
            },
            KAFKAS,
            Duration::from_millis(ms),
        );
        account.add(amount);
        account.throttle().as_millis()
    }

    #[test]
    fn throttle_times_follow_kafkas_formulas() {
        use QuotaType::*;
        for (quota_type, uses, expected_ms) in [
            (Produce, &[(0, 1000.0)][..], 0),
            (Produce, &[(0, 1500.0)], 5000),
            (Produce, &[(0, 1500.0), (500, 0.0)], 4500),
            (Produce, &[(0, 1500.0), (11_000, 1000.0)], 0),
            (Produce, &[(0, 1e300)], i32::MAX as u128),
            (Request, &[(0, 1500.0)], 1000),
            (Mutation, &[(0, 1100.0)], 0),
            (Mutation, &[(0, 3100.0)], 20_000),
            (Mutation, &[(0, 3100.0), (15_000, 0.0)], 5000),
            (
                Mutation,
                &[(0, 3100.0), (0, -3100.0), (60_000, 1200.0)],
                1000,
            ),
        ] {
            let mut ledger = Ledger::default();
            let waits = uses
                .iter()
                .map(|&(ms, amount)| charge(&mut ledger, (0, quota_type), ms, amount));
            assert_eq!(
                waits.collect::<Vec<_>>().pop(),
                Some(expected_ms),
                "{quota_type:?} {uses:?}"
            );
        }
    }

    #[test]
    fn a_client_that_waits_as_told_gets_its_quota() {
        let mut ledger = Ledger::default();
        let mut ms = 0;
        let mut sent = 0.0;
        while ms < 600_000 {
            sent += 30.0;
            ms +=
                1 + u64::try_from(charge(&mut ledger, (0, QuotaType::Produce), ms, 30.0)).unwrap();
        }
        assert!((95.0..=110.0).contains(&(sent / 600.0)), "{sent}");
    }

    #[test]
    fn many_client_ids_take_bounded_memory_and_free_no_heavy_user() {
        let mut ledger = Ledger::default();
        charge(&mut ledger, (0, QuotaType::Produce), 0, 1500.0);
        for hash in 1..5000 {
            charge(&mut ledger, (hash, QuotaType::Produce), 0, 1.0);
        }
        assert!(ledger.accounts.len() <= MAX_ACCOUNTS);
        assert_eq!(charge(&mut ledger, (0, QuotaType::Produce), 0, 0.0), 5000);
        assert_eq!(ledger.usage(EXPIRY).count(), 0);
    }
}
