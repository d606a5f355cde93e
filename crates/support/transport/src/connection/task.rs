//! The task of a connection: it reads, writes, and watches for late responses and for idleness.
use super::{Outgoing, RequestTiming, Shared, Socket, Writer};
use crate::{
    Chain, Error, FOREVER,
    frames::{self, BadLength, Segments},
    tls,
};
use bytes::{Bytes, BytesMut};
use protocol::ApiKey;
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    sync::mpsc,
    time::{Instant, timeout, timeout_at},
};

pub(super) async fn run(
    shared: Arc<Shared>,
    outgoing: mpsc::UnboundedReceiver<Outgoing>,
    mut socket: Box<dyn Socket>,
) {
    let _ended = ReportClosed(shared.clone());
    let (read_half, write_half) = socket.halves();
    let ended = tokio::select! {
        biased;
        result = read_responses(read_half, &shared) => result,
        result = write_requests(write_half, outgoing, &shared) => result,
        error = shared.response_timeout() => Err(error),
        () = shared.idle() => Err(Error::Disconnected { address: shared.address.clone() }),
        () = shared.closing.notified() => Ok(()),
    };

    if let Err(error) = ended {
        tracing::debug!(address = %shared.address, error = %Chain(&error), "connection ended");
        shared.fail(&error);
    }

    if shared.is_aborted.load(Ordering::Acquire) {
        socket.reset();
    }
}

/// Reports the end of the connection to all waiting callers. It does so when it is dropped, because
/// the runtime of the task can end first.
struct ReportClosed(Arc<Shared>);

impl Drop for ReportClosed {
    fn drop(&mut self) {
        self.0.fail(&Error::Disconnected {
            address: self.0.address.clone(),
        });
    }
}

async fn read_responses(mut socket: impl AsyncRead + Unpin, shared: &Shared) -> Result<(), Error> {
    let mut buffer = BytesMut::with_capacity(frames::READ_BUFFER);
    loop {
        loop {
            let limit = shared.limit.load(Ordering::Relaxed);
            match frames::next_frame(&mut buffer, limit) {
                Ok(Some(frame)) => shared.deliver(frame)?,
                Ok(None) => break,
                Err(BadLength(length)) if is_tls_alert(length) => {
                    return Err(tls::Error::OnlyTls {
                        address: shared.address.clone(),
                    }
                    .into());
                }
                Err(BadLength(length)) => {
                    return Err(Error::FrameLength {
                        address: shared.address.clone(),
                        length,
                        limit,
                    });
                }
            }
        }

        if socket
            .read_buf(&mut buffer)
            .await
            .map_err(|source| shared.lost(source))?
            == 0
        {
            return Err(Error::Disconnected {
                address: shared.address.clone(),
            });
        }
    }
}

/// The first bytes of a TLS alert: type 21 and version 3.x. A TLS server sends it if a request is
/// not encrypted.
fn is_tls_alert(length: i64) -> bool {
    length >> 16 == 0x1503
}

/// Writes requests. Ends without an error when the last handle is dropped.
async fn write_requests(
    mut socket: impl AsyncWrite + Unpin,
    mut outgoing: mpsc::UnboundedReceiver<Outgoing>,
    shared: &Shared,
) -> Result<(), Error> {
    let mut segments = Segments::default();
    while let Some(request) = outgoing.recv().await {
        segments.push(request.segments);
        let mut writer: Option<Writer> = request.written;

        // A request without a response ends the write. If it failed with a later one, its retry
        // would be a duplicate.
        while writer.is_none()
            && let Ok(request) = outgoing.try_recv()
        {
            segments.push(request.segments);
            writer = request.written;
        }

        let written = async {
            socket.write_all_buf(&mut segments).await?;
            socket.flush().await
        };

        // For requests with a response, the time is measured elsewhere.
        let limit = if writer.is_none() {
            FOREVER
        } else {
            shared.request_timeout
        };

        let Ok(written) = timeout(limit, written).await else {
            let address = shared.address.clone();
            return Err(Error::RequestTimeout {
                address,
                api: ApiKey::Produce,
                after: limit,
            });
        };

        if let Err(source) = written {
            // If an unknown server closes the connection, the reader may find the reason.
            if shared.is_broker.get().is_none() {
                std::future::pending::<()>().await;
            }
            return Err(shared.lost(source));
        }

        if let Some(writer) = writer {
            // The caller may have been dropped.
            let _ = writer.send(Ok(()));
        }
    }
    Ok(())
}

impl Shared {
    /// Returns the error for a lost connection. It can also be an error of TLS, because a broker
    /// may report that only after the handshake.
    fn lost(&self, source: std::io::Error) -> Error {
        let address = self.address.clone();
        match tls::Error::of(&address, &self.host, &source) {
            Some(error) if self.is_broker.get().is_none() => error.into(),
            _ => Error::ConnectionLost {
                address,
                source: Arc::new(source),
            },
        }
    }

    /// Returns when the connection was unused for the maximum time.
    async fn idle(&self) {
        let Some(max_idle) = self.max_idle else {
            return std::future::pending().await;
        };
        loop {
            let (until, is_waited_for) = {
                let waiting = self.waiting();
                (
                    waiting.last_used + max_idle,
                    !waiting.queue.is_empty() || waiting.held.is_some(),
                )
            };
            let now = Instant::now();
            if until > now {
                tokio::time::sleep_until(until).await;
            } else if is_waited_for {
                tokio::time::sleep(max_idle).await;
            } else {
                return;
            }
        }
    }

    /// Returns when a response is late.
    async fn response_timeout(&self) -> Error {
        // With a limit of zero, this would be a busy loop.
        const SHORTEST: Duration = Duration::from_millis(1);
        let mut looks = 0;
        loop {
            let now = Instant::now();
            let first = {
                let waiting = self.waiting();
                let in_flight = waiting.queue.iter().map(|in_flight| in_flight.timing);
                let held = waiting.held.iter().flatten().map(|held| held.timing);
                in_flight.chain(held).min_by_key(RequestTiming::deadline)
            };

            if let Some(timing) = first.filter(|timing| timing.deadline() <= now) {
                // The response may have arrived while this task had no time to read it.
                if looks < 2 {
                    looks += 1;
                    tokio::task::yield_now().await;
                    continue;
                }
                let address = self.address.clone();
                return Error::RequestTimeout {
                    address,
                    api: timing.api,
                    after: timing.limit,
                };
            }

            looks = 0;
            // Requests that are sent meanwhile have at least this much time.
            let usual = now + self.request_timeout.clamp(SHORTEST, FOREVER);
            let until = first.map_or(usual, |timing| timing.deadline().min(usual));
            let _ = timeout_at(until, self.deadline_changed.notified()).await;
        }
    }

    fn deliver(&self, frame: Bytes) -> Result<(), Error> {
        let mut waiting = self.waiting();
        let expected = waiting
            .queue
            .front()
            .map(|in_flight| in_flight.timing.correlation_id);
        let received = frame
            .first_chunk::<4>()
            .map_or(-1, |bytes| i32::from_be_bytes(*bytes));

        if expected != Some(received) {
            return Err(Error::OutOfStep {
                address: self.address.clone(),
                expected,
                received,
            });
        }

        if let Some(in_flight) = waiting.queue.pop_front() {
            // The caller may have been dropped.
            let _ = in_flight.sender.send(Ok(frame));
        }

        if waiting.queue.is_empty() && waiting.held.is_some() {
            self.all_responded.notify_one();
        }
        Ok(())
    }
}
