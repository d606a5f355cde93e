use super::*;
use crate::{Codec, Options, SchemaSource};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener},
    sync::mpsc,
    thread,
};

/// Starts a server that sends these responses, one for each connection. The requests that it got
/// come through the channel.
fn server(responses: Vec<(u16, &'static str)>) -> (SocketAddr, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || {
        for (status, body) in responses {
            let (mut stream, _) = listener.accept().unwrap();
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            let mut request = String::new();
            let mut length = 0;
            loop {
                let mut line = String::new();
                reader.read_line(&mut line).unwrap();
                if let Some(value) = line.strip_prefix("Content-Length: ") {
                    length = value.trim().parse().unwrap();
                }
                if line.trim().is_empty() {
                    break;
                }
                request += &line;
            }

            let mut content = vec![0; length];
            reader.read_exact(&mut content).unwrap();
            request += &String::from_utf8(content).unwrap();
            sender.send(request).unwrap();

            let length = body.len();
            write!(stream, "HTTP/1.1 {status} x\r\nLocation: http://new.example/\r\nContent-Length: {length}\r\n\r\n{body}").unwrap();
        }
    });
    (address, requests)
}

fn client(address: SocketAddr) -> Client {
    Client::new(Config::new(&format!("http://me:secret@{address}/base")).unwrap())
}

#[test]
fn schemas_are_fetched_once() {
    let schema = r#"{"schema":"\"int\"","references":[{"name":"a","subject":"s","version":2}]}"#;
    let (address, requests) = server(vec![(503, "{}"), (200, schema)]);
    let client = client(address);
    let found = client.schema(7).unwrap();
    assert_eq!(found, client.schema(7).unwrap());

    let reference = Reference {
        name: "a".to_owned(),
        subject: "s".to_owned(),
        version: 2,
    };
    let expected = Definition {
        format: Format::Avro,
        text: "\"int\"".to_owned(),
        references: vec![reference],
    };
    assert_eq!(*found, expected);

    let requests: Vec<String> = requests.iter().collect();
    assert_eq!(
        requests.len(),
        2,
        "an error of the server is worth a second request"
    );
    assert!(
        requests[1].starts_with("GET /base/schemas/ids/7 HTTP/1.1\r\n"),
        "{}",
        requests[1]
    );
    assert!(
        requests[1].contains("Authorization: Basic bWU6c2VjcmV0\r\n"),
        "{}",
        requests[1]
    );
}

#[test]
fn schemas_are_registered_under_their_subject() {
    let latest = r#"{"subject":"a/b","id":3,"version":1,"schemaType":"JSON","schema":"{}"}"#;
    let (address, requests) = server(vec![(200, r#"{"id":3}"#), (200, latest)]);
    let client = client(address);
    let definition = Definition::new(Format::Json, "{}");
    assert_eq!(client.register("a/b", &definition), Ok(3));
    assert_eq!(client.register("a/b", &definition), Ok(3));

    let latest = client.latest("a/b").unwrap();
    assert_eq!(
        latest,
        Version {
            id: 3,
            version: 1,
            definition: definition.into()
        }
    );

    let requests: Vec<String> = requests.iter().collect();
    assert!(
        requests[0].starts_with("POST /base/subjects/a%2Fb/versions HTTP/1.1\r\n"),
        "{}",
        requests[0]
    );
    assert!(
        requests[0].ends_with(r#"{"schema":"{}","schemaType":"JSON"}"#),
        "{}",
        requests[0]
    );
}

#[test]
fn guids_lead_to_schemas_and_back() {
    let schema = r#"{"schema":"\"int\"","guid":"00000000-0000-0000-0000-0000000000ff"}"#;
    let no_path = r#"{"error_code":404,"message":"HTTP 404 Not Found"}"#;
    let (address, requests) = server(vec![
        (200, schema),
        (200, schema),
        (404, no_path),
        (200, "[]"),
        (404, no_path),
        (404, no_path),
    ]);

    let client = client(address);
    let guid = client.guid(7).unwrap();
    assert_eq!(client.schema_by_guid(guid), client.schema(7));

    // A registry from before GUIDs has no such schema. One with a wrong URL says nothing about it.
    assert!(matches!(
        client.schema_by_guid(Guid([1; 16])),
        Err(Error::NotFound(_))
    ));
    assert!(matches!(
        client.schema_by_guid(Guid([1; 16])),
        Err(Error::Refused { code: 404, .. })
    ));

    let request = requests.iter().nth(1).unwrap();
    assert!(
        request.starts_with("GET /base/schemas/guids/00000000-0000-0000-0000-0000000000ff "),
        "{request}"
    );
}

#[test]
fn the_registry_is_asked_to_normalise() {
    let (address, requests) = server(vec![(200, r#"{"id":3}"#)]);
    let url = format!("http://{address}");
    let config = Config::read([
        ("schema.registry.url", &*url),
        ("normalize.schemas", "TRUE"),
    ])
    .unwrap()
    .unwrap();
    assert_eq!(
        Client::new(config).register("s", &Definition::new(Format::Json, "{}")),
        Ok(3)
    );
    assert!(
        requests
            .recv()
            .unwrap()
            .starts_with("POST /subjects/s/versions?normalize=true ")
    );
}

#[test]
fn refusals_say_why() {
    let missing = r#"{"error_code":40403,"message":"Schema 1 not found"}"#;
    let conflict = r#"{"error_code":409,"message":"incompatible"}"#;
    let (address, _requests) = server(vec![
        (404, missing),
        (409, conflict),
        (401, ""),
        (404, "<html>"),
        (307, ""),
    ]);

    let client = client(address);
    assert_eq!(
        client.schema(1),
        Err(Error::NotFound("schema with the id 1".to_owned()))
    );

    let text = |error: Error| {
        assert!(!error.is_retriable());
        error.to_string()
    };
    let register = || {
        client
            .register("a", &Definition::new(Format::Avro, "\"int\""))
            .map_err(text)
            .unwrap_err()
    };
    assert_eq!(
        register(),
        "the schema registry refused the request with 409: incompatible"
    );
    assert!(register().contains("not authorized"));
    assert!(register().contains("does not respond as a schema registry does"));
    assert!(register().contains("redirects to http://new.example/"));
}

#[test]
fn a_wrong_path_is_not_a_missing_schema() {
    let (address, _requests) = server(vec![
        (404, r#"{"error_code":404,"message":"HTTP 404 Not Found"}"#),
        (200, INT),
    ]);
    let client = client(address);
    assert!(matches!(
        client.schema(1),
        Err(Error::Refused { code: 404, .. })
    ));
    assert!(client.schema(1).is_ok());
}

fn configured(url: &str, settings: &[(&str, &str)]) -> Config {
    Config::read(
        [("schema.registry.url", url)]
            .iter()
            .chain(settings)
            .copied(),
    )
    .unwrap()
    .unwrap()
}

const INT: &str = r#"{"schema":"\"int\""}"#;

#[test]
fn a_missing_id_is_cached_only_on_request() {
    for (settings, is_found_next) in [
        (&[][..], true),
        (&[("missing.id.cache.ttl.sec", "600")], false),
    ] {
        let (address, _requests) = server(vec![(404, r#"{"error_code":40403}"#), (200, INT)]);
        let client = Client::new(configured(&format!("http://{address}"), settings));
        assert_eq!(
            [client.schema(1).is_ok(), client.schema(1).is_ok()],
            [false, is_found_next]
        );
    }
}

#[test]
fn each_retry_tries_all_urls() {
    let (first, first_requests) = server(vec![(503, ""); 3]);
    let (second, _requests) = server(vec![(500, ""), (429, ""), (200, INT)]);
    let settings = [
        ("max.retries", "1"),
        ("retries.wait.ms", "600000"),
        ("retries.max.wait.ms", "1"),
    ];
    let client = Client::new(configured(
        &format!("http://{first}, http://{second}"),
        &settings,
    ));
    assert!(
        client
            .schema(1)
            .unwrap_err()
            .to_string()
            .ends_with("responds with the status 429")
    );
    assert!(client.schema(1).is_ok());
    assert_eq!(first_requests.iter().count(), 3);
}

#[test]
fn credentials_are_sent_or_named_as_unused() {
    let info = ("basic.auth.user.info", "a:b");
    let token = ("schema.registry.bearer.auth.token", "t");
    let source = "basic.auth.credentials.source";
    let cluster = ("bearer.auth.logical.cluster", "c");
    let (bearer, pool) = (
        ("bearer.auth.credentials.source", "STATIC_TOKEN"),
        ("bearer.auth.identity.pool.id", "p"),
    );

    for (user, settings, headers, unused) in [
        ("", &[info][..], &["Authorization: Basic YTpi"][..], &[][..]),
        (
            "me:secret@",
            &[info, (source, "USER_INFO")],
            &["Authorization: Basic YTpi"],
            &[],
        ),
        (
            "me:secret@",
            &[info, token],
            &["Authorization: Basic bWU6c2VjcmV0"],
            &[info.0, token.0],
        ),
        (
            "",
            &[info, (source, "URL"), cluster],
            &[],
            &[info.0, cluster.0],
        ),
        (
            "",
            &[token, ("request.header.X-Team", "a")],
            &["Authorization: Bearer t", "X-Team: a"],
            &[],
        ),
        (
            "",
            &[bearer, token, cluster, pool, info],
            &[
                "Authorization: Bearer t",
                "Confluent-Identity-Pool-Id: p",
                "Target-Sr-Cluster: c",
            ],
            &[info.0],
        ),
    ] {
        let (address, requests) = server(vec![(200, INT)]);
        let config = configured(&format!("http://{user}{address}"), settings);
        assert_eq!(
            config
                .notices()
                .iter()
                .map(|notice| notice.key.as_str())
                .collect::<Vec<_>>(),
            unused
        );
        Client::new(config).schema(1).unwrap();

        let request = requests.recv().unwrap();
        let is_usual = |line: &&str| {
            ["GET", "Accept", "Host", "User-Agent"]
                .iter()
                .any(|it| line.starts_with(it))
        };
        let mut sent: Vec<&str> = request.lines().filter(|line| !is_usual(line)).collect();
        sent.sort_unstable();
        assert_eq!(sent, headers, "{settings:?}");
    }
}

const OAUTH: (&str, &str) = ("bearer.auth.credentials.source", "OAUTHBEARER");
const ISSUER: &str = "bearer.auth.issuer.endpoint.url";

fn oauth_client(registry: SocketAddr, issuer: SocketAddr) -> Client {
    let issuer = format!("http://{issuer}/token");
    let settings = [
        OAUTH,
        (ISSUER, issuer.as_str()),
        ("bearer.auth.client.id", "a"),
        ("bearer.auth.client.secret", "b"),
        ("bearer.auth.scope", "schemas"),
        ("bearer.auth.logical.cluster", "c"),
        ("bearer.auth.sub.claim.name", "sub"),
        ("max.retries", "0"),
    ];
    let config = configured(&format!("http://{registry}"), &settings);
    assert!(config.notices().is_empty());
    Client::new(config)
}

#[test]
fn a_token_is_fetched_and_kept_until_it_expires() {
    let (issuer, grants) = server(vec![
        (200, r#"{"access_token":"old","expires_in":0}"#),
        (200, r#"{"access_token":"new","expires_in":3600}"#),
    ]);
    let (registry, requests) = server(vec![(200, INT); 3]);
    let client = oauth_client(registry, issuer);

    for (id, token) in [(1, "old"), (2, "new"), (3, "new")] {
        client.schema(id).unwrap();
        let request = requests.recv().unwrap();
        assert!(
            request.contains(&format!("Authorization: Bearer {token}")),
            "{request}"
        );
        assert!(request.contains("Target-Sr-Cluster: c"), "{request}");
    }

    let grant = grants.recv().unwrap();
    assert!(
        grant.contains("Basic YTpi") && grant.ends_with("client_credentials&scope=schemas"),
        "{grant}"
    );
}

#[test]
fn only_an_outage_of_the_identity_provider_is_retriable() {
    for (status, is_retriable) in [(503, true), (401, false)] {
        let (issuer, _grants) = server(vec![(status, r#"{"error":"not_now"}"#); 4]);
        let error = oauth_client(issuer, issuer).schema(1).unwrap_err();
        assert!(
            error.is_retriable() == is_retriable && error.to_string().contains("not_now"),
            "{error}"
        );
    }
}

#[test]
fn requests_go_through_the_proxy() {
    let (registry, _requests) = server(vec![(400, "")]);
    let (proxy, requests) = server(vec![(200, INT)]);
    let port = proxy.port().to_string();
    let config = configured(
        &format!("http://{registry}"),
        &[("proxy.host", "127.0.0.1"), ("proxy.port", &port)],
    );
    Client::new(config).schema(1).unwrap();
    assert!(
        requests
            .recv()
            .unwrap()
            .starts_with(&format!("GET http://{registry}/schemas/ids/1 "))
    );
}

#[test]
fn a_schema_with_a_rule_for_writers_can_be_read_but_not_written() {
    for (rules, is_writable) in [
        (
            r#"{"domainRules":[{"name":"pii","type":"ENCRYPT","mode":"WRITEREAD"}]}"#,
            false,
        ),
        (
            r#"{"encodingRules":[{"mode":"READ"},{"name":"pii","type":"ENCRYPT","mode":"WRITE"}]}"#,
            false,
        ),
        (
            r#"{"domainRules":[{"mode":"WRITE","disabled":true},{"mode":"READ"}]}"#,
            true,
        ),
        (
            r#"{"migrationRules":[{"mode":"UPGRADE"}],"domainRules":null}"#,
            true,
        ),
        ("null", true),
    ] {
        let body = format!(r#"{{"id":3,"version":1,"schema":"\"int\"","ruleSet":{rules}}}"#).leak();
        let (address, _requests) = server(vec![(200, body); 3]);
        let by_id = client(address);
        let by_subject = client(address);
        by_subject.latest("a").unwrap();
        for client in [by_id, by_subject] {
            let options = Options {
                writing: SchemaSource::Id(3),
                ..Options::default()
            };
            let codec = Codec::new(Arc::new(client), Format::Avro, false, options);
            let data = codec.decode(&vec![0, 0, 0, 0, 3, 2].into()).unwrap();

            for result in [
                codec.encode("t", &data.schema.unwrap(), &data.value),
                codec.encode_with(3, &data.value),
            ] {
                let error = result.err().map(|error| error.to_string());
                assert_eq!(error.is_none(), is_writable, "{rules}");
                assert!(
                    error
                        .is_none_or(|text| text.contains("has the rule `pii` of the type ENCRYPT"))
                );
            }
        }
    }
}

#[test]
fn the_policies_judge_settings_with_and_without_the_prefix() {
    let all = Config::policy();
    let prefixed = Config::prefixed_policy();
    let notices = all.review([
        ("max.retries", "1"),
        ("schema.registry.ssl.ca.location", "a"),
        ("url.randomize", "true"),
    ]);
    assert_eq!(notices.unwrap().len(), 1);

    for key in [
        "bearer.auth.custom.provider.class",
        "rule.executors",
        "rule.actions.dlq.class",
    ] {
        assert!(
            all.review([(key, "a")]).is_err() && !prefixed.knows(key),
            "{key}"
        );
        assert!(
            prefixed
                .review([(format!("schema.registry.{key}"), "a")])
                .is_err(),
            "{key}"
        );
    }
    assert!(all.review([("ssl.truststore.location", "a")]).is_err());
}

#[test]
fn every_obeyed_setting_is_read() {
    let policy = Config::prefixed_policy();
    // `transport` declares the TLS settings together with the code that reads them.
    for key in policy.obeyed().filter(|key| !key.contains(".ssl")) {
        let result = Config::read([("url", "http://a"), (key, "x")]).map(Option::unwrap);
        assert!(
            result
                .ok()
                .is_none_or(|config| config.headers.len() + config.notices().len() > 0),
            "{key}"
        );
    }
}

#[test]
fn a_registry_that_is_unreachable_may_come_back() {
    // A socket that does not listen refuses connections, and keeps other tests from getting its
    // port.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let error = client(closed.local_addr().unwrap()).schema(1).unwrap_err();
    assert!(error.is_retriable(), "{error}");
    assert!(!error.to_string().contains("secret"), "{error}");
}

#[test]
fn settings_have_confluents_names() {
    let read = |settings: &[(&'static str, &'static str)]| Config::read(settings.iter().copied());
    assert!(read(&[("url", "")]).unwrap().is_none());
    assert!(
        read(&[("schema.registry.url", "http://a:1,http://b:1")])
            .unwrap()
            .is_some()
    );
    assert!(
        read(&[("url", "http://a"), ("ssl.keystore.type", "of a broker")])
            .unwrap()
            .is_some()
    );

    let url = ("schema.registry.url", "http://u:secret@a");
    let source = "basic.auth.credentials.source";
    for (settings, expected) in [
        (
            &[("schema.registry.url", "u:secret@a")][..],
            "`a` is not the address",
        ),
        (
            &[url, (source, "USER_INFO")],
            "`basic.auth.user.info` is missing",
        ),
        (
            &[url, (source, "SASL_INHERIT")],
            "can be URL or USER_INFO, not SASL_INHERIT",
        ),
        (
            &[url, ("schema.registry.ssl.truststore.type", "JCEKS")],
            "JKS",
        ),
        (
            &[url, ("max.retries", "-1")],
            "`max.retries` is `-1`; expected an integer",
        ),
        (&[url, ("proxy.host", "a")], "`proxy.port` is missing"),
        (
            &[url, ("proxy.host", "a"), ("proxy.port", "-1")],
            "`proxy.port` is `-1`",
        ),
        (
            &[url, ("proxy.host", "u:secret@a"), ("proxy.port", "1")],
            "has a login",
        ),
        (
            &[url, OAUTH],
            "`bearer.auth.issuer.endpoint.url` is missing",
        ),
        (
            &[url, OAUTH, (ISSUER, "file:/token")],
            "expected an HTTP URL",
        ),
        (
            &[url, OAUTH, (ISSUER, "http://a")],
            "`bearer.auth.client.id` is missing",
        ),
        (
            &[url, ("schema.registry.sasl.jaas.config", "secret")],
            "protects data",
        ),
    ] {
        let error = read(settings).unwrap_err().to_string();
        assert!(
            error.contains(expected) && !error.contains("secret"),
            "{error}"
        );
    }
}

#[test]
fn a_registry_in_memory_numbers_schemas_and_versions() {
    let registry = Memory::default();
    let [first, second] = ["\"int\"", "\"long\""].map(|text| Definition::new(Format::Avro, text));
    assert_eq!(registry.register("a", &first), Ok(1));
    assert_eq!(registry.register("a", &second), Ok(2));
    assert_eq!(registry.register("b", &second), Ok(2));
    assert_eq!(registry.register("a", &first), Ok(1));
    assert_eq!(registry.latest("a").unwrap().version, 2);
    assert_eq!(registry.version("a", 1).unwrap().id, 1);
    assert!(matches!(registry.latest("c"), Err(Error::NotFound(_))));
    assert!(matches!(
        registry.lookup("b", &first),
        Err(Error::NotFound(_))
    ));
}

#[test]
fn references_stand_before_what_uses_them() {
    let registry = Memory::default();
    let using = |text: &str, names: &[&str]| {
        let reference = |name: &&str| Reference {
            name: (*name).to_owned(),
            subject: (*name).to_owned(),
            version: 1,
        };
        Definition {
            references: names.iter().map(reference).collect(),
            ..Definition::new(Format::Avro, text)
        }
    };
    registry.register("c", &using("c", &[])).unwrap();
    registry.register("b", &using("b", &["c"])).unwrap();

    let names = |definition: &Definition| {
        references(&registry, definition)
            .map(|found| found.into_iter().map(|(name, _)| name).collect::<Vec<_>>())
    };
    assert_eq!(names(&using("a", &["b", "c"])).unwrap(), ["c", "b"]);
    registry.register("d", &using("d", &["d"])).unwrap();
    assert!(matches!(names(&using("a", &["d"])), Err(Error::Schema(_))));
}
