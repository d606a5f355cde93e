/// Why bytes are not what they should be. Nothing was consumed that the caller could use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input ends inside a value.
    #[error("{needed} bytes are needed and {remaining} remain")]
    UnexpectedEnd {
        /// Bytes that the value has.
        needed: usize,
        /// Bytes that the input still has.
        remaining: usize,
    },
    /// A length is negative, and is not the one that stands for null.
    #[error("length {0} is negative")]
    NegativeLength(i32),
    /// A string has more than [`MAX_STRING_BYTES`](crate::MAX_STRING_BYTES) bytes.
    #[error("string of {0} bytes is longer than {max}", max = crate::MAX_STRING_BYTES)]
    StringTooLong(usize),
    /// An array claims more elements than are allowed or than the input can hold.
    #[error("array of {count} elements is longer than {limit}")]
    TooManyElements {
        /// Elements that the array claims.
        count: usize,
        /// Maximum number of elements.
        limit: usize,
    },
    /// A struct claims more tagged fields than are allowed or than the input can hold.
    #[error("{count} tagged fields are more than {limit}")]
    TooManyTaggedFields {
        /// Tagged fields that the struct claims.
        count: usize,
        /// Maximum number of tagged fields.
        limit: usize,
    },
    /// A string is not UTF-8.
    #[error("string is not UTF-8")]
    InvalidUtf8,
    /// A variable-length integer has more bytes than its type allows.
    #[error("variable-length integer does not end within its width")]
    VarintTooLong,
    /// A field that is not nullable is null.
    #[error("null where a value is required")]
    UnexpectedNull,
    /// This many bytes follow the end of the message.
    #[error("{0} bytes follow the end")]
    TrailingBytes(usize),
    /// The message does not have the version.
    #[error("{message} has no version {version}")]
    UnsupportedVersion {
        /// Name of the message.
        message: &'static str,
        /// The version that was asked for.
        version: i16,
    },
    /// A number stands for no known case.
    #[error("{what} is {value}, which is not one of its values")]
    InvalidValue {
        /// What the number stands for.
        what: &'static str,
        /// The number.
        value: i64,
    },
}

/// Why a value has no encoding. This is a mistake of the caller, never of the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// A string has more than [`MAX_STRING_BYTES`](crate::MAX_STRING_BYTES) bytes.
    #[error("string of {0} bytes is longer than {max}", max = crate::MAX_STRING_BYTES)]
    StringTooLong(usize),
    /// A field of bytes is too long for a 32-bit length.
    #[error("{0} bytes do not fit a 32-bit length")]
    TooManyBytes(usize),
    /// An array is too long for a 32-bit length.
    #[error("array of {0} elements does not fit a 32-bit length")]
    TooManyElements(usize),
    /// The message does not have the version.
    #[error("{message} has no version {version}")]
    UnsupportedVersion {
        /// Name of the message.
        message: &'static str,
        /// The version that was asked for.
        version: i16,
    },
    /// A field is set that the version lacks, and that is not ignorable.
    #[error("{message} version {version} has no field `{field}`, and it is set")]
    FieldNotInVersion {
        /// Name of the message.
        message: &'static str,
        /// Name of the field.
        field: &'static str,
        /// The version that was asked for.
        version: i16,
    },
    /// A field is null, and the version does not allow that.
    #[error("{message} version {version} cannot hold null in `{field}`")]
    NullInVersion {
        /// Name of the message.
        message: &'static str,
        /// Name of the field.
        field: &'static str,
        /// The version that was asked for.
        version: i16,
    },
}
