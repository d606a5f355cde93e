//! Pure: compares two choices of a source. What a choice leaves out is often secret, so a
//! forgotten name must not go unnoticed.
use query::quote_identifier;
use std::fmt;
use table::source::choice::{Choice, ChosenTable, TableName};

/// A table, or one of its columns, that `EXCEPT` names.
#[derive(Clone, Copy, Debug)]
pub struct Exception<'a> {
    pub table: &'a TableName,
    pub column: Option<&'a str>,
}

impl<'a> Exception<'a> {
    /// Returns those that only the first choice has.
    pub fn only_in(choice: &'a Choice, other: &Choice) -> Vec<Self> {
        let is_own = |own: &Self| {
            !Exception::all_of(other)
                .any(|it| is_same(it.table, own.table) && it.column == own.column)
        };
        Self::all_of(choice).filter(is_own).collect()
    }

    fn all_of(choice: &'a Choice) -> impl Iterator<Item = Self> {
        let tables = choice.except_tables.iter().map(|table| Self {
            table,
            column: None,
        });
        let columns = choice.except_columns.iter().map(|(table, name)| Self {
            table,
            column: Some(name),
        });
        tables.chain(columns)
    }

    pub fn add_to(self, choice: &mut Choice) {
        let table = self.table.clone();
        match self.column {
            Some(name) => choice.except_columns.push((table, name.to_owned())),
            None => choice.except_tables.push(table),
        }
    }

    /// Whether a choice without it takes what it names, and does not ask for that by name.
    pub fn is_exposed_by(self, choice: &Choice) -> bool {
        match self.column {
            Some(_) => takes_all_columns(choice, self.table),
            None => takes_table(choice, self.table) && listed(choice, self.table).is_none(),
        }
    }

    /// Whether one rename can lead from it to another one.
    pub fn may_have_become(self, later: Exception<'_>) -> bool {
        match (self.column, later.column) {
            (None, None) => true,
            (Some(old), Some(new)) => old == new || is_same(self.table, later.table),
            _ => false,
        }
    }
}

impl fmt::Display for Exception<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.column {
            Some(name) => write!(f, "the column {}.{}", self.table, quote_identifier(name)),
            None => write!(f, "the table {}", self.table),
        }
    }
}

/// Names these exceptions, and the other columns and rows that `old` has left out and `new` takes.
pub fn exposure_warning(
    source: &str,
    old: &Choice,
    new: &Choice,
    exceptions: &[Exception<'_>],
) -> Option<String> {
    let mut exposed = Vec::from_iter(exceptions.iter().map(Exception::to_string));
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
            "the source {source} no longer leaves out {}; those values are copied from now on",
            exposed.join(", ")
        )
    })
}

/// Whether two names mean one table.
pub fn is_same(one: &TableName, other: &TableName) -> bool {
    let [one, other] = [one, other].map(|it| (it.schema.as_deref().unwrap_or("public"), &it.name));
    one == other
}

/// Returns the names that a table can have in SQL, the likelier one first. Only the worker knows
/// which database of MySQL has the bare names.
pub fn names_in_sql(table: &TableName, is_postgres: bool) -> Vec<String> {
    match table.schema.as_deref() {
        None => vec![table.name.clone()],
        Some("public") if is_postgres => vec![table.name.clone()],
        Some(schema) => {
            let joined = format!("{schema}_{}", table.name);
            let mut names = vec![table::source::short_name(&joined), joined];
            names.extend((!is_postgres).then(|| table.name.clone()));
            names
        }
    }
}

fn listed<'a>(choice: &'a Choice, table: &TableName) -> Option<&'a ChosenTable> {
    choice.tables.iter().find(|it| is_same(&it.name, table))
}

/// A name without a schema counts as being in any of the chosen ones, as it can be in MySQL.
fn takes_table(choice: &Choice, table: &TableName) -> bool {
    let is_excepted = choice.except_tables.iter().any(|it| is_same(it, table));
    let is_in_schema = |schema: &String| table.schema.as_ref().is_none_or(|it| it == schema);
    !is_excepted
        && (choice.takes_all_tables()
            || choice.schemas.iter().any(is_in_schema)
            || listed(choice, table).is_some())
}

/// Whether it takes a table without a list of columns. `EXCEPT COLUMNS` still applies.
fn takes_all_columns(choice: &Choice, table: &TableName) -> bool {
    takes_table(choice, table) && listed(choice, table).is_none_or(|it| it.columns.is_empty())
}

/// Whether a table that the source has with a column lacks that under a choice.
pub fn leaves_out(choice: &Choice, table: &TableName, column: &str) -> bool {
    let is_unlisted = listed(choice, table)
        .is_some_and(|it| !it.columns.is_empty() && it.columns.iter().all(|it| it != column));
    is_unlisted
        || Exception::all_of(choice)
            .any(|it| is_same(it.table, table) && it.column.is_none_or(|it| it == column))
}

/// Returns the tables of which a choice may leave out columns, or all.
pub fn restricted_tables(choice: &Choice) -> Vec<&TableName> {
    let with_lists = choice.tables.iter().filter(|it| !it.columns.is_empty());
    let mut tables = Vec::<&TableName>::new();
    for table in Exception::all_of(choice)
        .map(|it| it.table)
        .chain(with_lists.map(|it| &it.name))
    {
        if !tables.iter().any(|it| is_same(it, table)) {
            tables.push(table);
        }
    }
    tables
}
