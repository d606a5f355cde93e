//! Why a store or a login has failed, and whether another attempt can help.

use std::{error::Error as StdError, iter::successors};

/// Maximum number of characters of a response that an error shows.
const MAX_SHOWN: usize = 500;

/// A failed request. The message has no secret.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// What the caller can do about it.
    pub kind: ErrorKind,
    message: String,
}

/// The kinds of [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// There is no such object.
    NotFound,
    /// The name is taken.
    Exists,
    /// Wrong settings, credentials or permissions.
    Refused,
    /// An outage.
    Unavailable,
}

/// The result of a request.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: String) -> Self {
        Self { kind, message }
    }

    /// Returns an error of the kind [`ErrorKind::Refused`].
    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Refused, message.into())
    }

    /// Returns an error of the kind [`ErrorKind::Unavailable`].
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Unavailable, message.into())
    }

    /// Puts `context` before the message.
    pub(crate) fn within(self, context: &str) -> Self {
        Self::new(self.kind, format!("{context}: {self}"))
    }

    /// Carries the error of a login through the library.
    pub(crate) fn into_library(self) -> object_store::Error {
        object_store::Error::Generic {
            store: "login",
            source: Box::new(self),
        }
    }

    /// The library gives most responses only as text, which has the key before them.
    pub(crate) fn of_library(error: &object_store::Error) -> Self {
        use object_store::Error::{AlreadyExists, NotFound, PermissionDenied, Unauthenticated};
        let causes = || successors(error.source(), |&cause| cause.source());
        if let Some(login) = causes().find_map(|cause| cause.downcast_ref::<Self>()) {
            return login.clone();
        }

        let text = error.to_string();
        let root = causes().last().map(ToString::to_string).unwrap_or_default();
        if root.starts_with("invalid peer certificate") {
            return Self::refused(format!(
                "{root}; check the host name, or name the issuer's certificate in SSL_CERT_FILE"
            ));
        }

        let response = text
            .rsplit_once(" - Server returned ")
            .map_or("", |(_, response)| response);
        let status = response
            .strip_prefix("non-2xx status code: ")
            .and_then(|rest| rest.get(..3));
        let kind = match (error, status, element(response, "Code")) {
            (_, _, Some(code)) if is_throttling(code) => ErrorKind::Unavailable,
            (_, _, Some("RequestTimeout" | "PendingCopyOperation")) => ErrorKind::Unavailable,
            (_, _, Some("NoSuchBucket" | "ContainerNotFound"))
            | (_, Some("400" | "401" | "403" | "407" | "501"), _) => ErrorKind::Refused,
            (NotFound { .. }, ..) => ErrorKind::NotFound,
            (AlreadyExists { .. }, ..) => ErrorKind::Exists,
            (PermissionDenied { .. } | Unauthenticated { .. }, ..) => ErrorKind::Refused,
            _ if text.contains(" - Received redirect") => ErrorKind::Refused,
            _ => ErrorKind::Unavailable,
        };

        let plain = || {
            if text.contains(&root) {
                excerpt(&text)
            } else {
                format!("{}: {}", excerpt(&text), excerpt(&root))
            }
        };
        Self::new(kind, xml_reason(response).unwrap_or_else(plain))
    }
}

/// Whether an error code of AWS asks the client to slow down. Many services send these with the
/// status 400, and S3 passes those of KMS on.
pub fn is_throttling(code: &str) -> bool {
    matches!(
        code.trim_start_matches("KMS."),
        "BandwidthLimitExceeded"
            | "RequestLimitExceeded"
            | "RequestThrottled"
            | "RequestThrottledException"
            | "SlowDown"
            | "ThrottledException"
            | "Throttling"
            | "ThrottlingException"
            | "TooManyRequestsException"
    )
}

/// Returns the text of the first XML element with this name.
pub(crate) fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    Some(
        xml.split_once(&format!("<{name}>"))?
            .1
            .split_once('<')?
            .0
            .trim(),
    )
}

/// Returns the code and the message of an error in XML.
pub(crate) fn xml_reason(xml: &str) -> Option<String> {
    let message = element(xml, "Message").and_then(|message| message.lines().next());
    Some(excerpt(&format!(
        "{}: {}",
        element(xml, "Code")?,
        message.unwrap_or_default()
    )))
}

pub(crate) fn excerpt(text: &str) -> String {
    text.trim().chars().take(MAX_SHOWN).collect()
}
