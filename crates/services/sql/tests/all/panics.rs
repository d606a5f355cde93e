//! A panic is an error at every port, also after the response has begun.
use crate::live::{Client, LiveServer, broker};
use client::Partitioner;
use mainstem_sql::{http, rest};
use schema::{
    Error,
    registry::{Definition, Memory, Registry, Version},
};
use serde_json::json;
use sql_catalog::engine::Session;
use std::{
    future::pending,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::Arc,
};
use streams::InputRecord;
use testkit::TestBroker;
use tokio::net::TcpListener;

const BUG: &str = "a bug in the server";

/// Panics for the schema with the id 99, and for the subjects of the topic `fatal`.
#[derive(Debug, Default)]
struct FaultyRegistry(Memory);

impl Registry for FaultyRegistry {
    fn schema(&self, id: i32) -> Result<Arc<Definition>, Error> {
        assert_ne!(id, 99, "this panic is part of the test");
        self.0.schema(id)
    }

    fn latest(&self, subject: &str) -> Result<Version, Error> {
        assert_ne!(subject, "fatal-value", "this panic is part of the test");
        self.0.latest(subject)
    }

    fn version(&self, subject: &str, version: i32) -> Result<Version, Error> {
        self.0.version(subject, version)
    }

    fn register(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        self.0.register(subject, definition)
    }

    fn lookup(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        self.0.lookup(subject, definition)
    }
}

/// Returns a server whose stream `s` has one good record, and then one that causes a panic.
fn server_with_fault(broker: &TestBroker) -> LiveServer {
    let registry = Arc::new(FaultyRegistry::default());
    let live = LiveServer::start(broker, Some(registry), [].into()).unwrap();
    let statements =
        "CREATE STREAM s (n INT) WITH (kafka_topic='s', partitions=1, value_format='AVRO');
        INSERT INTO s VALUES (7);";
    live.execute(statements, &mut Session::default()).unwrap();

    let record = InputRecord {
        value: Some(vec![0, 0, 0, 0, 99, 0].into()),
        ..InputRecord::default()
    };
    Client::connect(broker).produce([("s", Partitioner::Murmur2, record)]);
    live
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

#[test]
fn a_response_over_http_ends_with_an_error() {
    let adhoc = "/query-stream?adhoc=true";
    let source = "CREATE SOURCE typed (n int) FROM KAFKA (topic = 's', format = 'avro');";
    let fatal = "CREATE STREAM f WITH (kafka_topic='fatal', partitions=1, value_format='AVRO');";
    let cases = [
        ("/ksql?adhoc=true", source, "Created"),
        (adhoc, "SELECT n::text FROM s;", BUG),
        (adhoc, "SELECT count(*) FROM typed;", BUG),
        (adhoc, "SUBSCRIBE typed WITH (progress);", BUG),
        (adhoc, "PRINT s FROM BEGINNING;", "generic_error"),
        ("/query", "PRINT s FROM BEGINNING;", BUG),
        ("/query", "SELECT n FROM s;", "errorMessage"),
        ("/query-stream", "SELECT n FROM s;", "generic_error"),
        ("/ksql", fatal, "error_code"),
    ];

    let broker = broker();
    let live = server_with_fault(&broker);
    live.block_on(async {
        let (listener, address) = listen().await;
        tokio::spawn(rest::serve(live.server.clone(), listener, pending()));

        for (path, statement, expected) in cases {
            let body = json!({ "ksql": statement }).to_string();
            let response = http::send(&address.to_string(), "POST", path, Some(&body)).await;
            let text = response.unwrap().text().await.unwrap();
            let last = text.lines().rfind(|it| !it.starts_with("The server's log"));
            assert!(last.unwrap().contains(expected), "{statement}\n{text}");
        }
    });
}

/// Sends a message of PostgreSQL's protocol, and returns the responses before ReadyForQuery.
fn exchange(socket: &mut TcpStream, tag: &str, body: &str) -> Vec<String> {
    let length = (body.len() as u32 + 4).to_be_bytes();
    socket
        .write_all(&[tag.as_bytes(), &length, body.as_bytes()].concat())
        .unwrap();

    let mut responses = Vec::new();
    loop {
        let mut head = [0; 5];
        socket.read_exact(&mut head).unwrap();
        let [tag, length @ ..] = head;
        let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
        socket.read_exact(&mut body).unwrap();

        if tag == b'Z' {
            return responses;
        }
        responses.push(format!(
            "{} {}",
            char::from(tag),
            String::from_utf8_lossy(&body)
        ));
    }
}

#[test]
fn a_postgres_client_gets_an_error_and_keeps_its_connection() {
    let broker = broker();
    let live = server_with_fault(&broker);
    let address = live.block_on(async {
        let (listener, address) = listen().await;
        tokio::spawn(
            live.server
                .clone()
                .serve_postgres(listener, Box::pin(pending())),
        );
        address
    });

    let mut socket = TcpStream::connect(address).unwrap();
    exchange(&mut socket, "", "\0\x03\0\0user\0ada\0\0");
    for (statement, expected) in [
        ("SELECT n FROM s", "XX000"),
        ("COPY s TO STDOUT", "XX000"),
        ("PRINT s FROM BEGINNING LIMIT 2", BUG),
        ("BEGIN; DECLARE c CURSOR FOR TABLE s; FETCH ALL c", "XX000"),
        ("COMMIT", "C ROLLBACK"),
        ("SELECT 1", "C SELECT 1"),
    ] {
        let responses = exchange(&mut socket, "Q", &format!("{statement}\0"));
        assert!(
            responses.last().unwrap().contains(expected),
            "{statement}\n{responses:?}"
        );
    }
}
