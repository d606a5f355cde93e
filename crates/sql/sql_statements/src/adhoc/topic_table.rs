//! Puts the columns of a topic into its table, in the schema `topics` or under its bare name.

use super::{
    tables::{Origin, SourceField, SourceTable},
    topic_columns::Part,
};
use postgres_wire::TOPICS;
use query::{Column, Type};
use sql_plan::{postgres::KsqlType, text::SqlType};
use sql_runtime::inference::survey::TopicSurvey;
use std::sync::Arc;

impl SourceTable {
    /// Makes the table of a bare name that of the schema `topics`.
    pub(super) fn replace_columns(&mut self, columns: &[(Column, Part)]) {
        let table = Arc::make_mut(&mut self.table);
        TOPICS.clone_into(&mut table.schema);
        table.columns.clear();
        self.fields.clear();
        self.origin = Origin::Records;

        for (column, part) in columns {
            self.push(column.clone(), part);
        }
        self.add_hidden_columns(columns);
    }

    /// Adds the columns whose names are free, also in lower case, which needs no quotes. Two
    /// fields that differ only in case get no such name, because it could mean either.
    pub(super) fn add_hidden_columns(&mut self, columns: &[(Column, Part)]) {
        for (column, part) in columns {
            let has_twin = columns.iter().any(|(other, _)| {
                other.name != column.name && other.name.eq_ignore_ascii_case(&column.name)
            });
            let lower_case = (!has_twin).then(|| column.name.to_ascii_lowercase());
            for name in std::iter::once(column.name.clone()).chain(lower_case) {
                if self.table.columns.iter().all(|known| known.name != name) {
                    self.push(
                        Column {
                            name,
                            is_hidden: true,
                            ..column.clone()
                        },
                        part,
                    );
                }
            }
        }
    }

    /// Tells the columns of a bare name where they are, and why their type may mislead.
    pub(super) fn annotate(&mut self, columns: &[(Column, Part)], survey: &TopicSurvey) {
        let topic = query::quote_identifier(&self.source.topic);
        for field in &mut self.fields {
            let exact = columns.iter().find(|(column, _)| column.name == field.name);
            let Some((column, part)) = exact.or_else(|| {
                columns
                    .iter()
                    .find(|(column, _)| column.name.eq_ignore_ascii_case(&field.name))
            }) else {
                continue;
            };

            let loss = match (part, &field.kind) {
                (Part::Decoded(..), SqlType::Bigint) if column.kind == Type::Numeric => {
                    Some("shows its largest numbers as negative ones")
                }
                _ => None,
            };
            field.warning = loss
                .map(|loss| format!("{} {loss}; read topics.{topic}", column.name))
                .or_else(|| survey.text_warning(&field.name));
            field.part = Some(part.clone());
        }
    }

    fn push(&mut self, column: Column, part: &Part) {
        self.fields.push(SourceField {
            name: part.pseudocolumn().to_owned(),
            kind: column.kind.to_sql(column.modifier),
            index: 0,
            is_time: false,
            is_json: false,
            is_scanned: false,
            part: Some(part.clone()),
            warning: None,
        });
        Arc::make_mut(&mut self.table).columns.push(column);
    }
}
