//! Compares two choices of a source. What a choice leaves out is often secret, and a new one
//! replaces all of it, so a forgotten name must not go unnoticed.
use query::quote_identifier;
use table::source::choice::{Choice, ChosenTable, TableName};

/// Names what `old` has left out and `new` takes, unless `new` asks for it by name.
pub fn exposure_warning(source: &str, old: &Choice, new: &Choice) -> Option<String> {
    let mut exposed = Vec::new();
    for table in &old.except_tables {
        if takes_table(new, table) && listed(new, table).is_none() {
            exposed.push(format!("the table {table}"));
        }
    }

    for (table, column) in &old.except_columns {
        let is_excepted = new
            .except_columns
            .iter()
            .any(|(other, name)| is_same(other, table) && name == column);
        if takes_all_columns(new, table) && !is_excepted {
            exposed.push(format!("the column {table}.{}", quote_identifier(column)));
        }
    }

    for table in &old.tables {
        let name = &table.name;
        if !table.columns.is_empty() && takes_all_columns(new, name) {
            let columns = Vec::from_iter(table.columns.iter().map(|it| quote_identifier(it)));
            exposed.push(format!(
                "the columns of {name} other than ({})",
                columns.join(", ")
            ));
        }

        let has_condition = listed(new, name).is_some_and(|it| it.condition.is_some());
        if table.condition.is_some() && takes_table(new, name) && !has_condition {
            exposed.push(format!("the rows of {name} that its WHERE has left out"));
        }
    }

    (!exposed.is_empty()).then(|| {
        format!(
            "the source {source} no longer leaves out {}; a new choice replaces the earlier one, \
             so repeat all that must not be copied",
            exposed.join(", ")
        )
    })
}

/// Whether two names mean one table.
pub fn is_same(one: &TableName, other: &TableName) -> bool {
    let [one, other] = [one, other].map(|it| (it.schema.as_deref().unwrap_or("public"), &it.name));
    one == other
}

fn listed<'a>(choice: &'a Choice, table: &TableName) -> Option<&'a ChosenTable> {
    choice.tables.iter().find(|it| is_same(&it.name, table))
}

fn takes_table(choice: &Choice, table: &TableName) -> bool {
    let is_excepted = choice.except_tables.iter().any(|it| is_same(it, table));
    !is_excepted && (choice.tables.is_empty() || listed(choice, table).is_some())
}

/// Whether it takes a table without a list of columns. `EXCEPT COLUMNS` still applies.
fn takes_all_columns(choice: &Choice, table: &TableName) -> bool {
    takes_table(choice, table) && listed(choice, table).is_none_or(|it| it.columns.is_empty())
}
