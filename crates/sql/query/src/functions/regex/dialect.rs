//! Translates PostgreSQL's regular expressions into the syntax of `fancy_regex`.
use crate::{Result, error::fail};

/// PostgreSQL's escapes and named classes, each with its translation.
const SPELLINGS: [(&str, &str); 13] = [
    (r"\y", r"\b"),
    (r"\Y", r"\B"),
    (r"\m", r"\b(?=\w)"),
    (r"\M", r"\b(?<=\w)"),
    (r"\b", r"\x08"),
    (r"\B", r"\\"),
    (r"\Z", r"\z"),
    (r"\<", "<"),
    (r"\>", ">"),
    ("[:alpha:]", r"\p{Alphabetic}"),
    ("[:alnum:]", r"\p{Alphabetic}0-9"),
    ("[:upper:]", r"\p{Uppercase}"),
    ("[:lower:]", r"\p{Lowercase}"),
];

/// Rewrites what PostgreSQL spells differently.
pub(super) fn translate(pattern: &str, flags: &str) -> Result<String> {
    // By default, PostgreSQL's dot matches a newline too.
    let mut out = "(?s)".to_owned();
    for flag in flags.chars() {
        out.push_str(inline_flag(flag)?);
    }

    if flags.contains('q') {
        return Ok(out + "(?-x)" + &*fancy_regex::escape(pattern));
    }

    // The last of these flags decides whether newlines are special.
    let is_by_line = flags.rfind(['n', 'm', 'p']) > flags.rfind(['s', 'w']);

    let mut rest = pattern;
    let mut is_in_class = false;
    while let Some(next) = rest.chars().next() {
        if let Some((theirs, ours)) = SPELLINGS
            .iter()
            .find(|(theirs, _)| rest.starts_with(theirs) && (is_in_class || next != '['))
        {
            out.push_str(ours);
            rest = &rest[theirs.len()..];
            continue;
        }

        // The number of bytes that are copied unchanged.
        let mut length = next.len_utf8();
        match (next, is_in_class) {
            ('\\', _) => length = rest.ceil_char_boundary(2),
            ('[', true) if rest.starts_with("[:") => length = rest.find(']').unwrap_or(0) + 1,
            // Inside a class, the library would take these for set operations.
            ('[' | '&' | '~', true) => out.push('\\'),
            ('[', false) if is_by_line && rest.starts_with("[^") => {
                is_in_class = true;
                rest = &rest[2..];

                // The class must not match a newline. With `\n` in front, a leading `]` or `-`
                // needs an escape.
                length = usize::from(rest.starts_with([']', '-']));
                out.push_str(if length == 0 { r"[^\n" } else { r"[^\n\" });
            }
            ('[', false) => {
                is_in_class = true;

                // A `]` at the start of a class does not close it.
                length = ["[]", "[^]"]
                    .iter()
                    .find(|start| rest.starts_with(**start))
                    .map_or(1, |start| start.len());
            }
            (']', true) => is_in_class = false,
            _ => {}
        }

        out.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    Ok(out)
}

fn inline_flag(flag: char) -> Result<&'static str> {
    Ok(match flag {
        // The caller repeats the search, or quotes the pattern.
        'g' | 'q' => "",
        'i' => "(?i)",
        'c' => "(?-i)",
        'n' | 'm' => "(?m-s)",
        's' => "(?s-m)",
        'p' => "(?-ms)",
        'w' => "(?ms)",
        'x' => "(?x)",
        _ => fail!(
            INVALID_PARAMETER_VALUE,
            "invalid regular expression option: \"{flag}\""
        ),
    })
}
