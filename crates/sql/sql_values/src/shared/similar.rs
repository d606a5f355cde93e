//! Translates a pattern of `SIMILAR TO` into a regular expression.

/// The syntax of a regular expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegexSyntax {
    /// That of ksqlDB's dialect.
    Java,
    /// That of PostgreSQL's dialect, which has a translation for every pattern.
    Posix,
}

/// Returns the regular expression without anchors, or why there is none.
pub fn to_regex(
    pattern: &str,
    escape: Option<char>,
    syntax: RegexSyntax,
) -> Result<String, &'static str> {
    let is_java = syntax == RegexSyntax::Java;
    let mut characters = pattern.chars();
    let mut regex = String::new();
    let mut is_in_class = false;

    while let Some(next) = characters.next() {
        match (next, is_in_class) {
            _ if Some(next) == escape => match characters.next() {
                Some(escaped) => regex.extend(['\\', escaped]),
                None if is_java => {
                    return Err("the pattern must not end with its escape character");
                }
                None => {}
            },
            ('%', false) => regex.push_str(".*"),
            ('_', false) => regex.push('.'),
            ('\\', _) | ('.' | '^' | '$', false) => regex.extend(['\\', next]),
            ('(', false) if !is_java => regex.push_str("(?:"),
            ('[', true) if is_java && characters.as_str().starts_with(':') => {
                return Err(
                    "named classes such as [:alpha:] are not supported; list the characters",
                );
            }
            // Java would take these for set operations.
            ('[' | '&', true) if is_java => regex.extend(['\\', next]),
            _ => {
                is_in_class = next == '[' || (is_in_class && next != ']');
                regex.push(next);
            }
        }
    }
    Ok(regex)
}
