use super::*;
use protocol::{ApiVersionsRequest, MetadataRequest};
use rcgen::date_time_ymd;
use std::{fs, net::TcpStream, path::PathBuf};
use tempfile::TempDir;
use testkit::{batch, fetch_request, produce_request, values_in};
use tokio::runtime::Runtime;
use transport::{
    Address, Chain, Config, Connection, Dialer, Tls,
    tls::{Identity, Pem, Roots},
};

const EXPIRY: &str = "mainstem_tls_certificate_expiry_timestamp_seconds";
const RELOAD_FAILED: &str = "mainstem_listener_reload_failed";

struct Secured {
    broker: TestBroker,
    authority: Authority,
    runtime: Runtime,
    folder: TempDir,
}

impl Secured {
    fn start(settings: &[(&str, &str)]) -> Self {
        let authority = Authority::new("authority");
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("broker.pem");
        fs::write(&path, authority.issue("broker", |_| ())).unwrap();

        // As a properties file gives it, if its lines end in backslashes.
        let trusted = authority.pem().replace('\n', " ");
        let stores = [
            ("ssl.keystore.location", path.to_str().unwrap()),
            ("ssl.truststore.certificates", &*trusted),
        ];
        let broker = try_start("SSL", &[&stores, settings].concat()).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        Self {
            broker,
            authority,
            runtime,
            folder,
        }
    }

    /// Replaces a file at once, as Kubernetes does.
    fn write(&self, name: &str, content: &str) -> PathBuf {
        let draft = self.folder.path().join("draft");
        let path = self.folder.path().join(name);
        fs::write(&draft, content).unwrap();
        fs::rename(draft, &path).unwrap();
        path
    }

    fn tls(&self, identity: Option<String>) -> Tls {
        let identity = identity.map(Pem::Text).map(|pem| Identity {
            certificates: pem.clone(),
            key: pem,
        });
        Tls {
            roots: Roots::Pem(Pem::Text(self.authority.pem())),
            identity,
            ..Tls::default()
        }
    }

    fn open(&self, listener: &str, tls: Option<Tls>) -> Result<Connection, String> {
        let address = Address {
            host: "127.0.0.1".to_owned(),
            port: self.broker.address_of(listener).port(),
        };
        let dialer = Dialer::new(Config {
            tls,
            ..Config::default()
        })
        .unwrap();
        self.runtime
            .block_on(dialer.open(&address))
            .map_err(|error| Chain(&error).to_string())
    }

    fn open_as(&self, identity: Option<String>) -> Result<Connection, String> {
        self.open("SECURE", Some(self.tls(identity)))
    }

    fn ask<R: protocol::Request>(
        &self,
        connection: &Connection,
        version: i16,
        request: &R,
    ) -> R::Response {
        self.runtime
            .block_on(connection.request_in(request, version))
            .unwrap()
    }
}

fn until(year: i32) -> impl FnOnce(&mut CertificateParams) {
    move |params| params.not_after = date_time_ymd(year, 1, 1)
}

fn seconds(year: i32) -> f64 {
    date_time_ymd(year, 1, 1).unix_timestamp() as f64
}

/// Sizes around a TLS record and a read buffer, from memory and from files, with many requests in
/// flight.
#[test]
fn records_of_any_size_pass_unchanged() {
    for cache in ["0", "100000000"] {
        let secured = Secured::start(&[
            ("mainstem.tail.cache.bytes", cache),
            ("socket.send.buffer.bytes", "50000"),
        ]);
        secured.broker.connect().create("t", 1);

        let connection = secured.open_as(None).unwrap();
        let sizes = [
            1, 16_250, 16_384, 3, 65_500, 300_000, 7, 1_000_000, 70_000, 2,
        ];
        let values = sizes.map(|size| {
            (0..size)
                .map(|at| char::from(b'a' + ((at + size) % 23) as u8))
                .collect::<String>()
        });
        secured.runtime.block_on(async {
            let send = |value: &String| {
                connection
                    .send(&produce_request("t", 0, batch(&[value])), 9)
                    .unwrap()
            };
            for pending in values.each_ref().map(send) {
                assert_eq!(
                    pending.response().await.unwrap().responses[0].partition_responses[0]
                        .error_code,
                    0
                );
            }
        });

        let mut read = Vec::new();
        while read.len() < values.len() {
            let mut response = secured.ask(
                &connection,
                12,
                &fetch_request(&[("t", 0, read.len() as i64)]),
            );
            read.extend(
                values_in(response.responses.remove(0).partitions.remove(0).records)
                    .into_iter()
                    .map(|(_, value)| value),
            );
        }
        assert!(read == values);
    }
}

#[test]
fn a_client_needs_a_valid_certificate_of_a_trusted_issuer() {
    for mode in ["required", "requested"] {
        let secured = Secured::start(&[("ssl.client.auth", mode)]);
        secured
            .open_as(Some(secured.authority.issue("ann", |_| ())))
            .unwrap();
        for identity in [
            Authority::new("another").issue("ann", |_| ()),
            Authority::new("authority").issue("ann", |_| ()),
            secured.authority.issue("ann", until(2001)),
        ] {
            let error = secured.open_as(Some(identity)).unwrap_err();
            assert!(error.contains("refused the client certificate"), "{error}");
        }

        assert_eq!(metric(&secured.broker, "_failed_authentication_total"), 3.0);
        match secured.open_as(None) {
            Ok(_) => assert_eq!(mode, "requested"),
            Err(error) => {
                assert!(
                    mode == "required" && error.contains("requires a client certificate"),
                    "{error}"
                );
            }
        }
    }
}

#[test]
fn the_rules_turn_a_certificate_into_a_principal() {
    let secured = Secured::start(&[
        ("ssl.client.auth", "requested"),
        ("ssl.principal.mapping.rules", "RULE:^CN=(A.*),O=Test$/$1/L"),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("super.users", "User:ann"),
    ]);

    let open = |name: Option<&str>| {
        secured.open_as(name.map(|name| secured.authority.issue(name, |_| ())))
    };
    for (name, is_super_user) in [(Some("Ann"), true), (Some("Al"), false), (None, false)] {
        let request = MetadataRequest {
            include_cluster_authorized_operations: true,
            ..Default::default()
        };
        let operations = secured
            .ask(&open(name).unwrap(), 9, &request)
            .cluster_authorized_operations;
        assert_eq!(operations > 0, is_super_user, "{name:?}");
    }
    assert!(open(Some("ann")).is_err(), "no rule matches");
}

#[test]
fn a_client_of_the_other_protocol_is_refused() {
    let secured = Secured::start(&[]);
    let error = secured.open("SECURE", None).unwrap_err();
    assert!(
        error.contains("uses TLS; should `security.protocol` be SSL"),
        "{error}"
    );
    let error = secured
        .open("PLAINTEXT", Some(secured.tls(None)))
        .unwrap_err();
    assert!(error.contains("does it speak TLS?"), "{error}");
}

#[test]
fn handshakes_that_never_finish_are_closed_and_hinder_nobody() {
    let secured = Secured::start(&[("mainstem.authentication.timeout.ms", "1500")]);
    let silent = TcpStream::connect(secured.broker.address_of("SECURE")).unwrap();
    let begin = |_| {
        let mut wire = connect(&secured.broker);
        wire.send_bytes(&[0x16, 3, 1, 0x3f, 0xff, 1]);
        wire
    };
    let _unfinished: Vec<_> = (0..100).map(begin).collect();
    secured.open_as(None).unwrap();
    wait_for_metric(&secured.broker, "_failed_authentication_total", 100.0);
    std::io::copy(&mut &silent, &mut std::io::sink()).unwrap();
    assert_eq!(
        metric(&secured.broker, "_failed_authentication_total"),
        100.0,
        "a probe is no failure"
    );
}

#[test]
fn a_changed_file_is_used_and_a_broken_one_is_not() {
    let secured = Secured::start(&[]);
    let old = secured.open_as(None).unwrap();
    secured.write(
        "broker.pem",
        &secured.authority.issue("broker", until(2200))[..400],
    );
    wait_for_metric(&secured.broker, RELOAD_FAILED, 1.0);
    secured.open_as(None).unwrap();

    let next = Authority::new("next");
    secured.write("broker.pem", &next.issue("broker", until(2200)));
    wait_for_metric(&secured.broker, RELOAD_FAILED, 0.0);
    assert_eq!(metric(&secured.broker, EXPIRY), seconds(2200));
    assert!(
        secured
            .open_as(None)
            .unwrap_err()
            .contains("is not trusted")
    );
    secured
        .open(
            "SECURE",
            Some(Tls {
                roots: Roots::Pem(Pem::Text(next.pem())),
                ..Tls::default()
            }),
        )
        .unwrap();
    assert_eq!(
        secured
            .ask(&old, 0, &ApiVersionsRequest::default())
            .error_code,
        0
    );
}

#[test]
fn a_key_store_is_tried_before_its_setting_changes() {
    let mut secured = Secured::start(&[]);
    let authority = &secured.authority;
    let mut wire = secured.broker.connect();
    let mut set = |content: &str| {
        let path = secured.write("next.pem", content);
        alter(
            &mut wire,
            "1",
            "listener.name.secure.ssl.keystore.location",
            path.to_str().unwrap(),
        )
    };

    let other_key =
        KeyPair::generate().unwrap().serialize_pem() + &authority.issue("broker", |_| ());
    for (content, expected) in [
        ("nonsense".to_owned(), "has no certificate"),
        (other_key, "the key is not that of the certificate"),
        (authority.issue("broker", until(2001)), "has expired"),
        (authority.issue("other", |_| ()), "ssl.allow.dn.changes"),
        (
            authority.issue("broker", |params| params.subject_alt_names.clear()),
            "lacks the name `127.0.0.1`",
        ),
    ] {
        let error = set(&content).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }

    set(&authority.issue("broker", until(2300))).unwrap();
    wait_for_metric(&secured.broker, EXPIRY, seconds(2300));
    secured.broker.restart();
    assert_eq!(metric(&secured.broker, EXPIRY), seconds(2300));
}

#[test]
fn settings_that_cannot_work_stop_the_start() {
    let pem = Authority::new("authority").issue("broker", |_| ());
    let own = [
        ("ssl.keystore.key", &*pem),
        ("ssl.keystore.certificate.chain", &*pem),
    ];
    check_refused_start("SSL", &[], "set `ssl.keystore.location`");
    check_refused_start(
        "SSL",
        &[("ssl.keystore.location", "/no/such.jks")],
        "cannot read /no/such.jks",
    );

    for (setting, expected) in [
        (
            ("ssl.client.auth", "required"),
            "set `ssl.truststore.location`",
        ),
        (
            ("ssl.enabled.protocols", "TLSv1.1"),
            "expected a list with TLSv1.2 or TLSv1.3",
        ),
        (
            ("ssl.cipher.suites", "TLS_RSA_WITH_RC4_128_MD5"),
            "TLS_AES_256_GCM_SHA384",
        ),
        (("ssl.keystore.type", "BCFKS"), "keytool -importkeystore"),
        (
            ("ssl.principal.mapping.rules", "RULE:a"),
            "cannot have `RULE:a`",
        ),
        (("ssl.engine.factory.class", "a.B"), "loads no Java classes"),
    ] {
        check_refused_start("SSL", &[own[0], own[1], setting], expected);
    }
}
