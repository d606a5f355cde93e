//! The error messages of responses.
use wire::Text;

/// Returns the beginning of a message. An id that it quotes can itself be as long as a string may
/// be.
pub(crate) fn error_message(message: impl std::fmt::Display) -> Text {
    Text::from(format!("{:.2000}", message.to_string()))
}
