//! A service that posts each record to an HTTP server, many at once and in order per key.
//!
//! Run it as `service TOPIC HOST:PORT bootstrap.servers=localhost:9092 group.id=billing`. It stops
//! at Ctrl+C or SIGTERM.
use mainstem_client::{
    BoxError, Properties, Unavailable,
    consumer::{ConsumedRecord, Workers},
};
use std::io;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [topic, server, settings @ ..] = &arguments[..] else {
        return Err("usage: service TOPIC HOST:PORT SETTING=VALUE...".into());
    };

    let mut consumer = Properties::parse(&settings.join("\n"))?.consumer().await?;
    consumer.subscribe([topic.as_str()])?;

    let server = server.clone();
    let workers = Workers::new(32).dead_letters(&format!("{topic}-failed"), 3);
    let summary = consumer
        .process(workers, move |record| deliver(server.clone(), record))
        .await?;
    println!("{summary:?}");
    Ok(())
}

async fn deliver(server: String, record: ConsumedRecord) -> Result<(), BoxError> {
    let body = record.value.unwrap_or_default();
    match post(&server, &body).await.map_err(Unavailable::new)? {
        200..300 => Ok(()),
        // Only a refusal of the record itself can lead to a dead letter.
        status @ (400 | 422) => Err(format!("the server refuses the record with {status}").into()),
        status => Err(Unavailable::new(format!("the server responds with {status}")).into()),
    }
}

/// Returns the status of the response. A real service would use an HTTP library here.
async fn post(server: &str, body: &[u8]) -> io::Result<u16> {
    let mut socket = TcpStream::connect(server).await?;
    let head = format!("POST / HTTP/1.0\r\nContent-Length: {}\r\n\r\n", body.len());
    socket.write_all(&[head.as_bytes(), body].concat()).await?;

    let mut line = String::new();
    BufReader::new(socket).read_line(&mut line).await?;
    let status = line
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok());
    status.ok_or_else(|| io::Error::other("the response has no status"))
}
