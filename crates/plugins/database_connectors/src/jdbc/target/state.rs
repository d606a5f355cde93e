//! Pure: the row that a database has about each table of a sink. This is a stored format.

use super::definitions::Definitions;
use crate::{
    database::{
        address::Dialect,
        cell::Cell,
        driver::{Error, Write},
    },
    jdbc::{
        select::placeholder,
        write::{Change, Shape},
    },
};
use connect_api::table_sink::{TableLayout, TargetColumn};
use serde::{Deserialize, Serialize};

pub(super) const TABLE: &str = "_mainstem_sinks";
const NAME: &str = "table_name";
const STATE: &str = "state";

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct State {
    pub layout: TableLayout,
    pub custody: Custody,
    /// `None` until a copy is complete.
    pub bookmark: Option<String>,
    /// Whether it is sure to have rows. If it has none then, somebody has emptied it.
    pub has_rows: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Custody {
    /// The sink has created it, with the columns of the layout.
    #[default]
    Created,
    /// The sink has created it, but knows at most the names of its columns.
    Outdated,
    /// Somebody else has created it.
    Adopted,
}

impl State {
    pub(super) fn new(layout: &TableLayout, custody: Custody) -> Self {
        Self {
            layout: layout.clone(),
            custody,
            ..Self::default()
        }
    }

    /// Whether the table has had a whole copy. While the next one is staged, it has no bookmark.
    pub(super) fn has_copy(&self) -> bool {
        self.bookmark.is_some() || self.has_rows || self.custody == Custody::Outdated
    }

    /// Returns the state after a migration.
    pub(super) fn with_layout(&self, layout: &TableLayout) -> Self {
        Self {
            layout: layout.clone(),
            custody: Custody::Created,
            ..self.clone()
        }
    }

    /// Returns the state of a table that has either these columns or the earlier ones.
    pub(super) fn in_doubt(&self, earlier: &Self) -> Self {
        // An adopted table only gains columns, and must never count as the sink's own.
        if self.custody == Custody::Adopted {
            return Self {
                has_rows: earlier.has_rows,
                ..Self::new(&earlier.layout, Custody::Adopted)
            };
        }

        let is_gone =
            |old: &&TargetColumn| self.layout.columns.iter().all(|it| it.name != old.name);
        let gone = earlier.layout.columns.iter().filter(is_gone);

        let mut state = Self::new(&self.layout, Custody::Outdated);
        state.layout.columns.extend(gone.cloned());
        state
    }

    pub(super) fn read(table: &str, json: &Cell) -> Result<Self, Error> {
        serde_json::from_str(&json.to_string()).map_err(|_| {
            Error::permanent(format!(
                "the row for `{table}` in {TABLE} is damaged; drop \
             `{table}`, and it is copied again"
            ))
        })
    }

    pub(super) fn write(&self, sql: &Definitions) -> Write {
        let key = sql.options.state_key(&self.layout.name);
        write_row(sql, &key, serde_json::json!(self).to_string())
    }

    /// Says why the table of this copy cannot take the rows of another sink.
    pub(super) fn obstacle_to_sharing(&self) -> String {
        self.conflict("keeps a copy there, and would delete this sink's rows")
    }

    /// Says why the table that this sink shares cannot take the copy of another.
    pub(super) fn obstacle_to_copying(&self) -> String {
        self.conflict("writes it with primary_key, and a copy would delete its rows")
    }

    /// A state outlasts its sink, so only the user knows whether that still exists.
    fn conflict(&self, problem: &str) -> String {
        let TableLayout { name, owner, .. } = &self.layout;
        format!(
            "the table `{name}` is in use: {owner} {problem}; choose another table, or give both \
             sinks a primary_key; if that sink is dropped, delete its row for `{name}` from {TABLE}"
        )
    }

    pub(super) fn foreign(&self) -> Error {
        Error::permanent(format!(
            "the table `{}` belongs to {}; drop it, or choose another table or schema",
            self.layout.name, self.layout.owner
        ))
    }
}

pub(super) fn write_row(sql: &Definitions, key: &str, json: String) -> Write {
    change_row(sql, Change::Upsert, key, json)
}

/// Returns a statement that writes a row unless it exists.
pub(super) fn provide_row(sql: &Definitions, key: &str, json: String) -> Write {
    let mut insert = change_row(sql, Change::Insert, key, json);
    insert.sql += &match sql.quoting.dialect {
        Dialect::Mysql => format!(" ON DUPLICATE KEY UPDATE {NAME} = {NAME}"),
        Dialect::Postgres | Dialect::Sqlite => " ON CONFLICT DO NOTHING".to_owned(),
    };
    insert
}

pub(super) fn delete_row(sql: &Definitions, key: &str) -> Write {
    Write::new(statement(sql, Change::Delete), vec![Cell::Text(key.into())])
}

fn change_row(sql: &Definitions, change: Change, key: &str, json: String) -> Write {
    let values = vec![Cell::Text(key.into()), Cell::Text(json.into())];
    Write::new(statement(sql, change), values)
}

fn statement(sql: &Definitions, change: Change) -> String {
    let shape = Shape {
        table: sql.name(TABLE),
        change,
        keys: vec![NAME.to_owned()],
        others: vec![STATE.to_owned()],
        has_other_key: false,
        spares_heirs: false,
    };
    shape.statement(sql.quoting, 1)
}

pub(super) fn select(sql: &Definitions, table: &str) -> Write {
    select_row(sql, &sql.options.state_key(table))
}

pub(super) fn select_row(sql: &Definitions, key: &str) -> Write {
    let query = format!(
        "SELECT {STATE} FROM {} WHERE {NAME} = {}",
        sql.quoting.table(&sql.name(TABLE)),
        placeholder(sql.quoting.dialect, 1)
    );
    Write::new(query, vec![Cell::Text(key.into())])
}

pub(super) fn select_all(sql: &Definitions) -> Write {
    let table = sql.quoting.table(&sql.name(TABLE));
    Write::new(format!("SELECT {STATE} FROM {table}"), Vec::new())
}

/// Returns a query for the states of the sinks that share a table. It can find others too.
pub(super) fn select_sharers(sql: &Definitions, table: &str) -> Write {
    let query = format!(
        "SELECT {STATE} FROM {} WHERE {NAME} LIKE {}",
        sql.quoting.table(&sql.name(TABLE)),
        placeholder(sql.quoting.dialect, 1)
    );
    // A backslash is an escape only in some databases.
    let pattern = format!("{} for %", table.replace('\\', "_"));
    Write::new(query, vec![Cell::Text(pattern.into())])
}

/// Returns the columns of [`TABLE`].
pub(super) fn layout() -> TableLayout {
    let column = |name: &str| TargetColumn {
        name: name.to_owned(),
        modifier: -1,
        ..TargetColumn::default()
    };
    TableLayout {
        columns: vec![column(NAME), column(STATE)],
        key: vec![0],
        ..TableLayout::default()
    }
}
