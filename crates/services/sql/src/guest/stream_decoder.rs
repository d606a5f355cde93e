//! Makes a row of a record of one of ksqlDB's streams or tables.
use super::{
    tables::{SourceField, SourceTable},
    topic_rows::column_value,
};
use ksql_plan::eval::LogEntry;
use ksql_topology::{
    format::format_of,
    topology::{Host, RowScanner},
};
use postgres_wire::codes;
use query::{Error, Result, ScanRequest, Value};
use schema::{data::Value as Datum, infer::UNDECLARED_SCALE, registry::Registry};
use sql_runtime::runtime::outage::RegistryWait;
use sql_statements::adhoc::{guest::GuestDecoder, problem::Problem};
use std::{cell::RefCell, mem::swap, sync::Arc};
use streams::InputRecord;

thread_local! {
    /// Those of the current record. Statements share their scanners, so only the thread tells whose
    /// they are.
    static CUT_FRACTIONS: RefCell<Vec<Problem>> = const { RefCell::new(Vec::new()) };
}

pub(super) struct StreamDecoder {
    table: Arc<SourceTable>,
    scanner: RowScanner,
    /// The columns that have a constraint. They are converted for every record.
    eager_columns: Vec<usize>,
    /// The other wanted columns. They are converted only for a row that meets the constraints.
    lazy_columns: Vec<usize>,
    registry_wait: Arc<RegistryWait>,
}

impl StreamDecoder {
    pub(super) fn new(
        table: &Arc<SourceTable>,
        request: &ScanRequest,
        registry: Option<&Arc<dyn Registry>>,
        registry_wait: Arc<RegistryWait>,
    ) -> Result<Self> {
        let registry = registry.map(|it| registry_wait.around(it));
        let is_constrained =
            |column: &usize| request.constraints.iter().any(|it| it.column == *column);
        let (eager_columns, lazy_columns) =
            request.columns.iter().copied().partition(is_constrained);

        Ok(Self {
            table: Arc::clone(table),
            scanner: scanner(table, &request.columns, registry)?,
            eager_columns,
            lazy_columns,
            registry_wait,
        })
    }

    /// An outage of the registry is no fault of a record.
    fn check_registry(&self) -> Result<()> {
        self.registry_wait.failure().map_or(Ok(()), |failure| {
            let message = format!("the schema registry has failed: {failure}");
            Err(Error::new(codes::SYSTEM_ERROR, message))
        })
    }
}

impl GuestDecoder for StreamDecoder {
    fn begin_row(
        &mut self,
        (partition, record): (i32, InputRecord),
        row: &mut [Value],
        problems: &mut Vec<Problem>,
    ) -> Result<bool> {
        let offset = record.offset;
        let has_row = self.scanner.read(partition, record).map(|it| it.is_some());
        CUT_FRACTIONS.with_borrow_mut(|cut| {
            if !cut.is_empty() {
                problems.append(cut);
            }
        });

        match has_row {
            Ok(true) => {
                let values = self.scanner.last_row();
                convert_columns(&self.table, &self.eager_columns, values, row)?;
                Ok(true)
            }
            Ok(false) => Ok(false),
            Err(error) => {
                self.check_registry()?;
                let topic = &self.table.source.topic;
                let reason = format!("offset {offset} of {topic}-{partition}: {error}");
                problems.push(Problem::Unreadable(reason));
                Ok(false)
            }
        }
    }

    fn finish_row(&mut self, row: &mut [Value]) -> Result<()> {
        let values = self.scanner.last_row();
        convert_columns(&self.table, &self.lazy_columns, values, row)
    }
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
