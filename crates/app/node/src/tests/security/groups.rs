//! Groups from tokens and from certificates, on an HTTP port.
use super::{
    AclBinding, AclOperation, AclPermission, AclResourceType, Fixture, PatternType, Pem,
    ResourcePattern, registry, signed_jwt,
};
use client::tls::Identity;
use rcgen::{CertificateParams, DnType, KeyPair};
use serde_json::json;

const CERTIFICATES: &str = "
mainstem.http.authentication=certificate
mainstem.http.certificate.groups.attribute=OU
ssl.client.auth=requested
ssl.truststore.location={folder}/client.pem
kafkastore.topic=_certificates
schema.registry.group.id=certificates
";

pub(super) async fn check(fixture: &mut Fixture) {
    let pattern = ResourcePattern {
        resource_type: AclResourceType::Topic,
        name: "lab-".to_owned(),
        pattern_type: PatternType::Prefixed,
    };
    let acl = AclBinding {
        pattern,
        principal: "Group:lab".to_owned(),
        host: "*".to_owned(),
        operation: AclOperation::All,
        permission: AclPermission::Allow,
    };
    fixture.admin.create_acls(&[acl]).await.only().unwrap();
    let mut params = CertificateParams::default();
    let key = KeyPair::generate().unwrap();
    params
        .distinguished_name
        .push(DnType::OrganizationalUnitName, "lab");
    let certificate = params.self_signed(&key).unwrap().pem();
    std::fs::write(fixture.folder.path().join("client.pem"), &certificate).unwrap();
    let server = registry::start(fixture, CERTIFICATES);
    fixture.node.ready().await.unwrap();
    assert_eq!(fixture.status(server, "", "GET /subjects").await, 401);

    fixture.http.tls.identity = Some(Identity {
        certificates: Pem::Text(certificate),
        key: Pem::Text(key.serialize_pem()),
    });
    let expiry = testkit::now_ms() / 1000 + 3600;
    let [member, other] = ["lab", "other"].map(|group| {
        let claims = json!({"iss": "issuer", "aud": "kafka", "sub": "ann", "exp": expiry, "groups": [group]});
        signed_jwt(claims, 1)
    });
    for (caller, topic, expected) in [
        ("", "lab-a", 200),
        ("", "sales", 403),
        (member.as_str(), "lab-a", 200),
        (other.as_str(), "lab-a", 403),
        ("nobody", "lab-a", 403),
        // `User:admin`, from a client that is no trusted proxy.
        ("Mainstem-Certificate VXNlcjphZG1pbg", "lab-a", 403),
    ] {
        let call = format!("POST /subjects/{topic}-value/versions");
        let (status, text) = fixture
            .send(server, caller, &call, &json!({"schema": "\"int\""}))
            .await;
        assert_eq!(status, expected, "{caller} {topic}: {text}");
    }
    fixture.http.tls.identity = None;
}
