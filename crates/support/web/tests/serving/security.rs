//! TLS and the login, with an authenticator whose users the test changes.

use crate::support::{eventually, options, soon};
use axum::{
    body::Body,
    extract::{Path, ws::WebSocketUpgrade},
    response::IntoResponse,
};
use futures_util::{StreamExt, stream};
use hyper_util::rt::{TokioExecutor, TokioIo};
use mainstem_web::{
    Account, Algorithms, Authenticator, Caller, Capacity, Client, ClientAuth, Credentials,
    ErrorKind, Login, LoginError, LoginFuture, Method, Need, Operation, Operations, Resource,
    Routes, Security, ServerTls, StatusCode, Url,
};
use parking_lot::Mutex;
use std::{fs, future, io, net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use transport::{
    Tls,
    tls::{Identity, Pem, Roots},
};

/// The user `a` has the password `b`.
const ALICE: &str = "Basic YTpi";
/// The user `c` has the same password.
const CAROL: &str = "Basic Yzpi";
const WRONG: &str = "Basic YTpj";
/// The handler of `/slow` has begun.
static SLOW_CHANGE: tokio::sync::Notify = tokio::sync::Notify::const_new();

#[derive(Clone, Debug, Default)]
struct Users(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The topics that the user may read.
    topics: Vec<&'static str>,
    error: Option<LoginError>,
    logins: usize,
    is_frozen: bool,
}

impl Authenticator for Users {
    fn log_in<'a>(&'a self, credentials: &'a Credentials) -> LoginFuture<'a, Arc<dyn Account>> {
        let mut state = self.0.lock();
        state.logins += 1;
        if state.is_frozen {
            return Box::pin(future::pending());
        }
        let error = state.error.clone().or((![ALICE, CAROL]
            .contains(&credentials.to_header().as_str()))
        .then_some(LoginError::Refused));
        Box::pin(future::ready(
            error.map_or(Ok(Arc::new(self.clone()) as Arc<dyn Account>), Err),
        ))
    }
}

impl Account for Users {
    fn operations<'a>(&'a self, resources: &'a [Resource]) -> LoginFuture<'a, Vec<Operations>> {
        let state = self.0.lock();
        let operations = |resource: &Resource| match resource {
            Resource::Topic(name) if state.topics.contains(&name.as_str()) => {
                [Operation::Read].into_iter().collect()
            }
            _ => Operations::NONE,
        };
        Box::pin(future::ready(Ok(resources
            .iter()
            .map(operations)
            .collect())))
    }
}

async fn serve(security: Security) -> (SocketAddr, tokio::task::JoinHandle<io::Result<()>>) {
    serve_within(options().capacity, security).await
}

async fn serve_within(
    capacity: Capacity,
    security: Security,
) -> (SocketAddr, tokio::task::JoinHandle<io::Result<()>>) {
    const READ: Need = Need::ByName(|name| vec![Operation::Read.on_topic(name)]);
    let by_handler = async |caller: Caller, Path(name): Path<String>| {
        caller
            .require(&[Operation::Read.on_topic(name)])
            .await
            .map_err(|_| StatusCode::BAD_REQUEST)
    };
    let endless =
        async || Body::from_stream(stream::iter([Ok::<_, !>("first\n")]).chain(stream::pending()));
    let socket = async |upgrade: WebSocketUpgrade| {
        upgrade.on_upgrade(async |mut socket| while let Some(Ok(_)) = socket.recv().await {})
    };
    let routes = Routes::with_trailing_slashes()
        .get("/health", Need::Nothing, async || "healthy")
        .get("/topics/{name}", READ, async || "records")
        .post("/topics/{name}", Need::Login, by_handler)
        .post("/slow", Need::Login, async |caller: Caller| {
            caller.describe_change("slow".to_owned());
            SLOW_CHANGE.notify_one();
            future::pending::<()>().await;
        })
        .post("/keep", Need::Login, async |body: axum::body::Bytes| {
            Body::from_stream(stream::pending().chain(stream::iter([Ok::<_, !>(body)])))
        })
        .get("/push/{name}", READ, endless)
        .get("/socket/{name}", READ, socket)
        .map(|router| router.route("/forgotten", axum::routing::get(async || "secret")));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut options = options();
    (options.capacity, options.security) = (capacity, security);
    let format = |status: StatusCode, message: &str| (status, message.to_owned()).into_response();
    let address = listener.local_addr().unwrap();
    (
        address,
        tokio::spawn(mainstem_web::serve_routes(
            listener,
            options,
            routes,
            format,
            future::pending(),
        )),
    )
}

fn with_login(lifetime: Duration) -> (Users, Security) {
    let users = Users::default();
    let mut security = Security::default();
    users.0.lock().topics = vec!["a b", "t"];
    let mut login = Login::new(Box::new(users.clone()));
    (login.login_lifetime, login.rights_lifetime) = (lifetime, lifetime);
    security.login = Some(login);
    (users, security)
}

fn request(address: SocketAddr, call: &str, authorization: &str) -> mainstem_web::Request {
    let (method, path) = call.split_once(' ').unwrap();
    let url = Url::parse(&format!("http://{address}")).unwrap();
    Client::new()
        .request(method.parse().unwrap(), &url, path)
        .header("Authorization", authorization)
}

#[tokio::test]
async fn each_route_gets_only_callers_with_its_rights() {
    let (users, security) = with_login(Duration::from_secs(3600));
    let (address, _server) = serve(security).await;
    for (call, as_stranger, as_user) in [
        ("GET /health", 200, 200),
        ("GET /topics/a%20b", 401, 200),
        ("HEAD /topics/t/", 401, 200),
        ("GET /topics/other", 401, 403),
        ("HEAD /topics/other/", 401, 403),
        ("POST /topics/t", 401, 200),
        ("POST /topics/other", 401, 403),
        ("GET /forgotten", 401, 403),
        ("GET /unknown", 401, 404),
    ] {
        let stranger = request(address, call, "").send().await.unwrap();
        assert_eq!(
            stranger.header("WWW-Authenticate").is_some(),
            as_stranger == 401,
            "{call}"
        );
        let user = request(address, call, ALICE).send().await.unwrap();
        assert_eq!(
            (stranger.status.as_u16(), user.status.as_u16()),
            (as_stranger, as_user),
            "{call}"
        );
    }

    assert_eq!(users.0.lock().logins, 1, "a login is remembered");
    let refused = request(address, "GET /topics/other", ALICE)
        .send()
        .await
        .unwrap();
    assert_eq!(
        refused.text(),
        "user `a` needs the right Read on the topic `other`"
    );
}

#[tokio::test]
async fn a_refused_request_gets_its_response_before_it_has_sent_its_body() {
    let (address, _server) = serve(with_login(Duration::from_secs(3600)).1).await;
    for (call, authorization, status) in [
        ("POST /topics/t", "", 401),
        ("POST /unknown", WRONG, 401),
        ("GET /topics/other", ALICE, 403),
    ] {
        let mut socket = TcpStream::connect(address).await.unwrap();
        let mut response = String::new();
        let headers = format!(
            "{call} HTTP/1.1\r\nAuthorization: {authorization}\r\nContent-Length: 100000\r\n\r\n"
        );
        socket.write_all(headers.as_bytes()).await.unwrap();
        soon(socket.read_to_string(&mut response)).await.unwrap();
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}")),
            "{call}: {response}"
        );
    }

    for (authorization, status) in [("", 401), (ALICE, 200)] {
        let response = request(address, "POST /topics/t", authorization)
            .body(vec![0; 100_000])
            .send()
            .await;
        assert_eq!(response.unwrap().status, status);
    }
}

#[tokio::test]
async fn one_user_cannot_keep_all_connections_busy() {
    let (address, _server) = serve_within(
        Capacity::new(32, 1 << 20),
        with_login(Duration::from_secs(3600)).1,
    )
    .await;
    let mut streams = Vec::new();

    for expected in [200; 31].into_iter().chain([503]) {
        let stream = request(address, "GET /push/t", ALICE)
            .stream()
            .await
            .unwrap();
        assert_eq!(stream.status(), expected);
        streams.push(stream);
    }

    assert_eq!(
        request(address, "GET /health", "")
            .send()
            .await
            .unwrap()
            .status,
        200
    );
}

#[tokio::test]
async fn one_user_gets_all_memory_for_bodies_and_the_next_is_still_served() {
    let (address, _server) = serve_within(
        Capacity::new(32, 8000),
        with_login(Duration::from_secs(3600)).1,
    )
    .await;
    let mut streams = Vec::new();

    for (user, bytes, expected) in [
        (ALICE, 4000, 200),
        (ALICE, 4000, 200),
        (ALICE, 1, 503),
        (CAROL, 2000, 200),
        (CAROL, 1, 503),
    ] {
        let stream = request(address, "POST /keep", user)
            .body(vec![0; bytes])
            .stream()
            .await
            .unwrap();
        assert_eq!(stream.status(), expected, "{user} {bytes}");
        streams.push(stream);
    }
}

#[tokio::test]
async fn a_body_that_http_2_buffers_during_a_slow_login_counts_against_the_budget() {
    let (users, security) = with_login(Duration::ZERO);
    users.0.lock().is_frozen = true;
    let (address, _server) = serve_within(Capacity::new(32, 8000), security).await;
    let socket = TokioIo::new(TcpStream::connect(address).await.unwrap());
    let (mut client, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), socket)
            .await
            .unwrap();
    tokio::spawn(connection);

    let request =
        hyper::Request::post(format!("http://{address}/keep")).header("Authorization", WRONG);
    let response = soon(client.send_request(request.body(Body::from(vec![0_u8; 9000])).unwrap()))
        .await
        .unwrap();
    let text = axum::body::to_bytes(Body::new(response.into_body()), 1000)
        .await
        .unwrap();
    assert!(
        text.starts_with(b"the server has no memory left"),
        "{text:?}"
    );
}

#[tokio::test]
async fn the_streams_of_a_connection_reserve_one_window_during_a_slow_login() {
    let (users, security) = with_login(Duration::ZERO);
    users.0.lock().is_frozen = true;

    // There is room for the window of only one connection.
    let (address, _server) = serve_within(Capacity::new(32, 2_000_000), security).await;
    let mut refusals = tokio::task::JoinSet::new();
    let mut clients = Vec::new();
    for number in 0..2 {
        let socket = TokioIo::new(TcpStream::connect(address).await.unwrap());
        let (mut client, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), socket)
                .await
                .unwrap();
        tokio::spawn(connection);
        for _ in 0..4 {
            let request = hyper::Request::post(format!("http://{address}/keep"))
                .header("Authorization", WRONG);
            let body = Body::from_stream(stream::pending::<io::Result<Vec<u8>>>());
            let response = client.send_request(request.body(body).unwrap());
            refusals.spawn(async move { (number, response.await.unwrap().status()) });
        }
        clients.push(client);
    }

    let first = soon(refusals.join_next()).await.unwrap().unwrap();
    assert_eq!(first.1, 503);
    for _ in 0..3 {
        assert_eq!(soon(refusals.join_next()).await.unwrap().unwrap(), first);
    }
}

#[tokio::test]
async fn a_client_cannot_hide_a_change_by_leaving() {
    let (address, _server) = serve(with_login(Duration::from_secs(3600)).1).await;
    let outbox = telemetry::audit::Outbox::open();
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket
        .write_all(format!("POST /slow HTTP/1.1\r\nAuthorization: {ALICE}\r\n\r\n").as_bytes())
        .await
        .unwrap();
    soon(SLOW_CHANGE.notified()).await;
    drop(socket);

    let expected = [
        ("detail", "slow".to_owned()),
        ("outcome", "unknown".to_owned()),
    ];
    eventually(async || {
        outbox
            .oldest(usize::MAX)
            .iter()
            .any(|entry| entry.fields.ends_with(&expected))
    })
    .await;
}

#[tokio::test]
async fn wrong_passwords_are_slowed_and_an_outage_allows_nothing() {
    let (users, security) = with_login(Duration::ZERO);
    let (address, _server) = serve(security).await;
    let status = async |header| {
        request(address, "GET /topics/t", header)
            .send()
            .await
            .unwrap()
            .status
            .as_u16()
    };
    assert_eq!((status(ALICE).await, status(WRONG).await), (200, 401));
    soon(async { while status(WRONG).await != 429 {} }).await;
    assert_eq!(
        status(ALICE).await,
        200,
        "the password that has worked goes on working"
    );
    users.0.lock().error = Some(LoginError::Unavailable(
        "broker.internal is away".to_owned(),
    ));

    let response = request(address, "GET /topics/t", ALICE)
        .send()
        .await
        .unwrap();
    assert!(
        response.status == 503 && !response.text().contains("broker.internal"),
        "{response:?}"
    );
}

#[tokio::test]
async fn a_refused_token_locks_out_no_other_subject() {
    let (address, _server) = serve(with_login(Duration::ZERO).1).await;
    let status = async |header| {
        request(address, "GET /topics/t", header)
            .send()
            .await
            .unwrap()
            .status
    };
    // The claims are `{"sub":"a"}` and `{"sub":"b"}`.
    soon(async { while status("Bearer e30.eyJzdWIiOiJhIn0.x").await != 429 {} }).await;
    assert_eq!(
        status("Bearer e30.eyJzdWIiOiJiIn0.x").await,
        401,
        "the authenticator is asked"
    );
}

#[tokio::test]
async fn open_streams_end_when_the_right_or_the_user_is_gone() {
    let (users, security) = with_login(Duration::from_millis(20));
    let (address, _server) = serve(security).await;
    let mut push = request(address, "GET /push/a%20b", ALICE)
        .stream()
        .await
        .unwrap();
    assert_eq!(push.line().await.unwrap().unwrap(), "first");

    let mut socket = TcpStream::connect(address).await.unwrap();
    let headers = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a2V5";
    let upgrade = format!("GET /socket/t HTTP/1.1\r\nAuthorization: {ALICE}\r\n{headers}\r\n\r\n");
    socket.write_all(upgrade.as_bytes()).await.unwrap();

    let mut status = [0; 12];
    socket.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 101");
    users.0.lock().topics = vec!["t"];
    assert_eq!(
        soon(push.line()).await.unwrap_err().kind(),
        ErrorKind::NoResponse
    );
    users.0.lock().error = Some(LoginError::Refused);
    soon(socket.read_to_end(&mut Vec::new())).await.unwrap();
}

#[tokio::test]
async fn a_certificate_is_renewed_and_a_broken_one_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("server.pem");
    let [old, new, client] =
        [(); 3].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let pem =
        |of: &rcgen::CertifiedKey<rcgen::KeyPair>| of.cert.pem() + &of.signing_key.serialize_pem();
    let tls = |own: Option<Pem>, trusted: &rcgen::Certificate| Tls {
        identity: own.map(|own| Identity {
            certificates: own.clone(),
            key: own,
        }),
        roots: Roots::Pem(Pem::Text(trusted.pem())),
        ..Tls::default()
    };
    fs::write(&file, pem(&old)).unwrap();
    let files = tls(Some(Pem::File(file.clone())), &client.cert);
    let mut security = Security::default();
    security.tls =
        Some(ServerTls::new(files, ClientAuth::Required, Algorithms::default()).unwrap());
    let (address, _server) = serve(security).await;
    let works = async |own: Option<String>, trusted| {
        let mut http = Client::new();
        let url = Url::parse(&format!("https://{address}")).unwrap();
        http.tls = tls(own.map(Pem::Text), trusted);
        http.request(Method::GET, &url, "/health")
            .send()
            .await
            .is_ok_and(|response| response.text() == "healthy")
    };
    assert!(works(Some(pem(&client)), &old.cert).await);
    assert!(!works(None, &old.cert).await && !works(Some(pem(&new)), &old.cert).await);
    let plain = request(address, "GET /health", "").send().await.unwrap();
    assert_eq!(
        (plain.status.as_u16(), plain.text().as_str()),
        (400, "this port has TLS; use https:// for it")
    );

    // Half of a renewal: the new certificate with the old key. The files are checked once a second.
    fs::write(&file, new.cert.pem() + &old.signing_key.serialize_pem()).unwrap();
    tokio::time::sleep(Duration::from_millis(1100)).await;
    assert!(works(Some(pem(&client)), &old.cert).await);
    fs::write(&file, pem(&new)).unwrap();
    eventually(async || works(Some(pem(&client)), &new.cert).await).await;
}
