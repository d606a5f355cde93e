//! Pure: a column of the file, and how a cell becomes its JSON.

use crate::{Options, table::columns::StoredColumn, time_unit::TimeUnit};
use ksql_plan::{
    catalogue::is_system_column,
    inferred::column_name,
    json::write_text,
    text::{Field, SqlType},
};
use schema::{
    data::{Decimal, Kind, Logical, Schema},
    infer::{
        Cell, ColumnSurvey, DateOrder, DecimalMark, Notation, Numbers, WrittenTime, is_placeholder,
        read_boolean, read_time_of_day,
    },
};

/// Room for the digits of Parquet's and Avro's decimals, and for their sums.
const DECLARED_WHOLE_DIGITS: u32 = 48;

/// A column of the table or the stream.
#[derive(Clone, Debug)]
pub struct Column {
    /// Its name in the file.
    pub field: String,
    /// Its type.
    pub kind: SqlType,
    /// What was assumed about its values.
    pub notes: Vec<String>,
    /// Its name in the records. Unlike `field`, it is unique in any case.
    pub(crate) member: String,
    pub(crate) notation: Notation,
    /// Whether a person has chosen the type.
    pub(crate) is_named: bool,
    pub(crate) has_values: bool,
    /// What its numbers need, unless the file declares the type.
    pub(crate) digits: Option<Numbers>,
    units: Vec<&'static str>,
    /// Whether the file declares the type, so that its JSON needs no conversion.
    pub(crate) is_declared: bool,
    /// Whether the file declares bytes, which its JSON has in Base64.
    pub(crate) has_bytes: bool,
    /// Whether it is a double because some of its numbers are infinite.
    pub(crate) has_infinity: bool,
    /// Whether the name of another column differs from its own only in case.
    pub(crate) has_namesake: bool,
    /// Whether some object of JSON has it twice.
    pub(crate) is_repeated: bool,
    /// Set if the file goes into a table.
    pub(crate) stored: Option<StoredColumn>,
}

impl Column {
    pub(crate) fn new(field: &str, earlier: &[Self]) -> Self {
        // `${` would begin a variable in the declaration.
        let mut member = field.replace(char::is_control, " ").replace("${", "$ {");
        while member.is_empty()
            || is_system_column(&member.to_ascii_uppercase())
            || earlier
                .iter()
                .any(|it| it.member.eq_ignore_ascii_case(&member))
        {
            member.push('_');
        }

        Self {
            field: field.to_owned(),
            kind: SqlType::String,
            notes: Vec::new(),
            member,
            notation: Notation::default(),
            is_named: false,
            has_values: true,
            digits: None,
            units: Vec::new(),
            is_declared: false,
            has_bytes: false,
            has_infinity: false,
            has_namesake: false,
            is_repeated: false,
            stored: None,
        }
    }

    pub(crate) fn declared_name(&self) -> String {
        column_name(&self.member, std::iter::empty())
    }

    /// Returns its name as a query in PostgreSQL's dialect writes it.
    pub fn name(&self) -> String {
        match &self.stored {
            Some(stored) => query::quote_identifier(&stored.name),
            None => name_in_query(&self.declared_name()),
        }
    }

    /// Returns its type in the dialect of its table or stream.
    pub fn type_name(&self) -> String {
        match &self.stored {
            Some(stored) if stored.kind == query::Type::Timestamp => stored.kind.name(),
            Some(stored) => stored.kind.to_string(),
            None => self.kind.to_string(),
        }
    }

    pub(crate) fn declare(&mut self, schema: &Schema, options: &Options) {
        let unit = TimeUnit::of(schema, options);
        let kind = unit.map_or_else(|| declared_type(schema), TimeUnit::sql_type);
        if unit.is_some_and(TimeUnit::is_finer_than_milliseconds) && options.table.is_some() {
            self.notes.push("to the microsecond".to_owned());
        } else if matches!(kind, SqlType::Time | SqlType::Timestamp) {
            self.notes.push("in milliseconds".to_owned());
        }
        self.kind = kind;
        self.is_declared = true;
    }

    /// Notes how the cells are read with the column's type.
    pub(crate) fn describe(&mut self, cells: &ColumnSurvey, options: &Options) {
        self.has_values = cells.values + cells.placeholders > 0;
        self.digits = Some(cells.numbers(self.notation.mark.unwrap_or(DecimalMark::Point)));
        self.units.clone_from(&cells.units);

        let is_text = self.kind == SqlType::String;
        let depends_on_mark =
            cells.numbers(DecimalMark::Point) != cells.numbers(DecimalMark::Comma);
        let notes = [
            (!self.has_values, "always empty"),
            (
                self.is_repeated,
                "twice in some rows, where the last counts",
            ),
            (
                is_text && cells.placeholders > 0,
                "cells such as N/A stay text (--null)",
            ),
            (
                is_text && !self.is_named && cells.looks_numeric(),
                "looks like numbers, but sorts as text",
            ),
            (
                is_text && !self.is_named && cells.looks_like_times(),
                "looks like times, but sorts as text",
            ),
            (
                self.notation.mark == Some(DecimalMark::Comma) && self.kind != SqlType::Bigint,
                "decimal comma",
            ),
            (
                depends_on_mark && self.kind == SqlType::Bigint,
                "thousands are grouped (--decimal)",
            ),
            (
                self.notation.order == Some(DateOrder::DayFirst),
                "day first",
            ),
            (
                self.notation.order == Some(DateOrder::MonthFirst),
                "month first",
            ),
            (
                !is_text && cells.lacks_century,
                "short years are 1969 to 2068",
            ),
            (self.kind == SqlType::Timestamp, "in UTC"),
            (
                !is_text && cells.has_fine_times,
                if options.table.is_some() {
                    "to the microsecond"
                } else {
                    "the stream shows milliseconds, and the topic has all digits"
                },
            ),
            (
                !is_text && !cells.units.is_empty(),
                &format!("without {}", cells.units.join(" and ")),
            ),
            (
                !is_text && cells.placeholders > 0,
                &format!(
                    "NULL for {} such as N/A",
                    terminal::counted(cells.placeholders, "cell")
                ),
            ),
        ];
        self.notes.extend(
            notes
                .iter()
                .filter(|(applies, _)| *applies)
                .map(|(_, note)| (*note).to_owned()),
        );
    }

    /// Appends a cell as JSON. Returns `None` if the type would change it.
    pub(crate) fn write(&self, cell: Cell<'_>, out: &mut String) -> Option<()> {
        if self.kind == SqlType::String || self.is_declared {
            write_unchanged(cell, out);
            return Some(());
        } else if self.takes_as_plain_number(cell) {
            out.push_str(cell.text());
            return Some(());
        }

        let text = cell.text().trim();
        match (&self.kind, cell) {
            (SqlType::Bytes, _) => write_unchanged(cell, out),
            _ if is_placeholder(text) => out.push_str("null"),
            (SqlType::Boolean, _) => out.push_str(&read_boolean(text)?.to_string()),
            (SqlType::Time, _) => write_text(out, &read_time_of_day(text)?),
            (SqlType::Date | SqlType::Timestamp, _) => write_text(out, &self.time(text)?.to_iso()?),
            (kind, _) if kind.is_numeric() => out.push_str(&self.number(cell)?),
            (SqlType::Array(_), Cell::Json(json)) if json.starts_with('[') => out.push_str(json),
            (SqlType::Struct(_) | SqlType::Map(..), Cell::Json(json)) if json.starts_with('{') => {
                out.push_str(json);
            }
            _ => return None,
        }
        Some(())
    }

    /// Whether a cell is certain to fit, and to be its own JSON. That spares most numbers a conversion.
    fn takes_as_plain_number(&self, cell: Cell<'_>) -> bool {
        match (&self.kind, cell.plain_scale()) {
            (SqlType::Bigint, Some(0)) => true,
            (&SqlType::Decimal { precision, scale }, Some(places)) => {
                self.notation.mark == Some(DecimalMark::Point)
                    && places <= scale as usize
                    && cell.text().len() + scale as usize <= precision as usize
            }
            _ => false,
        }
    }

    fn time(&self, text: &str) -> Option<WrittenTime> {
        let time = match self.notation.order {
            Some(order) => WrittenTime::read(text, order)?,
            None => WrittenTime::read(text, DateOrder::DayFirst)
                .filter(|time| WrittenTime::read(text, DateOrder::MonthFirst) == Some(*time))?,
        };
        (self.kind == SqlType::Timestamp || !time.has_time).then_some(time)
    }

    fn number(&self, cell: Cell<'_>) -> Option<String> {
        let number = match self.notation.mark {
            Some(mark) => cell.number(mark)?,
            None => match (
                cell.number(DecimalMark::Point),
                cell.number(DecimalMark::Comma),
            ) {
                (Some(one), Some(other)) if one != other => return None,
                (one, other) => one.or(other)?,
            },
        };
        if !self.is_named
            && (number.is_code || number.unit.is_some_and(|unit| !self.units.contains(&unit)))
        {
            return None;
        }

        let digits = Numbers::default().with(&number.json)?;
        let with_scale = |scale| number.json.parse::<Decimal>().ok()?.with_scale(scale);
        let fits = match self.kind {
            SqlType::Bigint => {
                digits.are_longs || i64::try_from(with_scale(0)?.unscaled_i128()?).is_ok()
            }
            SqlType::Integer => i32::try_from(with_scale(0)?.unscaled_i128()?).is_ok(),
            SqlType::Decimal { precision, scale } => {
                with_scale(scale.try_into().ok()?)?.precision() <= precision as usize
            }
            _ => digits.are_doubles || self.is_named,
        };
        fits.then_some(number.json)
    }
}

pub(crate) fn write_unchanged(cell: Cell<'_>, out: &mut String) {
    match cell {
        Cell::Json(json) => out.push_str(json),
        Cell::Text(text) | Cell::String(text) => write_text(out, text),
    }
}

/// PostgreSQL's dialect shows a declared name in lower case if it is all in upper case.
pub(crate) fn name_in_query(declared: &str) -> String {
    if declared.bytes().any(|byte| byte.is_ascii_lowercase()) {
        query::quote_identifier(declared)
    } else {
        query::quote_identifier(&declared.to_ascii_lowercase())
    }
}

/// Returns the type for a field of Avro, ORC or Parquet.
pub(crate) fn declared_type(schema: &Schema) -> SqlType {
    match (schema.logical(), schema.kind()) {
        (Some(Logical::Decimal { scale }), _) => {
            let scale = scale.max(0).unsigned_abs();
            SqlType::Decimal {
                precision: DECLARED_WHOLE_DIGITS + scale,
                scale,
            }
        }
        (Some(Logical::Date), _) => SqlType::Date,
        (Some(Logical::Time), _) => SqlType::Time,
        (Some(Logical::Timestamp), _) => SqlType::Timestamp,
        (_, Kind::Boolean) => SqlType::Boolean,
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64) => SqlType::Bigint,
        (_, Kind::Float32 | Kind::Float64) => SqlType::Double,
        (_, Kind::Bytes) => SqlType::Bytes,
        (_, Kind::Array(items)) => SqlType::array(declared_type(items)),
        (_, Kind::Map(keys, values)) if *keys.kind() == Kind::String => {
            SqlType::Map(SqlType::String.into(), declared_type(values).into())
        }
        (_, Kind::Struct(fields)) => SqlType::Struct(
            fields
                .iter()
                .map(|field| Field {
                    name: column_name(&field.name, fields.iter().map(|it| it.name.as_str())),
                    kind: declared_type(&field.schema),
                })
                .collect(),
        ),
        (_, Kind::String | Kind::Map(..)) => SqlType::String,
    }
}
