//! A TCP proxy in front of brokers of this machine, which delays, cuts and drops on purpose.
//!
//! A client that bootstraps from [`Proxy::address`] stays behind the proxy: every answer that names
//! a broker names a port of the proxy instead (see `addresses`). A rule decides the [`Fate`] of
//! each request and its answer; a [`FaultPlan`] is a rule that follows from a seed. Besides that, a
//! test can [cut](Proxy::cut) all connections at once, or [freeze](Proxy::freeze) everything for a
//! while.
//!
//! Requests and answers of one connection keep their order, so whatever is behind a delayed one
//! waits too.
//!
//! Deliberately absent: TLS, and anything but whole frames.
mod addresses;
mod faults;

pub use faults::{Exchange, Fate, FaultPlan};

use bytes::Bytes;
use protocol::ApiKey;
use std::{
    collections::{HashMap, VecDeque},
    fmt, io,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{oneshot, watch},
};

/// A proxy that runs on a thread of its own until it is dropped. It does no harm until it is told
/// to.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
    running: Option<(oneshot::Sender<()>, thread::JoinHandle<()>)>,
}

type Rule = Arc<dyn Fn(&Exchange) -> Fate + Send + Sync>;

struct Shared {
    rule: Mutex<Rule>,
    /// The proxy's port for each broker, by the address that the broker gives itself.
    ports: Mutex<HashMap<(String, u16), u16>>,
    frozen: watch::Sender<bool>,
    cuts: watch::Sender<u64>,
    connections: AtomicU64,
    requests: AtomicU64,
    faults: AtomicU64,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared")
            .field("ports", &self.ports)
            .field("faults", &self.faults)
            .finish_non_exhaustive()
    }
}

impl Proxy {
    /// In front of the broker that listens here, and of all that it names.
    pub fn start(broker: SocketAddr) -> Self {
        let shared = Arc::new(Shared {
            rule: Mutex::new(Arc::new(|_| Fate::Pass)),
            ports: Mutex::default(),
            frozen: watch::Sender::new(false),
            cuts: watch::Sender::new(0),
            connections: AtomicU64::new(0),
            requests: AtomicU64::new(0),
            faults: AtomicU64::new(0),
        });

        let (stop, stopped) = oneshot::channel();
        let (report, reported) = mpsc::channel();
        let of_thread = shared.clone();
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async {
                report
                    .send(of_thread.port_for(&broker.ip().to_string(), broker.port()))
                    .unwrap();
                // Dropping the other end means the same.
                let _ = stopped.await;
            });
        });

        let port = reported.recv().expect("the proxy's thread has died");
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], port)),
            shared,
            running: Some((stop, thread)),
        }
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Decides what happens to requests from now on.
    pub fn set_rule(&self, rule: impl Fn(&Exchange) -> Fate + Send + Sync + 'static) {
        *self.shared.rule.lock().unwrap() = Arc::new(rule);
    }

    /// Follows a plan from now on.
    pub fn follow(&self, plan: FaultPlan) {
        self.set_rule(move |exchange| plan.fate(exchange.number));
    }

    /// Does no more harm.
    pub fn behave(&self) {
        self.set_rule(|_| Fate::Pass);
        self.thaw();
    }

    /// Closes all connections. New ones are taken.
    pub fn cut(&self) {
        self.shared.cuts.send_modify(|cuts| *cuts += 1);
    }

    /// Passes nothing on, in either direction, until [`Proxy::thaw`]. Connections stay open and new
    /// ones are taken.
    pub fn freeze(&self) {
        self.shared.frozen.send_replace(true);
    }

    /// Lets traffic pass again after a freeze.
    pub fn thaw(&self) {
        self.shared.frozen.send_replace(false);
    }

    /// How many requests met another fate than [`Fate::Pass`].
    pub fn faults(&self) -> u64 {
        self.shared.faults.load(Ordering::Relaxed)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            // The thread may have died with the test's panic.
            let _ = stop.send(());
            let _ = thread.join();
        }
    }
}

/// What the proxy remembers of a request until it is answered.
struct InFlightRequest {
    correlation_id: i32,
    exchange: Exchange,
    fate: Fate,
}

impl Shared {
    /// The proxy's port in front of this broker, which is opened when it is first asked for.
    fn port_for(self: &Arc<Self>, host: &str, port: u16) -> u16 {
        let is_here = host == "localhost"
            || host
                .parse()
                .is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
        assert!(
            is_here,
            "the proxy stands in front of brokers of this machine only, not of {host}:{port}"
        );

        let mut ports = self.ports.lock().unwrap();
        *ports.entry((host.to_owned(), port)).or_insert_with(|| {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            listener.set_nonblocking(true).unwrap();
            let listener = TcpListener::from_std(listener).unwrap();
            let own = listener.local_addr().unwrap().port();
            tokio::spawn(listen(self.clone(), listener, (host.to_owned(), port)));
            own
        })
    }

    fn fate_of(&self, exchange: &Exchange) -> Fate {
        let rule = self.rule.lock().unwrap().clone();
        let fate = rule(exchange);
        if fate != Fate::Pass {
            self.faults.fetch_add(1, Ordering::Relaxed);
        }
        fate
    }

    async fn thawed(&self) {
        // The other end is in `self`.
        let _ = self.frozen.subscribe().wait_for(|frozen| !frozen).await;
    }
}

async fn listen(shared: Arc<Shared>, listener: TcpListener, broker: (String, u16)) {
    while let Ok((client, _)) = listener.accept().await {
        let shared = shared.clone();
        let broker = broker.clone();
        // However it ends, the client sees a closed connection.
        tokio::spawn(async move { carry(&shared, client, broker).await });
    }
}

/// Carries frames between a client and its broker until one of them, or a fault, ends the
/// connection.
async fn carry(shared: &Arc<Shared>, client: TcpStream, broker: (String, u16)) -> io::Result<()> {
    let mut cuts = shared.cuts.subscribe();
    let broker = TcpStream::connect(broker).await?;
    client.set_nodelay(true)?;
    broker.set_nodelay(true)?;
    let (from_client, to_client) = client.into_split();
    let (from_broker, to_broker) = broker.into_split();
    let passing = Mutex::default();
    tokio::select! {
        ended = carry_requests(shared, &passing, from_client, to_broker) => ended,
        ended = carry_answers(shared, &passing, from_broker, to_client) => ended,
        _ = cuts.changed() => Ok(()),
    }
}

async fn carry_requests(
    shared: &Shared,
    passing: &Mutex<VecDeque<InFlightRequest>>,
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
) -> io::Result<()> {
    let connection = shared.connections.fetch_add(1, Ordering::Relaxed);
    loop {
        let frame = read_frame(&mut from).await?;
        shared.thawed().await;
        let [k0, k1, v0, v1, id @ ..] =
            *frame.first_chunk::<8>().ok_or(io::ErrorKind::InvalidData)?;
        let exchange = Exchange {
            connection,
            number: shared.requests.fetch_add(1, Ordering::Relaxed),
            key: ApiKey::try_from(i16::from_be_bytes([k0, k1]))
                .map_err(|_| io::ErrorKind::InvalidData)?,
            version: i16::from_be_bytes([v0, v1]),
        };

        let fate = shared.fate_of(&exchange);
        match fate {
            Fate::LoseRequest => return Ok(()),
            Fate::Silence => std::future::pending().await,
            Fate::DelayRequest(delay) => tokio::time::sleep(delay).await,
            Fate::Pass | Fate::DelayAnswer(_) | Fate::LoseAnswer => {}
        }

        passing.lock().unwrap().push_back(InFlightRequest {
            correlation_id: i32::from_be_bytes(id),
            exchange,
            fate,
        });
        write_frame(&mut to, &frame).await?;
    }
}

async fn carry_answers(
    shared: &Arc<Shared>,
    passing: &Mutex<VecDeque<InFlightRequest>>,
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
) -> io::Result<()> {
    loop {
        let frame = read_frame(&mut from).await?;
        let id = i32::from_be_bytes(*frame.first_chunk().ok_or(io::ErrorKind::InvalidData)?);
        let InFlightRequest { exchange, fate, .. } = {
            let mut passing = passing.lock().unwrap();
            // A produce request with `acks=0` has no answer.
            passing.retain(|request| request.correlation_id >= id);
            passing.pop_front().ok_or(io::ErrorKind::InvalidData)?
        };
        match fate {
            Fate::LoseAnswer => return Ok(()),
            Fate::DelayAnswer(delay) => tokio::time::sleep(delay).await,
            _ => {}
        }

        shared.thawed().await;
        let port_for = |host: &str, port| shared.port_for(host, port);
        write_frame(
            &mut to,
            &addresses::replaced(exchange.key, exchange.version, frame, port_for),
        )
        .await?;
    }
}

/// A whole frame without its length.
async fn read_frame(from: &mut OwnedReadHalf) -> io::Result<Bytes> {
    let length = from.read_u32().await?;
    let mut frame = vec![0; length as usize];
    from.read_exact(&mut frame).await?;
    Ok(frame.into())
}

async fn write_frame(to: &mut OwnedWriteHalf, frame: &[u8]) -> io::Result<()> {
    to.write_all(&crate::frame(frame)).await
}

#[cfg(test)]
mod tests;
