//! Pure: remembers what the directory has said about recent logins.
use security::acl::Identity;
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

const MAX_LOGINS: usize = 10_000;

/// Each login has the time of its answer, and its user unless the directory has none.
#[derive(Default)]
pub(super) struct RecentLogins(HashMap<Vec<u8>, (Instant, Option<Identity>)>);

impl RecentLogins {
    pub(super) fn get(
        &self,
        login: &[u8],
        max_age: Duration,
        now: Instant,
    ) -> Option<Option<Identity>> {
        let (since, user) = self.0.get(login)?;
        (now.duration_since(*since) < max_age).then(|| user.clone())
    }

    pub(super) fn insert(&mut self, login: &[u8], user: Option<Identity>, now: Instant) {
        self.0.insert(login.to_vec(), (now, user));
        if self.0.len() > MAX_LOGINS {
            // Unknown names go first, so that a stranger cannot push users out.
            let oldest = self
                .0
                .values()
                .map(|(since, user)| (user.is_some(), *since))
                .min();
            self.0
                .retain(|_, (since, user)| Some((user.is_some(), *since)) != oldest);
        }
    }

    pub(super) fn remove(&mut self, login: &[u8]) {
        self.0.remove(login);
    }
}
