//! The commands that call a REST API, against a mock server with TLS.
use crate::node::{CommandOutput, binary, finish};
use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivatePkcs8KeyDer};
use std::{
    fs,
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::Arc,
    thread,
};

/// Responds to one request with this JSON. Returns the request line.
fn respond_once(listener: &TcpListener, config: ServerConfig, json: &str) -> io::Result<String> {
    let connection = ServerConnection::new(Arc::new(config)).unwrap();
    let mut stream = BufReader::new(StreamOwned::new(connection, listener.accept()?.0));
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head)? > 0 {}

    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("Content-Length: "));
    stream.read_exact(&mut vec![
        0;
        length.map_or(0, |length| length.parse().unwrap())
    ])?;
    write!(
        stream.get_mut(),
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{json}",
        json.len()
    )?;
    stream.get_mut().flush()?;
    Ok(head.lines().next().unwrap_or_default().to_owned())
}

/// Runs a command against a server with a new certificate. Returns its output, and the request line
/// if one arrived.
fn run(words: &[&str], json: &'static str, is_trusted: bool) -> (CommandOutput, Option<String>) {
    let certificate = || rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let own = certificate();
    let other = certificate();
    let roots = tempfile::NamedTempFile::new().unwrap();
    fs::write(
        roots.path(),
        if is_trusted {
            own.cert.pem()
        } else {
            other.cert.pem()
        },
    )
    .unwrap();

    let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(Arc::new(transport::tls::crypto_provider()));
    let config = config
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    let config = config
        .with_single_cert(vec![own.cert.der().clone()], key.into())
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = thread::spawn(move || respond_once(&listener, config, json).ok());
    let mut command = binary();
    command
        .args(words)
        .args(["--url", &format!("https://{address}/proxy")]);
    command
        .env("SSL_CERT_FILE", roots.path())
        .env_remove("SSL_CERT_DIR");

    let output = finish(command, b"");
    // Ends the server's wait if the command never connected.
    drop(std::net::TcpStream::connect(address));
    (output, server.join().unwrap())
}

#[test]
fn connect_commands_use_https() {
    let (output, request) = run(&["connect", "pause", "a b/c"], "", true);
    assert_eq!(output.text(), "paused a b/c\n");
    assert_eq!(
        request.unwrap(),
        "PUT /proxy/connectors/a%20b%2Fc/pause HTTP/1.1"
    );
}

#[test]
fn the_sql_client_uses_https_and_shows_warnings() {
    let json = r#"[{"@type":"currentStatus","commandStatus":{"message":"Dropped"},"warnings":[{"message":"careful"}]}]"#;
    let (output, request) = run(&["sql", "-e", "DROP STREAM a;"], json, true);
    assert_eq!(output.errors, "warning: careful\n");
    assert_eq!(output.text(), "Dropped\n");
    assert_eq!(request.unwrap(), "POST /proxy/ksql?adhoc=true HTTP/1.1");
}

#[test]
fn an_untrusted_server_gets_no_request() {
    let (output, request) = run(&["connect", "list"], "{}", false);
    output.failed(3, &["https://127.0.0.1", "SSL_CERT_FILE"]);
    assert_eq!(request, None);
}
