//! The note with which a debug build warns that its speed means nothing.

/// Returns the note, or `None` in an optimised build.
pub(super) fn unoptimised() -> Option<&'static str> {
    cfg!(debug_assertions).then_some(
        "This build is not optimised. For real loads and measurements, use `cargo run --release`.",
    )
}
