//! Downloads chunks in order, several at a time.
use crate::{Error, Repository, copy::Chunk};
use bytes::Bytes;
use std::collections::VecDeque;
use tokio::task::JoinHandle;

/// Maximum number of downloads that have started and are not taken yet.
const MAX_REQUESTS: usize = 32;
/// No further download starts while those add up to this size.
const MAX_BYTES: u64 = 64 << 20;

pub(crate) struct Downloads {
    repository: Repository,
    waiting: std::vec::IntoIter<Chunk>,
    running: VecDeque<JoinHandle<Result<Bytes, Error>>>,
    running_bytes: u64,
}

impl Downloads {
    pub(crate) fn new(repository: &Repository, chunks: Vec<Chunk>) -> Self {
        Self {
            repository: repository.clone(),
            waiting: chunks.into_iter(),
            running: VecDeque::new(),
            running_bytes: 0,
        }
    }

    /// Returns the batches of `chunk`, which must be the next one.
    pub(crate) async fn take(&mut self, chunk: &Chunk) -> Result<Bytes, Error> {
        self.read_ahead();

        self.running_bytes -= u64::from(chunk.size);
        let download = self.running.pop_front().expect("each chunk is taken once");
        download.await?
    }

    fn read_ahead(&mut self) {
        while self.running.len() < MAX_REQUESTS
            && self.running_bytes < MAX_BYTES
            && let Some(later) = self.waiting.next()
        {
            let repository = self.repository.clone();
            self.running_bytes += u64::from(later.size);
            self.running
                .push_back(tokio::spawn(async move { repository.chunk(&later).await }));
        }
    }
}
