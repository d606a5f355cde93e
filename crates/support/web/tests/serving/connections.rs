//! Timeouts, the limit on connections, and shutdown.

use crate::support::{LARGE_BYTES, SHORT, Server, eventually, options, short_timeouts, soon};
use mainstem_web::{Capacity, Method};
use std::time::{Duration, Instant};
use tokio::{io::AsyncReadExt, net::TcpStream, time::sleep};

const HEALTH: &str = "GET /health HTTP/1.1\r\n\r\n";
/// A web socket's text frame, masked with zeros.
const HELLO_FRAME: &[u8] = b"\x81\x85\0\0\0\0hello";

#[tokio::test]
async fn a_connection_without_a_complete_request_is_closed() {
    let mut options = options();
    options.header_timeout = SHORT;
    let server = Server::start(options).await;
    for text in [
        "",
        "GET /hea",
        "GET /health HTTP/1.1\r\nA: b\r\n",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    ] {
        let started = Instant::now();
        server.connect(text).await.rest().await;
        assert!(started.elapsed() >= SHORT, "{text}");
    }
}

#[tokio::test]
async fn a_connection_is_reused_until_it_is_idle_for_too_long() {
    let mut options = options();
    options.idle_timeout = SHORT * 4;
    let server = Server::start(options).await;
    let mut peer = server.connect("").await;
    for _ in 0..6 {
        peer.send(HEALTH).await;
        peer.expect("healthy").await;
        sleep(SHORT).await;
    }
    peer.send("GET /half").await;
    assert_eq!(peer.rest().await, "");
}

#[tokio::test]
async fn silent_handlers_streams_and_web_sockets_have_no_timeout() {
    let server = Server::start(short_timeouts()).await;
    let mut push = server.connect("GET /push HTTP/1.1\r\n\r\n").await;
    let mut hold = server.connect("GET /hold HTTP/1.1\r\n\r\n").await;
    let mut socket = server.web_socket("/socket").await;
    server.wait_for_handlers(3).await;
    sleep(SHORT * 3 + Duration::from_secs(1)).await;
    server.events.send("a row").unwrap();
    push.expect("a row").await;
    hold.expect("held 0 bytes").await;
    socket.send(HELLO_FRAME).await;
    socket.expect("hello").await;
    drop((push, socket));
    server.wait_for_handlers(0).await;
}

#[tokio::test]
async fn a_client_that_stops_reading_is_disconnected() {
    let server = Server::start(short_timeouts()).await;
    let mut peers = [
        server.connect("GET /flood HTTP/1.1\r\n\r\n").await,
        server.web_socket("/flood-socket").await,
    ];
    for peer in &mut peers {
        peer.expect("\r\n\r\n").await;
    }
    server.wait_for_handlers(0).await;
}

#[tokio::test]
async fn a_slow_reader_gets_the_whole_response() {
    let mut options = short_timeouts();
    options.write_timeout = SHORT * 3;
    let server = Server::start(options).await;
    let mut peer = server
        .connect("GET /large HTTP/1.1\r\nConnection: close\r\n\r\n")
        .await;
    let mut chunk = vec![0; 64 << 10];
    for _ in 0..30 {
        peer.stream.read_exact(&mut chunk).await.unwrap();
        sleep(SHORT / 4).await;
    }
    assert!(30 * chunk.len() + peer.rest().await.len() > LARGE_BYTES);
}

#[tokio::test]
async fn waiting_connections_on_one_port_lock_out_nobody() {
    let mut options = options();
    options.capacity = Capacity::new(8, 1 << 20);
    let flooded = Server::start(options.clone()).await;
    let other = Server::start(options).await;
    let mut push = flooded.connect("POST /push HTTP/1.1\r\n\r\n").await;
    flooded.wait_for_handlers(1).await;

    let mut waiting = Vec::new();
    for text in [
        "",
        "GET /",
        HEALTH,
        "POST /size HTTP/1.1\r\nContent-Length: 9\r\n\r\na",
    ]
    .repeat(8)
    {
        waiting.push(flooded.connect(text).await);
    }

    for server in [&flooded, &other] {
        assert_eq!(server.status(Method::GET, "/health", 0).await, 200);
        assert_eq!(server.status(Method::POST, "/size", 10).await, 200);
    }

    for peer in waiting.drain(..16) {
        peer.rest().await;
    }
    flooded.events.send("still here").unwrap();
    push.expect("still here").await;
}

#[tokio::test]
async fn busy_connections_leave_room_for_probes() {
    let mut options = options();
    options.capacity = Capacity::new(4, 1 << 20);
    let server = Server::start(options).await;
    let push = "POST /push HTTP/1.1\r\n\r\n";
    let [_first, _second, socket] = [
        server.connect(push).await,
        server.connect(push).await,
        server.web_socket("/socket").await,
    ];
    server.wait_for_handlers(3).await;

    let refused = server.request(Method::POST, "/push").send().await.unwrap();
    assert_eq!(
        (refused.status.as_u16(), refused.header("retry-after")),
        (503, Some("1"))
    );
    assert_eq!(
        refused.text(),
        "<the server is near its limit of 4 HTTP connections; try again later>"
    );
    server
        .web_socket("/socket")
        .await
        .expect("HTTP/1.1 503")
        .await;
    assert_eq!(server.status(Method::GET, "/health", 0).await, 200);

    drop(socket);
    eventually(async || server.status(Method::POST, "/size", 1).await == 200).await;
}

#[tokio::test]
async fn invalid_requests_and_panics_cost_only_their_connection() {
    let mut options = options();
    options.capacity = Capacity::new(2, 1 << 20);
    let server = Server::start(options).await;
    for _ in 0..3 {
        server
            .connect("\x16\x03\x01 no HTTP\r\n\r\n")
            .await
            .expect("HTTP/1.1 400")
            .await;
        assert_eq!(
            server
                .connect("GET /panic HTTP/1.1\r\n\r\n")
                .await
                .rest()
                .await,
            ""
        );
    }

    let long_header = format!("GET /health HTTP/1.1\r\nA: {}", "a".repeat(72 << 10));
    assert!(
        !server
            .connect(&long_header)
            .await
            .rest()
            .await
            .contains("200 OK")
    );
    assert_eq!(server.status(Method::POST, "/size", 1).await, 200);
}

#[tokio::test]
async fn shutdown_lets_requests_finish_and_closes_idle_connections() {
    let mut server = Server::start(options()).await;
    let silent = server.connect("").await;
    let half_sent = server.connect("GET /").await;
    let mut idle = server.connect(HEALTH).await;
    idle.expect("healthy").await;
    let held = server.connect("GET /hold HTTP/1.1\r\n\r\n").await;
    server.wait_for_handlers(1).await;

    server.stop();
    for peer in [silent, half_sent, idle] {
        assert_eq!(peer.rest().await, "");
    }
    assert!(TcpStream::connect(server.address).await.is_err());
    assert!(!server.task.is_finished());
    server.events.send("go on").unwrap();
    assert!(held.rest().await.ends_with("held 0 bytes"));
    soon(server.task).await.unwrap().unwrap();
}

#[tokio::test]
async fn shutdown_ends_streams_and_web_sockets_after_its_timeout_or_when_it_is_aborted() {
    for is_aborted in [false, true] {
        let mut options = options();
        options.shutdown_timeout = SHORT;
        let mut server = Server::start(options).await;
        let peers = [
            server.connect("GET /push HTTP/1.1\r\n\r\n").await,
            server.web_socket("/socket").await,
        ];
        server.wait_for_handlers(2).await;
        if is_aborted {
            server.task.abort();
        } else {
            server.stop();
        }

        assert_eq!(soon(&mut server.task).await.is_err(), is_aborted);
        for peer in peers {
            peer.rest().await;
        }
        server.wait_for_handlers(0).await;
    }
}
