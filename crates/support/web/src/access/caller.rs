//! The sender of a request, as its handler sees it.

use super::{
    Account, Credentials, Login, LoginError, Operation, Origin, Owner, Right, Session, excerpt,
    login::TIMEOUT, renewals::SharedCredentials,
};
use axum::{
    extract::FromRequestParts,
    http::{StatusCode, request::Parts},
};
use base::CollectOrdered;
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    fmt,
    net::IpAddr,
    sync::{Arc, OnceLock},
};
use telemetry::audit::{self, Actor};

/// How many checks of an open stream in a row may find the authenticator unavailable.
const MAX_MISSED_CHECKS: usize = 6;

/// The sender of a request. A handler gets it as an argument. On a port without a login, it has
/// every right.
#[derive(Clone)]
pub struct Caller(Option<Arc<Request>>);

struct Request {
    login: Login,
    /// `None` for a stranger.
    credentials: Option<Credentials>,
    /// The session that has given the credentials, and renews them.
    session: Option<Arc<dyn Session>>,
    proof: Proof,
    origin: Origin,
    /// The method and the path.
    call: String,
    /// What the response relies on.
    required: Mutex<BTreeSet<Right>>,
    denial: Mutex<Option<Denial>>,
    changes: Mutex<Changes>,
}

/// What is known once the credentials have been checked.
#[derive(Default)]
struct Proof {
    account: OnceLock<Arc<dyn Account>>,
    /// The newest credentials of a stream with an id.
    renewed: OnceLock<SharedCredentials>,
}

/// What the audit log needs to know of a request.
#[derive(Default)]
struct Changes {
    /// The rights that were required last.
    latest: BTreeSet<Right>,
    /// Whether the handler has written a line.
    are_audited: bool,
    /// What the whole request changes, if the handler has said so.
    detail: Option<String>,
}

/// Why a caller is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Denial {
    status: StatusCode,
    message: String,
    /// What only the log may show, such as the addresses of brokers.
    cause: Option<String>,
}

impl Denial {
    /// Returns 401, 403, 429 or 503.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    pub(crate) fn cause(&self) -> &str {
        self.cause.as_deref().unwrap_or(&self.message)
    }

    fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self {
            status,
            message: message.into(),
            cause: None,
        }
    }

    fn of_session(error: LoginError) -> Self {
        match error {
            LoginError::Refused => Self::new(
                StatusCode::UNAUTHORIZED,
                "the session has ended; log in again",
            ),
            other => other.into(),
        }
    }

    pub(super) fn too_many_failures() -> Self {
        let message = "too many wrong passwords came from this address; try again later";
        Self::new(StatusCode::TOO_MANY_REQUESTS, message)
    }
}

impl From<LoginError> for Denial {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::Refused => Self::new(StatusCode::UNAUTHORIZED, error.to_string()),
            LoginError::Forbidden(message) => Self::new(StatusCode::FORBIDDEN, message),
            LoginError::Unavailable(cause) => {
                let message = "the server cannot check logins and rights now; its log says why";
                Self {
                    cause: Some(cause),
                    ..Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
                }
            }
        }
    }
}

impl Caller {
    /// Returns a caller with every right, for what a program does by itself.
    pub fn unrestricted() -> Self {
        Self(None)
    }

    pub(crate) fn new(
        login: Login,
        credentials: Option<Credentials>,
        origin: Origin,
        call: String,
    ) -> Self {
        let (session, required, denial, changes) = Default::default();
        Self(Some(Arc::new(Request {
            login,
            credentials,
            session,
            proof: Proof::default(),
            origin,
            call,
            required,
            denial,
            changes,
        })))
    }

    /// Returns the caller with the present credentials of a session.
    pub(crate) async fn of_session(
        login: Login,
        session: Arc<dyn Session>,
        origin: Origin,
        call: String,
    ) -> Result<Self, Denial> {
        let credentials = Some(session.credentials().await.map_err(Denial::of_session)?);
        let session = Some(session);
        let (required, denial, changes) = Default::default();
        let request = Request {
            login,
            credentials,
            session,
            proof: Proof::default(),
            origin,
            call,
            required,
            denial,
            changes,
        };
        Ok(Self(Some(Arc::new(request))))
    }

    /// Whether the caller has every right, because no login is needed.
    pub fn is_unrestricted(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the credentials, for a request that is passed on to another server.
    pub fn credentials(&self) -> Option<&Credentials> {
        self.0.as_ref()?.credentials.as_ref()
    }

    /// Returns the principal, such as `User:alice`, once the login has been checked.
    pub fn principal(&self) -> Option<String> {
        self.0
            .as_ref()
            .filter(|request| request.proof.account.get().is_some())
            .map(|request| request.audit_name())
    }

    /// Returns the owner for work that outlives this request. `None` if no ACLs limit the caller:
    /// without a login, or with users from a file.
    pub async fn owner(&self) -> Result<Option<Owner>, Denial> {
        let Some(request) = &self.0 else {
            return Ok(None);
        };
        self.has(&[]).await?;

        let account = request
            .proof
            .account
            .get()
            .expect("the login has just been checked");
        let late = |_| {
            Err(LoginError::Unavailable(format!(
                "the ACLs were not read within {TIMEOUT:?}"
            )))
        };
        let owner = tokio::time::timeout(TIMEOUT, account.owner())
            .await
            .unwrap_or_else(late);
        request.note(owner.map_err(Denial::from))
    }

    /// Refuses a caller who may do this with no topic at all. It is for work that comes before the
    /// topic's name is known, and replaces no check of that name.
    pub async fn require_on_some_topic(&self, operation: Operation) -> Result<(), Denial> {
        self.has(&[]).await?;
        let account = self.0.as_ref().and_then(|it| it.proof.account.get());
        match account {
            Some(account) if !account.may_use_some_topic(operation).await? => {
                self.require(&[operation.on_any_topic()]).await
            }
            _ => Ok(()),
        }
    }

    /// Shares the credentials with this user's other requests of the same stream, if the login has
    /// been checked.
    pub(crate) fn join_stream(&self, id: &str) {
        if let (Some(request), Some(principal), Some(credentials)) =
            (&self.0, self.principal(), self.credentials())
        {
            request
                .proof
                .renewed
                .get_or_init(|| request.login.renew(principal, id, credentials));
        }
    }

    /// Checks that the caller has logged in and has all these rights.
    ///
    /// If this fails, the denial becomes the response, whatever error the handler returns. If it
    /// succeeds, a streaming response or a web socket ends when the caller loses one of the rights.
    pub async fn require(&self, rights: &[Right]) -> Result<(), Denial> {
        let Some(request) = &self.0 else {
            return Ok(());
        };
        request.note(self.check(rights).await)?;
        request.required.lock().extend(rights.iter().cloned());
        request.changes.lock().latest = rights.iter().cloned().collect_set();
        Ok(())
    }

    /// Tells the audit log that the step is done for which rights were [required](Self::require)
    /// last. It gets a line if it `is_change` or one of them allows a change, also if the request
    /// fails later. `detail` says what the step was, and must have no secret.
    ///
    /// A request without such steps gets one line with all its rights, if it succeeds.
    pub fn audit_step(&self, is_change: bool, detail: impl FnOnce() -> String) {
        let Some(request) = &self.0 else { return };
        let mut changes = request.changes.lock();
        let resource = changed_resource(&std::mem::take(&mut changes.latest), is_change);
        // An owner needs no right for a change.
        if let Some(resource) = resource.or_else(|| is_change.then(String::new)) {
            changes.are_audited = true;
            request.audit_change(&resource, &detail(), true);
        }
    }

    /// Gives the request a line in the audit log unless it fails, whatever rights it requires.
    /// `detail` must have no secret.
    pub fn describe_change(&self, detail: String) {
        if let Some(request) = &self.0 {
            request.changes.lock().detail = Some(detail);
        }
    }

    /// Tells the audit log that the request changes nothing, although it has required a right that
    /// allows changes.
    pub fn audit_no_change(&self) {
        if let Some(request) = &self.0 {
            *request.changes.lock() = Changes {
                are_audited: true,
                ..Changes::default()
            };
        }
    }

    /// Tells the audit log that records of a topic are read for the caller, if the port audits
    /// reads.
    pub fn audit_read(&self, topic: &str) {
        if let Some(request) = self.0.as_ref().filter(|it| it.login.audits_reads) {
            audit::read(request.actor(&request.audit_name()), &request.call, topic);
        }
    }

    /// Tells the audit log that this request has ended a session of `principal`.
    pub fn audit_logout(&self, principal: &str) {
        if let Some(request) = &self.0 {
            audit::logout(request.actor(principal));
        }
    }

    /// Tells the audit log that a login has failed which the handler itself carries out. `reason`
    /// must have no secret.
    pub fn audit_failed_login(&self, mechanism: &str, reason: &str) {
        if let Some(request) = &self.0 {
            audit::failed_login(request.actor(""), mechanism, reason);
        }
    }

    /// Returns the address of the client, also behind trusted proxies. `None` on a port without a
    /// login.
    pub fn address(&self) -> Option<IpAddr> {
        self.0.as_ref().map(|request| request.origin.address)
    }

    /// Returns for each right whether the caller has it, so that a list can leave out what the
    /// caller may not see.
    pub async fn has(&self, rights: &[Right]) -> Result<Vec<bool>, Denial> {
        let Some(request) = &self.0 else {
            return Ok(vec![true; rights.len()]);
        };
        request.note(request.has(rights).await)
    }

    async fn check(&self, rights: &[Right]) -> Result<(), Denial> {
        let Some(request) = &self.0 else {
            return Ok(());
        };
        match rights
            .iter()
            .zip(request.has(rights).await?)
            .find(|(_, has)| !has)
        {
            Some((right, _)) => Err(Denial::new(
                StatusCode::FORBIDDEN,
                format!("{self} needs the right {right}"),
            )),
            None => Ok(()),
        }
    }

    /// Returns the latest denial of this request.
    pub(crate) fn denial(&self) -> Option<Denial> {
        self.0.as_ref()?.denial.lock().clone()
    }

    /// Tells the audit log that the request has succeeded, or may have.
    pub(crate) fn audit_end(&self, is_certain: bool) {
        let Some(request) = &self.0 else { return };
        let Changes {
            latest,
            are_audited,
            detail,
        } = std::mem::take(&mut *request.changes.lock());
        let resource = match (are_audited, is_certain) {
            (false, _) => changed_resource(&request.required.lock(), false),
            (true, false) => changed_resource(&latest, false),
            (true, true) => None,
        };

        if resource.is_some() || detail.is_some() {
            request.audit_change(
                &resource.unwrap_or_default(),
                &detail.unwrap_or_default(),
                is_certain,
            );
        }
    }

    /// Tells the audit log of a denial, without changing the response.
    pub fn audit_denial(&self, resource: &str) {
        if let Some(request) = &self.0 {
            audit::denial(
                request.actor(&request.audit_name()),
                &excerpt(&request.call),
                resource,
            );
        }
    }

    /// Waits until the caller no longer has what the request has required.
    pub async fn revoked(&self) -> Denial {
        let Some(request) = &self.0 else {
            return std::future::pending().await;
        };
        let mut missed = 0;
        loop {
            tokio::time::sleep(request.login.rights_lifetime).await;
            let required: Vec<_> = request.required.lock().iter().cloned().collect();
            match self.check(&required).await {
                Ok(()) => missed = 0,
                Err(denial) if denial.status.is_server_error() && missed < MAX_MISSED_CHECKS => {
                    missed += 1;
                }
                Err(denial) => return denial,
            }
        }
    }
}

impl Request {
    async fn has(&self, rights: &[Right]) -> Result<Vec<bool>, Denial> {
        let Some(credentials) = &self.credentials else {
            let message =
                "this server needs a login: send a user name and password, or a bearer token";
            return Err(Denial::new(StatusCode::UNAUTHORIZED, message));
        };

        let renewed = match &self.session {
            Some(session) => Some(session.credentials().await.map_err(Denial::of_session)?),
            None => self.proof.renewed.get().map(|newest| newest.lock().clone()),
        };
        let credentials = renewed.as_ref().unwrap_or(credentials);
        let resources = rights
            .iter()
            .map(|right| right.resource.clone())
            .collect_set();
        let (account, found) =
            Box::pin(self.login.operations(credentials, self.origin, resources)).await?;
        self.proof.account.get_or_init(|| account);

        let has = |right: &Right| {
            found
                .get(&right.resource)
                .is_some_and(|all| all.contains(right.operation))
        };
        Ok(rights.iter().map(has).collect())
    }

    fn audit_change(&self, resource: &str, detail: &str, is_certain: bool) {
        audit::detailed_change(
            self.actor(&self.audit_name()),
            &self.call,
            resource,
            detail,
            is_certain,
        );
    }

    fn audit_name(&self) -> String {
        match self
            .proof
            .account
            .get()
            .and_then(|account| account.principal())
        {
            Some(principal) => principal.to_owned(),
            None => {
                self.credentials
                    .as_ref()
                    .map(Credentials::audit_names)
                    .unwrap_or_default()
                    .0
            }
        }
    }

    fn actor<'a>(&self, principal: &'a str) -> Actor<'a> {
        Actor {
            principal,
            address: self.origin.address,
            listener: self.origin.port,
        }
    }

    fn note<T>(&self, result: Result<T, Denial>) -> Result<T, Denial> {
        result.inspect_err(|denial| *self.denial.lock() = Some(denial.clone()))
    }
}

/// Lists the rights that allow a change, or all of them if the step `is_change`.
fn changed_resource(rights: &BTreeSet<Right>, is_change: bool) -> Option<String> {
    let reads = [
        Operation::Read,
        Operation::Describe,
        Operation::DescribeConfigs,
    ];
    let changing = rights
        .iter()
        .filter(|right| is_change || !reads.contains(&right.operation));
    let changing: Vec<_> = changing.map(Right::to_string).collect();
    (!changing.is_empty()).then(|| changing.join(", "))
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.credentials() {
            Some(credentials) => credentials.fmt(f),
            None => f.write_str("a caller without a login"),
        }
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A port with a login gives every request its caller.
impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, !> {
        Ok(parts
            .extensions
            .get()
            .cloned()
            .unwrap_or_else(Self::unrestricted))
    }
}
