//! Pure: what a person has chosen. The command line, the console and answers all set it by name.

use crate::{Error, Result, Source, name::name_after, table::columns::ExistingTable};
use file_io::format::charset::Charset;
use ksql_plan::text::{SqlType, parse_columns};
use schema::infer::{DateOrder, DecimalMark, Notation};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextFormat {
    Csv,
    Json,
    Lines,
}

/// What happens if the topic has other rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Existing {
    Append,
    Replace,
}

#[derive(Clone, Debug)]
pub(crate) enum NamedType {
    /// Whichever type holds the column's numbers.
    Number,
    Exact(SqlType),
}

/// What a person has chosen. All else is detected.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Whether the file is still growing.
    pub follows: bool,
    pub(crate) name: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) time: Option<String>,
    pub(crate) format: Option<TextFormat>,
    pub(crate) sheet: Option<String>,
    pub(crate) charset: Option<Charset>,
    pub(crate) separator: Option<Vec<u8>>,
    /// Empty if the file has no quotes.
    pub(crate) quote: Option<Vec<u8>>,
    pub(crate) escape: Option<u8>,
    pub(crate) skipped_lines: Option<usize>,
    pub(crate) has_header: Option<bool>,
    pub(crate) keeps_totals: Option<bool>,
    /// The line of a total that is skipped although it has no label.
    pub(crate) total_line: Option<u64>,
    pub(crate) pads_short_rows: Option<bool>,
    pub(crate) empties_odd_cells: Option<bool>,
    pub(crate) null_texts: Vec<String>,
    pub(crate) notation: Notation,
    pub(crate) types: Vec<(String, NamedType)>,
    pub(crate) existing: Option<Existing>,
    pub(crate) allows_rejections: bool,
    /// Set if the file goes into a table. The fields below it are only for tables.
    pub(crate) table: Option<ExistingTable>,
    pub(crate) schema: Option<String>,
    pub(crate) file_name: Option<String>,
    pub(crate) allows_deletions: bool,
}

/// What the value of an option must be.
#[derive(Debug, thiserror::Error)]
enum Expected {
    #[error("{0}")]
    Form(&'static str),
    #[error("{}", .0.join(" or "))]
    OneOf(Vec<&'static str>),
}

impl From<&'static str> for Expected {
    fn from(form: &'static str) -> Self {
        Self::Form(form)
    }
}

impl Options {
    /// Sets an option by its name on the command line, without the dashes.
    pub fn set(&mut self, option: &str, value: &str) -> Result<()> {
        self.try_set(option, value).map_err(|expected| {
            Error::Invalid(format!(
                "--{option} is `{value:.80}`, but must be {expected}"
            ))
        })
    }

    /// Returns the name of a file's table or stream.
    pub(crate) fn name_for(&self, source: &Source) -> String {
        self.name_for_stem(source.stem_and_ending().0)
    }

    pub(crate) fn name_for_stem(&self, stem: &str) -> String {
        let default = || name_after(stem, self.sheet.as_deref());
        self.name.clone().unwrap_or_else(default)
    }

    pub(crate) fn schema(&self) -> &str {
        self.schema.as_deref().unwrap_or("public")
    }

    /// Whether a cell that does not fit becomes NULL, so that its row stays.
    pub(crate) fn keeps_odd_rows(&self) -> bool {
        self.empties_odd_cells == Some(true)
    }

    fn try_set(&mut self, option: &str, value: &str) -> Result<(), Expected> {
        use DateOrder::{DayFirst, MonthFirst, YearFirst};
        use TextFormat::{Csv, Json, Lines};

        match option {
            "name" if is_name(value) => self.name = Some(value.to_owned()),
            "schema" if is_name(value) => self.schema = Some(value.to_owned()),
            "name" if value.contains('.') => {
                return Err("without a dot; to load into a schema, add --schema NAME".into());
            }
            "name" | "schema" => {
                return Err("up to 200 of the characters a-z, A-Z, 0-9, _ and -".into());
            }
            "as" => self.file_name = Some(value.to_owned()),
            "deletions" => self.allows_deletions = is_allowed(value)?,
            "rejections" => self.allows_rejections = is_allowed(value)?,
            "key" => self.key = Some(value.to_owned()),
            "time" => self.time = Some(value.to_owned()),
            "sheet" => self.sheet = Some(value.to_owned()),
            "null" => self.null_texts.push(value.to_owned()),
            "format" => {
                self.format = one_of(value, &[("csv", Csv), ("json", Json), ("lines", Lines)])?;
            }
            "header" => self.has_header = one_of(value, &[("yes", true), ("no", false)])?,
            "short-rows" => {
                self.pads_short_rows = one_of(value, &[("pad", true), ("reject", false)])?;
            }
            "odd-cells" => {
                self.empties_odd_cells = one_of(value, &[("null", true), ("reject", false)])?;
            }
            "totals" => self.keeps_totals = one_of(value, &[("keep", true), ("skip", false)])?,
            "existing" => {
                self.existing = one_of(
                    value,
                    &[("append", Existing::Append), ("replace", Existing::Replace)],
                )?;
            }
            "decimal" => {
                self.notation.mark = one_of(
                    value,
                    &[("point", DecimalMark::Point), ("comma", DecimalMark::Comma)],
                )?;
            }
            "date-order" => {
                self.notation.order = one_of(
                    value,
                    &[("dmy", DayFirst), ("mdy", MonthFirst), ("ymd", YearFirst)],
                )?;
            }
            "encoding" => {
                let expected = "a name such as windows-1252; convert a file in UTF-32 or in a code \
                     page of IBM with `iconv`";
                self.charset = Some(value.parse().map_err(|_| expected)?);
            }
            "skip-lines" => self.skipped_lines = Some(value.parse().map_err(|_| "a number")?),
            "separator" if matches!(value, "tab" | "\\t") => self.separator = Some(vec![b'\t']),
            "separator" if !value.is_empty() => self.separator = Some(value.into()),
            "quote" if value.len() <= 1 => self.quote = Some(value.into()),
            "escape" if value.len() == 1 => self.escape = value.bytes().next(),
            "separator" | "quote" | "escape" => return Err("one character".into()),
            "type" => {
                self.types.push(named_type(value).ok_or(
                    "COLUMN=TYPE, with number, text or a type of SQL such as DECIMAL(12,2)",
                )?);
            }
            _ => return Err("left out, because there is no such option".into()),
        }
        Ok(())
    }
}

pub(crate) fn is_name(text: &str) -> bool {
    (1..=200).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}

fn is_allowed(value: &str) -> Result<bool, Expected> {
    Ok(one_of(value, &[("allow", true), ("ask", false)])? == Some(true))
}

fn one_of<T: Copy>(value: &str, choices: &[(&'static str, T)]) -> Result<Option<T>, Expected> {
    match choices
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(value))
    {
        Some((_, choice)) => Ok(Some(*choice)),
        None => Err(Expected::OneOf(
            choices.iter().map(|(name, _)| *name).collect(),
        )),
    }
}

fn named_type(text: &str) -> Option<(String, NamedType)> {
    let (column, kind) = text.rsplit_once('=')?;
    let kind = match kind.trim().to_ascii_lowercase().as_str() {
        "number" => NamedType::Number,
        "text" => NamedType::Exact(SqlType::String),
        _ => match &parse_columns(&format!("C {kind}")).ok()?[..] {
            [only] if !matches!(only.kind, SqlType::Named(_)) => {
                NamedType::Exact(only.kind.clone())
            }
            _ => return None,
        },
    };
    Some((column.to_owned(), kind))
}
