use super::*;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::atomic::{AtomicU8, Ordering::Relaxed},
    thread,
};
use testkit::now_ms;

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
pub(super) const SETTINGS: [(&str, &str); 3] = [
    ("sasl.enabled.mechanisms", "OAUTHBEARER"),
    ("sasl.oauthbearer.expected.issuer", "issuer"),
    ("sasl.oauthbearer.expected.audience", "kafka"),
];

fn key(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).unwrap()
}

fn key_set(id: u8) -> String {
    let x = URL_SAFE_NO_PAD.encode(key(id).public_key());
    json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": x}]}).to_string()
}

fn token(key_id: u8, signer: u8, audience: &str, lifetime_seconds: i64) -> String {
    let claims = json!({"iss": "issuer", "aud": audience, "sub": "ann", "exp": now_ms() / 1000 + lifetime_seconds});
    sign(key_id, signer, claims)
}

fn sign(key_id: u8, signer: u8, claims: serde_json::Value) -> String {
    let header = json!({"alg": "EdDSA", "kid": key_id.to_string()});
    let signed = [header, claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    format!(
        "{signed}.{}",
        URL_SAFE_NO_PAD.encode(key(signer).sign(signed.as_bytes()))
    )
}

fn log_in(broker: &TestBroker, token: &str) -> Result<i64, String> {
    authenticate(
        &mut connect(broker),
        "OAUTHBEARER",
        Client::oauthbearer(token, &Default::default()),
    )
}

/// Serves the key with this id at `/keys?v=1`, and a token for the client `node` at `/token`. With
/// the id 0 it is down.
pub(super) fn identity_provider(key_id: Arc<AtomicU8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let lines = (&mut reader)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty());
            let head: Vec<_> = lines.collect();
            let length = head
                .iter()
                .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let _ = reader.read_exact(&mut vec![0; length.unwrap_or(0)]);
            let is_node = head
                .iter()
                .any(|line| line.ends_with("Basic bm9kZTpzZWNyZXQtbg=="));
            let (status, body) = match (
                head.first().map_or("", String::as_str),
                key_id.load(Relaxed),
            ) {
                ("GET /keys?v=1 HTTP/1.1", id @ 1..) => (200, key_set(id)),
                ("POST /token HTTP/1.1", id @ 1..) if is_node => (
                    200,
                    json!({"access_token": token(id, id, "kafka", 600)}).to_string(),
                ),
                _ => (503, String::new()),
            };

            let _ = write!(
                stream,
                "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    url
}

#[test]
fn only_a_valid_token_of_the_provider_is_accepted() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("keys.json");
    std::fs::write(&path, key_set(1)).unwrap();
    let url = format!("file://{}", path.display());
    let broker = try_start("SASL_PLAINTEXT", &[&SETTINGS[..], &[(URL, &url)]].concat()).unwrap();
    let lifetime = log_in(&broker, &token(1, 1, "kafka", 600)).unwrap();
    assert!(
        (1..=600_000).contains(&lifetime),
        "the session ends with the token"
    );

    let good = token(1, 1, "kafka", 600);
    let unsigned = format!(
        "{}.{}.",
        URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#),
        good.split('.').nth(1).unwrap()
    );

    for (token, expected) in [
        (
            token(1, 2, "kafka", 600),
            "the signature of the token is wrong",
        ),
        (token(1, 1, "kafka", -60), "the token has expired"),
        (token(1, 1, "mail", 600), "the audience"),
        (unsigned, "must be signed"),
        ("opaque".to_owned(), "not a signed JWT"),
    ] {
        let message = log_in(&broker, &token).unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn keys_follow_the_provider_and_outlive_its_outage() {
    let key_id = Arc::new(AtomicU8::new(0));
    let url = identity_provider(key_id.clone()) + "/keys?v=1";
    let broker = try_start("SASL_PLAINTEXT", &[&SETTINGS[..], &[(URL, &url)]].concat()).unwrap();
    assert_eq!(metric(&broker, "mainstem_oauthbearer_keys"), 0.0);
    for id in [1, 2] {
        key_id.store(id, Relaxed);
        log_in(&broker, &token(id, id, "kafka", 600)).unwrap();
    }
    key_id.store(0, Relaxed);
    assert!(
        log_in(&broker, &token(1, 1, "kafka", 600))
            .unwrap_err()
            .contains("has no key")
    );
    log_in(&broker, &token(2, 2, "kafka", 600)).unwrap();
}

#[test]
fn a_listener_needs_keys_an_issuer_and_an_audience() {
    let [enabled, issuer, audience] = SETTINGS;
    let url = (URL, "https://127.0.0.1:1/keys");
    for (settings, expected) in [
        (
            &[enabled, issuer, audience][..],
            "set `sasl.oauthbearer.jwks.endpoint.url`",
        ),
        (
            &[enabled, url, audience],
            "set `sasl.oauthbearer.expected.issuer`",
        ),
        (
            &[enabled, url, issuer],
            "set `sasl.oauthbearer.expected.audience`",
        ),
        (
            &[enabled, issuer, audience, (URL, "file:/no/such.json")],
            "cannot read /no/such.json",
        ),
        (
            &[
                enabled,
                issuer,
                audience,
                (URL, "ldap://user:secret-a@host/keys"),
            ],
            "cannot be `ldap://",
        ),
    ] {
        check_refused_start("SASL_PLAINTEXT", settings, expected);
    }
}

#[test]
fn groups_count_only_if_their_claim_is_named_and_change_with_each_token() {
    let url = identity_provider(Arc::new(AtomicU8::new(1))) + "/keys?v=1";
    let always = [
        (URL, url.as_str()),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("super.users", "User:ANONYMOUS;Group:root"),
    ];

    let token_with = |claim: &str, value: serde_json::Value| {
        sign(
            1,
            1,
            json!({"iss": "issuer", "aud": "kafka", "sub": "ann", "exp": now_ms() / 1000 + 600, claim: value}),
        )
    };

    for own in [
        &[][..],
        &[(
            "listener.name.secure.mainstem.oauthbearer.groups.claim.name",
            "groups",
        )],
    ] {
        let broker = try_start("SASL_PLAINTEXT", &[&SETTINGS[..], &always, own].concat()).unwrap();
        let mut wire = connect(&broker);
        let has_groups = !own.is_empty();
        for (group, expected) in [("root", has_groups), ("guests", false)] {
            let client =
                Client::oauthbearer(&token_with("groups", json!([group])), &Default::default());
            authenticate(&mut wire, "OAUTHBEARER", client).unwrap();
            let response = wire.latest(&DescribeUserScramCredentialsRequest { users: None });
            assert_eq!(response.error_code == 0, expected, "{group} {own:?}");
        }

        let linked = log_in(
            &broker,
            &token_with("_claim_names", json!({"groups": "src1"})),
        );
        assert_eq!(
            linked.is_err_and(|message| message.contains("only a link")),
            has_groups
        );
    }
}
