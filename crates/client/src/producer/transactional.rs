//! The interface for transactions. Its types allow only calls in the right order:
//!
//! ```text
//!   Producer ──init_transactions──► TransactionalProducer ──begin──► Transaction ──commit or abort──►
//!                                         ▲ borrowed as long as the transaction lives │
//!                                         └───────────────────────────────────────────┘
//! ```
//!
//! A [`Transaction`] borrows its producer, so there is only one at a time. An [`OwnedTransaction`]
//! has its producer, and returns it at the end, so that a program can keep an open transaction in a
//! struct. Both are aborted if they are dropped or if their commit fails. The next
//! [`TransactionalProducer::begin`] waits for the end of the abort. If the producer is dropped too,
//! a task finishes the abort. It has the time of one request. [`TransactionalProducer::close`]
//! waits for it.
use super::{Delivery, Producer, Record, Shared, Stats, delivery::Promise};
use crate::{Error, GroupMetadata, TopicPartition, admin::CommittedOffset, future::BoxFuture};
use base::CollectOrdered;
use std::{sync::Arc, time::Duration};

/// A producer for transactions. Consumers that read committed records see either all records of a
/// transaction or none.
///
/// ```no_run
/// # async fn example(cluster: mainstem_client::Cluster) -> Result<(), mainstem_client::Error> {
/// use mainstem_client::{Producer, producer::{Config, Record}};
///
/// let config = Config { transactional_id: Some("payments-1".to_owned()), ..Default::default() };
/// let mut producer = Producer::new(&cluster, config).init_transactions().await?;
/// let transaction = producer.begin().await?;
/// transaction.send(Record { topic: "debits", value: Some(b"-7"), ..Default::default() }).await?;
/// transaction.send(Record { topic: "credits", value: Some(b"+7"), ..Default::default() }).await?;
/// transaction.commit().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TransactionalProducer {
    producer: Producer,
}

/// An open transaction. It is aborted if you drop it without [`Transaction::commit`].
#[derive(Debug)]
#[must_use = "a transaction that is dropped is aborted"]
pub struct Transaction<'p> {
    producer: &'p Producer,
    open: TransactionGuard,
}

/// An open transaction that has its producer, for programs that keep it across calls. It is aborted
/// if you drop it without [`OwnedTransaction::commit`].
///
/// ```no_run
/// # use mainstem_client::{Error, producer::{OwnedTransaction, Record, TransactionalProducer}};
/// /// Commits after each thousand records.
/// struct Writer {
///     transaction: OwnedTransaction,
///     count: usize,
/// }
///
/// impl Writer {
///     async fn write(mut self, value: &[u8]) -> Result<Self, Error> {
///         self.transaction.send(Record { topic: "copies", value: Some(value), ..Default::default() }).await?;
///         self.count += 1;
///         if self.count % 1000 == 0 {
///             let (producer, committed) = self.transaction.commit().await;
///             committed?;
///             self.transaction = producer.begin_owned().await.map_err(|(_, error)| error)?;
///         }
///         Ok(self)
///     }
/// }
/// ```
#[derive(Debug)]
#[must_use = "a transaction that is dropped is aborted"]
pub struct OwnedTransaction {
    /// Dropped first, so that the abort begins while there is a producer.
    open: TransactionGuard,
    producer: TransactionalProducer,
}

/// Aborts the transaction when it is dropped, unless that has ended.
#[derive(Debug)]
struct TransactionGuard {
    shared: Arc<Shared>,
    has_ended: bool,
}

impl Producer {
    /// Prepares the producer for transactions.
    ///
    /// Earlier producers with the same [`super::Config::transactional_id`] can no longer write, and
    /// their open transaction is aborted. It waits at most for [`super::Config::max_block`]. If
    /// this call is dropped, the producer is closed, and earlier ones may already be stopped.
    pub async fn init_transactions(self) -> Result<TransactionalProducer, Error> {
        let promise = Promise::default();
        let id = self
            .shared
            .config
            .transactional_id
            .clone()
            .ok_or(Error::NotInTransaction)?;
        self.shared.lock().init_transactions(id, promise.clone());
        self.shared.wake.notify_one();
        self.confirmed(&promise).await?;
        Ok(TransactionalProducer { producer: self })
    }

    fn begin_if_settled(&self) -> Option<Result<(), Error>> {
        let mut accumulator = self.shared.lock();
        let transactions = accumulator
            .transactions()
            .expect("init_transactions made it so");
        if transactions.is_settled() {
            return Some(transactions.begin());
        }
        if transactions.abort_unheld() {
            self.shared.wake.notify_one();
        }
        None
    }

    async fn send_in_transaction(&self, record: Record<'_>) -> Result<Delivery, Error> {
        let sent = self.send(record).await;
        sent.inspect_err(|error| self.refuse(error))
    }

    fn try_send_all_in_transaction(&self, records: &[Record<'_>]) -> Result<usize, Error> {
        self.try_send_all(records)
            .inspect_err(|error| self.refuse(error))
    }

    /// Makes sure that the transaction is not committed without a record.
    fn refuse(&self, error: &Error) {
        self.shared.lock().record_refused(error);
        self.shared.wake.notify_one();
    }

    async fn send_offsets(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, CommittedOffset)>,
        group: &GroupMetadata,
    ) -> Result<(), Error> {
        let promise = {
            let mut accumulator = self.shared.lock();
            let transactions = accumulator
                .transactions()
                .expect("init_transactions made it so");
            let promise =
                transactions.send_offsets(offsets.into_iter().collect_map(), group.clone())?;
            // The commit usually follows, and would wait for these batches.
            accumulator.close_open();
            promise
        };
        self.shared.wake.notify_one();
        self.confirmed(&promise).await
    }

    async fn end(&self, open: &mut TransactionGuard, commits: bool) -> Result<(), Error> {
        let promise = self.shared.lock().end_transaction(commits)?;
        open.has_ended = true;
        self.shared.wake.notify_one();
        let outcome = self.confirmed(&promise).await;
        // A transaction that could not be committed is aborted when it is dropped.
        open.has_ended = !commits || !matches!(outcome, Err(Error::TransactionAborted { .. }));
        outcome
    }

    /// Waits for a coordinator, at most for [`super::Config::max_block`].
    fn confirmed<'a>(&'a self, promise: &'a Promise) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let after = self.shared.config.max_block;
            match tokio::time::timeout(after, promise.wait()).await {
                Ok(outcome) => outcome.clone(),
                Err(_) => Err(Error::TransactionUnconfirmed { after }),
            }
        })
    }
}

impl TransactionalProducer {
    /// Begins a transaction. It first waits until the last one has ended.
    ///
    /// - [`Error::TransactionUnconfirmed`]: the last transaction has not ended yet. Call `begin`
    ///   again.
    /// - [`Error::TransactionAborted`]: a commit that was dropped has failed, and its transaction
    ///   was aborted. Call `begin` again.
    /// - Any other error is final. Create a new producer.
    ///
    /// If this call is dropped, no transaction is open, and you can call it again.
    pub async fn begin(&mut self) -> Result<Transaction<'_>, Error> {
        let open = self.open().await?;
        Ok(Transaction {
            producer: &self.producer,
            open,
        })
    }

    /// Begins a transaction that has the producer until it ends. It works like
    /// [`TransactionalProducer::begin`], and an error comes with the producer.
    ///
    /// If this call is dropped, the producer is closed.
    pub async fn begin_owned(self) -> Result<OwnedTransaction, (Self, Error)> {
        match self.open().await {
            Ok(open) => Ok(OwnedTransaction {
                open,
                producer: self,
            }),
            Err(error) => Err((self, error)),
        }
    }

    /// Begins a transaction when the last one has ended.
    fn open(&self) -> BoxFuture<'_, Result<TransactionGuard, Error>> {
        Box::pin(async move {
            let producer = &self.producer;
            let settled = async {
                loop {
                    let ended = producer.shared.settled.notified();
                    tokio::pin!(ended);
                    ended.as_mut().enable();
                    if let Some(begun) = producer.begin_if_settled() {
                        return begun;
                    }
                    ended.await;
                }
            };

            let after = producer.shared.config.max_block;
            let begun = tokio::time::timeout(after, settled).await;
            begun.unwrap_or(Err(Error::TransactionUnconfirmed { after }))?;
            Ok(TransactionGuard {
                shared: producer.shared.clone(),
                has_ended: false,
            })
        })
    }

    /// Returns counters of what this producer has done. See [`Producer::stats`].
    pub fn stats(&self) -> Stats {
        self.producer.stats()
    }

    /// Closes the producer. It waits at most `timeout` for the end of the last transaction.
    ///
    /// Returns the same errors as [`TransactionalProducer::begin`]. If this call is dropped, the
    /// effect is that of dropping the producer.
    pub async fn close(mut self, timeout: Duration) -> Result<(), Error> {
        match tokio::time::timeout(timeout, self.begin()).await {
            Ok(begun) => begun.map(drop),
            Err(_) => Err(Error::TransactionUnconfirmed { after: timeout }),
        }
    }

    /// See [`Producer::use_topic_codecs`].
    pub fn use_topic_codecs(&self, codecs: super::TopicCodecs) {
        self.producer.use_topic_codecs(codecs);
    }
}

impl Transaction<'_> {
    /// Sends a record as part of the transaction. It works like [`Producer::send`].
    ///
    /// If the record is refused, the transaction can only be aborted, so that no commit leaves out
    /// a record. If this call is dropped, the record is not in the transaction, and you can still
    /// commit.
    pub async fn send(&self, record: Record<'_>) -> Result<Delivery, Error> {
        self.producer.send_in_transaction(record).await
    }

    /// Sends records as part of the transaction without waiting, and returns how many. It works
    /// like [`Producer::try_send_all`].
    ///
    /// Pass the first record that is left to [`Transaction::send`]. If a record is refused, the
    /// transaction can only be aborted.
    ///
    /// ```no_run
    /// # use mainstem_client::{Error, producer::{Record, Transaction}};
    /// # async fn send_all(transaction: &Transaction<'_>, records: &[Record<'_>]) -> Result<(), Error> {
    /// let mut left = records;
    /// while let Some((next, others)) = left[transaction.try_send_all(left)?..].split_first() {
    ///     transaction.send(*next).await?;
    ///     left = others;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn try_send_all(&self, records: &[Record<'_>]) -> Result<usize, Error> {
        self.producer.try_send_all_in_transaction(records)
    }

    /// Returns counters of what the producer has done. See [`Producer::stats`].
    pub fn stats(&self) -> Stats {
        self.producer.stats()
    }

    /// Sends all queued records, and waits until each is delivered or has failed. A failure shows
    /// in the record's [`Delivery`], and in the next send or commit.
    pub async fn flush(&self) {
        let _ = self.producer.flush().await;
    }

    /// Commits offsets of a consumer group as part of the transaction. Queued records are sent
    /// meanwhile.
    ///
    /// Pass the result of [`Consumer::group_metadata`](crate::Consumer::group_metadata) as `group`.
    /// If another member has taken over the partitions, the commit fails. If this call is dropped,
    /// the offsets are still committed with the transaction.
    pub async fn send_offsets(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, CommittedOffset)>,
        group: &GroupMetadata,
    ) -> Result<(), Error> {
        self.producer.send_offsets(offsets, group).await
    }

    /// Sends all records and commits the transaction.
    ///
    /// - [`Error::TransactionAborted`]: none of the records will be visible, for example because
    ///   one was not delivered. You can begin another transaction.
    /// - [`Error::TransactionUnconfirmed`]: it is not known yet whether the transaction was
    ///   committed. The next [`TransactionalProducer::begin`] waits for the result.
    ///
    /// If this call is dropped, the commit continues as long as the producer exists. If it is
    /// dropped before it was polled, the transaction is aborted.
    pub async fn commit(mut self) -> Result<(), Error> {
        self.producer.end(&mut self.open, true).await
    }

    /// Aborts the transaction. None of its records will be visible to consumers that read committed
    /// records. If this call is dropped, the abort continues.
    pub async fn abort(mut self) -> Result<(), Error> {
        self.producer.end(&mut self.open, false).await
    }
}

impl OwnedTransaction {
    /// See [`Transaction::send`].
    pub async fn send(&self, record: Record<'_>) -> Result<Delivery, Error> {
        self.producer.producer.send_in_transaction(record).await
    }

    /// See [`Transaction::try_send_all`].
    pub fn try_send_all(&self, records: &[Record<'_>]) -> Result<usize, Error> {
        self.producer.producer.try_send_all_in_transaction(records)
    }

    /// Returns counters of what the producer has done. See [`Producer::stats`].
    pub fn stats(&self) -> Stats {
        self.producer.stats()
    }

    /// See [`Transaction::flush`].
    pub async fn flush(&self) {
        let _ = self.producer.producer.flush().await;
    }

    /// See [`Transaction::send_offsets`].
    pub async fn send_offsets(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, CommittedOffset)>,
        group: &GroupMetadata,
    ) -> Result<(), Error> {
        self.producer.producer.send_offsets(offsets, group).await
    }

    /// Sends all records and commits the transaction. Returns the producer and the result, which is
    /// that of [`Transaction::commit`].
    ///
    /// If this call is dropped, the producer is closed, and the transaction may have been committed
    /// or not.
    pub async fn commit(self) -> (TransactionalProducer, Result<(), Error>) {
        self.end(true).await
    }

    /// Aborts the transaction. None of its records will be visible to consumers that read committed
    /// records. Returns the producer and the result.
    pub async fn abort(self) -> (TransactionalProducer, Result<(), Error>) {
        self.end(false).await
    }

    async fn end(self, commits: bool) -> (TransactionalProducer, Result<(), Error>) {
        let Self { mut open, producer } = self;
        let outcome = producer.producer.end(&mut open, commits).await;
        (producer, outcome)
    }
}

impl Drop for TransactionGuard {
    fn drop(&mut self) {
        // If the producer has failed, there is nothing to abort.
        if !self.has_ended && self.shared.lock().end_transaction(false).is_ok() {
            self.shared.wake.notify_one();
        }
    }
}
