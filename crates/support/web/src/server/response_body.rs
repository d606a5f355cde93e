//! The body of a response, and the write timeout of an HTTP/2 stream.
//!
//! An HTTP/2 client that stops reading one stream blocks it through flow control, while the socket
//! stays writable. hyper then stops polling the body. So the body records when it last handed over
//! a chunk, and the stream's task watches that.

use super::{BoxFuture, capacity::ActiveRequest, connection::Connection, log::Event};
use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::{
    cell::Cell,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::{
    select,
    time::{self, Instant},
};

/// A large body is handed over in chunks of this size. Otherwise it would seem to have ended, or to
/// be blocked, while a slow client is still reading it.
const MAX_CHUNK_BYTES: usize = 16 << 10;

tokio::task_local! {
    /// When this task's HTTP/2 stream was given a chunk, if it has not asked for the next one yet.
    static BLOCKED_SINCE: Cell<Option<Instant>>;
}

/// A body that keeps its request in progress until it is dropped.
pub(super) struct ResponseBody {
    body: Body,
    /// The rest of the last frame.
    rest: Bytes,
    /// Is ready when the caller may no longer read this response.
    revoked: Option<BoxFuture<()>>,
    _request: Option<Arc<ActiveRequest>>,
}

impl ResponseBody {
    pub(super) fn new(
        body: Body,
        request: Option<Arc<ActiveRequest>>,
        revoked: Option<BoxFuture<()>>,
    ) -> Self {
        Self {
            body,
            rest: Bytes::new(),
            revoked,
            _request: request,
        }
    }

    fn poll_chunk(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self
            .revoked
            .as_mut()
            .is_some_and(|revoked| revoked.as_mut().poll(context).is_ready())
        {
            (self.body, self.rest, self.revoked) = Default::default();
            // An error, so that the client does not take the response for complete.
            return Poll::Ready(Some(Err(axum::Error::new("the caller has lost access"))));
        }

        if self.rest.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(context)?).map(Frame::into_data) {
                Some(Ok(data)) => self.rest = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }

        Poll::Ready(Some(Ok(Frame::data(
            self.rest.split_to(self.rest.len().min(MAX_CHUNK_BYTES)),
        ))))
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let chunk = self.poll_chunk(context);
        // The variable does not exist for HTTP/1, where the socket has the timeout.
        let _ = BLOCKED_SINCE.try_with(|since| since.set(chunk.is_ready().then(Instant::now)));
        chunk
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let exact = self.body.size_hint().exact();
        exact.map_or_else(SizeHint::new, |bytes| {
            SizeHint::with_exact(bytes + self.rest.len() as u64)
        })
    }
}

/// Runs each HTTP/2 stream of a connection in a task, and resets a stream whose client stops
/// reading.
#[derive(Clone)]
pub(super) struct StreamExecutor(pub(super) Arc<Connection>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        tokio::spawn(BLOCKED_SINCE.scope(
            Cell::new(None),
            run_stream(Box::pin(stream), self.0.clone()),
        ));
    }
}

async fn run_stream(mut stream: BoxFuture<()>, connection: Arc<Connection>) {
    let timeout = connection.port.options.write_timeout;
    loop {
        let since = BLOCKED_SINCE.with(Cell::get);
        select! {
            biased;
            () = &mut stream => return,
            () = time::sleep_until(since.unwrap_or_else(Instant::now) + timeout) => {}
        }
        if since.is_some() && since == BLOCKED_SINCE.with(Cell::get) {
            return connection.warn(
                Event::WriteTimeout,
                &format_args!("the timeout is {timeout:?}"),
            );
        }
    }
}
