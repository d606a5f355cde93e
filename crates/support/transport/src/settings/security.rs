//! The settings of TLS and SASL. They depend on each other, so they are first collected and then
//! checked together.
use super::{
    Error,
    kerberos::KerberosDraft,
    table::{Setting, Value, secret, setting},
};
#[cfg(feature = "http")]
use crate::oauth::{self, TokenSource};
use crate::{
    sasl::{
        Claim, Extensions, Jaas, Kerberos, Password, PasswordFile, Sasl, Scram, TokenProvider,
        UnsecuredTokens,
    },
    tls::{Form, Identity, Pem, Roots, StoreOptions, Tls},
};
use ::config::policy::Notice;
use base::CollectOrdered;
use security::{Mechanism, scram::Hash};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

/// The collected values.
#[derive(Default)]
pub(super) struct Draft {
    protocol: Option<Protocol>,
    mechanism: Option<&'static str>,
    pub(super) kerberos: KerberosDraft,
    username: Option<String>,
    password: Option<String>,
    jaas: Option<Jaas>,
    oauth: Option<BTreeMap<String, String>>,
    #[cfg(feature = "http")]
    pub(super) token_endpoint: Option<oauth::Settings>,
    #[cfg(not(feature = "http"))]
    pub(super) token_endpoint: Option<()>,
    is_unsecured: bool,
    extensions: Extensions,
    roots: Option<Pem>,
    keystore: Option<Pem>,
    certificates: Option<Pem>,
    key: Option<Pem>,
    any_host: bool,
    truststore_opening: StoreOptions,
    keystore_opening: StoreOptions,
    /// Keys whose values leave out TLS 1.3.
    without_tls13: Vec<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

pub(super) const SASL_SETTINGS: &[Setting<Draft>] = &[
    setting("security.protocol", &[], |d, v| {
        let words = [
            ("PLAINTEXT", Some(Protocol::Plaintext)),
            ("SSL", Some(Protocol::Ssl)),
            ("SASL_PLAINTEXT", Some(Protocol::SaslPlaintext)),
            ("SASL_SSL", Some(Protocol::SaslSsl)),
        ];
        v.choice(&mut d.protocol, &words)
    }),
    setting("sasl.mechanism", &["sasl.mechanisms"], |d, v| {
        let names = Mechanism::ALL
            .map(Mechanism::name)
            .into_iter()
            .chain([Kerberos::MECHANISM]);
        let words: Vec<_> = names.map(|name| (name, Some(name))).collect();
        v.choice(&mut d.mechanism, &words)
    }),
    setting("sasl.username", &[], |d, v| {
        v.optional_text(&mut d.username)
    }),
    secret("sasl.password", &[], |d, v| {
        v.optional_text(&mut d.password)
    }),
    secret("sasl.jaas.config", &[], |d, v| {
        d.jaas = Some(Jaas::parse(v.as_str())?);
        Ok(())
    }),
    setting("sasl.oauthbearer.config", &[], |d, v| {
        d.oauth = Some(pairs(v.as_str().split_whitespace())?);
        Ok(())
    }),
    setting("sasl.oauthbearer.extensions", &[], |d, v| {
        d.extensions = pairs(v.list())?;
        Ok(())
    }),
    setting("enable.sasl.oauthbearer.unsecure.jwt", &[], |d, v| {
        v.flag(&mut d.is_unsecured)
    }),
    // As in Java, the token endpoint decides.
    setting("sasl.oauthbearer.method", &[], |_, v| {
        v.choice(&mut (), &[("default", ()), ("oidc", ())])
    }),
];

pub(super) const TLS_SETTINGS: &[Setting<Draft>] = &[
    setting("ssl.ca.location", &["ssl.truststore.location"], |d, v| {
        file(&mut d.roots, v)
    }),
    secret(
        "ssl.ca.pem",
        &["ssl.truststore.certificates", "ssl_ca"],
        |d, v| text(&mut d.roots, v),
    ),
    setting("ssl.truststore.type", &[], |d, v| {
        form(&mut d.truststore_opening, v)
    }),
    secret("ssl.truststore.password", &[], |d, v| {
        password(&mut d.truststore_opening.password, v)
    }),
    setting("ssl.keystore.location", &[], |d, v| {
        file(&mut d.keystore, v)
    }),
    setting("ssl.keystore.type", &[], |d, v| {
        form(&mut d.keystore_opening, v)
    }),
    secret("ssl.keystore.password", &[], |d, v| {
        password(&mut d.keystore_opening.password, v)
    }),
    setting("ssl.certificate.location", &[], |d, v| {
        file(&mut d.certificates, v)
    }),
    secret(
        "ssl.certificate.pem",
        &["ssl.keystore.certificate.chain", "ssl_certificate"],
        |d, v| text(&mut d.certificates, v),
    ),
    setting("ssl.key.location", &[], |d, v| file(&mut d.key, v)),
    secret("ssl.key.pem", &["ssl.keystore.key", "ssl_key"], |d, v| {
        text(&mut d.key, v)
    }),
    secret("ssl.key.password", &[], |d, v| {
        password(&mut d.keystore_opening.key_password, v)
    }),
    setting("ssl.endpoint.identification.algorithm", &[], |d, v| {
        v.choice(
            &mut d.any_host,
            &[("https", false), ("none", true), ("", true)],
        )
        .map_err(|_| "`https`, or `none` to accept a certificate with any host name".to_owned())
    }),
    // TLS 1.2 and 1.3 are always offered. So a list is refused if it forbids 1.2, and named if it
    // only lacks 1.3.
    setting("ssl.enabled.protocols", &[], |d, v| {
        let has = |version: &str| v.list().any(|listed| listed.eq_ignore_ascii_case(version));
        if v.list().next().is_none() {
            return Ok(());
        }
        if !has("TLSv1.2") {
            return Err(
                "a list with `TLSv1.2`, because the client always offers TLS 1.2 and 1.3; \
                 restrict the versions on the server instead"
                    .to_owned(),
            );
        }
        d.without_tls13
            .extend((!has("TLSv1.3")).then_some("ssl.enabled.protocols"));
        Ok(())
    }),
    // In Java, this is the highest version.
    setting("ssl.protocol", &[], |d, v| {
        let mut has_tls13 = true;
        v.choice(
            &mut has_tls13,
            &[("TLSv1.3", true), ("TLSv1.2", false), ("TLS", true)],
        )?;
        d.without_tls13
            .extend((!has_tls13).then_some("ssl.protocol"));
        Ok(())
    }),
    setting("enable.ssl.certificate.verification", &[], |_, v| {
        v.choice(&mut (), &[("true", ())]).map_err(|_| {
            "`true`, because certificates are always checked; set `ssl.ca.location` to the \
             certificate of their issuer"
                .to_owned()
        })
    }),
];

pub(super) fn file(field: &mut Option<Pem>, value: Value<'_>) -> Result<(), String> {
    // In librdkafka, `probe` means the certificates of the operating system. They are the default
    // here.
    if !matches!(value.as_str(), "" | "probe") {
        *field = Some(Pem::File(PathBuf::from(value.as_str())));
    }
    Ok(())
}

pub(super) fn text(field: &mut Option<Pem>, value: Value<'_>) -> Result<(), String> {
    if !value.as_str().is_empty() {
        *field = Some(Pem::Text(value.as_str().to_owned()));
    }
    Ok(())
}

/// An empty password means that there is none.
fn password(field: &mut Option<String>, value: Value<'_>) -> Result<(), String> {
    *field = Some(value.as_str().to_owned()).filter(|password| !password.is_empty());
    Ok(())
}

fn form(opening: &mut StoreOptions, value: Value<'_>) -> Result<(), String> {
    let forms = [
        ("JKS", Some(Form::Java)),
        ("PKCS12", Some(Form::Java)),
        ("PEM", Some(Form::Pem)),
    ];
    value.choice(&mut opening.form, &forms).map_err(|_| {
        "`JKS`, `PKCS12` or `PEM`; to convert another store, run `keytool -importkeystore \
         -srckeystore STORE -destkeystore store.p12 -deststoretype PKCS12`"
            .to_owned()
    })
}

fn pairs<'a>(words: impl Iterator<Item = &'a str>) -> Result<BTreeMap<String, String>, String> {
    let pair = |word: &str| {
        word.split_once('=')
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
    };
    words
        .map(pair)
        .collect::<Option<_>>()
        .ok_or_else(|| "pairs of NAME=VALUE".to_owned())
}

impl Draft {
    /// Writes the settings. Fields without a setting keep the value that the program has set.
    pub(super) fn finish(
        &self,
        tls: &mut Option<Tls>,
        sasl: &mut Option<Sasl>,
    ) -> Result<(), Error> {
        let (is_encrypted, has_sasl) = match self.protocol {
            Some(Protocol::Plaintext) => (false, false),
            Some(Protocol::Ssl) => (true, false),
            Some(Protocol::SaslPlaintext) => (false, true),
            Some(Protocol::SaslSsl) => (true, true),
            None => (tls.is_some(), sasl.is_some()),
        };

        if self.protocol.is_none() {
            self.check_without_protocol(is_encrypted, has_sasl)?;
        }
        let new_sasl = if has_sasl {
            Some(self.sasl(sasl.clone())?)
        } else {
            None
        };
        *tls = if is_encrypted {
            Some(self.tls(tls.clone().unwrap_or_default())?)
        } else {
            None
        };
        *sasl = new_sasl;
        Ok(())
    }

    /// Fails if other settings need `security.protocol`. Without it, Kafka's default PLAINTEXT
    /// would ignore them.
    fn check_without_protocol(&self, is_encrypted: bool, has_sasl: bool) -> Result<(), Error> {
        let ignored = [
            ("sasl.mechanism", !has_sasl && self.mechanism.is_some()),
            ("sasl.jaas.config", !has_sasl && self.jaas.is_some()),
            ("sasl.username", !has_sasl && self.username.is_some()),
            (
                super::ENDPOINT_URL,
                !has_sasl && self.token_endpoint.is_some(),
            ),
            ("ssl.ca.location", !is_encrypted && self.roots.is_some()),
            (
                "ssl.keystore.location",
                !is_encrypted && (self.keystore.is_some() || self.certificates.is_some()),
            ),
        ];

        let Some((first, _)) = ignored.into_iter().find(|(_, is_ignored)| *is_ignored) else {
            return Ok(());
        };
        let because = format!(
            ", because its default PLAINTEXT ignores `{first}`; set it to `SSL`, `SASL_SSL` or \
             `SASL_PLAINTEXT`"
        );
        Err(Error::Missing {
            key: "security.protocol",
            because,
        })
    }

    /// Returns the settings of TLS that have no effect.
    pub(super) fn tls_notices(&self) -> Vec<Notice> {
        let reason = "the client offers TLS 1.3 as well as 1.2";
        self.without_tls13
            .iter()
            .map(|key| Notice::new(key, reason))
            .collect()
    }

    pub(super) fn tls(&self, mut tls: Tls) -> Result<Tls, Error> {
        if let Some(pem) = &self.roots {
            tls.roots = Roots::Pem(pem.clone());
            tls.roots_opening = self.truststore_opening.clone();
        }

        if self.any_host {
            tls.check_host_name = false;
        }
        let certificates = self.certificates.as_ref().or(self.keystore.as_ref());
        let key = self.key.as_ref().or(self.keystore.as_ref());
        match (certificates, key) {
            (Some(certificates), Some(key)) => {
                tls.identity = Some(Identity {
                    certificates: certificates.clone(),
                    key: key.clone(),
                });
                tls.identity_opening = self.keystore_opening.clone();
                if self.certificates.is_some() || self.key.is_some() {
                    // `ssl.keystore.type` is only about the key store.
                    tls.identity_opening.form = None;
                }
            }
            (None, None) => {}
            (Some(_), None) => {
                let because = ", because a certificate needs its private key".to_owned();
                return Err(Error::Missing {
                    key: "ssl.key.location",
                    because,
                });
            }
            (None, Some(_)) => {
                let because = ", because a private key needs its certificate".to_owned();
                return Err(Error::Missing {
                    key: "ssl.certificate.location",
                    because,
                });
            }
        }
        Ok(tls)
    }

    fn sasl(&self, in_code: Option<Sasl>) -> Result<Sasl, Error> {
        let named = self
            .mechanism
            .or(in_code.as_ref().map(Sasl::mechanism_name));
        let by_default = || {
            self.kerberos
                .has_login_module(self.jaas.as_ref())
                .then_some(Kerberos::MECHANISM)
        };
        let Some(name) = named.or_else(by_default) else {
            let because = ", because there is no login module for its default; set it to `PLAIN`, \
                 `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER` or `GSSAPI`"
                .to_owned();
            return Err(Error::Missing {
                key: "sasl.mechanism",
                because,
            });
        };

        let in_code = in_code.filter(|sasl| sasl.mechanism_name() == name);
        let Ok(mechanism) = name.parse::<Mechanism>() else {
            let jaas = self.jaas_of("Krb5LoginModule")?;
            let in_code = in_code.as_ref().and_then(Sasl::kerberos);
            return self.kerberos.finish(jaas, in_code).map(Sasl::gssapi);
        };

        match mechanism {
            Mechanism::OauthBearer => self
                .token_provider()?
                .map(Sasl::OauthBearer)
                .or(in_code)
                .ok_or_else(|| {
                    let because =
                        " for OAUTHBEARER, or your program must provide signed tokens itself"
                            .to_owned();
                    Error::Missing {
                        key: super::ENDPOINT_URL,
                        because,
                    }
                }),
            Mechanism::Plain => {
                let Some((username, password, _)) =
                    self.user("PlainLoginModule", in_code.is_some())?
                else {
                    return Ok(
                        in_code.expect("the user can be missing only if the program has set one")
                    );
                };
                Ok(Sasl::Plain { username, password })
            }
            Mechanism::Scram(hash) => {
                let Some((username, password, is_token)) =
                    self.user("ScramLoginModule", in_code.is_some())?
                else {
                    return Ok(
                        in_code.expect("the user can be missing only if the program has set one")
                    );
                };

                let scram = Scram {
                    username,
                    password,
                    is_delegation_token: is_token,
                };
                Ok(match hash {
                    Hash::Sha256 => Sasl::ScramSha256(scram),
                    Hash::Sha512 => Sasl::ScramSha512(scram),
                })
            }
        }
    }

    /// Returns the user, the password, and whether they belong to a delegation token. `None` is
    /// possible only with `may_miss`.
    fn user(
        &self,
        module: &'static str,
        may_miss: bool,
    ) -> Result<Option<(String, Password, bool)>, Error> {
        let jaas = self.jaas_of(module)?;
        let of_jaas = |name: &str| jaas.and_then(|jaas| jaas.options.get(name).cloned());
        let username = self.username.clone().or_else(|| of_jaas("username"));
        let password = self.password.clone().or_else(|| of_jaas("password"));
        let password = match (password, of_jaas("passwordFile")) {
            (None, Some(path)) => Some(password_in(&path)?),
            (given, _) => given.map(Password::from),
        };
        let is_token = of_jaas("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let because = || ", or a user name and password in `sasl.jaas.config`".to_owned();

        match (username, password) {
            (Some(username), Some(password)) => Ok(Some((username, password, is_token))),
            (None, None) if may_miss => Ok(None),
            (None, _) => Err(Error::Missing {
                key: "sasl.username",
                because: because(),
            }),
            (_, None) => Err(Error::Missing {
                key: "sasl.password",
                because: because(),
            }),
        }
    }

    /// Returns the login module. It must be the one for the mechanism.
    fn jaas_of(&self, module: &'static str) -> Result<Option<&Jaas>, Error> {
        match &self.jaas {
            Some(jaas) if jaas.module != module => Err(Error::Conflict {
                first: "sasl.mechanism",
                second: "sasl.jaas.config",
                reason: format!(
                    "the first needs {module}, but the second has {}",
                    jaas.module
                ),
            }),
            jaas => Ok(jaas.as_ref()),
        }
    }

    fn token_provider(&self) -> Result<Option<Arc<dyn TokenProvider>>, Error> {
        let jaas = self.jaas_of("OAuthBearerLoginModule")?;
        #[cfg(feature = "http")]
        if let Some(settings) = self.token_endpoint.clone() {
            let settings = oauth::Settings {
                extensions: self.extensions.clone(),
                ..settings
            };
            return Ok(Some(Arc::new(TokenSource::new(
                settings,
                jaas.map(|jaas| &jaas.options),
            )?)));
        }

        let mut tokens = match (&self.oauth, jaas) {
            (Some(pairs), _) if self.is_unsecured => of_librdkafka(pairs)?,
            (Some(_), _) => {
                return Err(Error::Missing {
                    key: "enable.sasl.oauthbearer.unsecure.jwt",
                    because:
                        ", because `sasl.oauthbearer.config` creates unsigned tokens; set it to \
                         `true`"
                            .to_owned(),
                });
            }
            (None, Some(jaas)) => match of_java(jaas)? {
                Some(tokens) => tokens,
                None => return Ok(None),
            },
            (None, None) => return Ok(None),
        };
        tokens.extensions.extend(self.extensions.clone());
        Ok(Some(Arc::new(tokens)))
    }
}

fn password_in(path: &str) -> Result<Password, Error> {
    let file = PasswordFile::open(path).map_err(|error| Error::BadValue {
        key: "sasl.jaas.config".to_owned(),
        value: format!("passwordFile={path}"),
        expected: format!("a file with a password: {error}"),
    })?;
    Ok(Password::in_file(file))
}

/// Reads the options of Java's unsecured login. `None` if there are none.
fn of_java(jaas: &Jaas) -> Result<Option<UnsecuredTokens>, Error> {
    let bad = |key: &str, expected: &str| Error::BadValue {
        key: "sasl.jaas.config".to_owned(),
        value: key.to_owned(),
        expected: expected.to_owned(),
    };
    let mut tokens = UnsecuredTokens {
        claims: BTreeMap::new(),
        lifetime: Duration::from_secs(3600),
        extensions: Extensions::new(),
    };

    for (option, value) in &jaas.options {
        let (kind, name) = option.split_once('_').unwrap_or((option, ""));
        let claim = match kind {
            "unsecuredLoginStringClaim" => Claim::Text(value.clone()),
            "unsecuredLoginNumberClaim" => {
                let number = value.parse().ok().filter(|number: &f64| number.is_finite());
                Claim::Number(number.ok_or_else(|| bad(option, "a number as its value"))?)
            }
            // The first character is the separator.
            "unsecuredLoginListClaim" => {
                let separator = value
                    .chars()
                    .next()
                    .ok_or_else(|| bad(option, "a list that begins with its separator"))?;
                let list = value[separator.len_utf8()..].split(separator);
                Claim::List(
                    list.filter(|part| !part.is_empty())
                        .map(str::to_owned)
                        .collect(),
                )
            }
            "unsecuredLoginLifetimeSeconds" => {
                let seconds = value
                    .parse()
                    .map_err(|_| bad(option, "a whole number as its value"))?;
                tokens.lifetime = Duration::from_secs(seconds);
                continue;
            }
            "unsecuredLoginExtension" => {
                tokens.extensions.insert(name.to_owned(), value.clone());
                continue;
            }
            _ => continue,
        };
        tokens.claims.insert(name.to_owned(), claim);
    }
    Ok(Some(tokens).filter(|tokens| !tokens.claims.is_empty()))
}

/// Reads librdkafka's `sasl.oauthbearer.config`.
fn of_librdkafka(pairs: &BTreeMap<String, String>) -> Result<UnsecuredTokens, Error> {
    let bad = |value: &str, expected: &str| Error::BadValue {
        key: "sasl.oauthbearer.config".to_owned(),
        value: value.to_owned(),
        expected: expected.to_owned(),
    };
    let get = |name: &str| pairs.get(name).map(String::as_str);
    let principal = get("principal").ok_or_else(|| bad("...", "`principal=NAME` in it"))?;
    let claim = get("principalClaimName").unwrap_or("sub");
    let mut claims = BTreeMap::from([(claim.to_owned(), Claim::Text(principal.to_owned()))]);

    if let Some(scope) = get("scope") {
        let list = scope.split(',').map(str::to_owned).collect();
        claims.insert(
            get("scopeClaimName").unwrap_or("scope").to_owned(),
            Claim::List(list),
        );
    }

    let seconds = get("lifeSeconds").map_or(Ok(3600), str::parse);
    let seconds = seconds.map_err(|_| {
        bad(
            get("lifeSeconds").unwrap_or_default(),
            "whole seconds in `lifeSeconds`",
        )
    })?;
    let extensions = pairs
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("extension_")?, value)));
    let extensions = extensions
        .map(|(name, value)| (name.to_owned(), value.clone()))
        .collect_map();
    Ok(UnsecuredTokens {
        claims,
        lifetime: Duration::from_secs(seconds),
        extensions,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, settings};

    fn apply_to(config: &mut Config, text: &str) -> Result<Vec<String>, Error> {
        let values = ::config::parse_properties(text).unwrap();
        let mut notices =
            settings::review(settings::policy(), &values, &mut settings::known_keys())?;
        notices.extend(settings::apply(&values, &mut config.tls, &mut config.sasl)?);
        Ok(notices.into_iter().map(|notice| notice.key).collect())
    }

    fn apply(text: &str) -> Result<Config, Error> {
        let mut config = Config::default();
        apply_to(&mut config, text)?;
        Ok(config)
    }

    #[test]
    fn a_setting_that_protects_data_is_obeyed_or_refused() {
        for (setting, expected) in [
            ("ssl.enabled.protocols=TLSv1.2,TLSv1.3", Ok(0)),
            ("ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1", Ok(1)),
            ("ssl.enabled.protocols=TLSv1.3", Err(())),
            ("ssl.protocol=TLSv1.3", Ok(0)),
            ("ssl.protocol=TLSv1.2", Ok(1)),
            ("ssl.protocol=SSLv3", Err(())),
            ("ssl.cipher.suites=", Ok(0)),
            ("ssl.cipher.suites=TLS_AES_256_GCM_SHA384", Err(())),
            ("ssl.crl.location=revoked.pem", Err(())),
            ("ssl.trustmanager.algorithm=PKIX", Ok(0)),
            ("ssl.trustmanager.algorithm=Spiffe", Err(())),
            ("sasl.login.callback.handler.class=a.Handler", Err(())),
            ("sasl.oauthbearer.token.endpoint.url=https://a", Ok(1)),
            ("sasl.kerberos.service.name=kafka", Ok(1)),
            ("sasl.username=u", Ok(1)),
        ] {
            let notices = apply_to(
                &mut Config::default(),
                &format!("security.protocol=SSL\n{setting}"),
            );
            assert_eq!(
                notices.map(|notices| notices.len()).map_err(drop),
                expected,
                "{setting}"
            );
        }
    }

    #[test]
    fn settings_apply_to_the_protocol_that_code_has_set() {
        let sasl = Sasl::Plain {
            username: "old".to_owned(),
            password: "old".into(),
        };
        let mut config = Config {
            tls: Some(Tls::default()),
            sasl: Some(sasl),
            ..Config::default()
        };
        apply_to(
            &mut config,
            "ssl.ca.location=/ca.pem\nsasl.username=new\nsasl.password=p",
        )
        .unwrap();
        assert!(matches!(
            config.tls,
            Some(Tls {
                roots: Roots::Pem(_),
                ..
            })
        ));
        assert!(matches!(&config.sasl, Some(Sasl::Plain { username, .. }) if username == "new"));
        config.tls = None;
        assert!(matches!(
            apply_to(&mut config, "ssl.ca.location=/ca.pem"),
            Err(Error::Missing { .. })
        ));
    }

    #[test]
    fn tls_alone_takes_no_other_settings() {
        let (tls, notices) = Tls::from_settings([("ssl.truststore.location", "/ca.pem")]).unwrap();
        assert!(matches!(tls.roots, Roots::Pem(_)) && notices.is_empty());
        let error = Tls::from_settings([("ssl.truststore.locaton", "/ca.pem")]).unwrap_err();
        assert!(matches!(
            error,
            Error::UnknownKey {
                nearest: Some("ssl.truststore.location"),
                ..
            }
        ));
    }

    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
    const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
    const OAUTH: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";

    #[test]
    fn both_families_make_the_same_credentials() {
        let user = "username=\"u\" password=\"p\"";
        for (java, librdkafka) in [
            (
                format!(
                    "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} required {user};"
                ),
                "security.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=u\nsasl.password=p",
            ),
            (
                format!(
                    "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n\
                     sasl.jaas.config={SCRAM} required {user};"
                ),
                "security.protocol=sasl_plaintext\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=u\nsasl.password=p",
            ),
            (
                format!(
                    "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config={OAUTH} required \
                     unsecuredLoginStringClaim_sub=\"alice\" unsecuredLoginListClaim_scope=\",a,b\" \
                     unsecuredLoginLifetimeSeconds=\"60\" unsecuredLoginExtension_traceId=\"7\";"
                ),
                "security.protocol=sasl_plaintext\nsasl.mechanisms=OAUTHBEARER\n\
                 enable.sasl.oauthbearer.unsecure.jwt=true\n\
                 sasl.oauthbearer.config=principal=alice scope=a,b lifeSeconds=60 extension_traceId=7",
            ),
            (
                "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=/ca.pem"
                    .to_owned(),
                "security.protocol=ssl\nssl.truststore.type=pem\nssl.ca.location=/ca.pem",
            ),
            (
                "security.protocol=SSL\nssl.keystore.location=/me.pem".to_owned(),
                "security.protocol=ssl\nssl.certificate.location=/me.pem\nssl.key.location=/me.pem",
            ),
            (
                "security.protocol=SSL\nssl.endpoint.identification.algorithm=".to_owned(),
                "security.protocol=ssl\nssl.endpoint.identification.algorithm=none",
            ),
        ] {
            let [java, librdkafka] = [java.as_str(), librdkafka].map(|text| {
                let config = apply(text).unwrap_or_else(|error| panic!("{text}: {error}"));
                format!("{:?} {:?}", config.tls, config.sasl)
            });
            assert_eq!(java, librdkafka);
        }
    }

    #[test]
    fn the_protocol_says_what_is_used() {
        for (protocol, is_encrypted, has_sasl) in [
            ("PLAINTEXT", false, false),
            ("SSL", true, false),
            ("SASL_PLAINTEXT", false, true),
            ("SASL_SSL", true, true),
        ] {
            let rest =
                "sasl.mechanism=PLAIN\nsasl.username=u\nsasl.password=p\nssl.ca.location=/ca.pem";
            let config = apply(&format!("security.protocol={protocol}\n{rest}")).unwrap();
            assert_eq!(
                (config.tls.is_some(), config.sasl.is_some()),
                (is_encrypted, has_sasl),
                "{protocol}"
            );
        }
    }

    #[test]
    fn what_code_has_set_stands_where_no_key_says_otherwise() {
        let sasl = Some(Sasl::OauthBearer(Arc::new(UnsecuredTokens::of("alice"))));
        let mut config = Config {
            sasl,
            ..Config::default()
        };
        let text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER";
        apply_to(&mut config, text).unwrap();
        assert!(matches!(config.sasl, Some(Sasl::OauthBearer(_))));
    }

    #[test]
    fn what_is_missing_or_does_not_fit_is_named_and_secrets_are_not() {
        let sasl = "security.protocol=SASL_SSL\n";
        for (text, said) in [
            (
                "sasl.mechanism=PLAIN".to_owned(),
                "`security.protocol` is required, because its default PLAINTEXT",
            ),
            (
                "ssl.ca.location=/ca".to_owned(),
                "`security.protocol` is required",
            ),
            (
                sasl.to_owned(),
                "`sasl.mechanism` is required, because there is no login module for its default",
            ),
            (
                format!("{sasl}sasl.mechanism=NTLM"),
                "`sasl.mechanism` cannot be `NTLM`: expected one of PLAIN, SCRAM-SHA-256",
            ),
            (
                format!("{sasl}sasl.mechanism=PLAIN"),
                "`sasl.username` is required, or a user name and password in `sasl.jaas.config`",
            ),
            (
                format!("{sasl}sasl.mechanism=PLAIN\nsasl.username=u"),
                "`sasl.password` is required",
            ),
            (
                format!(
                    "{sasl}sasl.mechanism=PLAIN\nsasl.jaas.config={SCRAM} required username=u password=geheim;"
                ),
                "the first needs PlainLoginModule, but the second has ScramLoginModule",
            ),
            (
                format!(
                    "{sasl}sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} required username=u password=\"geheim;"
                ),
                "`sasl.jaas.config` cannot be `[hidden]`: expected a login module",
            ),
            (
                format!("{sasl}sasl.mechanism=OAUTHBEARER"),
                "your program must provide signed tokens",
            ),
            (
                format!("{sasl}sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.config=principal=a"),
                "`enable.sasl.oauthbearer.unsecure.jwt` is required",
            ),
            (
                "security.protocol=SSL\nssl.truststore.type=JCEKS".to_owned(),
                "`JKS`, `PKCS12` or `PEM`",
            ),
            (
                "security.protocol=SSL\nssl.keystore.type=BCFKS".to_owned(),
                "keytool -importkeystore",
            ),
            (
                "security.protocol=SSL\nssl.certificate.location=/a".to_owned(),
                "`ssl.key.location` is required",
            ),
            (
                "security.protocol=SSL\nssl.key.location=/a".to_owned(),
                "`ssl.certificate.location` is required",
            ),
            (
                "enable.ssl.certificate.verification=false".to_owned(),
                "certificates are always checked",
            ),
            (
                "security.protocol=TLS".to_owned(),
                "one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL",
            ),
        ] {
            let error = apply(&text)
                .err()
                .unwrap_or_else(|| panic!("{text}"))
                .to_string();
            assert!(
                error.contains(said) && !error.contains("geheim"),
                "{text}: {error}"
            );
        }
    }
}
