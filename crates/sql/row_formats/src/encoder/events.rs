//! Writes the events that wait for a sink's connector, in a format of [`table::events`].
use super::{
    EncodeError,
    field_type::FieldType,
    json::{JsonEncoder, JsonStyle},
};
use query::{Column, Value};
use schema::registry::Format;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};
use table::events::EventWriter;

#[derive(Debug)]
pub(super) struct EventEncoder {
    columns: Vec<Column>,
    /// The type of each column in the target, if that can refuse a value.
    fields: Option<Vec<FieldType>>,
    binary: EventWriter,
    /// The only form that a worker of release 0.5.0 reads.
    json: JsonEncoder,
    pub is_upgrade_confirmed: Arc<AtomicBool>,
}

impl EventEncoder {
    pub(super) fn new(columns: &[Column], is_columnar: bool) -> Self {
        let fields = columns.iter().map(|it| FieldType::of(it.kind, it.modifier));
        Self {
            columns: columns.to_vec(),
            fields: is_columnar.then(|| fields.collect()),
            binary: EventWriter::new(columns),
            json: JsonEncoder::new(columns, JsonStyle::TableRow),
            is_upgrade_confirmed: Arc::default(),
        }
    }

    pub(super) fn is_columnar(&self) -> bool {
        self.fields.is_some()
    }

    pub(super) fn encode<'a>(
        &self,
        values: impl Iterator<Item = &'a Value>,
        out: &mut Vec<u8>,
    ) -> Result<(), EncodeError> {
        let row = Vec::from_iter(values.take(self.columns.len()).cloned());
        self.check(&row)?;

        if self.is_upgrade_confirmed.load(Relaxed) {
            self.binary.write(row, out);
        } else {
            self.json.encode(row.iter(), out);
        }
        Ok(())
    }

    fn check(&self, row: &[Value]) -> Result<(), EncodeError> {
        let fields = self.fields.iter().flatten();
        for ((field, column), value) in fields.zip(&self.columns).zip(row) {
            // Text holds any value, and printing a document only to see that would be costly.
            if !matches!(field, FieldType::Text(_)) {
                field
                    .convert(value, Format::Avro)
                    .map_err(|misfit| misfit.in_column(column, value))?;
            }
        }
        Ok(())
    }
}
