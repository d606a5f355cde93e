//! TLS.

use crate::{Scope, config, known};

config! {
    /// The TLS of one listener, and of this node's connections to that listener of other nodes.
    #[non_exhaustive]
    pub struct SslConfig: Scope::Broker {
        /// Whether only the certificates that rustls accepts are accepted, without the exceptions that Java makes.
        "mainstem.certificate.strict" => mainstem_certificate_strict: bool = false;
        /// Attribute of the name in a client's certificate whose values are the client's groups: `OU`, `O` or `DC`.
        "mainstem.certificate.groups.attribute" => mainstem_certificate_groups_attribute: Option<String> = None;
        /// Principals that may speak for any user on a listener with SSL, as the console does, with `;` between them.
        "mainstem.certificate.proxy.principals" => mainstem_certificate_proxy_principals: Option<String> = None;
        /// Whether a renewed certificate can have another distinguished name.
        "ssl.allow.dn.changes" => ssl_allow_dn_changes: bool = false, LOW;
        /// Whether a renewed certificate can lack alternative names that the old one has.
        "ssl.allow.san.changes" => ssl_allow_san_changes: bool = false, LOW;
        /// TLS cipher suites that are offered, by their IANA names. An empty list offers all that Mainstem has.
        "ssl.cipher.suites" => ssl_cipher_suites: Vec<String> = Vec::new(), PER_BROKER;
        /// Whether clients must show a certificate: `required`, `requested` or `none`. A listener with `SASL_SSL`
        /// obeys only `listener.name.NAME.ssl.client.auth`.
        "ssl.client.auth" => ssl_client_auth: String = "none".to_owned(),
            one_of(&["required", "requested", "none"]), PER_BROKER;
        /// TLS versions that are accepted. Versions before TLS 1.2 never are.
        "ssl.enabled.protocols" => ssl_enabled_protocols: Vec<String> =
            vec!["TLSv1.2".to_owned(), "TLSv1.3".to_owned()], PER_BROKER;
        /// `https` checks that the certificate of another node has the host name that this node connects to. An empty
        /// value skips the check.
        "ssl.endpoint.identification.algorithm" => ssl_endpoint_identification_algorithm: String =
            "https".to_owned(), LOW, PER_BROKER;
        /// Password of the private key.
        "ssl.key.password" => ssl_key_password: Option<String> = None, PASSWORD, PER_BROKER;
        /// Certificate chain in PEM format.
        "ssl.keystore.certificate.chain" => ssl_keystore_certificate_chain: Option<String> = None,
            PASSWORD, PER_BROKER;
        /// Private key in PEM format.
        "ssl.keystore.key" => ssl_keystore_key: Option<String> = None, PASSWORD, PER_BROKER;
        /// File with the private key and its certificate. It is read again when it changes.
        "ssl.keystore.location" => ssl_keystore_location: Option<String> = None, PER_BROKER;
        /// Password of `ssl.keystore.location`.
        "ssl.keystore.password" => ssl_keystore_password: Option<String> = None, PASSWORD, PER_BROKER;
        /// Format of `ssl.keystore.location`: `PEM`, `PKCS12` or `JKS`. These three are told apart by their content.
        "ssl.keystore.type" => ssl_keystore_type: String = "JKS".to_owned(), PER_BROKER;
        /// Rules that turn the name in a client's certificate into a principal. The first rule that matches counts.
        "ssl.principal.mapping.rules" => ssl_principal_mapping_rules: String = "DEFAULT".to_owned(), LOW;
        /// Trusted certificates in PEM format.
        "ssl.truststore.certificates" => ssl_truststore_certificates: Option<String> = None,
            PASSWORD, PER_BROKER;
        /// File with the trusted certificates. It is read again when it changes.
        "ssl.truststore.location" => ssl_truststore_location: Option<String> = None, PER_BROKER;
        /// Password of `ssl.truststore.location`.
        "ssl.truststore.password" => ssl_truststore_password: Option<String> = None, PASSWORD, PER_BROKER;
        /// Format of `ssl.truststore.location`: `PEM`, `PKCS12` or `JKS`. These three are told apart by their content.
        "ssl.truststore.type" => ssl_truststore_type: String = "JKS".to_owned(), PER_BROKER;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Java security providers. Mainstem loads no Java classes.
        "security.providers": STRING, LOW, MEANINGLESS;
        /// Java class that makes TLS connections. Mainstem loads no Java classes.
        "ssl.engine.factory.class": CLASS, LOW, PER_BROKER, MEANINGLESS;
        /// Algorithm of Java's key manager. Mainstem does not use Java.
        "ssl.keymanager.algorithm": STRING = "SunX509", PER_BROKER, MEANINGLESS;
        /// Name of Java's TLS context. In Mainstem, only `ssl.enabled.protocols` chooses versions.
        "ssl.protocol": STRING = "TLSv1.3", PER_BROKER, MEANINGLESS;
        /// Java security provider for TLS. Mainstem does not use Java.
        "ssl.provider": STRING, PER_BROKER, MEANINGLESS;
        /// Java's source of random numbers for TLS. Mainstem does not use Java.
        "ssl.secure.random.implementation": STRING, LOW, PER_BROKER, MEANINGLESS;
        /// Algorithm of Java's trust manager. Mainstem does not use Java.
        "ssl.trustmanager.algorithm": STRING = "PKIX", PER_BROKER, MEANINGLESS;
    }
}
