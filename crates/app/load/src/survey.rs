//! The first pass: looks at every cell, and decides on the columns or asks.

use crate::{
    Column, Error, Observer, Options, Result,
    column::declared_type,
    options::NamedType,
    rejection::Rejection,
    rows::{Row, Rows},
};
use ksql_plan::{
    inferred::{Coverage, number_type, sql_type},
    text::SqlType,
};
use schema::{
    data::Schema,
    infer::{
        Ambiguity, Cell, ColumnSurvey, ColumnType, DateOrder, DecimalMark, Example, MAX_FIELDS,
        Notation, Shape, WrittenTime,
    },
};
use std::{collections::BTreeSet, sync::Arc};

/// Fewer unreadable rows at the end of a table are taken for a footer.
const MIN_ROWS_OF_SECOND_TABLE: u64 = 3;

#[derive(Default)]
pub(crate) struct Survey {
    pub rows: u64,
    pub notes: Vec<String>,
    pub fields: Vec<(String, ColumnSurvey)>,
    /// For each field, the last row that has it.
    last_rows: Vec<u64>,
    /// The fields that some object of JSON has twice.
    repeated: BTreeSet<usize>,
    first_total: Option<u64>,
    /// The last line whose first cell would suit a total.
    possible_total: Option<u64>,
    /// Only CSV has one.
    separator: Option<Vec<u8>>,
    /// The rows of a single column that have the separator which is in its name.
    unsplit_rows: u64,
    declared: Option<Arc<Schema>>,
    /// Whether the rows go into a table. The JSON of a stream has no infinite numbers.
    takes_infinity: bool,
}

impl Survey {
    pub(crate) fn read(mut rows: Rows<'_>, observer: &mut dyn Observer) -> Result<Self> {
        let mut survey = Self {
            separator: rows.separator().map(<[u8]>::to_vec),
            takes_infinity: rows.options.table.is_some(),
            ..Self::default()
        };
        let mut first_rejection = None;
        let mut last_good_line = 0;
        let mut rejected_since = 0;
        while let Some(row) = rows.next_row()? {
            match row {
                Ok(row) => {
                    survey.observe(&row)?;
                    last_good_line = row.line;
                    rejected_since = 0;
                }
                Err(reason) => {
                    rejected_since += u64::from(matches!(reason, Rejection::Malformed { .. }));
                    first_rejection.get_or_insert(reason);
                }
            }
            observer.advance(rows.count, rows.bookmark().map(|it| it.position));
            if observer.is_cancelled() {
                return Err(Error::Cancelled);
            }
        }

        // A log can have any number of stray lines, but such a table was misunderstood.
        let is_misread =
            survey.rows == 0 || survey.separator.is_some() && 2 * survey.rows < rows.count;
        if let Some(reason) = first_rejection.filter(|_| is_misread) {
            let hint = survey.separator.as_ref().map_or(
                "",
                |_| "; if rows only lack their last cells, add --short-rows pad",
            );
            let message = format!("most rows cannot be read, such as {reason}{hint}");
            if rows.options.table.is_none() || survey.rows == 0 {
                return Err(Error::Invalid(message));
            } else if !rows.options.allows_rejections {
                return Err(Error::ask_about_rejections(message));
            }
        }

        if let (0, Some(table)) = (rows.count, &rows.options.table) {
            // An export may have lost its last row. It has no layout to check, and changes no column.
            let empty = |name: &str| (name.to_owned(), ColumnSurvey::default());
            survey.fields = table.names().map(empty).collect();
            survey.separator = None;
        }
        if survey.fields.is_empty() {
            return Err(Error::Invalid("the file has no rows".to_owned()));
        }

        let mut notes = rows.notes();
        if survey.separator.is_some()
            && matches!(&survey.fields[..], [(name, _)] if name.contains(' '))
        {
            notes.push(
                "there is one column; if blanks separate cells, add --separator ' '".to_owned(),
            );
        }
        if survey.separator.is_some() && rejected_since >= MIN_ROWS_OF_SECOND_TABLE {
            let note = format!(
                "all {rejected_since} rows after line {last_good_line} are rejected; if the table \
                 begins there, add --skip-lines {last_good_line}"
            );
            if rows.options.table.is_some() && !rows.options.allows_rejections {
                return Err(Error::ask_about_rejections(note));
            }
            notes.push(note);
        }
        Ok(Self {
            notes,
            declared: rows.declared,
            ..survey
        })
    }

    fn observe(&mut self, row: &Row) -> Result<()> {
        self.rows += 1;
        if self.first_total.is_none() && row.looks_like_total() {
            self.first_total = Some(row.line);
        }

        if self.separator.is_some() && row.may_be_total() {
            self.possible_total = Some(row.line);
        }

        if let [(name, content)] = &row.fields[..]
            && let Some(separator) = separator_in(name)
            && content
                .cell()
                .is_some_and(|cell| cell.text().contains(separator))
        {
            self.unsplit_rows += 1;
        }

        let mut next = 0;
        for (name, content) in &row.fields {
            let known = self.fields.len();
            let index = (next..known)
                .chain(0..next)
                .find(|it| self.fields[*it].0.as_bytes() == name.as_utf8())
                .unwrap_or(known);
            if index == MAX_FIELDS {
                return Err(Error::Invalid(format!(
                    "line {}: the file has more than {MAX_FIELDS} columns; try --format lines",
                    row.line
                )));
            } else if index == known {
                self.fields
                    .push((name.to_string(), ColumnSurvey::default()));
                self.last_rows.push(0);
            }
            if std::mem::replace(&mut self.last_rows[index], self.rows) == self.rows {
                self.repeated.insert(index);
            }

            let (_, cells) = &mut self.fields[index];
            match content.cell() {
                Some(cell) if self.takes_infinity => cells.observe_with_infinity(cell, row.line),
                Some(cell) => cells.observe(cell, row.line),
                None => {}
            }
            next = index + 1;
        }
        Ok(())
    }

    /// Returns the separator of a table that was read as one column, because most of its rows are
    /// shorter than the header.
    pub(crate) fn missed_separator(&self) -> Option<char> {
        self.separator.as_ref()?;
        let [(name, _)] = &self.fields[..] else {
            return None;
        };
        separator_in(name).filter(|_| 2 * self.unsplit_rows > self.rows)
    }

    /// Returns the line of a table whose number is the sum of all above it, whatever its label is.
    pub(crate) fn summing_line(&self) -> Option<u64> {
        self.separator.as_ref()?;
        self.fields
            .iter()
            .filter_map(|(_, cells)| cells.total())
            .find(|total| total.is_evident || self.possible_total == Some(total.line))
            .map(|total| total.line)
    }

    /// Returns the index of the column that an option names.
    pub(crate) fn position(&self, option: &str, name: &str) -> Result<usize> {
        let fields = Vec::from_iter(self.fields.iter().map(|(name, _)| name.as_str()));
        position(&fields, option, name)
    }

    pub(crate) fn columns(
        &self,
        options: &Options,
        code_columns: &BTreeSet<usize>,
    ) -> Result<Vec<Column>> {
        self.check_layout(options)?;
        let mut named = vec![None; self.fields.len()];
        for (name, kind) in &options.types {
            named[self.position("type", name)?] = Some(kind);
        }

        let likely = self.likely_notation();
        let mut columns = Vec::new();
        for ((field, cells), named) in self.fields.iter().zip(named) {
            let mut column = Column::new(field, &columns);
            column.is_repeated = self.repeated.contains(&columns.len());
            column.has_namesake = self.has_namesake(field);
            if column.has_namesake && options.table.is_none() {
                column.notes.push(format!("is the file's {field}; in another order, names that differ only in case swap, unlike in a table"));
            }

            let existing = options.table.as_ref().and_then(|table| table.find(&column));
            let declared = self
                .declared
                .as_ref()
                .and_then(|schema| schema.field(field));
            column.has_bytes =
                declared.is_some_and(|it| declared_type(&it.schema) == SqlType::Bytes);
            if let (Some(declared), None) = (declared, named) {
                let mut typed = column.clone();
                typed.declare(&declared.schema, options);
                if existing.is_none_or(|it| it.takes(&typed.kind)) {
                    columns.push(typed);
                    continue;
                }
            }

            let is_text_of_sheet = code_columns.contains(&columns.len());
            let reading = match (named, existing) {
                (None, Some(existing)) => {
                    existing.reading(field, cells, is_text_of_sheet, options)?
                }
                _ => named.cloned(),
            };
            if reading.is_none() && cells.values > 0 && is_text_of_sheet {
                let note = if options.table.is_some() {
                    "stays text, as in the workbook (--type)"
                } else {
                    "stays text, because cells such as 1.1 and 1.10 differ (--type)"
                };
                let is_surprising =
                    options.table.is_none() || cells.looks_numeric() || cells.looks_like_times();
                column.notes.extend(is_surprising.then(|| note.to_owned()));
            } else {
                self.infer(&mut column, (cells, reading.as_ref()), likely, options)
                    .map_err(|ambiguity| question(field, ambiguity, options))?;
                column.is_named = named.is_some();
                column.describe(cells, options);
            }
            columns.push(column);
        }
        Ok(columns)
    }

    fn has_namesake(&self, field: &str) -> bool {
        let mut names = self.fields.iter().map(|(name, _)| name);
        names.any(|name| name != field && name.eq_ignore_ascii_case(field))
    }

    /// Asks if the first row may be data, or another row may be none.
    fn check_layout(&self, options: &Options) -> Result<()> {
        let is_value = |name: &&String| {
            WrittenTime::read(name, DateOrder::DayFirst)
                .or(WrittenTime::read(name, DateOrder::MonthFirst))
                .is_some()
                || [DecimalMark::Point, DecimalMark::Comma]
                    .into_iter()
                    .any(|mark| Cell::Text(name).number(mark).is_some())
        };
        let value = self.fields.iter().map(|(name, _)| name).find(is_value);
        if let (Some(value), Some(_), None) = (value, &self.separator, options.has_header) {
            return Err(Error::question(
                format!("the first row has `{value}`, so it may be data and not a header"),
                "header",
                &[("yes", "it names the columns"), ("no", "it is data")],
            ));
        }

        let total = self.first_total.or_else(|| self.summing_line());
        match (total, options.keeps_totals) {
            (Some(line), None) => Err(Error::question(
                format!("line {line} looks like a total, which a sum would count again"),
                "totals",
                &[("skip", "leave such rows out"), ("keep", "load them")],
            )),
            _ => Ok(()),
        }
    }

    /// Returns the notation on which all columns agree that prove one.
    fn likely_notation(&self) -> Notation {
        let evidence = |kinds: &[ColumnType]| -> Vec<Notation> {
            let all = self.fields.iter().map(|(_, cells)| cells);
            all.filter(|cells| cells.column_type().is_ok_and(|kind| kinds.contains(&kind)))
                .map(ColumnSurvey::evidence)
                .collect()
        };
        Notation {
            mark: agreed(
                evidence(&[ColumnType::Number])
                    .iter()
                    .filter_map(|it| it.mark),
            ),
            order: agreed(
                evidence(&[ColumnType::Date, ColumnType::Timestamp])
                    .iter()
                    .filter_map(|it| it.order),
            ),
        }
    }

    fn infer(
        &self,
        column: &mut Column,
        (cells, named): (&ColumnSurvey, Option<&NamedType>),
        likely: Notation,
        options: &Options,
    ) -> Result<(), Ambiguity> {
        let coverage = if options.follows {
            Coverage::Sample
        } else {
            Coverage::Whole
        };
        let mark = || {
            options
                .notation
                .mark
                .map_or_else(|| self.mark(cells, likely.mark), Ok)
        };
        let number =
            || mark().map(|mark| number_type(&column.field, cells.numbers(mark), coverage));
        column.kind = match named {
            Some(NamedType::Exact(kind)) => kind.clone(),
            Some(NamedType::Number) => number()?,
            None => match cells.column_type()? {
                // Only a double can be infinite, and no other number may lose digits in one.
                ColumnType::Number if cells.infinities > 0 => {
                    column.has_infinity = cells.numbers(mark()?).are_doubles;
                    if column.has_infinity {
                        SqlType::Double
                    } else {
                        SqlType::String
                    }
                }
                ColumnType::Number => number()?,
                ColumnType::Boolean => SqlType::Boolean,
                ColumnType::Date => SqlType::Date,
                ColumnType::Timestamp => SqlType::Timestamp,
                ColumnType::Time => SqlType::Time,
                ColumnType::Nested(shape) => {
                    let note = |name: &str| format!("{name} has several types, and sorts as text");
                    column
                        .notes
                        .extend(mixed_part(&column.field, &shape).map(note));
                    sql_type(&column.field, &shape, coverage)
                }
                _ => SqlType::String,
            },
        };

        if column.kind.is_numeric() {
            // The rows to come may be the first that depend on the mark.
            let is_open = options.follows
                && options
                    .notation
                    .mark
                    .or(likely.mark)
                    .or(cells.evidence().mark)
                    .is_none()
                && self.separator.as_deref() != Some(b",");
            column.notation.mark = (!is_open).then_some(mark()?);
        } else if matches!(column.kind, SqlType::Date | SqlType::Timestamp) {
            column.notation.order = match options.notation.order {
                None => cells.order(likely.order)?,
                chosen => chosen,
            };
        }
        Ok(())
    }

    fn mark(
        &self,
        cells: &ColumnSurvey,
        likely: Option<DecimalMark>,
    ) -> Result<DecimalMark, Ambiguity> {
        // Between commas, and so in a sheet, another column's `1,5` does not make `1.234` whole.
        if likely == Some(DecimalMark::Comma) && self.separator.as_deref() == Some(b",") {
            cells.mark(None)?;
        }

        match cells.mark(likely) {
            // Where commas separate the cells, `1.234` is a fraction.
            Err(Ambiguity::Mark(example))
                if self.separator.as_deref() == Some(b",") && !example.text.contains(',') =>
            {
                cells.mark(Some(DecimalMark::Point))
            }
            mark => mark,
        }
    }
}

/// Returns the index of the field that an option names.
pub(crate) fn position(fields: &[&str], option: &str, name: &str) -> Result<usize> {
    let exact = fields.iter().position(|it| *it == name);
    exact
        .or_else(|| fields.iter().position(|it| it.eq_ignore_ascii_case(name)))
        .ok_or_else(|| {
            Error::Invalid(format!(
                "--{option} names `{name}`, but the columns are {:.400}",
                fields.join(", ")
            ))
        })
}

/// Returns the name of the first member whose values have several types.
fn mixed_part<'a>(name: &'a str, shape: &'a Shape) -> Option<&'a str> {
    match shape {
        Shape::Mixed => Some(name),
        Shape::Array(items) => mixed_part(name, items),
        _ => shape
            .members()
            .iter()
            .find_map(|(name, shape)| mixed_part(name.as_str(), shape)),
    }
}

fn separator_in(header: &str) -> Option<char> {
    [';', '\t', '|']
        .into_iter()
        .find(|separator| header.contains(*separator))
}

fn agreed<T: Copy + PartialEq>(mut all: impl Iterator<Item = T>) -> Option<T> {
    let first = all.next()?;
    all.all(|other| other == first).then_some(first)
}

fn question(field: &str, ambiguity: Ambiguity, options: &Options) -> Error {
    let place = |Example { line, text }| format!("line {line}: `{text}` in the column {field}");
    match ambiguity {
        Ambiguity::Mark(example) => Error::question(
            format!("{} depends on the decimal mark", place(example)),
            "decimal",
            &[("point", "as in 1,234.5"), ("comma", "as in 1.234,5")],
        ),
        Ambiguity::Code(example) => Error::question(
            format!(
                "{} can be a code or a number with an exponent",
                place(example)
            ),
            "type",
            &[
                (&format!("{field}=text"), "they are codes"),
                (&format!("{field}=number"), "they are numbers"),
            ],
        ),
        Ambiguity::Order(example, orders) => {
            let choices = orders.iter().map(|order| match order {
                DateOrder::DayFirst => ("dmy", "day first"),
                DateOrder::MonthFirst => ("mdy", "month first"),
                DateOrder::YearFirst => ("ymd", "year first"),
            });
            Error::question(
                format!("{} depends on the order of day and month", place(example)),
                "date-order",
                &Vec::from_iter(choices),
            )
        }
        Ambiguity::Type(example, kind, count) => {
            let kind = match kind {
                ColumnType::Boolean => "boolean",
                ColumnType::Date => "date",
                ColumnType::Timestamp => "timestamp",
                _ => "number",
            };
            let consequence = if options.keeps_odd_rows() {
                format!("take NULL for {}", terminal::counted(count, "cell"))
            } else {
                format!("reject {}", terminal::counted(count, "row"))
            };
            Error::question(
                format!(
                    "{} is no {kind}, although most of its values are (--null names a text for missing values)",
                    place(example)
                ),
                "type",
                &[
                    (&format!("{field}=text"), "keep all as text"),
                    (&format!("{field}={kind}"), &consequence),
                ],
            )
        }
    }
}
