//! A server with a route for each behaviour, and a client that writes bytes as they are given.

use axum::{
    Router,
    body::{Body, Bytes},
    extract::ws::WebSocketUpgrade,
    response::{IntoResponse, Response},
    routing::{any, get, post},
};
use futures_util::{StreamExt, stream};
use mainstem_web::{BodyLines, Capacity, Client, Method, ServerOptions, StatusCode, Url};
use std::{io, net::SocketAddr, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{broadcast, oneshot},
    task::JoinHandle,
    time,
};

/// A timeout that a test waits out.
pub(crate) const SHORT: Duration = Duration::from_millis(400);
/// Maximum time for what must happen. It is shorter than the server's timeouts in [`options`].
const DEADLINE: Duration = Duration::from_secs(20);
pub(crate) const LARGE_BYTES: usize = 16 << 20;
pub(crate) const MAX_LINE_BYTES: usize = 200 << 10;

/// Returns options whose timeouts and limits no test reaches.
pub(crate) fn options() -> ServerOptions {
    let mut options = ServerOptions::new("test");
    options.streaming_paths = vec!["/lines"];
    options.header_timeout = Duration::MAX;
    options.body_timeout = Duration::MAX;
    options.idle_timeout = Duration::MAX;
    options.write_timeout = Duration::MAX;
    options.shutdown_timeout = Duration::MAX;
    options.capacity = Capacity::new(100, 64 << 20);
    options
}

/// Returns options whose timeouts for waiting on a client are all [`SHORT`], except the one for the
/// first request.
pub(crate) fn short_timeouts() -> ServerOptions {
    let mut options = options();
    (
        options.body_timeout,
        options.idle_timeout,
        options.write_timeout,
    ) = (SHORT, SHORT, SHORT);
    options
}

pub(crate) async fn soon<T>(future: impl Future<Output = T>) -> T {
    time::timeout(DEADLINE, future)
        .await
        .expect("it should have happened by now")
}

pub(crate) async fn eventually(mut condition: impl AsyncFnMut() -> bool) {
    soon(async {
        while !condition().await {
            time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    /// `/push` sends these lines until an empty one, and `/hold` waits for one. Each such request
    /// is a receiver.
    pub(crate) events: broadcast::Sender<&'static str>,
    pub(crate) task: JoinHandle<io::Result<()>>,
    stop: Option<oneshot::Sender<()>>,
}

impl Server {
    pub(crate) async fn start(options: ServerOptions) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = oneshot::channel();
        let events = broadcast::Sender::new(16);
        let error_format =
            |status: StatusCode, message: &str| (status, format!("<{message}>")).into_response();
        let stopped = async { stopped.await.unwrap_or_default() };
        let task = tokio::spawn(mainstem_web::serve(
            listener,
            options,
            router(&events),
            error_format,
            stopped,
        ));
        Self {
            address,
            events,
            task,
            stop: Some(stop),
        }
    }

    pub(crate) fn stop(&mut self) {
        self.stop = None;
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> mainstem_web::Request {
        Client::new().request(
            method,
            &Url::parse(&format!("http://{}", self.address)).unwrap(),
            path,
        )
    }

    pub(crate) async fn status(&self, method: Method, path: &str, body_bytes: usize) -> u16 {
        self.request(method, path)
            .body(vec![0; body_bytes])
            .send()
            .await
            .unwrap()
            .status
            .as_u16()
    }

    /// Opens a connection and sends `text`.
    pub(crate) async fn connect(&self, text: &str) -> Peer {
        let mut peer = Peer {
            stream: TcpStream::connect(self.address).await.unwrap(),
            received: String::new(),
        };
        peer.send(text).await;
        peer
    }

    /// Sends the headers of a POST with a body of `length` bytes.
    pub(crate) async fn begin_post(&self, path: &str, length: usize) -> Peer {
        self.connect(&format!(
            "POST {path} HTTP/1.1\r\nContent-Length: {length}\r\n\r\n"
        ))
        .await
    }

    pub(crate) async fn web_socket(&self, path: &str) -> Peer {
        let headers = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a2V5";
        self.connect(&format!("GET {path} HTTP/1.1\r\n{headers}\r\n\r\n"))
            .await
    }

    /// Waits until this many requests are inside `/push`, `/hold`, `/flood` or a web socket.
    pub(crate) async fn wait_for_handlers(&self, count: usize) {
        eventually(async || self.events.receiver_count() == count).await;
    }
}

fn router(events: &broadcast::Sender<&'static str>) -> Router {
    type Events = axum::extract::State<broadcast::Sender<&'static str>>;
    let push = async |events: Events| {
        Body::from_stream(stream::unfold(events.subscribe(), async |mut events| {
            let line = events.recv().await.ok().filter(|line| !line.is_empty())?;
            Some((Ok::<_, !>(format!("{line}\n")), events))
        }))
    };
    let hold = async |events: Events, body: Bytes| {
        events.subscribe().recv().await.unwrap();
        format!("held {} bytes", body.len())
    };
    let flood = async |events: Events| {
        let handler = events.subscribe();
        Body::from_stream(
            stream::repeat(Bytes::from(vec![b'x'; 64 << 10])).map(move |chunk| {
                let _alive = &handler;
                Ok::<_, !>(chunk)
            }),
        )
    };

    let echo_socket = async |events: Events, upgrade: WebSocketUpgrade| {
        let handler = events.subscribe();
        upgrade.on_upgrade(async move |mut socket| {
            while let Some(Ok(message)) = socket.recv().await {
                socket.send(message).await.unwrap();
            }
            drop(handler);
        })
    };

    let flood_socket = async |events: Events, upgrade: WebSocketUpgrade| {
        let handler = events.subscribe();
        upgrade.on_upgrade(async move |mut socket| {
            while socket.send(vec![0; 64 << 10].into()).await.is_ok() {}
            drop(handler);
        })
    };
    Router::new()
        .route("/health", any(async || "healthy"))
        .route(
            "/size",
            post(async |body: Bytes| format!("{} bytes", body.len())),
        )
        .route("/large", get(async || vec![b'x'; LARGE_BYTES]))
        .route(
            "/panic",
            get(async || -> Response { panic!("a handler fails on purpose") }),
        )
        .route("/push", any(push))
        .route("/hold", any(hold))
        .route("/flood", get(flood))
        .route("/lines", post(lines))
        .route("/socket", get(echo_socket))
        .route("/flood-socket", get(flood_socket))
        .with_state(events.clone())
}

/// Responds with the length of each line, or with the status of the error.
async fn lines(lines: BodyLines) -> Body {
    Body::from_stream(stream::unfold(lines, async |mut lines| {
        let text = match lines.next(MAX_LINE_BYTES).await {
            Ok(line) => format!("[{} bytes]", line?.len()),
            Err(error) => format!("[error {}]", error.status().as_u16()),
        };
        Some((Ok::<_, !>(text), lines))
    }))
}

pub(crate) struct Peer {
    pub(crate) stream: TcpStream,
    received: String,
}

impl Peer {
    pub(crate) async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        soon(self.stream.write_all(bytes.as_ref())).await.unwrap();
    }

    pub(crate) async fn send_chunk(&mut self, text: &str) {
        self.send(format!("{:x}\r\n{text}\r\n", text.len())).await;
    }

    /// Reads up to and including `text`.
    pub(crate) async fn expect(&mut self, text: &str) {
        while !self.received.contains(text) {
            assert!(
                self.receive().await,
                "closed before {text:?} after {:?}",
                self.received
            );
        }
        self.received = self.received.split_once(text).unwrap().1.to_owned();
    }

    /// Reads until the server closes the connection.
    pub(crate) async fn rest(mut self) -> String {
        while self.receive().await {}
        self.received
    }

    async fn receive(&mut self) -> bool {
        let mut bytes = Vec::with_capacity(64 << 10);
        let count = soon(self.stream.read_buf(&mut bytes)).await.unwrap_or(0);
        self.received += &String::from_utf8_lossy(&bytes);
        count > 0
    }
}
