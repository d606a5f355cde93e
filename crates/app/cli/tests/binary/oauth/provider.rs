//! An identity provider with TLS that can be reached only through a proxy. One socket plays both.
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use ring::signature::{Ed25519KeyPair, KeyPair};
use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivatePkcs8KeyDer};
use serde_json::json;
use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
};

/// A reserved name, which only the proxy knows.
pub(super) const HOST: &str = "login.invalid";

pub(super) struct Provider {
    pub proxy: SocketAddr,
    pub certificate: String,
    /// The number of tokens so far.
    pub issued: AtomicUsize,
    /// The number of requests for tokens that will get 503.
    pub outage: AtomicUsize,
    lifetime_seconds: i64,
    tls: Arc<ServerConfig>,
}

impl Provider {
    pub(super) fn start(lifetime_seconds: i64) -> Arc<Self> {
        let own = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
        let tls = ServerConfig::builder_with_provider(Arc::new(transport::tls::crypto_provider()));
        let tls = tls
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
        let tls = Arc::new(
            tls.with_single_cert(vec![own.cert.der().clone()], key.into())
                .unwrap(),
        );
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = listener.local_addr().unwrap();
        let certificate = own.cert.pem();
        let provider = Arc::new(Self {
            proxy,
            certificate,
            issued: 0.into(),
            outage: 0.into(),
            lifetime_seconds,
            tls,
        });

        let serving = provider.clone();
        thread::spawn(move || {
            listener
                .incoming()
                .flatten()
                .for_each(|stream| drop(serving.serve(stream)));
        });
        provider
    }

    fn serve(&self, mut stream: TcpStream) -> io::Result<()> {
        read_request(&mut stream)?;
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        let mut stream = StreamOwned::new(ServerConnection::new(self.tls.clone()).unwrap(), stream);
        let request = read_request(&mut stream)?;
        let key = Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap();
        let (status, body) = if request.starts_with("GET /keys ") {
            (
                200,
                json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(key.public_key())}]}),
            )
        } else if self
            .outage
            .try_update(Relaxed, Relaxed, |left| left.checked_sub(1))
            .is_ok()
        {
            (503, json!({}))
        } else if request.contains(&STANDARD.encode("shop:hush")) {
            self.issued.fetch_add(1, Relaxed);
            (200, json!({"access_token": self.token(&key)}))
        } else {
            (401, json!({"error": "invalid_client"}))
        };

        let body = body.to_string();
        write!(
            stream,
            "HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )?;
        stream.flush()
    }

    fn token(&self, key: &Ed25519KeyPair) -> String {
        let exp = testkit::now_ms() / 1000 + self.lifetime_seconds;
        let parts = [
            json!({"alg": "EdDSA"}),
            json!({"iss": HOST, "aud": "kafka", "sub": "shop", "exp": exp}),
        ];
        let signed = parts
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        format!(
            "{signed}.{}",
            URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes()))
        )
    }
}

fn read_request(stream: &mut impl Read) -> io::Result<String> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    while stream.read_line(&mut request)? > "\r\n".len() {}
    let length = request
        .lines()
        .find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    stream
        .take(length.unwrap_or(0))
        .read_to_string(&mut request)?;
    Ok(request)
}
