//! TLS and SASL, by the names of settings that both families have.
use crate::{
    basics::{read, send, topic},
    environment::variable,
};
use client::{Cluster, Config, Error, ErrorCode, Properties, sasl, tls};
use std::time::{Duration, Instant};

/// Of a listener of this name; more settings are lines of a file, in which `CERTIFICATES` is a
/// folder.
fn config(listener: &str, settings: &str) -> Config {
    let address = variable(&format!("MAINSTEM_TEST_{listener}"));
    let folder = variable("MAINSTEM_TEST_CERTIFICATES");
    let text = format!(
        "bootstrap.servers={address}\n{}",
        settings.replace("CERTIFICATES", &folder)
    );
    let mut config = Config::new(Vec::new());
    config.bootstrap_timeout = Duration::from_secs(10);
    let warnings = Properties::parse(&text)
        .unwrap()
        .apply(&mut config)
        .unwrap();
    assert!(warnings.is_empty(), "{warnings:?}");
    config
}

/// Records go there and back.
async fn works(listener: &str, settings: &str) {
    let cluster = Cluster::connect(config(listener, settings)).await;
    let cluster = cluster.unwrap_or_else(|error| panic!("{listener} with {settings}: {error}"));
    let topic = topic(&cluster, "secured").await;
    send(&cluster, Default::default(), &topic, 1000).await;
    let expected: Vec<String> = (0..1000).map(|number| number.to_string()).collect();
    assert_eq!(read(&cluster, &topic).await, expected);
}

/// How it is refused, at once.
async fn refused(listener: &str, settings: &str) -> Error {
    let mut config = config(listener, settings);
    config.bootstrap_timeout = Duration::from_secs(3600);
    let error = tokio::time::timeout(testkit::TIMEOUT, Cluster::connect(config))
        .await
        .expect("a refused login is not retried")
        .unwrap_err();
    assert!(
        error.is_authentication() && !error.is_retriable(),
        "{listener} with {settings}: {error:?}"
    );
    assert!(!error.to_string().contains('\n'), "{error}");
    error
}

const TRUSTED: &str =
    "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=CERTIFICATES/ca.pem\n";

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn tls_by_the_names_of_both_families() {
    works("TLS", TRUSTED).await;
    works(
        "TLS",
        "security.protocol=ssl\nssl.ca.location=CERTIFICATES/ca.pem",
    )
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn mutual_tls_by_the_names_of_both_families() {
    let keystore = "ssl.keystore.type=PEM\nssl.keystore.location=CERTIFICATES/client.pem";
    works("MTLS", &format!("{TRUSTED}{keystore}")).await;
    let files = "ssl.certificate.location=CERTIFICATES/client.pem\nssl.key.location=CERTIFICATES/client.pem";
    works("MTLS", &format!("{TRUSTED}{files}")).await;
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn mutual_tls_with_the_stores_of_java() {
    for (kind, ending) in [("JKS", "jks"), ("PKCS12", "p12")] {
        let settings = format!(
            "security.protocol=SSL\nssl.truststore.type={kind}\nssl.truststore.password=changeit\n\
             ssl.truststore.location=CERTIFICATES/trust.{ending}\nssl.keystore.type={kind}\n\
             ssl.keystore.location=CERTIFICATES/client.{ending}\nssl.keystore.password=changeit\n\
             ssl.key.password=changeit"
        );
        works("MTLS", &settings).await;
    }
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn mutual_tls_refuses_a_client_without_the_right_certificate() {
    let error = refused("MTLS", TRUSTED).await;
    let wants = |error: &Error| {
        matches!(
            error,
            Error::Tls(tls::Error::WantsCertificate { .. } | tls::Error::CertificateRefused { .. })
        )
    };
    assert!(wants(&error), "{error:?}");
    let stranger = "ssl.keystore.location=CERTIFICATES/stranger-client.pem";
    let error = refused("MTLS", &format!("{TRUSTED}{stranger}")).await;
    assert!(wants(&error), "{error:?}");
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_broker_that_is_not_to_be_believed_is_refused() {
    let error = refused("MISNAMED", TRUSTED).await;
    assert!(
        matches!(&error, Error::Tls(tls::Error::OtherName { .. })),
        "{error:?}"
    );
    assert!(
        error
            .to_string()
            .contains("`broker.example`, not for `localhost`"),
        "{error}"
    );

    let error = refused("EXPIRED", TRUSTED).await;
    assert!(
        matches!(error, Error::Tls(tls::Error::Expired { .. })),
        "{error:?}"
    );

    let error = refused(
        "TLS",
        "security.protocol=SSL\nssl.ca.location=CERTIFICATES/stranger-ca.pem",
    )
    .await;
    assert!(
        matches!(error, Error::Tls(tls::Error::UnknownIssuer { .. })),
        "{error:?}"
    );

    // The system's issuers do not know ours either.
    let error = refused("TLS", "security.protocol=SSL").await;
    let unknown = matches!(
        error,
        Error::Tls(tls::Error::UnknownIssuer { .. } | tls::Error::NoSystemRoots)
    );
    assert!(unknown, "{error:?}");
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn the_check_of_the_name_can_be_turned_off() {
    works(
        "MISNAMED",
        &format!("{TRUSTED}ssl.endpoint.identification.algorithm="),
    )
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn the_wrong_protocol_is_told_apart() {
    let error = refused("TLS", "").await;
    assert!(
        matches!(error, Error::Tls(tls::Error::OnlyTls { .. })),
        "{error:?}"
    );

    let sasl = format!(
        "security.protocol=SASL_SSL\nssl.ca.location=CERTIFICATES/ca.pem\n{}",
        user("PLAIN")
    );
    let error = refused("TLS", &sasl).await;
    assert!(
        matches!(error, Error::Sasl(sasl::Error::NotSasl { .. })),
        "{error:?}"
    );

    let mut config = config("SASL", TRUSTED);
    config.bootstrap_timeout = Duration::ZERO;
    let error = Cluster::connect(config).await.unwrap_err();
    assert!(error.is_connection(), "{error:?}");
}

fn user(mechanism: &str) -> String {
    format!("sasl.mechanism={mechanism}\nsasl.username=alice\nsasl.password=alice-secret\n")
}

const UNSECURED: &str = "sasl.mechanism=OAUTHBEARER\n\
    sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
    unsecuredLoginStringClaim_sub=\"alice\" unsecuredLoginExtension_traceId=\"7\";\n";

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn plain_authenticates_over_both_transports() {
    works(
        "SASL",
        &format!("security.protocol=SASL_PLAINTEXT\n{}", user("PLAIN")),
    )
    .await;
    let jaas = "sasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                required username=\"alice\" password=\"alice-secret\";";
    works(
        "SASLTLS",
        &format!("security.protocol=SASL_SSL\nssl.ca.location=CERTIFICATES/ca.pem\n{jaas}"),
    )
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn scram_authenticates_over_both_transports() {
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let settings = format!("security.protocol=SASL_PLAINTEXT\n{}", user(mechanism));
        works("SASL", &settings).await;
    }
    let encrypted = "security.protocol=SASL_SSL\nssl.ca.location=CERTIFICATES/ca.pem\n";
    works("SASLTLS", &format!("{encrypted}{}", user("SCRAM-SHA-512"))).await;
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn unsigned_tokens_authenticate_with_extensions_until_they_expire() {
    let settings = format!("security.protocol=SASL_PLAINTEXT\n{UNSECURED}");
    works("SASL", &settings).await;
    let expired = settings.replace(
        "unsecuredLoginStringClaim_sub",
        "unsecuredLoginNumberClaim_exp=\"1000\" unsecuredLoginStringClaim_sub",
    );
    let error = refused("SASL", &expired).await;
    assert!(
        matches!(error, Error::Sasl(sasl::Error::Refused { .. })),
        "{error:?}"
    );
    outlives_its_sessions(UNSECURED).await;
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn wrong_credentials_are_told_at_once() {
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        for (right, wrong) in [("=alice-secret", "=other"), ("=alice\n", "=bob\n")] {
            let settings = format!("security.protocol=SASL_PLAINTEXT\n{}", user(mechanism))
                .replace(right, wrong);
            let error = refused("SASL", &settings).await;
            assert!(
                matches!(error, Error::Sasl(sasl::Error::Refused { .. })),
                "{error:?}"
            );
            assert_eq!(error.code(), Some(ErrorCode::SASL_AUTHENTICATION_FAILED));
        }
    }
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_missing_mechanism_names_those_that_there_are() {
    let settings =
        format!("security.protocol=SASL_SSL\nssl.ca.location=CERTIFICATES/ca.pem\n{UNSECURED}");
    let error = refused("SASLTLS", &settings).await;
    let Error::Sasl(sasl::Error::UnsupportedMechanism { mut offered, .. }) = error else {
        panic!("{error:?}")
    };
    offered.sort_unstable();
    assert_eq!(offered, ["PLAIN", "SCRAM-SHA-512"]);
}

#[tokio::test]
#[ignore = "needs a cluster; run by cargo xtask interop client"]
async fn a_connection_outlives_its_sessions() {
    for settings in [user("PLAIN"), user("SCRAM-SHA-256")] {
        outlives_its_sessions(&settings).await;
    }
}

async fn outlives_its_sessions(settings: &str) {
    let settings = format!("security.protocol=SASL_PLAINTEXT\n{settings}");
    let config = config("REAUTH", &settings);
    let session: u64 = variable("MAINSTEM_TEST_SESSION_MS").parse().unwrap();
    let cluster = Cluster::connect(config).await.unwrap();
    let connection = cluster.any().await.unwrap();
    let until = Instant::now() + Duration::from_millis(session * 3);
    let mut asked = 0;

    while Instant::now() < until {
        // The broker ends a connection that is used after its session.
        let answer = connection
            .request(&protocol::DescribeClusterRequest::default())
            .await;
        answer.unwrap_or_else(|error| panic!("request {asked} of {settings}: {error}"));
        asked += 1;
    }
    assert!(asked > 10, "{asked} requests");
}
