//! The same limits for cleartext HTTP/2.

use crate::support::{LARGE_BYTES, SHORT, Server, options, short_timeouts, soon};
use axum::{
    body::{Body, Bytes},
    http::{Request, Response},
};
use futures_util::stream;
use http_body_util::BodyExt;
use hyper::{
    body::Incoming,
    client::conn::http2::{Builder, SendRequest},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::time::Duration;
use tokio::{net::TcpStream, task::JoinHandle, time::sleep};

/// Returns a client, and a task that ends with its connection.
async fn connect(server: &Server) -> (SendRequest<Body>, JoinHandle<hyper::Result<()>>) {
    let stream = TokioIo::new(TcpStream::connect(server.address).await.unwrap());
    let mut builder = Builder::new(TokioExecutor::new());
    let (client, connection) = builder
        .initial_stream_window_size(64 << 10)
        .handshake(stream)
        .await
        .unwrap();
    (client, tokio::spawn(connection))
}

async fn get(client: &mut SendRequest<Body>, url: &str) -> Response<Incoming> {
    soon(client.send_request(Request::get(url).body(Body::empty()).unwrap()))
        .await
        .unwrap()
}

#[tokio::test]
async fn a_blocked_stream_is_reset_and_a_silent_one_survives() {
    let mut options = short_timeouts();
    options.write_timeout = SHORT * 3;
    let server = Server::start(options).await;
    let (mut client, connection) = connect(&server).await;
    let mut silent = get(&mut client, "http://localhost/push").await;
    server.events.send("first").unwrap();
    assert_eq!(
        soon(silent.frame())
            .await
            .unwrap()
            .unwrap()
            .into_data()
            .unwrap(),
        "first\n"
    );
    let blocked = get(&mut client, "http://localhost/flood").await;
    server.wait_for_handlers(1).await;
    assert!(soon(blocked.collect()).await.is_err());

    sleep(SHORT * 3 + Duration::from_secs(1)).await;
    let large = soon(get(&mut client, "http://localhost/large").await.collect())
        .await
        .unwrap();
    assert_eq!(large.to_bytes().len(), LARGE_BYTES);
    for line in ["second", ""] {
        server.events.send(line).unwrap();
    }
    assert_eq!(soon(silent.collect()).await.unwrap().to_bytes(), "second\n");
    // Now the connection is idle, and the server closes it.
    drop(soon(connection).await.unwrap());
}

#[tokio::test]
async fn hosts_and_bodies_are_checked() {
    let mut options = options();
    (options.max_body_bytes, options.body_timeout) = (5, SHORT * 3);
    let server = Server::start(options).await;
    let (mut client, _connection) = connect(&server).await;
    assert_eq!(
        get(&mut client, "http://other.example/health")
            .await
            .status(),
        421
    );

    let stalled = Body::from_stream(stream::pending::<Result<Bytes, !>>());
    let without_length = Body::from_stream(stream::iter(["abc", "def"].map(Ok::<_, !>)));
    for (body, status) in [
        (stalled, 408),
        ("abcdef".into(), 413),
        (without_length, 413),
        ("abcde".into(), 200),
    ] {
        let response =
            client.send_request(Request::post("http://localhost/size").body(body).unwrap());
        assert_eq!(soon(response).await.unwrap().status(), status);
    }
}

#[tokio::test]
async fn shutdown_ends_the_handlers_of_streams() {
    let mut options = options();
    options.shutdown_timeout = SHORT;
    let mut server = Server::start(options).await;
    let (mut client, _connection) = connect(&server).await;
    let push = get(&mut client, "http://localhost/push").await;
    server.stop();
    soon(&mut server.task).await.unwrap().unwrap();
    assert!(soon(push.collect()).await.is_err());
    server.wait_for_handlers(0).await;
}
