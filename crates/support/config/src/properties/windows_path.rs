//! Recognises a path that was pasted into a properties file on Windows.
//!
//! Java reads `C:\kafka\temp` as `C:kafka`, a tab and `emp`, which nobody means.

/// Whether the backslashes of a value are part of it.
pub(super) fn is_literal(value: &str) -> bool {
    cfg!(windows) && is_unescaped_path(value)
}

/// Adds the lines that continue a list of paths. A path may end with a backslash, so only one
/// behind a comma continues.
pub(super) fn whole_list<'a>(
    first: &str,
    mut later_lines: impl Iterator<Item = &'a str>,
) -> String {
    let mut list = first.to_owned();
    while list
        .strip_suffix('\\')
        .is_some_and(|rest| rest.trim_end().ends_with(','))
    {
        list.pop();
        list.push_str(later_lines.next().unwrap_or_default());
    }
    list
}

fn is_unescaped_path(value: &str) -> bool {
    let has_drive =
        matches!(value.as_bytes(), [drive, b':', b'\\', ..] if drive.is_ascii_alphabetic());
    has_drive && !value.contains(r"\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_continues_only_behind_a_comma() {
        assert_eq!(
            whole_list(r"C:\a,\", [r"D:\b, \", r"E:\c\", "x=1"].into_iter()),
            r"C:\a,D:\b, E:\c\"
        );
        assert_eq!(whole_list(r"C:\a,\", [].into_iter()), r"C:\a,");
    }

    #[test]
    fn only_a_drive_with_single_backslashes_counts() {
        for value in [r"C:\kafka\temp", r"d:\users\", r"C:\a,D:\b"] {
            assert!(is_unescaped_path(value), "{value}");
        }
        for value in [
            r"C:\\kafka",
            r"C\:\\kafka",
            "C:/kafka",
            r"a\tb",
            r"1:\t",
            "",
        ] {
            assert!(!is_unescaped_path(value), "{value}");
        }
    }
}
