//! Reads `.properties` files as people save them, and the environment of a container.

mod windows_path;

use crate::{Error, Properties};
use base::text::{self, Charset, Problem};

/// Reads the bytes of a `.properties` file, which are UTF-8 unless a byte order mark says otherwise.
///
/// Comments may have any bytes, because files for Java are often in ISO-8859-1.
pub fn read_properties(bytes: &[u8]) -> Result<Properties, Error> {
    let (charset, mark_length) = Charset::UTF_8.for_input(bytes).map_err(not_text)?;
    let content = &bytes[mark_length..];

    match charset.decode_part(content) {
        Some(text) => parse(&text, None),
        None => {
            let problem = Problem::Malformed(charset);
            parse(&charset.decode_part_lossy(content), Some(problem))
        }
    }
}

fn not_text(error: text::Error) -> Error {
    Error::Syntax {
        line: usize::try_from(error.line).unwrap_or(usize::MAX),
        reason: error.problem.to_string(),
    }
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
    read_properties(text.as_bytes())
}

/// With a `problem`, each U+FFFD in the text stands for malformed bytes.
fn parse(text: &str, problem: Option<Problem>) -> Result<Properties, Error> {
    let mut properties = Properties::new();
    let mut lines = (1..).zip(lines(text).map(|line| line.trim_start_matches(BLANKS)));
    while let Some((number, first)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let refuse = |reason| Error::Syntax {
            line: number,
            reason,
        };
        let check = |text: &str| match problem {
            Some(problem) if text.contains(char::REPLACEMENT_CHARACTER) => {
                Err(refuse(problem.to_string()))
            }
            _ => Ok(()),
        };

        if let (key, path) = split(first)
            && windows_path::is_literal(path)
        {
            let later_lines = lines.by_ref().map(|(_, line)| line);
            let list = windows_path::whole_list(path, later_lines);
            check(key).and(check(&list))?;
            properties.insert(key.to_owned(), list);
            continue;
        }

        let mut line = first.to_owned();
        while line.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1 {
            line.pop();
            let Some((_, more)) = lines.next() else { break };
            line.push_str(more);
        }

        check(&line)?;
        let (key, value) = split(&line);
        let unescape = |text| unescape(text).map_err(refuse);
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
