//! The client, against servers that respond with given bytes.

use crate::support::{SHORT, Server, options, soon};
use mainstem_web::{Client, ErrorKind, Method, Url};
use rustls::pki_types::PrivateKeyDer;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};
use transport::tls::{Pem, Roots};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

fn listen(scheme: &str) -> (TcpListener, Url) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!(
        "{scheme}://me:secret@{}/base/",
        listener.local_addr().unwrap()
    );
    (listener, Url::parse(&url).unwrap())
}

/// Reads a request, sends `response`, and returns the request.
fn exchange(stream: impl Read + Write, response: &str) -> std::io::Result<String> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    while stream.read_line(&mut request)? > 2 {}
    let length = request
        .lines()
        .find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    (&mut stream)
        .take(length.unwrap_or(0))
        .read_to_string(&mut request)?;
    stream.get_mut().write_all(response.as_bytes())?;
    Ok(request)
}

fn respond_once(response: &'static str) -> (Url, JoinHandle<String>) {
    let (listener, url) = listen("http");
    (
        url,
        thread::spawn(move || exchange(listener.accept().unwrap().0, response).unwrap()),
    )
}

#[test]
fn a_request_has_the_prefix_and_the_credentials_of_its_url() {
    let (url, request) = respond_once("HTTP/1.0 404 Not Found\r\nA: b\r\n\r\nuntil the end");
    let response = Client::new()
        .request(Method::PUT, &url, "/a%2Fb\\c?d=e")
        .json("{}")
        .send_blocking()
        .unwrap();
    assert_eq!(
        (response.status.as_u16(), response.header("a")),
        (404, Some("b"))
    );
    assert_eq!(response.text(), "until the end");

    let request = request.join().unwrap();
    assert!(
        request.starts_with("PUT /base/a%2Fb%5Cc?d=e HTTP/1.1\r\n")
            && request.ends_with("\r\n\r\n{}"),
        "{request}"
    );
    assert!(
        request.contains("Authorization: Basic bWU6c2VjcmV0\r\n"),
        "{request}"
    );
    assert!(
        request.contains("Content-Type: application/json\r\n"),
        "{request}"
    );
}

#[tokio::test]
async fn a_blocking_request_works_inside_a_runtime_and_can_replace_the_credentials() {
    let (url, request) = respond_once(OK);
    let unsent = Client::new()
        .request(Method::POST, &url, "/")
        .header("authorization", "Bearer token");
    assert!(!format!("{unsent:?}").contains("token") && !format!("{unsent:?}").contains("secret"));
    assert_eq!(unsent.send_blocking().unwrap().text(), "ok");
    let request = request.join().unwrap();
    assert!(
        request.contains("Bearer token") && !request.contains("Basic"),
        "{request}"
    );
    assert!(request.contains("Content-Length: 0\r\n"), "{request}");
}

#[test]
fn errors_say_how_far_the_request_got() {
    let mut client = Client::new();
    client.max_response_bytes = 5;
    let check = |client: &Client, url: &Url, kind, text: &str| {
        let error = client
            .request(Method::GET, url, "/a")
            .send_blocking()
            .unwrap_err();
        assert_eq!(
            (error.kind(), error.url()),
            (kind, url.to_string().as_str()),
            "{error}"
        );
        assert!(
            error.reason().contains(text) && !format!("{error:?}").contains("secret"),
            "{error}"
        );
    };

    for (response, kind, text) in [
        ("", ErrorKind::NoResponse, "sent no complete response"),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n{}",
            ErrorKind::NoResponse,
            "sent no complete response",
        ),
        (
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n",
            ErrorKind::NoResponse,
            "no complete",
        ),
        (
            "SSH-2.0\r\n\r\n",
            ErrorKind::NoResponse,
            "does not speak HTTP",
        ),
        (
            "HTTP/1.1 200 OK\r\n\r\n123456",
            ErrorKind::TooLarge,
            "more than 5 bytes",
        ),
        (
            "HTTP/1.1 307 x\r\nLocation: /moved/a\r\n\r\n",
            ErrorKind::Redirect,
            "/moved/a with the status 307",
        ),
    ] {
        check(&client, &respond_once(response).0, kind, text);
    }

    // The port is bound, so nobody else has it, but does not listen.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let url = Url::parse(&format!(
        "http://me:secret@{}",
        closed.local_addr().unwrap()
    ))
    .unwrap();
    check(&client, &url, ErrorKind::Connect, "cannot be reached: ");

    let (_silent, url) = listen("http");
    client.timeout = Some(SHORT);
    check(
        &client,
        &url,
        ErrorKind::Timeout,
        "did not respond within 400ms",
    );
}

#[test]
fn a_request_that_would_change_its_meaning_is_not_sent() {
    let (listener, url) = listen("http");
    let client = Client::new();
    let request = |path| client.request(Method::DELETE, &url, path);
    for request in [
        request("/a/.."),
        request("/%2e%2E/b"),
        request("/./b"),
        request("a"),
        request("/").header("A", "b\r\nC: d"),
    ] {
        assert_eq!(
            request.send_blocking().unwrap_err().kind(),
            ErrorKind::InvalidRequest
        );
    }

    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}

#[tokio::test]
async fn a_stream_outlives_the_timeout_and_limits_each_line() {
    let server = Server::start(options()).await;
    let mut client = Client::new();
    (client.timeout, client.max_response_bytes) = (Some(SHORT * 3), 5);
    let url = Url::parse(&format!("http://{}", server.address)).unwrap();
    let mut response = client
        .request(Method::GET, &url, "/push")
        .stream()
        .await
        .unwrap();
    assert!(
        tokio::time::timeout(SHORT * 4, response.line())
            .await
            .is_err()
    );
    server.events.send("12345\n\nb\r").unwrap();
    assert!(soon(response.has_more()).await.unwrap());
    for line in ["12345", "", "b"] {
        assert_eq!(soon(response.line()).await.unwrap().as_deref(), Some(line));
    }
    server.events.send("123456").unwrap();
    assert_eq!(
        soon(response.line()).await.unwrap_err().kind(),
        ErrorKind::TooLarge
    );
    drop(response);
    server.wait_for_handlers(0).await;

    let (url, _) = respond_once("HTTP/1.1 200 OK\r\n\r\na\nb");
    let mut response = Client::new()
        .request(Method::GET, &url, "/")
        .stream()
        .await
        .unwrap();
    for line in [Some("a"), Some("b"), None, None] {
        assert_eq!(response.line().await.unwrap().as_deref(), line);
    }
    assert!(!response.has_more().await.unwrap());
}

#[test]
fn https_trusts_only_the_configured_issuers() {
    let [own, other] =
        [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
    let config =
        rustls::ServerConfig::builder_with_provider(Arc::new(transport::tls::crypto_provider()));
    let config = config
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    let config = Arc::new(
        config
            .with_single_cert(vec![own.cert.der().clone()], key)
            .unwrap(),
    );
    let (listener, url) = listen("https");
    thread::spawn(move || {
        for stream in listener.incoming().take(2) {
            let connection = rustls::ServerConnection::new(config.clone()).unwrap();
            drop(exchange(
                rustls::StreamOwned::new(connection, stream.unwrap()),
                OK,
            ));
        }
    });

    let get = |url: &Url, pem, connect_timeout| {
        let mut client = Client::new();
        (client.tls.roots, client.connect_timeout) = (Roots::Pem(pem), connect_timeout);
        client.request(Method::GET, url, "/").send_blocking()
    };
    assert_eq!(
        get(&url, Pem::Text(own.cert.pem()), Duration::MAX)
            .unwrap()
            .text(),
        "ok"
    );

    for (pem, text) in [
        (Pem::Text(other.cert.pem()), "is not trusted"),
        (Pem::File("missing.pem".into()), "missing.pem"),
    ] {
        let error = get(&url, pem, Duration::MAX).unwrap_err();
        assert!(
            error.kind() == ErrorKind::Tls && error.reason().contains(text),
            "{error}"
        );
    }

    let (_silent, url) = listen("https");
    let error = get(&url, Pem::Text(own.cert.pem()), SHORT).unwrap_err();
    assert_eq!(
        (error.kind(), error.reason()),
        (
            ErrorKind::Connect,
            "cannot be reached: connecting timed out"
        )
    );
}
