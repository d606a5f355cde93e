//! Who may send what to the REST API.

use super::*;
use std::io::{Read, Write};
use tokio::task::spawn_blocking;

/// Sends a request and returns the status and the body.
pub(crate) async fn ask(port: u16, request: String) -> (u16, String) {
    spawn_blocking(move || {
        let mut stream = std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (
            head.split(' ').nth(1).unwrap().parse().unwrap(),
            body.to_owned(),
        )
    })
    .await
    .unwrap()
}

const CONFIG: &str = r#"{"connector.class":"Numbers","topic":"t","count":1,"password":"secret-1"}"#;

#[tokio::test(flavor = "multi_thread")]
async fn pages_of_other_sites_cannot_control_the_worker() {
    let place = Fixture::new();
    let port = place.serve().await;
    let put = |host: &str, kind: &str| {
        let length = CONFIG.len();
        format!(
            "PUT /connectors/a/config HTTP/1.1\r\nHost: {host}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{CONFIG}"
        )
    };
    assert_eq!(ask(port, put("localhost", "text/plain")).await.0, 415);
    assert_eq!(
        ask(port, put("example.com", "application/json")).await.0,
        421
    );

    let (status, answer) = ask(port, put("localhost", "application/json; charset=utf-8")).await;
    assert_eq!(status, 201, "{answer}");
    assert!(
        answer.contains("[hidden]") && !answer.contains("secret-1"),
        "{answer}"
    );

    let config = settings(&[
        ("connector.class", "Numbers"),
        ("name", "a"),
        ("topic", "t"),
        ("password", "secret-1"),
    ]);
    let infos = format!("{:?}", place.connect.validate(&config).await.unwrap());
    assert!(
        infos.contains("[hidden]") && !infos.contains("secret-1"),
        "{infos}"
    );

    let hidden = CONFIG.replace("secret-1", "[hidden]");
    // What a worker has shown can be tried again.
    let shown = settings(&[
        ("connector.class", "Numbers"),
        ("name", "a"),
        ("topic", "t"),
        ("count", "1"),
        ("password", "[hidden]"),
    ]);

    let previewed = place.connect.preview(&shown, 5).await.unwrap();
    assert_eq!(
        (previewed.records.len(), previewed.warnings),
        (1, Vec::new())
    );

    let unknown = place
        .put(
            "b",
            "Numbers",
            &[("topic", "t"), ("count", "1"), ("password", "[hidden]")],
        )
        .await;
    assert!(
        unknown
            .unwrap_err()
            .to_string()
            .contains("write the password"),
        "no such connector is known"
    );
    place
        .connect
        .put(
            "a",
            serde_json::from_str(&hidden.replace(":1,", ":\"1\",")).unwrap(),
        )
        .await
        .unwrap();
    assert_eq!(
        place.connect.connector("a").await.unwrap().config["password"],
        "secret-1"
    );
}

/// Serves a worker without connectors, and returns its port.
async fn serve(more: &[(&str, &str)]) -> u16 {
    let connect = Connect::start(plugins::catalogue(&Arc::default()), &settings(more)).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(connect::rest::serve(
        connect,
        listener,
        std::future::pending(),
    ));
    port
}

fn without_body(call: &str, headers: &str) -> String {
    format!("{call} HTTP/1.1\r\nHost: localhost\r\n{headers}Connection: close\r\n\r\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_without_a_body_needs_an_allowed_origin() {
    let port = serve(&[(
        "access.control.allow.origin",
        "http://a.example, http://b.example",
    )])
    .await;
    let restart = |origin: &str| {
        without_body(
            "POST /connectors/a/restart",
            &format!("Origin: {origin}\r\n"),
        )
    };
    let (status, body) = ask(port, restart("http://foreign.example")).await;
    assert!(
        status == 403 && body.contains(r#""error_code":403"#),
        "{status} {body}"
    );
    assert_eq!(ask(port, restart("http://b.example")).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_worker_obeys_or_refuses_settings_that_protect_its_api() {
    let loggers = || without_body("GET /admin/loggers", "");
    assert_eq!(ask(serve(&[]).await, loggers()).await.0, 200);
    assert_eq!(
        ask(serve(&[("admin.listeners", "")]).await, loggers())
            .await
            .0,
        404
    );

    let extension = settings(&[("rest.extension.classes", "BasicAuthSecurityRestExtension")]);
    let error = Connect::start(plugins::catalogue(&Arc::default()), &extension)
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("cannot use `rest.extension.classes="),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_without_effect_reach_the_log() {
    let log = tempfile::NamedTempFile::new().unwrap();
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_writer(Arc::new(log.reopen().unwrap()))
        .init();

    let is_named = |key: &str| {
        std::fs::read_to_string(log.path())
            .unwrap()
            .contains(&format!("`{key}` has no effect"))
    };
    serve(&[("plugin.path", "plugins")]).await;
    assert!(is_named("plugin.path"));

    let fixture = Fixture::new();
    let numbers = |stray| {
        [
            ("name", "a"),
            ("connector.class", "Numbers"),
            ("topic", "t"),
            ("count", "1"),
            (stray, "x"),
        ]
    };
    fixture
        .connect
        .validate(&settings(&numbers("stray.at.validate")))
        .await
        .unwrap();
    assert!(is_named("stray.at.validate"));

    for stray in ["stray.at.create", "stray.at.update"] {
        fixture
            .connect
            .put("a", settings(&numbers(stray)))
            .await
            .unwrap();
        assert!(is_named(stray));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_connector_can_be_created_again_if_its_hidden_settings_are_excepted() {
    let mut place = Fixture::new();
    place.settings.extend(settings(&[(
        "rest.hide.passwords.except",
        "password, iceberg.catalog.header.*",
    )]));
    place.restart().await;

    let config = settings(&[
        ("connector.class", "Numbers"),
        ("topic", "t"),
        ("count", "1"),
        ("password", "_next=${offset}"),
        ("iceberg.catalog.header.X-Tenant", "shop"),
    ]);
    let exported = place.connect.shown(&config);
    assert_eq!(exported, config);
    place.connect.put("copy", exported).await.unwrap();

    let other = place
        .connect
        .shown(&settings(&[("password.old", "secret-1")]));
    assert_eq!(other["password.old"], "[hidden]");
}
