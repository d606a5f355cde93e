//! The errors of sessions, beside those of queries.
use query::{Error, SqlState};

/// The SQLSTATEs that [`SqlState`] has no name for.
#[expect(
    missing_docs,
    reason = "the names are those of PostgreSQL's conditions"
)]
pub mod codes {
    use query::SqlState;

    pub const SUCCESSFUL_COMPLETION: SqlState = SqlState("00000");
    pub const WARNING: SqlState = SqlState("01000");
    pub const CONNECTION_FAILURE: SqlState = SqlState("08006");
    pub const PROTOCOL_VIOLATION: SqlState = SqlState("08P01");
    pub const INVALID_BINARY_REPRESENTATION: SqlState = SqlState("22P03");
    pub const BAD_COPY_FILE_FORMAT: SqlState = SqlState("22P04");
    pub const ACTIVE_TRANSACTION: SqlState = SqlState("25001");
    pub const READ_ONLY_TRANSACTION: SqlState = SqlState("25006");
    pub const NO_ACTIVE_TRANSACTION: SqlState = SqlState("25P01");
    pub const IN_FAILED_TRANSACTION: SqlState = SqlState("25P02");
    pub const IDLE_TRANSACTION_TIMEOUT: SqlState = SqlState("25P03");
    pub const INVALID_STATEMENT_NAME: SqlState = SqlState("26000");
    pub const INVALID_AUTHORIZATION: SqlState = SqlState("28000");
    pub const INVALID_PASSWORD: SqlState = SqlState("28P01");
    pub const DEPENDENT_OBJECTS_STILL_EXIST: SqlState = SqlState("2BP01");
    pub const INVALID_CURSOR_NAME: SqlState = SqlState("34000");
    pub const INVALID_SAVEPOINT: SqlState = SqlState("3B001");
    pub const SERIALIZATION_FAILURE: SqlState = SqlState("40001");
    pub const INVALID_STATEMENT: SqlState = SqlState("42000");
    pub const INSUFFICIENT_PRIVILEGE: SqlState = SqlState("42501");
    pub const INVALID_NAME: SqlState = SqlState("42602");
    pub const DUPLICATE_CURSOR: SqlState = SqlState("42P03");
    pub const DUPLICATE_STATEMENT: SqlState = SqlState("42P05");
    pub const DUPLICATE_SCHEMA: SqlState = SqlState("42P06");
    pub const DUPLICATE_TABLE: SqlState = SqlState("42P07");
    pub const INVALID_TABLE_DEFINITION: SqlState = SqlState("42P16");
    pub const DISK_FULL: SqlState = SqlState("53100");
    pub const TOO_MANY_CONNECTIONS: SqlState = SqlState("53300");
    pub const CONFIGURATION_LIMIT_EXCEEDED: SqlState = SqlState("53400");
    pub const NOT_IN_PREREQUISITE_STATE: SqlState = SqlState("55000");
    pub const CANNOT_CHANGE_PARAMETER: SqlState = SqlState("55P02");
    pub const ADMIN_SHUTDOWN: SqlState = SqlState("57P01");
    pub const CANNOT_CONNECT_NOW: SqlState = SqlState("57P03");
    pub const SYSTEM_ERROR: SqlState = SqlState("58000");
    pub const INTERNAL_ERROR: SqlState = SqlState("XX000");
}

/// Returns the error of a statement that has panicked. The panic's own text can quote a record.
pub fn internal_error() -> Error {
    Error::new(
        codes::INTERNAL_ERROR,
        "the statement has failed because of a bug in the server",
    )
    .with_hint("The server's log has the details. Please report them.")
}

/// Drivers know this message, and prepare their statement again.
pub(crate) const CHANGED_RESULT: &str = "cached plan must not change result type";

pub(crate) fn unsupported(what: &str) -> Error {
    Error::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!("{what} is not supported"),
    )
}

pub(crate) fn violation(message: &str) -> Error {
    Error::new(codes::PROTOCOL_VIOLATION, message)
}

pub(crate) fn missing(code: SqlState, kind: &str, name: &str) -> Error {
    Error::new(code, format!("{kind} \"{name}\" does not exist"))
}

/// Returns an error without its position.
pub fn without_offset(error: &Error) -> Error {
    let copy = Error::new(error.code(), error.message());
    match error.hint() {
        Some(hint) => copy.with_hint(hint),
        None => copy,
    }
}

/// Moves the offset of an error in a part of a text, which begins at `start`.
pub fn shifted(error: Error, start: usize) -> Error {
    match error.offset() {
        Some(offset) => without_offset(&error).at(start + offset),
        None => error,
    }
}
