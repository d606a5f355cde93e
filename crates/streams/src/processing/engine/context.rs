//! How an operator forwards its results: in batches whose type only the two ends know.

use super::Engine;
use crate::{
    model::{
        error::Failure,
        record::{Datum, Headers, InputRecord, Origin, Record, RecordOrigin},
    },
    state::store::FlushedEntry,
};
use bytes::Bytes;
use std::{any::Any, sync::Arc};

/// Something that travels between two operators.
pub(crate) trait Message: Clone + Send + 'static {
    fn timestamp(&self) -> i64;
    fn headers(&self) -> &Headers;
}

impl<K: Datum, V: Datum> Message for Record<K, V> {
    fn timestamp(&self) -> i64 {
        self.timestamp
    }

    fn headers(&self) -> &Headers {
        &self.headers
    }
}

/// Index in the input that a record comes from.
pub(super) type Index = usize;

/// Messages of one type whose type is not known here.
pub(crate) trait Batch: Any + Send {
    fn copy(&self) -> Box<dyn Batch>;
}

impl<M: Message> Batch for Vec<(Index, M)> {
    fn copy(&self) -> Box<dyn Batch> {
        Box::new(self.clone())
    }
}

/// A batch of one message that does not belong to the current input.
pub(crate) fn batch_of<M: Message>(message: M) -> Box<dyn Batch> {
    Box::<Vec<(Index, M)>>::new(vec![(0, message)])
}

/// What an operator sees of its task while it works.
pub(crate) struct Context<'a, M: Message> {
    pub(crate) engine: &'a mut Engine,
    pub(crate) node: usize,
    by_record: bool,
    /// How many messages will probably be forwarded.
    expected: usize,
    pending: Vec<(Index, M)>,
    /// Messages for one child only, which [`Context::forward_to`] has put aside.
    pending_for: Vec<(usize, Vec<(Index, M)>)>,
}

impl<'a, M: Message> Context<'a, M> {
    pub(super) fn new(engine: &'a mut Engine, expected: usize) -> Self {
        let node = engine.node;
        let by_record = engine.nodes[node].by_record;
        Self {
            engine,
            node,
            by_record,
            expected,
            pending: Vec::new(),
            pending_for: Vec::new(),
        }
    }

    /// Hands a message to all operators behind this one.
    #[inline]
    pub(crate) fn forward(&mut self, message: M) -> Result<(), Failure> {
        if self.pending.len() == self.pending.capacity() {
            return self.forward_slowly(message);
        }
        self.pending.push((self.engine.current.index, message));
        Ok(())
    }

    /// As [`forward`](Self::forward), for an operator that can send any number of messages at once.
    pub(crate) fn forward_bounded(&mut self, message: M) -> Result<(), Failure> {
        const MAX_PENDING: usize = 1024;
        if self.pending.len() >= MAX_PENDING {
            self.forward_pending()?;
        }
        self.forward(message)
    }

    /// For the first message of a batch, and for all that go one by one.
    #[inline(never)]
    fn forward_slowly(&mut self, message: M) -> Result<(), Failure> {
        let message = (self.engine.current.index, message);
        if self.by_record {
            return self.engine.forward_now(None, Box::new(vec![message]));
        }
        if self.pending.capacity() == 0 {
            self.pending
                .reserve_exact(std::mem::take(&mut self.expected));
        }
        self.pending.push(message);
        Ok(())
    }

    /// Hands on a message that belongs to another record than the current one.
    pub(crate) fn forward_from(&mut self, origin: Origin, message: M) -> Result<(), Failure> {
        self.forward_pending()?;
        self.engine.forward_from(origin, batch_of(message))
    }

    /// Lets the later operators process the messages so far, before the batch ends.
    pub(crate) fn forward_pending(&mut self) -> Result<(), Failure> {
        if self.pending.is_empty() {
            return Ok(());
        }
        self.expected = self.pending.len();
        self.engine
            .forward_now(None, Box::new(std::mem::take(&mut self.pending)))
    }

    /// Hands on a message that has waited in a store. Its dead letter would have the key and value
    /// that `stored` gives, and the position of the record that has made it due.
    pub(crate) fn forward_stored(
        &mut self,
        message: M,
        stored: impl FnOnce(&M) -> Result<(Bytes, Option<Bytes>), Failure>,
    ) -> Result<(), Failure> {
        let Some((partition, offset)) = self
            .engine
            .current
            .position()
            .filter(|_| self.engine.errors.policy.reads_records())
        else {
            return self.forward(message);
        };

        let (key, value) = stored(&message)?;
        let headers = message.headers().clone();
        let record = InputRecord {
            offset,
            timestamp: message.timestamp(),
            key: Some(key),
            value,
            headers,
        };

        let origin = RecordOrigin {
            partition: partition.clone(),
            offset,
            record: Some(Arc::new(record)),
        };
        self.forward_from(Some(origin), message)
    }

    /// Makes each entry of a cache the current record, and processes it.
    #[inline(never)]
    pub(super) fn each_flushed(
        &mut self,
        entries: Vec<FlushedEntry>,
        process: &mut dyn FnMut(&mut Self, FlushedEntry) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for (index, entry) in entries.into_iter().enumerate() {
            self.engine.enter(index, entry.timestamp, &entry.headers)?;
            if let Err(failure) = process(self, entry) {
                self.engine.failed(self.node, failure)?;
            }
        }
        Ok(())
    }

    /// How many operators are behind this one.
    pub(crate) fn children(&self) -> usize {
        self.engine.nodes[self.node].children.len()
    }

    /// Hands a message to one of the operators behind this one.
    pub(crate) fn forward_to(&mut self, child: usize, message: M) -> Result<(), Failure> {
        let message = (self.engine.current.index, message);
        if self.by_record {
            return self
                .engine
                .forward_now(Some(child), Box::new(vec![message]));
        }
        match self
            .pending_for
            .iter_mut()
            .find(|(found, _)| *found == child)
        {
            Some((_, messages)) => messages.push(message),
            None => self.pending_for.push((child, vec![message])),
        }
        Ok(())
    }

    /// Forwards the batches. It is compiled once for each type of message, and not for each
    /// operator.
    #[inline(never)]
    pub(super) fn finish(self) -> Result<(), Failure> {
        if !self.pending.is_empty() {
            self.engine.forward(self.node, Box::new(self.pending))?;
        }
        for (child, messages) in self.pending_for {
            self.engine
                .forward_to(self.node, child, Box::new(messages))?;
        }
        Ok(())
    }
}
