//! Listeners with TLS and SASL. Each broker here has the listener `SECURE` beside a PLAINTEXT one.
mod nodes;
mod oauthbearer;
mod sasl;
mod tls;

use crate::metrics::scrape;
use broker::StartError;
use protocol::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
    IncrementalAlterConfigsRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
    alter_user_scram_credentials::request::ScramCredentialUpsertion,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
};
use security::{Client, scram::Hash};
use std::{error::Error, num::NonZeroU32, sync::Arc};
use testkit::{TestBroker, Wire, eventually, text};

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

fn try_start(protocol: &str, settings: &[(&str, &str)]) -> Result<TestBroker, StartError> {
    let map = format!("PLAINTEXT:PLAINTEXT,SECURE:{protocol}");
    let always = [
        ("listeners", "PLAINTEXT://127.0.0.1:0,SECURE://127.0.0.1:0"),
        ("listener.security.protocol.map", &*map),
        ("mainstem.admin.listener", "127.0.0.1:0"),
    ];
    TestBroker::in_folder(
        Arc::new(tempfile::tempdir().unwrap()),
        &[&always, settings].concat(),
    )
}

#[track_caller]
fn check_refused_start(protocol: &str, settings: &[(&str, &str)], expected: &str) {
    let error = try_start(protocol, settings)
        .err()
        .unwrap_or_else(|| panic!("it starts with {settings:?}"));
    let said = error.source().unwrap().to_string();
    assert!(
        said.contains(expected) && !said.contains("secret-"),
        "{said}"
    );
}

fn connect(broker: &TestBroker) -> Wire {
    Wire::to(broker.address_of("SECURE"))
}

/// The value of the series of `SECURE` whose name ends like this.
fn metric(broker: &TestBroker, name: &str) -> f64 {
    let end = format!("{name}{{listener=\"SECURE\"}}");
    scrape(broker)
        .into_iter()
        .find(|(series, _)| series.ends_with(&end))
        .unwrap()
        .1
}

fn wait_for_metric(broker: &TestBroker, name: &str, value: f64) {
    eventually(&format!("{name} is {value}"), || {
        (metric(broker, name) == value).then_some(())
    });
}

/// Sets a setting of a broker at run time. The error is the broker's message.
fn alter(wire: &mut Wire, broker: &str, key: &str, value: &str) -> Result<(), String> {
    let configs = vec![AlterableConfig {
        name: text(key),
        config_operation: 0,
        value: Some(text(value)),
    }];
    let resources = vec![AlterConfigsResource {
        resource_type: 4,
        resource_name: text(broker),
        configs,
    }];
    let response = wire
        .latest(&IncrementalAlterConfigsRequest {
            resources,
            validate_only: false,
        })
        .responses
        .remove(0);

    if response.error_code == 0 {
        Ok(())
    } else {
        Err(response.error_message.unwrap().to_string())
    }
}

/// Returns the lifetime of the session in milliseconds, or the broker's message.
fn authenticate(
    wire: &mut Wire,
    mechanism: &str,
    started: Result<(Vec<u8>, Client), security::Error>,
) -> Result<i64, String> {
    assert_eq!(
        wire.ask(
            1,
            &SaslHandshakeRequest {
                mechanism: text(mechanism)
            }
        )
        .error_code,
        0
    );

    let (mut message, mut client) = started.unwrap();
    loop {
        let response = wire.ask(
            2,
            &SaslAuthenticateRequest {
                auth_bytes: message.into(),
            },
        );

        if response.error_code != 0 {
            assert_eq!(
                response.error_code,
                protocol::ErrorCode::SASL_AUTHENTICATION_FAILED.0
            );
            return Err(response.error_message.unwrap().to_string());
        }

        match client.respond(&response.auth_bytes).unwrap() {
            Some(next) => message = next,
            None => return Ok(response.session_lifetime_ms),
        }
    }
}

fn add_scram_user(wire: &mut Wire, hash: Hash, name: &str, password: &str) {
    let salt = b"salt";
    let iterations = NonZeroU32::new(4096).unwrap();
    let upsertion = ScramCredentialUpsertion {
        name: text(name),
        mechanism: if hash == Hash::Sha256 { 1 } else { 2 },
        iterations: 4096,
        salt: salt.to_vec().into(),
        salted_password: hash.salted(password, salt, iterations).into(),
    };

    let request = AlterUserScramCredentialsRequest {
        upsertions: vec![upsertion.clone()],
        ..Default::default()
    };
    assert_eq!(wire.latest(&request).results[0].error_code, 0);
    eventually("the broker knows the user", || {
        let users = wire
            .latest(&DescribeUserScramCredentialsRequest { users: None })
            .results;
        let credentials = users
            .into_iter()
            .find(|user| user.user == upsertion.name)?
            .credential_infos;
        credentials
            .iter()
            .find(|credential| credential.mechanism == upsertion.mechanism)
            .map(drop)
    });
}

/// Issues certificates.
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn pem(&self) -> String {
        self.0.pem()
    }

    /// Returns a key and its certificate for `CN=NAME,O=Test` at 127.0.0.1, in PEM.
    fn issue(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> String {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::OrganizationName, "Test");
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        key.serialize_pem() + &params.signed_by(&key, &self.0).unwrap().pem()
    }
}
