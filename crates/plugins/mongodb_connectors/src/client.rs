//! A client with one connection, to a member of a replica set or to a router.
//!
//! It repeats nothing. After an outage it drops the connection, and the next request selects a
//! server again.

mod compression;
mod connection;
mod cursor;
mod login;
mod oplog;
mod preference;
mod seed_list;
mod uri;

use super::bson::{Bson, Document};
use compression::Compressor;
use connect_api::{
    Error, Result,
    connector::Step,
    resources::{self, Resource},
};
use connection::Connection;
pub(super) use cursor::Cursor;
use futures_util::{StreamExt, stream::FuturesUnordered};
pub(super) use oplog::OplogEntry;
use preference::{Mode, ReadPreference};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use transport::tls::{Identity, Pem, Roots, Tls};
pub(super) use uri::Uri;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// For this long after a timeout, requests get twice the time. So a request that is only slow ends
/// at last.
const SLOW_PERIOD: Duration = Duration::from_secs(3600);
/// MongoDB 4.2, the first with `startAfter`.
const MIN_WIRE_VERSION: i64 = 8;
const MAX_HOSTS: usize = 100;
/// Lets the connector of a team reach hosts that its connection string does not list.
const DISCOVERY: &str = "mongodb.discovery";
/// Codes of network errors, elections, shutdowns, timeouts, stale routing, lost cursors, overload
/// and a full disk.
const OUTAGES: &[i64] = &[
    6, 7, 24, 43, 46, 50, 63, 64, 89, 91, 112, 133, 134, 136, 150, 175, 189, 202, 234, 237, 262,
    365, 9001, 10107, 11600, 11601, 11602, 13388, 13435, 13436, 14031, 16500,
];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Namespace {
    pub(super) database: String,
    pub(super) collection: String,
}

impl Namespace {
    pub(super) fn new(database: &str, collection: &str) -> Self {
        Self {
            database: database.to_owned(),
            collection: collection.to_owned(),
        }
    }

    pub(super) fn parse(name: &str) -> Self {
        let (database, collection) = name.split_once('.').unwrap_or((name, ""));
        Self::new(database, collection)
    }
}

impl std::fmt::Display for Namespace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let dot = if self.collection.is_empty() { "" } else { "." };
        write!(f, "{}{dot}{}", self.database, self.collection)
    }
}

pub(super) struct Request<'a> {
    command: Document,
    /// An array of the command, with its name, whose documents are encoded already.
    pub(super) sequence: Option<(&'static str, &'a [Vec<u8>])>,
}

impl Request<'_> {
    pub(super) fn new(database: &str, command: Document) -> Self {
        Self {
            command: command.with("$db", database),
            sequence: None,
        }
    }

    pub(super) fn admin(command: &str) -> Self {
        Self::new("admin", Document::of(command, 1))
    }

    pub(super) fn find_one(namespace: &Namespace, filter: Document) -> Self {
        let command = Document::of("find", namespace.collection.as_str()).with("filter", filter);
        Self::new(
            &namespace.database,
            command.with("limit", 1).with("singleBatch", true),
        )
    }

    pub(super) fn with(mut self, name: &str, value: impl Into<Bson>) -> Self {
        self.command.set(name, value.into());
        self
    }
}

/// The path of a trust store or a key store, and its password.
pub(super) type Store<'a> = (Option<&'a str>, Option<&'a str>);

pub(super) struct Client {
    pub(super) uri: Uri,
    tls: Option<Tls>,
    may_discover: bool,
    preference: ReadPreference,
    /// The members that the last server named. They count beside the hosts of the connection
    /// string.
    members: Vec<String>,
    connection: Option<Connection>,
    /// When a request timed out last, and after how long.
    last_timeout: Option<(Instant, Duration)>,
    pub(super) last_contact: Option<Instant>,
}

impl Client {
    /// Declares the resources, and does not connect yet.
    pub(super) fn new(uri: Uri, trust_store: Store<'_>, key_store: Store<'_>) -> Result<Self> {
        for host in &uri.hosts {
            resources::require(Resource::Address(uri::with_port(host)))?;
        }
        if uri.is_srv {
            resources::require_feature(DISCOVERY)?;
        }

        let file = |path: &str| resources::require_path(path).map(|()| Pem::File(path.into()));
        let roots = trust_store
            .0
            .or(uri.option("tlscafile"))
            .map(file)
            .transpose()?;
        let identity = key_store
            .0
            .or(uri.option("tlscertificatekeyfile"))
            .map(file)
            .transpose()?;
        let has_tls = uri
            .flag("tls")
            .unwrap_or(uri.is_srv || roots.is_some() || identity.is_some());
        let mut tls = Tls {
            roots: roots.map_or(Roots::System, Roots::Pem),
            identity: identity.map(|key| Identity {
                certificates: key.clone(),
                key,
            }),
            check_host_name: uri.flag("tlsallowinvalidhostnames") != Some(true),
            ..Tls::default()
        };
        tls.roots_opening.password = trust_store.1.map(str::to_owned);
        tls.identity_opening.password = key_store.1.map(str::to_owned);
        tls.identity_opening.key_password = uri
            .option("tlscertificatekeyfilepassword")
            .map(str::to_owned);

        let may_discover = !uri.is_direct() && resources::require_feature(DISCOVERY).is_ok();
        Ok(Self {
            uri,
            tls: has_tls.then_some(tls),
            may_discover,
            preference: ReadPreference::default(),
            members: Vec::new(),
            connection: None,
            last_timeout: None,
            last_contact: None,
        })
    }

    /// Obeys the read preference of the connection string.
    pub(super) fn for_reading(mut self) -> Self {
        self.preference = self.uri.read_preference.clone();
        self
    }

    /// Fails for an outage. Any other error is in the response; see [`check`].
    pub(super) fn send<'a>(&'a mut self, mut request: Request<'a>) -> Step<'a, Result<Document>> {
        Box::pin(async move {
            // If this future is dropped, the connection goes with it, and no later request gets its
            // response.
            let mut connection = self.take_connection().await?;
            if connection.hello.is_true("secondary") {
                request = request.with("$readPreference", Document::of("mode", "primaryPreferred"));
            } else if self.preference.mode != Mode::Primary
                && request.command.get("aggregate").is_some()
            {
                request = request.with("$readPreference", self.preference.document());
            }

            let longer = self
                .last_timeout
                .filter(|(at, _)| at.elapsed() < SLOW_PERIOD)
                .map(|(_, limit)| SLOW_PERIOD.min(limit * 2));
            let limit = self
                .uri
                .timeout("sockettimeoutms")
                .or(longer)
                .unwrap_or(REQUEST_TIMEOUT);

            // A write without a session must not go on behind its repetition, or it would overwrite
            // later records.
            if request.sequence.is_some() && request.command.get("lsid").is_none() {
                request = request.with(
                    "maxTimeMS",
                    i32::try_from(limit.as_millis()).unwrap_or(i32::MAX),
                );
            }

            let Ok(response) = timeout(limit, connection.send(&request)).await else {
                self.last_timeout = Some((Instant::now(), limit));
                return Err(Error::retriable(format!(
                    "MongoDB at {} has not responded for {limit:?}",
                    connection.address
                )));
            };

            let response = response?;
            self.last_contact = Some(Instant::now());
            if let Some(outage) = find_outage(&response) {
                return Err(outage);
            }

            self.connection = Some(connection);
            Ok(response)
        })
    }

    pub(super) async fn run(&mut self, request: Request<'_>) -> Result<Document> {
        check(self.send(request).await?)
    }

    /// Returns all results of a command with a cursor.
    pub(super) async fn list(&mut self, mut request: Request<'_>) -> Result<Vec<Document>> {
        let mut all = Vec::new();
        loop {
            let cursor = Cursor::new(self.send(request).await?)?;
            for bytes in &cursor.batch {
                all.push(Document::decode(bytes)?);
            }
            if !cursor.is_open() {
                return Ok(all);
            }
            request = cursor.get_more();
        }
    }

    /// Fails as in an outage if the server does not fit any more. A cursor outlives an election,
    /// also on a member that is cut off.
    pub(super) async fn check_server(&mut self) -> Result<()> {
        let hello = self.run(Request::admin("isMaster")).await?;
        let Err(reason) = self.rank(&hello) else {
            return Ok(());
        };
        self.connection = None;
        Err(Error::retriable(format!(
            "MongoDB at {} {reason}",
            hello.text("me").unwrap_or("its address")
        )))
    }

    /// Whether the server is part of a replica set or a sharded cluster.
    pub(super) async fn is_replicated(&mut self) -> Result<bool> {
        Ok(self.hello().await?.get("setName").is_some() || self.is_router().await?)
    }

    pub(super) async fn is_router(&mut self) -> Result<bool> {
        Ok(self.hello().await?.text("msg") == Some("isdbgrid"))
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    pub(super) async fn has_retryable_writes(&mut self) -> Result<bool> {
        Ok(self.is_replicated().await? && self.uri.flag("retrywrites") != Some(false))
    }

    pub(super) fn write_concern(&self) -> Document {
        let members = self.uri.option("w").unwrap_or("majority");
        let mut concern = Document::of(
            "w",
            members
                .parse()
                .map_or_else(|_| Bson::from(members), Bson::Int32),
        );
        if let Some(journal) = self.uri.flag("journal") {
            concern.set("j", journal.into());
        }

        concern.with(
            "wtimeout",
            self.uri
                .timeout("wtimeoutms")
                .map_or(0, |limit| limit.as_millis() as i64),
        )
    }

    async fn hello(&mut self) -> Result<&Document> {
        let connection = self.take_connection().await?;
        Ok(&self.connection.insert(connection).hello)
    }

    async fn take_connection(&mut self) -> Result<Connection> {
        match self.connection.take() {
            Some(connection) => Ok(connection),
            None => Box::pin(self.connect()).await,
        }
    }

    async fn connect(&mut self) -> Result<Connection> {
        let mut uri = self.uri.clone();
        if uri.is_srv {
            Box::pin(seed_list::resolve(&mut uri, &seed_list::system_resolver()?)).await?;
        }

        let mut connection = self.select_server(&uri).await?;
        if connection.hello.int("maxWireVersion") < Some(MIN_WIRE_VERSION) {
            return Err(Error::new(format!(
                "MongoDB at {} is older than version 4.2",
                connection.address
            )));
        }

        let login = timeout(REQUEST_TIMEOUT, login::log_in(&mut connection, &uri)).await;
        login.map_err(|_| Error::retriable("MongoDB does not respond to the login"))??;
        connection.compressor = connection
            .hello
            .items("compression")
            .iter()
            .find_map(|name| Compressor::parse(name.as_str()?));
        self.members = self.members_in(&connection.hello);
        Ok(connection)
    }

    /// Asks all hosts at once, so that a silent one delays nothing.
    async fn select_server(&self, uri: &Uri) -> Result<Connection> {
        let config = self.tls.as_ref().map(Tls::client_config).transpose();
        let config = config
            .map_err(|error| Error::new("the files for TLS cannot be used").because(error))?;
        let tls = config.map(|config| TlsConnector::from(Arc::new(config)));
        let mut candidates: Vec<String> =
            uri.hosts.iter().map(|host| uri::with_port(host)).collect();
        candidates.extend_from_slice(&self.members);

        let mut known = Vec::new();
        let mut reasons = Vec::new();
        let mut handshakes = FuturesUnordered::new();
        let mut best = None::<(usize, Connection)>;
        loop {
            for address in candidates.drain(..) {
                if known.len() < MAX_HOSTS && !known.contains(&address) {
                    known.push(address.clone());
                    handshakes.push(handshake(address, uri, tls.as_ref()));
                }
            }

            match handshakes.next().await {
                Some(Ok(connection)) => {
                    candidates = self.members_in(&connection.hello);
                    match self.rank(&connection.hello) {
                        Ok(0) => return Ok(connection),
                        Ok(rank) => {
                            best = best
                                .filter(|best| best.0 <= rank)
                                .or(Some((rank, connection)));
                        }
                        Err(reason) => reasons.push(format!("{} {reason}", connection.address)),
                    }
                }
                Some(Err(reason)) => reasons.push(reason),
                None => break,
            }
        }

        best.map(|(_, connection)| connection).ok_or_else(|| {
            Error::retriable(format!("MongoDB is not available: {}", reasons.join("; ")))
        })
    }

    fn rank(&self, hello: &Document) -> Result<usize, &'static str> {
        if !hello.is_true("ismaster") && hello.get("primary").is_none() {
            return Err(if hello.get("setName").is_some() {
                "knows no primary"
            } else {
                "is in no replica set yet; run rs.initiate()"
            });
        }
        if self.uri.is_direct() {
            Ok(0)
        } else {
            self.preference.rank(hello)
        }
    }

    fn members_in(&self, hello: &Document) -> Vec<String> {
        hello
            .items("hosts")
            .iter()
            .chain(hello.items("passives"))
            .filter(|_| self.may_discover)
            .filter_map(Bson::as_str)
            .map(str::to_owned)
            .collect()
    }
}

async fn handshake(
    address: String,
    uri: &Uri,
    tls: Option<&TlsConnector>,
) -> Result<Connection, String> {
    let client = Document::of(
        "application",
        Document::of("name", uri.option("appname").unwrap_or("mainstem")),
    )
    .with(
        "driver",
        Document::of("name", "mainstem").with("version", env!("CARGO_PKG_VERSION")),
    )
    .with("os", Document::of("type", "unknown"));

    let mut request = Request::admin("isMaster").with("client", client);
    if !uri.user.is_empty() {
        request = request.with(
            "saslSupportedMechs",
            format!("{}.{}", login::source(uri), uri.user),
        );
    }

    if let Some(names) = uri.option("compressors") {
        request = request.with(
            "compression",
            Bson::Array(names.split(',').map(Bson::from).collect()),
        );
    }

    let greet = async {
        let mut connection = Connection::open(&address, tls).await?;
        connection.hello = check(connection.send(&request).await?)?;
        match uri.option("replicaset") {
            Some(name) if connection.hello.text("setName") != Some(name) => Err(Error::new(
                format!("it is no member of the replica set `{name}`"),
            )),
            _ => Ok(connection),
        }
    };

    let greeted = timeout(
        uri.timeout("connecttimeoutms").unwrap_or(CONNECT_TIMEOUT),
        greet,
    )
    .await;
    greeted
        .map_err(|_| format!("{address} does not respond"))?
        .map_err(|error: Error| format!("{address}: {error}"))
}

/// Fails if the response says that its command has failed.
pub(super) fn check(response: Document) -> Result<Document> {
    if response.int("ok") == Some(1) {
        return Ok(response);
    }
    Err(find_outage(&response).unwrap_or_else(|| Error::new(describe(&response))))
}

pub(super) fn describe(error: &Document) -> String {
    format!(
        "MongoDB reports error {}: {}",
        error.int("code").unwrap_or(0),
        error.text("errmsg").unwrap_or("no reason")
    )
}

fn find_outage(response: &Document) -> Option<Error> {
    let is_label = |label: &Bson| {
        matches!(
            label.as_str(),
            Some("RetryableWriteError" | "ResumableChangeStreamError" | "RetryableError")
        )
    };
    let has_label = response.items("errorLabels").iter().any(is_label);
    let inner = response
        .items("writeErrors")
        .iter()
        .chain(response.get("writeConcernError"));
    let mut errors = inner.filter_map(Bson::as_document).chain([response]);
    let outage = errors.find(|error| {
        error
            .int("code")
            .is_some_and(|code| has_label || OUTAGES.contains(&code))
    })?;
    Some(Error::retriable(describe(outage)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_is_temporarily_unavailable_is_asked_again() {
        let failure = |code: i32| check(Document::of("ok", 0).with("code", code)).err();
        assert!(failure(365).is_some_and(|error| error.is_retriable()));
        assert!(failure(13).is_some_and(|error| !error.is_retriable()));
    }
}
