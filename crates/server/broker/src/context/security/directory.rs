//! Users and groups from LDAP or Active Directory.
//!
//! The broker searches for the user's entry and groups with an account of its own, and then binds
//! as that entry to check the password. The HTTP ports and the PostgreSQL port log their callers in
//! to a broker, so they need no settings for it.
//!
//! An outage is no wrong password: recent logins stay valid, and other clients are told to retry.
mod recent;
mod searches;
mod servers;

use config::{LdapConfig, ServerConfig};
use ldap3::{Ldap, LdapError};
use parking_lot::Mutex;
use recent::{Attempt, RecentLogins};
use ring::hmac;
use searches::Searches;
use security::acl::Identity;
use servers::Servers;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::Semaphore, time::timeout};

/// Maximum number of connections to the directory.
const MAX_LOOKUPS: usize = 16;
/// Servers hang up on much longer names and passwords, which would look like an outage.
const MAX_TEXT_BYTES: usize = 1024;
/// How long no server is asked after all have failed.
const BACKOFF: Duration = Duration::from_secs(2);
/// It need not have an entry.
const PROBE_NAME: &str = "mainstem-probe";
/// The result codes `busy`, `unavailable` and `other` (RFC 4511).
const OUTAGE_CODES: [u32; 3] = [51, 52, 80];
/// Confluent's settings that would change who may log in, or with which groups.
const UNSUPPORTED: [&str; 3] = [
    "ldap.group.dn.name.pattern",
    "ldap.user.name.attribute.pattern",
    "ldap.user.password.attribute",
];

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("unknown user")]
    UnknownUser,
    #[error("{0}")]
    Refused(String),
    #[error("LDAP is not available: {0}")]
    Unavailable(String),
}

impl From<LdapError> for Error {
    fn from(error: LdapError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// The directory of one listener.
pub(super) struct Directory {
    config: LdapConfig,
    servers: Servers,
    searches: Searches,
    lookups: Semaphore,
    /// Logins are remembered by a keyed hash, so that no password stays in memory.
    key: hmac::Key,
    recent: Mutex<RecentLogins>,
    /// When and why all servers have failed, unless one has responded since.
    outage: Mutex<Option<(Instant, String)>>,
}

impl Directory {
    /// Returns `None` if the listener has no directory. It does not connect, so that a node also
    /// starts during an outage.
    pub(super) fn load(
        settings: &ServerConfig,
        listener: &str,
        old: Option<&Arc<Self>>,
    ) -> Result<Option<Arc<Self>>, String> {
        let config = settings.ldap(listener);
        let mechanisms = &config.mainstem_ldap_mechanisms;
        if mechanisms.is_empty() {
            return Ok(None);
        }
        if let Some(old) = old.filter(|old| old.config == config) {
            return Ok(Some(old.clone()));
        }

        if let Some(other) = mechanisms
            .iter()
            .find(|it| !matches!(it.as_str(), "PLAIN" | "GSSAPI"))
        {
            return Err(format!(
                "`mainstem.ldap.mechanisms` cannot have `{other}`: expected PLAIN or GSSAPI"
            ));
        }
        let is_unsupported = |(key, value): &(&String, &String)| {
            !value.trim().is_empty() && UNSUPPORTED.iter().any(|it| key.ends_with(it))
        };
        if let Some((key, _)) = settings.properties.iter().find(is_unsupported) {
            return Err(format!("`{key}` is not supported; remove it"));
        }

        Ok(Some(Arc::new(Self {
            servers: Servers::new(&config)?,
            searches: Searches::new(&config)?,
            config,
            lookups: Semaphore::new(MAX_LOOKUPS),
            key: hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()),
            recent: Mutex::default(),
            outage: Mutex::default(),
        })))
    }

    pub(super) fn serves(&self, mechanism: &str) -> bool {
        self.config
            .mainstem_ldap_mechanisms
            .iter()
            .any(|it| it == mechanism)
    }

    pub(super) fn is_available(&self) -> bool {
        self.outage.lock().is_none()
    }

    pub(super) fn outage_reason(&self) -> Option<String> {
        self.outage
            .lock()
            .as_ref()
            .map(|(_, reason)| reason.clone())
    }

    /// Notices the start and the end of an outage while nobody logs in.
    pub(super) async fn probe(self: Arc<Self>) {
        let _ = Box::pin(self.ask_any_server(PROBE_NAME, None)).await;
    }

    /// Whether the directory is known to have this name. It does not wait during an outage.
    pub(super) async fn has_user(self: &Arc<Self>, name: &str) -> bool {
        let is_recent = self.recent.lock().has_password(name.to_lowercase());
        is_recent || self.is_available() && self.look_up(name, None).await.is_ok()
    }

    /// Returns a user as the directory spells it, with its groups. It checks the password, if there
    /// is one.
    pub(super) async fn look_up(
        self: &Arc<Self>,
        name: &str,
        password: Option<&str>,
    ) -> Result<Identity, Error> {
        // A bind with an empty password is anonymous, and succeeds (RFC 4513, section 5.1.2).
        let is_usable = |text: &str| (1..=MAX_TEXT_BYTES).contains(&text.len());
        if !is_usable(name) || !password.is_none_or(is_usable) {
            return Err(Error::Refused(
                "the name or the password is empty or too long".to_owned(),
            ));
        }

        let digest = hmac::sign(&self.key, format!("{name:?} {password:?}").as_bytes());
        let attempt = Attempt {
            name: name.to_lowercase(),
            has_password: password.is_some(),
            digest: digest.as_ref().to_vec(),
        };
        let remembered = |max_age| self.recent.lock().get(&attempt, max_age, Instant::now());
        if let Some(known) = remembered(self.config.ldap_refresh_interval_ms) {
            return known;
        }

        // A recent user does not wait for silent servers. The lookup then ends in the background.
        let fallback = remembered(self.config.mainstem_ldap_outage_grace_ms);
        let max_wait = match fallback {
            None => transport::FOREVER,
            Some(_) if self.is_available() => self.config.mainstem_ldap_timeout_ms,
            Some(_) => Duration::ZERO,
        };
        let lookup = self
            .clone()
            .refresh(attempt, name.to_owned(), password.map(str::to_owned));

        let outage = match timeout(max_wait, tokio::spawn(lookup)).await {
            Ok(Ok(Err(outage @ Error::Unavailable(_)))) => outage,
            Ok(Ok(found)) => return found,
            _ => Error::Unavailable("there is no usable response".to_owned()),
        };
        fallback.unwrap_or(Err(outage))
    }

    async fn refresh(
        self: Arc<Self>,
        attempt: Attempt,
        name: String,
        password: Option<String>,
    ) -> Result<Identity, Error> {
        let found = Box::pin(self.ask_any_server(&name, password.as_deref())).await;
        self.recent.lock().note(attempt, &found, Instant::now());
        found
    }

    async fn ask_any_server(&self, name: &str, password: Option<&str>) -> Result<Identity, Error> {
        let _permit = self.lookups.acquire().await;
        let outage = self.outage.lock().clone();
        if let Some((_, reason)) = outage.filter(|(since, _)| since.elapsed() < BACKOFF) {
            return Err(Error::Unavailable(reason));
        }

        let limit = self.config.mainstem_ldap_timeout_ms;
        let mut reasons = Vec::new();
        for url in self.servers.urls() {
            let asked = async {
                let (mut ldap, _connection) = self.servers.connect(&url).await?;
                self.ask(&mut ldap, name, password).await
            };
            match timeout(limit, asked).await {
                Err(_) => reasons.push(format!("{url}: no response within {limit:?}")),
                Ok(Err(Error::Unavailable(reason))) => reasons.push(format!("{url}: {reason}")),
                Ok(answer) => {
                    if self.outage.lock().take().is_some() {
                        tracing::info!(url, "LDAP is available again");
                    }
                    return answer;
                }
            }
            self.servers.note_failure(&url);
        }

        let reason = reasons.join("; ");
        let earlier = self.outage.lock().replace((Instant::now(), reason.clone()));
        if earlier.is_none_or(|(_, earlier)| earlier != reason) {
            tracing::error!(
                reason,
                "LDAP is not available; only its recent users can log in"
            );
        }
        Err(Error::Unavailable(reason))
    }

    async fn ask(
        &self,
        ldap: &mut Ldap,
        name: &str,
        password: Option<&str>,
    ) -> Result<Identity, Error> {
        let users = servers::search(ldap, self.searches.for_user(name)).await?;
        let user = match &users[..] {
            [] => return Err(Error::UnknownUser),
            [user] => user,
            _ => return Err(Error::Refused("several entries have this name".to_owned())),
        };
        let name = self.searches.name_of(user).map_err(Error::Refused)?;

        let groups = match self.searches.for_groups(user, name) {
            Some(search) => self
                .searches
                .group_names(&servers::search(ldap, search).await?),
            None => self.searches.group_names(&users),
        };
        let groups = groups.map_err(Error::Refused)?;

        // This comes last, because the connection then has only the user's rights.
        if let Some(password) = password {
            let bound = ldap.simple_bind(&user.dn, password).await?;
            match bound.rc {
                0 => {}
                code if OUTAGE_CODES.contains(&code) => {
                    return Err(Error::Unavailable(bound.to_string()));
                }
                _ => {
                    return Err(Error::Refused(format!(
                        "LDAP refuses the password: {bound}"
                    )));
                }
            }
        }

        let groups: Vec<_> = groups.iter().map(String::as_str).collect();
        Ok(Identity::new(format!("User:{name}"), &groups))
    }
}
