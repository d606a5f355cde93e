//! The TLS and the login of the admin port.

use crate::{Scope, known};

known! {
    pub(super) fn known: Scope::Broker {
        /// With `cluster`, `/metrics` of the admin port needs a user of this node's listeners with SASL, who has Describe on the
        /// cluster.
        "mainstem.http.authentication": STRING = "none", one_of(&["none", "cluster"]), ACTED_ON;
        /// Allows `mainstem.http.authentication=cluster` without TLS on another address than loopback, because a proxy has TLS.
        "mainstem.http.behind.proxy": BOOLEAN = "false", ACTED_ON;
        /// Addresses and networks of proxies whose header `X-Forwarded-For` names the client of the admin port.
        "mainstem.http.trusted.proxies": LIST = "", ACTED_ON;
        /// Cipher suites that the admin port offers. Empty means all.
        "mainstem.http.ssl.cipher.suites": LIST = "", ACTED_ON;
        /// Whether clients of the admin port must show a certificate.
        "mainstem.http.ssl.client.auth": STRING = "none", one_of(&["none", "requested", "required"]), ACTED_ON;
        /// Versions of TLS that the admin port offers. Empty means 1.2 and 1.3.
        "mainstem.http.ssl.enabled.protocols": LIST = "", ACTED_ON;
        /// Password of the admin port's private key, if it is not that of the key store.
        "mainstem.http.ssl.key.password": PASSWORD, ACTED_ON;
        /// File with the certificate and the private key of the admin port. It turns TLS on there.
        "mainstem.http.ssl.keystore.location": STRING, ACTED_ON;
        /// Password of the admin port's key store.
        "mainstem.http.ssl.keystore.password": PASSWORD, ACTED_ON;
        /// Format of the admin port's key store: `JKS`, `PKCS12` or `PEM`. Without it, the content decides.
        "mainstem.http.ssl.keystore.type": STRING, ACTED_ON;
        /// File with the issuers of the certificates that clients of the admin port show.
        "mainstem.http.ssl.truststore.location": STRING, ACTED_ON;
        /// Password of the admin port's trust store.
        "mainstem.http.ssl.truststore.password": PASSWORD, ACTED_ON;
        /// Format of the admin port's trust store: `JKS`, `PKCS12` or `PEM`. Without it, the content decides.
        "mainstem.http.ssl.truststore.type": STRING, ACTED_ON;
    }
}
