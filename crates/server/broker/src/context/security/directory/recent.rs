//! Pure: remembers what the directory has said about recent logins.
//!
//! A name has at most one password here, so a new one ends the old one.
use super::Error;
use security::acl::Identity;
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

const MAX_LOGINS: usize = 10_000;

/// What a client has sent.
#[derive(Clone)]
pub(super) struct Attempt {
    /// The name in lower case.
    pub name: String,
    pub has_password: bool,
    /// A keyed hash of the exact name and the password.
    pub digest: Vec<u8>,
}

impl Attempt {
    fn key(&self) -> (String, bool) {
        (self.name.clone(), self.has_password)
    }
}

#[derive(Default)]
pub(super) struct RecentLogins(HashMap<(String, bool), Answer>);

struct Answer {
    digest: Vec<u8>,
    received: Instant,
    /// `None` if the directory has no such user.
    user: Option<Identity>,
}

impl RecentLogins {
    pub(super) fn get(
        &self,
        attempt: &Attempt,
        max_age: Duration,
        now: Instant,
    ) -> Option<Result<Identity, Error>> {
        let answer = self.0.get(&attempt.key())?;
        let counts = answer.digest == attempt.digest && now - answer.received < max_age;
        counts.then(|| answer.user.clone().ok_or(Error::UnknownUser))
    }

    pub(super) fn has_password(&self, name: String) -> bool {
        self.0.contains_key(&(name, true))
    }

    pub(super) fn note(&mut self, attempt: Attempt, found: &Result<Identity, Error>, now: Instant) {
        match found {
            Ok(user) => {
                // The work that this login creates must not get older groups.
                if let Some(lookup) = self.0.get_mut(&(attempt.name.clone(), false)) {
                    lookup.user = Some(user.clone());
                }
                self.insert(attempt, Some(user.clone()), now);
            }
            Err(Error::UnknownUser) => {
                self.0.remove(&(attempt.name.clone(), true));
                // A service can have a Kerberos principal and no entry.
                if !attempt.has_password {
                    self.insert(attempt, None, now);
                }
            }
            // A stranger's wrong guess does not end the right password.
            Err(Error::Refused(_)) if self.get(&attempt, Duration::MAX, now).is_some() => {
                self.0.remove(&attempt.key());
            }
            Err(Error::Refused(_) | Error::Unavailable(_)) => {}
        }
    }

    fn insert(&mut self, attempt: Attempt, user: Option<Identity>, received: Instant) {
        self.0.insert(
            attempt.key(),
            Answer {
                digest: attempt.digest,
                received,
                user,
            },
        );

        if self.0.len() > MAX_LOGINS {
            // Unknown names go first, so that a stranger cannot push users out.
            let rank = |answer: &Answer| (answer.user.is_some(), answer.received);
            let first = self.0.values().map(rank).min();
            self.0.retain(|_, answer| Some(rank(answer)) != first);
        }
    }
}
