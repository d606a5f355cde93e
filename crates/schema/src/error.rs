/// Why a value cannot be read or written, or a schema cannot be fetched.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The schema is damaged, or says something that this format or Kafka Connect cannot express.
    #[error("the schema cannot be used: {0}")]
    Schema(String),
    /// The bytes or the value are not what the schema says.
    #[error("{0}")]
    Data(String),
    /// The registry does not have the requested schema or subject.
    #[error("the schema registry has no {0}")]
    NotFound(String),
    /// The registry refused a request, for example because a schema is not compatible with the one
    /// before.
    #[error("the schema registry refused the request with {code}: {message}")]
    Refused {
        /// The registry's error code.
        code: i64,
        /// The registry's explanation.
        message: String,
    },
    /// The registry did not respond. The same request may succeed later.
    #[error("the schema registry at {url} {reason}")]
    Unreachable {
        /// The address of the registry, without credentials.
        url: String,
        /// What went wrong.
        reason: String,
    },
    /// A setting of the client is wrong.
    #[error("{0}")]
    Setting(String),
}

impl Error {
    pub(crate) fn schema(text: impl Into<String>) -> Self {
        Self::Schema(text.into())
    }

    pub(crate) fn data(text: impl Into<String>) -> Self {
        Self::Data(text.into())
    }

    /// Names the field whose value or schema is wrong. Each level of a nested value adds its own.
    #[cold]
    pub(crate) fn in_field(mut self, name: &str) -> Self {
        /// A type that contains itself can repeat a long name many times.
        const MAX_MESSAGE_BYTES: usize = 2000;
        if let Self::Data(text) | Self::Schema(text) = &mut self
            && text.len() < MAX_MESSAGE_BYTES
        {
            text.insert_str(0, &format!("field `{name}`: "));
        }
        self
    }

    /// Whether the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::Unreachable { .. })
    }
}

impl From<crate::json::Error> for Error {
    fn from(error: crate::json::Error) -> Self {
        Self::Data(error.to_string())
    }
}

impl From<crate::data::Error> for Error {
    fn from(error: crate::data::Error) -> Self {
        Self::Schema(error.to_string())
    }
}
