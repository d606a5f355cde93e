//! The SASL credentials with which this node authenticates to other nodes.
use super::{
    login_modules::{self, LoginModules},
    mechanisms::SaslMechanisms,
    token_source::TokenSource,
};
use config::ServerConfig;
use security::{Mechanism, scram::Hash};
use std::sync::Arc;
use transport::{Sasl, sasl::Scram};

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
        Target::Brokers => {
            ("sasl.mechanism.inter.broker.protocol", general.sasl_mechanism_inter_broker_protocol)
        }
        Target::Controllers => {
            ("sasl.mechanism.controller.protocol", general.sasl_mechanism_controller_protocol)
        }
    };
    let mechanism: Mechanism = name.parse().map_err(|error| format!("`{key}`: {error}"))?;
    if served.is_some_and(|served| served.get(&name).is_none()) {
        return Err(format!("`{key}` is {name}; add that to `sasl.enabled.mechanisms`"));
    }
    let options = modules.get(mechanism);
    let option = |option: &str| {
        options.and_then(|options| options.get(option)).filter(|value| !value.is_empty()).cloned().ok_or_else(
            || {
                let advice =
                    login_modules::advice(listener, mechanism, "username=\"NAME\" password=\"PASSWORD\"");
                format!("this node has no {option} for other nodes; {advice}")
            },
        )
    };
    let scram = || {
        let is_delegation_token = option("tokenauth").is_ok_and(|value| value.eq_ignore_ascii_case("true"));
        Ok(Scram { username: option("username")?, password: option("password")?.into(), is_delegation_token })
    };
    match mechanism {
        Mechanism::Plain => {
            Ok(Sasl::Plain { username: option("username")?, password: option("password")?.into() })
        }
        Mechanism::Scram(Hash::Sha256) => scram().map(Sasl::ScramSha256),
        Mechanism::Scram(Hash::Sha512) => scram().map(Sasl::ScramSha512),
        Mechanism::OauthBearer => {
            Ok(Sasl::OauthBearer(Arc::new(TokenSource::new(&settings.oauthbearer(listener), options)?)))
        }
    }
}
