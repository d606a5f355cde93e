//! Shows a stored table in the lists of ksqlDB's dialect, which cannot read it.
use super::KsqlPlanner;
use crate::state::Response;
use ksql_plan::{
    catalogue::{Format, FormatInfo, Formats, Schema, Source},
    postgres::KsqlType,
    text::{ColumnRole, SourceKind},
};
use postgres_wire::PUBLIC;
use sql_catalog::catalog::relation::Relation;
use std::sync::Arc;

impl KsqlPlanner<'_> {
    /// Spells the stored tables in the response to SHOW TABLES as their own dialect does.
    pub fn respell_stored_tables(&self, response: &mut Response) {
        let Response::Sources(SourceKind::Table, tables) = response else {
            return;
        };

        for table in tables {
            if let Some(view) = self.engine.objects().by_topic(&table.topic)
                && view.is_stored_table()
                && view.ksql_name() == table.name
            {
                let mut name = view.full_name();
                name.schema.take_if(|schema| schema == PUBLIC);
                Arc::make_mut(table).name = name.to_string();
            }
        }
    }
}

/// Returns `None` for any other relation.
pub(super) fn listed_table(view: &Relation) -> Option<Source> {
    let topics = view.table_topics()?;
    let table = view.table();

    let mut schema = Schema::default();
    for (index, column) in table
        .columns
        .iter()
        .enumerate()
        .filter(|(_, it)| !it.is_hidden)
    {
        let role = if table.key.contains(&index) {
            ColumnRole::Key
        } else {
            ColumnRole::Value
        };
        schema.push(&column.name, column.kind.to_sql(column.modifier), role);
    }

    Some(Source {
        name: view.ksql_name(),
        kind: SourceKind::Table,
        schema,
        topic: topics.rows.name.clone(),
        formats: Formats {
            key_format: FormatInfo::plain(Format::Json),
            value_format: FormatInfo::plain(Format::Json),
            key_features: Vec::new(),
            value_features: Vec::new(),
        },
        window: None,
        timestamp: None,
        read_only: false,
        derived: false,
    })
}
