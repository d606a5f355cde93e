//! The TLS of one listener: its certificate, whom it trusts, and which certificate may replace the
//! present one.
use crate::context::principal::Principal;
use config::SslConfig;
use host::clock;
use rustls::{
    ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection,
    pki_types::ServerName,
};
use std::{net::Ipv4Addr, sync::Arc};
use transport::{
    Chain, Tls,
    tls::{Algorithms, Certificate, ClientAuth, Identity, Pem, Roots, StoreOptions},
};
use web::CertificateUsers;

#[derive(Debug)]
pub(crate) struct ListenerTls {
    /// `None` if the listener is one of other nodes only.
    pub server: Option<Arc<ServerConfig>>,
    /// This node's certificate, if it has one.
    pub certificate: Option<Certificate>,
    /// For connections to this listener of other nodes.
    pub(super) client: Option<ClientConfig>,
    /// Why a node with the same settings would refuse this one.
    distrust: Option<String>,
    pub users: CertificateUsers,
}

impl ListenerTls {
    pub(super) fn load(
        ssl: &SslConfig,
        is_served: bool,
        is_between_nodes: bool,
    ) -> Result<Self, String> {
        let text = |error: transport::tls::Error| Chain(&error).to_string();
        let stores = stores(ssl)?;
        let algorithms = Algorithms::only(&ssl.ssl_enabled_protocols, &ssl.ssl_cipher_suites);
        let mut algorithms = algorithms.map_err(|error| error.to_string())?;
        if ssl.mainstem_certificate_strict {
            algorithms = algorithms.strict();
        }

        let client_auth = match &*ssl.ssl_client_auth {
            "required" if is_served => ClientAuth::Required,
            "requested" if is_served => ClientAuth::Requested,
            _ => ClientAuth::None,
        };
        if is_served && stores.identity.is_none() {
            return Err("TLS needs a certificate; set `ssl.keystore.location`".to_owned());
        }

        // Anybody can get a certificate for some name from the issuers that the operating system
        // trusts.
        if client_auth != ClientAuth::None && matches!(stores.roots, Roots::System) {
            return Err(
                "`ssl.client.auth` needs the issuers of the clients; set `ssl.truststore.location`"
                    .to_owned(),
            );
        }

        let server = stores
            .identity
            .as_ref()
            .map(|_| stores.server(client_auth, &algorithms));
        let server = server.transpose().map_err(text)?;
        let (server, certificate) = server
            .map(|server| (Arc::new(server.config), server.certificate))
            .unzip();
        let server = server.filter(|_| is_served);
        let client = is_between_nodes
            .then(|| stores.client_config_with(&algorithms))
            .transpose()
            .map_err(text)?;
        let mut distrust = None;

        if let Some(server) = server.as_ref().filter(|_| is_between_nodes) {
            let client = Tls {
                check_host_name: false,
                ..stores
            }
            .client_config_with(&algorithms)
            .map_err(text)?;
            distrust = handshake(client, server.clone())
                .err()
                .map(|error| error.to_string());
        }

        let users = CertificateUsers::new(
            &ssl.ssl_principal_mapping_rules,
            ssl.mainstem_certificate_groups_attribute
                .as_deref()
                .unwrap_or_default(),
            ssl.mainstem_certificate_proxy_principals
                .as_deref()
                .unwrap_or_default(),
        )?;
        Ok(Self {
            server,
            certificate,
            client,
            distrust,
            users,
        })
    }

    /// Says why a certificate that the handshake has verified is refused, as in Kafka.
    pub(crate) fn refusal(certificate: Option<&[u8]>) -> Option<String> {
        Certificate::parse(certificate?)?.check_key_usage().err()
    }

    /// Returns the principal of a client with this certificate, which the handshake has verified.
    pub(crate) fn principal(&self, certificate: &[u8]) -> Result<Principal, String> {
        let certificate =
            Certificate::parse(certificate).ok_or("the name in the certificate cannot be read")?;
        self.users.identify(&certificate).map(Principal::from)
    }

    /// A node starts with these, because a restart must not fail when the old process would have
    /// gone on.
    pub(super) fn warn_about_problems(&self, listener: &str) {
        if let Some(reason) = self.invalidity().or_else(|| self.distrust()) {
            tracing::warn!(listener, reason, "connections with TLS may fail");
        }
    }

    /// Fails if this would lock clients or other nodes out, which `old` does not.
    pub(super) fn check_replaces(&self, old: &Self, ssl: &SslConfig) -> Result<(), String> {
        if let Some(before) = old
            .certificate
            .as_ref()
            .filter(|before| Some(*before) != self.certificate.as_ref())
        {
            let new = self
                .certificate
                .as_ref()
                .ok_or("the key store cannot be removed")?;
            self.invalidity().map_or(Ok(()), Err)?;
            if new.subject != before.subject && !ssl.ssl_allow_dn_changes {
                return Err(format!(
                    "the new certificate is for `{}`, not for `{}`; to allow that, set \
                     `ssl.allow.dn.changes=true`",
                    new.subject, before.subject
                ));
            }

            let kept = alternative_names(new);
            let lost = alternative_names(before)
                .into_iter()
                .find(|name| !kept.contains(name));
            if let Some(name) = lost.filter(|_| !ssl.ssl_allow_san_changes) {
                return Err(format!(
                    "the new certificate lacks the name `{name}`; to allow that, set \
                     `ssl.allow.san.changes=true`"
                ));
            }
        }

        self.distrust()
            .filter(|_| old.distrust.is_none())
            .map_or(Ok(()), Err)
    }

    fn invalidity(&self) -> Option<String> {
        let certificate = self.certificate.as_ref()?;
        let now = clock::now_ms() / 1000;
        let problem = match now {
            now if now < certificate.not_before => "is not valid yet",
            now if now > certificate.not_after => "has expired",
            _ => return None,
        };
        Some(format!(
            "the certificate for `{}` {problem}",
            certificate.subject
        ))
    }

    fn distrust(&self) -> Option<String> {
        self.distrust.as_ref().map(|error| {
            format!(
                "nodes with this trust store would refuse this node's certificate ({error}); add \
                 its issuer to the trust stores first"
            )
        })
    }
}

fn alternative_names(certificate: &Certificate) -> Vec<String> {
    let hosts = certificate
        .dns_names
        .iter()
        .map(|name| name.to_ascii_lowercase());
    hosts
        .chain(certificate.ip_addresses.iter().map(ToString::to_string))
        .collect()
}

/// Lets a client and a server make their handshake in memory.
fn handshake(client: ClientConfig, server: Arc<ServerConfig>) -> Result<(), rustls::Error> {
    let client = ClientConnection::new(Arc::new(client), ServerName::from(Ipv4Addr::LOCALHOST))?;
    let mut sides = [
        Connection::from(client),
        Connection::from(ServerConnection::new(server)?),
    ];
    while sides.iter().any(|side| side.wants_write()) {
        let [sender, receiver] = &mut sides;
        let mut bytes = Vec::new();
        while sender.write_tls(&mut bytes).is_ok_and(|count| count > 0) {}
        let mut rest = &bytes[..];
        while !rest.is_empty() && receiver.read_tls(&mut rest).is_ok_and(|count| count > 0) {
            receiver.process_new_packets()?;
        }
        sides.reverse();
    }
    Ok(())
}

/// Returns where the certificates and the key are. It reads no file.
pub(super) fn stores(ssl: &SslConfig) -> Result<Tls, String> {
    let given = |value: &Option<String>| value.clone().filter(|value| !value.is_empty());
    let file = |location: &Option<String>| given(location).map(|path| Pem::File(path.into()));
    let text = |value: &Option<String>| given(value).map(|text| Pem::Text(with_line_breaks(&text)));
    for (key, kind) in [
        ("keystore", &ssl.ssl_keystore_type),
        ("truststore", &ssl.ssl_truststore_type),
    ] {
        if !["", "JKS", "PKCS12", "PEM"]
            .iter()
            .any(|known| known.eq_ignore_ascii_case(kind))
        {
            return Err(format!(
                "`ssl.{key}.type` cannot be `{kind}`: expected JKS, PKCS12 or PEM; convert the \
                 store with `keytool -importkeystore`"
            ));
        }
    }

    let texts = (
        text(&ssl.ssl_keystore_certificate_chain),
        text(&ssl.ssl_keystore_key),
    );
    let identity = match (file(&ssl.ssl_keystore_location), texts) {
        (None, (None, None)) => None,
        (Some(store), (None, None)) => Some(Identity {
            certificates: store.clone(),
            key: store,
        }),
        (None, (Some(certificates), Some(key))) => Some(Identity { certificates, key }),
        _ => {
            return Err(
                "set either `ssl.keystore.location`, or both `ssl.keystore.key` and \
                        `ssl.keystore.certificate.chain`"
                    .to_owned(),
            );
        }
    };

    let roots = match (
        file(&ssl.ssl_truststore_location),
        text(&ssl.ssl_truststore_certificates),
    ) {
        (None, None) => Roots::System,
        (Some(pem), None) | (None, Some(pem)) => Roots::Pem(pem),
        _ => {
            return Err(
                "set either `ssl.truststore.location` or `ssl.truststore.certificates`".to_owned(),
            );
        }
    };
    Ok(Tls {
        roots,
        identity,
        check_host_name: !ssl.ssl_endpoint_identification_algorithm.is_empty(),
        roots_opening: StoreOptions {
            password: given(&ssl.ssl_truststore_password),
            ..StoreOptions::default()
        },
        identity_opening: StoreOptions {
            form: None,
            password: given(&ssl.ssl_keystore_password),
            key_password: given(&ssl.ssl_key_password),
        },
    })
}

/// Puts the markers of PEM on lines of their own. In a properties file, lines that end in a
/// backslash become one line.
fn with_line_breaks(pem: &str) -> String {
    let parts = pem
        .split("-----")
        .enumerate()
        .map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().collect::<Vec<_>>().join("\n"),
            _ => format!("-----{part}-----"),
        });
    parts
        .filter(|part| !part.is_empty())
        .map(|part| part + "\n")
        .collect()
}
