//! Gives the workers of a sink their encoders, and the offsets at which they go on.
use super::handover::resumptions;
use crate::relations::encoder::{EncodeError, Encoded, RowEncoder};
use bytes::Bytes;
use incremental::ViewPlan;
use query::{Result, Value};
use schema::registry::Registry;
use sql_catalog::catalog::{
    definition::{Definition, DefinitionKind},
    sink::{RecordLayout, SinkOutput, ValueEncoding},
};
use sql_topology::{
    format::Topic,
    view::{RowWriter, SinkJob, WriteError},
};
use std::sync::Arc;
use streams::Headers;
use table::events::{TYPES_HEADER, types_header};

pub(super) fn sink_job(
    view: &Definition,
    output: &SinkOutput,
    registry: Option<&Arc<dyn Registry>>,
) -> Result<SinkJob> {
    let Encoders { key, value } = Encoders::new(&view.plan, &view.topic, &output.layout, registry)?;
    let feeds_connector = matches!(
        view.kind,
        DefinitionKind::Events {
            connector: Some(_),
            ..
        }
    );

    Ok(SinkJob {
        value: Box::new(value),
        key: key.map(|it| Box::new(it) as Box<dyn RowWriter>),
        timestamp: output.layout.timestamp,
        headers: output.layout.headers,
        fixed_headers: feeds_connector.then(|| type_headers(&view.plan)),
        partitions: output.partitions,
        inherits_parts: output.inherits_parts,
        resumptions: resumptions(view),
        is_draining: false,
        request_admission: None,
    })
}

/// Tells a connector the types of the columns.
fn type_headers(plan: &ViewPlan) -> Headers {
    let types = Bytes::from(types_header(plan.columns()));
    [(TYPES_HEADER.to_owned(), Some(types))]
        .into_iter()
        .collect()
}

pub(super) struct Encoders {
    key: Option<KeyEncoder>,
    value: RowEncoder,
}

struct KeyEncoder {
    encoder: RowEncoder,
    /// The positions of the key's values among those that it gets.
    columns: Vec<usize>,
}

impl Encoders {
    pub(super) fn new(
        plan: &ViewPlan,
        topic: &str,
        layout: &RecordLayout,
        registry: Option<&Arc<dyn Registry>>,
    ) -> Result<Self> {
        let part = |is_key| Topic {
            registry,
            name: topic,
            is_key,
        };
        let value = match layout.encoding {
            ValueEncoding::Format(format) => RowEncoder::new(plan.columns(), format, part(false))?,
            ValueEncoding::TableRows | ValueEncoding::ConnectorRows { is_columnar: false } => {
                RowEncoder::table_rows(plan.columns())
            }
            ValueEncoding::ConnectorRows { is_columnar: true } => {
                RowEncoder::columnar_rows(plan.columns())
            }
        };

        let (columns, fields): (Vec<_>, Vec<_>) = if plan.emits() {
            layout
                .key
                .iter()
                .map(|it| (*it, plan.columns()[*it].clone()))
                .unzip()
        } else {
            plan.key_columns().into_iter().enumerate().unzip()
        };
        let key = (!fields.is_empty())
            .then(|| RowEncoder::new(&fields, layout.key_format, part(true)))
            .transpose()?;
        Ok(Self {
            key: key.map(|encoder| KeyEncoder { encoder, columns }),
            value,
        })
    }

    /// Registers the schemas, if the formats have any. It blocks.
    pub(super) fn register(&self) -> Result<()> {
        if let Some(key) = &self.key {
            key.encoder.register()?;
        }
        Ok(self.value.register()?)
    }
}

impl RowWriter for RowEncoder {
    fn write(&self, row: &[Value], out: &mut Vec<u8>) -> std::result::Result<bool, WriteError> {
        Ok(self.encode(row, out)? == Encoded::Bytes)
    }
}

impl RowWriter for KeyEncoder {
    fn write(&self, row: &[Value], out: &mut Vec<u8>) -> std::result::Result<bool, WriteError> {
        let values = self.columns.iter().map(|it| &row[*it]);
        Ok(self.encoder.encode(values, out)? == Encoded::Bytes)
    }
}

impl From<EncodeError> for WriteError {
    fn from(error: EncodeError) -> Self {
        match error {
            EncodeError::Row(error) => Self::Row(error),
            EncodeError::Registry(error) => Self::Host(error.into()),
        }
    }
}
