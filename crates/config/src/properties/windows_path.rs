//! Recognises a path that was pasted into a properties file on Windows.
//!
//! Java reads `C:\kafka\temp` as `C:kafka`, a tab and `emp`, which nobody means.

/// Whether the backslashes of a value are part of it.
pub(super) fn is_literal(value: &str) -> bool {
    cfg!(windows) && is_unescaped_path(value)
}

fn is_unescaped_path(value: &str) -> bool {
    let has_drive = matches!(value.as_bytes(), [drive, b':', b'\\', ..] if drive.is_ascii_alphabetic());
    has_drive && !value.contains(r"\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_drive_with_single_backslashes_counts() {
        for value in [r"C:\kafka\temp", r"d:\users\", r"C:\a,D:\b"] {
            assert!(is_unescaped_path(value), "{value}");
        }
        for value in [r"C:\\kafka", r"C\:\\kafka", "C:/kafka", r"a\tb", r"1:\t", ""] {
            assert!(!is_unescaped_path(value), "{value}");
        }
    }
}
