//! What the server needs of a Kafka cluster.
use sql_catalog::{
    catalog::errors::explain,
    engine::{Insertion, NewTopic, Topics},
};
use std::{fmt, pin::Pin, sync::Arc};
use streams::InputRecord;
use tokio::sync::mpsc;

/// A future in a box, as traits that are used behind a pointer need them.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// An error of the Kafka cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ClusterError(pub String);

impl From<client::Error> for ClusterError {
    fn from(error: client::Error) -> Self {
        Self(explain(&error))
    }
}

/// A record with its topic and partition.
#[derive(Clone, Debug)]
pub struct TopicRecord {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The partition of the record.
    pub partition: i32,
    /// The offset, timestamp and content of the record.
    pub record: InputRecord,
}

/// What a reader of topics sees.
#[derive(Clone, Debug)]
pub enum Read {
    /// The next record.
    Record(TopicRecord),
    /// Everything was read that the topics had when the reader began.
    End,
}

/// Where a reader starts in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartAt {
    /// At the log start offset.
    Beginning,
    /// Only what comes from now on.
    End,
}

/// Records as they come. Dropping it ends the reader. A full channel makes the reader wait.
pub type Reader = mpsc::Receiver<Result<Read, ClusterError>>;

/// Records that wait between a reader and who uses them.
pub const READ_AHEAD: usize = 1000;

/// Reads a topic from its beginning, in steps.
pub trait Replay: fmt::Debug + Send {
    /// Hands everything on that the topic has got since the last call.
    fn catch_up<'a>(
        &'a mut self,
        take: &'a mut (dyn FnMut(TopicRecord) + Send),
    ) -> BoxFuture<'a, Result<(), ClusterError>>;
}

/// The result of [`Cluster::write_command`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandWrite {
    /// The command is in the topic, at this offset if that is known.
    Written(Option<i64>),
    /// The command was not written, because others came first. Its statement must be planned again.
    Outdated {
        /// The offset of the last of these commands.
        last_offset: i64,
    },
}

/// The operations of a Kafka cluster that the server needs.
pub trait Cluster: fmt::Debug + Send + Sync + 'static {
    /// Returns the client of a real cluster. With it, queries read partitions in the order of time,
    /// and continue from offsets.
    fn client(&self) -> Option<&client::Cluster> {
        None
    }

    /// Returns the cluster id, if the brokers report one.
    fn id(&self) -> BoxFuture<'_, Option<String>>;

    /// Lists all topics.
    fn topics(&self) -> BoxFuture<'_, Result<Topics, ClusterError>>;

    /// Whether a query can count each record once, whatever happens.
    fn has_transactions(&self) -> BoxFuture<'_, Result<bool, ClusterError>> {
        Box::pin(async { Ok(true) })
    }

    /// Whether producers can use this transactional id. Only then do queries use transactions
    /// without being asked to.
    fn allows_transactions<'a>(
        &'a self,
        transactional_id: &'a str,
    ) -> BoxFuture<'a, Result<bool, ClusterError>> {
        let _ = transactional_id;
        Box::pin(async { Ok(false) })
    }

    /// Writes a command that was planned with all commands before `next_offset`. With transactions,
    /// it is written only if no other one has come since.
    fn write_command<'a>(
        &'a self,
        transactional_id: &'a str,
        command: Insertion,
        next_offset: i64,
    ) -> BoxFuture<'a, Result<CommandWrite, ClusterError>> {
        let _ = (transactional_id, next_offset);
        Box::pin(async { Ok(CommandWrite::Written(self.write(command).await?)) })
    }

    /// Creates a topic. It is no error if it exists.
    fn create_topic<'a>(&'a self, topic: &'a NewTopic) -> BoxFuture<'a, Result<(), ClusterError>>;

    /// Deletes a topic. It is no error if it is gone already.
    fn delete_topic<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), ClusterError>>;

    /// Writes a record, and returns its offset when it is safe. `None` if the broker had to be
    /// asked twice, and only knows that it has the record.
    fn write(&self, record: Insertion) -> BoxFuture<'_, Result<Option<i64>, ClusterError>>;

    /// Reads topics until the reader is dropped.
    fn read(&self, topics: Vec<String>, from: StartAt) -> Reader;

    /// Reads a topic that was just created, from its beginning. Some brokers may not know it yet.
    fn read_new_topic(&self, topic: String) -> Reader {
        self.read(vec![topic], StartAt::Beginning)
    }

    /// Begins to read a topic in steps.
    fn replay<'a>(&'a self, topic: &'a str)
    -> BoxFuture<'a, Result<Box<dyn Replay>, ClusterError>>;
}
