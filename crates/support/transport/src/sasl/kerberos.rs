//! SASL/GSSAPI (RFC 4752): the credentials, and the client's side of the exchange.
//!
//! The sides first exchange the tokens of Kerberos. Then the server offers security layers in a
//! signed message, and the client chooses one. Kafka uses none, and leaves encryption to TLS.
use super::{Jaas, JavaOptions};
use host::gssapi::{Context, Credential, Error};
use std::{collections::BTreeMap, env, fs, sync::Arc};
use tokio::sync::Mutex;

const SYSTEM_CONFIG: &str = "/etc/krb5.conf";

/// The credentials for Kerberos. [`Sasl::gssapi`](super::Sasl::gssapi) makes a login of them.
#[derive(Clone, Debug)]
pub struct Kerberos {
    /// The first part of the brokers' principals, usually `kafka`.
    pub service_name: String,
    /// The client's principal. Default: the first of the keytab, or that of the ticket cache.
    pub principal: Option<String>,
    /// The path of a keytab. Tickets are then fetched when needed, and kept in memory.
    pub keytab: Option<String>,
    /// The ticket cache that `kinit` fills, if there is no keytab. Default: that of the system.
    pub ticket_cache: Option<String>,
    /// Calls of the library take turns, so that a silent KDC blocks only one thread.
    pub(crate) turn: Arc<Mutex<()>>,
}

impl Kerberos {
    /// The name of the SASL mechanism.
    pub const MECHANISM: &str = "GSSAPI";
    /// The class of Java's login module.
    pub const LOGIN_MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";
    /// The message that offers or chooses no security layer: its bit, and a maximum size of zero.
    pub const NO_SECURITY_LAYER: [u8; 4] = [1, 0, 0, 0];

    /// Uses the system's ticket cache.
    pub fn new(service_name: impl Into<String>) -> Self {
        Self {
            service_name: service_name.into(),
            principal: None,
            keytab: None,
            ticket_cache: None,
            turn: Arc::default(),
        }
    }

    /// Reads the options of Java's `Krb5LoginModule`, and `sasl.kerberos.service.name`.
    pub fn from_jaas(
        options: &BTreeMap<String, String>,
        service_name: Option<&str>,
    ) -> Result<Self, String> {
        let option = |name: &str| options.get(name).filter(|value| !value.is_empty());
        let is_on = |name: &str| option(name).is_some_and(|it| it.eq_ignore_ascii_case("true"));
        check_config_file()?;

        let service_name = match (service_name, option("serviceName").map(String::as_str)) {
            (Some(set), Some(other)) if set != other => {
                return Err(format!(
                    "`sasl.kerberos.service.name` is `{set}`, but `serviceName` is `{other}`; \
                     remove one"
                ));
            }
            (set, other) => set.or(other).unwrap_or("kafka"),
        };

        let keytab = option("keyTab").filter(|_| is_on("useKeyTab"));
        if !options.is_empty() && keytab.is_none() && !is_on("useTicketCache") {
            return Err(
                "Krb5LoginModule needs `useKeyTab=true` with `keyTab=\"FILE\"`, or \
                        `useTicketCache=true`"
                    .to_owned(),
            );
        }

        Ok(Self {
            principal: option("principal").cloned(),
            keytab: keytab.map(|path| path.trim_start_matches("file:").to_owned()),
            ticket_cache: option("ticketCache").cloned(),
            ..Self::new(service_name)
        })
    }

    /// Checks the other side's offer or choice of security layers.
    pub fn check_security_layers(message: &[u8]) -> Result<(), Error> {
        match message {
            [layers, _, _, _, ..] if layers & Self::NO_SECURITY_LAYER[0] != 0 => Ok(()),
            _ => Err("the other side wants a security layer, which Kafka lacks"
                .to_owned()
                .into()),
        }
    }

    /// Finds or fetches the client's ticket. It blocks.
    pub(crate) fn begin(&self, host: &str) -> Result<Initiator, Error> {
        let principal = self.principal.as_deref();
        let cache = match &self.keytab {
            Some(keytab) => {
                // The library would only say that it has found no credentials.
                fs::File::open(keytab.trim_start_matches("FILE:"))
                    .map_err(|error| format!("cannot read the keytab {keytab}: {error}"))?;
                // All clients of a process that have the same login share their tickets.
                Some(format!("MEMORY:{principal:?} {keytab:?}"))
            }
            None => self.ticket_cache.clone(),
        };

        let credential = Credential::of_client(principal, self.keytab.as_deref(), cache.as_deref())
            .map_err(|error| self.explain(error))?;
        Ok(Initiator {
            context: Context::new(credential),
            service: format!("{}@{host}", self.service_name),
            knows_server: false,
        })
    }

    /// The library blames the empty cache when the keytab lacks the principal.
    fn explain(&self, error: Error) -> Error {
        match &self.keytab {
            Some(keytab) if !error.is_outage() => {
                let principal = self.principal.as_deref().unwrap_or("any principal");
                format!("{keytab} gives no ticket for {principal} ({error})").into()
            }
            _ => error,
        }
    }
}

/// The client's side of an exchange.
pub(crate) struct Initiator {
    context: Context,
    service: String,
    knows_server: bool,
}

/// A message for the server.
pub(crate) struct Message {
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_last: bool,
}

impl Initiator {
    /// Responds to a message of the server. The first call takes an empty one, and can block.
    pub(crate) fn respond(&mut self, challenge: &[u8]) -> Result<Message, Error> {
        let is_last = self.knows_server;
        let bytes = if is_last {
            Kerberos::check_security_layers(&self.context.verify(challenge)?)?;
            self.context.sign(&Kerberos::NO_SECURITY_LAYER)?
        } else {
            let step = self.context.initiate(&self.service, challenge)?;
            self.knows_server = step.peer.is_some();
            step.token
        };
        Ok(Message { bytes, is_last })
    }
}

/// Returns the login module for Kerberos in the section `KafkaClient` of the process's JAAS file.
pub(crate) fn module_of_jaas_file() -> Result<Option<Jaas>, String> {
    let options = JavaOptions::of_kafka_or_ksql();
    let Some(path) = options.jaas_file() else {
        return Ok(None);
    };

    let text = base::text::read_file(path)
        .map_err(|error| format!("cannot read the JAAS file {path}: {error}"))?;
    let mut sections =
        Jaas::parse_file(&text).map_err(|expected| format!("{path} must have {expected}"))?;
    let mut modules = sections.remove("KafkaClient").into_iter().flatten();
    Ok(modules.find(|module| module.class == Kerberos::LOGIN_MODULE))
}

/// Fails if Java would read another `krb5.conf` than the library, which knows only its variable.
fn check_config_file() -> Result<(), String> {
    match JavaOptions::of_kafka_or_ksql().property("java.security.krb5.conf") {
        Some(path) if path != SYSTEM_CONFIG && env::var_os("KRB5_CONFIG").is_none() => {
            Err(format!(
                "only Java reads `-Djava.security.krb5.conf`; set the variable KRB5_CONFIG={path}"
            ))
        }
        _ => Ok(()),
    }
}
