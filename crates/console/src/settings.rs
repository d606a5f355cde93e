//! Which cluster and which servers a console shows, and how its port is protected.
use crate::proxy::Upstream;
use client::Address;
use config::{
    Properties,
    policy::{Notice, Policy, Refusal, Refusals},
};
use std::{collections::BTreeMap, time::Duration};
use web::{Authenticator, ClusterUsers, Dialect, Security, SecuritySettings, Url};

/// The port of a console unless another is chosen.
pub const DEFAULT_PORT: u16 = 8080;

const AUTHENTICATION: &str = "mainstem.http.authentication";
const BOOTSTRAP: &str = "bootstrap.servers";
const READ_ONLY: &str = "mainstem.console.read.only";
const REGISTRY: &str = "schema.registry.url";
/// The console's own `USER:PASSWORD` for the registry, and where serializers look for it.
const REGISTRY_LOGIN: [&str; 2] = ["basic.auth.user.info", "basic.auth.credentials.source"];
const SQL: &str = "mainstem.console.sql.url";
/// The name of a Connect cluster follows it.
const CONNECT_PREFIX: &str = "mainstem.console.connect.url.";
/// Somebody is waiting for each response.
const API_TIMEOUT: Duration = Duration::from_secs(10);

/// Settings with which a console may run.
#[derive(Debug)]
pub struct Settings {
    pub(crate) client: client::Config,
    pub(crate) registry: Option<Upstream>,
    pub(crate) connect: BTreeMap<String, Upstream>,
    pub(crate) sql: Option<Upstream>,
    pub(crate) is_read_only: bool,
    pub(crate) offers_demo: bool,
    pub(crate) security: Security,
    notices: Vec<Notice>,
}

impl Settings {
    /// Checks the settings, and opens the certificates that they name. It connects to nothing.
    ///
    /// It takes the settings of an admin client, `mainstem.http.*`, `schema.registry.url`, `mainstem.console.sql.url`,
    /// `mainstem.console.connect.url.NAME` and `mainstem.console.read.only`. If the client uses SASL, the port asks for the
    /// cluster's users, unless `mainstem.http.authentication` is `none`.
    pub fn review(properties: &Properties) -> Result<Self, Refusals> {
        let is_own =
            |key: &str| ["mainstem.", "schema.registry.", "basic.auth."].iter().any(|it| key.starts_with(it));
        let (mut own, of_client): (Properties, Properties) =
            properties.clone().into_iter().partition(|(key, _)| is_own(key));
        let policy = Policy::new().strict().include("", &Dialect::Mainstem.policy());
        let policy = policy.obey([REGISTRY, SQL, READ_ONLY]).obey([format!("{CONNECT_PREFIX}*")]);
        let login = Policy::new().obey([REGISTRY_LOGIN[0]]);
        let login = login.refuse_unless(REGISTRY_LOGIN[1], &["USER_INFO", "URL"], "use `USER_INFO`");
        let policy = policy.include("", &login).include("schema.registry.", &login);
        let mut notices = policy.review(own.iter().map(|(key, value)| (key.as_str(), value.as_str())))?;
        let mut read = || {
            let client = client_config(&of_client, &mut notices)?;
            let users = client.sasl.as_ref().map(|sasl| {
                let users = ClusterUsers::new(client.bootstrap.clone(), client.tls.clone(), sasl);
                own.entry(AUTHENTICATION.to_owned()).or_insert_with(|| "cluster".to_owned());
                Box::new(users) as Box<dyn Authenticator>
            });
            let security = SecuritySettings::read(Dialect::Mainstem, &own)?;
            notices.extend_from_slice(security.notices());
            Ok(Self {
                client,
                registry: registry_url(&own).map(|url| upstream(REGISTRY, &url, "/subjects")).transpose()?,
                connect: connect_clusters(&own)?,
                sql: own.get(SQL).map(|url| upstream(SQL, url, "/info")).transpose()?,
                is_read_only: is_read_only(&own)?,
                offers_demo: false,
                security: security.open(users)?,
                notices: std::mem::take(&mut notices),
            })
        };
        read().map_err(|refusal: Refusal| Refusals(vec![refusal]))
    }

    /// Lets the overview offer a demo, which creates topics, connectors and queries. It is for a development cluster.
    #[must_use]
    pub fn with_demo(mut self) -> Self {
        self.offers_demo = true;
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

fn client_config(properties: &Properties, notices: &mut Vec<Notice>) -> Result<client::Config, Refusal> {
    let mut config = client::Config {
        client_id: "mainstem-console".to_owned(),
        bootstrap_timeout: API_TIMEOUT / 2,
        api_timeout: API_TIMEOUT,
        ..client::Config::new(Vec::<Address>::new())
    };
    let warnings = client::Properties::from_iter(properties.clone()).apply(&mut config);
    let warnings =
        warnings.map_err(|error| Refusal::new("client properties", "[hidden]", error.to_string()))?;
    notices.extend(warnings.into_iter().map(Notice::from));
    if config.bootstrap.is_empty() {
        return Err(Refusal::new(BOOTSTRAP, "", "name at least one broker, as HOST:PORT"));
    }
    Ok(config)
}

/// Returns the URL with the console's own credentials, if it has some.
fn registry_url(settings: &Properties) -> Option<String> {
    let url = settings.get(REGISTRY)?;
    let login =
        settings.get(&format!("schema.registry.{}", REGISTRY_LOGIN[0])).or(settings.get(REGISTRY_LOGIN[0]));
    let Some((user, password)) = login.and_then(|login| login.split_once(':')) else {
        return Some(url.clone());
    };
    let credentials = format!("://{}:{}@", web::percent_encode(user), web::percent_encode(password));
    Some(url.replacen("://", &credentials, 1))
}

fn upstream(key: &str, url: &str, probe: &'static str) -> Result<Upstream, Refusal> {
    let refuse = |reason: &str| Refusal::new(key, &web::without_credentials(url), reason);
    if url.contains(',') {
        return Err(refuse("the console takes one URL; name one server, or a load balancer"));
    }
    Ok(Upstream::new(Url::parse(url.trim()).map_err(|error| refuse(error.reason()))?, probe))
}

fn connect_clusters(settings: &Properties) -> Result<BTreeMap<String, Upstream>, Refusal> {
    let mut clusters = BTreeMap::new();
    for (key, url) in settings {
        let Some(name) = key.strip_prefix(CONNECT_PREFIX) else { continue };
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        {
            let reason = "the name of a Connect cluster has only letters, digits, `-` and `_`";
            return Err(Refusal::new(key, &web::without_credentials(url), reason));
        }
        clusters.insert(name.to_owned(), upstream(key, url, "/connectors")?);
    }
    Ok(clusters)
}

fn is_read_only(settings: &Properties) -> Result<bool, Refusal> {
    let Some(value) = settings.get(READ_ONLY) else { return Ok(false) };
    value
        .trim()
        .to_ascii_lowercase()
        .parse()
        .map_err(|_| Refusal::new(READ_ONLY, value, "use `true` or `false`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn review(pairs: &[(&str, &str)]) -> Result<Settings, Refusals> {
        let pairs = [&[(BOOTSTRAP, "localhost:1")], pairs].concat();
        Settings::review(&pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect())
    }

    #[test]
    fn a_setting_that_cannot_be_obeyed_is_refused() {
        for setting in [
            (READ_ONLY, "yes"),
            ("mainstem.console.readonly", "true"),
            (REGISTRY, "http://a:1,http://b:1"),
            ("mainstem.console.connect.url.a/b", "http://a:1"),
            (SQL, "ftp://a"),
            (AUTHENTICATION, "cluster"),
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
        assert!(!has_login(&[&sasl[..], &[(AUTHENTICATION, "none")]].concat()));
        assert!(!has_login(&[]));
    }
}
