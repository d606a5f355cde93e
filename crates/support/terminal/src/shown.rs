//! Makes text from clusters safe to show on a terminal, and safe to paste into a shell.
//!
//! Names of groups, client ids, headers and messages of brokers can contain anything: escape
//! sequences that clear a terminal, marks that change the direction of text, or quotes. [`visible`]
//! is for text on a terminal. [`word`] is for a name in a command that people may copy. Values of
//! records in a pipe stay as they are.
use std::{
    borrow::Cow,
    io::{self, IsTerminal, Write},
};

/// Whether a terminal would obey or hide the character instead of showing it.
fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c,
            // Marks of direction, and separators that some programs take for the end of a line.
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Returns the text on one line, with hidden characters as escapes: `\n`, `\u{1b}`.
pub fn visible(text: &str) -> Cow<'_, str> {
    escaped(text, is_hidden)
}

/// Like [`visible`], for text of several lines: newlines and tabs stay.
pub fn visible_lines(text: &str) -> Cow<'_, str> {
    escaped(text, |c| is_hidden(c) && c != '\n' && c != '\t')
}

fn escaped(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.chars().any(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        if is_escaped(c) {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    Cow::Owned(shown)
}

/// Escapes hidden characters in strings of JSON as `\uXXXX`. The JSON keeps its meaning, and cannot
/// control a terminal. Characters below U+0020 are escaped in every JSON.
pub fn json(text: &str) -> Cow<'_, str> {
    let is_escaped = |c: char| !c.is_ascii() && is_hidden(c);
    if text.is_ascii() || !text.chars().any(is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for c in text.chars() {
        match is_escaped(c) {
            true => shown += &format!("\\u{:04x}", u32::from(c)),
            false => shown.push(c),
        }
    }
    Cow::Owned(shown)
}

/// Whether the value of a client property is a secret.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    // `sasl.oauthbearer.token.endpoint.url` is an address; a key that names a `location` is a path.
    let is_address = key.ends_with(".url") || key.ends_with(".location") || key.ends_with(".path");
    !is_address
        && [
            "password",
            "secret",
            "jaas.config",
            "ssl.key.pem",
            "keystore.key",
            "token",
            "private.key",
        ]
        .iter()
        .any(|part| key.contains(part))
}

/// An output that escapes hidden characters if it is a terminal. Pipes and files get every byte
/// unchanged.
#[derive(Debug)]
pub struct ForPeople<W> {
    out: W,
    is_terminal: bool,
}

impl<W: Write> ForPeople<W> {
    /// Wraps an output. `is_terminal` turns the escaping on.
    pub fn new(out: W, is_terminal: bool) -> Self {
        Self { out, is_terminal }
    }
}

impl ForPeople<io::StdoutLock<'static>> {
    /// Locks standard output, and escapes if it is a terminal.
    pub fn stdout() -> Self {
        let out = io::stdout().lock();
        let is_terminal = out.is_terminal();
        Self { out, is_terminal }
    }
}

impl<W: Write> Write for ForPeople<W> {
    /// Callers write whole texts, so no character is cut in two.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.out.write(bytes);
        }
        self.out
            .write_all(visible_lines(&String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Returns the name as one argument for the system's shell, with quotes if necessary. If it begins
/// with `-`, it gets `--` before it, so that it is not read as an option.
pub fn word(name: &str) -> String {
    let quoted = if !name.is_empty() && name.chars().all(is_plain) {
        name.to_owned()
    } else if cfg!(windows) {
        // Only these quotes work in both `cmd` and PowerShell. Neither may expand what is between
        // them.
        format!(
            "\"{}\"",
            visible(name).replace(['"', '“', '”', '„', '%', '!', '$', '`'], "?")
        )
    } else if name.chars().any(is_hidden) {
        // Bash, zsh and ksh read escapes between these quotes.
        let mut quoted = String::from("$'");
        for c in name.chars() {
            match c {
                '\'' | '\\' => quoted.extend(['\\', c]),
                c if is_hidden(c) => {
                    let mut bytes = [0; 4];
                    c.encode_utf8(&mut bytes)
                        .bytes()
                        .for_each(|byte| quoted += &format!("\\x{byte:02x}"));
                }
                c => quoted.push(c),
            }
        }
        quoted + "'"
    } else {
        format!("'{}'", name.replace('\'', r"'\''"))
    };

    if name.starts_with('-') {
        format!("-- {quoted}")
    } else {
        quoted
    }
}

/// Whether the character has no special meaning in any shell.
fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-./:,@%+".contains(c) || (!c.is_ascii() && c.is_alphanumeric())
}

/// Quotes names for the completion of shells.
pub mod completed {
    use super::{is_hidden, is_plain};

    /// Whether a shell can complete this name. Hidden characters cannot be typed, and a leading `-`
    /// would make it an option.
    pub fn is_offered(name: &str) -> bool {
        !name.starts_with('-') && !name.chars().any(is_hidden)
    }

    /// Quotes for bash, which puts a completion on the command line unchanged. A backslash before
    /// each special character is right outside of quotes, and safe inside of them.
    pub fn for_bash(text: &str) -> String {
        let mut quoted = String::with_capacity(text.len());
        for c in text.chars() {
            if !(is_plain(c) || c == '=') {
                quoted.push('\\');
            }
            quoted.push(c);
        }
        quoted
    }

    /// Quotes for PowerShell, which also puts a completion on the command line unchanged.
    pub fn for_powershell(text: &str) -> String {
        let is_bare = |c: char| (is_plain(c) && !"@,%".contains(c)) || c == '=';
        if text.chars().all(is_bare) {
            text.to_owned()
        } else {
            format!("'{}'", text.replace('\'', "''"))
        }
    }

    /// Returns the beginning of the name that was typed, without quotes and backslashes.
    pub fn unquoted(typed: &str) -> String {
        let mut text = String::with_capacity(typed.len());
        let mut quote = None;
        let mut chars = typed.chars();
        while let Some(c) = chars.next() {
            match (c, quote) {
                ('\'' | '"', None) => quote = Some(c),
                (c, Some(open)) if c == open => quote = None,
                ('\\', None | Some('"')) => text.extend(chars.next()),
                (c, _) => text.push(c),
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    const HOSTILE: [&str; 14] = [
        "payments;touch PWN",
        "g$(touch PWN)",
        "g`touch PWN`",
        "team a",
        "*",
        "~root",
        "it's \"quoted\" \\",
        "'; touch PWN; '",
        "a\tb|c&d>e<f(g)h{i}j[k]l!m?n#o^p",
        "#comment",
        "日本 ünïc",
        "a=b",
        "$HOME",
        "!!",
    ];

    #[test]
    fn a_name_cannot_control_a_terminal() {
        for (text, shown) in [
            ("orders", "orders"),
            ("a\u{1b}]0;T\u{7}\u{1b}[2J", r"a\u{1b}]0;T\u{7}\u{1b}[2J"),
            ("a\nb\tc\r", r"a\nb\tc\r"),
            ("\u{9b}2J\u{7f}", r"\u{9b}2J\u{7f}"),
            ("abc\u{202e}fed\u{2066}", r"abc\u{202e}fed\u{2066}"),
            ("日本 👩‍🚀 é", "日本 👩‍🚀 é"),
        ] {
            assert_eq!(visible(text), shown);
        }
        assert_eq!(visible_lines("a\tb\nc\u{1b}"), "a\tb\nc\\u{1b}");
    }

    #[test]
    fn json_keeps_its_meaning_and_cannot_control_a_terminal() {
        let name = "\u{9b}2J\u{202e}\u{feff}日本\n";
        let text = serde_json::to_string_pretty(&[name]).unwrap();
        let shown = json(&text);
        assert_eq!(shown, "[\n  \"\\u009b2J\\u202e\\ufeff日本\\n\"\n]");
        assert_eq!(serde_json::from_str::<[String; 1]>(&shown).unwrap(), [name]);
    }

    #[test]
    fn secrets_are_known_by_their_key() {
        for (key, secret) in [
            ("sasl.password", true),
            ("sasl.jaas.config", true),
            ("ssl.keystore.password", true),
            ("ssl.key.pem", true),
            ("ssl.keystore.key", true),
            ("sasl.oauthbearer.client.secret", true),
            ("sasl.oauthbearer.token.endpoint.url", false),
            ("sasl.username", false),
            ("ssl.ca.location", false),
            ("ssl.key.location", false),
            ("bootstrap.servers", false),
        ] {
            assert_eq!(is_secret(key), secret, "{key}");
        }
    }

    #[test]
    fn only_terminals_get_escapes() {
        for (is_terminal, expected) in [(true, &b"a\\u{1b}[2J\tb\n"[..]), (false, b"a\x1b[2J\tb\n")]
        {
            let mut out = ForPeople::new(Vec::new(), is_terminal);
            out.write_all(b"a\x1b[2J\tb\n").unwrap();
            assert_eq!(out.out, expected);
        }
    }

    /// What bash makes of a line that prints its arguments.
    fn arguments(line: &str) -> Vec<String> {
        let script = format!("printf '%s\\0' {line}");
        let folder = tempfile::tempdir().unwrap();
        let output = Command::new("bash")
            .args(["-c", &script])
            .current_dir(&folder)
            .output()
            .unwrap();
        assert_eq!(
            std::fs::read_dir(&folder).unwrap().count(),
            0,
            "{line} made a file"
        );
        let text = String::from_utf8(output.stdout).unwrap();
        text.split_terminator('\0').map(str::to_owned).collect()
    }

    #[test]
    fn a_shell_reads_a_quoted_name_as_one_word() {
        for name in HOSTILE.into_iter().chain(["a\nb\u{1b}[2J\u{202e}'\\", ""]) {
            assert_eq!(arguments(&word(name)), [name], "{}", word(name));
        }
        assert_eq!(arguments(&word("--help")), ["--", "--help"]);
        for (name, quoted) in [
            ("orders-1", "orders-1"),
            ("a b", "'a b'"),
            ("it's", r"'it'\''s'"),
        ] {
            assert_eq!(word(name), quoted);
        }
    }

    #[test]
    fn bash_reads_a_completed_name_as_one_word() {
        for name in HOSTILE
            .into_iter()
            .filter(|name| completed::is_offered(name))
        {
            let quoted = completed::for_bash(name);
            assert_eq!(arguments(&quoted), [name], "{quoted}");
            assert_eq!(completed::unquoted(&quoted), name);
            // Typed behind an open quote it may be another name, and still runs nothing.
            for quote in ["'", "\""] {
                arguments(&format!("{quote}{quoted}{quote}"));
            }
        }
        for name in ["a\u{1b}b", "a\nb", "--help", "\u{202e}a"] {
            assert!(!completed::is_offered(name), "{name:?}");
        }
    }

    #[test]
    fn powershell_gets_literal_strings() {
        for (name, quoted) in [
            ("orders", "orders"),
            ("a$(b)", "'a$(b)'"),
            ("it's", "'it''s'"),
            ("retention.ms=", "retention.ms="),
        ] {
            assert_eq!(completed::for_powershell(name), quoted);
        }
    }

    #[test]
    fn half_typed_words_lose_their_quotes() {
        for (typed, text) in [
            ("or", "or"),
            ("'team a", "team a"),
            ("\"a\\\"b", "a\"b"),
            (r"team\ a", "team a"),
            ("a\\", "a"),
        ] {
            assert_eq!(completed::unquoted(typed), text);
        }
    }
}
