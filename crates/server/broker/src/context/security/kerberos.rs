//! The server's side of SASL/GSSAPI (RFC 4752).
//!
//! A server never asks the KDC: it decrypts the client's ticket with its keytab. The keytab is read
//! for each authentication, so new keys need no restart. As in Kafka, the authorization id is
//! ignored, and a session outlasts its ticket.
mod short_names;

use super::login_modules::LoginModules;
use config::ServerConfig;
use host::gssapi::{self, Context, Credential, Error};
use short_names::ShortNames;
use transport::sasl::Kerberos;

/// The keys of a listener, and its rules for names.
pub(super) struct KerberosVerifier {
    principal: String,
    keytab: String,
    names: ShortNames,
}

/// An exchange that waits for the client's next message.
pub(super) struct Acceptor {
    context: Context,
    phase: Phase,
}

/// What the client sends next. After its ticket, the client's principal is known.
enum Phase {
    Ticket,
    /// An empty message, after it has checked the server's proof.
    Acknowledgement(String),
    SecurityLayer(String),
}

pub(super) enum Accepted {
    Challenge(Vec<u8>, Acceptor),
    /// The client's short name.
    User(String),
}

/// Returns the credentials in the listener's login module.
pub(super) fn own_credentials(
    settings: &ServerConfig,
    listener: &str,
    modules: &LoginModules,
) -> Result<Kerberos, String> {
    let sasl = settings.sasl(listener, Some(Kerberos::MECHANISM));
    let service_name = sasl
        .sasl_kerberos_service_name
        .as_deref()
        .filter(|name| !name.is_empty());
    Kerberos::from_jaas(&modules.kerberos.clone()?, service_name)
}

impl KerberosVerifier {
    pub(super) fn load(
        settings: &ServerConfig,
        listener: &str,
        modules: &LoginModules,
    ) -> Result<Self, String> {
        let own = own_credentials(settings, listener, modules)?;
        let (principal, keytab) = own
            .principal
            .zip(own.keytab)
            .ok_or("the login module of GSSAPI needs `principal`, `keyTab` and `useKeyTab=true`")?;
        Credential::of_server(&principal, Some(&keytab))
            .map_err(|error| format!("GSSAPI cannot use {principal} of {keytab}: {error}"))?;

        let sasl = settings.sasl(listener, Some(Kerberos::MECHANISM));
        let default_realm = gssapi::default_realm().unwrap_or_default();
        let names = ShortNames::parse(&sasl.sasl_kerberos_principal_to_local_rules, default_realm)?;
        Ok(Self {
            principal,
            keytab,
            names,
        })
    }

    /// Whether a short name is that of this node, and so usually that of all nodes.
    pub(super) fn is_node(&self, name: &str) -> bool {
        self.names
            .apply(&self.principal)
            .is_ok_and(|own| own == name)
    }

    /// Responds to a message. `earlier` is `None` for the first one. It reads files.
    pub(super) fn respond(
        &self,
        earlier: Option<Acceptor>,
        message: &[u8],
    ) -> Result<Accepted, Error> {
        let Acceptor { mut context, phase } = match earlier {
            Some(acceptor) => acceptor,
            None => Acceptor {
                context: Context::new(Credential::of_server(&self.principal, Some(&self.keytab))?),
                phase: Phase::Ticket,
            },
        };

        let offer = &Kerberos::NO_SECURITY_LAYER;
        let (challenge, phase) = match phase {
            Phase::Ticket => {
                let step = context.accept(message)?;
                match step.peer {
                    None => (step.token, Phase::Ticket),
                    // Java's client does not ask the server for a proof.
                    Some(client) if step.token.is_empty() => {
                        (context.sign(offer)?, Phase::SecurityLayer(client))
                    }
                    Some(client) => (step.token, Phase::Acknowledgement(client)),
                }
            }
            Phase::Acknowledgement(client) => (context.sign(offer)?, Phase::SecurityLayer(client)),
            Phase::SecurityLayer(client) => {
                Kerberos::check_security_layers(&context.verify(message)?)?;
                return Ok(Accepted::User(self.names.apply(&client)?));
            }
        };
        Ok(Accepted::Challenge(challenge, Acceptor { context, phase }))
    }
}
