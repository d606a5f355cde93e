//! Pure: names of tables and columns: how people write them, how SQL needs them, and which tables a
//! configuration selects.

use super::{address::Dialect, cell::Cell};
use java::regex::AnchoredPattern;
use std::fmt;

/// A table, as precisely as the database names it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct TableName {
    pub(crate) catalog: Option<String>,
    pub(crate) schema: Option<String>,
    pub(crate) name: String,
}

impl fmt::Display for TableName {
    /// `schema.table`, without quotes: the form in which Confluent's connector stores source
    /// offsets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in [&self.catalog, &self.schema].into_iter().flatten() {
            write!(f, "{part}.")?;
        }
        f.write_str(&self.name)
    }
}

impl TableName {
    /// All parts in quotes. [`TableName::parse`] reads it.
    pub(crate) fn quoted(&self) -> String {
        let parts = [&self.catalog, &self.schema]
            .into_iter()
            .flatten()
            .chain([&self.name]);
        parts
            .map(|part| format!("\"{}\"", part.replace('"', "\"\"")))
            .collect::<Vec<_>>()
            .join(".")
    }

    /// Reads `table`, `schema.table` or `catalog.schema.table`. Parts can be quoted.
    ///
    /// If there are more parts than the database has, the dots belong to the table's name.
    pub(crate) fn parse(dialect: Dialect, text: &str) -> Self {
        let mut parts = split_name(text);
        let is_one = match dialect {
            Dialect::Postgres => parts.len() > 3,
            Dialect::Mysql => parts.len() > 2,
            Dialect::Sqlite => parts.len() > 2 || !matches!(parts[0].as_str(), "main" | "temp"),
        };

        if is_one {
            return Self {
                catalog: None,
                schema: None,
                name: parts.join("."),
            };
        }

        let name = parts.pop().unwrap_or_default();
        let mut schema = parts.pop();
        let mut catalog = parts.pop();
        if dialect == Dialect::Mysql && catalog.is_none() {
            // MySQL's databases are catalogs to JDBC.
            (catalog, schema) = (schema, None);
        }

        Self {
            catalog,
            schema,
            name,
        }
    }
}

/// Splits a qualified name at the dots that are outside quotes.
fn split_name(text: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut quote = None;
    let mut characters = text.trim().chars().peekable();
    while let Some(character) = characters.next() {
        let part = parts.last_mut().expect("there is always one");
        match (quote, character) {
            (Some(end), _) if character == end => {
                if characters.next_if_eq(&end).is_some() {
                    part.push(end);
                } else {
                    quote = None;
                }
            }
            (Some(_), _) => part.push(character),
            (None, '"' | '`') => quote = Some(character),
            (None, '.') => parts.push(String::new()),
            (None, _) => part.push(character),
        }
    }
    parts
}

/// Splits a list of names at the commas that are outside quotes.
pub(crate) fn split_list(text: &str) -> Vec<String> {
    let mut items = vec![String::new()];
    let mut quote = None;
    for character in text.chars() {
        match quote {
            Some(end) if character == end => quote = None,
            None if matches!(character, '"' | '`') => quote = Some(character),
            None if character == ',' => {
                items.push(String::new());
                continue;
            }
            _ => {}
        }
        items
            .last_mut()
            .expect("there is always one")
            .push(character);
    }

    items
        .iter()
        .map(|item| item.trim().to_owned())
        .filter(|item| !item.is_empty())
        .collect()
}

/// Writes identifiers for SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quoting {
    pub(crate) dialect: Dialect,
    /// `quote.sql.identifiers`: if `false`, the database sees simple names as they are and may
    /// change their case.
    pub(crate) always: bool,
}

impl Quoting {
    pub(crate) fn identifier(self, name: &str) -> String {
        if !self.always && is_simple(name) {
            return name.to_owned();
        }
        let quote = if self.dialect == Dialect::Mysql {
            '`'
        } else {
            '"'
        };
        let doubled = name.replace(quote, &format!("{quote}{quote}"));
        format!("{quote}{doubled}{quote}")
    }

    pub(crate) fn table(self, table: &TableName) -> String {
        // PostgreSQL takes the name of the connected database only, so it says nothing.
        let catalog = table
            .catalog
            .as_ref()
            .filter(|_| self.dialect != Dialect::Postgres);
        let parts = catalog
            .into_iter()
            .chain(&table.schema)
            .chain([&table.name]);
        parts
            .map(|part| self.identifier(part))
            .collect::<Vec<_>>()
            .join(".")
    }

    /// Returns a table as the parameters of a query in the catalog. MySQL's database comes first.
    pub(crate) fn parameters(self, table: &TableName) -> Vec<Cell> {
        let text = |text: &str| Cell::Text(text.into());
        match self.dialect {
            Dialect::Postgres => vec![text(&self.table(table))],
            Dialect::Mysql => vec![
                table.catalog.as_deref().map_or(Cell::Null, text),
                text(&table.name),
            ],
            Dialect::Sqlite => vec![text(&table.name)],
        }
    }

    pub(crate) fn list<'a>(self, names: impl IntoIterator<Item = &'a str>) -> String {
        names
            .into_iter()
            .map(|name| self.identifier(name))
            .collect::<Vec<_>>()
            .join(",")
    }
}

/// Whether a name needs no quotes, unless it is a keyword.
pub(crate) fn is_simple(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Which tables a source copies.
#[derive(Clone, Debug, Default)]
pub(crate) struct Selection {
    /// `table.whitelist` and `table.blacklist`: names, qualified or not.
    pub(crate) whitelist: Vec<String>,
    pub(crate) blacklist: Vec<String>,
    /// `table.include.list` and `table.exclude.list`: patterns of qualified names.
    pub(crate) include: Vec<AnchoredPattern>,
    pub(crate) exclude: Vec<AnchoredPattern>,
}

impl Selection {
    /// Fails if a pattern cannot be evaluated, so that an exclude list never lets a table through
    /// by accident.
    pub(crate) fn contains(&self, dialect: Dialect, table: &TableName) -> Result<bool, String> {
        let named = |list: &[String]| {
            list.iter()
                .any(|name| same_table(&TableName::parse(dialect, name), table))
        };
        let fits = |patterns: &[AnchoredPattern]| {
            patterns.iter().try_fold(false, |found, pattern| {
                Ok::<_, String>(found || matches(pattern, table)?)
            })
        };
        Ok((self.whitelist.is_empty() || named(&self.whitelist))
            && !named(&self.blacklist)
            && (self.include.is_empty() || fits(&self.include)?)
            && !fits(&self.exclude)?)
    }
}

/// Whether `written` names the table. Parts that were not written fit any.
fn same_table(written: &TableName, table: &TableName) -> bool {
    let fits =
        |written: &Option<String>, part: &Option<String>| written.is_none() || written == part;
    written.name == table.name
        && fits(&written.schema, &table.schema)
        && fits(&written.catalog, &table.catalog)
}

/// Whether a pattern fits the whole of `catalog.schema.table` or `schema.table`.
pub(crate) fn matches(pattern: &AnchoredPattern, table: &TableName) -> Result<bool, String> {
    let short = TableName {
        catalog: None,
        ..table.clone()
    };
    let matches = |table: &TableName| {
        pattern.matches(&table.to_string()).map_err(|error| {
            format!(
                "cannot match `{table}` with `{}`: {error}",
                pattern.as_str()
            )
        })
    };
    Ok(matches(table)? || matches(&short)?)
}

/// Compiles a regular expression of Java that must match a whole name.
pub(crate) fn pattern(text: &str) -> Result<AnchoredPattern, String> {
    AnchoredPattern::new(text).map_err(|_| format!("`{text}` is not a regular expression"))
}

/// Tables that share their last name, which is the name of their topic. They would mix in one
/// topic.
pub(crate) fn duplicates(tables: &[TableName]) -> Vec<&TableName> {
    let shared = |table: &&TableName| {
        tables
            .iter()
            .filter(|other| other.name == table.name)
            .count()
            > 1
    };
    tables.iter().filter(shared).collect()
}

/// Whether a name fits a pattern of JDBC: `%` is any text, `_` any character.
pub(crate) fn like(pattern: &str, name: &str) -> bool {
    let (pattern, name): (Vec<char>, Vec<char>) =
        (pattern.chars().collect(), name.chars().collect());

    // `fits[i]`: the pattern read so far fits the first `i` characters.
    let mut fits = vec![false; name.len() + 1];
    fits[0] = true;
    for wanted in pattern {
        if wanted == '%' {
            let first = fits.iter().position(|fit| *fit).unwrap_or(fits.len());
            fits[first..].fill(true);
            continue;
        }
        for index in (0..name.len()).rev() {
            fits[index + 1] = fits[index] && (wanted == '_' || wanted == name[index]);
        }
        fits[0] = false;
    }
    fits[name.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(text: &str) -> TableName {
        TableName::parse(Dialect::Postgres, text)
    }

    #[test]
    fn names_are_split_outside_quotes() {
        let check = |dialect, text, parts: (Option<&str>, Option<&str>, &str)| {
            let found = TableName::parse(dialect, text);
            assert_eq!(
                (
                    found.catalog.as_deref(),
                    found.schema.as_deref(),
                    found.name.as_str()
                ),
                parts,
                "{text}"
            );
        };
        check(Dialect::Postgres, "users", (None, None, "users"));
        check(
            Dialect::Postgres,
            "public.users",
            (None, Some("public"), "users"),
        );
        check(
            Dialect::Postgres,
            r#""shop"."public"."a.""b""#,
            (Some("shop"), Some("public"), r#"a."b"#),
        );
        check(Dialect::Mysql, "shop.users", (Some("shop"), None, "users"));
        check(Dialect::Mysql, "`shop.users`", (None, None, "shop.users"));
        check(
            Dialect::Mysql,
            "eu.shop.users",
            (None, None, "eu.shop.users"),
        );
        check(
            Dialect::Postgres,
            "a.eu.shop.users",
            (None, None, "a.eu.shop.users"),
        );
        check(Dialect::Sqlite, "shop.users", (None, None, "shop.users"));
        check(Dialect::Sqlite, "main.users", (None, Some("main"), "users"));

        let table = TableName::parse(Dialect::Postgres, r#""a.b"."c""d,""#);
        assert_eq!(TableName::parse(Dialect::Postgres, &table.quoted()), table);
        assert_eq!(split_list(r#""a,b"."c", d"#), [r#""a,b"."c""#, "d"]);
    }

    #[test]
    fn identifiers_cannot_leave_their_quotes() {
        let check = |dialect, always, name, expected: &str| {
            assert_eq!(Quoting { dialect, always }.identifier(name), expected);
        };
        check(Dialect::Postgres, true, "id", r#""id""#);
        check(
            Dialect::Postgres,
            true,
            r#"a"; DROP TABLE x; --"#,
            r#""a""; DROP TABLE x; --""#,
        );
        check(Dialect::Mysql, true, "a`b", "`a``b`");
        check(Dialect::Sqlite, false, "id", "id");
        check(Dialect::Sqlite, false, "id; DROP", r#""id; DROP""#);
    }

    #[test]
    fn lists_select_tables() {
        let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect();
        let patterns = |list: &[&str]| {
            list.iter()
                .map(|text| pattern(text).expect("it is right"))
                .collect()
        };
        let check = |selection: &Selection, expected: &[&str]| {
            let all = ["public.users", "public.orders", "audit.users"].map(table);
            let found = all
                .iter()
                .filter(|table| selection.contains(Dialect::Postgres, table).unwrap());
            assert_eq!(found.map(ToString::to_string).collect::<Vec<_>>(), expected);
        };
        check(
            &Selection::default(),
            &["public.users", "public.orders", "audit.users"],
        );
        check(
            &Selection {
                whitelist: names(&["users"]),
                ..Default::default()
            },
            &["public.users", "audit.users"],
        );
        check(
            &Selection {
                whitelist: names(&["audit.users"]),
                ..Default::default()
            },
            &["audit.users"],
        );
        check(
            &Selection {
                blacklist: names(&["users"]),
                ..Default::default()
            },
            &["public.orders"],
        );
        check(
            &Selection {
                include: patterns(&[r"public\..*"]),
                ..Default::default()
            },
            &["public.users", "public.orders"],
        );
        check(
            &Selection {
                exclude: patterns(&[r"public\.u.*"]),
                ..Default::default()
            },
            &["public.orders", "audit.users"],
        );
        check(
            &Selection {
                include: patterns(&[r"(?!audit\.).*(?<!orders)"]),
                ..Default::default()
            },
            &["public.users"],
        );
    }

    #[test]
    fn tables_of_one_topic_are_found() {
        let tables = ["public.users", "public.orders", "audit.users"].map(table);
        assert_eq!(duplicates(&tables), [&tables[0], &tables[2]]);
    }

    #[test]
    fn jdbc_patterns() {
        for (pattern, name, fits) in [
            ("%", "", true),
            ("pub%", "public", true),
            ("p_b%c", "public", true),
            ("%lic", "public", true),
            ("pub", "public", false),
            ("", "public", false),
            ("%b%b%", "public", false),
        ] {
            assert_eq!(like(pattern, name), fits, "{pattern} {name}");
        }
    }
}
