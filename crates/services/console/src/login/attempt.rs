//! Pure: a single sign-on between the redirect to the provider and the callback.
//!
//! The browser keeps it in a cookie, so a stranger costs the server no memory. `state`, `nonce` and
//! the code verifier of PKCE are hashes of one secret, which never appears in a URL. Each attempt
//! has its own cookie, so several tabs can sign in at once.
//!
//! Sources: RFC 7636 (PKCE), RFC 9700 section 2.1.
use super::{cookies, tokens::base64url};
use axum::http::HeaderMap;
use core::time::Duration;
use ring::digest::{SHA256, digest};

pub(super) const LIFETIME: Duration = Duration::from_secs(600);
/// A browser drops a cookie of more than 4 KiB.
const MAX_NEXT_BYTES: usize = 1000;
const NAME_CHARACTERS: usize = 8;

pub(super) struct Attempt {
    secret: String,
    next: String,
}

impl Attempt {
    /// `next` is left out unless it can be a part of a URL.
    pub(super) fn new(secret: String, next: &str) -> Self {
        let is_usable =
            next.len() <= MAX_NEXT_BYTES && next.bytes().all(|byte| byte.is_ascii_graphic());
        Self {
            secret,
            next: if is_usable {
                next.to_owned()
            } else {
                String::new()
            },
        }
    }

    /// Returns the attempt with this `state`, if this browser has begun it.
    pub(super) fn of_browser(headers: &HeaderMap, state: &str) -> Option<Self> {
        let name = cookie_name(state)?;
        let pairs = cookies::values(headers, &name).filter_map(|value| value.split_once('.'));
        let mut attempts =
            pairs.map(|(secret, next)| Self::new(secret.to_owned(), &web::percent_decode(next)));
        attempts.find(|attempt| attempt.state() == state)
    }

    /// Returns the name and the value.
    pub(super) fn to_cookie(&self) -> (String, String) {
        let name = cookie_name(&self.state()).expect("a hash is longer than the name");
        (
            name,
            format!("{}.{}", self.secret, web::percent_encode(&self.next)),
        )
    }

    pub(super) fn next(&self) -> &str {
        &self.next
    }

    pub(super) fn state(&self) -> String {
        hash(&format!("state {}", self.secret))
    }

    pub(super) fn nonce(&self) -> String {
        hash(&format!("nonce {}", self.secret))
    }

    pub(super) fn code_verifier(&self) -> String {
        hash(&format!("verifier {}", self.secret))
    }

    pub(super) fn code_challenge(&self) -> String {
        hash(&self.code_verifier())
    }
}

fn cookie_name(state: &str) -> Option<String> {
    Some(format!("mainstem-oidc-{}", state.get(..NAME_CHARACTERS)?))
}

pub(super) fn hash(text: &str) -> String {
    base64url(digest(&SHA256, text.as_bytes()).as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::header;

    fn browser(attempt: &Attempt) -> HeaderMap {
        let (name, value) = attempt.to_cookie();
        HeaderMap::from_iter([(header::COOKIE, format!("{name}={value}").parse().unwrap())])
    }

    #[test]
    fn only_the_browser_that_began_an_attempt_can_finish_it() {
        let [mine, other] =
            ["a", "b"].map(|secret| Attempt::new(secret.to_owned(), "topics/a.b?q=%3B;"));
        let found = Attempt::of_browser(&browser(&mine), &mine.state()).unwrap();
        assert_eq!(
            (found.next(), found.code_verifier()),
            ("topics/a.b?q=%3B;", mine.code_verifier())
        );

        for state in [
            other.state(),
            mine.state()[..20].to_owned(),
            String::new(),
            "ééééééé".to_owned(),
        ] {
            assert!(
                Attempt::of_browser(&browser(&mine), &state).is_none(),
                "{state}"
            );
        }
    }

    #[test]
    fn a_target_that_is_no_url_is_left_out() {
        for next in ["a\r\nSet-Cookie: b", "é", &"a".repeat(1001)] {
            assert_eq!(Attempt::new("a".to_owned(), next).next(), "");
        }
    }
}
