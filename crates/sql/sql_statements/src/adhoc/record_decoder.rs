//! Makes a row of a record, on any thread.
//!
//! The decoder tells nobody what is wrong with a record. It returns [`Problem`]s, which the scan
//! reports once the query reaches that record.
use super::{
    tables::{Origin, SourceField, SourceTable},
    topic_columns::Part,
    topic_rows::{PartReader, column_value},
};
use postgres_wire::codes;
use query::{Condition, Constraint, Error, Result, ScanRequest, Value};
use schema::{data::Value as Datum, infer::UNDECLARED_SCALE, registry::Registry};
use sql_plan::eval::LogEntry;
use sql_runtime::runtime::outage::RegistryWait;
use sql_topology::{
    format::format_of,
    topology::{Host, RowScanner},
};
use std::{cell::RefCell, mem::swap, sync::Arc};
use streams::InputRecord;

/// The query checks each condition again, and searching a longer list costs more than making a row.
const MAX_CHECKED_VALUES: usize = 1024;

thread_local! {
    /// Those of the current record. Statements share their scanners, so only the thread tells whose
    /// they are.
    static CUT_FRACTIONS: RefCell<Vec<Problem>> = const { RefCell::new(Vec::new()) };
}

/// What is wrong with a record.
pub(super) enum Problem {
    /// An integer column has cut off a fraction.
    CutFraction(String),
    /// The record was read in part. `what` is the same for many records.
    Misfit { what: String, place: String },
    /// The record has no row. The settings decide whether that ends the query.
    Unreadable(String),
    /// The query must end.
    Failure(Error),
}

impl Problem {
    pub(super) fn memory_bytes(&self) -> usize {
        let text_bytes = match self {
            Self::CutFraction(text) | Self::Unreadable(text) => text.len(),
            Self::Misfit { what, place } => what.len() + place.len(),
            Self::Failure(error) => error.message().len(),
        };
        size_of::<Self>() + text_bytes
    }
}

pub(super) struct RecordDecoder {
    pub request: Arc<ScanRequest>,
    /// Those of the last record. The caller must take them.
    pub problems: Vec<Problem>,
    table: Arc<SourceTable>,
    scanner: RowScanner,
    /// The scanner's columns that have a constraint or can have a problem. They are converted for
    /// every record.
    eager_columns: Vec<usize>,
    /// Its other wanted columns. They are converted only for a row that meets the constraints.
    lazy_columns: Vec<usize>,
    /// Set for an undeclared topic.
    parts: Option<PartReader>,
    /// The wanted columns that the scanner does not read.
    part_columns: Vec<usize>,
    registry_wait: Arc<RegistryWait>,
}

impl RecordDecoder {
    pub(super) fn new(
        table: &Arc<SourceTable>,
        request: &Arc<ScanRequest>,
        registry: Option<&Arc<dyn Registry>>,
        registry_wait: Arc<RegistryWait>,
    ) -> Result<Self> {
        let registry = registry.map(|it| registry_wait.around(it));
        let scanner = scanner(table, &request.columns, registry.clone())?;
        let parts = (table.origin != Origin::Declaration)
            .then(|| PartReader::new(table, &request.columns, registry))
            .transpose()
            .map_err(|error| Error::new(codes::SYSTEM_ERROR, error))?;

        let mut eager_columns = Vec::new();
        let mut lazy_columns = Vec::new();
        let mut part_columns = Vec::new();
        for &column in &request.columns {
            let field = &table.fields[column];
            let is_constrained = request.constraints.iter().any(|it| it.column == column);
            if !field.is_scanned {
                part_columns.push(column);
            } else if is_constrained
                || field.is_json
                || field.may_lack_members()
                || has_default(field)
            {
                eager_columns.push(column);
            } else {
                lazy_columns.push(column);
            }
        }

        Ok(Self {
            request: Arc::clone(request),
            problems: Vec::new(),
            table: Arc::clone(table),
            scanner,
            eager_columns,
            lazy_columns,
            parts,
            part_columns,
            registry_wait,
        })
    }

    /// Writes the wanted columns. Returns whether the record has a row that meets the constraints.
    #[inline]
    pub(super) fn decode(
        &mut self,
        partition: i32,
        record: InputRecord,
        row: &mut [Value],
    ) -> bool {
        self.try_decode(partition, record, row)
            .unwrap_or_else(|error| {
                self.problems.push(Problem::Failure(error));
                false
            })
    }

    #[inline]
    fn try_decode(
        &mut self,
        partition: i32,
        record: InputRecord,
        row: &mut [Value],
    ) -> Result<bool> {
        if self.table.origin == Origin::Records {
            self.read_parts(partition, &record, row)?;
            return Ok(self.meets_constraints(row));
        }

        let offset = record.offset;
        let copy = self.parts.as_ref().map(|_| record.clone());
        let has_row = self.scanner.read(partition, record).map(|it| it.is_some());
        CUT_FRACTIONS.with_borrow_mut(|cut| {
            if !cut.is_empty() {
                self.problems.append(cut);
            }
        });

        match (has_row, &copy) {
            (Ok(true), _) => {}
            (Ok(false), _) => return Ok(false),
            (Err(_), Some(record)) if self.read_unsampled(partition, record, row) => {
                self.read_parts(partition, record, row)?;
                return Ok(self.meets_constraints(row));
            }
            (Err(error), _) => {
                self.check_registry()?;
                let reason = format!("{}: {error}", self.place(partition, offset));
                self.problems.push(Problem::Unreadable(reason));
                return Ok(false);
            }
        }

        self.convert_eager_columns(partition, offset, row)?;
        if let (Some(record), Some(parts)) = (&copy, &self.parts) {
            parts.add_unlisted_members((partition, record), row);
            self.read_parts(partition, record, row)?;
        }
        if !self.meets_constraints(row) {
            return Ok(false);
        }

        let values = self.scanner.last_row();
        convert_columns(&self.table, &self.lazy_columns, values, row)?;
        Ok(true)
    }

    #[inline]
    fn convert_eager_columns(
        &mut self,
        partition: i32,
        offset: i64,
        row: &mut [Value],
    ) -> Result<()> {
        let values = self.scanner.last_row();
        for &column in &self.eager_columns {
            let field = &self.table.fields[column];
            let value = &mut values[field.index];
            if value.is_null() && has_default(field) {
                self.problems.push(Problem::Misfit {
                    what: format!(
                        "{} is NULL, where the schema topics has its default",
                        field.name
                    ),
                    place: format!("offset {offset} of partition {partition}"),
                });
            }
            convert(field, value, &mut row[column])?;
        }
        Ok(())
    }

    #[inline]
    fn meets_constraints(&self, row: &[Value]) -> bool {
        let is_met = |it: &Constraint| match &it.condition {
            Condition::In(values) if values.len() > MAX_CHECKED_VALUES => true,
            condition => condition.accepts(&row[it.column]),
        };
        self.request.constraints.iter().all(is_met)
    }

    /// Fills the columns that the scanner does not read.
    fn read_parts(
        &mut self,
        partition: i32,
        record: &InputRecord,
        row: &mut [Value],
    ) -> Result<()> {
        let (Some(parts), false) = (&self.parts, self.part_columns.is_empty()) else {
            return Ok(());
        };

        let misfits = parts.read((partition, record), &self.part_columns, row);
        self.check_registry()?;
        for misfit in misfits {
            let place = format!(
                "{}: {}",
                self.place(partition, record.offset),
                misfit.detail
            );
            self.problems.push(Problem::Misfit {
                what: misfit.what,
                place,
            });
        }
        Ok(())
    }

    /// Reads a record that differs from the sample, if the wanted columns hold it unchanged.
    #[cold]
    fn read_unsampled(&self, partition: i32, record: &InputRecord, row: &mut [Value]) -> bool {
        let columns = [&self.eager_columns[..], &self.lazy_columns[..]].concat();
        self.parts.as_ref().is_some_and(|parts| {
            parts.has_object(record) && parts.read((partition, record), &columns, row).is_empty()
        })
    }

    /// An outage of the registry is no fault of a record.
    fn check_registry(&self) -> Result<()> {
        self.registry_wait.failure().map_or(Ok(()), |failure| {
            let message = format!("the schema registry has failed: {failure}");
            Err(Error::new(codes::SYSTEM_ERROR, message))
        })
    }

    fn place(&self, partition: i32, offset: i64) -> String {
        format!("offset {offset} of {}-{partition}", self.table.source.topic)
    }
}

fn has_default(field: &SourceField) -> bool {
    matches!(&field.part, Some(Part::Decoded(_, default)) if !default.is_null())
}

/// Moves the scanner's values of these columns into a row.
#[inline]
pub(super) fn convert_columns(
    table: &SourceTable,
    columns: &[usize],
    values: &mut [Datum],
    row: &mut [Value],
) -> Result<()> {
    for &column in columns {
        let field = &table.fields[column];
        convert(field, &mut values[field.index], &mut row[column])?;
    }
    Ok(())
}

/// Moves a value into its column. That mostly has the variant of the previous row, which is reused.
#[inline]
fn convert(field: &SourceField, value: &mut Datum, column: &mut Value) -> Result<()> {
    match (&mut *value, &mut *column) {
        (Datum::Int64(number), Value::Int(old)) if !field.is_time => *old = *number,
        (Datum::Int32(number), Value::Int(old)) => *old = (*number).into(),
        (Datum::Date(days), Value::Date(old)) => *old = *days,
        (Datum::Decimal(number), Value::Numeric(old))
            if (0..UNDECLARED_SCALE).contains(&number.scale()) =>
        {
            swap(Arc::make_mut(old), &mut **number);
        }
        (Datum::String(text), Value::Text(old))
            if !field.is_json && !text.as_utf8().contains(&0) =>
        {
            swap(old, text);
        }
        _ => *column = column_value(field, value)?,
    }
    Ok(())
}

fn scanner(
    table: &SourceTable,
    columns: &[usize],
    registry: Option<Arc<dyn Registry>>,
) -> Result<RowScanner> {
    if let Some((known, scanner)) = &*table.scanner.lock()
        && known == columns
    {
        return Ok(scanner.clone());
    }

    let formats = &table.source.formats;
    let has_schemas = [&formats.key_format, &formats.value_format]
        .iter()
        .any(|it| format_of(it.format).is_some());
    let host = Host {
        now: Box::new(|| 0),
        log: Box::new(drop),
        registry: registry.filter(|_| has_schemas),
    };
    let is_wanted = |name: &str| {
        columns
            .iter()
            .any(|index| table.fields[*index].name == name)
    };
    let scanner = RowScanner::watching_fractions(
        &table.source,
        &host,
        &is_wanted,
        Arc::new(note_cut_fraction),
    )
    .map_err(|error| Error::new(codes::SYSTEM_ERROR, error))?;

    // A scanner that waits for the registry belongs to its statement.
    if !has_schemas {
        *table.scanner.lock() = Some((columns.to_vec(), scanner.clone()));
    }
    Ok(scanner)
}

fn note_cut_fraction(entry: LogEntry) {
    CUT_FRACTIONS.with_borrow_mut(|cut| cut.push(Problem::CutFraction(entry.message)));
}
