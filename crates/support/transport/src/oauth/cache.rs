//! Keeps a token, and decides when to fetch the next one.
//!
//! There is no background task: the first caller after the refresh time fetches, and those who wait
//! share its result. While the provider fails, the old token serves until it expires.
use super::{AccessToken, Error, now_ms};
use std::{fmt::Display, pin::Pin, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

/// How long a caller waits for a new token while the old one is valid.
const REFRESH_TIMEOUT_MS: i64 = 5_000;
/// The pause after a failed refresh.
const REFRESH_BACKOFF_MS: i64 = 10_000;

/// A request for a token that has not begun. It is dropped if the cached token is good.
pub type Fetch<'a, T = String, E = Error> =
    Pin<Box<dyn Future<Output = Result<AccessToken<T>, E>> + Send + 'a>>;

/// One token, which is replaced after about four fifths of its lifetime.
#[derive(Debug)]
pub struct TokenCache<T = String, E = Error> {
    schedule: RefreshSchedule,
    /// The lock is held during a fetch.
    state: Mutex<State<T, E>>,
}

#[derive(Debug)]
enum State<T, E> {
    Empty,
    Filled {
        token: AccessToken<T>,
        refresh_ms: i64,
    },
    Failed {
        error: E,
        at: Instant,
    },
}

impl<T: Clone, E: Clone + Display> Default for TokenCache<T, E> {
    fn default() -> Self {
        Self::new(RefreshSchedule::default())
    }
}

impl<T: Clone, E: Clone + Display> TokenCache<T, E> {
    pub(super) fn new(schedule: RefreshSchedule) -> Self {
        Self {
            schedule,
            state: Mutex::new(State::Empty),
        }
    }

    /// Returns a token that is valid now.
    pub async fn get(&self, fetch: Fetch<'_, T, E>) -> Result<T, E> {
        let called = Instant::now();
        let mut state = self.state.lock().await;
        let now = now_ms();
        let fetched = match &mut *state {
            State::Failed { error, at } if *at > called => return Err(error.clone()),
            State::Filled { token, refresh_ms } if now < *refresh_ms => {
                return Ok(token.value.clone());
            }
            State::Filled { token, refresh_ms } if now < token.expires_ms => {
                let remaining_ms = token.expires_ms - now;
                // Set first, because the caller may be dropped during the fetch.
                *refresh_ms = now + REFRESH_BACKOFF_MS.min(remaining_ms / 4 * 3);
                let Some(new) = refresh(fetch, REFRESH_TIMEOUT_MS.min(remaining_ms / 2)).await
                else {
                    return Ok(token.value.clone());
                };
                Ok(new)
            }
            _ => fetch.await,
        };
        *state = match fetched.clone() {
            Ok(token) => {
                let now = now_ms();
                let refresh_ms = now
                    + self
                        .schedule
                        .delay_ms(token.expires_ms - now, rand::random());
                State::Filled { token, refresh_ms }
            }
            Err(error) => State::Failed {
                error,
                at: Instant::now(),
            },
        };
        fetched.map(|token| token.value)
    }

    /// Forgets a token that a service has refused.
    pub fn clear(&mut self) {
        *self.state.get_mut() = State::Empty;
    }
}

async fn refresh<T, E: Display>(fetch: Fetch<'_, T, E>, timeout_ms: i64) -> Option<AccessToken<T>> {
    let reason = match timeout(Duration::from_millis(timeout_ms.unsigned_abs()), fetch).await {
        Ok(Ok(token)) => return Some(token),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("the identity provider gave none within {timeout_ms} ms"),
    };
    tracing::warn!(
        reason,
        "cannot refresh a token; the old one is used until it expires"
    );
    None
}

/// Kafka's settings `sasl.login.refresh.*`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RefreshSchedule {
    /// The share of a token's lifetime after which it is refreshed.
    pub window_factor: f64,
    /// The largest random share that is added.
    pub window_jitter: f64,
    pub min_period_seconds: i64,
    /// The lifetime that must be left at a refresh.
    pub buffer_seconds: i64,
}

impl Default for RefreshSchedule {
    fn default() -> Self {
        Self {
            window_factor: 0.8,
            window_jitter: 0.05,
            min_period_seconds: 60,
            buffer_seconds: 300,
        }
    }
}

impl RefreshSchedule {
    /// Returns the time until the refresh. The two bounds count only if the lifetime has room for
    /// both.
    pub(super) fn delay_ms(&self, lifetime_ms: i64, random_fraction: f64) -> i64 {
        let share = self.window_factor + self.window_jitter * random_fraction;
        let delay = (lifetime_ms as f64 * share) as i64;
        let earliest = self.min_period_seconds * 1000;
        let latest = lifetime_ms - self.buffer_seconds * 1000;
        if earliest <= latest {
            delay.clamp(earliest, latest)
        } else {
            delay.min(lifetime_ms)
        }
    }
}
