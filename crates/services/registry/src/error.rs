//! Pure: the errors of the REST API. Clients match their codes and the first words of their
//! messages, so those are Confluent's.

use std::fmt::Display;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    /// The HTTP status, or that status with two more digits.
    pub(crate) code: u32,
    pub(crate) message: String,
    /// Whether a schema references one that this server does not know. The leader may know it.
    pub(crate) is_missing_reference: bool,
}

pub(crate) type Result<T, E = ApiError> = std::result::Result<T, E>;

const INVALID_SCHEMA: u32 = 42201;
pub(crate) const UNKNOWN_LEADER: u32 = 50004;

impl ApiError {
    pub(crate) fn new(code: u32, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            is_missing_reference: false,
        }
    }

    pub(crate) fn status(&self) -> u16 {
        u16::try_from(if self.code < 1000 {
            self.code
        } else {
            self.code / 100
        })
        .unwrap_or(500)
    }

    pub(crate) fn is_invalid_schema(&self) -> bool {
        self.code == INVALID_SCHEMA
    }

    pub(crate) fn missing_reference(subject: &str, version: i32) -> Self {
        let advice = "register that schema first";
        let details = format!(
            "No schema reference found for subject \"{subject}\" and version {version}; {advice}"
        );
        Self {
            is_missing_reference: true,
            ..Self::invalid_schema(details)
        }
    }

    pub(crate) fn subject_not_found(subject: &str) -> Self {
        Self::new(40401, format!("Subject '{subject}' not found."))
    }

    pub(crate) fn version_not_found(version: i32) -> Self {
        Self::new(40402, format!("Version {version} not found."))
    }

    pub(crate) fn schema_not_found() -> Self {
        Self::new(40403, "Schema not found")
    }

    pub(crate) fn id_not_found(id: impl Display) -> Self {
        Self::new(40403, format!("Schema {id} not found"))
    }

    pub(crate) fn incompatible(subject: &str, details: &[String]) -> Self {
        let start = "Schema being registered is incompatible with an earlier schema for subject";
        Self::new(
            409,
            format!("{start} \"{subject}\", details: [{}]", details.join(", ")),
        )
    }

    pub(crate) fn invalid_schema(details: impl Display) -> Self {
        Self::new(
            INVALID_SCHEMA,
            format!("Invalid schema, details: {details}"),
        )
    }

    pub(crate) fn invalid_version(version: &str) -> Self {
        let allowed = "Allowed values are between [1, 2^31-1] and the string \"latest\"";
        Self::new(
            42202,
            format!("The specified version '{version}' is not a valid version id. {allowed}"),
        )
    }

    pub(crate) fn not_permitted(message: impl Into<String>) -> Self {
        Self::new(42205, message)
    }

    /// For a feature of Confluent's registry that this one lacks.
    pub(crate) fn unsupported(what: impl Display) -> Self {
        Self::not_permitted(format!("This registry does not support {what}"))
    }

    pub(crate) fn invalid_subject(subject: &str) -> Self {
        Self::new(
            42208,
            format!(
                "The specified subject '{}' is not valid.",
                subject.escape_debug()
            ),
        )
    }

    pub(crate) fn too_large(details: impl Display) -> Self {
        Self::new(
            42209,
            format!("Register operation failed because schema is too large: {details}"),
        )
    }

    pub(crate) fn store(details: impl Display) -> Self {
        Self::new(50001, format!("Error in the backend data store: {details}"))
    }

    pub(crate) fn timeout(details: impl Display) -> Self {
        Self::new(50002, format!("Operation timed out: {details}"))
    }

    pub(crate) fn unknown_leader(details: impl Display) -> Self {
        Self::new(UNKNOWN_LEADER, format!("Leader not known: {details}"))
    }
}
