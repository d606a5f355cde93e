//! Errors with PostgreSQL's codes.
use std::fmt;

/// The result of anything in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error code of five characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlState(pub &'static str);

#[expect(
    missing_docs,
    reason = "the names are those of PostgreSQL's conditions"
)]
impl SqlState {
    pub const FEATURE_NOT_SUPPORTED: Self = Self("0A000");
    pub const CARDINALITY_VIOLATION: Self = Self("21000");
    pub const DATA_EXCEPTION: Self = Self("22000");
    pub const STRING_DATA_RIGHT_TRUNCATION: Self = Self("22001");
    pub const NUMERIC_VALUE_OUT_OF_RANGE: Self = Self("22003");
    pub const NULL_VALUE_NOT_ALLOWED: Self = Self("22004");
    pub const INVALID_DATETIME_FORMAT: Self = Self("22007");
    pub const DATETIME_FIELD_OVERFLOW: Self = Self("22008");
    pub const INVALID_TIME_ZONE_DISPLACEMENT: Self = Self("22009");
    pub const SUBSTRING_ERROR: Self = Self("22011");
    pub const DIVISION_BY_ZERO: Self = Self("22012");
    pub const INVALID_FRAME_SIZE: Self = Self("22013");
    pub const INVALID_ARGUMENT_FOR_NTILE: Self = Self("22014");
    pub const INTERVAL_FIELD_OVERFLOW: Self = Self("22015");
    pub const INVALID_ARGUMENT_FOR_NTH_VALUE: Self = Self("22016");
    pub const INVALID_REGULAR_EXPRESSION: Self = Self("2201B");
    pub const INVALID_ARGUMENT_FOR_LOGARITHM: Self = Self("2201E");
    pub const INVALID_ARGUMENT_FOR_POWER: Self = Self("2201F");
    pub const INVALID_ARGUMENT_FOR_WIDTH_BUCKET: Self = Self("2201G");
    pub const INVALID_ROW_COUNT_IN_LIMIT: Self = Self("2201W");
    pub const INVALID_ROW_COUNT_IN_OFFSET: Self = Self("2201X");
    pub const CHARACTER_NOT_IN_REPERTOIRE: Self = Self("22021");
    pub const INVALID_PARAMETER_VALUE: Self = Self("22023");
    pub const INVALID_ESCAPE_SEQUENCE: Self = Self("22025");
    pub const ARRAY_SUBSCRIPT_ERROR: Self = Self("2202E");
    pub const INVALID_TEXT_REPRESENTATION: Self = Self("22P02");
    pub const UNTRANSLATABLE_CHARACTER: Self = Self("22P05");
    pub const INVALID_SCHEMA_NAME: Self = Self("3F000");
    pub const SYNTAX_ERROR: Self = Self("42601");
    pub const DUPLICATE_COLUMN: Self = Self("42701");
    pub const AMBIGUOUS_COLUMN: Self = Self("42702");
    pub const UNDEFINED_COLUMN: Self = Self("42703");
    pub const UNDEFINED_OBJECT: Self = Self("42704");
    pub const DUPLICATE_ALIAS: Self = Self("42712");
    pub const AMBIGUOUS_FUNCTION: Self = Self("42725");
    pub const GROUPING_ERROR: Self = Self("42803");
    pub const DATATYPE_MISMATCH: Self = Self("42804");
    pub const WRONG_OBJECT_TYPE: Self = Self("42809");
    pub const CANNOT_COERCE: Self = Self("42846");
    pub const UNDEFINED_FUNCTION: Self = Self("42883");
    pub const UNDEFINED_TABLE: Self = Self("42P01");
    pub const UNDEFINED_PARAMETER: Self = Self("42P02");
    pub const INVALID_COLUMN_REFERENCE: Self = Self("42P10");
    pub const INDETERMINATE_DATATYPE: Self = Self("42P18");
    pub const INVALID_RECURSION: Self = Self("42P19");
    pub const WINDOWING_ERROR: Self = Self("42P20");
    pub const OUT_OF_MEMORY: Self = Self("53200");
    pub const PROGRAM_LIMIT_EXCEEDED: Self = Self("54000");
    pub const STATEMENT_TOO_COMPLEX: Self = Self("54001");
    pub const TOO_MANY_COLUMNS: Self = Self("54011");
    pub const QUERY_CANCELED: Self = Self("57014");
}

/// Why a query failed.
#[derive(Clone, Debug)]
pub struct Error(Box<Details>);

#[derive(Clone, Debug)]
struct Details {
    code: SqlState,
    message: String,
    hint: Option<String>,
    offset: Option<usize>,
}

/// A message can quote a value of any length.
const MAX_MESSAGE_BYTES: usize = 2000;

impl Error {
    /// Returns an error without a hint or a position.
    pub fn new(code: SqlState, message: impl fmt::Display) -> Self {
        Self::formatted(code, format_args!("{message}"))
    }

    #[cold]
    pub(crate) fn formatted(code: SqlState, message: fmt::Arguments<'_>) -> Self {
        let mut message = fmt::format(message);
        if message.len() > MAX_MESSAGE_BYTES {
            message = format!(
                "{}...",
                &message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)]
            );
        }
        Self(Box::new(Details {
            code,
            message,
            hint: None,
            offset: None,
        }))
    }

    /// Adds the next step for the user.
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    /// Sets the offset of the cause in the query's text, in bytes, unless the error has one.
    pub fn at(mut self, offset: usize) -> Self {
        self.0.offset.get_or_insert(offset);
        self
    }

    /// Returns the SQLSTATE.
    pub fn code(&self) -> SqlState {
        self.0.code
    }

    /// Returns what failed.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// Returns the next step for the user.
    pub fn hint(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }

    /// Returns the offset of the cause in the query's text, in bytes from 0.
    pub fn offset(&self) -> Option<usize> {
        self.0.offset
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.message())
    }
}

impl std::error::Error for Error {}

/// Makes an error from the name of its code and a format string.
macro_rules! error {
    ($code:ident, $($message:tt)+) => {
        $crate::Error::formatted($crate::SqlState::$code, format_args!($($message)+))
    };
}

/// Returns an error from the function. `CODE @ offset` gives it a position.
macro_rules! fail {
    ($code:ident $(@ $at:expr)?, $($message:tt)+) => {
        return Err($crate::error::error!($code, $($message)+)$(.at($at))?)
    };
}

pub(crate) use {error, fail};
