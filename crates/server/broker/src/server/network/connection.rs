//! One client's connection: requests in, replies out, in the same order.
//!
//! A request is handled to its end before the next one starts, as in Kafka, with one exception: a two-phase
//! request (produce, offset commit) takes its place in the order at once and is answered later, so that a
//! producer with several requests in flight shares the wait for the disk. Produce requests that arrived
//! together begin together. Replies leave in the order of their requests either way.
//!
//! Back-pressure is the socket's: nothing is read while a reply cannot be written, too many are due, or requests
//! take all the memory they may. What the connection holds while it waits is counted, and it may be closed for others.
//! Nothing is read or begun while the client is above a quota.
//! A request that has begun must come in whole in good time.
//! A frame that cannot be understood closes the connection, as Kafka does; the reason is logged.
mod authentication;

use super::{
    closed::CloseReason,
    due::DueReplies,
    incoming::Incoming,
    outbox::{Outbox, now_or_never},
    sasl::SaslSession,
    socket::Socket,
};
use crate::{
    api::{
        dispatch,
        invocation::Invocation,
        request::{ConnectionContext, Part, Pending, RequestContext, Response},
    },
    context::{
        limits::{ActivityClock, ConnectionPermit, Lease, MemoryReservation, RequestMemory},
        metrics::{RequestInfo, ResponseInfo},
    },
};
use bytes::Bytes;
use host::network::Stream;
use protocol::{ApiKey, ProduceRequest};
use std::{
    future::{Future, poll_fn},
    pin::pin,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};
use tokio::io::AsyncWriteExt;

/// Bytes of replies at which they are written before the next request is looked at. A client that asks much and
/// reads nothing then waits for itself.
const OUTBOX_FULL: usize = 256 << 10;
/// Two-phase requests of one connection that may wait for their second phase together.
const MAX_WAITING: usize = 64;
/// Bytes of records sent, and time spent on requests, after which other connections of the thread have their turn.
const TURN: u64 = 1 << 20;
const TURN_TIME: Duration = Duration::from_millis(2);
/// How much more memory a request takes once it is read, where it is no produce request: lists become structures.
const DECODED: usize = 4;
/// A request up to this length is copied, so that it keeps no buffer while it waits.
const COPIED: usize = 4 << 10;
/// Requests that wait for other clients, for as long as their own client says. All others wait for the broker.
const WAIT_FOR_CLIENTS: [ApiKey; 3] = [ApiKey::Fetch, ApiKey::JoinGroup, ApiKey::SyncGroup];

pub(crate) async fn serve(
    stream: Stream,
    context: Arc<ConnectionContext>,
    mut permit: ConnectionPermit,
    request_memory: Option<Arc<RequestMemory>>,
) {
    let config = &context.services.node.config;
    let client_memory = &context.services.client_memory;
    let idle = config.network.connections_max_idle_ms;
    let longest = config.network.socket_request_max_bytes.as_usize();
    let longest = longest.min(client_memory.longest_request());
    let held = client_memory.holding();
    let needed_by_others = held.closing();
    let now = Instant::now();
    let _open = context.counters.connection(context.listener);
    let (activity, closing) = permit.split();
    let node = context.services.node.clone();
    let throttle = context.throttle.clone();
    let mut connection = Connection {
        incoming: Incoming::new(longest, request_memory, idle),
        outbox: Outbox::new(config.log.mainstem_verify_every_read),
        due: DueReplies::new(context.counters.clone()),
        unsent: Vec::new(),
        idle,
        received: now,
        now,
        held,
        activity,
        muted_until: None,
        sasl: None,
        authenticated_by: None,
        context,
    };

    let mut stream = Socket { stream, tls: None };
    let ended = {
        let running = pin!(connection.run(&mut stream));
        tokio::select! {
            biased;
            ended = throttle.measure(&node.quotas, running) => Some(ended),
            Ok(()) = closing => Some(Err(CloseReason::ForOthers)),
            () = needed_by_others => None,
        }
    };

    let ended = ended.unwrap_or_else(|| Err(CloseReason::ForMemory(connection.held.size())));
    if let Err(reason) = ended {
        tracing::debug!(peer = %connection.context.peer, %reason, "connection closed");
        connection.report_unfinished(&reason, &stream);
    }

    if stream.tls.is_some() {
        // Without its last record, a client takes the end for an attack. Nobody waits for a client that does not read.
        let _ = now_or_never(stream.shutdown()).await;
    }
}

struct Connection<'a> {
    incoming: Incoming,
    outbox: Outbox,
    due: DueReplies,
    /// Answered, and not written whole yet.
    unsent: Vec<ResponseInfo>,
    /// What it holds while it waits.
    held: MemoryReservation,
    activity: ActivityClock<'a>,
    /// How long nothing may happen (`connections.max.idle.ms`): no byte read or written, no request answered.
    idle: Option<Duration>,
    /// When bytes came in last.
    received: Instant,
    /// The clock, as it was read last: whenever something may have taken long, and no more often.
    now: Instant,
    /// When frames are handled again, if a quota has stopped that.
    muted_until: Option<Instant>,
    /// On a listener with SASL.
    sasl: Option<Box<SaslSession>>,
    /// When the SASL exchange that is due or under way must be complete.
    authenticated_by: Option<Instant>,
    context: Arc<ConnectionContext>,
}

/// Produce requests one behind the other, not begun yet.
#[derive(Default)]
struct ProduceRequests {
    request_info: Vec<(RequestInfo, Option<Lease>)>,
    requests: Vec<(RequestContext, ProduceRequest)>,
}

impl Connection<'_> {
    async fn run(&mut self, stream: &mut Socket) -> Result<(), CloseReason> {
        if let Some(listener) = self.listener().cloned() {
            Box::pin(self.secure(stream, listener)).await?;
        }
        let idle = self.idle;
        let deadline = tokio::time::sleep(idle.unwrap_or(Duration::MAX / 4));
        tokio::pin!(deadline);

        loop {
            let has_more = self.handle_frames(stream).await?;
            self.take_ready().await?;
            self.write(stream).await?;
            if has_more && self.due.len() < MAX_WAITING {
                // What lies in the buffer makes the socket say nothing.
                continue;
            }

            self.incoming.release_unused();
            let muted_until = self.muted_until.take();
            let wanted = self.wanted_memory()?.filter(|_| muted_until.is_none());
            let has_place = self.due.len() < MAX_WAITING && muted_until.is_none();
            let must_wait = self.incoming.must_wait()?;
            let reads_on = has_place && !must_wait && wanted.is_none();
            let whole_at = self.incoming.must_be_whole_at(self.now, reads_on)?;
            let whole_at = self.authenticated_by.or(whole_at);

            // A client that is throttled must not keep memory from others.
            if (reads_on || muted_until.is_some()) && self.due.is_empty() {
                self.held.waits_for_client(self.now);
            } else {
                self.held.waits_for_broker();
            }

            tokio::select! {
                biased;
                (answered, response) = self.due.next(), if !self.due.is_empty() => {
                    self.enqueue(answered, response)?;
                }
                read = self.incoming.read(stream), if reads_on || has_place && must_wait => {
                    let count = read?;
                    if count > 0 {
                        self.context.counters.bytes_read.add(count as u64);
                        self.now = Instant::now();
                        self.received = self.now;
                        self.activity.at(self.now);
                    }
                }
                () = self.held.wait_for_memory(wanted.unwrap_or(0)), if wanted.is_some() => {}
                () = tokio::time::sleep_until(whole_at.unwrap_or(self.now).into()), if whole_at.is_some() => {
                    return Err(match self.authenticated_by {
                        Some(_) => CloseReason::AuthenticationTimeout,
                        None => CloseReason::TooSlow(self.incoming.elapsed()),
                    });
                }
                () = async { tokio::time::sleep_until(muted_until.expect("the branch is guarded").into()).await }, if muted_until.is_some() => {
                    self.now = Instant::now();
                }
                () = &mut deadline, if idle.is_some() => {
                    let limit = idle.expect("the branch is guarded");
                    if self.received.elapsed() >= limit && self.due.is_empty() {
                        return Err(CloseReason::Idle(limit));
                    }
                    let next = (self.received + limit).max(Instant::now() + Duration::from_millis(10));
                    deadline.as_mut().reset(next.into());
                }
            }
            self.held.goes_on();
        }
    }

    /// Bytes of memory that it holds for its client.
    fn memory(&self) -> usize {
        self.incoming.size() + self.due.request_bytes() + self.outbox.memory()
    }

    /// Counts what it holds. Returns how much it must hold to read on, if that is more than it can have now.
    fn wanted_memory(&mut self) -> Result<Option<usize>, CloseReason> {
        let holds = self.memory();
        self.held.set(holds);
        let growth = self.incoming.growth()?;
        Ok((growth > 0 && !self.held.try_grow(holds + growth)).then_some(holds + growth))
    }

    /// Whether it stopped because too many are due, so that there may be another frame at hand.
    async fn handle_frames(&mut self, stream: &mut Socket) -> Result<bool, CloseReason> {
        let mut gathered = ProduceRequests::default();
        let mut has_more = true;
        let mut turn = self.now;
        while self.due.len() + gathered.request_info.len() < MAX_WAITING {
            self.muted_until = self.context.throttle.muted_until();
            let next = if self.muted_until.is_none() {
                self.incoming.next()?
            } else {
                None
            };
            let Some((frame, lease)) = next else {
                has_more = false;
                break;
            };

            if self
                .sasl
                .as_mut()
                .is_some_and(|session| session.claims(&frame, self.received))
            {
                self.produce(stream, std::mem::take(&mut gathered)).await?;
                Box::pin(self.authenticate(stream, frame)).await?;
                continue;
            }

            let bytes = frame.len();
            let received = self.received;
            let begun = self.now;
            let started = dispatch::start(&self.context, without_buffer(frame));
            if !matches!(started, Ok((_, Invocation::Produce(..)))) {
                self.produce(stream, std::mem::take(&mut gathered)).await?;
            }

            let (key, started) = started?;
            let mut request_info = RequestInfo {
                key,
                bytes,
                received,
                begun,
            };
            let handling = match started {
                Invocation::Produce(context, request) => {
                    gathered.request_info.push((request_info, lease));
                    gathered.requests.push((context, request));
                    continue;
                }
                Invocation::InOrder(reply) => {
                    self.now = Instant::now();
                    self.due.push((request_info, lease), reply, self.now);
                    continue;
                }
                Invocation::Alone(handling) => handling,
            };

            // Everything before it is answered first; what has been answered need not wait for this one.
            self.answer_all_due().await?;
            request_info.begun = self.now;
            self.handle_alone(stream, request_info, handling).await?;

            let is_short = || self.context.services.client_memory.is_short();
            if self.outbox.size() >= OUTBOX_FULL || self.outbox.has_files() || is_short() {
                self.write(stream).await?;
            }

            if self.now.saturating_duration_since(turn) >= TURN_TIME {
                self.held.set(self.memory());
                self.held.waits_for_broker();
                tokio::task::yield_now().await;
                self.held.goes_on();
                self.now = Instant::now();
                turn = self.now;
            }
        }

        self.produce(stream, gathered).await?;
        Ok(has_more)
    }

    async fn produce(
        &mut self,
        stream: &mut Socket,
        gathered: ProduceRequests,
    ) -> Result<(), CloseReason> {
        let ProduceRequests {
            request_info,
            requests,
        } = gathered;
        if requests.is_empty() {
            return Ok(());
        }

        let bytes = request_info
            .iter()
            .map(|(request_info, _)| request_info.bytes)
            .sum();
        self.held.set(self.memory() + bytes);

        let mut appending = pin!(dispatch::produce(
            requests,
            self.incoming.read_buffer(bytes)
        ));
        let replies = match now_or_never(&mut appending).await {
            Some(replies) => replies,
            None => Box::pin(self.reply_until(stream, appending, bytes)).await?,
        };
        self.now = Instant::now();
        for (request_info, reply) in request_info.into_iter().zip(replies) {
            self.due.push(request_info, reply, self.now);
        }
        Ok(())
    }

    /// Writes the replies of earlier requests while produce requests of so many `bytes` wait, as for their transaction's coordinator.
    async fn reply_until<T>(
        &mut self,
        stream: &mut Socket,
        mut appending: impl Future<Output = T> + Unpin,
        bytes: usize,
    ) -> Result<T, CloseReason> {
        let reason = loop {
            if let Err(reason) = self.write(stream).await {
                break reason;
            }
            self.held.set(self.memory() + bytes);
            tokio::select! {
                biased;
                replies = &mut appending => return Ok(replies),
                (answered, response) = self.due.next(), if !self.due.is_empty() => {
                    if let Err(reason) = self.enqueue(answered, response) {
                        break reason;
                    }
                }
            }
        };

        // What a client has sent before it closed the connection is stored.
        appending.await;
        Err(reason)
    }

    async fn handle_alone(
        &mut self,
        stream: &mut Socket,
        request_info: RequestInfo,
        mut handling: Pending<Response>,
    ) -> Result<(), CloseReason> {
        let early = poll_fn(|context| Poll::Ready(handling.as_mut().poll(context))).await;
        self.now = Instant::now();
        let (waited_from, response) = match early {
            Poll::Ready(response) => (None, response),
            Poll::Pending => {
                let _waiting = self.context.counters.waiting(request_info.key);
                let waited_from = self.now;
                self.write(stream).await?;
                self.held.set(self.memory() + DECODED * request_info.bytes);
                if WAIT_FOR_CLIENTS.contains(&request_info.key) {
                    self.held.waits_for_client(self.now);
                } else {
                    self.held.waits_for_broker();
                }
                let response = within(self.idle, handling).await?;
                self.held.goes_on();
                self.now = Instant::now();
                (Some(waited_from), response)
            }
        };
        self.enqueue(
            ResponseInfo {
                request_info,
                waited_from,
                answered: self.now,
            },
            response,
        )
    }

    async fn answer_all_due(&mut self) -> Result<(), CloseReason> {
        while !self.due.is_empty() {
            let (answered, response) = self.due.next().await;
            self.enqueue(answered, response)?;
        }
        Ok(())
    }

    /// Moves replies that are ready now from the front of the line to the outbox.
    async fn take_ready(&mut self) -> Result<(), CloseReason> {
        while !self.due.is_empty() {
            let Some((answered, response)) = now_or_never(self.due.next()).await else {
                return Ok(());
            };
            self.enqueue(answered, response)?;
        }
        Ok(())
    }

    fn enqueue(&mut self, answered: ResponseInfo, response: Response) -> Result<(), CloseReason> {
        self.now = self.now.max(answered.answered);
        match response {
            Response::Segments(segments) => {
                self.outbox.push(segments.into_iter().map(Part::Memory));
                self.unsent.push(answered);
                return Ok(());
            }
            Response::Parts(parts) => {
                self.outbox.push(parts);
                self.unsent.push(answered);
                return Ok(());
            }
            Response::Close => return Err(CloseReason::ByHandler),
            Response::Nothing => {}
        }

        // There is nothing to send, so it is done.
        self.context.counters.api(answered.request_info.key).done(
            &answered,
            answered.answered,
            answered.answered,
        );
        Ok(())
    }

    async fn write(&mut self, stream: &mut Socket) -> Result<(), CloseReason> {
        if self.outbox.is_empty() {
            return Ok(());
        }
        let writing = self.now;
        if self.outbox.size() >= OUTBOX_FULL || self.outbox.has_files() {
            // It may take long.
            self.incoming.release_unused();
        }

        let mut turn = 0;
        while !self.outbox.is_empty() {
            self.held.set(self.memory() + stream.unsent());
            self.held.waits_for_client(self.now);
            let written = within(self.idle, self.outbox.write_some_to(stream)).await??;
            self.context.counters.bytes_written.add(written);
            turn += written;
            if !self.outbox.is_empty() {
                self.now = Instant::now();
            }
            if turn >= TURN {
                turn = 0;
                tokio::task::yield_now().await;
            }
        }

        if stream.unsent() > 0 {
            self.held.set(self.memory() + stream.unsent());
            within(self.idle, stream.flush()).await??;
        }

        self.held.goes_on();
        self.now = Instant::now();
        for answered in self.unsent.drain(..) {
            self.context
                .counters
                .api(answered.request_info.key)
                .done(&answered, writing, self.now);
        }

        self.unsent.shrink_to(MAX_WAITING);
        self.outbox.shrink();
        Ok(())
    }
}

/// A short request that is no produce request, in memory of its own: it may wait long, and its buffer is large.
fn without_buffer(frame: Bytes) -> Bytes {
    const PRODUCE: &[u8] = &(ApiKey::Produce as i16).to_be_bytes();
    if frame.len() > COPIED || frame.starts_with(PRODUCE) {
        frame
    } else {
        Bytes::copy_from_slice(&frame)
    }
}

/// Waits for what belongs to a connection, for as long as a connection may be idle.
async fn within<T>(
    idle: Option<Duration>,
    awaited: impl Future<Output = T>,
) -> Result<T, CloseReason> {
    match idle {
        None => Ok(awaited.await),
        Some(limit) => tokio::time::timeout(limit, awaited)
            .await
            .map_err(|_| CloseReason::Idle(limit)),
    }
}

#[cfg(test)]
mod tests;
