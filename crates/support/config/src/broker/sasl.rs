//! SASL and principals.

use crate::{Scope, config, known};
use base::ByteCount;
use std::time::Duration;

config! {
    /// The authentication on one listener, or with one of its SASL mechanisms.
    #[non_exhaustive]
    pub struct SaslConfig: Scope::Broker {
        /// How long the response to a failed authentication is delayed. This slows down attempts to guess a password.
        "connection.failed.authentication.delay.ms" => connection_failed_authentication_delay_ms: Duration =
            Duration::from_millis(100), at_least(0), INT, LOW;
        /// How long a SASL session lasts before the client must authenticate again (KIP-368). 0 means as long as the
        /// connection, or as the token.
        "connections.max.reauth.ms" => connections_max_reauth_ms: i64 = 0;
        /// How long a new connection may take for its TLS handshake, and then for its SASL authentication.
        "mainstem.authentication.timeout.ms" => mainstem_authentication_timeout_ms: Duration =
            Duration::from_secs(10), at_least(1), LOW;
        /// JAAS file with the section `KafkaServer`, for mechanisms without `sasl.jaas.config`. Without this setting,
        /// it is the file that `-Djava.security.auth.login.config` names in `KAFKA_OPTS`.
        "mainstem.jaas.file" => mainstem_jaas_file: Option<String> = None;
        /// SASL mechanisms that clients can use: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER` and `GSSAPI`.
        "sasl.enabled.mechanisms" => sasl_enabled_mechanisms: Vec<String> = vec!["GSSAPI".to_owned()], PER_BROKER;
        /// Login module of a SASL mechanism in JAAS format. Its key begins with `listener.name.NAME.MECHANISM.`.
        "sasl.jaas.config" => sasl_jaas_config: Option<String> = None, PASSWORD, PER_BROKER;
        /// Rules that turn Kerberos principals into short names. The first rule that matches counts.
        "sasl.kerberos.principal.to.local.rules" => sasl_kerberos_principal_to_local_rules: Vec<String> =
            vec!["DEFAULT".to_owned()], PER_BROKER;
        /// First part of the Kerberos principals of the other nodes. Without it, that is `kafka`.
        "sasl.kerberos.service.name" => sasl_kerberos_service_name: Option<String> = None, PER_BROKER;
        /// SASL mechanism with which nodes authenticate to controllers.
        "sasl.mechanism.controller.protocol" => sasl_mechanism_controller_protocol: String =
            "GSSAPI".to_owned(), HIGH;
        /// SASL mechanism with which brokers authenticate to each other.
        "sasl.mechanism.inter.broker.protocol" => sasl_mechanism_inter_broker_protocol: String =
            "GSSAPI".to_owned(), PER_BROKER;
        /// Largest request before a client has authenticated.
        "sasl.server.max.receive.size" => sasl_server_max_receive_size: ByteCount = ByteCount::kib(512), INT;
    }
}

config! {
    /// How one listener validates OAUTHBEARER tokens, and how this node gets its own.
    #[non_exhaustive]
    pub struct OAuthBearerConfig: Scope::Broker {
        /// Claim of a token that has the user's groups, such as `groups`. Dots lead into nested claims. If it is empty, tokens give no groups.
        "mainstem.oauthbearer.groups.claim.name" => mainstem_oauthbearer_groups_claim_name: String = String::new();
        /// Whether a listener starts without `sasl.oauthbearer.expected.audience`, and accepts any audience.
        "sasl.oauthbearer.allow.unverified.audience" => sasl_oauthbearer_allow_unverified_audience: bool = false;
        /// Whether a listener starts without `sasl.oauthbearer.expected.issuer`, and accepts any issuer.
        "sasl.oauthbearer.allow.unverified.issuer" => sasl_oauthbearer_allow_unverified_issuer: bool = false;
        /// Client id with which this node asks the identity provider for a token.
        "sasl.oauthbearer.client.credentials.client.id" =>
            sasl_oauthbearer_client_credentials_client_id: Option<String> = None;
        /// Secret of `sasl.oauthbearer.client.credentials.client.id`.
        "sasl.oauthbearer.client.credentials.client.secret" =>
            sasl_oauthbearer_client_credentials_client_secret: Option<String> = None, PASSWORD;
        /// How much the clocks of the broker and the identity provider can differ.
        "sasl.oauthbearer.clock.skew.seconds" => sasl_oauthbearer_clock_skew_seconds: i32 = 30, LOW;
        /// Accepted audiences. A token must name one of them.
        "sasl.oauthbearer.expected.audience" => sasl_oauthbearer_expected_audience: Vec<String> = Vec::new(), HIGH;
        /// Accepted issuer of tokens.
        "sasl.oauthbearer.expected.issuer" => sasl_oauthbearer_expected_issuer: Option<String> = None, HIGH;
        /// How often the broker fetches the keys of the identity provider.
        "sasl.oauthbearer.jwks.endpoint.refresh.ms" => sasl_oauthbearer_jwks_endpoint_refresh_ms: Duration =
            Duration::from_secs(3600), LOW;
        /// Longest pause after repeated failures to fetch the keys of the identity provider.
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms" =>
            sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms: Duration = Duration::from_secs(10), LOW;
        /// First pause after a failure to fetch the keys of the identity provider. It grows with each failure.
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms" =>
            sasl_oauthbearer_jwks_endpoint_retry_backoff_ms: Duration = Duration::from_millis(100), LOW;
        /// Address of the identity provider's keys (JWKS): `https://`, `http://` or `file:`.
        "sasl.oauthbearer.jwks.endpoint.url" => sasl_oauthbearer_jwks_endpoint_url: Option<String> = None;
        /// Scope that this node asks for with a token.
        "sasl.oauthbearer.scope" => sasl_oauthbearer_scope: Option<String> = None;
        /// Name of the claim that has a token's subject, which becomes the name of the principal.
        "sasl.oauthbearer.sub.claim.name" => sasl_oauthbearer_sub_claim_name: String = "sub".to_owned(), LOW;
        /// Address at which the identity provider issues this node's tokens, or a `file:` with a token.
        "sasl.oauthbearer.token.endpoint.url" => sasl_oauthbearer_token_endpoint_url: Option<String> = None;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Java class that turns the credentials of a connection into a principal. Mainstem loads no Java classes.
        "principal.builder.class": CLASS =
            "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", PER_BROKER, MEANINGLESS;
        /// Java class that supplies SASL credentials. Mainstem loads no Java classes.
        "sasl.client.callback.handler.class": CLASS, MEANINGLESS;
        /// Path of the program `kinit`. Mainstem runs no program for its tickets.
        "sasl.kerberos.kinit.cmd": STRING = "/usr/bin/kinit", PER_BROKER, MEANINGLESS;
        /// Shortest time between two Kerberos logins. The Kerberos library decides that.
        "sasl.kerberos.min.time.before.relogin": LONG = "60000", PER_BROKER, MEANINGLESS;
        /// Random part of the time until a ticket is renewed. The Kerberos library decides that.
        "sasl.kerberos.ticket.renew.jitter": DOUBLE = "0.05", PER_BROKER, MEANINGLESS;
        /// Share of a ticket's lifetime after which it is renewed. The Kerberos library takes half.
        "sasl.kerberos.ticket.renew.window.factor": DOUBLE = "0.8", PER_BROKER, MEANINGLESS;
        /// Java class that supplies data for a login. Only Kafka's `OAuthBearerLoginCallbackHandler` is accepted.
        "sasl.login.callback.handler.class": CLASS, ACTED_ON;
        /// Java class that logs in. Mainstem loads no Java classes.
        "sasl.login.class": CLASS, MEANINGLESS;
        /// How long connecting to the identity provider may take.
        "sasl.login.connect.timeout.ms": INT, LOW;
        /// How long a response of the identity provider may take.
        "sasl.login.read.timeout.ms": INT, LOW;
        /// A token is refreshed at least this long before it expires.
        "sasl.login.refresh.buffer.seconds": SHORT = "300", PER_BROKER;
        /// Shortest time between two refreshes of a token.
        "sasl.login.refresh.min.period.seconds": SHORT = "60", PER_BROKER;
        /// Share of a token's lifetime after which it is refreshed, from 0 to 1.
        "sasl.login.refresh.window.factor": DOUBLE = "0.8", PER_BROKER;
        /// Longest random delay of a refresh, as a share of the token's lifetime.
        "sasl.login.refresh.window.jitter": DOUBLE = "0.05", PER_BROKER;
        /// Longest pause after repeated failures of the identity provider.
        "sasl.login.retry.backoff.max.ms": LONG = "10000", LOW;
        /// First pause after a failed call of the identity provider. It grows with each failure.
        "sasl.login.retry.backoff.ms": LONG = "100", LOW;
        /// Algorithm that signs the assertion with which this node asks the identity provider for a token.
        "sasl.oauthbearer.assertion.algorithm": STRING = "RS256", one_of_ignoring_case(&["ES256", "RS256"]);
        /// Audience in the assertion for the identity provider.
        "sasl.oauthbearer.assertion.claim.aud": STRING;
        /// How long an assertion for the identity provider is valid.
        "sasl.oauthbearer.assertion.claim.exp.seconds": INT = "300", between(0, 86_400), LOW;
        /// Issuer in the assertion for the identity provider.
        "sasl.oauthbearer.assertion.claim.iss": STRING;
        /// Whether each assertion for the identity provider has an id of its own.
        "sasl.oauthbearer.assertion.claim.jti.include": BOOLEAN = "false";
        /// How long before its creation an assertion for the identity provider is already valid, so that clocks can
        /// differ.
        "sasl.oauthbearer.assertion.claim.nbf.seconds": INT = "60", between(0, 3600), LOW;
        /// Subject in the assertion for the identity provider.
        "sasl.oauthbearer.assertion.claim.sub": STRING;
        /// File with a ready assertion for the identity provider.
        "sasl.oauthbearer.assertion.file": STRING;
        /// File with the key that signs assertions for the identity provider.
        "sasl.oauthbearer.assertion.private.key.file": STRING;
        /// Passphrase of `sasl.oauthbearer.assertion.private.key.file`.
        "sasl.oauthbearer.assertion.private.key.passphrase": PASSWORD;
        /// File with more claims for the assertion for the identity provider.
        "sasl.oauthbearer.assertion.template.file": STRING;
        /// Java class that fetches tokens. Mainstem loads no Java classes.
        "sasl.oauthbearer.jwt.retriever.class": CLASS =
            "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever", MEANINGLESS;
        /// Java class that checks tokens. Mainstem loads no Java classes.
        "sasl.oauthbearer.jwt.validator.class": CLASS =
            "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator", MEANINGLESS;
        /// Name of the claim that has a token's scope. ACLs do not look at scopes.
        "sasl.oauthbearer.scope.claim.name": STRING = "scope", LOW, MEANINGLESS;
        /// Java class that checks SASL credentials. Only Kafka's own for PLAIN, SCRAM and signed tokens are accepted,
        /// and Confluent's for LDAP.
        "sasl.server.callback.handler.class": CLASS, ACTED_ON;
    }
}
