//! The Kafka client of each caller. It has logged in with the caller's credentials, so the brokers judge each request.
use crate::{
    Console, Shared,
    error::{Error, Result},
    read_only,
};
use axum::{extract::FromRequestParts, http::request::Parts};
use client::{
    Admin, Cluster, Sasl,
    sasl::{Scram, Token},
};
use parking_lot::Mutex;
use schema::registry::{self, Registry};
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::OnceCell;
use web::{Caller, Credentials};

const MAX_SESSIONS: usize = 64;
const MAX_IDLE: Duration = Duration::from_secs(600);

/// By the header `Authorization`. The console's own client has none.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<HashMap<Option<String>, Session>>);

struct Session {
    cluster: Arc<OnceCell<Cluster>>,
    last_used: Instant,
}

impl Sessions {
    fn slot(&self, credentials: Option<&Credentials>) -> Arc<OnceCell<Cluster>> {
        let mut sessions = self.0.lock();
        let new = || Session { cluster: Arc::default(), last_used: Instant::now() };
        let session = sessions.entry(credentials.map(Credentials::to_header)).or_insert_with(new);
        session.last_used = Instant::now();
        let slot = Arc::clone(&session.cluster);
        let oldest = sessions.values().map(|session| session.last_used).min();
        let evicted = oldest.filter(|_| sessions.len() > MAX_SESSIONS);
        sessions.retain(|_, session| {
            Some(session.last_used) != evicted && session.last_used.elapsed() < MAX_IDLE
        });
        slot
    }
}

impl Console {
    /// Returns the client with these credentials, or else the console's own.
    pub(crate) async fn cluster(&self, credentials: Option<&Credentials>) -> Result<Cluster> {
        let slot = self.sessions.slot(credentials);
        Ok(slot.get_or_try_init(|| Box::pin(connect(&self.settings.client, credentials))).await?.clone())
    }
}

async fn connect(own: &client::Config, credentials: Option<&Credentials>) -> Result<Cluster> {
    let Some(credentials) = credentials else { return Ok(Cluster::connect(own.clone()).await?) };
    let mut logins = logins(credentials);
    logins.sort_by_key(|sasl| Some(sasl.mechanism()) != own.sasl.as_ref().map(Sasl::mechanism));
    let mut refusal = Error::bad_request("the console cannot log in with this kind of credentials");
    for sasl in logins {
        match Cluster::connect(client::Config { sasl: Some(sasl), ..own.clone() }).await {
            Err(error) if error.is_authentication() => refusal = error.into(),
            connected => return Ok(connected?),
        }
    }
    Err(refusal)
}

/// Returns each way to log in with the credentials. A user may have a password for only one mechanism.
fn logins(credentials: &Credentials) -> Vec<Sasl> {
    let scram = |username: &String, password: &String, is_delegation_token| {
        let scram = Scram { username: username.clone(), password: password.into(), is_delegation_token };
        vec![Sasl::ScramSha512(scram.clone()), Sasl::ScramSha256(scram)]
    };
    match credentials {
        Credentials::Password { user, password } => {
            let plain = Sasl::Plain { username: user.clone(), password: password.into() };
            [scram(user, password, false), vec![plain]].concat()
        }
        Credentials::DelegationToken { id, hmac } => scram(id, hmac, true),
        Credentials::BearerToken(token) => vec![Sasl::OauthBearer(Arc::new(Token::new(token)))],
        _ => Vec::new(),
    }
}

/// The cluster as the caller of a request may use it. It is the only way for a handler to get a client, and a read-only
/// console gives it only to requests that change nothing.
pub(crate) struct Access {
    pub(crate) console: Shared,
    pub(crate) caller: Caller,
    pub(crate) cluster: Cluster,
    pub(crate) admin: Admin,
}

impl FromRequestParts<Shared> for Access {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, console: &Shared) -> Result<Self> {
        if console.settings.is_read_only && !parts.method.is_safe() {
            return Err(read_only::refusal());
        }
        let Ok(caller) = Caller::from_request_parts(parts, console).await;
        let cluster = console.cluster(caller.credentials()).await?;
        Ok(Self { console: Arc::clone(console), caller, admin: Admin::new(&cluster), cluster })
    }
}

impl Access {
    /// Returns a client of the schema registry, if there is one. Its calls block.
    pub(crate) fn registry(&self) -> Result<Option<Arc<dyn Registry>>> {
        let Some(upstream) = &self.console.settings.registry else { return Ok(None) };
        let url = upstream.url().to_string();
        let mut settings = vec![
            ("schema.registry.url", url.as_str()),
            ("schema.registry.max.retries", "0"),
            ("schema.registry.http.connect.timeout.ms", "3000"),
            ("schema.registry.http.read.timeout.ms", "5000"),
        ];
        let authorization = self.caller.credentials().map(Credentials::to_header);
        match (upstream.url().credentials(), &authorization) {
            (Some(own), _) => settings.push(("schema.registry.basic.auth.user.info", own)),
            (None, Some(header)) => settings.push(("schema.registry.request.header.Authorization", header)),
            (None, None) => {}
        }
        let config = registry::Config::read(settings)?;
        Ok(config.map(|config| Arc::new(registry::Client::new(config)) as Arc<dyn Registry>))
    }
}
