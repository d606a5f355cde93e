//! The patterns of `LIKE`.

/// The message for a pattern whose last character escapes nothing.
pub const DANGLING_ESCAPE: &str = "LIKE pattern must not end with escape character";

/// Whether the last character of a pattern is an escape character that escapes nothing.
pub fn has_dangling_escape(pattern: &str, escape: Option<char>) -> bool {
    pattern
        .chars()
        .rev()
        .take_while(|it| Some(*it) == escape)
        .count()
        % 2
        == 1
}

/// Matches a text against a pattern. Returns `None` if it gets to a dangling escape character.
///
/// After a mismatch, the last `%` takes one more character. Earlier ones never need to. That can
/// take the product of both lengths, so `on_retry` gets the text that had matched in vain, and can
/// end the search.
pub fn matches<E>(
    text: &str,
    pattern: &str,
    escape: Option<char>,
    mut on_retry: impl FnMut(&str) -> Result<(), E>,
) -> Result<Option<bool>, E> {
    let mut text = text.chars();
    let mut pattern = pattern.chars();
    // The rest of the text and of the pattern after the last `%`.
    let mut retry = None;

    loop {
        let unread = text.as_str().len();
        let is_match = match pattern.next() {
            Some('%') if escape != Some('%') => {
                if pattern.as_str().is_empty() {
                    return Ok(Some(true));
                }
                retry = Some((text.clone(), pattern.clone()));
                true
            }
            wanted if unread == 0 => return Ok(Some(wanted.is_none())),
            Some(wanted) if Some(wanted) == escape => match pattern.next() {
                None => return Ok(None),
                escaped => text.next() == escaped,
            },
            wanted => text.next() == wanted || wanted == Some('_'),
        };

        if !is_match {
            let Some((start, rest)) = &mut retry else {
                return Ok(Some(false));
            };
            let matched = start.as_str().len() - unread;
            if matched > 0 {
                on_retry(&start.as_str()[..matched])?;
            }
            start.next();
            text = start.clone();
            pattern = rest.clone();
        }
    }
}
