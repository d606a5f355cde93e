//! Pure: lets a long response outlive the token that it began with.

use super::Credentials;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

/// A header with a random text. A later request of the same user with the same text gives its
/// credentials to the first one.
pub const STREAM_ID_HEADER: &str = "mainstem-stream-id";

pub(super) type SharedCredentials = Arc<Mutex<Credentials>>;

/// The credentials of open requests, by principal and stream id.
#[derive(Default)]
pub(super) struct Renewals(HashMap<(String, String), Weak<Mutex<Credentials>>>);

impl Renewals {
    /// Gives verified credentials to the stream, which is remembered while somebody holds the
    /// result.
    pub(super) fn renew(
        &mut self,
        principal: String,
        id: &str,
        credentials: &Credentials,
    ) -> SharedCredentials {
        self.0.retain(|_, shared| shared.strong_count() > 0);
        let slot = self.0.entry((principal, super::excerpt(id))).or_default();
        let shared = slot
            .upgrade()
            .unwrap_or_else(|| Arc::new(Mutex::new(credentials.clone())));
        shared.lock().clone_from(credentials);
        *slot = Arc::downgrade(&shared);
        shared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_user_renews_a_stream() {
        let mut renewals = Renewals::default();
        let token = |text: &str| Credentials::BearerToken(text.to_owned());
        let stream = renewals.renew("User:a".to_owned(), "1", &token("old"));
        for (principal, id, expected) in [
            ("User:b", "1", "old"),
            ("User:a", "2", "old"),
            ("User:a", "1", "new"),
        ] {
            renewals.renew(principal.to_owned(), id, &token("new"));
            assert_eq!(*stream.lock(), token(expected), "{principal} {id}");
        }
        assert_eq!(renewals.0.len(), 1);
    }
}
