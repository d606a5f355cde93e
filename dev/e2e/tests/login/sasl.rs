use super::*;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use protocol::{
    ApiVersionsRequest, CreateDelegationTokenRequest, ErrorCode, ExpireDelegationTokenRequest,
    MetadataRequest, ProduceRequest,
};
use std::time::{Duration, Instant};
use testkit::{batch, frame, produce_request};

const USERS: &str = "listener.name.secure.plain.sasl.jaas.config";

fn start(settings: &[(&str, &str)]) -> TestBroker {
    let users = format!("{PLAIN_MODULE} user_ann=\"secret-a\" user_bob=\"secret-b\";");
    let always = [
        (
            "sasl.enabled.mechanisms",
            "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        ),
        (USERS, &*users),
    ];
    try_start("SASL_PLAINTEXT", &[&always, settings].concat()).unwrap()
}

fn plain(wire: &mut Wire, name: &str, password: &str) -> Result<i64, String> {
    authenticate(wire, "PLAIN", Client::plain(name, password))
}

fn scram(
    wire: &mut Wire,
    hash: Hash,
    name: &str,
    password: &str,
    is_token: bool,
) -> Result<i64, String> {
    let mechanism = security::Mechanism::Scram(hash).name();
    authenticate(
        wire,
        mechanism,
        Client::scram(hash, name, password, "nonce".to_owned(), is_token),
    )
}

fn is_served(wire: &mut Wire) -> bool {
    wire.try_ask(9, &MetadataRequest::default()).is_ok()
}

#[test]
fn a_wrong_password_and_an_unknown_user_get_the_same_late_response() {
    let broker = start(&[("connection.failed.authentication.delay.ms", "50")]);
    add_scram_user(&mut broker.connect(), Hash::Sha512, "ann", "secret-a");
    type Attempt = fn(&mut Wire, &str, &str) -> Result<i64, String>;
    for attempt in [plain, |wire, name, password| {
        scram(wire, Hash::Sha512, name, password, false)
    }] as [Attempt; 2]
    {
        let [wrong, unknown] =
            [("ann", "secret-b"), ("eve", "secret-a")].map(|(name, password)| {
                let mut wire = connect(&broker);
                let begun = Instant::now();
                let message = attempt(&mut wire, name, password).unwrap_err();
                assert!(begun.elapsed() >= Duration::from_millis(50));
                wire.expect_closed();
                message
            });
        assert_eq!(wrong, unknown);
        let mut wire = connect(&broker);
        assert_eq!(attempt(&mut wire, "ann", "secret-a"), Ok(0));
        assert!(is_served(&mut wire));
    }

    assert!(
        scram(
            &mut connect(&broker),
            Hash::Sha256,
            "ann",
            "secret-a",
            false
        )
        .is_err(),
        "only for SHA-512"
    );
    assert_eq!(metric(&broker, "_successful_authentication_total"), 2.0);
    assert_eq!(metric(&broker, "_failed_authentication_total"), 5.0);
}

#[test]
fn no_api_is_served_before_the_authentication() {
    let broker = start(&[("connection.failed.authentication.delay.ms", "0")]);
    broker.connect().create("t", 1);
    let handshake = SaslHandshakeRequest {
        mechanism: text("PLAIN"),
    };
    for has_handshake in [false, true] {
        let mut wire = connect(&broker);
        if has_handshake {
            assert_eq!(wire.ask(1, &handshake).error_code, 0);
        }
        assert!(
            wire.try_ask(9, &produce_request("t", 0, batch(&["x"])))
                .is_err()
        );
    }
    // Behind a failed authentication, in the same packet.
    let mut wire = connect(&broker);
    let wrong = SaslAuthenticateRequest {
        auth_bytes: b"\0ann\0wrong".to_vec().into(),
    };
    let produce = wire.prepare(9, &produce_request("t", 0, batch(&["x"]))).1;
    let frames = [
        wire.prepare(1, &handshake).1,
        wire.prepare(2, &wrong).1,
        produce,
    ];
    wire.send_bytes(&frames.concat());
    wire.receive::<SaslHandshakeRequest>(1);
    wire.receive::<SaslAuthenticateRequest>(2);
    wire.expect_closed();
    assert_eq!(broker.connect().append("t", 0, &["first"]), 0);

    let mut wire = connect(&broker);
    let refused = wire.ask(
        1,
        &SaslHandshakeRequest {
            mechanism: text("GSSAPI"),
        },
    );
    assert_eq!(
        ErrorCode(refused.error_code),
        ErrorCode::UNSUPPORTED_SASL_MECHANISM
    );
    assert_eq!(
        refused.mechanisms,
        ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].map(text)
    );
    wire.expect_closed();
    let mut wire = connect(&broker);
    assert!((0..10).any(|_| wire.try_ask(0, &ApiVersionsRequest::default()).is_err()));
}

#[test]
fn size_and_time_are_limited_until_the_authentication() {
    let broker = start(&[("mainstem.authentication.timeout.ms", "1500")]);
    broker.connect().create("t", 1);
    let mut known = connect(&broker);
    let mut slow = connect(&broker);
    let mut large = connect(&broker);
    plain(&mut known, "ann", "secret-a").unwrap();
    large.send_bytes(&(512_i32 * 1024 + 1).to_be_bytes());
    slow.ask(
        1,
        &SaslHandshakeRequest {
            mechanism: text("PLAIN"),
        },
    );
    large.expect_closed();
    slow.expect_closed();
    assert_eq!(metric(&broker, "_failed_authentication_total"), 2.0);
    known.append("t", 0, &[&"x".repeat(600_000)]);
}

#[test]
fn the_first_handshake_is_followed_by_bare_frames() {
    let broker = start(&[]);
    add_scram_user(&mut broker.connect(), Hash::Sha256, "ann", "secret-a");
    let scram = Client::scram(Hash::Sha256, "ann", "secret-a", "nonce".to_owned(), false);
    for (mechanism, started) in [
        ("PLAIN", Client::plain("ann", "secret-a")),
        ("SCRAM-SHA-256", scram),
    ] {
        let mut wire = connect(&broker);
        assert_eq!(
            wire.ask(
                0,
                &SaslHandshakeRequest {
                    mechanism: text(mechanism)
                }
            )
            .error_code,
            0
        );

        let (first, mut client) = started.unwrap();
        let mut next = Some(first);
        while let Some(message) = next {
            wire.send_bytes(&frame(&message));
            next = client.respond(&wire.receive_frame()).unwrap();
        }
        assert!(is_served(&mut wire));
    }
}

#[test]
fn a_session_is_renewed_only_by_the_same_user_and_mechanism() {
    let broker = start(&[("connections.max.reauth.ms", "3600000")]);
    add_scram_user(&mut broker.connect(), Hash::Sha256, "ann", "secret-a");
    broker.connect().create("t", 1);
    let [mut same, mut other_user, mut other_mechanism] = [(); 3].map(|()| {
        let mut wire = connect(&broker);
        assert_eq!(plain(&mut wire, "ann", "secret-a"), Ok(3_600_000));
        wire
    });

    // The response to a request in flight comes first.
    let produce = same.prepare(9, &produce_request("t", 0, batch(&["x"]))).1;
    let handshake = same
        .prepare(
            1,
            &SaslHandshakeRequest {
                mechanism: text("PLAIN"),
            },
        )
        .1;
    same.send_bytes(&[produce, handshake].concat());
    assert_eq!(
        same.receive::<ProduceRequest>(9).1.responses[0].partition_responses[0].error_code,
        0
    );
    same.receive::<SaslHandshakeRequest>(1);

    let renewed = same.ask(
        2,
        &SaslAuthenticateRequest {
            auth_bytes: b"\0ann\0secret-a".to_vec().into(),
        },
    );
    assert_eq!(
        (renewed.error_code, renewed.session_lifetime_ms),
        (0, 3_600_000)
    );
    assert!(is_served(&mut same));
    assert!(
        plain(&mut other_user, "bob", "secret-b")
            .unwrap_err()
            .contains("its principal")
    );
    assert!(
        scram(&mut other_mechanism, Hash::Sha256, "ann", "secret-a", false)
            .unwrap_err()
            .contains("its mechanism")
    );
    assert_eq!(metric(&broker, "_successful_reauthentication_total"), 1.0);
    assert_eq!(metric(&broker, "_failed_reauthentication_total"), 2.0);
}

#[test]
fn a_request_after_the_end_of_a_session_closes_the_connection() {
    let broker = start(&[(
        "listener.name.secure.plain.connections.max.reauth.ms",
        "100",
    )]);
    let mut wire = connect(&broker);
    assert_eq!(plain(&mut wire, "ann", "secret-a"), Ok(100));
    eventually("the session ends", || (!is_served(&mut wire)).then_some(()));
    assert_eq!(metric(&broker, "_expired_connections_killed_count"), 1.0);
}

#[test]
fn a_delegation_token_stands_for_its_owner_until_it_expires() {
    let broker = start(&[("delegation.token.secret.key", "secret-key")]);
    let mut owner = connect(&broker);
    plain(&mut owner, "ann", "secret-a").unwrap();
    let create = CreateDelegationTokenRequest {
        max_lifetime_ms: 600_000,
        ..Default::default()
    };
    let token = owner.ask(2, &create);
    assert_eq!((token.error_code, &*token.principal_name), (0, "ann"));

    let password = STANDARD.encode(&token.hmac);
    let log_in = |password: &str, is_token| {
        let mut wire = connect(&broker);
        scram(&mut wire, Hash::Sha256, &token.token_id, password, is_token)
            .map(|lifetime| (wire, lifetime))
    };
    let (mut delegate, lifetime) =
        eventually("the token is known", || log_in(&password, true).ok());
    assert!((1..=600_000).contains(&lifetime));

    let refused = ErrorCode(delegate.ask(2, &create).error_code);
    assert_eq!(refused, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    assert!(log_in(&password, false).is_err() && log_in("other", true).is_err());
    let expire = ExpireDelegationTokenRequest {
        hmac: token.hmac.clone(),
        expiry_time_period_ms: -1,
    };
    assert_eq!(owner.ask(2, &expire).error_code, 0);
    eventually("the token is refused", || log_in(&password, true).err());
}

#[test]
fn users_of_plain_come_from_a_jaas_file_or_change_at_run_time() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("jaas.conf");
    std::fs::write(
        &path,
        format!("KafkaServer {{\r\n  {PLAIN_MODULE}\r\n  user_eve=\"secret-e\";\r\n}};\r\n"),
    )
    .unwrap();

    let settings = [
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("mainstem.jaas.file", path.to_str().unwrap()),
    ];
    let broker = try_start("SASL_PLAINTEXT", &settings).unwrap();
    plain(&mut connect(&broker), "eve", "secret-e").unwrap();

    let error = alter(
        &mut broker.connect(),
        "1",
        USERS,
        "com.sun.security.auth.module.JndiLoginModule required;",
    );
    assert!(error.unwrap_err().contains("loads no Java classes"));
    alter(
        &mut broker.connect(),
        "1",
        USERS,
        &format!("{PLAIN_MODULE} user_ann=\"secret-a\";"),
    )
    .unwrap();
    eventually("the new user is known", || {
        plain(&mut connect(&broker), "ann", "secret-a").ok()
    });
    assert!(plain(&mut connect(&broker), "eve", "secret-e").is_err());
}

#[test]
fn settings_that_cannot_work_stop_the_start() {
    const PLAIN: (&str, &str) = ("sasl.enabled.mechanisms", "PLAIN");
    const SCRAM: (&str, &str) = ("sasl.enabled.mechanisms", "SCRAM-SHA-256");
    const BETWEEN: (&str, &str) = ("inter.broker.listener.name", "SECURE");
    let unfinished = format!("{PLAIN_MODULE} user_ann=\"secret-a;");
    for (settings, expected) in [
        (&[][..], "GSSAPI has no keytab"),
        (
            &[("sasl.enabled.mechanisms", "AWS_MSK_IAM")],
            "is not a supported mechanism",
        ),
        (
            &[PLAIN],
            "PLAIN has no users; set `listener.name.secure.plain.sasl.jaas.config=",
        ),
        (&[PLAIN, (USERS, &unfinished)], "a quote does not end"),
        (
            &[
                PLAIN,
                (USERS, "a.PlainLoginModule required user_a=\"secret-a\";"),
            ],
            "loads no Java classes",
        ),
        (
            &[PLAIN, ("mainstem.jaas.file", "/no/such.conf")],
            "cannot read the JAAS file /no/such.conf",
        ),
        (
            &[SCRAM, BETWEEN],
            "`sasl.mechanism.inter.broker.protocol` is GSSAPI; add that to",
        ),
        (
            &[
                SCRAM,
                BETWEEN,
                ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ],
            "add that to `sasl.enabled",
        ),
        (
            &[
                SCRAM,
                BETWEEN,
                ("sasl.mechanism.inter.broker.protocol", SCRAM.1),
            ],
            "has no username for other nodes",
        ),
    ] {
        check_refused_start("SASL_PLAINTEXT", settings, expected);
    }
}
