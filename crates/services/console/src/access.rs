//! The Kafka client of each caller. It has logged in with the caller's credentials, so the brokers
//! judge each request.
use crate::{
    Console, Shared,
    error::{Error, Result},
    login::Session,
    read_only,
};
use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, header, request::Parts},
};
use client::{Admin, Cluster, Sasl};
use inspect::health::Monitor;
use parking_lot::Mutex;
use schema::registry::{self, Registry};
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::OnceCell;
use web::{Caller, Credentials};

const MAX_CLIENTS: usize = 64;
const MAX_IDLE: Duration = Duration::from_secs(600);

/// By the header `Authorization`, or by the id of a session with tokens. The console's own client
/// has neither.
#[derive(Default)]
pub(crate) struct Clients(Mutex<HashMap<Option<String>, Slot>>);

struct Slot {
    cluster: Arc<OnceCell<Cluster>>,
    /// Findings name topics and groups, so callers do not share them.
    monitor: Monitor,
    last_used: Instant,
}

impl Clients {
    fn slot(&self, key: Option<String>) -> Arc<OnceCell<Cluster>> {
        let mut slots = self.0.lock();
        let slot = slots.entry(key).or_insert_with(|| Slot {
            cluster: Arc::default(),
            monitor: Monitor::default(),
            last_used: Instant::now(),
        });
        slot.last_used = Instant::now();
        let cluster = Arc::clone(&slot.cluster);
        let oldest = slots.values().map(|slot| slot.last_used).min();
        let evicted = oldest.filter(|_| slots.len() > MAX_CLIENTS);
        slots.retain(|_, slot| {
            Some(slot.last_used) != evicted && slot.last_used.elapsed() < MAX_IDLE
        });
        cluster
    }

    fn monitor(&self, key: &Option<String>) -> Monitor {
        self.0
            .lock()
            .get(key)
            .map(|slot| slot.monitor.clone())
            .unwrap_or_default()
    }

    pub(crate) fn forget(&self, session: &Session) {
        self.0.lock().remove(&Some(session.id().to_owned()));
    }
}

impl Console {
    /// Returns the client with these credentials, or else the console's own.
    pub(crate) async fn cluster(&self, credentials: Option<&Credentials>) -> Result<Cluster> {
        let slot = self.clients.slot(credentials.map(Credentials::to_header));
        let preferred = self.settings.client.sasl.as_ref().map(Sasl::mechanism);
        let logins = || credentials.map(|credentials| credentials.sasl_logins(preferred));
        Ok(slot
            .get_or_try_init(|| Box::pin(connect(&self.settings.client, logins())))
            .await?
            .clone())
    }

    /// Returns the client of a session with tokens. It logs in with whichever token is valid, so it
    /// outlives each.
    pub(crate) async fn cluster_of_session(&self, session: &Arc<Session>) -> Result<Cluster> {
        let slot = self.clients.slot(Some(session.id().to_owned()));
        let logins = vec![Sasl::OauthBearer(Arc::clone(session) as _)];
        Ok(slot
            .get_or_try_init(|| Box::pin(connect(&self.settings.client, Some(logins))))
            .await?
            .clone())
    }

    /// Returns the session that the port has taken the credentials of a request from.
    pub(crate) fn session(&self, caller: &Caller, headers: &HeaderMap) -> Option<Arc<Session>> {
        let has_own = caller.is_unrestricted() || headers.contains_key(header::AUTHORIZATION);
        self.sessions
            .get(headers)
            .filter(|_| !has_own)
            .inspect(|session| session.note_caller(caller))
    }
}

async fn connect(own: &client::Config, logins: Option<Vec<Sasl>>) -> Result<Cluster> {
    let Some(logins) = logins else {
        return Ok(Cluster::connect(own.clone()).await?);
    };
    let mut refusal = Error::bad_request("the console cannot log in with this kind of credentials");
    for sasl in logins {
        match Cluster::connect(client::Config {
            sasl: Some(sasl),
            ..own.clone()
        })
        .await
        {
            Err(error) if error.is_authentication() => refusal = error.into(),
            connected => return Ok(connected?),
        }
    }
    Err(refusal)
}

/// The cluster as the caller of a request may use it. It is the only way for a handler to get a
/// client, and a read-only console gives it only to requests that change nothing.
pub(crate) struct Access {
    pub(crate) console: Shared,
    pub(crate) caller: Caller,
    pub(crate) cluster: Cluster,
    pub(crate) admin: Admin,
    pub(crate) monitor: Monitor,
}

impl FromRequestParts<Shared> for Access {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, console: &Shared) -> Result<Self> {
        if console.settings.is_read_only && !parts.method.is_safe() {
            return Err(read_only::refusal());
        }
        let Ok(caller) = Caller::from_request_parts(parts, console).await;
        let (cluster, key) = match console
            .session(&caller, &parts.headers)
            .filter(|session| session.has_tokens())
        {
            Some(session) => (
                console.cluster_of_session(&session).await?,
                Some(session.id().to_owned()),
            ),
            None => (
                console.cluster(caller.credentials()).await?,
                caller.credentials().map(Credentials::to_header),
            ),
        };
        Ok(Self {
            console: Arc::clone(console),
            caller,
            admin: Admin::new(&cluster),
            cluster,
            monitor: console.clients.monitor(&key),
        })
    }
}

impl Access {
    /// Returns a client of the schema registry, if there is one. Its calls block.
    pub(crate) fn registry(&self) -> Result<Option<Arc<dyn Registry>>> {
        let Some(upstream) = &self.console.settings.registry else {
            return Ok(None);
        };
        let url = upstream.url().to_string();
        let mut settings = vec![
            ("schema.registry.url", url.as_str()),
            ("schema.registry.max.retries", "0"),
            ("schema.registry.http.connect.timeout.ms", "3000"),
            ("schema.registry.http.read.timeout.ms", "5000"),
        ];
        let tls = self.console.settings.registry_tls.iter();
        settings.extend(tls.map(|(key, value)| (key.as_str(), value.as_str())));

        let authorization = self.caller.credentials().map(Credentials::to_header);
        match (upstream.url().credentials(), &authorization) {
            (Some(own), _) => settings.push(("schema.registry.basic.auth.user.info", own)),
            (None, Some(header)) => {
                settings.push(("schema.registry.request.header.Authorization", header));
            }
            (None, None) => {}
        }

        let config = registry::Config::read(settings)?;
        Ok(config.map(|config| Arc::new(registry::Client::new(config)) as Arc<dyn Registry>))
    }
}
