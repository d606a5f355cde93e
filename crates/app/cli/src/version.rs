//! The version that the program prints.
use std::sync::OnceLock;

const NUMBER: &str = env!("CARGO_PKG_VERSION");

static WITH_COMMIT: OnceLock<String> = OnceLock::new();

/// Adds the commit of the build to the version, unless it is empty. Only the first one counts.
///
/// The binary passes it in, so that a new commit does not compile this crate again.
pub fn set_commit(commit: &str) {
    if !commit.is_empty() {
        WITH_COMMIT.get_or_init(|| format!("{NUMBER} ({commit})"));
    }
}

/// Returns the version number, and the commit if it is known.
pub(crate) fn text() -> &'static str {
    WITH_COMMIT.get().map_or(NUMBER, String::as_str)
}
