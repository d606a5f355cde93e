//! Pure: the names of tables, topics, schemas and fields, and the patterns that choose among them.

use connect_api::{Error, connector::Finding};
use java::regex::AnchoredPattern;
use schema::data::Text;
use std::{
    fmt::{self, Write},
    sync::{Arc, OnceLock},
};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct TableId {
    /// The schema in PostgreSQL, and the database in MySQL.
    pub(super) namespace: Text,
    pub(super) name: Text,
}

impl TableId {
    pub(super) fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }
}

impl fmt::Display for TableId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.namespace, self.name)
    }
}

/// Regular expressions, of which one must match a whole name. Case does not count.
///
/// An expression can fail on a name, because backtracking is limited. Nobody knows then whether it
/// matches, so a task calls [`Patterns::check`] before it hands out records or offsets.
#[derive(Clone, Debug, Default)]
pub struct Patterns {
    expressions: Vec<AnchoredPattern>,
    /// The first failure, which all clones share.
    failure: Arc<OnceLock<String>>,
}

impl Patterns {
    /// Reads a list with commas. `key` is the setting to blame.
    pub fn parse(key: &str, list: &str) -> Result<Self, Finding> {
        let mut depth = 0_u32;
        let mut is_escaped = false;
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
                Finding::new(
                    key,
                    format!("has `{text}`, which is not a regular expression: {error}"),
                )
            })
        };

        let texts = list
            .split(separates)
            .map(str::trim)
            .filter(|text| !text.is_empty());
        Ok(Self {
            expressions: texts.map(compile).collect::<Result<_, _>>()?,
            failure: Arc::default(),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.expressions.is_empty()
    }

    /// Returns one expression that matches the same names, for a server that filters.
    pub fn to_regex(&self) -> String {
        format!(
            "^(?:{})$",
            self.expressions
                .iter()
                .map(AnchoredPattern::as_str)
                .collect::<Vec<_>>()
                .join("|")
        )
    }

    /// Whether an expression spells out this name.
    pub(super) fn names(&self, name: &str) -> bool {
        self.expressions.iter().any(|it| {
            it.as_str()
                .trim_start_matches("(?i)")
                .replace('\\', "")
                .eq_ignore_ascii_case(name)
        })
    }

    /// Returns the expressions that match none of these names.
    pub(super) fn unmatched<'a>(&'a self, names: &'a [String]) -> impl Iterator<Item = &'a str> {
        let unmatched = self
            .expressions
            .iter()
            .filter(|it| !names.iter().any(|name| it.matches(name).unwrap_or(false)));
        unmatched.map(|pattern| pattern.as_str().trim_start_matches("(?i)"))
    }

    /// Whether a name that begins with `prefix`, which ends in a dot, can match. Then a beginning
    /// of the expression matches the prefix.
    fn may_match_below(&self, prefix: &str) -> bool {
        let matches = |head: &str| {
            // The cut can lie within groups, or within a counted repetition.
            let head = head
                .strip_suffix('{')
                .map_or_else(|| head.to_owned(), |it| format!("{it}*"));
            let close =
                |groups| AnchoredPattern::new(&format!("{head}{}", ")".repeat(groups))).ok();
            (0..head.matches('(').count())
                .find_map(close)
                .is_some_and(|it| it.matches(prefix).unwrap_or(true))
        };
        self.expressions
            .iter()
            .map(AnchoredPattern::as_str)
            .any(|text| {
                // Only what ends in one of these characters can match a dot.
                let mut cuts = text.match_indices(['.', '*', '+', ']', '{', '}', 'D', 'S', 'W']);
                looks_ahead(text) || cuts.any(|(at, _)| matches(&text[..=at]))
            })
    }

    /// Whether each name that begins with `prefix` is sure to match.
    fn matches_all_below(&self, prefix: &str) -> bool {
        self.expressions.iter().any(|it| {
            it.as_str().ends_with(".*")
                && !looks_ahead(it.as_str())
                && it.matches(prefix).unwrap_or(false)
        })
    }

    pub fn matches(&self, name: &str) -> bool {
        self.expressions.iter().any(|pattern| {
            pattern.matches(name).unwrap_or_else(|error| {
                self.failure.get_or_init(|| {
                    let pattern = pattern.as_str().trim_start_matches("(?i)");
                    format!("the pattern `{pattern}` cannot be tried on `{name}`: {error}")
                });
                false
            })
        })
    }

    /// Fails if [`Patterns::matches`] has had to guess.
    pub fn check(&self) -> Result<(), Error> {
        match self.failure.get() {
            Some(failure) => {
                Err(Error::new(format!("{failure}; write a simpler one")).unrelated_to_record())
            }
            None => Ok(()),
        }
    }
}

fn looks_ahead(pattern: &str) -> bool {
    pattern.contains("(?=") || pattern.contains("(?!")
}

/// An include list and an exclude list.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    pub include: Patterns,
    pub exclude: Patterns,
}

impl Filter {
    /// Whether it allows every name.
    pub(super) fn is_open(&self) -> bool {
        self.include.is_empty() && self.exclude.is_empty()
    }

    /// Whether it can allow a table of this namespace.
    #[cfg_attr(
        not(feature = "mariadb"),
        allow(dead_code, reason = "only MySQL logs a dropped namespace")
    )]
    pub(super) fn may_allow_in(&self, namespace: &str) -> bool {
        let prefix = format!("{namespace}.");
        (self.include.is_empty() || self.include.may_match_below(&prefix))
            && !self.exclude.matches_all_below(&prefix)
    }

    pub fn allows(&self, name: &str) -> bool {
        (self.include.is_empty() || self.include.matches(name)) && !self.exclude.matches(name)
    }

    /// Fails if [`Filter::allows`] has had to guess.
    pub fn check(&self) -> Result<(), Error> {
        self.include.check().and_then(|()| self.exclude.check())
    }
}

/// How names are made valid for Avro.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Adjustment {
    None,
    Underscore,
    Unicode,
}

impl Adjustment {
    pub fn schema_name(self, name: &str) -> String {
        name.split('.')
            .map(|part| self.field_name(part))
            .collect::<Vec<_>>()
            .join(".")
    }

    pub fn field_name(self, name: &str) -> String {
        if self == Self::None {
            return name.to_owned();
        }
        let mut adjusted = String::new();
        for unit in name.encode_utf16() {
            let character = u8::try_from(unit).map_or('?', char::from);
            let is_leading_digit = adjusted.is_empty() && character.is_ascii_digit();
            match self {
                _ if character.is_ascii_alphanumeric() && !is_leading_digit => {
                    adjusted.push(character);
                }
                Self::Unicode => drop(write!(adjusted, "_u{unit:04x}")),
                _ if is_leading_digit => adjusted.extend(['_', character]),
                _ => adjusted.push('_'),
            }
        }
        adjusted
    }
}

pub fn is_topic_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-')
}

/// Joins the parts of a topic's name, with `_` for each character that Kafka does not allow.
pub fn topic(parts: &[&str], delimiter: &str) -> String {
    parts
        .join(delimiter)
        .chars()
        .map(|it| if is_topic_character(it) { it } else { '_' })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_that_cannot_be_tried_is_an_error() {
        let filter = Filter {
            include: Patterns::default(),
            exclude: Patterns::parse("", "(a|b|ab)*(?=c)").unwrap(),
        };
        assert!(filter.allows("c") && filter.check().is_ok());

        filter.allows(&"ab".repeat(100));
        let error = filter.check().unwrap_err();
        assert!(error.to_string().contains("cannot be tried"), "{error}");
    }

    #[test]
    fn lists_of_tables_rule_out_namespaces() {
        for (include, exclude, expected) in [
            ("", "", "shop shop_2 tmp"),
            ("SHOP.orders", "", "shop"),
            (r"shop\..*,tmp[.]t\d{4}", "", "shop tmp"),
            ("shop.*", "", "shop shop_2"),
            (r"^(tmp.a|shop_\d+\.(b|c))$", "", "shop_2 tmp"),
            ("t.{9}", "", "tmp"),
            (r".*\.orders", r"tmp\..*,shop.a.*", "shop shop_2"),
            ("", r"shop\.(?!orders).*", "shop shop_2 tmp"),
        ] {
            let [include, exclude] =
                [include, exclude].map(|list| Patterns::parse("", list).unwrap());
            let filter = Filter { include, exclude };
            let allowed: Vec<_> = ["shop", "shop_2", "tmp"]
                .into_iter()
                .filter(|it| filter.may_allow_in(it))
                .collect();
            assert_eq!(allowed.join(" "), expected);
        }
    }
}
