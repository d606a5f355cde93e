//! Decides whether a table that others may write too can take the rows of a sink.
//!
//! Such a table gets events, or the upserts of a sink with `primary_key`. The sink never removes a
//! row or a column that is not its own, and alters only a table that a sink has created.

use super::{Connection, Result, columns, definitions::Definitions, state};
use crate::database::{
    address::Dialect,
    column::Kind,
    driver::{Error, Row, Write},
    names::TableName,
    table::Table,
};
use connect_api::table_sink::{ColumnType, TableLayout, TargetColumn, Type};

/// The key of a table that a sink has created for events without `primary_key`.
const PLACE: [(&str, Type); 3] = [
    ("_topic", Type::Text),
    ("_partition", Type::Int4),
    ("_offset", Type::Int8),
];

/// Whether a table has the columns for the topic, the partition and the offset of an event.
pub(super) fn has_places(table: &Table) -> bool {
    PLACE.iter().all(|(name, _)| table.column(name).is_some())
}

/// Returns the columns that a table gets. Events without a key bring their places first, if the
/// table has room for those or does not exist.
pub(super) fn layout_for(layout: &TableLayout, table: Option<&Table>) -> TableLayout {
    let mut layout = layout.clone();
    if layout.key.is_empty() && table.is_none_or(has_places) {
        let place = PLACE.map(|(name, kind)| TargetColumn {
            name: name.to_owned(),
            column_type: ColumnType::Sql(kind),
            modifier: -1,
            ..TargetColumn::default()
        });
        layout.columns = place.into_iter().chain(layout.columns).collect();
        layout.key = Vec::from_iter(0..PLACE.len());
    }
    layout
}

impl Connection {
    /// Creates the table if it is missing, and gives it the columns that the sink may add.
    pub(super) async fn provide_shared_table(&mut self, given: &TableLayout) -> Result<Table> {
        let name = self.sql.name(&given.name);
        let found = self.database.describe(&name).await?;
        let layout = layout_for(given, found.as_ref());

        let mut statements = Vec::new();
        if let Some(table) = found {
            // Events have no owner, so every copy is another's.
            if let Some(copy) = self.copy_in(&layout.name).await?
                && copy.layout.owner != layout.owner
            {
                return Err(Error::permanent(copy.obstacle_to_sharing()));
            }
            if let Some(obstacle) = self.obstacle_to_sharing(&layout, &table).await? {
                return Err(Error::permanent(obstacle));
            }
            for column in missing_columns(&layout, &table) {
                let [quoted, _] = self.sql.both_names(&layout);
                let definition = self.sql.column(&layout, column);
                statements.push(format!("ALTER TABLE {quoted} ADD COLUMN {definition}"));
            }
            if statements.is_empty() {
                return Ok(table);
            }
        } else {
            // The copy of an earlier table of this name must not count for the new one.
            let removal = state::delete_row(&self.sql, &layout.name);
            self.write_all(vec![removal]).await?;
            statements.push(self.sql.create_table(&name, &layout));
        }

        // Another task may be faster, so an error counts only if something is still missing.
        let mut failure = None;
        for statement in &statements {
            let outcome = self.database.define(statement).await;
            failure = failure.or(outcome.err());
        }
        let table = self.database.describe(&name).await?;
        let table = table.filter(|it| missing_columns(&layout, it).next().is_none());
        table.ok_or_else(|| {
            let message = format!("the table `{name}` was changed meanwhile");
            failure.unwrap_or(Error::permanent(message))
        })
    }

    /// Says why a table cannot take the rows of a layout, and what to do. It changes nothing.
    pub(super) async fn obstacle_to_sharing(
        &mut self,
        layout: &TableLayout,
        table: &Table,
    ) -> Result<Option<String>> {
        let name = self.sql.name(&layout.name);
        let say = |problem: String| Some(format!("the table `{name}` {problem}"));

        let is_selected = |column: &str| layout.columns.iter().any(|it| it.name == column);
        let rules = self.sql.column_rules(&name);
        let rows = self.query(rules).await?;
        for row in rows {
            let column = row[0].to_string();
            match (row[1].to_string().as_str(), is_selected(&column)) {
                ("computed" | "identity", true) => {
                    return Ok(say(format!(
                        "computes its column {column} itself; leave that out of the query"
                    )));
                }
                ("required", false) => {
                    return Ok(say(format!(
                        "needs a value for its column {column}, which is NOT NULL; select one, \
                         or give the column a default"
                    )));
                }
                _ => {}
            }
        }

        let may_alter =
            self.sql.options.adds_columns || has_places(table) || self.has_mark(&name).await?;
        if let Some(column) = missing_columns(layout, table).next().filter(|_| !may_alter) {
            return Ok(say(format!(
                "has no column {}; add it, leave it out of the query, or rename it there with AS",
                column.name
            )));
        }
        if let Some(problem) = misfit(layout, table, self.sql.quoting.dialect) {
            return Ok(say(problem));
        }

        if let Some(problem) = self.flaw_of_key_index(layout).await? {
            return Ok(say(problem.to_owned()));
        }

        if let Some(obstacle) = self.obstacle_in_conflict_clauses(&name).await? {
            return Ok(Some(obstacle));
        }

        // The sink chooses the topic of an event, which is the same for all its rows.
        let mut collations = self.key_equality(layout, table).await?.collations;
        collations.retain(|column, _| PLACE.iter().all(|(name, _)| column != name));
        Ok(collations.pop_first().and_then(|(column, collation)| {
            say(format!(
                "would merge rows whose {column} is equal only as {collation}; give that column \
                 the type {}, or cast it to a number or a uuid in the query",
                self.sql.exact_key_type()
            ))
        }))
    }

    /// Says why the unique index on a layout's key cannot serve upserts, in words that follow the
    /// name of its table.
    pub(super) async fn flaw_of_key_index(
        &mut self,
        layout: &TableLayout,
    ) -> Result<Option<&'static str>> {
        // Each query returns the unique indexes, with a row for each column that says if it is flawed.
        let (query, problem) = match self.sql.quoting.dialect {
            // A sink that skips triggers can do without upserts; see `Quirks`.
            Dialect::Postgres => (
                format!(
                    "SELECT indexrelid::text, attname::text, \
                     CASE WHEN indimmediate OR (indisprimary AND {}) THEN '' ELSE 'flawed' END \
                     FROM pg_catalog.pg_index JOIN pg_catalog.pg_attribute ON attrelid = indrelid \
                     AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]) \
                     WHERE indrelid = $1::regclass AND indisunique ORDER BY 1",
                    self.sql.options.skips_triggers()
                ),
                "has a deferrable constraint on the columns of primary_key, with which PostgreSQL \
                 refuses upserts; create it again without DEFERRABLE",
            ),
            Dialect::Mysql => (
                "SELECT index_name, column_name, IF(sub_part IS NULL, '', 'flawed') \
                 FROM information_schema.statistics WHERE table_schema = COALESCE(?, DATABASE()) \
                 AND table_name = ? AND non_unique = 0 ORDER BY 1"
                    .to_owned(),
                "would merge rows whose keys begin alike, because its unique index has only a \
                 prefix of them; let that index have the whole columns",
            ),
            Dialect::Sqlite => return Ok(None),
        };
        let rows = self.facts(&query, layout).await?;

        let is_in_key = |row: &Row| layout.key_columns().any(|it| it.name == row[1].to_string());
        let mut indexes = rows.chunk_by(|one, other| one[0] == other[0]);
        let is_flawed = indexes.any(|columns| {
            let is_on_key = columns.len() == layout.key.len() && columns.iter().all(is_in_key);
            is_on_key && columns.iter().any(|row| row[2].to_string() == "flawed")
        });
        Ok(is_flawed.then_some(problem))
    }
}

impl Definitions {
    /// Returns a query for the name of each column, and whether it is `computed`, always an
    /// `identity`, or `required`.
    pub(super) fn column_rules(&self, name: &TableName) -> Write {
        let query = match self.quoting.dialect {
            // Versions before 12 have no `attgenerated`.
            Dialect::Postgres => {
                "SELECT attname::text, CASE \
                 WHEN attidentity = 'a' THEN 'identity' \
                 WHEN pg_catalog.to_jsonb(a) ->> 'attgenerated' <> '' THEN 'computed' \
                 WHEN attnotnull AND NOT atthasdef AND attidentity = '' THEN 'required' \
                 ELSE '' END FROM pg_catalog.pg_attribute a \
                 WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
            }
            Dialect::Mysql => {
                "SELECT column_name, CASE \
                 WHEN extra LIKE '%VIRTUAL%' OR extra LIKE '%STORED%' THEN 'computed' \
                 WHEN is_nullable = 'NO' AND column_default IS NULL \
                 AND extra NOT LIKE '%auto_increment%' THEN 'required' \
                 ELSE '' END FROM information_schema.columns \
                 WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? \
                 ORDER BY ordinal_position"
            }
            // An INTEGER PRIMARY KEY numbers the rows by itself.
            Dialect::Sqlite => {
                "SELECT name, CASE WHEN hidden IN (2, 3) THEN 'computed' \
                 WHEN \"notnull\" AND dflt_value IS NULL \
                 AND NOT (pk = 1 AND upper(type) = 'INTEGER') THEN 'required' \
                 ELSE '' END FROM pragma_table_xinfo(?)"
            }
        };
        Write::new(query.to_owned(), self.quoting.parameters(name))
    }
}

fn missing_columns<'a>(
    layout: &'a TableLayout,
    table: &'a Table,
) -> impl Iterator<Item = &'a TargetColumn> {
    let is_missing = |column: &&TargetColumn| table.columns.iter().all(|it| it.name != column.name);
    layout.columns.iter().filter(is_missing)
}

/// Says what is wrong with the types or the key of a table, in words that follow its name.
pub(super) fn misfit(layout: &TableLayout, table: &Table, dialect: Dialect) -> Option<String> {
    for column in &layout.columns {
        if let Some(found) = table.column(&column.name)
            && !can_hold(&found.kind, column, dialect)
        {
            return Some(format!(
                "cannot hold the values of {} ({}), whose type is {} there; cast the column in \
                 the query, or alter it in the table",
                column.name,
                column.kind().name(),
                found.kind
            ));
        }
    }

    let key = Vec::from_iter(layout.key_columns().map(|it| it.name.clone()));
    if key.is_empty() {
        let problem = "has no transactions, so events could repeat; give it the engine InnoDB";
        return table.cannot_roll_back.then(|| problem.to_owned());
    }
    (!table.is_unique(&key)).then(|| {
        format!(
            "has no primary key or unique index on exactly ({}); create one, or choose another \
             primary_key",
            key.join(", ")
        )
    })
}

/// A value that is too large or has too many places for its column is refused when it comes.
fn can_hold(found: &Kind, column: &TargetColumn, dialect: Dialect) -> bool {
    let kind = column.kind();
    let is_float = matches!(kind, Type::Float4 | Type::Float8);
    let is_number = is_float || kind.is_integer() || kind == Type::Numeric;
    let is_flag = kind == Type::Bool && dialect != Dialect::Postgres;

    match found {
        Kind::String | Kind::Json | Kind::Other(_) => true,
        // The types of SQLite neither round nor refuse, and its driver reads times from texts.
        Kind::Date | Kind::Time | Kind::Timestamp { .. } if dialect == Dialect::Sqlite => true,
        Kind::Bytes => kind == Type::Bytea || (kind.is_string() && dialect != Dialect::Postgres),
        _ if dialect == Dialect::Sqlite => is_number || is_flag,

        Kind::Boolean => kind == Type::Bool || (kind.is_integer() && dialect == Dialect::Mysql),
        Kind::Float32 => matches!(kind, Type::Float4 | Type::Int2),
        Kind::Float64 => is_float || kind.is_integer(),
        Kind::Numeric { precision: 0, .. } => is_number,
        Kind::Numeric { .. }
        | Kind::Int8
        | Kind::Int16
        | Kind::Int32
        | Kind::Int64
        | Kind::UnsignedInt64 => {
            let declared_scale = column.digits().map(|(_, scale)| scale);
            let is_decimal = kind == Type::Numeric && declared_scale <= scale_of(found);
            is_decimal || is_flag || kind.is_integer()
        }
        Kind::Year => kind.is_integer(),
        Kind::Date => kind == Type::Date,
        Kind::Time => column.column_type.base_name() == "time",
        Kind::ZonedTime => matches!(column.column_type.base_name(), "time" | "timetz"),
        // What lacks a time zone, here or there, is in UTC.
        Kind::Timestamp { .. } => matches!(kind, Type::Date | Type::Timestamp | Type::TimestampTz),
        Kind::Array(elements) => match columns::element_column(column) {
            Some(element) => can_hold(elements, &element, dialect),
            None => column.column_type.is_array(),
        },
    }
}

fn scale_of(kind: &Kind) -> Option<i32> {
    match kind {
        Kind::Numeric {
            precision: 1..,
            scale,
        } => Some(*scale),
        Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 | Kind::UnsignedInt64 => Some(0),
        _ => None,
    }
}
