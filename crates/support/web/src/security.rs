//! Turns the settings of a port into its TLS and its login.

mod settings;

pub use settings::{Dialect, SecuritySettings};

use crate::{
    AuditWriter, Authenticator, ClusterUsers, Login, ServerTls, UserFile,
    access::own_login::OwnLogin,
    audit_writer::{ClusterAccess, RemoteTopic},
    server::TrustedProxies,
};
use config::policy::Refusal;
use settings::{AUDIT_TOPIC, AUTHENTICATION, JAAS_FILE, Users};
use std::{io, net::SocketAddr, path::PathBuf, sync::Arc};
use telemetry::{Encoder, Kind};
use transport::{Address, Chain, Sasl, Tls, sasl::JavaOptions};

/// How a port is protected. The default has neither TLS nor a login.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Security {
    /// The certificate of the port.
    pub tls: Option<ServerTls>,
    /// Who may use the port.
    pub login: Option<Login>,
    /// Whether a port with a login and without TLS may listen on other addresses than loopback.
    pub allows_plain_text: bool,
    /// Whether the cluster has users. A port without a login is then a way around them, which is
    /// worth a warning.
    has_cluster_users: bool,
    pub(crate) trusted_proxies: TrustedProxies,
    writes_audit_topic: bool,
    cluster: Option<ClusterAccess>,
    own_login: Option<Arc<OwnLogin>>,
}

impl Security {
    /// Starts to write the audit log to its topic, if the settings ask for that.
    pub(crate) fn start_audit_writer(
        &self,
        port: &str,
        address: SocketAddr,
    ) -> io::Result<Option<AuditWriter>> {
        if !self.writes_audit_topic {
            return Ok(None);
        }
        let no_cluster = || {
            io::Error::other(Refusal::new(
                AUDIT_TOPIC,
                "true",
                "this server has no cluster",
            ))
        };

        let topic = RemoteTopic::new(self.cluster.clone().ok_or_else(no_cluster)?);
        let server = format!(
            "{port} {}:{}",
            host::Host::default().network.own_name(),
            address.port()
        );
        Ok(Some(AuditWriter::start(server, Box::new(topic))))
    }

    /// Whether the cluster refuses new connections of this server. The log says why.
    pub async fn is_own_login_refused(&self) -> bool {
        match &self.own_login {
            Some(login) => login.is_refused().await,
            None => false,
        }
    }

    /// Returns `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// Returns the certificates for requests to other servers with the same settings.
    pub fn client_tls(&self) -> Tls {
        self.tls
            .as_ref()
            .map(|tls| tls.files().clone())
            .unwrap_or_default()
    }

    /// Returns the metrics of the port in Prometheus' text format. `port` is its name in the label.
    pub fn metrics(&self, port: &str) -> String {
        let mut encoder = Encoder::default();
        if let Some(tls) = &self.tls {
            let help = "When the certificate of an HTTP port expires, in seconds since 1970.";
            let mut family = encoder.family(
                "mainstem_http_certificate_expiry_timestamp_seconds",
                Kind::Gauge,
                help,
            );
            family.sample(&[("port", port)], tls.not_after());
        }

        if let Some(delay) = telemetry::audit::topic_delay() {
            let help = "How long the oldest entry of the audit log has waited for the audit topic.";
            encoder.gauge(
                "mainstem_audit_topic_delay_seconds",
                help,
                delay.as_secs_f64(),
            );
        }
        encoder.into_text()
    }

    /// Fails if a port with this address would take passwords across a network in plain text.
    pub fn check(&self, address: SocketAddr) -> Result<(), Refusal> {
        let is_exposed = self.login.is_some() && self.tls.is_none() && is_on_network(address);
        if is_exposed && !self.allows_plain_text {
            Err(settings::needs_tls())
        } else {
            Ok(())
        }
    }

    /// Whether anybody on a network can use a port with this address.
    pub fn is_open(&self, address: SocketAddr) -> bool {
        let requires_certificate = self
            .tls
            .as_ref()
            .is_some_and(ServerTls::requires_certificate);
        is_on_network(address) && self.login.is_none() && !requires_certificate
    }

    /// Logs what a port lacks that other machines can reach.
    pub fn report(&self, port: &str, address: SocketAddr) {
        match (&self.login, &self.tls) {
            _ if !is_on_network(address) => {}
            (Some(_), None) => {
                tracing::info!(port, %address, "this port takes passwords without TLS");
            }
            (None, _) if self.has_cluster_users && self.is_open(address) => {
                tracing::warn!(port, %address, "the cluster has users, but this port has no login; set \
                     `{AUTHENTICATION}=cluster`");
            }
            _ => {}
        }
    }
}

fn is_on_network(address: SocketAddr) -> bool {
    !address.ip().to_canonical().is_loopback()
}

impl SecuritySettings {
    /// Like [`Self::open`], for a server that reaches its cluster in this way.
    pub fn open_with_cluster(
        &self,
        bootstrap: &[Address],
        tls: Option<&Tls>,
        sasl: Option<&Sasl>,
    ) -> Result<Security, Refusal> {
        let users = || {
            Box::new(ClusterUsers::of_listener(
                bootstrap.to_vec(),
                tls.cloned(),
                sasl,
            )) as Box<dyn Authenticator>
        };

        let security = self.open((sasl.is_some() || self.has_certificate_users()).then(users))?;
        let cluster = ClusterAccess {
            bootstrap: bootstrap.to_vec(),
            tls: tls.cloned(),
            sasl: sasl.cloned(),
        };
        Ok(Security {
            cluster: Some(cluster),
            own_login: OwnLogin::new(bootstrap, tls, sasl),
            ..security
        })
    }

    /// Reads the files that the settings name. `cluster` has the users of the cluster, or is `None`
    /// if it asks for no login.
    pub fn open(&self, cluster: Option<Box<dyn Authenticator>>) -> Result<Security, Refusal> {
        let tls = self.tls.clone().map(|tls| {
            let opened = ServerTls::new(tls.files, tls.client_auth, tls.algorithms);
            opened.map_err(|error| {
                Refusal::new(
                    &format!("{}*", tls.prefix),
                    "[hidden]",
                    Chain(&error).to_string(),
                )
            })
        });

        let has_cluster_users = cluster.is_some();
        let authenticator = match &self.users {
            Users::Everybody => None,
            Users::Cluster => Some(cluster.ok_or_else(|| {
                let reason = "this server does not reach its cluster through a listener with SASL, so \
                     there are no users; use SASL_SSL or SASL_PLAINTEXT, or the value \
                     `certificate`";
                Refusal::new(AUTHENTICATION, "cluster", reason)
            })?),
            Users::Jaas { key, file, entry, roles } => {
                let refusal = |reason| Refusal::new(key, "[hidden]", reason);
                let file = file.clone().or_else(jaas_file_of_environment).ok_or_else(|| {
                    refusal(format!(
                        "no JAAS file names the users; set `{JAAS_FILE}`, or \
                         `{AUTHENTICATION}=cluster` for the cluster's users"
                    ))
                })?;
                let users = UserFile::from_jaas(&file, entry, roles.clone());
                Some(Box::new(users.map_err(|error| refusal(error.to_string()))?) as Box<dyn Authenticator>)
            }
        };

        let mut login = authenticator.map(Login::new);
        if let Some(login) = &mut login {
            login.audits_reads = self.audits_reads;
            login.open_paths.clone_from(&self.open_paths);
            login.certificates.clone_from(&self.certificates);
        }

        Ok(Security {
            tls: tls.transpose()?,
            login,
            allows_plain_text: self.allows_plain_text,
            has_cluster_users,
            trusted_proxies: self.trusted_proxies.clone(),
            writes_audit_topic: self.writes_audit_topic,
            cluster: None,
            own_login: None,
        })
    }
}

fn jaas_file_of_environment() -> Option<PathBuf> {
    JavaOptions::of_kafka_or_ksql()
        .jaas_file()
        .map(PathBuf::from)
}
