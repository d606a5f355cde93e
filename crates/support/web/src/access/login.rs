//! Remembers logins and rights, so that SCRAM does not run for every request.

use super::{
    Account, Authenticator, CertificateUsers, Credentials, Denial, LoginError, Operations,
    Resource, Sessions,
    failures::Failures,
    renewals::{Renewals, SharedCredentials},
};
use parking_lot::Mutex;
use ring::{hmac, rand::SystemRandom};
use std::{
    collections::{BTreeSet, HashMap},
    fmt,
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};
use telemetry::audit;
use tokio::{sync::Mutex as AsyncMutex, time::timeout};
use transport::tls::Certificate;

const MAX_SESSIONS: usize = 256;
/// Maximum number of resources whose operations a session remembers, and the longest name among
/// them.
const MAX_RESOURCES: usize = 1000;
const MAX_NAME_BYTES: usize = 256;
/// Maximum number of logins in progress.
const LANES: usize = 16;
/// Maximum time for a response of the authenticator, including the wait for a lane.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// The login of a port. Clones share what they remember.
#[derive(Clone)]
#[non_exhaustive]
pub struct Login {
    /// How long a login is remembered. A deleted user loses access after it. Default: 60 seconds.
    pub login_lifetime: Duration,
    /// How long rights are remembered, and how often those of an open stream are checked. Default:
    /// 10 seconds.
    pub rights_lifetime: Duration,
    /// Paths that everybody may use with all rights. `*` stands for any text.
    pub open_paths: Vec<String>,
    /// Where a request without `Authorization` gets its credentials. The part then has a page to
    /// log in, so browsers are not asked for a password.
    pub browser_sessions: Option<Arc<dyn Sessions>>,
    /// `None` if certificates are no users.
    pub(crate) certificates: Option<Arc<CertificateUsers>>,
    /// Whether the audit log says who reads which topic.
    pub(crate) audits_reads: bool,
    shared: Arc<Shared>,
}

struct Shared {
    authenticator: Box<dyn Authenticator>,
    /// Credentials are looked up by a keyed hash, so that the time of a lookup says nothing about
    /// them.
    key: hmac::Key,
    sessions: Mutex<HashMap<Vec<u8>, Arc<Session>>>,
    failures: Mutex<Failures>,
    renewals: Mutex<Renewals>,
    /// Requests with the same credentials take the same lane, so only the first of them logs in.
    lanes: [AsyncMutex<()>; LANES],
}

/// Where a request comes from, and the name of the port that it has reached.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) address: IpAddr,
    pub(crate) port: &'static str,
}

struct Session {
    account: Arc<dyn Account>,
    started: Instant,
    operations: Mutex<HashMap<Resource, (Instant, Operations)>>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Login")
            .field(&self.shared.authenticator)
            .finish()
    }
}

impl Login {
    /// Returns a login that remembers nothing yet.
    pub fn new(authenticator: Box<dyn Authenticator>) -> Self {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        let key = key.expect("the operating system has random numbers");
        let (sessions, failures, renewals, lanes) = Default::default();
        Self {
            login_lifetime: Duration::from_secs(60),
            rights_lifetime: Duration::from_secs(10),
            open_paths: Vec::new(),
            browser_sessions: None,
            certificates: None,
            audits_reads: false,
            shared: Arc::new(Shared {
                authenticator,
                key,
                sessions,
                failures,
                renewals,
                lanes,
            }),
        }
    }

    /// Returns the credentials of a request. A password or a token wins over the certificate of the
    /// connection.
    pub(crate) fn credentials(
        &self,
        header: Option<&str>,
        certificate: Option<&Certificate>,
    ) -> Result<Option<Credentials>, Denial> {
        match (
            header.and_then(Credentials::parse),
            self.certificates.as_ref().zip(certificate),
        ) {
            (None, Some((users, certificate))) => Ok(users
                .credentials(certificate, header)
                .map_err(LoginError::Forbidden)?),
            (sent, _) => Ok(sent),
        }
    }

    pub(super) fn renew(
        &self,
        principal: String,
        stream_id: &str,
        credentials: &Credentials,
    ) -> SharedCredentials {
        self.shared
            .renewals
            .lock()
            .renew(principal, stream_id, credentials)
    }

    /// Checks the credentials, and returns their account and what they may do with each resource.
    pub(super) async fn operations(
        &self,
        credentials: &Credentials,
        origin: Origin,
        resources: BTreeSet<Resource>,
    ) -> Result<(Arc<dyn Account>, HashMap<Resource, Operations>), Denial> {
        let hash = hmac::sign(&self.shared.key, credentials.to_header().as_bytes());
        let asked = async {
            let session = self.session(credentials, hash.as_ref(), origin).await?;
            let operations = session.operations(resources, self.rights_lifetime).await;
            if operations == Err(LoginError::Refused) {
                self.shared.sessions.lock().remove(hash.as_ref());
            }
            Ok((session.account.clone(), operations?))
        };
        let late = |_| {
            Err(LoginError::Unavailable(format!("there was no response within {TIMEOUT:?}")).into())
        };
        timeout(TIMEOUT, asked).await.unwrap_or_else(late)
    }

    async fn session(
        &self,
        credentials: &Credentials,
        hash: &[u8],
        Origin { address, port }: Origin,
    ) -> Result<Arc<Session>, Denial> {
        let Shared {
            authenticator,
            key,
            sessions,
            failures,
            lanes,
            ..
        } = &*self.shared;

        let known = || sessions.lock().get(hash).cloned();
        let is_current = |session: &Arc<Session>| session.started.elapsed() < self.login_lifetime;
        if let Some(session) = known().filter(is_current) {
            return Ok(session);
        }

        let _lane = lanes[usize::from(hash[0]) % LANES].lock().await;
        let earlier = known();
        if let Some(session) = earlier.clone().filter(is_current) {
            return Ok(session);
        }

        let (principal, scheme) = credentials.audit_names();
        // A directory ignores case and spaces, so other spellings get no further guesses.
        let user = hmac::sign(key, principal.to_lowercase().replace(' ', "").as_bytes());
        let user = u64::from_le_bytes(*user.as_ref().first_chunk().expect("SHA-256 has 32 bytes"));

        // Credentials that were right before are no guess.
        if earlier.is_none() && failures.lock().is_exhausted(address, user, Instant::now()) {
            return Err(Denial::too_many_failures());
        }

        let started = Instant::now();
        let actor = audit::Actor {
            principal: &principal,
            address,
            listener: port,
        };
        let account = authenticator
            .log_in(credentials)
            .await
            .inspect_err(|error| {
                if *error == LoginError::Refused {
                    sessions.lock().remove(hash);
                    failures.lock().record(address, user, Instant::now());
                    audit::failed_login(actor, scheme, "wrong credentials");
                }
            })?;

        if earlier.is_none() {
            audit::login(
                audit::Actor {
                    principal: account.principal().unwrap_or(&principal),
                    ..actor
                },
                scheme,
            );
        }

        let session = Arc::new(Session {
            account,
            started,
            operations: Mutex::default(),
        });
        let mut sessions = sessions.lock();
        sessions.insert(hash.to_vec(), session.clone());
        if sessions.len() > MAX_SESSIONS {
            let oldest = sessions.values().map(|session| session.started).min();
            sessions.retain(|_, session| Some(session.started) != oldest);
        }
        Ok(session)
    }
}

impl Session {
    async fn operations(
        &self,
        resources: BTreeSet<Resource>,
        lifetime: Duration,
    ) -> Result<HashMap<Resource, Operations>, LoginError> {
        let now = Instant::now();
        let mut found = HashMap::new();
        let mut missing = Vec::new();
        for resource in resources {
            match self.operations.lock().get(&resource) {
                Some(&(since, operations)) if now.duration_since(since) < lifetime => {
                    found.insert(resource, operations);
                }
                _ => missing.push(resource),
            }
        }

        if missing.is_empty() {
            return Ok(found);
        }
        let fetched = self.account.operations(&missing).await?;
        let mut remembered = self.operations.lock();
        for (resource, operations) in missing.into_iter().zip(fetched) {
            if remembered.len() >= MAX_RESOURCES {
                remembered.clear();
            }
            if resource.name().len() <= MAX_NAME_BYTES {
                remembered.insert(resource.clone(), (now, operations));
            }
            found.insert(resource, operations);
        }
        Ok(found)
    }
}
