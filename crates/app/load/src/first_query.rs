//! Pure: the query that a person is offered after a load, which is also a file's first chart.

use crate::{Column, Plan, column::name_in_query};
use ksql_plan::text::SqlType;
use query::quote_identifier;

/// A wide file gets the sums of only its last numeric columns.
const MAX_SUMS: usize = 100;

impl Plan {
    /// Returns a query to begin with, in PostgreSQL's dialect and without a semicolon.
    ///
    /// It counts the rows and sums each numeric column, by the first column of text. The last sum
    /// sorts the result, because files tend to have their totals on the right.
    pub fn first_query(&self) -> String {
        let mut relation = name_in_query(&self.stream_name());
        if let Some(schema) = &self.options.schema {
            relation = format!("{}.{relation}", quote_identifier(schema));
        }

        let amounts = Vec::from_iter(self.columns.iter().filter(|it| is_amount(it)));
        let mut measures = vec!["count(*) AS row_count".to_owned()];
        for column in &amounts[amounts.len().saturating_sub(MAX_SUMS)..] {
            let alias = quote_identifier(&format!("sum_{}", column.member.to_lowercase()));
            measures.push(format!("sum({}) AS {alias}", column.name()));
        }
        let list = measures.join(", ");

        let is_text = |column: &&Column| column.kind == SqlType::String && column.has_values;
        let Some(group) = self.columns.iter().find(is_text).map(Column::name) else {
            return format!("SELECT {list} FROM {relation}");
        };
        let last = measures.len() + 1;
        format!(
            "SELECT {group}, {list} FROM {relation} GROUP BY {group} ORDER BY {last} DESC NULLS LAST"
        )
    }
}

/// Whether the sum of a column can mean something, which that of an id cannot.
fn is_amount(column: &Column) -> bool {
    let name = column.member.to_lowercase();
    let is_id = name.rsplit([' ', '_', '-']).next() == Some("id");
    column.kind.is_numeric() && column.has_values && !is_id
}
