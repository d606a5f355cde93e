//! The settings of TLS and SASL as text, by the names that Kafka's Java clients and librdkafka use.
//!
//! [`apply`] reads `security.protocol`, `ssl.*` and `sasl.*` for connections to Kafka nodes.
//! [`Tls::from_settings`] reads only `ssl.*`, for other servers. [`policy`] says which of these
//! settings are obeyed, have no effect, or are refused.
//!
//! [`table`] has what other settings of a client are declared with.
mod kerberos;
mod local_secrets;
mod msk;
#[cfg(feature = "http")]
mod oauth;
mod security;
pub mod table;

use crate::{Sasl, Tls};
use ::config::policy::{Notice, Policy, Refusals, nearest};
use base::CollectOrdered;
use kerberos::KERBEROS_SETTINGS;
pub use local_secrets::{local_secrets, selects_kerberos};
pub use msk::selects_msk_login;
#[cfg(feature = "http")]
use oauth::OAUTH_SETTINGS;
#[cfg(feature = "http")]
pub use oauth::oauth_locations;
use security::{Draft, SASL_SETTINGS, TLS_SETTINGS};
use std::{collections::BTreeMap, sync::LazyLock};
use table::{fill, keys};

pub(crate) const ENDPOINT_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// Without an HTTP client, no token can be fetched.
#[cfg(not(feature = "http"))]
const OAUTH_SETTINGS: &[table::Setting<()>] = &[table::setting(ENDPOINT_URL, &[], |(), _| {
    Err("no value, or a client that is built with the feature `oauth`".to_owned())
})];

/// Why settings cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A line of the `.properties` file is not valid.
    #[error("line {line}: {reason}")]
    Syntax {
        /// The number of the line, from 1.
        line: usize,
        /// What is wrong with it.
        reason: String,
    },
    /// No client of Kafka has this setting.
    #[error("unknown setting `{key}`{}", nearest.map(|key| format!(", did you mean `{key}`?")).unwrap_or_default())]
    UnknownKey {
        /// The key as it was given.
        key: String,
        /// The most similar known key.
        nearest: Option<&'static str>,
    },
    /// The setting has a value that is not allowed.
    #[error("`{key}` cannot be `{value}`: expected {expected}")]
    BadValue {
        /// The key as it was given.
        key: String,
        /// The value, or `[hidden]` if it is a secret.
        value: String,
        /// The values that are allowed.
        expected: String,
    },
    /// Two names of the same setting have different values.
    #[error("`{first}` and `{second}` are names of the same setting, but have different values")]
    Twice {
        /// One name of the setting.
        first: String,
        /// The other name.
        second: String,
    },
    /// Another setting needs this one.
    #[error("`{key}` is required{because}")]
    Missing {
        /// The key that is missing.
        key: &'static str,
        /// The rest of the message, which says why it is required.
        because: String,
    },
    /// Two settings do not fit together.
    #[error("`{first}` and `{second}` contradict each other: {reason}")]
    Conflict {
        /// The key of one setting.
        first: &'static str,
        /// The key of the other setting.
        second: &'static str,
        /// Why they do not fit, and what to do.
        reason: String,
    },
}

const JAVA_CLASS: &str = "Java classes cannot be loaded; remove it";
const TLS_LIBRARY: &str = "the TLS library is built in, and offers a fixed set of ciphers, curves and signatures; \
     remove it";
const ONLY_CLIENT_GRANT: &str =
    "tokens are fetched only with a client id and a secret, or read from a file";
const OTHER_LOGIN: &str = "Java classes cannot be loaded; remove it, and set `sasl.oauthbearer.token.endpoint.url` \
     with a client id and a secret, or with a `file:` URL";

// The classes whose work is built in.
const LOGIN_HANDLERS: &[&str] = &[
    msk::OAUTH_HANDLER,
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
];
const RETRIEVERS: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.ClientCredentialsJwtRetriever",
    "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
    "org.apache.kafka.common.security.oauthbearer.FileJwtRetriever",
];
const VALIDATORS: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.ClientJwtValidator",
    "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
];

/// Returns the policy for all `ssl.*` settings.
pub fn tls_policy() -> &'static Policy {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| {
        Policy::new()
            .obey(keys(TLS_SETTINGS))
            .refuse(["ssl.engine.factory.class", "ssl.provider"], JAVA_CLASS)
            .refuse(
                [
                    "ssl.cipher.suites",
                    "ssl.curves.list",
                    "ssl.engine.id",
                    "ssl.engine.location",
                    "ssl.providers",
                    "ssl.secure.random.implementation",
                    "ssl.sigalgs.list",
                    "ssl_engine_callback_data",
                ],
                TLS_LIBRARY,
            )
            .refuse(
                ["ssl.crl.location"],
                "certificate revocation lists are not read; remove it",
            )
            .refuse(
                ["ssl.certificate.verify_cb"],
                "callbacks of librdkafka cannot be called; remove it",
            )
            .refuse_unless(
                "ssl.keymanager.algorithm",
                &["SunX509", "NewSunX509", "PKIX"],
                JAVA_CLASS,
            )
            .refuse_unless(
                "ssl.trustmanager.algorithm",
                &["PKIX", "SunX509"],
                JAVA_CLASS,
            )
            .refuse_unless(
                "ssl.ca.certificate.stores",
                &["Root"],
                "only the root certificates of the operating system are read; set \
                 `ssl.ca.location` instead",
            )
    });
    &POLICY
}

/// Returns the policy for `security.protocol` and all `ssl.*` and `sasl.*` settings.
pub fn policy() -> &'static Policy {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| {
        tls_policy()
            .clone()
            .obey(keys(SASL_SETTINGS))
            .obey(keys(KERBEROS_SETTINGS))
            .obey(keys(OAUTH_SETTINGS))
            .refuse_unless(
                "sasl.client.callback.handler.class",
                &[msk::CLIENT_HANDLER, msk::OAUTH_HANDLER],
                JAVA_CLASS,
            )
            .refuse(["sasl.login.class", "security.providers"], JAVA_CLASS)
            .refuse_unless(
                "sasl.login.callback.handler.class",
                LOGIN_HANDLERS,
                OTHER_LOGIN,
            )
            .refuse_unless(
                "sasl.oauthbearer.jwt.retriever.class",
                RETRIEVERS,
                OTHER_LOGIN,
            )
            .refuse_unless(
                "sasl.oauthbearer.jwt.validator.class",
                VALIDATORS,
                JAVA_CLASS,
            )
            .without_effect(
                ["sasl.kerberos.*"],
                "the Kerberos library fetches a ticket when a login with GSSAPI needs one",
            )
            // These count only beside a grant that is refused.
            .without_effect(
                [
                    "sasl.oauthbearer.assertion.*",
                    "sasl.oauthbearer.metadata.authentication.type",
                ],
                ONLY_CLIENT_GRANT,
            )
            .without_effect(
                [
                    "sasl.login.refresh.*",
                    "sasl.login.retry.*",
                    "sasl.oauthbearer.client.*",
                ],
                "no client of Kafka has this setting",
            )
            .without_effect(
                [
                    "sasl.oauthbearer.allow.unverified.audience",
                    "sasl.oauthbearer.allow.unverified.issuer",
                    "sasl.oauthbearer.clock.skew.seconds",
                    "sasl.oauthbearer.expected.audience",
                    "sasl.oauthbearer.expected.issuer",
                    "sasl.oauthbearer.jwks.*",
                    "sasl.oauthbearer.scope.claim.name",
                    "sasl.oauthbearer.sub.claim.name",
                ],
                "only brokers validate tokens",
            )
    });
    &POLICY
}

/// Returns the keys that [`apply`] reads. Of several names for a setting, it has only the first.
pub fn known_keys() -> impl Iterator<Item = &'static str> {
    let of_oauth = OAUTH_SETTINGS.iter().map(|setting| setting.key);
    SASL_SETTINGS
        .iter()
        .chain(TLS_SETTINGS)
        .map(|setting| setting.key)
        .chain(of_oauth)
        .chain(keys(KERBEROS_SETTINGS))
}

/// Judges settings by a policy, and returns those without effect.
///
/// A key that the policy does not know is an error, which suggests the most similar one of
/// `suggestions`.
pub fn review(
    policy: &Policy,
    settings: &BTreeMap<String, String>,
    suggestions: &mut dyn Iterator<Item = &'static str>,
) -> Result<Vec<Notice>, Error> {
    if let Some(key) = settings.keys().find(|key| !policy.knows(key)) {
        return Err(Error::UnknownKey {
            key: key.clone(),
            nearest: nearest(key, suggestions),
        });
    }
    policy.review(settings).map_err(|Refusals(mut refusals)| {
        let first = refusals.swap_remove(0);
        let expected = format!("its default, because {}", first.reason);
        Error::BadValue {
            key: first.key,
            value: first.value,
            expected,
        }
    })
}

/// Writes the settings of TLS and SASL to `tls` and `sasl`. Fields without a setting keep their
/// value.
///
/// Other keys are skipped, so [`review`] must come first. Returns the settings that have no effect
/// beside the others.
pub fn apply(
    settings: &BTreeMap<String, String>,
    tls: &mut Option<Tls>,
    sasl: &mut Option<Sasl>,
) -> Result<Vec<Notice>, Error> {
    let mut draft = Draft::default();
    fill(SASL_SETTINGS, settings, &mut draft)?;
    fill(KERBEROS_SETTINGS, settings, &mut draft.kerberos)?;
    fill(TLS_SETTINGS, settings, &mut draft)?;
    if settings
        .get(ENDPOINT_URL)
        .is_some_and(|url| !url.trim().is_empty())
    {
        fill(
            OAUTH_SETTINGS,
            settings,
            draft.token_endpoint.get_or_insert_default(),
        )?;
    }

    draft.finish(tls, sasl)?;
    let mut notices = if tls.is_some() {
        draft.tls_notices()
    } else {
        Vec::new()
    };
    let mut name_unused = |keys: &mut dyn Iterator<Item = &str>, reason: &str| {
        let unused = keys.filter(|key| *key != "security.protocol" && settings.contains_key(*key));
        notices.extend(unused.map(|key| Notice::new(key, reason)));
    };

    if tls.is_none() {
        name_unused(
            &mut keys(TLS_SETTINGS),
            "`security.protocol` is neither SSL nor SASL_SSL",
        );
    }

    if sasl.is_none() {
        name_unused(
            &mut keys(SASL_SETTINGS),
            "`security.protocol` is neither SASL_SSL nor SASL_PLAINTEXT",
        );
    }

    let has_kerberos = sasl.as_ref().and_then(Sasl::kerberos).is_some();
    if !has_kerberos {
        name_unused(
            &mut keys(KERBEROS_SETTINGS),
            "the client does not authenticate with GSSAPI",
        );
    }

    if has_kerberos || !matches!(sasl, Some(Sasl::OauthBearer(_))) {
        name_unused(
            &mut keys(OAUTH_SETTINGS),
            "the client does not authenticate with OAUTHBEARER",
        );
    } else if draft.token_endpoint.is_none() {
        name_unused(
            &mut keys(OAUTH_SETTINGS),
            "`sasl.oauthbearer.token.endpoint.url` is not set",
        );
    }
    Ok(notices)
}

impl Tls {
    /// Reads `ssl.*` settings, and returns also those without effect. Any other key is an error.
    ///
    /// ```
    /// use mainstem_transport::Tls;
    ///
    /// let (tls, _) = Tls::from_settings([("ssl.endpoint.identification.algorithm", "")])?;
    /// assert!(!tls.check_host_name);
    /// assert!(Tls::from_settings([("ssl.crl.location", "revoked.pem")]).is_err());
    /// # Ok::<(), mainstem_transport::settings::Error>(())
    /// ```
    pub fn from_settings(
        settings: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<(Self, Vec<Notice>), Error> {
        let owned = settings
            .into_iter()
            .map(|(key, value)| (key.as_ref().into(), value.as_ref().into()));
        read_tls(&owned.collect_map())
    }
}

fn read_tls(settings: &BTreeMap<String, String>) -> Result<(Tls, Vec<Notice>), Error> {
    let mut notices = review(tls_policy(), settings, &mut tls_policy().obeyed())?;
    let mut draft = Draft::default();
    fill(TLS_SETTINGS, settings, &mut draft)?;
    notices.extend(draft.tls_notices());
    Ok((draft.tls(Tls::default())?, notices))
}
