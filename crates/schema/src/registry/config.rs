//! The settings of the registry client, under the names that Confluent's clients use.

use crate::Error;
use ::config::policy::{Notice, Policy};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};
use transport::http::{self, Url, url::without_credentials};
use transport::{
    Tls,
    http::Proxy,
    oauth::{self, TokenSource},
    sasl::PasswordFile,
};

const PREFIX: &str = "schema.registry.";
const PASSWORD_FILE: &str = "basic.auth.password.file";
const ISSUER_URL: &str = "bearer.auth.issuer.endpoint.url";

/// How to reach a registry.
#[derive(Clone)]
pub struct Config {
    pub(super) urls: Vec<Url>,
    /// Sent with every request. They include the credentials.
    pub(super) headers: Vec<(String, String)>,
    /// Provides the bearer tokens, if they come from an identity provider.
    pub(super) tokens: Option<Arc<TokenSource>>,
    /// The user, if its password is read for each request.
    pub(super) password_file: Option<(String, PasswordFile)>,
    pub(super) http: http::Client,
    /// How often all URLs are tried again when none responds.
    pub(super) max_retries: u32,
    /// The pause before the first retry. It doubles each time.
    pub(super) retry_backoff: Duration,
    pub(super) max_retry_backoff: Duration,
    /// How long the client remembers that an id does not exist.
    pub(super) missing_id_ttl: Duration,
    /// Whether the registry is asked to normalise the schemas that are registered and looked up.
    pub(super) normalizes: bool,
    /// The proxy and the token endpoint.
    other_urls: Vec<String>,
    notices: Vec<Notice>,
}

/// Does not show the credentials.
impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config")
            .field("urls", &self.urls)
            .finish_non_exhaustive()
    }
}

/// The settings that mean the same with and without [`PREFIX`].
fn common_policy() -> Policy {
    Policy::new()
        .obey([
            "url",
            "basic.auth.credentials.source",
            "basic.auth.user.info",
            PASSWORD_FILE,
            "bearer.auth.credentials.source",
            "bearer.auth.token",
            "bearer.auth.logical.cluster",
            "bearer.auth.identity.pool.id",
            ISSUER_URL,
            "bearer.auth.client.id",
            "bearer.auth.client.secret",
            "bearer.auth.scope",
            "proxy.host",
            "proxy.port",
            "request.header.*",
            "http.connect.timeout.ms",
            "http.read.timeout.ms",
            "max.retries",
            "retries.wait.ms",
            "retries.max.wait.ms",
            "missing.id.cache.ttl.sec",
            "normalize.schemas",
        ])
        .without_effect(
            ["bearer.auth.scope.claim.name", "bearer.auth.sub.claim.name"],
            "only the registry checks the claims of a token",
        )
        .without_effect(
            ["bearer.auth.cache.expiry.buffer.seconds"],
            "a token is replaced after about four fifths of its lifetime",
        )
        .refuse(
            ["bearer.auth.*"],
            "tokens are fetched only with a client id and a secret; remove it",
        )
        .refuse(
            ["rule.executors*", "rule.actions*"],
            "the rules of a schema, such as field encryption, are not executed; remove it",
        )
        .without_effect(
            ["rule.service.loader.enable"],
            "there are no rule executors",
        )
        .without_effect(
            ["max.schemas.per.subject", "missing.cache.size"],
            "the caches have a fixed size",
        )
        .without_effect(
            [
                "missing.schema.cache.ttl.sec",
                "missing.version.cache.ttl.sec",
            ],
            "only missing ids are cached",
        )
        .without_effect(["url.randomize"], "the URLs are tried in their order")
}

impl Config {
    /// Returns the defaults for the registry at one or more comma-separated URLs.
    pub fn new(urls: &str) -> Result<Self, Error> {
        Self::read([("schema.registry.url", urls)])?
            .ok_or_else(|| Error::Setting("`schema.registry.url` is empty".to_owned()))
    }

    /// Returns the policy for the client's settings as a converter gets them: with and without
    /// `schema.registry.` in front.
    pub fn policy() -> Policy {
        Self::prefixed_policy()
            .include("", &common_policy())
            .refuse(
                ["ssl.*"],
                "the TLS settings for the registry begin with `schema.registry.ssl.`; rename it",
            )
    }

    /// Returns the policy for the settings that begin with `schema.registry.`.
    pub fn prefixed_policy() -> Policy {
        Policy::new()
            .include(PREFIX, &common_policy())
            .include(PREFIX, transport::settings::tls_policy())
    }

    /// Reads the client's settings, with or without `schema.registry.` in front. Returns `None` if
    /// there is no URL.
    ///
    /// The TLS settings need the prefix, because without it they belong to another connection. A
    /// setting of the client that [`Config::policy`] refuses is an error. The settings of others
    /// are skipped, so the caller must review them all.
    pub fn read<'a>(
        settings: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Option<Self>, Error> {
        Settings::collect(&mut settings.into_iter())?.into_config()
    }

    /// Returns the URLs that the client contacts besides the registry: its proxy and its token
    /// endpoint. They can have passwords.
    pub fn other_urls(&self) -> &[String] {
        &self.other_urls
    }

    /// Returns the settings that have no effect beside the others, which a policy cannot know. The
    /// caller must show them.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }
}

/// The client's settings by their names without the prefix, each with its key as it was given and
/// its value.
struct Settings<'a>(BTreeMap<&'a str, (&'a str, &'a str)>);

impl<'a> Settings<'a> {
    fn collect(settings: &mut dyn Iterator<Item = (&'a str, &'a str)>) -> Result<Self, Error> {
        let common = common_policy();
        let mut own = BTreeMap::new();
        for (key, value) in settings {
            if let Some(name) = key.strip_prefix(PREFIX) {
                own.insert(name, (key, value));
            } else if common.knows(key) {
                own.entry(key).or_insert((key, value));
            }
        }
        Config::policy()
            .review(own.values().copied())
            .map_err(|refusals| Error::Setting(refusals.to_string()))?;
        Ok(Self(own))
    }

    fn into_config(mut self) -> Result<Option<Config>, Error> {
        let Some(urls) = self.take("url") else {
            return Ok(None);
        };
        let urls: Vec<Url> = urls.split(',').map(parse_url).collect::<Result<_, _>>()?;
        let mut tokens = None;
        let mut other_urls = Vec::new();
        if self.get("bearer.auth.credentials.source") == Some("OAUTHBEARER") {
            let url = self.require(ISSUER_URL)?;
            tokens = Some(Arc::new(self.token_source(url)?));
            other_urls.push(url.to_owned());
        }
        let password_file = self.password_file(&urls)?;
        let mut headers = self.authentication(&urls)?;
        let custom = |(name, (_, value)): (&&str, &(&str, &str))| {
            Some((
                name.strip_prefix("request.header.")?.to_owned(),
                value.trim().to_owned(),
            ))
        };
        headers.extend(self.0.iter().filter_map(custom));

        let tls = self
            .0
            .iter()
            .filter(|(name, _)| name.starts_with("ssl"))
            .map(|(name, (_, value))| (name, value));
        let (tls, tls_notices) = Tls::from_settings(tls)
            .map_err(|error| Error::Setting(format!("schema.registry: {error}")))?;
        let mut http = http::Client::new();
        if let Some(proxy) = self.proxy()? {
            other_urls.push(proxy.reveal().to_owned());
            http = http.through(Some(proxy));
        }
        http.tls = tls;
        // As in Java, 0 means no timeout.
        let finite = |timeout: Duration| Some(timeout).filter(|timeout| !timeout.is_zero());
        http.connect_timeout =
            finite(self.millis("http.connect.timeout.ms", 10_000)?).unwrap_or(Duration::MAX);
        http.timeout = finite(self.millis("http.read.timeout.ms", 30_000)?);

        let tls_notices = tls_notices
            .into_iter()
            .map(|it| Notice::new(&format!("{PREFIX}{}", it.key), it.reason));
        Ok(Some(Config {
            urls,
            headers,
            tokens,
            password_file,
            http,
            other_urls,
            max_retries: self.number("max.retries", 2)?,
            retry_backoff: self.millis("retries.wait.ms", 400)?,
            max_retry_backoff: self.millis("retries.max.wait.ms", 20_000)?,
            missing_id_ttl: Duration::from_secs(self.number("missing.id.cache.ttl.sec", 0)?),
            normalizes: self.flag("normalize.schemas")?,
            notices: self.unused().chain(tls_notices).collect(),
        }))
    }

    /// Returns the headers that authenticate a request. Where no source is named, the credentials
    /// that are there count.
    fn authentication(&mut self, urls: &[Url]) -> Result<Vec<(String, String)>, Error> {
        let in_url = urls.iter().find_map(Url::credentials);
        match (
            self.take("bearer.auth.credentials.source"),
            self.get("basic.auth.credentials.source"),
            in_url,
        ) {
            (Some("STATIC_TOKEN"), ..) => self.bearer(),
            (Some("OAUTHBEARER"), ..) => Ok(self.bearer_targets()),
            (Some(other), ..) => Err(Error::Setting(format!(
                "`bearer.auth.credentials.source` can be STATIC_TOKEN or OAUTHBEARER, not {other}"
            ))),
            (None, Some("USER_INFO"), _) => Ok(basic(self.require("basic.auth.user.info")?)),
            (None, None | Some("URL"), Some(credentials)) => Ok(basic(credentials)),
            (None, None, None) => match self.take("basic.auth.user.info") {
                Some(credentials) => Ok(basic(credentials)),
                None if self.get("bearer.auth.token").is_some() => self.bearer(),
                None => Ok(Vec::new()),
            },
            (None, Some("URL"), None) => Ok(Vec::new()),
            (None, Some(other), _) => Err(Error::Setting(format!(
                "`basic.auth.credentials.source` can be URL or USER_INFO, not {other}"
            ))),
        }
    }

    /// The file has the password of the user whom the other settings name without one.
    fn password_file(&mut self, urls: &[Url]) -> Result<Option<(String, PasswordFile)>, Error> {
        let Some(path) = self.take(PASSWORD_FILE) else {
            return Ok(None);
        };
        let file = PasswordFile::open(path)
            .map_err(|error| Error::Setting(format!("`{PASSWORD_FILE}` is `{path}`: {error}")))?;

        let user = self
            .get("basic.auth.user.info")
            .or_else(|| urls.iter().find_map(Url::credentials));
        match user.map(|user| user.trim_end_matches(':')) {
            Some(user) if !user.contains(':') => Ok(Some((user.to_owned(), file))),
            _ => Err(Error::Setting(format!(
                "`{PASSWORD_FILE}` needs a user without a password, in `basic.auth.user.info` or \
                 in the URL"
            ))),
        }
    }

    fn bearer(&mut self) -> Result<Vec<(String, String)>, Error> {
        let token = self.require("bearer.auth.token")?;
        let mut headers = vec![("Authorization".to_owned(), format!("Bearer {token}"))];
        headers.extend(self.bearer_targets());
        Ok(headers)
    }

    /// Returns the headers that Confluent Cloud needs beside a token.
    fn bearer_targets(&mut self) -> Vec<(String, String)> {
        let mut headers = Vec::new();
        for (name, header) in [
            ("bearer.auth.logical.cluster", "target-sr-cluster"),
            ("bearer.auth.identity.pool.id", "Confluent-Identity-Pool-Id"),
        ] {
            headers.extend(
                self.take(name)
                    .map(|value| (header.to_owned(), value.to_owned())),
            );
        }
        headers
    }

    /// As in Confluent's client, the registry's TLS settings also count for the token endpoint.
    fn token_source(&mut self, url: &str) -> Result<TokenSource, Error> {
        // With a `file:` URL, whoever writes the settings of a connector could have any file sent
        // to them.
        if let Err(reason) = Url::parse_resource(url) {
            let shown = without_credentials(url);
            return Err(Error::Setting(format!(
                "`{ISSUER_URL}` is `{shown}`; expected an HTTP URL: {reason}"
            )));
        }

        let mut settings = oauth::Settings::default();
        url.clone_into(&mut settings.url);
        settings.client_id = Some(self.require("bearer.auth.client.id")?.to_owned());
        settings.client_secret = Some(self.require("bearer.auth.client.secret")?.to_owned());
        settings.scope = self.take("bearer.auth.scope").map(str::to_owned);

        // The client repeats the whole request, as `max.retries` says.
        settings.retry.max = settings.retry.initial;
        let mut tls = BTreeMap::new();
        for (name, (_, value)) in self.0.iter().filter(|(name, _)| name.starts_with("ssl.")) {
            tls.insert((*name).to_owned(), (*value).to_owned());
        }

        TokenSource::new(settings, Some(&tls))
            .map_err(|error| Error::Setting(format!("schema.registry: {error}")))
    }

    fn proxy(&mut self) -> Result<Option<Proxy>, Error> {
        let Some(host) = self.take("proxy.host") else {
            return Ok(None);
        };
        let invalid =
            |what: String| Error::Setting(format!("{what}; a proxy needs a host and a port"));
        let port = self.require("proxy.port")?;
        let port = port
            .parse()
            .map_err(|_| invalid(format!("`proxy.port` is `{port}`")))?;
        if host.contains('@') {
            return Err(invalid(
                "`proxy.host` has a login, which everybody could read".to_owned(),
            ));
        }

        let proxy = Proxy::parse(host, Some(port), ("", ""));
        proxy
            .map(Some)
            .ok_or_else(|| invalid(format!("`proxy.host` is `{host}`")))
    }

    /// Names the credentials and the settings of a proxy that were not taken.
    fn unused(&self) -> impl Iterator<Item = Notice> {
        let given = self
            .0
            .iter()
            .filter(|(_, (_, value))| !value.trim().is_empty());
        given.filter_map(|(&name, (key, _))| {
            let reason = match name {
                "basic.auth.user.info" => {
                    "it needs `basic.auth.credentials.source=USER_INFO`, and no bearer token"
                }
                "proxy.port" => "it needs `proxy.host`",
                ISSUER_URL
                | "bearer.auth.client.id"
                | "bearer.auth.client.secret"
                | "bearer.auth.scope" => "it needs `bearer.auth.credentials.source=OAUTHBEARER`",
                "bearer.auth.token"
                | "bearer.auth.logical.cluster"
                | "bearer.auth.identity.pool.id" => {
                    "it needs `bearer.auth.credentials.source=STATIC_TOKEN`"
                }
                _ => return None,
            };
            Some(Notice::new(key, reason))
        })
    }

    /// Returns a value unless it is empty.
    fn get(&self, name: &str) -> Option<&'a str> {
        self.0
            .get(name)
            .map(|(_, value)| value.trim())
            .filter(|value| !value.is_empty())
    }

    fn take(&mut self, name: &str) -> Option<&'a str> {
        let value = self.get(name);
        self.0.remove(name);
        value
    }

    fn require(&mut self, name: &str) -> Result<&'a str, Error> {
        self.take(name)
            .ok_or_else(|| Error::Setting(format!("`{name}` is missing")))
    }

    fn number<N: std::str::FromStr>(&self, name: &str, default: N) -> Result<N, Error> {
        let Some(text) = self.get(name) else {
            return Ok(default);
        };
        text.parse().map_err(|_| {
            Error::Setting(format!(
                "`{name}` is `{text}`; expected an integer of at least 0"
            ))
        })
    }

    fn flag(&self, name: &str) -> Result<bool, Error> {
        let text = self.get(name).unwrap_or("false");
        let flag = text.to_ascii_lowercase().parse();
        flag.map_err(|_| Error::Setting(format!("`{name}` is `{text}`; expected true or false")))
    }

    fn millis(&self, name: &str, default: u64) -> Result<Duration, Error> {
        self.number(name, default).map(Duration::from_millis)
    }
}

fn parse_url(text: &str) -> Result<Url, Error> {
    Url::parse(text).map_err(|reason| {
        let shown = without_credentials(text);
        Error::Setting(format!(
            "`{shown}` is not the address of a schema registry, such as http://localhost:8081: \
             {reason}"
        ))
    })
}

pub(super) fn basic(credentials: &str) -> Vec<(String, String)> {
    vec![(
        "Authorization".to_owned(),
        format!("Basic {}", BASE64.encode(credentials)),
    )]
}
