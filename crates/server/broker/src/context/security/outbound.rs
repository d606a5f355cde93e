//! The SASL credentials with which this node authenticates to other nodes.
use super::{
    kerberos,
    login_modules::{self, LoginModules, Options},
    mechanisms::SaslMechanisms,
};
use config::{OAuthBearerConfig, ServerConfig};
use security::{Mechanism, scram::Hash};
use std::{sync::Arc, time::Duration};
use transport::{
    Sasl,
    oauth::{self, TokenSource},
    sasl::{Kerberos, Scram},
};

/// The nodes that are reached at a listener.
#[derive(Clone, Copy, Debug)]
pub(super) enum Target {
    Brokers,
    Controllers,
}

/// `served` are the mechanisms of this node's own listener of that name, if it has one.
pub(super) fn sasl(
    target: Target,
    settings: &ServerConfig,
    listener: &str,
    modules: &LoginModules,
    served: Option<&SaslMechanisms>,
) -> Result<Sasl, String> {
    let general = settings.sasl(listener, None);
    let (key, name) = match target {
        Target::Brokers => (
            "sasl.mechanism.inter.broker.protocol",
            general.sasl_mechanism_inter_broker_protocol,
        ),
        Target::Controllers => (
            "sasl.mechanism.controller.protocol",
            general.sasl_mechanism_controller_protocol,
        ),
    };

    if served.is_some_and(|served| served.get(&name).is_none()) {
        return Err(format!(
            "`{key}` is {name}; add that to `sasl.enabled.mechanisms`"
        ));
    }

    if name == Kerberos::MECHANISM {
        let own = kerberos::own_credentials(settings, listener, modules);
        return own
            .map(Sasl::gssapi)
            .map_err(|reason| format!("`{key}`: {reason}"));
    }

    let mechanism: Mechanism = name.parse().map_err(|error| format!("`{key}`: {error}"))?;
    let options = modules.get(mechanism);
    let option = |option: &str| {
        options
            .and_then(|options| options.get(option))
            .filter(|value| !value.is_empty())
            .cloned()
            .ok_or_else(|| {
                let advice = login_modules::advice(
                    listener,
                    &name,
                    "username=\"NAME\" password=\"PASSWORD\"",
                );
                format!("this node has no {option} for other nodes; {advice}")
            })
    };

    let scram = || {
        let is_delegation_token =
            option("tokenauth").is_ok_and(|value| value.eq_ignore_ascii_case("true"));
        Ok(Scram {
            username: option("username")?,
            password: option("password")?.into(),
            is_delegation_token,
        })
    };

    match mechanism {
        Mechanism::Plain => Ok(Sasl::Plain {
            username: option("username")?,
            password: option("password")?.into(),
        }),
        Mechanism::Scram(Hash::Sha256) => scram().map(Sasl::ScramSha256),
        Mechanism::Scram(Hash::Sha512) => scram().map(Sasl::ScramSha512),
        Mechanism::OauthBearer => Ok(Sasl::OauthBearer(Arc::new(token_source(
            settings.oauthbearer(listener),
            options,
        )?))),
    }
}

fn token_source(
    config: OAuthBearerConfig,
    options: Option<&Options>,
) -> Result<TokenSource, String> {
    let url = config
        .sasl_oauthbearer_token_endpoint_url
        .filter(|url| !url.is_empty());
    let mut settings = oauth::Settings::default();
    settings.url = url.ok_or(
        "this node has no token for other nodes; set `sasl.oauthbearer.token.endpoint.url`",
    )?;
    settings.client_id = config.sasl_oauthbearer_client_credentials_client_id;
    settings.client_secret = config.sasl_oauthbearer_client_credentials_client_secret;
    settings.scope = config.sasl_oauthbearer_scope;
    // A node connects again by itself, and must not wait long for one attempt.
    (settings.retry.max, settings.timeout) = (Duration::ZERO, Duration::from_secs(5));
    TokenSource::new(settings, options).map_err(|error| error.to_string())
}
