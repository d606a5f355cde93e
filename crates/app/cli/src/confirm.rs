//! Asks before something that cannot be undone. Only people are asked, never scripts.
use std::io::{self, IsTerminal, Write as _};
use terminal::visible;

/// Whether a person can read a question and answer it.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Whether a person typed this very command and can be asked. An interactive shell gives each
/// command a process group of its own; what a script runs stays in the script's group, and must not
/// stop at a question.
pub(crate) fn is_typed() -> bool {
    can_ask() && host::process::leads_group()
}

/// Asks the question. Any answer except `y` and `yes` means no.
pub(crate) fn is_confirmed(question: &str) -> bool {
    let _ = write!(io::stderr(), "{} [y/N] ", visible(question));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).is_ok()
        && ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}
