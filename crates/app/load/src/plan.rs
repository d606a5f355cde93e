//! What a file will become, and the record for each of its rows.

use crate::{
    Column, Error, Observer, Options, Result, Source,
    column::write_unchanged,
    options::Existing,
    rejection::{Losses, Reason, Rejection},
    rows::{Row, Rows},
    survey::Survey,
};
use file_io::format::excerpt;
use ksql_plan::{json::write_text, text::SqlType};
use schema::infer::WrittenTime;
use std::path::PathBuf;

/// What brokers take by default, less the room for a batch's and a record's headers.
pub(crate) const MAX_RECORD_BYTES: usize = 1_000_000;

/// What a file will become.
#[derive(Debug)]
pub struct Plan {
    /// The name of the table, or of the topic and the stream.
    pub name: String,
    /// The columns, in the order of the file.
    pub columns: Vec<Column>,
    /// The number of rows that could be split into cells.
    pub rows: u64,
    /// What was detected about the whole file.
    pub notes: Vec<String>,
    /// Where the file is, if the caller knows. It tells files of the same name apart.
    pub path: PathBuf,
    pub(crate) source: Source,
    pub(crate) options: Options,
    /// Indexes into `columns`.
    pub(crate) key: Option<usize>,
    pub(crate) time: Option<usize>,
    pub(crate) table_key: Vec<usize>,
    /// The ids of the files that the same command has loaded into the topic.
    pub(crate) companions: Vec<u64>,
}

#[derive(Default)]
pub(crate) struct Record {
    pub key: Option<String>,
    pub value: String,
    /// Says that the row has a field which the stream lacks.
    pub warning: Option<String>,
    /// The cells that are NULL because they do not fit their columns.
    pub odd_cells: Vec<Rejection>,
}

pub(crate) fn report_odd_cells(cells: &[Rejection], observer: &mut dyn Observer) {
    for cell in cells {
        observer.reject(&format!("{cell}, so it is NULL"));
    }
}

impl Plan {
    /// Reads the whole file, and writes nothing.
    pub fn new(source: &Source, options: &Options, observer: &mut dyn Observer) -> Result<Self> {
        let mut source = source.unpacked(options)?;
        let mut options = options.clone();
        let mut survey = Survey::read(Rows::open(&source, &options)?, observer)?;
        if let Some(separator) = survey.missed_separator()
            && options.separator.is_none()
            && !source.is_sheet
        {
            options.separator = Some(separator.to_string().into());
            survey = Survey::read(Rows::open(&source, &options)?, observer)?;
            source.notes.push(format!(
                "the separator {separator:?} was detected (--separator)"
            ));
        }
        if let (Some(line), Some(false)) = (survey.summing_line(), options.keeps_totals) {
            // The cells of that row must not decide on types.
            options.total_line = Some(line);
            survey = Survey::read(Rows::open(&source, &options)?, observer)?;
        }

        let mut columns = survey.columns(&options, &source.code_columns)?;
        let key = options
            .key
            .as_ref()
            .map(|name| survey.position("key", name))
            .transpose()?;
        let time = options
            .time
            .as_ref()
            .map(|name| survey.position("time", name))
            .transpose()?;

        if let Some(index) = time {
            let column = &mut columns[index];
            match &column.kind {
                SqlType::Date | SqlType::Timestamp => column.kind = SqlType::Timestamp,
                SqlType::Bigint => column.notes.push(epoch_note(column).to_owned()),
                kind => {
                    return Err(Error::Invalid(format!(
                        "--time needs times or milliseconds, but {} is {kind}",
                        column.field
                    )));
                }
            }
        }

        let name = options.name_for(&source);
        let plan = Self {
            name,
            columns,
            rows: survey.rows,
            notes: [source.notes.clone(), survey.notes].concat(),
            source,
            options,
            key,
            time,
            table_key: Vec::new(),
            path: PathBuf::new(),
            companions: Vec::new(),
        };

        // The columns of a table have no types yet, so its plan is checked later.
        if plan.options.table.is_none() {
            plan.check_any_row_fits()?;
        }
        Ok(plan)
    }

    /// A wrong option can reject every row, and must not replace a topic with an empty one.
    pub(crate) fn check_any_row_fits(&self) -> Result<()> {
        if self.rows == 0 {
            return Ok(());
        }

        let mut rows = Rows::open(&self.source, &self.options)?;
        let mut reason = String::new();
        while let Some(row) = rows.next_row()? {
            let Ok(row) = row else { continue };
            match self.try_row(&row) {
                Ok(_) => return Ok(()),
                Err(rejection) => reason = rejection.to_string(),
            }
        }
        Err(Error::Invalid(format!(
            "every row would be rejected, such as {reason}"
        )))
    }

    /// Lets the rows be added to those of the command's earlier files, which it never replaces.
    pub fn add_to(&mut self, file_ids: &[u64]) {
        self.companions = file_ids.to_vec();
        if self.options.existing == Some(Existing::Replace) {
            self.options.existing = Some(Existing::Append);
        }
    }

    /// Returns the values of the first records, as JSON.
    pub fn preview(&self, count: usize) -> Result<Vec<String>> {
        let mut rows = Rows::open(&self.source, &self.options)?;
        let mut values = Vec::new();
        while values.len() < count
            && let Some(row) = rows.next_row()?
        {
            values.extend(
                row.and_then(|row| self.record(&row))
                    .map(|record| record.value),
            );
        }
        Ok(values)
    }

    /// Reports the rows that a load would reject, and returns their number.
    pub fn check(&self, observer: &mut dyn Observer) -> Result<u64> {
        let mut rejected = 0;
        self.try_all_rows(observer, |outcome, observer| match outcome {
            Ok(odd_cells) => report_odd_cells(&odd_cells, observer),
            Err(rejection) => {
                rejected += 1;
                observer.reject(&rejection.to_string());
            }
        })?;
        Ok(rejected)
    }

    /// Asks if a load would lose rows, unless the person has allowed that.
    pub(crate) fn require_no_losses(&self, observer: &mut dyn Observer) -> Result<()> {
        if self.options.allows_rejections {
            return Ok(());
        }

        let mut losses = Losses::default();
        self.try_all_rows(observer, |outcome, observer| {
            if let Err(rejection) = outcome
                && rejection.is_loss()
            {
                observer.reject(&rejection.to_string());
                losses.add(rejection);
            }
        })?;
        losses.require_none()
    }

    /// Reads the whole file, and passes on the outcome of [`Self::try_row`] for each row.
    fn try_all_rows(
        &self,
        observer: &mut dyn Observer,
        mut visit: impl FnMut(Result<Vec<Rejection>, Rejection>, &mut dyn Observer),
    ) -> Result<()> {
        let mut rows = Rows::open(&self.source, &self.options)?;
        while let Some(row) = rows.next_row()? {
            visit(row.and_then(|row| self.try_row(&row)), &mut *observer);

            observer.advance(rows.count, rows.bookmark().map(|it| it.position));
            if observer.is_cancelled() {
                return Err(Error::Cancelled);
            }
        }
        Ok(())
    }

    /// Returns the cells of a row that would become NULL, or the reason why it would be rejected.
    fn try_row(&self, row: &Row) -> Result<Vec<Rejection>, Rejection> {
        match self.options.table {
            Some(_) => self.write_table_row(row, &mut String::new()),
            None => self.record(row).map(|record| record.odd_cells),
        }
    }

    /// Returns the record for a row, or the reason why it is rejected.
    pub(crate) fn record(&self, row: &Row) -> Result<Record, Rejection> {
        let line = row.line;
        let mut record = Record::default();
        let out = &mut record.value;
        let mut has_time = false;
        let mut next = 0;

        out.push('{');
        for (name, content) in &row.fields {
            let index = (next..self.columns.len())
                .chain(0..next)
                .find(|it| self.columns[*it].field.as_bytes() == name.as_utf8());
            next = index.map_or(next, |index| index + 1);
            out.push_str(if out.len() > 1 { "," } else { "" });
            write_text(
                out,
                index.map_or(name.as_str(), |index| &self.columns[index].member),
            );
            out.push(':');

            let Some(cell) = content.cell() else {
                out.push_str("null");
                continue;
            };
            let Some(column) = index.map(|index| &self.columns[index]) else {
                write_unchanged(cell, out);
                record.warning = Some(format!(
                    "line {line}: new fields such as {} are only in the topic",
                    excerpt(name)
                ));
                continue;
            };

            let start = out.len();
            if column.write(cell, out).is_none() {
                let reason = Reason::OtherType {
                    excerpt: excerpt(cell.text()),
                    column: name.to_string(),
                    kind: column.kind.to_string(),
                };
                let rejection = Rejection::Row(line, reason);
                let is_essential = index == self.key || index == self.time;
                if is_essential || !self.options.keeps_odd_rows() {
                    return Err(rejection);
                }
                record.odd_cells.push(rejection);
                out.push_str("null");
            }

            let json = &out[start..];
            has_time |= index == self.time && is_record_time(json, &column.kind);
            if index == self.key && json != "null" {
                record.key = Some(
                    if column.kind == SqlType::String {
                        cell.text()
                    } else {
                        json
                    }
                    .to_owned(),
                );
            }
        }
        out.push('}');

        let size = out.len() + record.key.as_ref().map_or(0, String::len);
        if size > MAX_RECORD_BYTES {
            let limit = MAX_RECORD_BYTES;
            Err(Rejection::Row(line, Reason::TooLarge { size, limit }))
        } else if self.time.is_some() && !has_time {
            Err(Rejection::Row(line, Reason::NoTime))
        } else {
            Ok(record)
        }
    }
}

fn epoch_note(column: &Column) -> &'static str {
    /// The digits of a present time in seconds.
    const SECONDS_DIGITS: i32 = 10;

    if column
        .digits
        .is_some_and(|it| it.whole_digits == SECONDS_DIGITS)
    {
        "looks like seconds, but --time takes milliseconds, so all rows are in 1970"
    } else {
        "milliseconds since 1970"
    }
}

fn is_record_time(json: &str, kind: &SqlType) -> bool {
    *kind == SqlType::Bigint && json.parse::<u64>().is_ok()
        || WrittenTime::read_iso(json.trim_matches('"')).is_some_and(|time| time.seconds >= 0)
}
