//! Which cluster and which servers a console shows, and how its port is protected.
mod clusters;
mod oidc;
pub(crate) mod rules;

use crate::{
    login::{ClientCredentials, Provider},
    proxy::Upstream,
    records::{
        mask::{self, Mask},
        protobuf::{self, MessageTypes},
    },
};
use base::CollectOrdered;
use client::{Address, Sasl, Tls};
use config::{
    Properties,
    policy::{Notice, Policy, Refusal, Refusals},
};
use rules::TopicRules;
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};
use web::{Dialect, Security, SecuritySettings, Url};

/// The port of a console unless another is chosen.
pub const DEFAULT_PORT: u16 = 8080;

const AUTHENTICATION: &str = "mainstem.http.authentication";
const BOOTSTRAP: &str = "bootstrap.servers";
/// What the list of clusters calls the first one.
const NAME: &str = "mainstem.console.name";
/// Shows the results, errors and internal topics of SQL and Connect although there are masks, which
/// those do not apply.
pub(crate) const ALLOW_UNMASKED: &str = "mainstem.console.allow.unmasked.queries";
/// Keeps the sampler from reading records in order to count them.
const SAMPLES_OFFSETS_ONLY: &str = "mainstem.console.sample.offsets.only";
const READ_ONLY: &str = "mainstem.console.read.only";
const REGISTRY: &str = "schema.registry.url";
/// The console's own `USER:PASSWORD` for the registry, and where serializers look for it.
const REGISTRY_LOGIN: [&str; 2] = ["basic.auth.user.info", "basic.auth.credentials.source"];
const SQL: &str = "mainstem.console.sql.url";
/// The name of a Connect cluster follows it.
const CONNECT_PREFIX: &str = "mainstem.console.connect.url.";
/// `ssl.*` follows them: for all HTTP servers that the console calls, and for the registry alone.
const TLS_PREFIXES: [&str; 2] = ["mainstem.console.", "schema.registry."];
/// Without it, the provider of single sign-on gives the console its own token.
const OWN_TOKEN_ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
/// The scope of the console's own token.
const OWN_SCOPE: &str = "sasl.oauthbearer.scope";
/// Somebody is waiting for each response.
const API_TIMEOUT: Duration = Duration::from_secs(10);

/// Takes the topic, the key and the value of a record. Returns key and value as JSON, if the record
/// is a coordinator's.
pub type InternalDecoder = fn(&str, &[u8], Option<&[u8]>) -> Option<[String; 2]>;

/// Settings with which a console may run.
#[derive(Debug)]
pub struct Settings {
    pub(crate) name: String,
    pub(crate) client: client::Config,
    pub(crate) registry: Option<Upstream>,
    /// `schema.registry.ssl.*`, for the client that decodes records.
    pub(crate) registry_tls: Properties,
    pub(crate) connect: BTreeMap<String, Upstream>,
    pub(crate) sql: Option<Upstream>,
    pub(crate) is_read_only: bool,
    pub(crate) samples_offsets_only: bool,
    pub(crate) offers_demo: bool,
    pub(crate) demo_database: Option<PathBuf>,
    pub(crate) security: Security,
    pub(crate) provider: Option<Arc<Provider>>,
    pub(crate) masks: TopicRules<Mask>,
    allows_unmasked: bool,
    pub(crate) protobuf: TopicRules<MessageTypes>,
    pub(crate) internal_decoder: Option<InternalDecoder>,
    /// The further clusters, if this is the first.
    pub(crate) others: Vec<Settings>,
    notices: Vec<Notice>,
}

impl Settings {
    /// Checks the settings, and opens the certificates that they name. It connects to nothing.
    ///
    /// It takes the settings of an admin client, `mainstem.http.*`, `schema.registry.url`,
    /// `mainstem.console.sql.url`, `mainstem.console.connect.url.NAME`,
    /// `mainstem.console.read.only`, `mainstem.console.ssl.*` and `mainstem.console.oidc.*`. If the
    /// client uses SASL, the port asks for the cluster's users, unless
    /// `mainstem.http.authentication` is `none`.
    ///
    /// `mainstem.console.mask.*` and `mainstem.console.protobuf.*` are rules for topics. The
    /// settings of each further cluster begin with `mainstem.console.cluster.NAME.`.
    pub fn review(properties: &Properties) -> Result<Self, Refusals> {
        let is_own = |key: &str| {
            ["mainstem.", "schema.registry.", "basic.auth."]
                .iter()
                .any(|it| key.starts_with(it))
        };
        let (mut own, of_client): (Properties, Properties) = properties
            .clone()
            .into_iter()
            .partition(|(key, _)| is_own(key));
        let policy = Policy::new()
            .strict()
            .include("", &Dialect::Mainstem.policy());
        let policy = policy
            .obey([REGISTRY, SQL, READ_ONLY, SAMPLES_OFFSETS_ONLY])
            .obey([format!("{CONNECT_PREFIX}*")]);
        let sections =
            [clusters::PREFIX, mask::PREFIX, protobuf::PREFIX].map(|prefix| format!("{prefix}*"));
        let policy = policy.obey([NAME, ALLOW_UNMASKED]).obey(sections);
        let login = Policy::new().obey([REGISTRY_LOGIN[0]]);
        let login =
            login.refuse_unless(REGISTRY_LOGIN[1], &["USER_INFO", "URL"], "use `USER_INFO`");
        let policy = policy
            .include("", &login)
            .include("schema.registry.", &login)
            .include("", &oidc::policy());
        let policy = TLS_PREFIXES.iter().fold(policy, |policy, prefix| {
            policy.include(prefix, client::tls::policy())
        });
        let mut notices = policy.review(
            own.iter()
                .map(|(key, value)| (key.as_str(), value.as_str())),
        )?;
        let mut read = || {
            let [common, of_registry] = TLS_PREFIXES.map(|prefix| tls_settings(&own, prefix));
            let tls = read_tls(TLS_PREFIXES[0], &common)?;
            let of_registry = if of_registry.is_empty() {
                common
            } else {
                of_registry
            };
            let registry_tls = read_tls(TLS_PREFIXES[1], &of_registry)?;
            let provider = oidc::read(&own, &tls)?.map(Arc::new);
            let client = client_config(of_client.clone(), provider.as_ref(), &mut notices)?;
            if client.sasl.is_some() {
                own.entry(AUTHENTICATION.to_owned())
                    .or_insert_with(|| "cluster".to_owned());
            }

            let security = SecuritySettings::read(Dialect::Mainstem, &own)?;
            notices.extend_from_slice(security.notices());
            if security.has_certificate_users() && (client.sasl.is_some() || client.tls.is_none()) {
                let reason = "the console speaks for these users with its own certificate; use \
                     `security.protocol=SSL`";
                return Err(Refusal::new(AUTHENTICATION, "certificate", reason));
            }

            if provider.is_some() && !security.has_login() {
                let reason = "the brokers check the tokens, so single sign-on needs a listener with SASL, \
                     and a port with a login";
                return Err(Refusal::new(oidc::ISSUER, &own[oidc::ISSUER], reason));
            }

            let registry =
                registry_url(&own).map(|url| upstream(REGISTRY, &url, &registry_tls, "/subjects"));
            let with_prefix = |(key, value)| (format!("schema.registry.{key}"), value);
            let security = security.open_with_cluster(
                &client.bootstrap,
                client.tls.as_ref(),
                client.sasl.as_ref(),
            )?;
            Ok(Self {
                client,
                provider,
                registry: registry.transpose()?,
                registry_tls: of_registry.into_iter().map(with_prefix).collect_map(),
                connect: connect_clusters(&own, &tls)?,
                sql: own
                    .get(SQL)
                    .map(|url| upstream(SQL, url, &tls, "/info"))
                    .transpose()?,
                is_read_only: is_set(&own, READ_ONLY)?,
                samples_offsets_only: is_set(&own, SAMPLES_OFFSETS_ONLY)?,
                name: own
                    .get(NAME)
                    .map_or("default", |name| name.trim())
                    .to_owned(),
                masks: mask::rules(&own)?,
                allows_unmasked: is_set(&own, ALLOW_UNMASKED)?,
                protobuf: protobuf::rules(&own)?,
                internal_decoder: None,
                others: Vec::new(),
                offers_demo: false,
                demo_database: None,
                security,
                notices: std::mem::take(&mut notices),
            })
        };

        let mut first = read().map_err(|refusal: Refusal| Refusals(vec![refusal]))?;
        if first.refuses_unmasked() {
            mask::hide_quoting_topics(&mut first.masks);
        }

        clusters::add_others(&mut first, properties)?;
        Ok(first)
    }

    /// Shows the records of topics such as `__consumer_offsets` as JSON.
    #[must_use]
    pub fn with_internal_decoder(mut self, decoder: InternalDecoder) -> Self {
        self.internal_decoder = Some(decoder);
        self.others
            .iter_mut()
            .for_each(|other| other.internal_decoder = Some(decoder));
        self
    }

    /// Whether records must not reach a browser through other servers, which know nothing of masks.
    pub(crate) fn refuses_unmasked(&self) -> bool {
        !self.masks.is_empty() && !self.allows_unmasked
    }

    /// Returns the TLS of the port with the login of each cluster.
    pub fn security_of_clusters(&self) -> impl Iterator<Item = &Security> {
        std::iter::once(self)
            .chain(&self.others)
            .map(Self::security)
    }

    /// Lets the overview offer a demo, which creates topics, connectors and queries. It is for a
    /// development cluster.
    #[must_use]
    pub fn with_demo(mut self) -> Self {
        self.offers_demo = true;
        self
    }

    /// Gives the demo a sink, which writes this SQLite file on the Connect worker.
    #[must_use]
    pub fn with_demo_database(mut self, file: PathBuf) -> Self {
        self.demo_database = Some(file);
        self
    }

    /// Returns the settings without effect, which the caller must show.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// Returns the TLS and the login of the port.
    pub fn security(&self) -> &Security {
        &self.security
    }
}

/// Returns the settings `ssl.*` behind a prefix, without it.
fn tls_settings(settings: &Properties, prefix: &str) -> Properties {
    let own = settings
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value)));
    own.filter(|(key, _)| key.starts_with("ssl"))
        .map(|(key, value)| (key.to_owned(), value.clone()))
        .collect_map()
}

fn read_tls(prefix: &str, settings: &Properties) -> Result<Tls, Refusal> {
    let refuse = |reason: String| Refusal::new(&format!("{prefix}ssl.*"), "[hidden]", reason);
    let (tls, _) = Tls::from_settings(settings).map_err(|error| refuse(error.to_string()))?;
    if !settings.is_empty() {
        tls.client_config()
            .map_err(|error| refuse(terminal::with_causes(&error)))?;
    }
    Ok(tls)
}

fn client_config(
    mut properties: Properties,
    provider: Option<&Arc<Provider>>,
    notices: &mut Vec<Notice>,
) -> Result<client::Config, Refusal> {
    let mut config = client::Config {
        client_id: "mainstem-console".to_owned(),
        bootstrap_timeout: API_TIMEOUT / 2,
        api_timeout: API_TIMEOUT,
        ..client::Config::new(Vec::<Address>::new())
    };
    let mechanism = properties
        .get("sasl.mechanism")
        .or(properties.get("sasl.mechanisms"));
    let needs_tokens = mechanism.is_some_and(|it| it.trim().eq_ignore_ascii_case("OAUTHBEARER"))
        && properties
            .get(OWN_TOKEN_ENDPOINT)
            .is_none_or(|url| url.trim().is_empty());

    if let Some(provider) = provider.filter(|_| needs_tokens) {
        if !provider.has_secret() {
            let reason = "with OAUTHBEARER, the console needs it to fetch a token for its charts";
            return Err(Refusal::new(oidc::CLIENT_SECRET, "", reason));
        }
        let tokens = ClientCredentials::new(Arc::clone(provider), properties.remove(OWN_SCOPE));
        config.sasl = Some(Sasl::OauthBearer(Arc::new(tokens)));
    }

    let warnings = client::Properties::from_iter(properties).apply(&mut config);
    let warnings = warnings
        .map_err(|error| Refusal::new("client properties", "[hidden]", error.to_string()))?;
    notices.extend(warnings.into_iter().map(Notice::from));
    if config.bootstrap.is_empty() {
        return Err(Refusal::new(
            BOOTSTRAP,
            "",
            "name at least one broker, as HOST:PORT",
        ));
    }
    Ok(config)
}

/// Returns the URL with the console's own credentials, if it has some.
fn registry_url(settings: &Properties) -> Option<String> {
    let url = settings.get(REGISTRY)?;
    let login = settings
        .get(&format!("schema.registry.{}", REGISTRY_LOGIN[0]))
        .or(settings.get(REGISTRY_LOGIN[0]));
    let Some((user, password)) = login.and_then(|login| login.split_once(':')) else {
        return Some(url.clone());
    };
    let credentials = format!(
        "://{}:{}@",
        web::percent_encode(user),
        web::percent_encode(password)
    );
    Some(url.replacen("://", &credentials, 1))
}

fn upstream(key: &str, url: &str, tls: &Tls, probe: &'static str) -> Result<Upstream, Refusal> {
    let refuse = |reason: &str| Refusal::new(key, &web::without_credentials(url), reason);
    if url.contains(',') {
        return Err(refuse(
            "the console takes one URL; name one server, or a load balancer",
        ));
    }
    Ok(Upstream::new(
        Url::parse(url.trim()).map_err(|error| refuse(error.reason()))?,
        tls.clone(),
        probe,
    ))
}

fn connect_clusters(
    settings: &Properties,
    tls: &Tls,
) -> Result<BTreeMap<String, Upstream>, Refusal> {
    let mut clusters = BTreeMap::new();
    for (key, url) in settings {
        let Some(name) = key.strip_prefix(CONNECT_PREFIX) else {
            continue;
        };
        if !rules::is_name(name) {
            let reason = "the name of a Connect cluster has only letters, digits, `-` and `_`";
            return Err(Refusal::new(key, &web::without_credentials(url), reason));
        }
        clusters.insert(name.to_owned(), upstream(key, url, tls, "/connectors")?);
    }
    Ok(clusters)
}

fn is_set(settings: &Properties, key: &str) -> Result<bool, Refusal> {
    let Some(value) = settings.get(key) else {
        return Ok(false);
    };
    value
        .trim()
        .to_ascii_lowercase()
        .parse()
        .map_err(|_| Refusal::new(key, value, "use `true` or `false`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn review(pairs: &[(&str, &str)]) -> Result<Settings, Refusals> {
        let pairs = [&[(BOOTSTRAP, "localhost:1")], pairs].concat();
        Settings::review(
            &pairs
                .iter()
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
        )
    }

    #[test]
    fn a_setting_that_cannot_be_obeyed_is_refused() {
        for setting in [
            (READ_ONLY, "yes"),
            ("mainstem.console.readonly", "true"),
            (REGISTRY, "http://a:1,http://b:1"),
            ("mainstem.console.connect.url.a/b", "http://a:1"),
            (SQL, "ftp://a"),
            ("mainstem.console.mask.fields", "email"),
            ("mainstem.console.mask.a.fields", "email"),
            ("mainstem.console.mask.a.topics", "users"),
            ("mainstem.console.protobuf.a.topics", "users"),
            (
                "mainstem.console.cluster.b.schema.registry.url",
                "http://a:1",
            ),
            (
                "mainstem.console.cluster.default.bootstrap.servers",
                "localhost:2",
            ),
            (AUTHENTICATION, "cluster"),
            (oidc::ISSUER, "https://a"),
            ("mainstem.console.ssl.truststore.location", "/no/such/file"),
        ] {
            assert!(review(&[setting]).is_err(), "{setting:?}");
        }
    }

    #[test]
    fn a_cluster_with_users_gets_a_console_with_a_login() {
        let sasl = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.username", "console"),
            ("sasl.password", "secret"),
        ];
        let has_login = |pairs: &[(&str, &str)]| review(pairs).unwrap().security.login.is_some();
        assert!(has_login(&sasl));
        assert!(!has_login(
            &[&sasl[..], &[(AUTHENTICATION, "none")]].concat()
        ));
        assert!(!has_login(&[]));

        let second = [
            (
                "mainstem.console.cluster.b.bootstrap.servers",
                "localhost:2",
            ),
            (READ_ONLY, "true"),
        ];
        assert!(
            review(&[&sasl[..], &second].concat())
                .unwrap_err()
                .to_string()
                .contains("open to all")
        );
        let open = [(
            "mainstem.console.cluster.b.mainstem.http.authentication",
            "none",
        )];
        let other = review(&[&sasl[..], &second, &open].concat())
            .unwrap()
            .others
            .remove(0);
        assert!(other.is_read_only && other.client.sasl.is_none());

        let sign_on = [
            (oidc::ISSUER, "https://a"),
            ("mainstem.console.oidc.client.id", "b"),
            ("mainstem.console.oidc.console.url", "https://c/d/"),
        ];
        assert!(has_login(&[&sasl[..], &sign_on].concat()));
        for (more, expected) in [
            ((AUTHENTICATION, "none"), "a port with a login"),
            (
                ("mainstem.console.oidc.parameter.state", "1"),
                "sets this parameter itself",
            ),
            (("mainstem.console.oidc.console.url", "c"), "`https://` URL"),
            (("sasl.mechanism", "OAUTHBEARER"), oidc::CLIENT_SECRET),
        ] {
            let refusal = review(&[&sasl[..], &sign_on, &[more]].concat())
                .unwrap_err()
                .to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
