//! How CSV is read, and what may be detected.

use super::Dialect;
use crate::{
    format::{charset::Charset, typed::Dates},
    settings::flag,
};
use connect_api::config_def::{Config, Key, keys::optional};
use schema::data::Schema;
use std::sync::Arc;

/// What a connector calls its settings, for messages.
pub struct SettingNames {
    pub separator: &'static str,
    pub skipped_lines: &'static str,
    pub quote: &'static str,
    pub escape: &'static str,
}

pub struct Options {
    pub names: &'static SettingNames,
    pub charset: Charset,
    pub dialect: Dialect,
    pub detects_separator: bool,
    /// Whether `\"` is tried as an escaped quote in a row that is malformed otherwise.
    pub tries_backslash: bool,
    /// Whether quotes in a file with tabs or Hive's separator are plain text unless they enclose
    /// values.
    pub detects_quoting: bool,
    /// Whether the status says that `\t` and the like stay as they are.
    pub notes_escapes: bool,
    /// Whether the status says that blanks around values are removed.
    pub notes_trimming: bool,
    /// With `None`, a title above the header is detected.
    pub skipped_lines: Option<usize>,
    pub skips_empty_rows: bool,
    /// What stands for null in a cell without quotes.
    pub null_text: Option<String>,
    pub has_header: bool,
    /// Lines that begin with it are skipped.
    pub comment: Option<u8>,
    /// Whether comments with `#` are detected.
    pub tolerates_comments: bool,
    pub columns: Columns,
    /// What an empty cell means, without and with quotes.
    pub empty: [Empty; 2],
    /// Whether a cell that does not have the type of its column is null.
    pub nulls_wrong_types: bool,
    pub dates: Dates,
}

/// How irregular files are treated. Connectors have the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tolerance {
    /// Whether a first line that can be a title or the header is an error, and not only noted.
    pub refuses_doubtful_title: bool,
    /// Whether the cells that a row lacks at its end are null. Otherwise the row is a bad record.
    pub pads_short_rows: bool,
}

impl Options {
    /// Returns the settings that all connectors for CSV have.
    pub fn keys() -> [Key; 2] {
        [
            optional(
                "csv.null.text",
                "The text of a cell without quotes that stands for null, such as Hive's `\\N`.",
            ),
            flag(
                "csv.skip.empty.rows",
                true,
                "Whether rows without any value are skipped. Otherwise they are records.",
            ),
        ]
    }

    pub fn new(config: &Config) -> Self {
        Self {
            null_text: config.non_empty_string("csv.null.text").map(str::to_owned),
            skips_empty_rows: config.boolean("csv.skip.empty.rows"),
            ..Self::default()
        }
    }

    pub(super) fn detects_title(&self) -> bool {
        self.has_header && self.skipped_lines.is_none()
    }
}

impl Default for Options {
    fn default() -> Self {
        let dialect = Dialect {
            separator: vec![b','],
            quote: Some(b'"'),
            escape: None,
            trims_start: false,
            trims_end: false,
            keeps_carriage_returns: false,
        };

        let numbered = |number| format!("column_{number}");
        Self {
            charset: Charset::UTF_8,
            dialect,
            detects_separator: true,
            tries_backslash: false,
            names: &SettingNames {
                separator: "csv.separator.char",
                skipped_lines: "csv.skip.lines",
                quote: "csv.quote.char",
                escape: "csv.escape.char",
            },
            detects_quoting: false,
            notes_escapes: false,
            notes_trimming: false,
            skipped_lines: None,
            skips_empty_rows: true,
            null_text: None,
            has_header: true,
            comment: None,
            tolerates_comments: false,
            columns: Columns::Found {
                names: Vec::new(),
                types: Vec::new(),
                schema_name: None,
                numbered,
                is_optional: true,
            },
            empty: [Empty::Null, Empty::Text(String::new())],
            nulls_wrong_types: false,
            dates: Dates::default(),
        }
    }
}

pub enum Columns {
    /// Columns fill the fields of their names. Without a header they have the order of the fields.
    Declared {
        schema: Arc<Schema>,
        ignores_case: bool,
    },
    /// Each column is a field. `names` replace those of the header, and without `types` all are
    /// strings.
    Found {
        names: Vec<String>,
        types: Vec<Schema>,
        schema_name: Option<String>,
        numbered: fn(usize) -> String,
        is_optional: bool,
    },
}

#[derive(Clone)]
pub enum Empty {
    Null,
    Text(String),
}
