//! Writes a sheet of an `.xlsx` workbook as CSV, so that titles, headers and types are found alike.
//!
//! Cells are read one at a time. Only the workbook's table of distinct texts is in memory.

mod codes;
mod formats;
pub(crate) mod size;

use crate::{Error, Options, Result};
use calamine::{DataRef, ExcelDateTime, Reader as _, Xlsx, XlsxError};
use codes::CodeFinder;
use schema::infer::DecimalMark;
use std::{
    collections::BTreeSet,
    fs::File,
    io::{BufReader, BufWriter, Seek, Write},
};

/// The size of a sheet in Excel.
const MAX_ROWS: u32 = 1 << 20;
const MAX_COLUMNS: u32 = 1 << 14;
/// A small workbook can describe a huge table.
const MAX_CSV_BYTES: u64 = 4 << 30;

type Workbook = Xlsx<BufReader<File>>;

impl From<XlsxError> for Error {
    fn from(error: XlsxError) -> Self {
        Self::Invalid(format!(
            "the file is no readable .xlsx workbook ({error}); unpack it, or save it as CSV"
        ))
    }
}

pub(crate) struct Sheet {
    pub csv: File,
    /// About the cells that the CSV cannot show as the sheet does.
    pub notes: Vec<String>,
    /// The indexes of the columns that must stay text.
    pub code_columns: BTreeSet<usize>,
}

pub(crate) fn to_csv(mut file: File, options: &Options) -> Result<Sheet> {
    file.rewind()?;
    let mut workbook = Xlsx::new(BufReader::new(file))?;
    let sheet = choose_sheet(&mut workbook, options.sheet.as_deref())?;
    let (first, last) = used_columns(&mut workbook, &sheet)?;
    let mut notes = formats::notes(&mut workbook, &sheet)?;

    let mut out = BufWriter::new(tempfile::tempfile()?);
    let mut cells = workbook.worksheet_cells_reader(&sheet)?;
    let commas = |from: u32, to: u32| ",".repeat((to - from) as usize);
    let mut previous = (0, first);
    let mut first_uncomputed = None;
    let mut has_durations = false;
    let mut codes = CodeFinder::default();

    while let Some(cell) = cells.next_cell_with_formula_metadata()? {
        let (row, column) = cell.pos;
        if cell.formula.is_some() && matches!(cell.value, DataRef::Empty) {
            first_uncomputed.get_or_insert(u64::from(row) + 1);
        }
        has_durations |= matches!(&cell.value, DataRef::DateTime(time) if time.is_duration());
        let Some(mut text) = text_of(&cell.value) else {
            continue;
        };
        codes.observe((column - first) as usize, &cell.value);

        // The chosen mark is that of numbers in text. Real numbers must keep their value with it.
        if options.notation.mark == Some(DecimalMark::Comma)
            && matches!(cell.value, DataRef::Float(_) | DataRef::DateTime(_))
        {
            text = text.replace('.', ",");
        }

        // Empty rows stay, so that a line has the number of its row.
        if row > previous.0 {
            write!(
                out,
                "{}{}",
                commas(previous.1, last),
                "\n".repeat((row - previous.0) as usize)
            )?;
            previous.1 = first;
        }
        write!(
            out,
            "{}\"{}\"",
            commas(previous.1, column),
            text.replace('"', "\"\"")
        )?;
        previous = (row, column);
    }

    writeln!(out, "{}", commas(previous.1, last))?;
    let csv = out
        .into_inner()
        .map_err(std::io::IntoInnerError::into_error)?;

    notes.extend(first_uncomputed.map(|row| {
        format!(
            "formulas that were never computed are NULL, the first in row {row}; open and save \
             the workbook to compute them"
        )
    }));
    notes.extend(has_durations.then(|| "durations are numbers of days".to_owned()));
    if let (Some(index), None) = (codes.first_merged_column(), &options.table) {
        notes.push(format!(
            "column {} has texts such as 1.1 and 1.10, which are equal as numbers (--type)",
            index + 1
        ));
    }
    Ok(Sheet {
        csv,
        notes,
        code_columns: if options.table.is_some() {
            codes.text_columns(0..=(last - first) as usize)
        } else {
            codes.columns()
        },
    })
}

fn choose_sheet(workbook: &mut Workbook, wanted: Option<&str>) -> Result<String> {
    let mut filled = Vec::new();
    for name in workbook.sheet_names() {
        let mut cells = match workbook.worksheet_cells_reader(&name) {
            Err(XlsxError::NotAWorksheet(_)) => continue,
            cells => cells?,
        };
        while let Some(cell) = cells.next_cell()? {
            if text_of(cell.get_value()).is_some() {
                filled.push(name);
                break;
            }
        }
    }

    let message = match (wanted, &filled[..]) {
        (_, []) => return Err(Error::Invalid("the workbook has no values".to_owned())),
        (None, [only]) => return Ok(only.clone()),
        (Some(name), _) if filled.iter().any(|it| it == name) => return Ok(name.to_owned()),
        (Some(name), _) => format!("the workbook has no sheet `{name}` with values"),
        (None, _) => format!("the workbook has {} sheets with values", filled.len()),
    };
    let choices = Vec::from_iter(filled.iter().map(|name| (name.as_str(), name.as_str())));
    Err(Error::question(message, "sheet", &choices))
}

/// Returns the first and the last column with a value, and checks that the cells are in order.
fn used_columns(workbook: &mut Workbook, sheet: &str) -> Result<(u32, u32)> {
    let mut cells = workbook.worksheet_cells_reader(sheet)?;
    let mut first = MAX_COLUMNS;
    let mut last = 0;
    let mut previous = None;
    let mut text_bytes = 0;

    while let Some(cell) = cells.next_cell()? {
        let Some(text) = text_of(cell.get_value()) else {
            continue;
        };
        let (row, column) = cell.get_position();
        first = first.min(column);
        last = last.max(column);
        text_bytes += text.len() as u64;

        let is_too_large = row >= MAX_ROWS
            || column >= MAX_COLUMNS
            || text_bytes + u64::from(row) * u64::from(last) > MAX_CSV_BYTES;
        if is_too_large || previous.replace((row, column)) >= Some((row, column)) {
            return Err(Error::Invalid(format!(
                "the sheet is damaged or too large at row {}; save it as CSV",
                u64::from(row) + 1
            )));
        }
    }
    Ok((first, last))
}

fn text_of(value: &DataRef<'_>) -> Option<String> {
    let text = match value {
        DataRef::Empty => return None,
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) => number.to_string(),
        DataRef::Bool(truth) => truth.to_string(),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            text.clone()
        }
        DataRef::SharedString(text) => (*text).to_owned(),
        DataRef::DateTime(time) => time_text(time),
        DataRef::Error(error) => error.to_string(),
    };
    Some(text).filter(|text| !text.is_empty())
}

fn time_text(time: &ExcelDateTime) -> String {
    /// The number of the first day of the year 10000.
    const MAX_DAYS: f64 = 2_958_466.0;

    let days = time.as_f64();
    if time.is_duration() || !(0.0..MAX_DAYS).contains(&days) {
        return days.to_string();
    }

    let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    let clock = format!("{hour:02}:{minute:02}:{second:02}.{milli:03}");
    if days < 1.0 {
        clock
    } else if days.fract() == 0.0 {
        date
    } else {
        format!("{date}T{clock}")
    }
}
