//! An open file, and the format that it has.

use crate::{Error, Options, Result, options::TextFormat, workbook};
use bytes::Bytes;
use file_io::{
    format::{
        Input, Precision, ReadFormat, charset::Charset, codec::split_ending, csv, json, lines,
        magic::Container, text_head,
    },
    store::{self, ErrorKind, RangeReader},
};
use schema::{data::Schema, infer::Shape};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read},
    ops::Range,
    sync::Arc,
};

const OPTION_NAMES: csv::SettingNames = csv::SettingNames {
    separator: "--separator",
    skipped_lines: "--skip-lines",
    quote: "--quote",
    escape: "--escape",
};

/// A file that can be read several times.
#[derive(Clone, Debug)]
pub struct Source {
    file: Arc<File>,
    pub(crate) name: String,
    /// What is appended later belongs to no pass, so that all passes see the same rows.
    pub(crate) size: u64,
    /// Whether it is the CSV that was made of a workbook's sheet.
    pub(crate) is_sheet: bool,
    /// What that CSV does not show of the sheet.
    pub(crate) notes: Vec<String>,
    /// The indexes of the sheet's columns that must stay text.
    pub(crate) code_columns: BTreeSet<usize>,
}

impl Source {
    /// Takes a file and its name without folders. A pipe is copied to a temporary file.
    pub fn new(mut file: File, name: &str) -> io::Result<Self> {
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Self::copy_of(&mut file, name);
        }
        Ok(Self {
            file: Arc::new(file),
            name: name.to_owned(),
            size: metadata.len(),
            is_sheet: false,
            notes: Vec::new(),
            code_columns: BTreeSet::new(),
        })
    }

    /// Copies a stream to a temporary file.
    pub fn copy_of(stream: &mut dyn Read, name: &str) -> io::Result<Self> {
        let mut file = tempfile::tempfile()?;
        io::copy(stream, &mut file)?;
        Self::new(file, name)
    }

    /// Returns the size in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Refuses a workbook that would take too much of a shared server, before any of it is kept.
    pub fn check_unpacked_size(&self) -> Result<()> {
        if self.is_workbook()? {
            workbook::size::check(self.file.try_clone()?)?;
        }
        Ok(())
    }

    fn is_workbook(&self) -> io::Result<bool> {
        Ok(self.bytes(0..self.size.min(4))? == b"PK\x03\x04")
    }

    /// Returns the source itself, or the chosen sheet of a workbook.
    pub(crate) fn unpacked(&self, options: &Options) -> Result<Self> {
        if !self.is_workbook()? {
            return Ok(self.clone());
        } else if options.follows {
            return Err(Error::Invalid(
                "--follow needs a text file, and this is a workbook".to_owned(),
            ));
        }

        let sheet = workbook::to_csv(self.file.try_clone()?, options)?;
        Ok(Self {
            is_sheet: true,
            notes: sheet.notes,
            code_columns: sheet.code_columns,
            ..Self::new(sheet.csv, &self.name)?
        })
    }

    pub(crate) fn bytes(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        host::fs::read_exact_at(&self.file, &mut bytes, range.start)?;
        Ok(bytes)
    }

    pub(crate) fn input(&self, options: &Options) -> io::Result<Input> {
        Input::new(
            Box::new(self.clone()),
            self.size,
            self.name.as_str().into(),
            !options.follows,
        )
        .map_err(io::Error::other)
    }

    /// Returns the name without its endings, and the ending that names the format.
    pub(crate) fn stem_and_ending(&self) -> (&str, &str) {
        stem_and_ending(&self.name)
    }

    /// Whether it has a name such as `access.log.1` or `access.log-20260131`.
    fn is_rotated_log(&self) -> bool {
        let (name, _) = split_ending(&self.name);
        let unnumbered = name.trim_end_matches(|it: char| it.is_ascii_digit() || ".-".contains(it));
        unnumbered
            .rsplit_once('.')
            .is_some_and(|(_, ending)| ending.eq_ignore_ascii_case("log"))
    }

    pub(crate) fn format(&self, input: &Input, options: &Options) -> Result<ReadFormat> {
        match Container::detect(input)? {
            Some(Container::Avro) => return Ok(ReadFormat::Avro),
            Some(Container::Orc) => return Ok(ReadFormat::Orc(Precision::Milliseconds)),
            Some(Container::Parquet) if options.table.is_some() => {
                return Ok(ReadFormat::Parquet(Precision::Exact));
            }
            Some(Container::Parquet) => return Ok(ReadFormat::Parquet(Precision::Milliseconds)),
            None => {}
        }

        let charset = self.charset(options);
        let head = text_head(input, charset)?;
        let text = String::from_utf8_lossy(&head);
        let is_array = text
            .trim_start()
            .strip_prefix('[')
            .is_some_and(|rest| rest.trim_start().starts_with('{'));
        let is_object = |line: &str| line.starts_with('{') && Shape::Unknown.absorb(line).is_ok();
        let has_lines = !is_array && text.lines().any(is_object);
        let detected = match self.stem_and_ending().1.to_ascii_lowercase().as_str() {
            _ if self.is_sheet => TextFormat::Csv,
            "csv" | "tsv" => TextFormat::Csv,
            "json" | "jsonl" | "ndjson" => TextFormat::Json,
            _ if has_lines || is_array || text.trim_start().starts_with('{') => TextFormat::Json,
            "log" => TextFormat::Lines,
            _ if self.is_rotated_log() && !may_be_table(&text, options) => TextFormat::Lines,
            _ => TextFormat::Csv,
        };

        Ok(match options.format.unwrap_or(detected) {
            TextFormat::Json => ReadFormat::Json(json::Options {
                charset,
                has_lines,
                typing: json::Typing::Text,
            }),
            TextFormat::Lines => ReadFormat::Lines(lines::Options {
                charset,
                schema: Schema::string().into(),
            }),
            TextFormat::Csv => {
                check_encoding(&head, 1, options)?;
                ReadFormat::Csv(Arc::new(self.csv_options(options)))
            }
        })
    }

    /// A sheet is UTF-8, whatever the other files of the command are.
    fn charset(&self, options: &Options) -> Charset {
        options
            .charset
            .filter(|_| !self.is_sheet)
            .unwrap_or_default()
            .with_setting("--encoding")
    }

    fn csv_options(&self, options: &Options) -> csv::Options {
        let mut csv = csv::Options {
            names: &OPTION_NAMES,
            charset: self.charset(options),
            detects_separator: options.separator.is_none() && !self.is_sheet,
            detects_quoting: options.quote.is_none() && !self.is_sheet,
            tries_backslash: options.escape.is_none(),
            tolerates_comments: options.skipped_lines.is_none() && !self.is_sheet,
            notes_trimming: !self.is_sheet,
            skipped_lines: options.skipped_lines,
            has_header: options.has_header != Some(false),
            empty: [csv::Empty::Null, csv::Empty::Null],
            ..csv::Options::default()
        };

        // People put a blank after each comma, but the blanks in a sheet's cell are its text.
        csv.dialect.trims_start = !self.is_sheet;
        csv.dialect.trims_end = !self.is_sheet;
        csv.dialect.escape = options.escape;
        if let Some(separator) = &options.separator {
            csv.dialect.separator.clone_from(separator);
        }
        if let Some(quote) = &options.quote {
            csv.dialect.quote = quote.first().copied();
        }
        csv
    }
}

impl RangeReader for Source {
    fn read(&self, range: Range<u64>) -> store::Result<Bytes> {
        self.bytes(range)
            .map(Bytes::from)
            .map_err(|error| store::Error::new(ErrorKind::Unavailable, error.to_string()))
    }
}

/// Whether an option for CSV is set, or the first line and most others have the same separator.
fn may_be_table(text: &str, options: &Options) -> bool {
    let divides_lines = |separator: char| {
        let counts = Vec::from_iter(text.lines().map(|line| line.matches(separator).count()));
        let Some(first @ 1..) = counts.first().copied() else {
            return false;
        };
        // A quoted cell can have further ones.
        2 * counts.iter().filter(|count| **count >= first).count() > counts.len()
    };

    options.separator.is_some()
        || options.has_header.is_some()
        || options.skipped_lines.is_some()
        || [',', ';', '\t', '|'].into_iter().any(divides_lines)
}

/// Asks for the character set if text that begins in this line is not UTF-8.
pub(crate) fn check_encoding(text: &[u8], first_line: u64, options: &Options) -> Result<()> {
    let error = str::from_utf8(text)
        .err()
        .filter(|error| error.error_len().is_some());
    let Some(error) = error.filter(|_| options.charset.is_none()) else {
        return Ok(());
    };

    let breaks = text[..error.valid_up_to()]
        .iter()
        .filter(|byte| **byte == b'\n')
        .count();
    Err(Error::question(
        format!(
            "line {} is not UTF-8, and the file does not name its character set",
            first_line + breaks as u64
        ),
        "encoding",
        &[
            ("windows-1252", "Western European"),
            ("windows-1250", "Central European"),
            ("windows-1251", "Cyrillic"),
            ("Shift_JIS", "Japanese"),
            ("GBK", "Chinese"),
            ("UTF-8", "reject such lines"),
        ],
    ))
}

/// Returns a file's name without its endings, and the ending that names the format.
pub(crate) fn stem_and_ending(file_name: &str) -> (&str, &str) {
    let (name, _) = split_ending(file_name);
    name.rsplit_once('.').unwrap_or((name, ""))
}
