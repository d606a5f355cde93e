//! Pure: the statements that create, alter, fill and read the tables of a sink.

use super::{columns, options::Options, quirks::Quirks};
use crate::{
    database::{
        address::Dialect,
        cell::Cell,
        driver::{Error, Write},
        names::{Quoting, TableName},
    },
    jdbc::{select::placeholder, write::Shape},
};
use connect_api::table_sink::{TableLayout, TargetColumn, Type};
use std::collections::BTreeMap;
use table::source::short_name;

/// PostgreSQL cuts longer names off.
const MAX_NAME_BYTES: usize = 63;
const MYSQL_NAME_CHARACTERS: usize = 64;
/// All columns of a key share 3072 bytes in MySQL, and a character can have four.
const MYSQL_KEY_CHARACTERS: usize = 700;
const OWN_PREFIX: &str = "_mainstem_";
/// Tells a sink's table from a later one of its name. Unlike an object id, it outlasts a dump.
pub(super) const MARK: &str = "_mainstem_sink_table";

pub(super) struct Definitions {
    pub quoting: Quoting,
    pub options: Options,
    /// For texts in the keys of MySQL.
    pub key_collation: String,
    pub is_mariadb: bool,
}

/// Returns a statement without parameters.
pub(super) fn plain(sql: String) -> Write {
    Write::new(sql, Vec::new())
}

/// Returns the schema in the name of a layout, if it has one, and the rest.
fn split_name(options: &Options, table: &str) -> (Option<String>, String) {
    if options.keeps_schemas && table.starts_with('"') {
        let parsed = TableName::parse(Dialect::Postgres, table);
        (parsed.schema, parsed.name)
    } else {
        (None, table.to_owned())
    }
}

/// Returns another name for a table whose own is too long for the database.
fn shortened(dialect: Dialect, name: &str) -> Option<String> {
    let is_too_long = match dialect {
        Dialect::Postgres => name.len() > MAX_NAME_BYTES,
        Dialect::Mysql => name.chars().count() > MYSQL_NAME_CHARACTERS,
        Dialect::Sqlite => false,
    };
    is_too_long.then(|| short_name(name))
}

/// Says what a table is called in the target, if its name is too long there.
pub(super) fn name_warning(dialect: Dialect, options: &Options, table: &str) -> Option<String> {
    let (_, name) = split_name(options, table);
    let short = shortened(dialect, &name)?;
    Some(format!(
        "the name `{name}` is too long for the target, where the table is `{short}`"
    ))
}

impl Definitions {
    pub(super) fn name(&self, table: &str) -> TableName {
        let (schema, name) = split_name(&self.options, table);
        let namespace = schema.or_else(|| self.options.namespace.clone());
        let is_catalog = self.quoting.dialect == Dialect::Mysql;
        TableName {
            catalog: namespace.clone().filter(|_| is_catalog),
            schema: namespace.filter(|_| !is_catalog),
            name: shortened(self.quoting.dialect, &name).unwrap_or(name),
        }
    }

    pub(super) fn staging_name(&self, layout: &TableLayout) -> TableName {
        self.own_name("new", layout)
    }

    pub(super) fn check_names(&self, layout: &TableLayout) -> Result<(), Error> {
        if let Some(obstacle) = self.obstacle_in_names(&layout.columns) {
            return Err(Error::permanent(obstacle));
        }

        let table = self.name(&layout.name).name;
        let mut names = layout.columns.iter().map(|it| &it.name);
        let too_long =
            names.find(|it| self.quoting.dialect == Dialect::Postgres && it.len() > MAX_NAME_BYTES);
        let reserved = Some(&table).filter(|it| it.starts_with(OWN_PREFIX));
        match too_long.or(reserved) {
            Some(name) => Err(Error::permanent(format!(
                "the name {name} is too long or reserved in the target; choose another in a view"
            ))),
            None => Ok(()),
        }
    }

    /// Says which two columns the database would take for one.
    pub(super) fn obstacle_in_names(&self, columns: &[TargetColumn]) -> Option<String> {
        let mut seen = BTreeMap::new();
        for column in columns {
            let name = &column.name;
            let folded = match self.quoting.dialect {
                Dialect::Postgres => return None,
                Dialect::Mysql => name.to_lowercase(),
                Dialect::Sqlite => name.to_ascii_lowercase(),
            };
            if let Some(other) = seen.insert(folded, name) {
                return Some(format!(
                    "the target ignores the case of names, so it cannot have both {other} and \
                     {name}; rename one with AS in the sink's query"
                ));
            }
        }
        None
    }

    pub(super) fn create_namespace(&self, name: &TableName) -> Option<String> {
        let namespace = name.schema.as_ref().or(name.catalog.as_ref())?;
        Some(format!(
            "CREATE SCHEMA IF NOT EXISTS {}",
            self.quoting.identifier(namespace)
        ))
    }

    pub(super) fn create_table(&self, name: &TableName, layout: &TableLayout) -> String {
        let columns = Vec::from_iter(layout.columns.iter().map(|it| self.column(layout, it)));
        self.create_with_columns(name, layout, &columns)
    }

    pub(super) fn create_with_columns(
        &self,
        name: &TableName,
        layout: &TableLayout,
        columns: &[String],
    ) -> String {
        let table = self.quoting.table(name);
        let body = format!("{}, {}", columns.join(", "), self.primary_key(layout));
        match self.quoting.dialect {
            // There, no two tables can have constraints of one name.
            Dialect::Mysql => format!("CREATE TABLE {table} ({body}) COMMENT '{MARK}'"),
            _ => format!("CREATE TABLE {table} ({body}, CONSTRAINT {MARK} CHECK (1 = 1))"),
        }
    }

    /// Returns a query that has a row if a sink has created this table.
    pub(super) fn mark(&self, name: &TableName) -> Write {
        let query = match self.quoting.dialect {
            Dialect::Postgres => format!(
                "SELECT 1 FROM pg_catalog.pg_constraint \
                 WHERE conrelid = $1::regclass AND conname = '{MARK}'"
            ),
            Dialect::Mysql => format!(
                "SELECT 1 FROM information_schema.tables WHERE table_schema = \
                 COALESCE(?, DATABASE()) AND table_name = ? AND INSTR(table_comment, '{MARK}')"
            ),
            Dialect::Sqlite => format!(
                "SELECT 1 FROM sqlite_master WHERE name = ? COLLATE NOCASE AND instr(sql, '{MARK}')"
            ),
        };
        Write::new(query, self.quoting.parameters(name))
    }

    pub(super) fn primary_key(&self, layout: &TableLayout) -> String {
        let key = self
            .quoting
            .list(layout.key_columns().map(|it| it.name.as_str()));
        format!("PRIMARY KEY ({key})")
    }

    /// The staging table gets the types that the table has, which somebody else may have chosen.
    pub(super) fn create_staging_alike(&self, layout: &TableLayout) -> Write {
        let [table, staging] = self.both_names(layout);
        plain(match self.quoting.dialect {
            Dialect::Mysql => format!("CREATE TABLE {staging} LIKE {table}"),
            _ => format!(
                "CREATE TABLE {staging} AS SELECT {} FROM {table} WHERE 1 = 0",
                self.column_list(layout)
            ),
        })
    }

    pub(super) fn drop_table(&self, name: &TableName) -> Write {
        plain(format!("DROP TABLE IF EXISTS {}", self.quoting.table(name)))
    }

    pub(super) fn rename_column(&self, old: &str, new: &str) -> String {
        let [old, new] = [old, new].map(|it| self.quoting.identifier(it));
        format!("RENAME COLUMN {old} TO {new}")
    }

    /// A default gives the older rows their value without writing them.
    pub(super) fn add_column(&self, layout: &TableLayout, column: &TargetColumn) -> String {
        let definition = self.column(layout, column);
        match self.default_of(column) {
            Some(literal) => format!("ADD COLUMN {definition} DEFAULT {literal}"),
            None => format!("ADD COLUMN {definition}"),
        }
    }

    /// Returns the value of a column in older rows, if a default is sure to keep it exactly.
    pub(super) fn default_of(&self, column: &TargetColumn) -> Option<String> {
        let dialect = self.quoting.dialect;
        let cell = columns::missing_cell(dialect, column).ok()?;
        let text = cell.to_string().replace('\'', "''");

        // MySQL's LONGTEXT takes no literal, and a backslash depends on the session's mode.
        let suits_mysql = (self.is_mariadb || columns::mysql_type(column).is_some())
            && text
                .bytes()
                .all(|it| matches!(it, b' '..=b'~') && it != b'\\');
        match (cell, dialect) {
            (Cell::Text(_), Dialect::Postgres) => {
                Some(format!("E'{}'", text.replace('\\', "\\\\")))
            }
            (Cell::Text(_), Dialect::Mysql) if !suits_mysql => None,
            (Cell::Text(_), _) if !text.contains('\0') => Some(format!("'{text}'")),
            (Cell::Boolean(truth), _) => Some(u8::from(truth).to_string()),
            (Cell::Decimal(number), _) => Some(number.to_plain_string()),
            (Cell::Integer(_), _) => Some(text),
            // SQLite may read the last bit of a longer literal differently.
            (Cell::Float(number), Dialect::Sqlite) => {
                Some(number.to_string()).filter(|it| it.len() <= f64::DIGITS as usize)
            }
            _ => None,
        }
    }

    pub(super) fn set_column(
        &self,
        layout: &TableLayout,
        column: &TargetColumn,
        value: Cell,
    ) -> Write {
        let [table, _] = self.both_names(layout);
        let update = format!(
            "UPDATE {table} SET {} = {}",
            self.quoting.identifier(&column.name),
            placeholder(self.quoting.dialect, 1)
        );
        Write::new(update, vec![value])
    }

    /// Lets an INSERT set a column that is `GENERATED ALWAYS AS IDENTITY`.
    pub(super) fn override_identity(&self, shape: &Shape, write: &mut Write) {
        let head = shape.insert_head(self.quoting);
        if write.sql.starts_with(&head) {
            write.sql.insert_str(head.len(), self.overriding());
        }
    }

    /// Returns a query that has a row if the table has one.
    pub(super) fn any_row(&self, name: &TableName, quirks: Quirks) -> Write {
        plain(format!(
            "SELECT 1 FROM {}{} LIMIT 1",
            quirks.only(),
            self.quoting.table(name)
        ))
    }

    pub(super) fn select_all(&self, layout: &TableLayout, quirks: Quirks) -> String {
        let table = self.quoting.table(&self.name(&layout.name));
        if self.quoting.dialect != Dialect::Postgres {
            return format!("SELECT {} FROM {table}", self.column_list(layout));
        }

        // `format` prints any type. The condition runs first, and its settings end with the query.
        let names = layout
            .columns
            .iter()
            .map(|it| self.quoting.identifier(&it.name));
        let texts = Vec::from_iter(
            names.map(|it| format!("CASE WHEN num_nonnulls({it}) = 1 THEN format('%s', {it}) END")),
        );
        format!(
            "SELECT {} FROM {}{table} WHERE (SELECT set_config('TimeZone', 'UTC', true) || \
             set_config('DateStyle', 'ISO', true) || set_config('IntervalStyle', 'postgres', true) \
             || set_config('extra_float_digits', '3', true)) <> ''",
            texts.join(", "),
            quirks.only()
        )
    }

    /// Returns a query that has a row if a foreign key leads from a table or to it.
    pub(super) fn foreign_keys(&self, name: &TableName) -> Write {
        let query = match self.quoting.dialect {
            Dialect::Postgres => {
                "SELECT 1 FROM pg_catalog.pg_constraint WHERE contype = 'f' AND $1::regclass::oid \
                 IN (conrelid, confrelid)"
            }
            Dialect::Mysql => {
                "SELECT 1 FROM information_schema.referential_constraints WHERE constraint_schema \
                 = COALESCE(?, DATABASE()) AND ? IN (table_name, referenced_table_name)"
            }
            Dialect::Sqlite => {
                "SELECT 1 FROM sqlite_master t, pragma_foreign_key_list(t.name) k \
                 WHERE ? IN (t.name, k.\"table\")"
            }
        };
        Write::new(query.to_owned(), self.quoting.parameters(name))
    }

    pub(super) fn column(&self, layout: &TableLayout, column: &TargetColumn) -> String {
        let kind = self.column_type(layout, column);
        format!("{} {kind}", self.quoting.identifier(&column.name))
    }

    pub(super) fn column_type(&self, layout: &TableLayout, column: &TargetColumn) -> String {
        match self.quoting.dialect {
            Dialect::Postgres => columns::postgres_type(column),
            Dialect::Sqlite => columns::sqlite_type(column).to_owned(),
            Dialect::Mysql => {
                columns::mysql_type(column).unwrap_or_else(|| self.mysql_string(layout, column))
            }
        }
    }

    fn mysql_string(&self, layout: &TableLayout, column: &TargetColumn) -> String {
        let strings_in_key = layout
            .key_columns()
            .filter(|it| columns::mysql_type(it).is_none())
            .count();
        let length = MYSQL_KEY_CHARACTERS / strings_in_key.max(1);
        let is_in_key = layout.key_columns().any(|it| it == column);
        match column.kind() {
            Type::Bytea if is_in_key => format!("VARBINARY({length})"),
            Type::Bytea => "LONGBLOB".to_owned(),
            _ if is_in_key => format!(
                "VARCHAR({length}) CHARACTER SET utf8mb4 COLLATE {}",
                self.key_collation
            ),
            _ => "LONGTEXT CHARACTER SET utf8mb4".to_owned(),
        }
    }

    pub(super) fn overriding(&self) -> &'static str {
        if self.quoting.dialect == Dialect::Postgres {
            "OVERRIDING SYSTEM VALUE "
        } else {
            ""
        }
    }

    pub(super) fn column_list(&self, layout: &TableLayout) -> String {
        self.quoting
            .list(layout.columns.iter().map(|it| it.name.as_str()))
    }

    /// Returns the table and its staging table, in quotes.
    pub(super) fn both_names(&self, layout: &TableLayout) -> [String; 2] {
        [self.name(&layout.name), self.staging_name(layout)].map(|it| self.quoting.table(&it))
    }

    pub(super) fn own_name(&self, purpose: &str, layout: &TableLayout) -> TableName {
        let hash = client::murmur2(layout.name.as_bytes());
        TableName {
            name: format!("{OWN_PREFIX}{purpose}_{hash:08x}"),
            ..self.name(&layout.name)
        }
    }
}
