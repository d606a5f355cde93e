/// Why a schema or a value cannot be built. The words are those of Kafka Connect's own classes,
/// which people search for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Two fields of a struct have this name.
    #[error("Cannot create field because of field name duplication {0}")]
    DuplicateField(String),
    /// The struct has no field with this name.
    #[error("{0} is not a valid field name")]
    UnknownField(String),
    /// A value is null, and its schema is not optional.
    #[error("Invalid value: null used for required {place}, schema type: {expected}")]
    NullForRequired {
        /// Where the value is, such as `field: "id"`.
        place: String,
        /// The name of the schema's type.
        expected: &'static str,
    },
    /// A value does not have the type of its schema.
    #[error(
        "Invalid Java object for schema{schema} with type {expected}: class {found} for {place}"
    )]
    WrongType {
        /// The name of the schema in quotes, after a space. Empty if it has none.
        schema: String,
        /// The name of the schema's type.
        expected: &'static str,
        /// The Java class of the value.
        found: &'static str,
        /// Where the value is, such as `field: "id"`.
        place: String,
    },
    /// A default is not a value of its schema.
    #[error("Invalid default value: {0}")]
    InvalidDefault(Box<Error>),
    /// A field path has a backtick that is never closed.
    #[error(
        "Incomplete backtick pair in path: [{path}], consider adding a backslash before backtick \
         at position {position} to escape it"
    )]
    OpenBacktick {
        /// The whole path.
        path: String,
        /// The index of the backtick, in characters.
        position: usize,
    },
    /// This text cannot be parsed as a decimal.
    #[error("`{0}` is not a decimal number")]
    NotADecimal(String),
}
