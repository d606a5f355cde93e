//! Pure: reads the settings of TLS and of the login, under Mainstem's names and under those of
//! Kafka Connect and ksqlDB.
//!
//! Sources: KIP-208 (`listeners.https.*`), KIP-285 (Connect's Basic authentication), ksqlDB's
//! `KsqlRestConfig`.

use crate::{CertificateUsers, Listener, server::TrustedProxies};
use config::{
    Properties,
    policy::{Notice, Policy, Refusal},
};
use std::{net::IpAddr, path::PathBuf, sync::Arc};
use transport::{
    Tls,
    tls::{self, Algorithms, ClientAuth, Roots},
};

pub(super) const AUTHENTICATION: &str = "mainstem.http.authentication";
pub(super) const JAAS_FILE: &str = "mainstem.jaas.file";
pub(super) const AUDIT_TOPIC: &str = "mainstem.audit.topic.enable";
const AUDIT_READS: &str = "mainstem.audit.reads.enable";
const TRUSTED_PROXIES: &str = "mainstem.http.trusted.proxies";
const BEHIND_PROXY: &str = "mainstem.http.behind.proxy";
const CERTIFICATE_KEYS: [&str; 3] = [
    "mainstem.http.certificate.principal.mapping.rules",
    "mainstem.http.certificate.groups.attribute",
    "mainstem.http.certificate.proxy.principals",
];
const OWN_PREFIX: &str = "mainstem.http.ssl.";
const CONNECT_PREFIX: &str = "listeners.https.ssl.";
/// The prefix that the port shares with the clients of Kafka.
const SHARED_PREFIX: &str = "ssl.";
const CONNECT_EXTENSION: &str =
    "org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension";

/// Settings of TLS that only a server has, or that mean more to a server than to a client.
const SERVER_KEYS: [&str; 4] = [
    "client.auth",
    "client.authentication",
    "enabled.protocols",
    "cipher.suites",
];
/// ksqlDB's settings for renewal, which is always on.
const RENEWAL_KEYS: [&str; 2] = ["keystore.reload", "keystore.watch.location"];

/// Which names a part takes beside `mainstem.http.*`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Dialect {
    /// No others. The port has TLS if it has a certificate.
    Mainstem,
    /// Kafka Connect's. `listeners` says whether the port has TLS.
    Connect,
    /// ksqlDB's, which are also those of Confluent's schema registry. `listeners` says whether the
    /// port has TLS.
    Ksql,
}

/// What the settings of a port ask for. [`SecuritySettings::open`] reads the files that they name.
#[derive(Clone, Debug)]
pub struct SecuritySettings {
    pub(super) tls: Option<TlsSettings>,
    pub(super) users: Users,
    pub(super) certificates: Option<Arc<CertificateUsers>>,
    pub(super) open_paths: Vec<String>,
    pub(super) allows_plain_text: bool,
    pub(super) trusted_proxies: TrustedProxies,
    pub(super) writes_audit_topic: bool,
    pub(super) audits_reads: bool,
    notices: Vec<Notice>,
}

#[derive(Clone, Debug)]
pub(super) struct TlsSettings {
    pub(super) prefix: &'static str,
    pub(super) files: Tls,
    pub(super) client_auth: ClientAuth,
    pub(super) algorithms: Algorithms,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Users {
    Everybody,
    Cluster,
    /// Those of an entry of a JAAS file. `key` is the setting that asks for them.
    Jaas {
        key: &'static str,
        file: Option<PathBuf>,
        entry: String,
        roles: Option<Vec<String>>,
    },
}

impl Dialect {
    /// Returns the policy for the settings of the port alone. [`SecuritySettings::read`] judges
    /// their values.
    pub fn policy(self) -> Policy {
        let server_keys = SERVER_KEYS.map(|key| format!("ssl.{key}"));
        let tls = tls::policy().clone().obey(server_keys);
        let own = Policy::new()
            .obey([AUTHENTICATION, BEHIND_PROXY, TRUSTED_PROXIES])
            .obey([AUDIT_TOPIC, AUDIT_READS])
            .obey(CERTIFICATE_KEYS)
            .include("mainstem.http.", &tls);

        match self {
            Self::Mainstem => own,
            Self::Connect => own.include("listeners.https.", &tls).obey([
                "ssl.client.auth",
                "rest.extension.classes",
                JAAS_FILE,
            ]),
            Self::Ksql => own
                .obey([
                    "ssl.client.auth",
                    "ssl.client.authentication",
                    "ssl.keystore.reload",
                    JAAS_FILE,
                ])
                .obey([
                    "authentication.method",
                    "authentication.realm",
                    "authentication.roles",
                    "authentication.skip.paths",
                ])
                .without_effect(
                    ["ssl.keystore.watch.location"],
                    "the server watches its key store and trust store themselves",
                ),
        }
    }

    /// Whether a setting `ssl.*` belongs to the port, and the clients of Kafka must not get it
    /// because they use no TLS.
    pub fn is_only_for_port(self, key: &str, settings: &Properties) -> bool {
        let is_encrypted = |(key, value): (&String, &String)| {
            key.ends_with("security.protocol") && value.trim().to_ascii_uppercase().ends_with("SSL")
        };
        let is_obeyed = |name| {
            SERVER_KEYS.contains(&name) || tls::policy().obeyed().any(|obeyed| obeyed == key)
        };
        key.strip_prefix(SHARED_PREFIX).is_some_and(is_obeyed)
            && self
                .listener(settings)
                .is_some_and(|listener| listener.is_https)
            && self.tls_prefix(settings) == SHARED_PREFIX
            && !settings.iter().any(is_encrypted)
    }

    /// Whoever binds the listener reports an invalid one.
    fn listener(self, settings: &Properties) -> Option<Listener> {
        let text = settings
            .get("listeners")
            .filter(|_| self != Self::Mainstem)?;
        Some(Listener::parse(text).ok()?.0)
    }

    /// As in Kafka Connect, the settings of one prefix count, and those of the others do not fill
    /// its gaps.
    fn tls_prefix(self, settings: &Properties) -> &'static str {
        let has = |prefix: &str| first_with_prefix(settings, prefix).is_some();
        match self {
            Self::Connect if has(CONNECT_PREFIX) => CONNECT_PREFIX,
            Self::Connect | Self::Ksql if !has(OWN_PREFIX) => SHARED_PREFIX,
            _ => OWN_PREFIX,
        }
    }
}

impl SecuritySettings {
    /// Reads the settings of a port from all settings of its part.
    pub fn read(dialect: Dialect, settings: &Properties) -> Result<Self, Refusal> {
        let mut notices = Vec::new();
        let tls = read_tls(dialect, settings, &mut notices)?;
        let users = read_users(dialect, settings, &mut notices)?;
        let certificates = read_certificates(settings, tls.as_ref(), &mut notices)?;
        let is_behind_proxy = choice(settings, BEHIND_PROXY, &[("false", false), ("true", true)])?;

        // Kafka Connect and ksqlDB take passwords without TLS, so their settings must go on
        // working.
        let allows_plain_text = is_behind_proxy || matches!(users, Users::Jaas { .. });
        let is_on_network = dialect.listener(settings).is_some_and(|listener| {
            listener.host.is_empty()
                || listener
                    .host
                    .parse::<IpAddr>()
                    .is_ok_and(|address| !address.is_loopback())
        });

        if users == Users::Cluster && tls.is_none() && is_on_network && !allows_plain_text {
            return Err(needs_tls());
        }
        let open_paths = if dialect == Dialect::Ksql {
            list(settings, "authentication.skip.paths")
        } else {
            Vec::new()
        };
        let trusted_proxies =
            TrustedProxies::parse(&list(settings, TRUSTED_PROXIES)).map_err(|item| {
                Refusal::new(
                    TRUSTED_PROXIES,
                    item,
                    "expected IP addresses or networks, such as `10.0.0.7,10.1.0.0/16`",
                )
            })?;

        let writes_audit_topic =
            choice(settings, AUDIT_TOPIC, &[("false", false), ("true", true)])?;
        let audits_reads = choice(settings, AUDIT_READS, &[("false", false), ("true", true)])?;
        if users == Users::Everybody {
            if writes_audit_topic || audits_reads {
                let key = if audits_reads {
                    AUDIT_READS
                } else {
                    AUDIT_TOPIC
                };
                let reason = format!(
                    "a port without a login has no audit log; set `{AUTHENTICATION}=cluster`"
                );
                return Err(Refusal::new(key, "true", reason));
            }
            notices.extend(
                value(settings, TRUSTED_PROXIES)
                    .map(|_| Notice::new(TRUSTED_PROXIES, "the port has no login")),
            );
        }

        Ok(Self {
            tls,
            users,
            certificates,
            trusted_proxies,
            writes_audit_topic,
            audits_reads,
            open_paths,
            allows_plain_text,
            notices,
        })
    }

    /// Returns the settings that have no effect beside the others.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// Whether a client certificate is a login.
    pub fn has_certificate_users(&self) -> bool {
        self.certificates.is_some()
    }

    /// Whether callers must log in.
    pub fn has_login(&self) -> bool {
        self.users != Users::Everybody
    }
}

pub(super) fn needs_tls() -> Refusal {
    let reason = format!(
        "passwords would cross the network in plain text; give the port TLS, or set \
         `{BEHIND_PROXY}=true` if a proxy has it"
    );
    Refusal::new(AUTHENTICATION, "cluster", reason)
}

fn read_tls(
    dialect: Dialect,
    settings: &Properties,
    notices: &mut Vec<Notice>,
) -> Result<Option<TlsSettings>, Refusal> {
    let prefix = dialect.tls_prefix(settings);
    let client_auth = read_client_auth(settings, prefix)?;
    let is_on = match dialect {
        Dialect::Mainstem => {
            let asks = |key: &String| {
                key.starts_with(prefix) && !matches!(value(settings, key), None | Some("none"))
            };
            settings.keys().any(asks)
        }
        _ => dialect
            .listener(settings)
            .is_some_and(|listener| listener.is_https),
    };

    // A setting of the port that the chosen prefix hides must not protect less than it says.
    let asks_for_certificate = |prefix| {
        Ok::<_, Refusal>(read_client_auth(settings, prefix)?.filter(|it| it.1 != ClientAuth::None))
    };
    if !is_on {
        let stray = first_with_prefix(settings, prefix)
            .filter(|_| prefix != SHARED_PREFIX && dialect != Dialect::Mainstem)
            .map(str::to_owned);
        let shared = if dialect == Dialect::Mainstem {
            None
        } else {
            asks_for_certificate(SHARED_PREFIX)?
        };
        return match stray.or(shared.map(|(key, _)| key)) {
            Some(key) => Err(Refusal::new(
                &key,
                &settings[&key],
                "the port has no TLS; begin `listeners` with `https://`",
            )),
            None => Ok(None),
        };
    }

    if dialect != Dialect::Mainstem && prefix != SHARED_PREFIX {
        let hidden = first_with_prefix(settings, OWN_PREFIX)
            .filter(|_| prefix != OWN_PREFIX)
            .map(str::to_owned);
        let shared = asks_for_certificate(SHARED_PREFIX)?.filter(|_| client_auth.is_none());
        if let Some(key) = hidden.or(shared.map(|(key, _)| key)) {
            return Err(Refusal::new(
                &key,
                &settings[&key],
                format!("only `{prefix}*` counts for the port; use that prefix"),
            ));
        }
    }

    let refusal = |reason: String| Refusal::new(&format!("{prefix}*"), "[hidden]", reason);
    let own = settings
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value)));
    let own = own.filter(|(name, _)| !SERVER_KEYS.contains(name) && !RENEWAL_KEYS.contains(name));

    // The part's policy judges unknown ones.
    let own = own
        .map(|(name, value)| (format!("ssl.{name}"), value))
        .filter(|(key, _)| tls::policy().knows(key));
    let (files, more) = Tls::from_settings(own).map_err(|error| refusal(error.to_string()))?;
    let renamed = |notice: Notice| {
        Notice::new(
            &notice.key.replacen(SHARED_PREFIX, prefix, 1),
            "the port offers TLS 1.3, too",
        )
    };
    notices.extend(more.into_iter().map(renamed));
    if files.identity.is_none() {
        return Err(refusal(format!(
            "a port with TLS needs a certificate; set `{prefix}keystore.location`"
        )));
    }

    if let Some((key, ClientAuth::Requested | ClientAuth::Required)) = &client_auth
        && matches!(files.roots, Roots::System)
    {
        let reason = format!(
            "every certificate of a public authority would pass; set `{prefix}truststore.location`"
        );
        return Err(Refusal::new(key, &settings[key], reason));
    }

    let [protocols, suites] = ["enabled.protocols", "cipher.suites"]
        .map(|name| list(settings, &format!("{prefix}{name}")));
    let algorithms =
        Algorithms::only(&protocols, &suites).map_err(|error| refusal(error.to_string()))?;
    let client_auth = client_auth.map_or(ClientAuth::None, |(_, client_auth)| client_auth);
    Ok(Some(TlsSettings {
        prefix,
        files,
        client_auth,
        algorithms,
    }))
}

/// Returns the value with its key. As in ksqlDB, the newer name wins.
fn read_client_auth(
    settings: &Properties,
    prefix: &str,
) -> Result<Option<(String, ClientAuth)>, Refusal> {
    use ClientAuth::{None as No, Requested, Required};
    let words = [
        ("none", No),
        ("requested", Requested),
        ("required", Required),
        ("false", No),
        ("true", Required),
    ];

    let mut keys = ["client.authentication", "client.auth"]
        .into_iter()
        .map(|name| format!("{prefix}{name}"));
    let Some(key) = keys.find(|key| value(settings, key).is_some()) else {
        return Ok(None);
    };

    let client_auth = choice(settings, &key, &words)?;
    Ok(Some((key, client_auth)))
}

fn read_certificates(
    settings: &Properties,
    tls: Option<&TlsSettings>,
    notices: &mut Vec<Notice>,
) -> Result<Option<Arc<CertificateUsers>>, Refusal> {
    if !value(settings, AUTHENTICATION).is_some_and(|word| word.eq_ignore_ascii_case("certificate"))
    {
        let given = CERTIFICATE_KEYS
            .iter()
            .filter(|key| value(settings, key).is_some());
        notices
            .extend(given.map(|key| {
                Notice::new(key, "`mainstem.http.authentication` is not `certificate`")
            }));
        return Ok(None);
    }

    let refusal = |reason: String| Refusal::new(AUTHENTICATION, "certificate", reason);
    if tls.is_none_or(|tls| tls.client_auth == ClientAuth::None) {
        let prefix = tls.map_or(OWN_PREFIX, |tls| tls.prefix);
        return Err(refusal(format!(
            "the port asks for no certificate; set `{prefix}client.auth` to `requested` or \
             `required`"
        )));
    }

    let [rules, attribute, proxies] = CERTIFICATE_KEYS.map(|key| value(settings, key));
    let users = CertificateUsers::new(
        rules.unwrap_or("DEFAULT"),
        attribute.unwrap_or_default(),
        proxies.unwrap_or_default(),
    );
    Ok(Some(Arc::new(users.map_err(refusal)?)))
}

fn read_users(
    dialect: Dialect,
    settings: &Properties,
    notices: &mut Vec<Notice>,
) -> Result<Users, Refusal> {
    let is_cluster = choice(
        settings,
        AUTHENTICATION,
        &[("none", false), ("cluster", true), ("certificate", true)],
    )?;
    let file = value(settings, JAAS_FILE).map(PathBuf::from);
    let mut name_unused = |keys: &[&str], reason: &str| {
        let given = keys
            .iter()
            .filter(|key| dialect != Dialect::Mainstem && value(settings, key).is_some());
        notices.extend(given.map(|key| Notice::new(key, reason)));
    };
    let is_basic = match dialect {
        Dialect::Mainstem => false,
        Dialect::Connect => {
            let classes = list(settings, "rest.extension.classes");
            if let Some(other) = classes.iter().find(|class| *class != CONNECT_EXTENSION) {
                let reason = format!(
                    "Java classes cannot be loaded; only `{CONNECT_EXTENSION}` is built in"
                );
                return Err(Refusal::new("rest.extension.classes", other, reason));
            }
            !classes.is_empty()
        }
        Dialect::Ksql => choice(
            settings,
            "authentication.method",
            &[("NONE", false), ("BASIC", true)],
        )?,
    };

    if is_cluster {
        name_unused(
            &[JAAS_FILE, "authentication.realm", "authentication.roles"],
            "the cluster's users and ACLs decide",
        );
        return Ok(Users::Cluster);
    }

    if !is_basic {
        let keys = [
            JAAS_FILE,
            "authentication.realm",
            "authentication.roles",
            "authentication.skip.paths",
        ];
        name_unused(&keys, "the port has no login");
        return Ok(Users::Everybody);
    }

    if dialect == Dialect::Connect {
        return Ok(Users::Jaas {
            key: "rest.extension.classes",
            file,
            entry: "KafkaConnect".to_owned(),
            roles: None,
        });
    }

    let required = |key: &str, what: &str| {
        Refusal::new(
            "authentication.method",
            "BASIC",
            format!("set `{key}` to {what}"),
        )
    };

    let entry = value(settings, "authentication.realm");
    let entry = entry.ok_or_else(|| {
        required(
            "authentication.realm",
            "the name of an entry in the JAAS file",
        )
    })?;

    // In ksqlDB, the default `*` is no role and lets nobody in.
    let mut roles = list(settings, "authentication.roles");
    roles.retain(|role| role != "*");
    if roles.is_empty() {
        return Err(required(
            "authentication.roles",
            "the roles that may use the server, or to `**` for all users",
        ));
    }

    let roles = roles.iter().all(|role| role != "**").then_some(roles);
    Ok(Users::Jaas {
        key: "authentication.method",
        file,
        entry: entry.to_owned(),
        roles,
    })
}

fn value<'a>(settings: &'a Properties, key: &str) -> Option<&'a str> {
    settings
        .get(key)
        .map(|value| value.trim())
        .filter(|value| !value.is_empty())
}

fn list(settings: &Properties, key: &str) -> Vec<String> {
    let items = value(settings, key)
        .unwrap_or_default()
        .split(',')
        .map(str::trim);
    items
        .filter(|item| !item.is_empty())
        .map(str::to_owned)
        .collect()
}

fn first_with_prefix<'a>(settings: &'a Properties, prefix: &str) -> Option<&'a str> {
    settings
        .keys()
        .map(String::as_str)
        .find(|key| key.starts_with(prefix) && value(settings, key).is_some())
}

/// The first word is the default.
fn choice<T: Copy>(settings: &Properties, key: &str, words: &[(&str, T)]) -> Result<T, Refusal> {
    let given = value(settings, key).unwrap_or(words[0].0);
    let found = words
        .iter()
        .find(|(word, _)| word.eq_ignore_ascii_case(given));
    let expected = || {
        words
            .iter()
            .map(|(word, _)| *word)
            .collect::<Vec<_>>()
            .join(", ")
    };
    found
        .map(|(_, value)| *value)
        .ok_or_else(|| Refusal::new(key, given, format!("expected one of {}", expected())))
}

#[cfg(test)]
mod tests {
    use super::{Dialect::*, *};

    /// Returns the prefix and client authentication of TLS and the kind of users, or the refusal.
    fn read(dialect: Dialect, text: &str) -> String {
        match SecuritySettings::read(
            dialect,
            &config::parse_properties(&text.replace(' ', "\n")).unwrap(),
        ) {
            Ok(read) => format!(
                "{:?} {:?}",
                read.tls.map(|tls| (tls.prefix, tls.client_auth)),
                read.users
            ),
            Err(refusal) => refusal.to_string(),
        }
    }

    #[test]
    fn each_dialect_is_obeyed_or_refused() {
        let https = "listeners=https://:1 ssl.keystore.location=a";
        let cluster = "mainstem.http.authentication=cluster";
        let basic = "authentication.method=basic";
        for (dialect, text, expected) in [
            (
                Connect,
                "ssl.keystore.location=a ssl.client.auth=none".to_owned(),
                "None Everybody",
            ),
            (Connect, https.to_owned(), "Some((\"ssl.\", None))"),
            (
                Connect,
                format!("{https} listeners.https.ssl.keystore.location=b"),
                "(\"listeners.https.ssl.\", None)",
            ),
            (
                Connect,
                format!("{https} listeners.https.ssl.client.auth=none"),
                "set `listeners.https.ssl.keystore.location`",
            ),
            (
                Connect,
                format!("{https} listeners.https.ssl.keystore.location=b ssl.client.auth=required"),
                "use that prefix",
            ),
            (
                Connect,
                "listeners.https.ssl.keystore.location=b".to_owned(),
                "the port has no TLS",
            ),
            (
                Connect,
                "ssl.client.auth=required".to_owned(),
                "the port has no TLS",
            ),
            (
                Connect,
                format!("rest.extension.classes={CONNECT_EXTENSION}"),
                "entry: \"KafkaConnect\"",
            ),
            (
                Connect,
                format!("rest.extension.classes={CONNECT_EXTENSION},a.B"),
                "`rest.extension.classes=a.B`",
            ),
            (
                Connect,
                format!("{cluster} listeners=http://:1"),
                "in plain text",
            ),
            (
                Connect,
                format!("{cluster} listeners=http://:1 {BEHIND_PROXY}=true"),
                "None Cluster",
            ),
            (
                Connect,
                format!("{cluster} listeners=http://[::1]:1"),
                "None Cluster",
            ),
            (
                Ksql,
                format!("{https} ssl.client.auth=true"),
                "set `ssl.truststore.location`",
            ),
            (
                Ksql,
                format!("{https} ssl.client.authentication=REQUESTED ssl.truststore.location=b"),
                "Requested",
            ),
            (
                Ksql,
                format!("{https} ssl.enabled.protocols=TLSv1.1"),
                "expected a list with TLSv1.2",
            ),
            (
                Ksql,
                format!("{basic} authentication.realm=A authentication.roles=**"),
                "roles: None",
            ),
            (
                Ksql,
                format!("{basic} authentication.realm=A authentication.roles=a,b"),
                "Some([\"a\", \"b\"])",
            ),
            (
                Ksql,
                format!("{basic} authentication.realm=A"),
                "set `authentication.roles`",
            ),
            (
                Ksql,
                "authentication.method=BEARER".to_owned(),
                "expected one of NONE, BASIC",
            ),
            (
                Mainstem,
                format!("{https} ssl.client.auth=required"),
                "None Everybody",
            ),
            (
                Mainstem,
                "mainstem.http.ssl.keystore.location=a".to_owned(),
                "(\"mainstem.http.ssl.\", None)",
            ),
            (
                Ksql,
                format!("{https} {AUTHENTICATION}=certificate"),
                "set `ssl.client.auth`",
            ),
            (
                Mainstem,
                "mainstem.http.authentication=true".to_owned(),
                "expected one of none, cluster",
            ),
        ] {
            let result = read(dialect, &text);
            assert!(result.contains(expected), "{text}: {result}");
        }
    }
}
