//! The SASL mechanisms of one listener, each with what it checks credentials against.
use super::{
    directory::Directory,
    kerberos::KerberosVerifier,
    key_source::{self, KeySource},
    login_modules::{self, LoginModules},
};
use base::CollectOrdered;
use config::ServerConfig;
use security::{
    Mechanism,
    scram::{Credential, Hash, MIN_ITERATIONS},
};
use std::{collections::BTreeMap, fmt, num::NonZeroU32, sync::Arc, time::Duration};
use transport::{jwt::Expectations, sasl::Kerberos};

pub(super) const ITERATIONS: NonZeroU32 = NonZeroU32::new(MIN_ITERATIONS).expect("it is not zero");

pub(crate) struct SaslMechanisms {
    pub enabled: Vec<Arc<EnabledMechanism>>,
    /// `sasl.server.max.receive.size`
    pub max_request_size: usize,
    pub(super) key_source: Option<Arc<KeySource>>,
    pub(super) directory: Option<Arc<Directory>>,
}

pub(crate) struct EnabledMechanism {
    pub mechanism: &'static str,
    /// `connections.max.reauth.ms`
    pub max_session: Option<Duration>,
    pub(super) verifier: Verifier,
    /// The listener's directory, if it has one.
    pub(super) directory: Option<Arc<Directory>>,
}

pub(super) enum Verifier {
    /// The password of each user.
    Plain(BTreeMap<String, String>),
    Scram(ScramVerifier),
    OauthBearer(TokenVerifier),
    Gssapi(Arc<KerberosVerifier>),
    /// Believes the name that a trusted proxy sends.
    Proxy,
}

pub(super) struct TokenVerifier {
    pub keys: Arc<KeySource>,
    pub expected: Expectations,
    /// `mainstem.oauthbearer.groups.claim.name`
    pub groups_claim: String,
}

/// What SCRAM needs beside the metadata.
pub(super) struct ScramVerifier {
    pub hash: Hash,
    /// The user of this node's login module, on a listener for controllers. The controllers must
    /// authenticate each other before they have any metadata.
    pub own_user: Option<(String, Credential)>,
    /// `delegation.token.secret.key`
    pub token_secret: Option<String>,
}

/// Does not show the secrets.
impl fmt::Debug for SaslMechanisms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.enabled.iter().map(|enabled| enabled.mechanism))
            .finish()
    }
}

impl SaslMechanisms {
    pub(super) fn load(
        settings: &ServerConfig,
        listener: &str,
        modules: &LoginModules,
        old: Option<&Self>,
    ) -> Result<Self, String> {
        let general = settings.sasl(listener, None);
        if general.sasl_enabled_mechanisms.is_empty() {
            return Err("`sasl.enabled.mechanisms` is empty, so nobody could connect".to_owned());
        }

        let mut key_source = old.and_then(|old| old.key_source.clone());
        let directory = Directory::load(
            settings,
            listener,
            old.and_then(|old| old.directory.as_ref()),
        )?;
        let has_other_users = directory
            .as_ref()
            .is_some_and(|it| it.serves(Mechanism::Plain.name()));

        let mut enabled = Vec::new();
        for name in &general.sasl_enabled_mechanisms {
            let mechanism = (name != Kerberos::MECHANISM)
                .then(|| name.parse::<Mechanism>())
                .transpose()
                .map_err(|error| format!("`sasl.enabled.mechanisms`: {error}"))?;
            let options = mechanism.and_then(|mechanism| modules.get(mechanism));
            let verifier = match mechanism {
                None => KerberosVerifier::load(settings, listener, modules)
                    .map(|verifier| Verifier::Gssapi(Arc::new(verifier)))
                    .map_err(|reason| format!("`sasl.enabled.mechanisms`: {reason}"))?,
                Some(Mechanism::Plain) => {
                    if options.is_none() && !has_other_users {
                        let advice =
                            login_modules::advice(listener, name, "user_NAME=\"PASSWORD\"");
                        return Err(format!("PLAIN has no users; {advice}"));
                    }
                    let user = |(option, password): (&String, &String)| {
                        Some((option.strip_prefix("user_")?.to_owned(), password.clone()))
                    };
                    Verifier::Plain(options.into_iter().flatten().filter_map(user).collect_map())
                }
                Some(Mechanism::Scram(hash)) => {
                    let own = options.filter(|_| settings.is_controller_listener(listener));
                    let own_user = own.and_then(|own| own.get("username").zip(own.get("password")));
                    let own_user = own_user.map(|(name, password)| {
                        let salt = rand::random::<[u8; 16]>().to_vec();
                        (
                            name.clone(),
                            Credential::of(hash, password, salt, ITERATIONS),
                        )
                    });
                    let token_secret = settings.delegation_tokens().secret().map(str::to_owned);
                    Verifier::Scram(ScramVerifier {
                        hash,
                        own_user,
                        token_secret,
                    })
                }
                Some(Mechanism::OauthBearer) => {
                    let oauth = settings.oauthbearer(listener);
                    let keys = key_source
                        .map_or_else(|| KeySource::open(&oauth, options).map(Arc::new), Ok)?;
                    key_source = Some(keys.clone());
                    Verifier::OauthBearer(TokenVerifier {
                        keys,
                        expected: key_source::expectations(&oauth)?,
                        groups_claim: oauth.mainstem_oauthbearer_groups_claim_name,
                    })
                }
            };

            let max_session = u64::try_from(
                settings
                    .sasl(listener, Some(name))
                    .connections_max_reauth_ms,
            );
            let max_session = max_session
                .ok()
                .filter(|ms| *ms > 0)
                .map(Duration::from_millis);
            enabled.push(Arc::new(EnabledMechanism {
                mechanism: mechanism.map_or(Kerberos::MECHANISM, Mechanism::name),
                max_session,
                verifier,
                directory: directory.clone(),
            }));
        }

        Ok(Self {
            enabled,
            max_request_size: general.sasl_server_max_receive_size.as_usize(),
            key_source,
            directory,
        })
    }

    /// What a client in `mainstem.certificate.proxy.principals` may use on a listener without SASL.
    pub(crate) fn for_proxy() -> Self {
        let plain = EnabledMechanism {
            mechanism: Mechanism::Plain.name(),
            max_session: None,
            verifier: Verifier::Proxy,
            directory: None,
        };
        Self {
            enabled: vec![Arc::new(plain)],
            max_request_size: security::MAX_MESSAGE,
            key_source: None,
            directory: None,
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Arc<EnabledMechanism>> {
        self.enabled
            .iter()
            .find(|enabled| enabled.mechanism == name)
    }

    /// Whether the last request to the directory got a response, if the listener has a directory.
    pub(crate) fn is_directory_available(&self) -> Option<bool> {
        self.directory.as_deref().map(Directory::is_available)
    }

    /// How many keys of the identity provider there are, if OAUTHBEARER is enabled.
    pub(crate) fn token_keys(&self) -> Option<usize> {
        self.get(Mechanism::OauthBearer.name())
            .and(self.key_source.as_ref())
            .map(|source| source.keys().len())
    }
}
