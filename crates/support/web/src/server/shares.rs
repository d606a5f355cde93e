//! Pure: divides a resource among callers, so that none can lock the others out.
//!
//! Up to the limit, users get what they ask for, so a server with one user serves as much as one
//! without a login. Above it lies a reserve, for users who hold no more than they leave free. All
//! strangers together get at most half of the limit.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

/// A stranger may hold this many times what it leaves to other strangers.
const MAX_HELD_PER_FREE: usize = 3;

/// Whose share a request uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    /// A caller of a port without a login, or of a path that the operator has opened. They cannot
    /// be told apart, so only the limit applies.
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
    pub(super) fn total(&self) -> usize {
        self.total
    }

    /// Takes `amount`, or returns `false`. The reserve lies between `limit` and `ceiling`.
    pub(super) fn try_take(
        &mut self,
        holder: &Holder,
        amount: usize,
        limit: usize,
        ceiling: usize,
    ) -> bool {
        let held = self.by_holder.get(holder).copied().unwrap_or(0);
        let total = self.total + amount;
        let is_granted = match holder {
            Holder::Anybody => total <= limit,
            Holder::User(_) => total <= limit || total + held + amount <= ceiling,
            Holder::Stranger(_) => {
                let left = limit.div_ceil(2).checked_sub(self.of_strangers + amount);
                let is_fair = |left: usize| {
                    held == 0 || held + amount <= left.saturating_mul(MAX_HELD_PER_FREE)
                };
                total <= limit && left.is_some_and(is_fair)
            }
        };

        if !is_granted {
            return false;
        }
        self.by_holder.insert(holder.clone(), held + amount);
        self.total = total;
        self.of_strangers += if matches!(holder, Holder::Stranger(_)) {
            amount
        } else {
            0
        };
        true
    }

    pub(super) fn release(&mut self, holder: &Holder, amount: usize) {
        let Some(held) = self.by_holder.get_mut(holder) else {
            return;
        };
        *held -= amount;
        if *held == 0 {
            self.by_holder.remove(holder);
        }
        self.total -= amount;
        self.of_strangers -= if matches!(holder, Holder::Stranger(_)) {
            amount
        } else {
            0
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each holder in turn takes all that it can of 64, and of a reserve of 32.
    #[track_caller]
    fn check(expected: &[(Holder, usize)]) {
        let mut shares = Shares::default();
        for (holder, amount) in expected {
            assert_eq!(
                (0..100)
                    .filter(|_| shares.try_take(holder, 1, 64, 96))
                    .count(),
                *amount,
                "{holder:?}"
            );
        }

        expected
            .iter()
            .for_each(|(holder, amount)| shares.release(holder, *amount));
        assert_eq!(
            (shares.total, shares.of_strangers, shares.by_holder.len()),
            (0, 0, 0)
        );
    }

    #[test]
    fn each_caller_leaves_room_for_the_next() {
        let user = |name: &str| Holder::User(name.into());
        let stranger = |host: u8| Holder::Stranger([10, 0, 0, host].into());
        check(&[(Holder::Anybody, 64)]);
        check(&[
            (user("a"), 64),
            (user("b"), 16),
            (user("c"), 8),
            (user("d"), 4),
        ]);
        check(&[
            (stranger(1), 24),
            (stranger(2), 6),
            (stranger(3), 1),
            (stranger(4), 1),
            (stranger(5), 0),
            (user("a"), 32),
        ]);
    }
}
