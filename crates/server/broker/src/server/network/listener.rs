//! Listens, and gives each connection that the limits allow to a shard.
use super::{connection, shards::Shards};
use crate::{
    api::{controller_handlers, dispatch, request::ConnectionContext, services::Services},
    context::{
        limits::{ConnectionLimits, RequestMemory},
        principal::Principal,
    },
};
use base::ByteCount;
use config::ServerConfig;
use host::network::{Listener, Member, Network, Port, PortOptions, Stream};
use parking_lot::Mutex;
use socket2::SockRef;
use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

/// Pause after a failed accept: out of descriptors, most likely, and asking at once would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// How sockets are made.
#[derive(Clone, Copy, Debug)]
struct SocketOptions {
    /// `socket.listen.backlog.size`; `i32::MAX` is as many as the system allows.
    backlog: i32,
    /// `socket.receive.buffer.bytes`; `None` leaves it to the system.
    receive_buffer: Option<usize>,
    /// `socket.send.buffer.bytes`; `None` leaves it to the system.
    send_buffer: Option<usize>,
}

impl SocketOptions {
    /// For a connection that was accepted.
    fn prepare(self, stream: &Stream) -> io::Result<()> {
        let Stream::Tcp(stream) = stream else {
            return Ok(());
        };
        stream.set_nodelay(true)?;
        self.send_buffer.map_or(Ok(()), |bytes| {
            SockRef::from(stream).set_send_buffer_size(bytes)
        })
    }

    /// Buffers that nobody asked for are the system's: they grow with the need, where Kafka's 100
    /// KiB make four times as many reads of the same bytes. So is the backlog: beyond Kafka's 50 a
    /// client that connects in a crowd waits a second for its next try.
    fn of(config: &ServerConfig) -> Self {
        let network = &config.network;
        let request_info = |key: &str, size: Option<ByteCount>| {
            size.filter(|_| config.properties.contains_key(key))
                .map(ByteCount::as_usize)
        };
        Self {
            backlog: match config.properties.contains_key("socket.listen.backlog.size") {
                true => network.socket_listen_backlog_size,
                false => i32::MAX,
            },
            receive_buffer: request_info(
                "socket.receive.buffer.bytes",
                network.socket_receive_buffer_bytes,
            ),
            send_buffer: request_info("socket.send.buffer.bytes", network.socket_send_buffer_bytes),
        }
    }
}

/// An address that nobody else can take. It refuses connections until [`BoundSocket::listen`].
///
/// If it let them wait, clients would wait with them: for a node that recovers its logs, or for the
/// end of its last session, while another one leads its partitions.
#[derive(Debug)]
pub(crate) struct BoundSocket {
    place: Endpoint,
    options: SocketOptions,
}

#[derive(Debug)]
enum Endpoint {
    Real(Port),
    Simulated(Member, u16),
}

/// A listening socket.
#[derive(Debug)]
pub(crate) struct ListeningSocket {
    listener: Listener,
    options: SocketOptions,
}

impl BoundSocket {
    /// Binds one of the node's listeners; an empty host or `0.0.0.0` is every address, port zero any
    /// free one. A simulated machine has one address and chooses no port.
    pub(crate) fn bind(
        network: &Network,
        config: &ServerConfig,
        listener: &config::Listener,
    ) -> io::Result<Self> {
        let options = SocketOptions::of(config);
        if let Network::Simulated(member) = network {
            return Ok(Self {
                place: Endpoint::Simulated(member.clone(), listener.port),
                options,
            });
        }

        let shares_number = listener.port != 0
            && config
                .listeners
                .iter()
                .any(|other| other.port == listener.port && other.name != listener.name);
        let advertised_host = advertised_host(config, listener);
        let port_options = PortOptions {
            advertised_host: Some(&advertised_host),
            shares_number,
            receive_buffer_bytes: options.receive_buffer,
        };

        let host = match listener.host.as_str() {
            "" => "0.0.0.0",
            host => host,
        };
        Ok(Self {
            place: Endpoint::Real(Port::bind((host, listener.port), port_options)?),
            options,
        })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        match &self.place {
            Endpoint::Real(port) => port.address(),
            Endpoint::Simulated(member, port) => SocketAddr::new(member.ip(), *port),
        }
    }

    /// Takes connections from now on. To be called on the runtime that serves them.
    pub(crate) fn listen(self) -> io::Result<ListeningSocket> {
        let Self { place, options } = self;
        let listener = match place {
            Endpoint::Real(mut port) => {
                port.listen(options.backlog)?;
                Listener::Tcp(port.into_acceptor()?)
            }
            Endpoint::Simulated(member, port) => Listener::Simulated(member.listen(port)?),
        };
        Ok(ListeningSocket { listener, options })
    }
}

/// Returns the host at which others look for a listener. A controller's listener need not be
/// advertised, because the list of voters names it.
pub(crate) fn advertised_host(config: &ServerConfig, listener: &config::Listener) -> String {
    let mut advertised = config.advertised_listeners.iter();
    let mut voters = config.quorum.controller_quorum_voters.0.iter();
    let host = match advertised.find(|other| other.name == listener.name) {
        Some(advertised) => Some(&advertised.host),
        None => voters
            .find(|voter| voter.id == config.node.node_id && voter.port == listener.port)
            .map(|voter| &voter.host),
    };
    host.filter(|host| !host.is_empty())
        .map_or_else(host::machine::name, String::clone)
}

impl ListeningSocket {
    /// Accepts until the runtime ends.
    pub(crate) async fn serve(
        self,
        index: usize,
        services: Arc<Services>,
        shards: Arc<Mutex<Shards>>,
        limits: Arc<ConnectionLimits>,
        request_memory: Option<Arc<RequestMemory>>,
    ) -> io::Result<()> {
        let is_for_controllers = services
            .node
            .config
            .is_controller_listener(&services.node.listener_names[index]);
        let served = if is_for_controllers {
            controller_handlers::specs()
        } else {
            dispatch::specs()
        };
        let mut failing_since = None;

        loop {
            let (stream, peer) = match self.listener.accept().await {
                Ok(accepted) => accepted,
                // The peer left before its turn came. Nothing is wrong here.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
                Err(error) if services.storage.make_room(&error) => continue,
                Err(error) => {
                    if failing_since.is_none() {
                        tracing::warn!(%error, "no connections can be accepted for now; they wait");
                        failing_since = Some(Instant::now());
                    }
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };

            if let Some(since) = failing_since.take() {
                let after_ms = since.elapsed().as_millis();
                tracing::info!(after_ms, "connections are accepted again");
            }

            let pause = limits.arrived(index);
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }

            let Some(permit) = limits.wait_for_permit(index, peer.ip()).await else {
                tracing::info!(%peer, "connection refused: the limit of max.connections.per.ip");
                continue;
            };

            if !is_for_controllers
                && let Err(delay) = services.node.quotas.admit_connection(peer.ip())
            {
                tracing::debug!(%peer, "connection refused: the quota connection_creation_rate");
                // Closed at once, the client would be back at once (KIP-612).
                tokio::spawn(async move {
                    tokio::time::sleep(delay).await;
                    drop((stream, permit));
                });
                continue;
            }

            // Moved to the shard's own reactor. Either call fails only on a socket that is already
            // dead.
            let Ok(stream) = self.options.prepare(&stream).and_then(|()| stream.detach()) else {
                continue;
            };

            let services = services.clone();
            let request_memory = request_memory.clone();
            shards.lock().spawn(move |counters| async move {
                let Ok(stream) = stream.attach() else { return };
                let context = ConnectionContext {
                    services,
                    listener: index,
                    peer,
                    principal: Principal::anonymous(),
                    grants: Mutex::default(),
                    counters,
                    is_for_controllers,
                    served,
                    client_software: Mutex::default(),
                    refused_batches: Mutex::default(),
                    cold_reads: Default::default(),
                    share: Default::default(),
                    throttle: Default::default(),
                };
                connection::serve(stream, Arc::new(context), permit, request_memory).await;
            });
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::net;

    fn bind(settings: &[(&str, &str)]) -> BoundSocket {
        let listeners = [("listeners", "PLAINTEXT://127.0.0.1:0")];
        let config = ServerConfig::from_properties(settings.iter().copied().chain(listeners))
            .expect("good settings");
        BoundSocket::bind(&Network::Real, &config, &config.listeners[0]).expect("a free port")
    }

    /// The size of a connection's receive and send buffer. The kernel doubles what it is told.
    async fn buffers(settings: &[(&str, &str)]) -> [usize; 2] {
        let bound = bind(settings);
        let address = bound.address();
        let open = bound.listen().expect("nobody else listens there");
        let _client = net::TcpStream::connect(address).expect("somebody listens");
        let (stream, _) = open.listener.accept().await.expect("a connection");
        open.options.prepare(&stream).expect("a connection");
        let Stream::Tcp(stream) = &stream else {
            panic!("the network is real")
        };
        let socket = SockRef::from(stream);
        [
            socket.recv_buffer_size().expect("a socket"),
            socket.send_buffer_size().expect("a socket"),
        ]
    }

    #[tokio::test]
    async fn buffers_have_the_size_that_is_set() {
        let [receive, send] = ["socket.receive.buffer.bytes", "socket.send.buffer.bytes"];
        assert_eq!(
            buffers(&[(receive, "20000"), (send, "30000")]).await,
            [40_000, 60_000]
        );
        assert_eq!(
            buffers(&[(receive, "102400"), (send, "102400")]).await,
            [204_800; 2]
        );
        for settings in [&[(receive, "-1"), (send, "-1")][..], &[]] {
            let systems = buffers(settings).await;
            assert!(!systems.contains(&204_800), "{systems:?}");
        }
    }

    #[tokio::test]
    async fn a_node_that_starts_refuses_connections() {
        let bound = bind(&[]);
        let address = bound.address();
        let refused = net::TcpStream::connect(address).expect_err("nobody listens yet");
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        let _open = bound.listen().expect("nobody else listens there");
        net::TcpStream::connect(address).expect("somebody listens");
    }

    #[tokio::test]
    async fn the_backlog_has_the_length_that_is_set() {
        assert_eq!(
            SocketOptions::of(&ServerConfig::default()).backlog,
            i32::MAX
        );

        // The kernel takes one more than it is told; nobody accepts.
        for (length, fit) in [("1", 2), ("3", 4)] {
            let bound = bind(&[("socket.listen.backlog.size", length)]);
            let address = bound.address();
            let _open = bound.listen().expect("nobody else listens there");
            let waiting: Vec<_> = (0..fit).map(|_| net::TcpStream::connect(address)).collect();
            assert!(waiting.iter().all(Result::is_ok), "{waiting:?}");
            let refused = net::TcpStream::connect_timeout(&address, Duration::from_millis(30));
            assert!(
                refused.is_err(),
                "a backlog of {length} holds more than {fit}"
            );
        }
    }
}
