//! The lines of `interop/tools/`: what their marks mean, and what of an output is compared.

use super::{super::process::Outcome, answers::Answer};
use anyhow::{Context, Result};
use regex::{Captures, Regex, bytes};
use serde_json::Value;
use std::{collections::BTreeMap, sync::LazyLock};

/// One line of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Line<'a> {
    /// `>NAME CONTENT`: a file, with `\n`, `\r` and `\xHH` for what a line cannot have.
    File { name: &'a str, content: &'a str },
    /// `!COMMAND`: prepares what follows. `!=COMMAND`: with Kafka's tool.
    Prepare {
        command: Command<'a>,
        by_kafka: bool,
    },
    /// `*TEXT COMMAND`: runs the command again and again until it prints the text.
    Until { text: &'a str, command: Command<'a> },
    /// A command whose answer is compared.
    Compare(Command<'a>),
}

/// A command line and how its output is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Command<'a> {
    /// The whole line, with its marks.
    pub(super) line: &'a str,
    pub(super) words: &'a str,
    /// ` < FILE`: what it reads from standard input.
    pub(super) input: Option<&'a str>,
    /// `~`: its lines come in any order.
    any_order: bool,
    /// `%`: numbers are measurements, and as good as any other.
    any_number: bool,
    /// `?`: a text for people, of which only that there is one counts.
    any_text: bool,
}

/// The lines of a file, without comments and `@` marks.
pub(super) fn parse(text: &str) -> Result<Vec<Line<'_>>> {
    let lines = text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with(['#', '@']));
    lines
        .map(|line| Line::parse(line).with_context(|| line.to_owned()))
        .collect()
}

impl<'a> Line<'a> {
    fn parse(line: &'a str) -> Result<Self> {
        if let Some(file) = line.strip_prefix('>') {
            let (name, content) = file
                .split_once(' ')
                .context("`>` wants a file and its content")?;
            return Ok(Self::File { name, content });
        }

        if let Some(command) = line.strip_prefix('!') {
            let by_kafka = command.starts_with('=');
            return Ok(Self::Prepare {
                command: Command::parse(command.trim_start_matches('=')),
                by_kafka,
            });
        }

        if let Some(awaited) = line.strip_prefix('*') {
            let (text, command) = awaited
                .split_once(' ')
                .context("`*` wants a text and a command")?;
            return Ok(Self::Until {
                text,
                command: Command::parse(command),
            });
        }
        Ok(Self::Compare(Command::parse(line)))
    }
}

impl<'a> Command<'a> {
    pub(super) fn parse(line: &'a str) -> Self {
        let words = line.trim_start_matches(['~', '%', '?']);
        let marks = &line[..line.len() - words.len()];
        let (words, input) = match words.split_once(" < ") {
            Some((words, file)) => (words, Some(file)),
            None => (words, None),
        };
        let [any_order, any_number, any_text] = ['~', '%', '?'].map(|mark| marks.contains(mark));
        Self {
            line,
            words,
            input,
            any_order,
            any_number,
            any_text,
        }
    }

    /// Returns what of an outcome is compared. `names` are texts that differ from run to run, each
    /// with a constant name.
    pub(super) fn answer(&self, outcome: &Outcome, names: &[(String, &str)]) -> Answer {
        let mut lines: Vec<String> = match self.any_text {
            true if outcome.stdout.trim().is_empty() => Vec::new(),
            true => vec!["(a text for people)".to_owned()],
            false => outcome
                .stdout
                .lines()
                .map(|line| self.neutral(line, names))
                .collect(),
        };

        if self.any_order {
            lines.sort();
        }
        Answer {
            exit: outcome.status.code(),
            stderr: Stderr::of(&outcome.stderr),
            lines,
        }
    }

    fn neutral(&self, line: &str, names: &[(String, &str)]) -> String {
        let line = neutral(line, names);
        if self.any_number {
            without_numbers(&line)
        } else {
            line
        }
    }
}

/// The kind of message on standard error. Its words are each tool's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stderr {
    Nothing,
    Warning,
    Error,
}

impl Stderr {
    fn of(stderr: &str) -> Self {
        let text = stderr.trim();
        let is_warning = |line: &str| {
            ["WARN", "Warning", "deprecated"]
                .iter()
                .any(|word| line.contains(word))
        };
        match text.lines().find(|line| !line.is_empty()) {
            None => Self::Nothing,
            Some(first) if is_warning(first) && !text.contains("Exception") => Self::Warning,
            Some(_) => Self::Error,
        }
    }
}

/// Returns the content of a file with what a line cannot have.
pub(super) fn unescaped(text: &str) -> Vec<u8> {
    let escape = bytes::Regex::new(r"\\(n|r|x[0-9a-f]{2})").expect("the expression is fixed");
    let byte = |found: &bytes::Captures<'_>| match &found[1] {
        b"n" => vec![b'\n'],
        b"r" => vec![b'\r'],
        hex => {
            let digits = str::from_utf8(&hex[1..]).expect("the expression has digits");
            vec![u8::from_str_radix(digits, 16).expect("the expression has digits")]
        }
    };
    escape.replace_all(text.as_bytes(), byte).into_owned()
}

/// Replaces what differs from run to run: addresses and folders by their names, ids, times and what
/// is computed from them.
fn neutral(line: &str, names: &[(String, &str)]) -> String {
    static ID: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(^|[^A-Za-z0-9_-])([A-Za-z0-9_-]{22})($|[^A-Za-z0-9_-])").expect("it is fixed")
    });
    static SECRET: LazyLock<Regex> =
        LazyLock::new(|| Regex::new("[A-Za-z0-9+/]{86}==").expect("it is fixed"));
    static NUMBERS: LazyLock<[(Regex, &str); 5]> = LazyLock::new(|| {
        [
            (r"\b1[5-9]\d{11}\b", "TIME"),
            (r"  Epoch: \d+$", "  Epoch: OFFSET"),
            (r"\bcrc: \d+", "crc: CRC"),
            (r#""metadataHash":-?\d+"#, r#""metadataHash":HASH"#),
            (r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b", "UUID"),
        ]
        .map(|(pattern, name)| (Regex::new(pattern).expect("it is fixed"), name))
    });

    let mut line = line.trim_end().to_owned();
    // ACLs come in no order, and the first one has a space before it.
    if line.starts_with(" \t(principal=") {
        line.remove(0);
    }
    for (text, name) in names {
        line = line.replace(text, name);
    }

    // The fields of JSON come in no order.
    if let Ok(value @ Value::Object(_)) = serde_json::from_str::<Value>(&line) {
        line = sorted(value).to_string();
    }

    // The settings of a topic come in no order.
    if let Some((before, configs)) = line.split_once("Configs: ") {
        let mut configs: Vec<&str> = configs.split(',').collect();
        configs.sort_unstable();
        line = format!("{before}Configs: {}", configs.join(","));
    }

    let id = |found: &Captures<'_>| {
        let is_id = found[2].contains(char::is_uppercase) && found[2].contains(char::is_lowercase);
        format!(
            "{}{}{}",
            &found[1],
            if is_id { "ID" } else { &found[2] },
            &found[3]
        )
    };

    // First, because a part of a token's secret can look like an id. The keys of SCRAM are as long,
    // and are the same in each run.
    let secret = if line.contains("storedKey") {
        "$0"
    } else {
        "SECRET"
    };
    let line = SECRET.replace_all(&line, secret);
    let line = ID.replace_all(&line, id).into_owned();
    NUMBERS.iter().fold(line, |line, (pattern, name)| {
        pattern.replace_all(&line, *name).into_owned()
    })
}

fn sorted(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields: BTreeMap<String, Value> = fields
                .into_iter()
                .map(|(name, value)| (name, sorted(value)))
                .collect();
            Value::Object(fields.into_iter().collect())
        }
        Value::Array(items) => Value::Array(items.into_iter().map(sorted).collect()),
        other => other,
    }
}

/// Writes `N` for each run of digits with its fraction and exponent, and for what a rate is when no
/// time has passed.
fn without_numbers(line: &str) -> String {
    let number = Regex::new(r"-?(\d+(\.(\d+|TIME))?(E-?\d+)?|\b(Infinity|NaN|TIME)\b)")
        .expect("the expression is fixed");
    number.replace_all(line, "N").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_must_differ_is_neutral() {
        for (line, expected) in [
            (
                "Topic: a\tTopicId: 4L6g3nShT-eMCtK--X86sw\tConfigs: b=1,a=2",
                "Topic: a\tTopicId: ID\tConfigs: a=2,b=1",
            ),
            ("at 127.0.0.1:9 ", "at BROKER"),
            ("{id=4L6g3nShT-eMCtK--X86sw, n=1}", "{id=ID, n=1}"),
            (
                r#"key: {"id":"4L6g3nShT-eMCtK--X86sw"}"#,
                r#"key: {"id":"ID"}"#,
            ),
            (
                r#"{"b":1,"a":{"d":2,"c":3}}"#,
                r#"{"a":{"c":3,"d":2},"b":1}"#,
            ),
            (
                "CreateTime: 1796060471552 crc: 17 size: 1234",
                "CreateTime: TIME crc: CRC size: 1234",
            ),
        ] {
            assert_eq!(
                neutral(line, &[("127.0.0.1:9".to_owned(), "BROKER")]),
                expected
            );
        }
    }

    #[test]
    fn marks_say_how_outputs_are_compared() {
        let plain = Command::parse("a b");
        assert_eq!(
            (plain.words, plain.input, plain.any_order, plain.any_number),
            ("a b", None, false, false)
        );

        let line = "~%a b < in.txt";
        let marked = Command {
            line,
            any_order: true,
            any_number: true,
            input: Some("in.txt"),
            ..plain
        };
        assert_eq!(Command::parse(line), marked);
        assert!(matches!(
            Line::parse("!=a").unwrap(),
            Line::Prepare { by_kafka: true, .. }
        ));
        assert!(matches!(
            Line::parse("*text a b").unwrap(),
            Line::Until { text: "text", .. }
        ));
        assert!(Line::parse(">name").is_err());
        assert_eq!(
            without_numbers("5 sent, 0.25 ms, -1, 1.2E-4, v2, Infinity"),
            "N sent, N ms, N, N, vN, N"
        );

        // A fraction of 13 digits looks like a timestamp.
        assert_eq!(
            without_numbers(&neutral("rate 14.1796060471552", &[])),
            "rate N"
        );
    }

    #[test]
    fn files_may_have_what_lines_cannot() {
        for (text, expected) in [
            ("a\\nb\\r", &b"a\nb\r"[..]),
            ("\\x01\\x7fz", b"\x01\x7fz"),
            ("\\xff\\x80 \\q \\", b"\xff\x80 \\q \\"),
        ] {
            assert_eq!(unescaped(text), expected);
        }
    }

    #[test]
    fn messages_are_of_three_kinds() {
        assert_eq!(Stderr::of(" \n"), Stderr::Nothing);
        assert_eq!(Stderr::of("WARN: no action"), Stderr::Warning);
        assert_eq!(Stderr::of("nope is not a recognized option"), Stderr::Error);
    }
}
