//! Pure: the statements with which a sink writes rows, and makes and changes tables.

use super::{change_event, select::placeholder};
use crate::database::{
    address::Dialect,
    cell::Cell,
    column,
    names::{Quoting, TableName},
    table::{ElementType, Table},
};
use schema::data::{Kind, Logical, Schema};

/// What happens to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Change {
    Insert,
    /// Inserts a row unless it is there. For rows that are named after their record, so that a
    /// repeated one changes nothing.
    InsertOnce,
    Upsert,
    Update,
    Delete,
}

/// Rows that one statement can write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Shape {
    pub(crate) table: TableName,
    pub(crate) change: Change,
    pub(crate) keys: Vec<String>,
    pub(crate) others: Vec<String>,
    /// Whether the table has another unique index, so that a row with a new key can be like one
    /// that is there.
    pub(crate) has_other_key: bool,
    /// Whether a deletion leaves out the tables that inherit from this one in PostgreSQL.
    pub(crate) spares_heirs: bool,
}

impl Shape {
    /// Whether one statement can write several rows.
    pub(crate) fn takes_several(&self) -> bool {
        !matches!(self.change, Change::Update | Change::Delete)
    }

    /// Writes the statement for `rows` rows. Each has the values of the keys and then the others;
    /// an update has them the other way round.
    pub(crate) fn statement(&self, quoting: Quoting, rows: usize) -> String {
        let table = quoting.table(&self.table);
        let dialect = quoting.dialect;
        let equals = |names: &[String], first: usize, between: &str| {
            let pairs = names.iter().zip(first..);
            let pairs = pairs.map(|(name, at)| {
                format!(
                    "{} = {}",
                    quoting.identifier(name),
                    placeholder(dialect, at)
                )
            });
            pairs.collect::<Vec<_>>().join(between)
        };

        match self.change {
            Change::Delete if self.keys.is_empty() => return format!("DELETE FROM {table}"),
            Change::Delete => {
                let only = if self.spares_heirs { "ONLY " } else { "" };
                let keys = equals(&self.keys, 1, " AND ");
                return format!("DELETE FROM {only}{table} WHERE {keys}");
            }
            Change::Update => {
                let set = equals(&self.others, 1, ", ");
                let keys = equals(&self.keys, self.others.len() + 1, " AND ");
                return format!("UPDATE {table} SET {set} WHERE {keys}");
            }
            Change::Insert | Change::InsertOnce | Change::Upsert => {}
        }

        let columns = self.columns().count();
        let row = |row: usize| {
            let places = (1..=columns).map(|column| placeholder(dialect, row * columns + column));
            format!("({})", places.collect::<Vec<_>>().join(","))
        };
        self.insert(
            quoting,
            &format!(
                "VALUES {}",
                (0..rows).map(row).collect::<Vec<_>>().join(",")
            ),
        )
    }

    /// Writes PostgreSQL's statement for any number of rows, with an array for each column.
    pub(crate) fn array_statement(&self, quoting: Quoting, elements: &[ElementType]) -> String {
        let column = |(element, at): (&ElementType, usize)| {
            format!("pg_catalog.unnest(${at}::pg_catalog.{}[])", element.name)
        };
        self.insert(
            quoting,
            &format!(
                "SELECT {}",
                elements
                    .iter()
                    .zip(1..)
                    .map(column)
                    .collect::<Vec<_>>()
                    .join(",")
            ),
        )
    }

    /// The names of the keys, and then the others.
    pub(crate) fn columns(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().chain(&self.others).map(String::as_str)
    }

    /// The part of an INSERT before its rows.
    pub(crate) fn insert_head(&self, quoting: Quoting) -> String {
        format!(
            "INSERT INTO {} ({}) ",
            quoting.table(&self.table),
            quoting.list(self.columns())
        )
    }

    fn insert(&self, quoting: Quoting, rows: &str) -> String {
        format!(
            "{}{rows}{}",
            self.insert_head(quoting),
            self.on_conflict(quoting)
        )
    }

    /// Returns a column that has fewer places than its parameter, which the database then rounds.
    pub(crate) fn rounded_column(&self, table: &Table, parameters: &[Cell]) -> Option<String> {
        let skipped = if self.change == Change::Update {
            self.keys.len()
        } else {
            0
        };
        self.columns()
            .skip(skipped)
            .zip(parameters)
            .find_map(|(name, cell)| {
                let Cell::Decimal(number) = cell else {
                    return None;
                };
                let column::Kind::Numeric {
                    precision: 1..,
                    scale,
                } = table.column(name)?.kind
                else {
                    return None;
                };
                (number.scale() > scale && number.with_scale(scale).is_none())
                    .then(|| name.to_owned())
            })
    }

    /// The statements that write a row one after the other, each with the places of its parameters
    /// in the row. `None` if [`Shape::statement`] does.
    ///
    /// MySQL's `ON DUPLICATE KEY UPDATE` changes the row with any of the unique values, which can
    /// be one with another key. These statements change the row with this key only. They fail if
    /// another row has one of the unique values, as on PostgreSQL.
    pub(crate) fn steps(&self, quoting: Quoting) -> Option<Vec<(String, Vec<usize>)>> {
        if quoting.dialect != Dialect::Mysql || !self.has_other_key {
            return None;
        }
        let table = quoting.table(&self.table);
        let count = self.keys.len() + self.others.len();
        let keys = 0..self.keys.len();
        let others = self.keys.len()..count;
        let names = quoting.list(self.columns());
        let same: Vec<_> = self
            .keys
            .iter()
            .map(|key| format!("{} = ?", quoting.identifier(key)))
            .collect();
        let insert = format!(
            "INSERT INTO {table} ({names}) SELECT {} FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM \
             {table} WHERE {})",
            vec!["?"; count].join(","),
            same.join(" AND ")
        );
        let mut steps = vec![(insert, (0..count).chain(keys.clone()).collect())];

        if self.change == Change::Upsert && !self.others.is_empty() {
            let update = Self {
                change: Change::Update,
                ..self.clone()
            }
            .statement(quoting, 1);
            steps.insert(0, (update, others.chain(keys).collect()));
        }
        Some(steps)
    }

    fn on_conflict(&self, quoting: Quoting) -> String {
        let mysql = quoting.dialect == Dialect::Mysql;
        let once = self.change == Change::InsertOnce;
        if self.change == Change::Insert || self.keys.is_empty() {
            return String::new();
        }

        if mysql {
            let changed = if once || self.others.is_empty() {
                &self.keys[..1]
            } else {
                &self.others[..]
            };
            let sets = changed
                .iter()
                .map(|name| quoting.identifier(name))
                .map(|name| match once {
                    true => format!("{name}={name}"),
                    false => format!("{name}=VALUES({name})"),
                });
            return format!(
                " ON DUPLICATE KEY UPDATE {}",
                sets.collect::<Vec<_>>().join(",")
            );
        }

        if once && !self.has_other_key {
            return " ON CONFLICT DO NOTHING".to_owned();
        }
        let keys = quoting.list(self.keys.iter().map(String::as_str));
        if once || self.others.is_empty() {
            return format!(" ON CONFLICT ({keys}) DO NOTHING");
        }

        let sets = self
            .others
            .iter()
            .map(|name| quoting.identifier(name))
            .map(|name| format!("{name}=EXCLUDED.{name}"));
        format!(
            " ON CONFLICT ({keys}) DO UPDATE SET {}",
            sets.collect::<Vec<_>>().join(",")
        )
    }
}

/// How many rows the next statement takes of `left`: a power of two, so that few different
/// statements are needed.
pub(crate) fn rows_at_once(dialect: Dialect, left: usize, columns: usize) -> usize {
    /// PostgreSQL, MySQL and SQLite all take this many parameters.
    const MAX_PARAMETERS: usize = 32_000;
    // PostgreSQL plans a statement anew for its first five runs, and takes many runs without a
    // round trip.
    let max_rows = if dialect == Dialect::Postgres {
        32
    } else {
        256
    };
    let limit = (MAX_PARAMETERS / columns.max(1))
        .clamp(1, max_rows)
        .min(left.max(1));
    1 << limit.ilog2()
}

/// Finds MariaDB's or MySQL's collation in which case and trailing spaces count, and the version.
pub(super) const KEY_COLLATION: &str = "SELECT collation_name, VERSION() \
    FROM information_schema.collations \
    WHERE collation_name IN ('utf8mb4_nopad_bin', 'utf8mb4_0900_bin')";

/// Returns the collation of keys for the rows of [`KEY_COLLATION`]. MySQL before 8.0 has none in
/// which trailing spaces count.
pub(super) fn key_collation(found: &[Vec<Cell>]) -> String {
    found
        .first()
        .map_or_else(|| "utf8mb4_bin".to_owned(), |row| row[0].to_string())
}

/// A column that a table needs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NewColumn<'a> {
    pub(crate) name: &'a str,
    pub(crate) schema: &'a Schema,
    pub(crate) key: bool,
    /// Whether `timestamp.fields.list` names it.
    pub(crate) is_epoch: bool,
    /// Whether it is a field of a change event.
    pub(crate) is_event: bool,
}

/// A type that no column of this database can hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "field `{name}` has the type {kind}, for which there is no column type; flatten or remove it \
     with a transformation"
)]
pub(crate) struct NoType {
    name: String,
    kind: &'static str,
}

pub(crate) fn create_table(
    quoting: Quoting,
    table: &TableName,
    columns: &[NewColumn<'_>],
    key_collation: &str,
) -> Result<String, NoType> {
    let mut parts = Vec::new();
    let texts = columns
        .iter()
        .filter(|column| column.key && column.schema.kind() == &Kind::String)
        .count();
    for column in columns {
        let kind = collated(type_name(quoting.dialect, column, texts)?, key_collation);
        let null = if column.key || !can_be_null(column.schema) {
            "NOT NULL"
        } else {
            "NULL"
        };
        parts.push(format!("{} {kind} {null}", quoting.identifier(column.name)));
    }

    let keys: Vec<&str> = columns
        .iter()
        .filter(|column| column.key)
        .map(|column| column.name)
        .collect();
    if !keys.is_empty() {
        parts.push(format!("PRIMARY KEY({})", quoting.list(keys)));
    }

    let characters = if quoting.dialect == Dialect::Mysql {
        " CHARACTER SET utf8mb4"
    } else {
        ""
    };
    Ok(format!(
        "CREATE TABLE {} ({}){characters}",
        quoting.table(table),
        parts.join(", ")
    ))
}

/// The rows that are there have no value for a new column, so it can always be null.
pub(crate) fn add_column(
    quoting: Quoting,
    table: &TableName,
    column: &NewColumn<'_>,
    key_collation: &str,
) -> Result<String, NoType> {
    let kind = collated(type_name(quoting.dialect, column, 1)?, key_collation);
    Ok(format!(
        "ALTER TABLE {} ADD {} {kind} NULL",
        quoting.table(table),
        quoting.identifier(column.name)
    ))
}

/// MySQL's text keys, which alone are `VARCHAR`, are compared as they are, as Kafka compares keys:
/// `a`, `A` and `a` with a trailing space are three rows.
fn collated(type_name: String, key_collation: &str) -> String {
    if type_name.starts_with("VARCHAR") {
        format!("{type_name} COLLATE {key_collation}")
    } else {
        type_name
    }
}

fn can_be_null(schema: &Schema) -> bool {
    schema.is_optional() || schema.default().is_some()
}

/// The types of Confluent's connector, except where they would cut a value off or change it.
/// `texts` is how many columns of the key have texts.
///
/// MySQL's texts say their character set, because that of the server or of an older table may lack
/// characters.
pub(super) fn type_name(
    dialect: Dialect,
    column: &NewColumn<'_>,
    texts: usize,
) -> Result<String, NoType> {
    use Dialect::{Mysql, Postgres, Sqlite};
    let schema = column.schema;
    let no_type = || NoType {
        name: column.name.to_owned(),
        kind: schema.kind().name(),
    };
    if let Some(name) = change_event::column_type(schema, dialect).filter(|_| column.is_event) {
        return Ok(name.to_owned());
    }

    let name = match (schema.logical(), dialect) {
        (Some(Logical::Decimal { scale }), Mysql) => {
            return Ok(format!("DECIMAL(65,{})", scale.clamp(0, 30)));
        }
        (Some(Logical::Decimal { .. }), Postgres) => "DECIMAL",
        // SQLite would keep only 15 digits.
        (Some(Logical::Decimal { scale }), Sqlite) if scale > 15 => "TEXT",
        (Some(Logical::Decimal { .. }), Sqlite) => "NUMERIC",
        (Some(Logical::Date), _) => "DATE",
        (Some(Logical::Time), Mysql) => "TIME(3)",
        (Some(Logical::Time), _) => "TIME",
        (Some(Logical::Timestamp), Mysql) => "DATETIME(3)",
        (Some(Logical::Timestamp), _) => "TIMESTAMP",
        (None, _) => match (schema.kind(), dialect) {
            (Kind::Int64 | Kind::String, Mysql) if column.is_epoch => "DATETIME(6)",
            (Kind::Int64 | Kind::String, _) if column.is_epoch => "TIMESTAMP",
            (Kind::Int8, Mysql) => "TINYINT",
            (Kind::Int8 | Kind::Int16, Postgres | Mysql) => "SMALLINT",
            (Kind::Int32, Postgres | Mysql) => "INT",
            (Kind::Int64, Postgres | Mysql) => "BIGINT",
            (Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, Sqlite) => "INTEGER",
            (Kind::Float32, Mysql) => "FLOAT",
            (Kind::Float32, Postgres) | (Kind::Float32 | Kind::Float64, Sqlite) => "REAL",
            (Kind::Float64, Mysql) => "DOUBLE",
            (Kind::Float64, Postgres) => "DOUBLE PRECISION",
            (Kind::Boolean, _) => "BOOLEAN",
            (Kind::String, Mysql) if column.key => {
                // All columns of a key share 3072 bytes, and a character can have four.
                let length = (700 / texts.max(1)).min(255);
                return Ok(format!("VARCHAR({length}) CHARACTER SET utf8mb4"));
            }
            (Kind::String, Mysql) => "LONGTEXT CHARACTER SET utf8mb4",
            (Kind::String, _) => "TEXT",
            (Kind::Bytes, Postgres) => "BYTEA",
            (Kind::Bytes, Mysql) if column.key => "VARBINARY(255)",
            (Kind::Bytes, Mysql) => "LONGBLOB",
            (Kind::Bytes, Sqlite) => "BLOB",
            (Kind::Array(items), Postgres) => {
                let items = type_name(
                    dialect,
                    &NewColumn {
                        schema: items,
                        is_epoch: false,
                        ..column.clone()
                    },
                    texts,
                )?;
                return Ok(format!("{items}[]"));
            }
            (Kind::Array(_), Mysql) if column.is_event => "JSON",
            (Kind::Array(_), Sqlite) if column.is_event => "TEXT",
            (Kind::Array(_) | Kind::Map(..) | Kind::Struct(_), _) => return Err(no_type()),
        },
    };
    Ok(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::cell::UNDECLARED_SCALE;

    fn quoting(dialect: Dialect) -> Quoting {
        Quoting {
            dialect,
            always: true,
        }
    }

    fn shape(change: Change, others: &[&str]) -> Shape {
        let others = others.iter().map(|name| (*name).to_owned()).collect();
        let table = TableName {
            catalog: None,
            schema: None,
            name: "t".to_owned(),
        };
        Shape {
            table,
            change,
            keys: vec!["id".to_owned()],
            others,
            has_other_key: false,
            spares_heirs: false,
        }
    }

    #[test]
    fn statements_by_change() {
        let check = |dialect, change, others: &[&str], rows, expected: &str| {
            assert_eq!(
                shape(change, others).statement(quoting(dialect), rows),
                expected
            );
        };
        use Dialect::{Mysql, Postgres, Sqlite};
        check(
            Postgres,
            Change::Insert,
            &["a"],
            2,
            r#"INSERT INTO "t" ("id","a") VALUES ($1,$2),($3,$4)"#,
        );
        check(
            Postgres,
            Change::Upsert,
            &["a"],
            1,
            r#"INSERT INTO "t" ("id","a") VALUES ($1,$2) ON CONFLICT ("id") DO UPDATE SET "a"=EXCLUDED."a""#,
        );
        check(
            Sqlite,
            Change::Upsert,
            &[],
            1,
            r#"INSERT INTO "t" ("id") VALUES (?) ON CONFLICT ("id") DO NOTHING"#,
        );
        check(
            Sqlite,
            Change::InsertOnce,
            &["a"],
            1,
            r#"INSERT INTO "t" ("id","a") VALUES (?,?) ON CONFLICT DO NOTHING"#,
        );
        check(
            Mysql,
            Change::Upsert,
            &["a", "b"],
            1,
            "INSERT INTO `t` (`id`,`a`,`b`) VALUES (?,?,?) ON DUPLICATE KEY UPDATE \
             `a`=VALUES(`a`),`b`=VALUES(`b`)",
        );
        check(
            Mysql,
            Change::InsertOnce,
            &["a"],
            1,
            "INSERT INTO `t` (`id`,`a`) VALUES (?,?) ON DUPLICATE KEY UPDATE `id`=`id`",
        );
        check(
            Postgres,
            Change::Update,
            &["a", "b"],
            1,
            r#"UPDATE "t" SET "a" = $1, "b" = $2 WHERE "id" = $3"#,
        );
        check(
            Postgres,
            Change::Delete,
            &[],
            1,
            r#"DELETE FROM "t" WHERE "id" = $1"#,
        );
    }

    #[test]
    fn rows_with_another_unique_value_are_left_alone() {
        let check = |dialect, change, others: &[&str], expected: Option<&[(&str, &[usize])]>| {
            let shape = Shape {
                has_other_key: true,
                ..shape(change, others)
            };
            let steps = shape.steps(quoting(dialect));
            let steps: Option<Vec<(&str, &[usize])>> = steps.as_ref().map(|steps| {
                steps
                    .iter()
                    .map(|(sql, places)| (sql.as_str(), places.as_slice()))
                    .collect()
            });
            assert_eq!(steps.as_deref(), expected);
        };

        let insert = "INSERT INTO `t` (`id`,`a`) SELECT ?,? FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM `t` \
             WHERE `id` = ?)";
        let update = "UPDATE `t` SET `a` = ? WHERE `id` = ?";
        check(
            Dialect::Mysql,
            Change::Upsert,
            &["a"],
            Some(&[(update, &[1, 0]), (insert, &[0, 1, 0])]),
        );
        check(
            Dialect::Mysql,
            Change::InsertOnce,
            &["a"],
            Some(&[(insert, &[0, 1, 0])]),
        );
        check(Dialect::Postgres, Change::Upsert, &["a"], None);

        let once = Shape {
            has_other_key: true,
            ..shape(Change::InsertOnce, &[])
        };
        assert_eq!(
            once.statement(quoting(Dialect::Postgres), 1),
            r#"INSERT INTO "t" ("id") VALUES ($1) ON CONFLICT ("id") DO NOTHING"#
        );
    }

    #[test]
    fn batches_are_powers_of_two() {
        for (left, columns, rows) in [
            (1, 3, 1),
            (3, 3, 2),
            (3_000, 3, 256),
            (300, 200, 128),
            (5, 100_000, 1),
            (0, 0, 1),
        ] {
            assert_eq!(
                rows_at_once(Dialect::Mysql, left, columns),
                rows,
                "{left} {columns}"
            );
        }
        assert_eq!(rows_at_once(Dialect::Postgres, 3_000, 3), 32);
    }

    #[test]
    fn tables_are_made_from_schemas() {
        let id = Schema::string();
        let name = Schema::decimal(2).optional();
        let columns = [
            NewColumn {
                name: "id",
                schema: &id,
                key: true,
                is_epoch: false,
                is_event: false,
            },
            NewColumn {
                name: "price",
                schema: &name,
                key: false,
                is_epoch: false,
                is_event: false,
            },
        ];

        let table = TableName {
            catalog: None,
            schema: None,
            name: "t".to_owned(),
        };
        let check = |dialect, expected: &str| {
            assert_eq!(
                create_table(quoting(dialect), &table, &columns, "utf8mb4_bin").as_deref(),
                Ok(expected)
            );
        };
        check(
            Dialect::Postgres,
            r#"CREATE TABLE "t" ("id" TEXT NOT NULL, "price" DECIMAL NULL, PRIMARY KEY("id"))"#,
        );
        check(
            Dialect::Mysql,
            "CREATE TABLE `t` (`id` VARCHAR(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT \
             NULL, `price` DECIMAL(65,2) NULL, PRIMARY KEY(`id`)) CHARACTER SET utf8mb4",
        );
        check(
            Dialect::Sqlite,
            r#"CREATE TABLE "t" ("id" TEXT NOT NULL, "price" NUMERIC NULL, PRIMARY KEY("id"))"#,
        );

        for (scale, expected) in [(15, "NUMERIC"), (16, "TEXT"), (UNDECLARED_SCALE, "TEXT")] {
            let decimal = Schema::decimal(scale);
            let decimal = NewColumn {
                name: "a",
                schema: &decimal,
                key: false,
                is_epoch: false,
                is_event: false,
            };
            let added = add_column(quoting(Dialect::Sqlite), &table, &decimal, "");
            assert_eq!(
                added,
                Ok(format!(r#"ALTER TABLE "t" ADD "a" {expected} NULL"#))
            );
        }

        let inner = Schema::structure().build().expect("it is empty");
        let error = add_column(
            quoting(Dialect::Postgres),
            &table,
            &NewColumn {
                name: "a",
                schema: &inner,
                key: false,
                is_epoch: false,
                is_event: false,
            },
            "",
        );
        assert!(error.is_err_and(|error| error.to_string().contains("`a` has the type STRUCT")));

        let list = Schema::array(Schema::int32());
        let added = add_column(
            quoting(Dialect::Postgres),
            &table,
            &NewColumn {
                name: "a",
                schema: &list,
                key: false,
                is_epoch: false,
                is_event: false,
            },
            "",
        );
        assert_eq!(
            added.as_deref(),
            Ok(r#"ALTER TABLE "t" ADD "a" INT[] NULL"#)
        );
    }
}
