//! A network in memory, with the faults of real ones.
//!
//! It behaves as TCP does between machines: bytes arrive late and in order; while two machines
//! cannot reach each other, bytes are kept and nobody is told; a process that ends closes its
//! connections, a machine that loses power says nothing.
//!
//! Time stands still until [`SimulatedNetwork::advance`] moves it. What happens depends on the
//! calls and the seed alone.
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    future::poll_fn,
    hash::{DefaultHasher, Hash, Hasher},
    io::{self, IoSlice},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    ops::Range,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes that a connection takes before its reader has read them.
const WINDOW: usize = 256 << 10;
/// Pause before a connection that was not answered is asked for again.
const CONNECT_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The network, for who runs the simulation. Clones are the same.
#[derive(Clone, Debug)]
pub struct SimulatedNetwork(Arc<Mutex<State>>);

/// One machine's place in the network.
#[derive(Clone, Debug)]
pub struct Member {
    network: SimulatedNetwork,
    ip: IpAddr,
}

#[derive(Debug)]
struct State {
    now: Duration,
    latency: Range<Duration>,
    random: u64,
    names: BTreeMap<String, IpAddr>,
    /// From, to: what one cannot send to the other.
    cut: BTreeSet<(IpAddr, IpAddr)>,
    /// From, to: connections that a firewall refuses.
    blocked: BTreeSet<(IpAddr, SocketAddr)>,
    /// How much longer everything takes that a machine sends or receives.
    delays: BTreeMap<IpAddr, Duration>,
    listeners: BTreeMap<SocketAddr, ListenerState>,
    /// Each is one direction of a connection. The other one's number differs in the lowest bit.
    pipes: BTreeMap<u64, Pipe>,
    asked: BTreeMap<u64, ConnectRequest>,
    next: u64,
    next_port: u16,
    trace: DefaultHasher,
    bytes_sent: usize,
}

#[derive(Debug, Default)]
struct ListenerState {
    accepted: VecDeque<(u64, SocketAddr)>,
    waker: Option<Waker>,
}

/// A connection that somebody wants.
#[derive(Debug)]
struct ConnectRequest {
    from: SocketAddr,
    to: SocketAddr,
    due: Duration,
    answer: Option<io::Result<u64>>,
    waker: Option<Waker>,
}

#[derive(Debug)]
struct Pipe {
    from: IpAddr,
    to: IpAddr,
    /// The address that accepted the connection.
    server: SocketAddr,
    /// When each piece arrives.
    pieces: VecDeque<(Duration, Vec<u8>)>,
    size: usize,
    /// When the end arrives, and whether it is a clean one.
    end: Option<(Duration, bool)>,
    last: Duration,
    reader: Option<Waker>,
    writer: Option<Waker>,
    /// One of the two machines has no power.
    is_dead: bool,
}

impl SimulatedNetwork {
    /// Each piece takes so long to arrive.
    pub fn new(seed: u64, latency: Range<Duration>) -> Self {
        Self(Arc::new(Mutex::new(State {
            now: Duration::ZERO,
            latency,
            random: seed | 1,
            names: BTreeMap::new(),
            cut: BTreeSet::new(),
            blocked: BTreeSet::new(),
            delays: BTreeMap::new(),
            listeners: BTreeMap::new(),
            pipes: BTreeMap::new(),
            asked: BTreeMap::new(),
            next: 0,
            next_port: 40_000,
            trace: DefaultHasher::new(),
            bytes_sent: 0,
        })))
    }

    /// Connects a machine, or the same one again.
    pub fn member(&self, name: &str) -> Member {
        let mut state = self.0.lock();
        let number = u8::try_from(state.names.len() + 1).expect("a simulation has few machines");
        let ip = *state
            .names
            .entry(name.to_owned())
            .or_insert(Ipv4Addr::new(10, 0, 0, number).into());
        drop(state);
        Member {
            network: self.clone(),
            ip,
        }
    }

    /// From now on, nothing arrives that `from` sends to `to`.
    pub fn cut(&self, from: &Member, to: &Member) {
        self.0.lock().cut.insert((from.ip, to.ip));
    }

    /// From now on, a firewall refuses connections from `from` to one port of `to`. Those that are
    /// open end.
    pub fn block(&self, from: &Member, to: &Member, port: u16) {
        let (mut state, server) = (self.0.lock(), SocketAddr::new(to.ip, port));
        state.blocked.insert((from.ip, server));
        let open = state
            .pipes
            .iter()
            .filter(|(_, pipe)| pipe.from == from.ip && pipe.server == server);
        for number in open.map(|(number, _)| *number).collect::<Vec<_>>() {
            for direction in [number, number ^ 1] {
                let pipe = state.pipes.remove(&direction);
                pipe.into_iter()
                    .flat_map(|pipe| [pipe.reader, pipe.writer])
                    .flatten()
                    .for_each(Waker::wake);
            }
        }
    }

    /// From now on, everything that a machine sends or receives takes so much longer.
    pub fn delay(&self, member: &Member, delay: Duration) {
        self.0.lock().delays.insert(member.ip, delay);
    }

    /// From now on, each of two names leads to the address that the other one had.
    pub fn swap_names(&self, first: &str, second: &str) {
        let names = &mut self.0.lock().names;
        if let (Some(&of_first), Some(&of_second)) = (names.get(first), names.get(second)) {
            names.extend([(first.to_owned(), of_second), (second.to_owned(), of_first)]);
        }
    }

    /// Everybody reaches everybody. What was sent meanwhile arrives.
    pub fn heal(&self) {
        let mut state = self.0.lock();
        state.cut.clear();
        state.blocked.clear();
        state.wake();
    }

    /// The process on the machine is gone, and with it whatever it has open. Others learn it.
    ///
    /// To be called before what the process had in memory is dropped.
    pub fn kill(&self, member: &Member) {
        let mut state = self.0.lock();
        state.forget(member.ip);
        state.reset(member.ip);
    }

    /// The machine loses its power. Nobody is told: what others send to it is lost, until it [is
    /// back](Self::is_back).
    ///
    /// To be called before what the process had in memory is dropped.
    pub fn turn_off(&self, member: &Member) {
        let mut state = self.0.lock();
        state.forget(member.ip);
        let own = |pipe: &&mut Pipe| [pipe.from, pipe.to].contains(&member.ip);
        state
            .pipes
            .values_mut()
            .filter(own)
            .for_each(|pipe| pipe.is_dead = true);
    }

    /// The machine has power again, and knows nothing of its former connections.
    pub fn is_back(&self, member: &Member) {
        let mut state = self.0.lock();
        state
            .pipes
            .values_mut()
            .for_each(|pipe| pipe.is_dead &= ![pipe.from, pipe.to].contains(&member.ip));
        state.reset(member.ip);
    }

    /// A hash of everything that was sent, with the time at which it arrives. Equal simulations
    /// have equal ones.
    pub fn trace(&self) -> u64 {
        self.0.lock().trace.finish()
    }

    /// Returns how many bytes all machines have sent so far.
    pub fn bytes_sent(&self) -> usize {
        self.0.lock().bytes_sent
    }

    /// Moves the clock, and wakes who has waited for what arrives by then.
    pub fn advance(&self, now: Duration) {
        let mut state = self.0.lock();
        state.now = now;
        state.connect();
        state.wake();
    }
}

impl State {
    fn latency(&mut self) -> Duration {
        // xorshift: equal seeds give equal networks, and nothing more is asked of it.
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let width = (self.latency.end - self.latency.start).as_nanos().max(1);
        let more = u128::from(self.random) % width;
        self.latency.start + Duration::from_nanos(u64::try_from(more).unwrap_or(0))
    }

    fn delay(&self, from: IpAddr, to: IpAddr) -> Duration {
        [from, to]
            .iter()
            .filter_map(|ip| self.delays.get(ip))
            .max()
            .copied()
            .unwrap_or_default()
    }

    fn is_cut(&self, from: IpAddr, to: IpAddr) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Carries out what machines want of each other and is due.
    fn connect(&mut self) {
        let due: Vec<u64> = self
            .asked
            .iter()
            .filter(|(_, asked)| asked.answer.is_none() && asked.due <= self.now)
            .map(|(number, _)| *number)
            .collect();

        for number in due {
            let from = self.asked[&number].from;
            let to = self.asked[&number].to;
            let is_there = self.names.values().any(|ip| *ip == to.ip());
            let is_lost =
                self.is_cut(from.ip(), to.ip()) || self.is_cut(to.ip(), from.ip()) || !is_there;
            let answer = if is_lost {
                None
            } else if self.listeners.contains_key(&to) && !self.blocked.contains(&(from.ip(), to)) {
                let server = to;
                let pipe = |from, to| Pipe {
                    from,
                    to,
                    server,
                    pieces: VecDeque::new(),
                    size: 0,
                    end: None,
                    last: self.now,
                    reader: None,
                    writer: None,
                    is_dead: false,
                };

                let there = self.next * 2;
                let pipes = [
                    (there, pipe(from.ip(), to.ip())),
                    (there + 1, pipe(to.ip(), from.ip())),
                ];
                self.next += 1;
                self.pipes.extend(pipes);

                let listening = self.listeners.get_mut(&to).expect("seen above");
                // The server writes into the second and reads from the first.
                listening.accepted.push_back((there + 1, from));
                listening.waker.take().into_iter().for_each(Waker::wake);
                Some(Ok(there))
            } else {
                Some(Err(io::ErrorKind::ConnectionRefused.into()))
            };

            let again = self.now + CONNECT_RETRY_INTERVAL;
            let asked = self.asked.get_mut(&number).expect("it is there");
            match answer {
                None => asked.due = again,
                answer => {
                    asked.answer = answer;
                    asked.waker.take().into_iter().for_each(Waker::wake);
                }
            }
        }
    }

    fn wake(&mut self) {
        let now = self.now;
        let cut = &self.cut;
        for pipe in self.pipes.values_mut() {
            if pipe.reader.is_some() && pipe.has_news(now, cut) {
                pipe.reader.take().into_iter().for_each(Waker::wake);
            }
        }
    }

    fn forget(&mut self, ip: IpAddr) {
        self.listeners.retain(|address, _| address.ip() != ip);
        self.asked.retain(|_, asked| asked.from.ip() != ip);
    }

    /// Ends all connections of a machine.
    fn reset(&mut self, ip: IpAddr) {
        let own = self
            .pipes
            .iter()
            .filter(|(_, pipe)| pipe.from == ip)
            .map(|(number, _)| *number);
        for number in own.collect::<Vec<_>>() {
            self.end(number, false);
            self.remove(number ^ 1);
        }
    }

    /// Nobody reads it any more. Whoever still writes to it learns that.
    fn remove(&mut self, number: u64) {
        if self.pipes.get(&number).is_some_and(|pipe| !pipe.is_dead) {
            let pipe = self.pipes.remove(&number);
            pipe.and_then(|pipe| pipe.writer)
                .into_iter()
                .for_each(Waker::wake);
        }
    }

    /// Says at the other end that nothing more comes.
    fn end(&mut self, number: u64, is_clean: bool) {
        let latency = self.latency();
        let now = self.now;
        if let Some(pipe) = self.pipes.get_mut(&number)
            && pipe.end.is_none()
            && !pipe.is_dead
        {
            pipe.last = pipe.last.max(now + latency);
            pipe.end = Some((pipe.last, is_clean));
        }
    }
}

impl Pipe {
    fn has_news(&self, now: Duration, cut: &BTreeSet<(IpAddr, IpAddr)>) -> bool {
        let first = self
            .pieces
            .front()
            .map(|(due, _)| *due)
            .or(self.end.map(|(due, _)| due));
        first.is_some_and(|due| due <= now) && !cut.contains(&(self.from, self.to))
    }
}

impl Member {
    /// Returns the address of this machine.
    pub fn ip(&self) -> IpAddr {
        self.ip
    }

    pub(super) fn look_up(&self, host: &str, port: u16) -> io::Result<SocketAddr> {
        let known = self.network.0.lock().names.get(host).copied();
        let ip = known.or_else(|| host.parse().ok());
        let unknown = || {
            io::Error::new(
                io::ErrorKind::NotFound,
                format!("no machine is called `{host}`"),
            )
        };
        ip.map(|ip| SocketAddr::new(ip, port)).ok_or_else(unknown)
    }

    /// Listens at a port of this machine; zero is any free one.
    pub fn listen(&self, port: u16) -> io::Result<Listener> {
        let mut state = self.network.0.lock();
        let port = if port == 0 { state.free_port() } else { port };
        let address = SocketAddr::new(self.ip, port);
        if state.listeners.contains_key(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        state.listeners.insert(address, ListenerState::default());
        Ok(Listener {
            network: self.network.clone(),
            address,
        })
    }

    /// Opens a connection.
    pub async fn connect(&self, to: SocketAddr) -> io::Result<Stream> {
        let number = {
            let mut state = self.network.0.lock();
            let from = SocketAddr::new(self.ip, state.free_port());
            let due = state.now + state.latency() + 2 * state.delay(self.ip, to.ip());
            let number = state.next;
            state.next += 1;
            state.asked.insert(
                number,
                ConnectRequest {
                    from,
                    to,
                    due,
                    answer: None,
                    waker: None,
                },
            );
            number
        };

        let question = ConnectGuard {
            network: &self.network,
            number,
        };
        let pipe = poll_fn(|context| question.poll(context)).await?;
        Ok(Stream {
            network: self.network.clone(),
            out: pipe,
            has_ended: false,
        })
    }
}

impl State {
    fn free_port(&mut self) -> u16 {
        self.next_port = self.next_port.checked_add(1).unwrap_or(40_001);
        self.next_port
    }
}

/// Takes back what was asked for when nobody waits any more.
struct ConnectGuard<'a> {
    network: &'a SimulatedNetwork,
    number: u64,
}

impl ConnectGuard<'_> {
    fn poll(&self, context: &Context<'_>) -> Poll<io::Result<u64>> {
        let mut state = self.network.0.lock();
        // A machine that was stopped asks for nothing.
        let Some(asked) = state.asked.get_mut(&self.number) else {
            return Poll::Pending;
        };
        match asked.answer.take() {
            Some(answer) => Poll::Ready(answer),
            None => {
                asked.waker = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl Drop for ConnectGuard<'_> {
    fn drop(&mut self) {
        self.network.0.lock().asked.remove(&self.number);
    }
}

/// Accepts connections at one port until it is dropped.
#[derive(Debug)]
pub struct Listener {
    network: SimulatedNetwork,
    address: SocketAddr,
}

impl Listener {
    /// Returns the address that it listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Waits for a connection. Returns it with the address of its peer.
    pub async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        let (out, peer) = poll_fn(|context| {
            let mut state = self.network.0.lock();
            // After a stop of the machine nobody connects any more.
            let Some(listening) = state.listeners.get_mut(&self.address) else {
                return Poll::Pending;
            };
            match listening.accepted.pop_front() {
                Some(accepted) => Poll::Ready(accepted),
                None => {
                    listening.waker = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await;
        Ok((
            Stream {
                network: self.network.clone(),
                out,
                has_ended: false,
            },
            peer,
        ))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.network.0.lock().listeners.remove(&self.address);
    }
}

/// One end of a connection.
#[derive(Debug)]
pub struct Stream {
    network: SimulatedNetwork,
    /// The direction that it writes to. It reads from the other one.
    out: u64,
    has_ended: bool,
}

impl Stream {
    fn poll_readable(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.network.0.lock();
        let State {
            now, cut, pipes, ..
        } = &mut *state;
        let Some(pipe) = pipes.get_mut(&(self.out ^ 1)) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };
        if pipe.has_news(*now, cut) {
            return Poll::Ready(Ok(()));
        }
        pipe.reader = Some(context.waker().clone());
        Poll::Pending
    }

    fn poll_writable(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.network.0.lock();
        // Nobody reads it any more. A real machine learns that from the answer to what it sends.
        let Some(pipe) = state.pipes.get_mut(&self.out) else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        if pipe.size < WINDOW {
            return Poll::Ready(Ok(()));
        }
        pipe.writer = Some(context.waker().clone());
        Poll::Pending
    }

    pub(super) async fn readable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_readable(context)).await
    }

    pub(super) async fn writable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_writable(context)).await
    }

    fn write(&self, buffers: &[IoSlice<'_>]) -> usize {
        let mut state = self.network.0.lock();
        let delay = state
            .pipes
            .get(&self.out)
            .map_or(Duration::ZERO, |pipe| state.delay(pipe.from, pipe.to));
        let due = state.now + state.latency() + delay;
        let State { pipes, trace, .. } = &mut *state;
        let Some(pipe) = pipes.get_mut(&self.out) else {
            return 0;
        };

        let piece: Vec<u8> = buffers
            .iter()
            .flat_map(|buffer| buffer.iter().copied())
            .take(WINDOW)
            .collect();
        (self.out, due, &piece).hash(trace);

        let count = piece.len();
        if count > 0 {
            pipe.last = pipe.last.max(due);
            pipe.size += count;
            pipe.pieces.push_back((pipe.last, piece));
        }
        state.bytes_sent += count;
        count
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.poll_readable(context)?.is_pending() {
            return Poll::Pending;
        }
        let mut state = self.network.0.lock();
        let State { now, pipes, .. } = &mut *state;
        let Some(pipe) = pipes.get_mut(&(self.out ^ 1)) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };

        while buffer.remaining() > 0
            && let Some((due, piece)) = pipe.pieces.front_mut()
            && *due <= *now
        {
            let count = piece.len().min(buffer.remaining());
            buffer.put_slice(&piece[..count]);
            pipe.size -= count;
            piece.drain(..count);
            if piece.is_empty() {
                pipe.pieces.pop_front();
            }
        }

        if pipe.size < WINDOW {
            pipe.writer.take().into_iter().for_each(Waker::wake);
        }
        let is_reset =
            buffer.filled().is_empty() && pipe.end.is_some_and(|(_, is_clean)| !is_clean);
        Poll::Ready(if is_reset {
            Err(io::ErrorKind::ConnectionReset.into())
        } else {
            Ok(())
        })
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.poll_writable(context)? {
            Poll::Pending => Poll::Pending,
            Poll::Ready(()) => Poll::Ready(Ok(self.write(buffers))),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.has_ended = true;
        self.network.0.lock().end(self.out, true);
        Poll::Ready(Ok(()))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut state = self.network.0.lock();
        if !self.has_ended {
            state.end(self.out, true);
        }
        state.remove(self.out ^ 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    const MS: Duration = Duration::from_millis(1);

    /// A client's and a server's end, 1 to 2 ms apart, at 10 ms.
    async fn connected() -> (SimulatedNetwork, [Member; 2], Stream, Stream) {
        let network = SimulatedNetwork::new(7, MS..2 * MS);
        let members = ["client", "server"].map(|name| network.member(name));
        let listener = members[1].listen(9092).unwrap();
        let address = members[0].look_up("server", 9092).unwrap();
        let connecting = async {
            let mut connecting = std::pin::pin!(members[0].connect(address));
            assert!(poll_now(&mut connecting).await.is_none());
            network.advance(10 * MS);
            connecting.await.unwrap()
        };
        let client = connecting.await;
        let (server, _) = listener.accept().await.unwrap();
        (network, members, client, server)
    }

    async fn poll_now<F: Future + Unpin>(future: &mut F) -> Option<F::Output> {
        poll_fn(|context| match Pin::new(&mut *future).poll(context) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => Poll::Ready(None),
        })
        .await
    }

    #[tokio::test]
    async fn bytes_arrive_late_and_in_order() {
        let (network, _, mut client, mut server) = connected().await;
        for byte in 0..100 {
            client.write_all(&[byte]).await.unwrap();
        }

        let mut bytes = Vec::new();
        assert!(
            poll_now(&mut Box::pin(server.read_buf(&mut bytes)))
                .await
                .is_none()
        );
        network.advance(12 * MS);
        drop(client);
        network.advance(20 * MS);
        server.read_to_end(&mut bytes).await.unwrap();
        assert!(bytes.into_iter().eq(0..100));
        assert_eq!(
            server.write_all(b"x").await.unwrap_err().kind(),
            io::ErrorKind::BrokenPipe
        );
    }

    #[tokio::test]
    async fn what_is_sent_while_a_line_is_cut_arrives_when_it_is_healed() {
        let (network, [client_member, server_member], mut client, mut server) = connected().await;
        network.cut(&client_member, &server_member);
        client.write_all(b"late").await.unwrap();
        server.write_all(b"now").await.unwrap();
        network.advance(1000 * MS);
        let mut bytes = [0; 3];
        client.read_exact(&mut bytes).await.unwrap();
        assert!(poll_now(&mut Box::pin(server.readable())).await.is_none());
        network.heal();
        let mut bytes = [0; 4];
        server.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"late");
    }

    #[tokio::test]
    async fn a_process_that_is_killed_closes_its_connections_and_a_machine_without_power_says_nothing()
     {
        let (network, [_, server_member], client, server) = connected().await;
        network.kill(&server_member);
        drop(server);
        network.advance(20 * MS);
        client.readable().await.unwrap();
        assert!(client.writable().await.is_err());

        let (network, [_, server_member], mut client, server) = connected().await;
        network.turn_off(&server_member);
        drop(server);
        network.advance(20 * MS);
        client.write_all(b"lost").await.unwrap();
        assert!(poll_now(&mut Box::pin(client.readable())).await.is_none());
        network.is_back(&server_member);
        network.advance(30 * MS);
        assert_eq!(
            client.read_u8().await.unwrap_err().kind(),
            io::ErrorKind::ConnectionReset
        );
        assert!(client.write_all(b"x").await.is_err());
    }

    #[tokio::test]
    async fn nobody_listens_or_nobody_answers() {
        let network = SimulatedNetwork::new(7, MS..2 * MS);
        let [client, server] = ["client", "server"].map(|name| network.member(name));
        let address = client.look_up("server", 1).unwrap();
        let mut refused = Box::pin(client.connect(address));
        assert!(poll_now(&mut refused).await.is_none());
        network.advance(5 * MS);
        assert_eq!(
            refused.await.unwrap_err().kind(),
            io::ErrorKind::ConnectionRefused
        );
        network.cut(&server, &client);

        let mut lost = Box::pin(client.connect(address));
        assert!(poll_now(&mut lost).await.is_none());
        network.advance(900 * MS);
        assert!(poll_now(&mut lost).await.is_none());
        assert_eq!(
            client.look_up("nobody", 1).unwrap_err().kind(),
            io::ErrorKind::NotFound
        );
    }
}
