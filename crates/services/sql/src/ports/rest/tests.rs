use super::*;
use crate::server::Parts;
use ksql::persistent::memory::MemoryCluster;
use ksql_topology::topology::Host;
use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// A server with its interface on a free port.
async fn start() -> SocketAddr {
    start_with(BTreeMap::new()).await
}

async fn start_with(settings: BTreeMap<String, String>) -> SocketAddr {
    let host = Arc::new(Host {
        now: Box::new(|| 1_700_000_000_000),
        log: Box::new(|_| {}),
        registry: None,
    });
    let cluster = Arc::new(MemoryCluster::new(Arc::clone(&host)));
    let parts = Parts {
        cluster: cluster.clone(),
        queries: cluster,
        host,
        settings,
    };
    let server = Server::start(parts).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(server, listener, std::future::pending()));
    address
}

/// Sends a request with HTTP 1.0, whose answers end with the connection.
async fn ask(address: SocketAddr, request: &str, body: &str) -> (u16, String) {
    ask_with(
        address,
        request,
        "Host: localhost\r\nContent-Type: application/json",
        body,
    )
    .await
}

async fn ask_with(address: SocketAddr, request: &str, headers: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let length = body.len();
    let head = format!("{request} HTTP/1.0\r\n{headers}\r\nContent-Length: {length}\r\n\r\n");
    stream.write_all((head + body).as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (
        head.split(' ').nth(1).unwrap().parse().unwrap(),
        body.to_owned(),
    )
}

async fn ksql(address: SocketAddr, statements: &str) -> (u16, Value) {
    let (status, response) = ask(
        address,
        "POST /ksql",
        &json!({ "ksql": statements }).to_string(),
    )
    .await;
    (status, serde_json::from_str(&response).unwrap())
}

const ORDERS: &str = "CREATE STREAM orders (id INT KEY, price DOUBLE) WITH (kafka_topic='o', partitions=1, value_format='JSON');";

#[tokio::test]
async fn statements_have_ksqldbs_answers() {
    let address = start().await;
    let (status, response) = ksql(address, ORDERS).await;
    assert_eq!(status, 200, "{response}");
    let expected = json!([{
        "@type": "currentStatus",
        "statementText": ORDERS,
        "commandId": "stream/`ORDERS`/create",
        "commandStatus": { "status": "SUCCESS", "message": "Stream created", "queryId": null },
        "commandSequenceNumber": 0,
        "warnings": [],
    }]);
    assert_eq!(response, expected);

    let (_, response) = ksql(address, "LIST STREAMS;").await;
    let stream = json!({
        "type": "STREAM", "name": "ORDERS", "topic": "o", "keyFormat": "KAFKA", "valueFormat": "JSON",
        "isWindowed": false,
    });
    assert_eq!(response[0]["streams"], json!([stream]));

    let (status, response) = ask(address, "GET /status/stream/%60ORDERS%60/create", "").await;
    assert_eq!(
        (status, response.contains("SUCCESS")),
        (200, true),
        "{response}"
    );
}

#[tokio::test]
async fn failures_have_ksqldbs_codes() {
    let address = start().await;
    for (statement, status, code, kind) in [
        ("DROP STREAM x;", 400, 40_001, "statement_error"),
        ("SELECT * FORM x;", 400, 40_001, "statement_error"),
        ("SELECT * FROM x;", 400, 40_002, "statement_error"),
        (
            "ASSERT TOPIC 'x' TIMEOUT 1 MILLISECONDS;",
            417,
            41_700,
            "statement_error",
        ),
    ] {
        let (found, response) = ksql(address, statement).await;
        assert_eq!(
            (found, &response["error_code"], &response["@type"]),
            (status, &json!(code), &json!(kind)),
            "{response}"
        );
    }

    assert_eq!(ask(address, "POST /ksql", "{").await.0, 400);
    assert_eq!(ask(address, "GET /nothing", "").await.0, 404);
}

#[tokio::test]
async fn rows_come_in_the_form_of_their_endpoint() {
    let address = start().await;
    ksql(address, ORDERS).await;
    ksql(address, "INSERT INTO orders VALUES (1, 2.5);").await;
    let request = json!({ "ksql": "SELECT * FROM orders;" }).to_string();
    let (_, response) = ask(address, "POST /query", &request).await;
    let response: Value = serde_json::from_str(&response).unwrap();
    assert_eq!(
        response[0]["header"]["schema"],
        "`ID` INTEGER, `PRICE` DOUBLE"
    );
    assert_eq!(response[1], json!({ "row": { "columns": [1, 2.5] } }));
    assert_eq!(response[2], json!({ "finalMessage": "Query Completed" }));

    let request = json!({ "sql": "SELECT * FROM orders;", "properties": {} }).to_string();
    let (_, response) = ask(address, "POST /query-stream", &request).await;
    let lines: Vec<Value> = response
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines[0]["columnTypes"], json!(["INTEGER", "DOUBLE"]));
    assert_eq!(lines[1..], [json!([1, 2.5])]);
}

#[tokio::test]
async fn each_row_of_a_push_query_ends_its_line() {
    let address = start().await;
    ksql(
        address,
        &format!("{ORDERS} INSERT INTO orders (id, price) VALUES (1, 2.5);"),
    )
    .await;

    let query = "SELECT id FROM orders EMIT CHANGES;";
    let request =
        json!({ "ksql": query, "streamsProperties": { "auto.offset.reset": "earliest" } })
            .to_string();
    let mut response =
        crate::ports::http::send(&address.to_string(), "POST", "/query", Some(&request))
            .await
            .unwrap();
    let mut line = async || response.line().await.unwrap().unwrap();
    let header = line().await;
    let row = line().await;
    assert_eq!(row, r#"{"row":{"columns":[1]}},"#);

    let id =
        serde_json::from_str::<Value>(header.trim_matches(['[', ','])).unwrap()["header"]["queryId"].take();
    ask(
        address,
        "POST /close-query",
        &json!({ "queryId": id }).to_string(),
    )
    .await;
    assert_eq!(line().await, r#"{"finalMessage":"Query Completed"}]"#);
}

#[tokio::test]
async fn each_inserted_row_is_acknowledged() {
    let address = start().await;
    ksql(address, ORDERS).await;
    let rows = "{\"target\":\"orders\"}\n{\"id\":1,\"price\":2}\n{\"id\":\"x\"}\n\n{\"id\":3}";
    let (status, response) = ask(address, "POST /inserts-stream", rows).await;
    let acks: Vec<Value> = response
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let states: Vec<&Value> = acks.iter().map(|ack| &ack["status"]).collect();
    assert_eq!(
        (status, states),
        (200, vec![&json!("ok"), &json!("error"), &json!("ok")]),
        "{response}"
    );

    let headers = "Host: localhost\r\nAccept: application/json";
    for (rows, expected) in [("{\"id\":4}\n{\"id\":5}", 2), ("", 0)] {
        let (_, response) = ask_with(
            address,
            "POST /inserts-stream",
            headers,
            &format!("{{\"target\":\"orders\"}}\n{rows}"),
        )
        .await;
        let acks: Value = serde_json::from_str(&response).unwrap();
        assert_eq!(acks.as_array().unwrap().len(), expected, "{response}");
    }

    assert_eq!(
        ask(address, "POST /inserts-stream", "{\"target\":\"none\"}")
            .await
            .0,
        400
    );
}

#[tokio::test]
async fn the_server_tells_who_and_how_it_is() {
    let address = start().await;
    ksql(address, "LIST STREAMS;").await;
    let (_, info) = ask(address, "GET /info", "").await;
    let info: Value = serde_json::from_str(&info).unwrap();
    assert_eq!(info["KsqlServerInfo"]["serverStatus"], "RUNNING");
    assert_eq!(info["KsqlServerInfo"]["ksqlServiceId"], "default_");

    let (status, health) = ask(address, "GET /healthcheck", "").await;
    assert_eq!(
        (status, health.contains("\"isHealthy\":true")),
        (200, true),
        "{health}"
    );

    for name in ["auto.offset.reset", "processing.guarantee"] {
        assert_eq!(
            ask(address, &format!("GET /is_valid_property/{name}"), "")
                .await
                .0,
            200,
            "{name}"
        );
    }

    assert_eq!(
        ask(address, "GET /is_valid_property/nonsense", "").await.0,
        400
    );
}

#[tokio::test]
async fn pages_of_other_sites_get_nothing() {
    let address = start().await;
    let request = json!({ "ksql": "LIST STREAMS;" }).to_string();
    for (headers, status) in [
        ("Host: localhost:8088", 200),
        ("Host: localhost:8088\r\nOrigin: http://localhost:8088", 200),
        ("Host: localhost:8088\r\nOrigin: http://other.example", 403),
        ("Host: localhost:8088\r\nOrigin: null", 403),
        ("Host: other.example", 421),
        ("Host: localhost:8088\r\nSec-Fetch-Site: same-origin", 200),
        ("Host: localhost:8088\r\nSec-Fetch-Site: cross-site", 403),
        ("Host: localhost:8088\r\nContent-Type: text/plain", 400),
        // As curl sends it.
        (
            "Host: localhost:8088\r\nContent-Type: application/x-www-form-urlencoded",
            200,
        ),
    ] {
        assert_eq!(
            ask_with(address, "POST /ksql", headers, &request).await.0,
            status,
            "{headers}"
        );
    }
}

#[tokio::test]
async fn the_servers_file_can_allow_a_site() {
    let address = start_with(
        [(
            "access.control.allow.origin".to_owned(),
            "http://own.example".to_owned(),
        )]
        .into(),
    )
    .await;

    let request = json!({ "ksql": "LIST STREAMS;" }).to_string();
    for (origin, status) in [("http://own.example", 200), ("http://other.example", 403)] {
        let headers = format!("Host: localhost\r\nOrigin: {origin}");
        assert_eq!(
            ask_with(address, "POST /ksql", &headers, &request).await.0,
            status,
            "{origin}"
        );
    }
}

#[tokio::test]
async fn a_statement_just_below_the_limit_is_planned() {
    let address = start().await;
    ksql(address, ORDERS).await;
    let statement = format!(
        "EXPLAIN SELECT * FROM orders WHERE id IN (0{}) EMIT CHANGES;",
        ",1".repeat(49_900)
    );
    assert_eq!(ksql(address, &statement).await.0, 200);
}

#[tokio::test]
async fn a_huge_statement_is_refused() {
    let address = start().await.to_string();
    let statement = format!(
        "EXPLAIN SELECT * FROM orders WHERE id IN (0{}) EMIT CHANGES;",
        ",1".repeat(60_000)
    );
    let request = json!({ "ksql": statement }).to_string();
    let response = crate::ports::http::send(&address, "POST", "/ksql", Some(&request))
        .await
        .unwrap();
    assert_eq!(response.status, 400);
    assert!(
        response
            .text()
            .await
            .unwrap()
            .contains("It has more than 100000 tokens.")
    );
}

#[tokio::test]
async fn a_service_can_be_ended() {
    let address = start().await;
    ksql(address, ORDERS).await;
    ksql(
        address,
        "CREATE STREAM copy AS SELECT * FROM orders; CREATE STREAM kept AS SELECT * FROM orders;",
    )
    .await;

    let (status, response) = ask(
        address,
        "POST /ksql/terminate",
        r#"{"deleteTopicList":["CO.*"]}"#,
    )
    .await;
    let response: Value = serde_json::from_str(&response).unwrap();
    assert_eq!(
        (status, &response[0]["commandId"]),
        (200, &json!("terminate/CLUSTER/execute")),
        "{response}"
    );

    for path in ["/ksql", "/query", "/ksql/terminate"] {
        let (status, response) = ask(
            address,
            &format!("POST {path}"),
            r#"{"ksql":"SELECT * FROM kept;"}"#,
        )
        .await;
        let response: Value = serde_json::from_str(&response).unwrap();
        assert_eq!(
            (status, &response["error_code"]),
            (503, &json!(50_300)),
            "{path}: {response}"
        );
    }
}

/// Asks over a web socket. Returns the messages, and behind them why the server closed it.
async fn messages(address: SocketAddr, statement: &str) -> Vec<String> {
    let request = json!({ "ksql": statement }).to_string();
    let request: String = request.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = format!(
        "GET /ws/query?request={request} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();

    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }

    assert!(
        head.starts_with(b"HTTP/1.1 101 "),
        "{}",
        String::from_utf8_lossy(&head)
    );

    let mut messages = Vec::new();
    loop {
        let kind = stream.read_u8().await.unwrap() & 15;
        let mut length = u64::from(stream.read_u8().await.unwrap());
        if length == 126 {
            length = stream.read_u16().await.unwrap().into();
        }
        let mut content = vec![0; usize::try_from(length).unwrap()];
        stream.read_exact(&mut content).await.unwrap();
        // The end has a number before its reason.
        let is_end = kind == 8;
        messages.push(String::from_utf8(content.split_off(if is_end { 2 } else { 0 })).unwrap());
        if is_end {
            return messages;
        }
    }
}

#[tokio::test]
async fn rows_come_over_a_web_socket() {
    let address = start().await;
    ksql(address, ORDERS).await;
    ksql(address, "INSERT INTO orders VALUES (1, 2.5);").await;
    let found = messages(address, "SELECT price FROM orders;").await;
    let columns: Value = serde_json::from_str(&found[0]).unwrap();
    assert_eq!(
        (&columns[0]["name"], &columns[0]["schema"]["type"]),
        (&json!("PRICE"), &json!("DOUBLE"))
    );
    assert_eq!(
        found[1..],
        [
            r#"{"row":{"columns":[2.5]}}"#,
            r#"{"finalMessage":"Query Completed"}"#,
            "done"
        ]
    );

    let found = messages(address, "SELECT price FROM order;").await;
    assert!(found[0].contains("ORDER"), "{found:?}");
}
