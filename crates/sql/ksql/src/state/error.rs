//! Why the engine rejects a statement. Test files of users compare these messages, so their words must stay.
use ksql_plan::{catalogue::Format, text::Error};

/// Why the engine rejects a statement.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StatementError {
    /// The statement cannot be parsed.
    #[error(transparent)]
    Syntax(Error),
    /// The statement cannot be planned, or does not fit the cluster's topics.
    #[error(transparent)]
    Invalid(#[from] Error),
    /// The stream, table, function or query that the statement describes or controls does not exist.
    #[error(transparent)]
    NotFound(Error),
    /// The statement sets an unknown or refused setting, or gives it an invalid value.
    #[error(transparent)]
    Setting(Error),
    /// `ksql.insert.into.values.enabled` is false.
    #[error(
        "The server has disabled INSERT INTO ... VALUES functionality. To enable it, restart your ksqlDB server with \
         'ksql.insert.into.values.enabled'=true"
    )]
    InsertsDisabled,
    /// The statement would start more persistent queries than this limit.
    #[error(
        "Not executing the statement as it would cause the number of active, persistent queries to exceed the configured \
         limit of {0}. TERMINATE a query, or increase 'ksql.query.persistent.active.limit' in the server's file."
    )]
    TooManyQueries(usize),
    /// A running query has this id.
    #[error("Query ID '{0}' already exists.")]
    QueryIdInUse(String),
    /// DELETE TOPIC was given for this read-only source.
    #[error("Cannot delete topic for read-only source: {0}")]
    ReadOnlySource(String),
    /// The statement uses this format, and the server has no schema registry.
    #[error("The format {0} needs a schema registry.")]
    NeedsRegistry(Format),
    /// SELECT and PRINT are run with `Server::select`.
    #[error(
        "The following statement types should be issued to the websocket endpoint '/query':\n\t* PRINT\n\t* SELECT"
    )]
    NeedsQueryEndpoint,
}

impl From<StatementError> for Error {
    fn from(error: StatementError) -> Self {
        match error {
            StatementError::Syntax(error)
            | StatementError::Invalid(error)
            | StatementError::NotFound(error)
            | StatementError::Setting(error) => error,
            StatementError::NeedsRegistry(_) => Self::new(error.to_string())
                .advise("Start the server with the setting ksql.schema.registry.url."),
            other => Self::new(other.to_string()),
        }
    }
}
