//! Pure: divides a limit among callers, so that none can take all of it.
//!
//! A caller may hold three times as much as it leaves free. So one that is alone gets three quarters, and the next gets three
//! quarters of the rest. All strangers together get at most half, however many addresses they have.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

const MAX_HELD_PER_FREE: usize = 3;

/// Whose share a request uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    /// A caller of a port without a login. They cannot be told apart, so only the whole limit applies.
    Anybody,
    /// A caller of a route that needs no login, on a port that has one.
    Stranger(IpAddr),
    /// A principal.
    User(Arc<str>),
}

/// How much of one resource each caller holds.
#[derive(Default)]
pub(super) struct Shares {
    total: usize,
    of_strangers: usize,
    by_holder: BTreeMap<Holder, usize>,
}

impl Shares {
    /// Takes `amount` of `limit`, or returns `false`. A caller that holds nothing may take all that is free.
    pub(super) fn try_take(&mut self, holder: &Holder, amount: usize, limit: usize) -> bool {
        let is_stranger = matches!(holder, Holder::Stranger(_));
        let mut free = limit.saturating_sub(self.total);
        if is_stranger {
            free = free.min(limit.div_ceil(2).saturating_sub(self.of_strangers));
        }
        let Some(left) = free.checked_sub(amount) else { return false };
        let held = self.by_holder.get(holder).copied().unwrap_or(0);
        if *holder != Holder::Anybody && held > 0 && held + amount > left.saturating_mul(MAX_HELD_PER_FREE) {
            return false;
        }
        self.by_holder.insert(holder.clone(), held + amount);
        self.total += amount;
        self.of_strangers += if is_stranger { amount } else { 0 };
        true
    }

    pub(super) fn release(&mut self, holder: &Holder, amount: usize) {
        let Some(held) = self.by_holder.get_mut(holder) else { return };
        *held -= amount;
        if *held == 0 {
            self.by_holder.remove(holder);
        }
        self.total -= amount;
        self.of_strangers -= if matches!(holder, Holder::Stranger(_)) { amount } else { 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each holder in turn takes all that it can of 64.
    #[track_caller]
    fn check(expected: &[(Holder, usize)]) {
        let mut shares = Shares::default();
        for (holder, amount) in expected {
            assert_eq!((0..100).filter(|_| shares.try_take(holder, 1, 64)).count(), *amount, "{holder:?}");
        }
        expected.iter().for_each(|(holder, amount)| shares.release(holder, *amount));
        assert_eq!((shares.total, shares.of_strangers, shares.by_holder.len()), (0, 0, 0));
    }

    #[test]
    fn each_caller_leaves_room_for_the_next() {
        let user = |name: &str| Holder::User(name.into());
        let stranger = |host: u8| Holder::Stranger([10, 0, 0, host].into());
        check(&[(Holder::Anybody, 64)]);
        check(&[(user("a"), 48), (user("b"), 12), (user("c"), 3), (user("d"), 1)]);
        check(&[
            (stranger(1), 24),
            (stranger(2), 6),
            (stranger(3), 1),
            (stranger(4), 1),
            (stranger(5), 0),
            (user("a"), 24),
        ]);
    }
}
