//! Lets tests look into a table. The suite `iceberg` does that with other people's readers.

use super::{plan::Plan, scan, settings, spec::manifest::Content, table::Table};
use connect_api::config_def::Settings;
use schema::data::Value;

/// Returns the rows of the first table, in the order of their first column.
pub(crate) fn rows(settings: &Settings) -> Vec<Vec<Value>> {
    let plan = Plan::new(&settings::definition().parse(settings).unwrap()).unwrap();
    let Some(mut table) = Table::load(&plan.catalog, &plan.tables[0], "main").unwrap() else {
        return Vec::new();
    };

    let files = table.live_files().unwrap();
    let mut rows = Vec::new();
    let deletes = scan::deletes(&table, &files).unwrap();
    for file in files.iter().filter(|file| file.content == Content::Data) {
        let mut keep = |_: i64, row: Vec<Value>| {
            rows.push(row);
            Ok(())
        };
        scan::rows(
            &table,
            file,
            table.metadata().schema.children(),
            &deletes,
            &mut keep,
        )
        .unwrap();
    }

    rows.sort_by_key(|row| row[0].as_i64());
    rows
}
