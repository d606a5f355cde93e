//! Reads the rows of a view. Its query has ksqlDB's dialect, so the engine runs it as a pull query.
use super::{Execution, tables::SourceTable};
use crate::{
    server::{Item, Rows, select::memory_of_row},
    text::quoted,
};
use postgres_wire::codes;
use query::{Error, Result, Scan, SqlState, Value};
use std::{pin::pin, sync::Arc};

pub(super) fn select_all(view: &str) -> String {
    format!("SELECT * FROM {};", quoted(view))
}

pub(super) struct ViewScan {
    execution: Arc<Execution>,
    table: Arc<SourceTable>,
    rows: Rows,
}

impl ViewScan {
    pub(super) fn open(table: Arc<SourceTable>, execution: Arc<Execution>) -> Result<Self> {
        let (server, text) = (&execution.server, select_all(&table.source.name));
        let rows = execution.wait(pin!(server.select_completely(&text, &execution.session)))?;
        if rows.schema.as_ref() != Some(&table.source.schema) {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("the view {} has just changed; try again", table.table.name),
            ));
        }
        Ok(Self { execution, table, rows })
    }
}

impl Scan for ViewScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        match self.execution.wait(pin!(async { Ok(self.rows.items.recv().await) }))? {
            Some(Item::Row(found)) => {
                self.execution.count_read(memory_of_row(&found) as u64)?;
                for ((slot, value), column) in
                    row.iter_mut().zip(found.columns).zip(&self.table.source.schema.0)
                {
                    *slot = Value::from_sql(value, &column.kind);
                }
                Ok(true)
            }
            Some(Item::Failed(reason)) => Err(Error::new(codes::SYSTEM_ERROR, reason)),
            Some(Item::Final(_)) => Ok(false),
            _ => Err(Error::new(SqlState::QUERY_CANCELED, "the server has ended the query of a view")),
        }
    }
}
