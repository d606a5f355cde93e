//! The size limit, the timeout and the memory budget of request bodies.

use crate::support::{MAX_LINE_BYTES, SHORT, Server, eventually, options, short_timeouts};
use mainstem_web::{Capacity, Method};
use tokio::time::sleep;

const MIB: usize = 1 << 20;
const LINES: &str = "POST /lines HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";

#[tokio::test]
async fn the_ports_limit_is_the_only_one() {
    let mut options = options();
    options.max_body_bytes = 3 * MIB;
    let server = Server::start(options).await;
    let response = server
        .request(Method::POST, "/size")
        .body(vec![0; 3 * MIB])
        .send()
        .await
        .unwrap();
    assert_eq!(response.text(), "3145728 bytes");

    let refusal = server.begin_post("/size", 3 * MIB + 1).await.rest().await;
    assert!(refusal.starts_with("HTTP/1.1 413"), "{refusal}");
    assert!(
        refusal.ends_with("<the request body is larger than the maximum of 3145728 bytes>"),
        "{refusal}"
    );
}

#[tokio::test]
async fn a_client_that_sends_everything_first_still_reads_the_refusal() {
    let server = Server::start(options()).await;
    let mut declared = server.begin_post("/size", 20 * MIB).await;
    declared.send(vec![0; 20 * MIB]).await;
    declared.expect("HTTP/1.1 413").await;
    let mut chunked = server
        .connect("POST /size HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n")
        .await;
    chunked.send_chunk(&"a".repeat(20 * MIB)).await;
    chunked.expect("HTTP/1.1 413").await;
}

#[tokio::test]
async fn a_body_that_stalls_or_trickles_times_out() {
    let server = Server::start(short_timeouts()).await;
    let stalled = server.begin_post("/size", 100).await;
    let mut trickling = server.begin_post("/size", 8).await;
    for _ in 0..8 {
        trickling.send("a").await;
        sleep(SHORT / 2).await;
    }
    for peer in [stalled, trickling] {
        let response = peer.rest().await;
        assert!(
            response.starts_with("HTTP/1.1 408")
                && response.contains("<the request body arrived too slowly")
        );
    }
}

#[tokio::test]
async fn a_large_body_may_take_longer_than_the_timeout() {
    let mut options = short_timeouts();
    options.body_timeout = SHORT * 4;
    let server = Server::start(options).await;
    let mut peer = server.begin_post("/size", 2 * MIB).await;
    for _ in 0..8 {
        sleep(SHORT).await;
        peer.send(vec![0; MIB / 4]).await;
    }
    peer.expect("2097152 bytes").await;
}

#[tokio::test]
async fn the_bodies_of_all_ports_share_one_budget() {
    let mut options = options();
    options.capacity = Capacity::new(100, 4 * MIB);
    let first = Server::start(options.clone()).await;
    let second = Server::start(options).await;
    let _only_declared = [
        first.begin_post("/size", 2 * MIB).await,
        first.begin_post("/size", 2 * MIB).await,
    ];
    // These two fill all but the last eighth, and count until their handlers return.
    let mut held = Vec::new();
    for bytes in [2 * MIB, 3 * MIB / 2] {
        held.push(first.begin_post("/hold", bytes).await);
        held.last_mut().unwrap().send(vec![0; bytes]).await;
    }
    first.wait_for_handlers(2).await;

    let refused = second
        .request(Method::POST, "/size")
        .body(vec![0; MIB / 4])
        .send()
        .await
        .unwrap();
    assert_eq!(
        (refused.status.as_u16(), refused.header("retry-after")),
        (503, Some("1"))
    );
    assert_eq!(
        refused.text(),
        "<the server has no memory left for request bodies; try again later>"
    );
    let mut lines = second.connect(LINES).await;
    lines.send_chunk("a").await;
    lines.expect("[error 503]").await;
    assert_eq!(
        second.status(Method::POST, "/size", 1000).await,
        200,
        "a small body still fits"
    );

    first.events.send("go on").unwrap();
    first.wait_for_handlers(0).await;
    assert_eq!(second.status(Method::POST, "/size", 2 * MIB).await, 200);
}

#[tokio::test]
async fn paused_uploads_occupy_the_budget_only_until_their_clients_leave() {
    let mut options = options();
    options.capacity = Capacity::new(100, 4 * MIB);
    let server = Server::start(options).await;
    let mut paused = Vec::new();
    for _ in 0..10 {
        paused.push(server.begin_post("/size", 2 * MIB).await);
        paused.last_mut().unwrap().send(vec![0; 2 * MIB - 1]).await;
    }
    eventually(async || server.status(Method::POST, "/size", 2 * MIB).await == 503).await;
    assert_eq!(server.status(Method::POST, "/size", 1000).await, 200);
    drop(paused);
    eventually(async || server.status(Method::POST, "/size", 2 * MIB).await == 200).await;
}

#[tokio::test]
async fn a_stream_of_lines_may_pause_and_exceed_the_limit_of_a_body() {
    let mut options = short_timeouts();
    options.max_body_bytes = 10;
    options.capacity = Capacity::new(100, 2 * MAX_LINE_BYTES);
    let server = Server::start(options).await;
    let mut peer = server.connect(LINES).await;
    peer.send_chunk("abc\n\nde").await;
    peer.expect("[3 bytes]").await;
    peer.expect("[0 bytes]").await;
    sleep(SHORT * 3).await;
    peer.send_chunk("fg\n").await;
    peer.expect("[4 bytes]").await;
    for _ in 0..10 {
        peer.send_chunk(&("a".repeat(60_000) + "\n")).await;
        peer.expect("[60000 bytes]").await;
    }

    peer.send_chunk("final").await;
    peer.send_chunk("").await;
    peer.expect("[5 bytes]").await;
    peer.expect("0\r\n\r\n").await;
}

#[tokio::test]
async fn a_line_has_a_maximum_length_and_a_long_one_a_timeout() {
    for (options, bytes, error) in [
        (options(), MAX_LINE_BYTES + 1, "[error 413]"),
        (short_timeouts(), MAX_LINE_BYTES, "[error 408]"),
    ] {
        let server = Server::start(options).await;
        let mut peer = server.connect(LINES).await;
        peer.send_chunk(&"a".repeat(bytes)).await;
        peer.expect(error).await;
    }
}
