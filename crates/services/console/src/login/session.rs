//! The sessions of browsers. They are in memory, so a restart of the console means a new login.
use super::{
    Provider,
    attempt::hash,
    cookies, random_id,
    tokens::{Identity, Tokens},
};
use crate::now_ms;
use axum::http::{HeaderMap, StatusCode};
use client::sasl::{Token, TokenFuture, TokenProvider};
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio::{sync::Mutex as AsyncMutex, time::timeout};
use web::{Credentials, LoginError, LoginFuture};

pub(super) const LIFETIME: Duration = Duration::from_secs(12 * 3600);
const MAX_SESSIONS: usize = 5000;
/// So that one user cannot push out the sessions of all others.
const MAX_SESSIONS_OF_USER: usize = 20;
/// Time between two attempts to renew a token while the provider is down.
const RETRY_MS: i64 = 2000;
/// How long a request waits for a new token while the old one is valid.
const RENEWAL_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct Sessions {
    cookie_name: String,
    /// By the hash of the id, so that the time of a lookup says nothing about an id.
    all: Mutex<HashMap<String, Arc<Session>>>,
}

pub(crate) struct Session {
    id: String,
    identity: Identity,
    proof: Proof,
    started: Instant,
    has_ended: AtomicBool,
    /// The name by which the cluster knows the person.
    principal: OnceLock<String>,
}

enum Proof {
    Credentials(Credentials),
    Tokens(Arc<Grant>),
}

/// What a provider has given to the console for one person.
struct Grant {
    provider: Arc<Provider>,
    tokens: Mutex<Tokens>,
    /// A refresh token may work only once, so one renewal runs at a time.
    renewal: AsyncMutex<()>,
}

impl Sessions {
    /// Browsers send a cookie to all ports of a host, so its name has the port.
    pub(crate) fn new(port: u16) -> Self {
        Self {
            cookie_name: format!("mainstem-session-{port}"),
            all: Mutex::default(),
        }
    }

    /// Gives a further cluster on the port a cookie of its own.
    pub(crate) fn of_cluster(mut self, name: &str) -> Self {
        self.cookie_name.extend(["-", name]);
        self
    }

    pub(super) fn cookie_name(&self) -> &str {
        &self.cookie_name
    }

    pub(crate) fn get(&self, headers: &HeaderMap) -> Option<Arc<Session>> {
        cookies::values(headers, &self.cookie_name)
            .find_map(|id| self.all.lock().get(&hash(id)).cloned())
    }

    pub(super) fn insert(&self, session: Arc<Session>) {
        let mut all = self.all.lock();
        all.retain(|_, other| other.is_live());
        let is_same_user =
            |other: &&Arc<Session>| other.identity.subject == session.identity.subject;
        let oldest = if all.values().filter(is_same_user).count() >= MAX_SESSIONS_OF_USER {
            all.values()
                .filter(is_same_user)
                .min_by_key(|other| other.started)
        } else {
            all.values()
                .min_by_key(|other| other.started)
                .filter(|_| all.len() >= MAX_SESSIONS)
        };

        if let Some(oldest) = oldest.cloned() {
            oldest.end();
            all.remove(&hash(&oldest.id));
        }
        all.insert(hash(&session.id), session);
    }

    /// Ends the session of a browser, and with it its open streams.
    pub(super) fn remove(&self, headers: &HeaderMap) -> Option<Arc<Session>> {
        let session = self.get(headers)?;
        session.end();
        self.all.lock().remove(&hash(&session.id))
    }
}

impl web::Sessions for Sessions {
    fn find(&self, headers: &HeaderMap) -> Option<Arc<dyn web::Session>> {
        Some(self.get(headers)?)
    }
}

impl Session {
    pub(super) fn with_credentials(credentials: Credentials) -> Self {
        let name = match &credentials {
            Credentials::Password { user, .. } => user.clone(),
            other => other.to_string(),
        };
        Self::new(
            Identity {
                subject: name.clone(),
                name,
            },
            Proof::Credentials(credentials),
        )
    }

    pub(super) fn with_tokens(provider: Arc<Provider>, identity: Identity, tokens: Tokens) -> Self {
        let grant = Grant {
            provider,
            tokens: Mutex::new(tokens),
            renewal: AsyncMutex::default(),
        };
        Self::new(identity, Proof::Tokens(Arc::new(grant)))
    }

    fn new(identity: Identity, proof: Proof) -> Self {
        Self {
            id: random_id(),
            identity,
            proof,
            started: Instant::now(),
            principal: OnceLock::new(),
            has_ended: AtomicBool::new(false),
        }
    }

    /// Returns the value of the cookie, which is a secret.
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    pub(crate) fn user(&self) -> &str {
        &self.identity.name
    }

    /// Whether its credentials change, so that a Kafka client must ask it for each connection.
    pub(crate) fn has_tokens(&self) -> bool {
        matches!(self.proof, Proof::Tokens(..))
    }

    pub(super) async fn logout_url(&self) -> Option<String> {
        let Proof::Tokens(grant) = &self.proof else {
            return None;
        };
        let id_token = grant.tokens.lock().id.clone()?;
        grant.provider.logout_url(&id_token).await
    }

    /// Remembers whom the port has found behind this session. A logout asks no broker, so that it
    /// works during an outage.
    pub(crate) fn note_caller(&self, caller: &web::Caller) {
        if let Some(principal) = caller.principal() {
            self.principal.get_or_init(|| principal);
        }
    }

    pub(super) fn principal(&self) -> String {
        self.principal
            .get()
            .cloned()
            .unwrap_or_else(|| format!("User:{}", self.user()))
    }

    fn is_live(&self) -> bool {
        !self.has_ended.load(Relaxed) && self.started.elapsed() < LIFETIME
    }

    fn end(&self) {
        self.has_ended.store(true, Relaxed);
    }

    async fn current_credentials(&self) -> Result<Credentials, LoginError> {
        match &self.proof {
            _ if !self.is_live() => Err(LoginError::Refused),
            Proof::Credentials(credentials) => Ok(credentials.clone()),
            Proof::Tokens(grant) => grant.access_token().await.map(Credentials::BearerToken),
        }
    }
}

impl Grant {
    /// An outage of the provider ends no session.
    async fn access_token(self: &Arc<Self>) -> Result<String, LoginError> {
        if self.due_refresh_token().is_some() {
            // A task keeps the response also if the browser leaves.
            let renewal = tokio::spawn(Arc::clone(self).renew());
            let is_valid = now_ms() < self.tokens.lock().expires_at_ms;
            let _ = timeout(if is_valid { RENEWAL_WAIT } else { LIFETIME }, renewal).await;
        }
        let tokens = self.tokens.lock();
        match tokens.refresh {
            _ if now_ms() < tokens.expires_at_ms => Ok(tokens.access.clone()),
            Some(_) => Err(LoginError::Unavailable(
                "the identity provider does not renew the token".into(),
            )),
            None => Err(LoginError::Refused),
        }
    }

    fn due_refresh_token(&self) -> Option<String> {
        let tokens = self.tokens.lock();
        tokens
            .refresh
            .as_ref()
            .filter(|_| now_ms() >= tokens.renew_at_ms)
            .cloned()
    }

    async fn renew(self: Arc<Self>) {
        let _turn = self.renewal.lock().await;
        let Some(refresh_token) = self.due_refresh_token() else {
            return;
        };

        let renewed = self.provider.refresh(&refresh_token).await;
        let mut tokens = self.tokens.lock();
        match renewed {
            Ok(new) => tokens.renew(new),
            Err(error) if error.status == StatusCode::FORBIDDEN => {
                tracing::info!(reason = error.message, "a session of the console ends");
                (tokens.refresh, tokens.expires_at_ms) = (None, 0);
            }
            Err(error) => {
                tracing::warn!(
                    reason = error.message,
                    "the console cannot renew an access token"
                );
                tokens.renew_at_ms = now_ms() + RETRY_MS;
            }
        }
    }
}

impl web::Session for Session {
    fn credentials(&self) -> LoginFuture<'_, Credentials> {
        Box::pin(self.current_credentials())
    }
}

impl TokenProvider for Session {
    fn token(&self) -> TokenFuture<'_> {
        Box::pin(async {
            match self.current_credentials().await? {
                Credentials::BearerToken(token) => Ok(Token::new(token)),
                _ => Err("the session has no token".into()),
            }
        })
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Session").field(&self.identity.name).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::header;

    /// Logs a user in, and returns the headers of their browser.
    fn log_in(sessions: &Sessions, user: &str) -> HeaderMap {
        let session = Session::with_credentials(Credentials::Password {
            user: user.into(),
            password: "p".into(),
        });
        let cookie = format!("{}={}", sessions.cookie_name(), session.id());
        sessions.insert(Arc::new(session));
        HeaderMap::from_iter([(header::COOKIE, cookie.parse().unwrap())])
    }

    #[test]
    fn many_logins_of_one_user_end_only_their_own_sessions() {
        let sessions = Sessions::new(1);
        let [other, first] = ["other", "busy"].map(|user| log_in(&sessions, user));
        let pushed_out = sessions.get(&first).unwrap();
        (0..2 * MAX_SESSIONS_OF_USER).for_each(|_| drop(log_in(&sessions, "busy")));
        assert_eq!(sessions.get(&other).unwrap().user(), "other");
        assert!(sessions.get(&first).is_none() && !pushed_out.is_live());
        assert_eq!(sessions.all.lock().len(), MAX_SESSIONS_OF_USER + 1);
    }
}
