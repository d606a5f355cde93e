//! Completion for bash.
//!
//! Bash splits words at `:` and `=`, replaces only the last part of a word, and needs other escapes
//! inside of quotes. So the script passes the whole command line up to the cursor, with the part
//! that bash will replace.
use super::engine::completions;
use clap::Command;
use clap_complete::env::EnvCompleter;
use std::{env, ffi::OsString, io, path::Path};
use terminal::{completed, word};

/// The command line up to the cursor.
const LINE: &str = "_MAINSTEM_LINE";
/// The end of the line that bash will replace.
const REPLACED: &str = "_MAINSTEM_REPLACED";

const SCRIPT: &str = r#"
_FUNCTION() {
    local IFS=$'\013' unset_noglob=
    # The answers must not become names of files.
    [[ $- == *f* ]] || { set -f; unset_noglob=1; }
    COMPREPLY=( $( \
        _MAINSTEM_LINE="${COMP_LINE:0:COMP_POINT}" \
        _MAINSTEM_REPLACED="$2" \
        _CLAP_IFS="$IFS" \
        VARIABLE="bash" \
        COMPLETER -- "$1" \
    ) )
    [[ -z $unset_noglob ]] || set +f
    # Bash 3 has no `compopt`. There, no answer is followed by a space.
    compopt +o nospace 2> /dev/null
    if [[ ${COMPREPLY[0]-} == *[=/:] ]]; then
        compopt -o nospace 2> /dev/null
    fi
}
if [[ ${BASH_VERSINFO[0]} -eq 4 && ${BASH_VERSINFO[1]} -ge 4 || ${BASH_VERSINFO[0]} -gt 4 ]]; then
    complete -o nospace -o bashdefault -o nosort -F _FUNCTION BINARY
else
    complete -o nospace -o bashdefault -F _FUNCTION BINARY
fi
"#;

pub(super) struct Bash;

impl EnvCompleter for Bash {
    fn name(&self) -> &'static str {
        "bash"
    }

    fn is(&self, name: &str) -> bool {
        name == "bash"
    }

    fn write_registration(
        &self,
        variable: &str,
        name: &str,
        binary: &str,
        completer: &str,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let script = SCRIPT
            .replace("FUNCTION", &name.replace('-', "_"))
            .replace("VARIABLE", variable)
            .replace("COMPLETER", &word(completer))
            .replace("BINARY", binary);
        out.write_all(script.as_bytes())
    }

    fn write_complete(
        &self,
        command: &mut Command,
        words: Vec<OsString>,
        folder: Option<&Path>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let separator = env::var("_CLAP_IFS").unwrap_or_else(|_| "\n".to_owned());
        let texts: Vec<String> = if let Some(line) = line() {
            let raw = split(&line).0;
            let typed = raw.last().copied().unwrap_or_default();
            let mut words: Vec<OsString> = unquoted(&raw).map(OsString::from).collect();
            // The functions that complete names remove the quotes of the last word.
            let last = words.pop().unwrap_or_default();
            words.push(completed::for_bash(&last.to_string_lossy()).into());
            let index = words.len() - 1;
            let replaced = env::var(REPLACED).unwrap_or_default();
            let found = completions(command, words, index, folder)?;
            found
                .iter()
                .filter_map(|completion| in_place(&completion.text, typed, &replaced))
                .collect()
        } else {
            // A script of an earlier version.
            let index = env::var("_CLAP_COMPLETE_INDEX")
                .ok()
                .and_then(|index| index.parse().ok());
            let found = completions(command, words, index.unwrap_or_default(), folder)?;
            found
                .iter()
                .map(|completion| completed::for_bash(&completion.text))
                .collect()
        };
        out.write_all(texts.join(&separator).as_bytes())
    }
}

fn line() -> Option<String> {
    env::var(LINE).ok().filter(|line| !line.is_empty())
}

/// Returns the words that are typed so far, if bash has passed the whole line.
pub(super) fn words() -> Option<Vec<String>> {
    line().map(|line| unquoted(&split(&line).0).collect())
}

fn unquoted(raw: &[&str]) -> impl Iterator<Item = String> {
    raw.iter().map(|word| completed::unquoted(word))
}

/// Splits a line at its spaces. Returns the words with their quotes, and the quote that is still
/// open at the end. The last word is empty if the line ends with a space.
fn split(line: &str) -> (Vec<&str>, Option<char>) {
    let mut words = Vec::new();
    let mut start = 0;
    let mut quote = None;
    let mut chars = line.char_indices();
    while let Some((at, c)) = chars.next() {
        match (c, quote) {
            ('\\', None | Some('"')) => drop(chars.next()),
            ('\'' | '"', None) => quote = Some(c),
            (c, Some(open)) if c == open => quote = None,
            (' ' | '\t' | '\n', None) => {
                words.extend(Some(&line[start..at]).filter(|word| !word.is_empty()));
                start = at + 1;
            }
            _ => {}
        }
    }

    words.push(&line[start..]);
    (words, quote)
}

/// Returns what bash must put in place of `replaced`, the end of the typed word, so that the word
/// becomes `text`.
fn in_place(text: &str, typed: &str, replaced: &str) -> Option<String> {
    let kept = typed.strip_suffix(replaced).unwrap_or_default();
    let rest = text.strip_prefix(completed::unquoted(kept).as_str())?;
    Some(match split(kept).1 {
        None => completed::for_bash(rest),
        Some('"') => in_double_quotes(rest),
        Some(_) => rest.replace('\'', r"'\''"),
    })
}

fn in_double_quotes(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '"' | '\\' | '$' | '`' => quoted.extend(['\\', c]),
            // Only single quotes take its meaning away.
            '!' => quoted += r#""'!'""#,
            c => quoted.push(c),
        }
    }
    quoted
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process;

    #[test]
    fn a_line_is_split_as_by_a_shell() {
        for (line, words, quote) in [
            (
                "mainstem consume -b 127.0.0.1:9092 gr",
                &["mainstem", "consume", "-b", "127.0.0.1:9092", "gr"][..],
                None,
            ),
            ("mainstem  --group=b ", &["mainstem", "--group=b", ""], None),
            (r"a\ b c", &[r"a\ b", "c"], None),
            (r#"a "b c"d 'e "#, &["a", r#""b c"d"#, "'e "], Some('\'')),
            (r#"a "b \" c"#, &["a", r#""b \" c"#], Some('"')),
            ("", &[""], None),
        ] {
            assert_eq!(split(line), (words.to_vec(), quote), "{line}");
        }
    }

    #[test]
    fn bash_gets_the_end_of_a_word() {
        for (text, typed, replaced, expected) in [
            ("green", "gr", "gr", Some("green")),
            ("--group=billing", "--group=bil", "bil", Some("billing")),
            ("--group=team a", "--group=", "", Some(r"team\ a")),
            ("a:b:c", "a:b:", "", Some("c")),
            ("team a", r"team\ ", r"team\ ", Some(r"team\ a")),
            ("team a", "\"team ", "team ", Some("team a")),
            ("team a", "'te", "te", Some("team a")),
            ("other", "--group=", "", None),
        ] {
            assert_eq!(
                in_place(text, typed, replaced).as_deref(),
                expected,
                "{typed}"
            );
        }
    }

    /// What bash makes of a line that prints its argument.
    fn argument(line: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let mut bash = process::Command::new("bash");
        let output = bash
            .args(["-c", &format!("printf '%s|' {line}")])
            .current_dir(&folder)
            .output()
            .unwrap();
        assert_eq!(
            std::fs::read_dir(&folder).unwrap().count(),
            0,
            "{line} made a file"
        );
        String::from_utf8(output.stdout).unwrap()
    }

    #[test]
    fn a_name_is_one_word_in_all_quotes() {
        for name in [
            "team a",
            "a;touch PWN",
            "a$(touch PWN)",
            "a`touch PWN`",
            "it's",
            "a\"b\\c",
            "a*",
            "a!b",
            "a=b:c",
            "日本",
        ] {
            for (typed, replaced, close) in [("", "", ""), ("\"", "", "\""), ("'", "", "'")] {
                let inserted = in_place(name, typed, replaced).unwrap();
                let line = format!("{typed}{inserted}{close}");
                assert_eq!(argument(&line), format!("{name}|"), "{line}");
            }
        }
    }
}
