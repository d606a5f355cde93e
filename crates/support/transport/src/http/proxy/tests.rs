use super::*;
use crate::{
    Tls,
    http::{Client, Method},
    tls::{Algorithms, ClientAuth, Identity, Pem, Roots},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

#[test]
fn only_https_to_other_hosts_has_a_proxy() {
    for (exceptions, url, expected) in [
        ("", "https://a.example", true),
        ("", "http://a.example", false),
        ("", "https://LOCALHOST:8443", false),
        ("", "https://a.localhost.", false),
        ("", "https://127.0.0.2", false),
        ("", "https://[::1]", false),
        ("b, example", "https://a.example", false),
        ("*.example", "https://a.example", false),
        ("ample", "https://a.example", true),
        ("192.0.2.0/24", "https://192.0.2.1", false),
        ("*", "https://192.0.2.1", false),
    ] {
        let selected = Proxies::new("proxy:3128", exceptions)
            .and_then(|it| it.select(&Url::parse(url).unwrap()).unwrap());
        assert_eq!(
            selected.is_some(),
            expected,
            "{url} with NO_PROXY={exceptions}"
        );
    }
}

#[test]
fn a_proxy_that_cannot_be_used_is_not_passed_by() {
    let proxies = Proxies::new("socks5://me:secret@proxy:1080", "b.example").unwrap();
    let select = |url: &str| proxies.select(&Url::parse(url).unwrap());

    let error = select("https://a.example").unwrap_err().to_string();
    assert!(error.contains("HTTPS_PROXY=socks5://proxy:1080"), "{error}");
    assert!(select("https://b.example").unwrap().is_none());
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    head
}

/// Starts a server with TLS. Returns its port, and the settings that trust it.
async fn server() -> (u16, Tls) {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let certificates = Pem::Text(own.cert.pem());
    let roots = Roots::Pem(certificates.clone());
    let identity = Some(Identity {
        certificates,
        key: Pem::Text(own.signing_key.serialize_pem()),
    });
    let tls = Tls {
        roots,
        identity,
        ..Tls::default()
    };
    let acceptor = TlsAcceptor::from(Arc::new(
        tls.server(ClientAuth::None, &Algorithms::default())
            .unwrap()
            .config,
    ));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        loop {
            let mut stream = acceptor
                .accept(listener.accept().await.unwrap().0)
                .await
                .unwrap();
            assert!(
                !read_head(&mut stream)
                    .await
                    .to_lowercase()
                    .contains("proxy-authorization")
            );
            stream.write_all(b"HTTP/1.1 204 -\r\n\r\n").await.unwrap();
            let _ = stream.shutdown().await;
        }
    });
    (port, tls)
}

/// Sends two requests with a proxy that responds with `status`. Returns the requests that the proxy
/// has seen, or the first error.
async fn requests_at_proxy(status: u16) -> Result<Vec<String>, Error> {
    let (port, tls) = server().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxies = Proxies::new(
        &format!("http://me:a%40b@{}", listener.local_addr().unwrap()),
        "",
    )
    .map(|proxies| Proxies {
        is_local: |_| false,
        ..proxies
    });
    let (heads, seen) = std::sync::mpsc::channel();
    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            heads.send(read_head(&mut client).await).unwrap();
            client
                .write_all(format!("HTTP/1.1 {status} -\r\n\r\n").as_bytes())
                .await
                .unwrap();
            if status == 200 {
                let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
                let _ = copy_bidirectional(&mut client, &mut server).await;
            }
        }
    });

    let client = Client {
        tls,
        proxies: proxies.map(Arc::new),
        ..Client::new()
    };

    let url = Url::parse(&format!("https://127.0.0.1:{port}")).unwrap();
    for _ in 0..2 {
        let response = client.request(Method::GET, &url, "/").send().await?;
        assert_eq!(response.status, 204);
    }
    Ok(seen.try_iter().collect())
}

#[tokio::test]
async fn a_request_goes_through_a_tunnel_with_the_proxys_credentials() {
    let seen = requests_at_proxy(200).await.unwrap();
    assert_eq!(seen.len(), 2);
    assert!(
        seen[0].starts_with("CONNECT 127.0.0.1:") && seen[0].contains("Basic bWU6YUBi"),
        "{seen:?}"
    );
}

#[tokio::test]
async fn a_server_that_the_proxy_cannot_reach_is_not_contacted_directly() {
    let error = requests_at_proxy(502).await.unwrap_err();

    assert_eq!(error.kind(), ErrorKind::Connect);
    assert!(error.to_string().contains("NO_PROXY"), "{error}");
}
