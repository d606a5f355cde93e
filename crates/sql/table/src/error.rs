//! Why a table cannot be read or written.
use sql_values::SqlState;
use streams::BoxError;

/// The result of anything in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a table cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An outage. Nothing was committed.
    #[error("a request to Kafka has failed")]
    Cluster(#[from] client::Error),
    /// The local disk has failed.
    #[error("cannot use the local copy")]
    Disk(#[source] BoxError),
    /// An entry of a local copy does not have its format.
    #[error("a row of the local copy cannot be read")]
    DamagedCopy,
    /// The topics no longer have the table.
    #[error(transparent)]
    Loss(#[from] Loss),
    /// Another commit came first. Nothing was committed.
    #[error("could not serialize access, because another transaction has changed a table")]
    Conflict,
    /// The table has got other columns since the reader has looked it up.
    #[error("the table has just been altered")]
    NewerVersion,
    /// The rows of an earlier time are wanted, which had another description.
    #[error("the table was created or altered after that time")]
    AlteredSince,
    /// The rows of an earlier time are wanted, which the topics no longer have.
    #[error("compaction has removed the table's history of that time")]
    CompactedHistory,
    /// The journal has no moment of that time, and so does not tell whether the table existed.
    #[error("the table did not exist at that time, or its history no longer reaches so far back")]
    BeforeHistory,
    /// A feed has waited for so long that it may have missed a tombstone. A new one must take over.
    #[error("compaction has removed changes before they were read")]
    ExpiredChanges,
    /// The journal no longer lists the table.
    #[error("the table has been dropped")]
    Dropped,
    /// The table's source no longer follows it, for this reason.
    #[error("{0}")]
    Stopped(String),
    /// A migration has changed the column with this name since the reader has looked it up.
    #[error("the column \"{0}\" was dropped, or has got another type")]
    ChangedColumn(String),
    /// A source's writer cannot read one table back. It goes on with the others.
    #[error(transparent)]
    DamagedTable(Loss),
    /// A source's change does not fit the rows that were written before.
    #[error("a change is of a row that the table does not have")]
    UnknownRow,
    /// A source cannot tell whether it should take a row.
    #[error("a column of its WHERE has a value that SQL cannot read")]
    UnreadableCondition,
    /// One of the tables is held at a moment that the reader's copy of another one has passed.
    #[error("a table stays at an earlier moment while its source reads it")]
    PastHold,
    /// The tables can be read together only when their source has released a held one.
    #[error("the tables have no common moment while their source reads one of them")]
    NoCommonMoment,
    /// The response to a commit was lost, and so was the answer in the journal.
    #[error("it is not known whether the transaction was committed")]
    InDoubt(#[source] client::Error),
    /// Two new rows of a replacement have this key, or it was generated and an old row has it.
    #[error("an earlier row has the same key, {0:.200}")]
    DuplicateKey(String),
    /// The caller has ended the work, or its temporary file has failed.
    #[error("{0}")]
    Host(sql_values::Error),
    /// A key or a row exceeds its limit.
    #[error("a {part} has {bytes} bytes as JSON, and the maximum is {limit}")]
    TooLarge {
        /// `key` or `row`.
        part: &'static str,
        /// Its size.
        bytes: usize,
        /// The maximum size.
        limit: usize,
    },
}

impl Error {
    /// Whether the writer of a source can go on with its other tables.
    pub fn is_of_one_table(&self) -> bool {
        matches!(
            self,
            Self::UnknownRow
                | Self::UnreadableCondition
                | Self::DamagedTable(_)
                | Self::TooLarge { .. }
                | Self::Host(_)
        )
    }
}

/// Damage that no retry repairs. Each variant with a text has the name of the topic.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Loss {
    /// The topic is missing, or has another id.
    #[error("the topic {0} was deleted after the table was created")]
    Deleted(String),
    /// Records are gone that compaction would have kept.
    #[error("the topic {0} has lost records")]
    Shortened(String),
    /// Another producer has written to the topic, or the journal has lost its end.
    #[error("the topic {0} has records that no transaction of its table has written")]
    ForeignRecords(String),
    /// A row or an entry of the journal does not have its format.
    #[error("a record of the table is damaged, or a later release has written it")]
    Unreadable,
}

impl From<Error> for sql_values::Error {
    fn from(error: Error) -> Self {
        let (code, hint) = match error {
            Error::Cluster(_) | Error::Disk(_) => {
                ("58000", "Nothing was changed. Try again later.")
            }
            Error::DamagedCopy => ("58000", "Stop the server, and delete its state folder."),
            Error::Loss(Loss::Deleted(_)) | Error::DamagedTable(Loss::Deleted(_)) => (
                "55000",
                "If the brokers keep the topic, `mainstem undo topic` brings it back. Otherwise \
                 drop the table and create it again, or run REFRESH TABLE if a source writes it.",
            ),
            Error::Loss(_) | Error::DamagedTable(_) => (
                "55000",
                "REFRESH TABLE copies a source's table again, and accepts the remaining rows of \
                 any other. If that fails too, drop the table and create it again. The schema \
                 topics shows the records that are left.",
            ),
            Error::AlteredSince | Error::BeforeHistory | Error::CompactedHistory => (
                "55000",
                "Choose a later time, or take the rows from a copy that \
                 `mainstem backup restore-topic --as` makes.",
            ),
            Error::Stopped(_) | Error::UnknownRow | Error::UnreadableCondition => {
                ("55000", "The other tables of its source go on.")
            }
            Error::Conflict
            | Error::ExpiredChanges
            | Error::PastHold
            | Error::NoCommonMoment
            | Error::NewerVersion
            | Error::ChangedColumn(_) => ("40001", "Run the transaction again."),
            Error::Dropped => ("42P01", "Another session has dropped it."),
            Error::InDoubt(_) => ("40003", "Read the table to find out."),
            Error::DuplicateKey(_) => ("23505", "Correct the row, or choose another key."),
            Error::Host(error) => return error,
            Error::TooLarge { .. } => ("54000", "Store large values elsewhere."),
        };

        let first: &dyn std::error::Error = &error;
        let causes = std::iter::successors(Some(first), |it| (*it).source());
        let message = Vec::from_iter(causes.map(ToString::to_string)).join(": ");
        Self::new(SqlState(code), message).with_hint(hint)
    }
}
