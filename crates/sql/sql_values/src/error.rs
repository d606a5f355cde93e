//! Errors with PostgreSQL's codes.
use std::fmt;

/// The result of anything in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error code of five characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlState(pub &'static str);

macro_rules! codes {
    ($($name:ident = $code:literal,)+) => {
        impl SqlState {
            $(
                #[doc = concat!("PostgreSQL's condition ", $code, ".")]
                pub const $name: Self = Self($code);
            )+

            /// Returns the state for a stored code. One that this release lacks is a data exception.
            pub fn from_code(code: &str) -> Self {
                match code {
                    $($code => Self::$name,)+
                    _ => Self::DATA_EXCEPTION,
                }
            }
        }
    };
}

codes! {
    FEATURE_NOT_SUPPORTED = "0A000",
    CARDINALITY_VIOLATION = "21000",
    DATA_EXCEPTION = "22000",
    STRING_DATA_RIGHT_TRUNCATION = "22001",
    NUMERIC_VALUE_OUT_OF_RANGE = "22003",
    NULL_VALUE_NOT_ALLOWED = "22004",
    INVALID_DATETIME_FORMAT = "22007",
    DATETIME_FIELD_OVERFLOW = "22008",
    INVALID_TIME_ZONE_DISPLACEMENT = "22009",
    SUBSTRING_ERROR = "22011",
    DIVISION_BY_ZERO = "22012",
    INVALID_FRAME_SIZE = "22013",
    INVALID_ARGUMENT_FOR_NTILE = "22014",
    INTERVAL_FIELD_OVERFLOW = "22015",
    INVALID_ARGUMENT_FOR_NTH_VALUE = "22016",
    INVALID_REGULAR_EXPRESSION = "2201B",
    INVALID_ARGUMENT_FOR_LOGARITHM = "2201E",
    INVALID_ARGUMENT_FOR_POWER = "2201F",
    INVALID_ARGUMENT_FOR_WIDTH_BUCKET = "2201G",
    INVALID_ROW_COUNT_IN_LIMIT = "2201W",
    INVALID_ROW_COUNT_IN_OFFSET = "2201X",
    CHARACTER_NOT_IN_REPERTOIRE = "22021",
    INVALID_PARAMETER_VALUE = "22023",
    INVALID_ESCAPE_SEQUENCE = "22025",
    ARRAY_SUBSCRIPT_ERROR = "2202E",
    INVALID_JSON_SUBSCRIPT = "22033",
    NON_NUMERIC_JSON_ITEM = "22036",
    SINGLETON_JSON_ITEM_REQUIRED = "22038",
    JSON_ARRAY_NOT_FOUND = "22039",
    JSON_MEMBER_NOT_FOUND = "2203A",
    JSON_NUMBER_NOT_FOUND = "2203B",
    JSON_OBJECT_NOT_FOUND = "2203C",
    INVALID_TEXT_REPRESENTATION = "22P02",
    UNTRANSLATABLE_CHARACTER = "22P05",
    NOT_NULL_VIOLATION = "23502",
    UNIQUE_VIOLATION = "23505",
    CHECK_VIOLATION = "23514",
    INVALID_SCHEMA_NAME = "3F000",
    SYNTAX_ERROR = "42601",
    DUPLICATE_COLUMN = "42701",
    AMBIGUOUS_COLUMN = "42702",
    UNDEFINED_COLUMN = "42703",
    UNDEFINED_OBJECT = "42704",
    DUPLICATE_ALIAS = "42712",
    AMBIGUOUS_FUNCTION = "42725",
    GROUPING_ERROR = "42803",
    DATATYPE_MISMATCH = "42804",
    WRONG_OBJECT_TYPE = "42809",
    CANNOT_COERCE = "42846",
    UNDEFINED_FUNCTION = "42883",
    GENERATED_ALWAYS = "428C9",
    UNDEFINED_TABLE = "42P01",
    UNDEFINED_PARAMETER = "42P02",
    INVALID_COLUMN_REFERENCE = "42P10",
    INDETERMINATE_DATATYPE = "42P18",
    INVALID_RECURSION = "42P19",
    WINDOWING_ERROR = "42P20",
    OUT_OF_MEMORY = "53200",
    PROGRAM_LIMIT_EXCEEDED = "54000",
    STATEMENT_TOO_COMPLEX = "54001",
    TOO_MANY_COLUMNS = "54011",
    QUERY_CANCELED = "57014",
}

impl SqlState {
    /// Whether it is in the class of data exceptions, or in that of cardinality violations.
    pub fn is_caused_by_data(self) -> bool {
        matches!(self.0.get(..2), Some("21" | "22"))
    }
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

    /// Returns an error for the macros, with little code where it is called.
    #[cold]
    pub fn formatted(code: SqlState, message: fmt::Arguments<'_>) -> Self {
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
#[macro_export]
macro_rules! error {
    ($code:ident, $($message:tt)+) => {
        $crate::Error::formatted($crate::SqlState::$code, format_args!($($message)+))
    };
}

/// Returns an error from the function. `CODE @ offset` gives it a position.
#[macro_export]
macro_rules! fail {
    ($code:ident $(@ $at:expr)?, $($message:tt)+) => {
        return Err($crate::error!($code, $($message)+)$(.at($at))?)
    };
}

pub use {error, fail};
