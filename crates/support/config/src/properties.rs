//! Reads `.properties` files as people save them, and the environment of a container.

mod windows_path;

use crate::{Error, Properties};
use std::borrow::Cow;

/// Reads the bytes of a `.properties` file. They can be UTF-8, with or without a byte-order mark,
/// or Latin-1, as Java expects. UTF-16 is an error, which says how to save the file instead.
pub fn read_properties(bytes: &[u8]) -> Result<Properties, Error> {
    parse_properties(&decode(bytes)?)
}

fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    // UTF-16 has a byte-order mark, or a zero byte beside the first letter: all keys begin with an
    // ASCII letter.
    if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, _, ..] | [_, 0, ..] = bytes {
        let reason = "the file is in UTF-16; save it as UTF-8 (in PowerShell with `Out-File -Encoding \
             utf8`)";
        return Err(Error::Syntax {
            line: 1,
            reason: reason.to_owned(),
        });
    }

    let latin_1 = || {
        bytes
            .iter()
            .map(|byte| char::from(*byte))
            .collect::<String>()
    };
    Ok(std::str::from_utf8(bytes).map_or_else(|_| Cow::Owned(latin_1()), Cow::Borrowed))
}

/// Parses the text of a `.properties` file.
///
/// - A line is `key=value`, `key: value` or `key value`. Lines that begin with `#` or `!` are
///   comments.
/// - A backslash at the end continues the line in the next one.
/// - The escapes are `\t`, `\n`, `\r`, `\f` and `\uXXXX`. A backslash before any other character is
///   removed.
/// - On Windows, a value such as `C:\kafka\temp` has no escapes.
/// - If a key appears more than once, its last value counts.
pub fn parse_properties(text: &str) -> Result<Properties, Error> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut properties = Properties::new();
    let mut lines = (1..).zip(lines(text).map(|line| line.trim_start_matches(BLANKS)));
    while let Some((number, first)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        if let (key, path) = split(first)
            && windows_path::is_literal(path)
        {
            let later_lines = lines.by_ref().map(|(_, line)| line);
            properties.insert(key.to_owned(), windows_path::whole_list(path, later_lines));
            continue;
        }

        let mut line = first.to_owned();
        while line.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1 {
            line.pop();
            let Some((_, more)) = lines.next() else { break };
            line.push_str(more);
        }

        let (key, value) = split(&line);
        let unescape = |text| {
            unescape(text).map_err(|reason| Error::Syntax {
                line: number,
                reason,
            })
        };
        properties.insert(unescape(key)?, unescape(value)?);
    }
    Ok(properties)
}

/// Cuts at each `\n`, `\r` and `\r\n`.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive('\n').flat_map(|line| {
        let line = line.strip_suffix('\n').unwrap_or(line);
        line.strip_suffix('\r').unwrap_or(line).split('\r')
    })
}

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

/// Cuts at the first `=`, `:` or blank that no backslash precedes, with the blanks around it.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line
        .char_indices()
        .find(|(_, c)| {
            let ends = !escaped && ("=:".contains(*c) || BLANKS.contains(c));
            escaped = *c == '\\' && !escaped;
            ends
        })
        .map_or(line.len(), |(at, _)| at);
    let rest = line[end..].trim_start_matches(BLANKS);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (&line[..end], rest.trim_start_matches(BLANKS))
}

fn unescape(text: &str) -> Result<String, String> {
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let c = match c {
            '\\' => match chars.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\x0c',
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    let unit = u16::from_str_radix(&digits, 16)
                        .ok()
                        .filter(|_| digits.len() == 4);
                    units.push(unit.ok_or_else(|| {
                        format!("`\\u{digits}` is not an escape: expected four hex digits")
                    })?);
                    continue;
                }
                Some(other) => other,
                None => break,
            },
            c => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }

    // Java's characters are UTF-16, so two escapes can make one character.
    String::from_utf16(&units).map_err(|_| {
        "a character beyond `\\uffff` needs two `\\u` escapes, and one of them is missing"
            .to_owned()
    })
}

/// Environment variables that are for Kafka's start script and not for the broker.
const FOR_THE_LAUNCHER: [&str; 16] = [
    "KAFKA_CLASSPATH",
    "KAFKA_DEBUG",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_HOME",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_OPTS",
    "KAFKA_JMX_PORT",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_MODE",
    "KAFKA_OPTS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_VERSION",
];

/// Returns the settings in environment variables, named as in Kafka's container images:
/// `KAFKA_NUM_PARTITIONS` is `num.partitions`. `__` stands for `_`, and `___` for `-`. Variables
/// for Kafka's start script are left out, and so are those that Kubernetes sets for each Service
/// whose name begins with `kafka`.
pub fn from_environment<K: AsRef<str>, V: Into<String>>(
    variables: impl IntoIterator<Item = (K, V)>,
) -> Properties {
    variables
        .into_iter()
        .filter(|(name, _)| !FOR_THE_LAUNCHER.contains(&name.as_ref()))
        .map(|(name, value)| (name, value.into()))
        .filter(|(name, value)| !is_service_link(name.as_ref(), value))
        .filter_map(|(name, value)| Some((key_of(name.as_ref().strip_prefix("KAFKA_")?), value)))
        .collect()
}

/// Whether Kubernetes has set this variable: `NAME_SERVICE_HOST`, `NAME_SERVICE_PORT*`,
/// `NAME_PORT=tcp://...` or `NAME_PORT_9092_TCP*`.
fn is_service_link(name: &str, value: &str) -> bool {
    let has_port_number = |(_, rest): (&str, &str)| rest.starts_with(|c: char| c.is_ascii_digit());
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || (name.ends_with("_PORT") && value.contains("://"))
        || name.rsplit_once("_PORT_").is_some_and(has_port_number)
}

fn key_of(name: &str) -> String {
    name.to_ascii_lowercase()
        .replace('_', ".")
        .replace("...", "-")
        .replace("..", "_")
}
