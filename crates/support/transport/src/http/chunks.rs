//! A request body that is sent while it is made.

use bytes::Bytes;
use hyper::body::{Body, Frame};
use parking_lot::Mutex;
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::sync::mpsc::Receiver;

/// Clones share the channel. A request is tried again only if nothing of it was sent.
#[derive(Clone)]
pub(super) struct Chunks(Arc<Mutex<Receiver<Bytes>>>);

impl Chunks {
    pub(super) fn new(receiver: Receiver<Bytes>) -> Self {
        Self(Arc::new(Mutex::new(receiver)))
    }
}

impl Body for Chunks {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        let next = self.0.lock().poll_recv(context);
        next.map(|chunk| chunk.map(|bytes| Ok(Frame::data(bytes))))
    }
}
