//! Pure: the names of tables, topics, schemas and fields, and the patterns that choose among them.

use connect_api::connector::Finding;
use java::regex::AnchoredPattern;
use schema::data::Text;
use std::fmt::{self, Write};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct TableId {
    /// The schema in PostgreSQL, and the database in MySQL.
    pub(super) namespace: Text,
    pub(super) name: Text,
}

impl TableId {
    pub(super) fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.into(), name: name.into() }
    }
}

impl fmt::Display for TableId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.namespace, self.name)
    }
}

/// Regular expressions, of which one must match a whole name. Case does not count.
#[derive(Clone, Debug, Default)]
pub(super) struct Patterns(Vec<AnchoredPattern>);

impl Patterns {
    /// Reads a list with commas. `key` is the setting to blame.
    pub(super) fn parse(key: &str, list: &str) -> Result<Self, Finding> {
        let (mut depth, mut is_escaped) = (0_u32, false);
        let separates = |character| {
            match (std::mem::take(&mut is_escaped), character) {
                (true, _) => {}
                (_, '\\') => is_escaped = true,
                (_, '{' | '[') => depth += 1,
                (_, '}' | ']') => depth = depth.saturating_sub(1),
                (_, other) => return other == ',' && depth == 0,
            }
            false
        };
        let compile = |text: &str| {
            AnchoredPattern::new(&format!("(?i){}", text.replace("\\,", ","))).map_err(|error| {
                Finding::new(key, format!("has `{text}`, which is not a regular expression: {error}"))
            })
        };
        let texts = list.split(separates).map(str::trim).filter(|text| !text.is_empty());
        texts.map(compile).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an expression spells out this name.
    pub(super) fn names(&self, name: &str) -> bool {
        self.0
            .iter()
            .any(|it| it.as_str().trim_start_matches("(?i)").replace('\\', "").eq_ignore_ascii_case(name))
    }

    /// Returns the expressions that match none of these names.
    pub(super) fn unmatched<'a>(&'a self, names: &'a [String]) -> impl Iterator<Item = &'a str> {
        let unmatched =
            self.0.iter().filter(|it| !names.iter().any(|name| it.matches(name).unwrap_or(false)));
        unmatched.map(|pattern| pattern.as_str().trim_start_matches("(?i)"))
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        self.0.iter().any(|pattern| {
            pattern.matches(name).unwrap_or_else(|error| {
                tracing::warn!("the pattern `{}` counts as not matching `{name}`: {error}", pattern.as_str());
                false
            })
        })
    }
}

/// An include list and an exclude list.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter {
    pub(super) include: Patterns,
    pub(super) exclude: Patterns,
}

impl Filter {
    /// Whether it allows every name.
    pub(super) fn is_open(&self) -> bool {
        self.include.is_empty() && self.exclude.is_empty()
    }

    pub(super) fn allows(&self, name: &str) -> bool {
        (self.include.is_empty() || self.include.matches(name)) && !self.exclude.matches(name)
    }
}

/// How names are made valid for Avro.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Adjustment {
    None,
    Underscore,
    Unicode,
}

impl Adjustment {
    pub(super) fn schema_name(self, name: &str) -> String {
        name.split('.').map(|part| self.field_name(part)).collect::<Vec<_>>().join(".")
    }

    pub(super) fn field_name(self, name: &str) -> String {
        if self == Self::None {
            return name.to_owned();
        }
        let mut adjusted = String::new();
        for unit in name.encode_utf16() {
            let character = u8::try_from(unit).map_or('?', char::from);
            let is_leading_digit = adjusted.is_empty() && character.is_ascii_digit();
            match self {
                _ if character.is_ascii_alphanumeric() && !is_leading_digit => adjusted.push(character),
                Self::Unicode => drop(write!(adjusted, "_u{unit:04x}")),
                _ if is_leading_digit => adjusted.extend(['_', character]),
                _ => adjusted.push('_'),
            }
        }
        adjusted
    }
}

pub(super) fn is_topic_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-')
}

/// Joins the parts of a topic's name, with `_` for each character that Kafka does not allow.
pub(super) fn topic(parts: &[&str], delimiter: &str) -> String {
    parts.join(delimiter).chars().map(|it| if is_topic_character(it) { it } else { '_' }).collect()
}
