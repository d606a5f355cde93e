use crate::removed::why_removed;

/// Why a setting was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No setting has this key.
    #[error("unknown setting `{key}`{}", suggestion(.key, *.nearest))]
    UnknownKey {
        /// The key of the setting.
        key: String,
        /// The most similar known key.
        nearest: Option<&'static str>,
    },
    /// The value has the wrong type, or is out of bounds.
    #[error("`{key}` cannot be `{value}`: expected {expected}")]
    BadValue {
        /// The key of the setting.
        key: String,
        /// The value, or `[hidden]` for a password.
        value: String,
        /// A description of the allowed values.
        expected: String,
    },
    /// A required setting is not set.
    #[error("`{key}` is required")]
    Missing {
        /// The key of the setting.
        key: String,
    },
    /// The setting cannot change at run time.
    #[error(
        "`{key}` cannot be changed while the broker runs; change it in the broker's file and \
         restart the broker"
    )]
    ReadOnly {
        /// The key of the setting.
        key: String,
    },
    /// The setting cannot be changed for the whole cluster at once.
    #[error("`{key}` can be changed only for one broker at a time, not for the whole cluster")]
    PerBrokerOnly {
        /// The key of the setting.
        key: String,
    },
    /// The setting can be changed only for one listener at a time.
    #[error(
        "`{key}` can be changed only for one listener at a time, as `listener.name.NAME.{key}`"
    )]
    NeedsListenerPrefix {
        /// The key of the setting.
        key: String,
    },
    /// Two settings contradict each other.
    #[error("`{first}` and `{second}` contradict each other: {reason}")]
    Conflict {
        /// The key of one setting.
        first: String,
        /// The key of the other.
        second: String,
        /// What is wrong.
        reason: String,
    },
    /// A properties file cannot be parsed.
    #[error("line {line}: {reason}")]
    Syntax {
        /// The number of the line.
        line: usize,
        /// What is wrong.
        reason: String,
    },
}

impl Error {
    pub(crate) fn bad_value(key: &str, value: &str, expected: &str) -> Self {
        Self::BadValue {
            key: key.to_owned(),
            value: value.to_owned(),
            expected: expected.to_owned(),
        }
    }

    pub(crate) fn conflict(first: &str, second: &str, reason: &str) -> Self {
        Self::Conflict {
            first: first.to_owned(),
            second: second.to_owned(),
            reason: reason.to_owned(),
        }
    }
}

fn suggestion(key: &str, nearest: Option<&str>) -> String {
    match (why_removed(key), nearest) {
        (Some(reason), _) => format!(": {reason}"),
        (None, Some(nearest)) => format!(", did you mean `{nearest}`?"),
        (None, None) => String::new(),
    }
}
