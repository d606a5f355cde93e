//! Pure: the statements with which a source reads rows.
//!
//! A custom query is put into brackets, so it can have conditions of its own. Values are
//! parameters, never text.

use crate::database::{
    address::Dialect,
    cell::Cell,
    column::Kind,
    driver::Statement,
    names::{Quoting, TableName},
    table::Table,
};

/// Where rows come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rows {
    Table(TableName),
    Query(String),
}

impl Rows {
    /// The name of the schema that their records have.
    pub(crate) fn schema_name(&self) -> Option<&str> {
        match self {
            Self::Table(table) => Some(&table.name),
            Self::Query(_) => None,
        }
    }

    /// Whether a column can be null although its table says NOT NULL. The words of outer joins and
    /// of subtotals tell.
    pub(crate) fn may_add_nulls(&self) -> bool {
        let words = ["left", "right", "full", "rollup", "cube", "grouping"];
        matches!(self, Self::Query(query) if has_word(query, &words))
    }
}

/// How new rows are recognised.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Order {
    /// The first of these that is not null counts.
    pub(crate) timestamps: Vec<String>,
    pub(crate) incrementing: Option<String>,
}

impl Order {
    /// Finds the columns in the table, whatever their case, and the one that the database numbers
    /// if none was named.
    pub(crate) fn resolve(
        &self,
        incrementing: bool,
        table: &Table,
        validate_non_null: bool,
    ) -> Result<Self, String> {
        let find = |name: &String| {
            let column = table
                .column(name)
                .ok_or_else(|| format!("has no column `{name}`"))?;
            Ok::<_, String>((column.name.clone(), column.optional))
        };
        let timestamps = self
            .timestamps
            .iter()
            .map(find)
            .collect::<Result<Vec<_>, _>>()?;
        let named = match (&self.incrementing, &table.generated) {
            _ if !incrementing => None,
            (Some(name), _) | (None, Some(name)) => Some(find(name)?),
            (None, None) => {
                return Err(
                    "has no column that numbers its rows; name one in incrementing.column.name"
                        .to_owned(),
                );
            }
        };

        let can_be_null = match &named {
            Some((name, true)) => Some(name),
            _ if timestamps.iter().all(|(_, optional)| *optional) => {
                timestamps.first().map(|(name, _)| name)
            }
            _ => None,
        };

        if let Some(name) = can_be_null.filter(|_| validate_non_null) {
            return Err(format!(
                "has rows that would be missed if `{name}` is null; declare the column NOT NULL, \
                 or set validate.non.null=false"
            ));
        }

        Ok(Self {
            timestamps: timestamps.into_iter().map(|(name, _)| name).collect(),
            incrementing: named.map(|(name, _)| name),
        })
    }
}

impl Order {
    /// Returns what is wrong with the types of the columns, with the setting that names each.
    pub(crate) fn mismatches(&self, table: &Table) -> Vec<(&'static str, String)> {
        let mismatch = |key, name: &String, wanted: &str, fits: fn(&Kind) -> bool| {
            let column = table.column(name).filter(|column| !fits(&column.kind))?;
            Some((
                key,
                format!(
                    "has the type {} in its column `{name}`, which needs {wanted}",
                    column.kind
                ),
            ))
        };

        let times = self.timestamps.iter().filter_map(|name| {
            let fits = |kind: &Kind| matches!(kind, Kind::Timestamp { .. } | Kind::Date);
            mismatch("timestamp.column.name", name, "times", fits)
        });
        let number = self.incrementing.iter().filter_map(|name| {
            use Kind::{Int8, Int16, Int32, Int64, Numeric, UnsignedInt64};
            let fits = |kind: &Kind| {
                matches!(
                    kind,
                    Int8 | Int16 | Int32 | Int64 | UnsignedInt64 | Numeric { .. }
                )
            };
            mismatch("incrementing.column.name", name, "whole numbers", fits)
        });
        times.chain(number).collect()
    }
}

/// The row after which to go on, as the columns hold it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Last {
    pub(crate) timestamp: Option<Cell>,
    pub(crate) incrementing: Option<Cell>,
}

#[derive(Clone, Debug)]
pub(crate) struct Select {
    pub(crate) quoting: Quoting,
    pub(crate) rows: Rows,
    pub(crate) order: Order,
    /// `query.suffix`.
    pub(crate) suffix: String,
}

impl Select {
    /// Reads everything.
    pub(crate) fn all(&self) -> Statement {
        let sql = match &self.rows {
            Rows::Table(table) => format!("SELECT * FROM {}", self.quoting.table(table)),
            Rows::Query(query) => without_end(query),
        };
        self.finish(sql, Vec::new())
    }

    /// Reads no row, and so tells only the columns.
    pub(crate) fn columns(&self) -> Statement {
        Statement {
            sql: format!("SELECT * FROM {} WHERE 1 = 0", self.from()),
            parameters: Vec::new(),
        }
    }

    /// Asks for the greatest value of the column that orders rows first, if it is beyond the last
    /// row. Values above `limit` do not count.
    pub(crate) fn newest(&self, last: &Last, limit: Option<Cell>) -> Statement {
        let mut builder = Builder::new(self.quoting.dialect);
        let column = self.leading_column();
        self.after(&mut builder, last);
        if let Some(limit) = limit {
            builder.add(|place| format!("{column} <= {place}"), limit);
        }
        Statement {
            sql: format!(
                "SELECT MAX({column}) FROM {}{}",
                self.from(),
                builder.conditions()
            ),
            parameters: builder.parameters,
        }
    }

    /// Reads the rows after the last one, up to the value that [`Select::newest`] returned.
    pub(crate) fn next(&self, last: &Last, newest: Cell) -> Statement {
        let mut builder = Builder::new(self.quoting.dialect);
        let column = self.leading_column();
        self.after(&mut builder, last);
        builder.add(|place| format!("{column} <= {place}"), newest);
        if self.may_cut_a_time() {
            let sql = format!(
                "SELECT * FROM {}{} ORDER BY {column}",
                self.from(),
                builder.conditions()
            );
            return Statement {
                sql,
                parameters: builder.parameters,
            };
        }

        let mut order = column;
        if !self.order.timestamps.is_empty()
            && let Some(id) = &self.order.incrementing
        {
            order = format!("{order}, {}", self.quoting.identifier(id));
        }

        let sql = format!(
            "SELECT * FROM {}{} ORDER BY {order}",
            self.from(),
            builder.conditions()
        );
        self.finish(sql, builder.parameters)
    }

    /// Asks for the time of the last row within the limit of the suffix. [`Select::next`] then
    /// reads up to it without the limit, because the position cannot lie between rows with the same
    /// time. `None` if there is no need.
    pub(crate) fn last_within_limit(&self, last: &Last, newest: Cell) -> Option<Statement> {
        if !self.may_cut_a_time() {
            return None;
        }
        let mut builder = Builder::new(self.quoting.dialect);
        let column = self.leading_column();
        self.after(&mut builder, last);
        builder.add(|place| format!("{column} <= {place}"), newest);

        let from = self.from();
        let conditions = builder.conditions();
        let suffix = without_end(&self.suffix);
        let sql = format!(
            "SELECT MAX(time_) FROM (SELECT {column} AS time_ FROM {from}{conditions} ORDER BY \
             {column} {suffix}) AS times_"
        );
        Some(Statement {
            sql,
            parameters: builder.parameters,
        })
    }

    /// Reads the two rows with the greatest values up to this one.
    pub(crate) fn last_two_up_to(&self, value: Cell) -> Statement {
        let column = self.leading_column();
        let place = placeholder(self.quoting.dialect, 1);
        Statement {
            sql: format!(
                "SELECT * FROM {} WHERE {column} <= {place} ORDER BY {column} DESC LIMIT 2",
                self.from()
            ),
            parameters: vec![value],
        }
    }

    fn may_cut_a_time(&self) -> bool {
        self.order.incrementing.is_none() && has_word(&self.suffix, &["limit", "fetch"])
    }

    fn after(&self, builder: &mut Builder, last: &Last) {
        let column = self.leading_column();
        let id = self
            .order
            .incrementing
            .as_ref()
            .map(|id| self.quoting.identifier(id));

        match (&last.timestamp, &last.incrementing, id) {
            (Some(time), Some(number), Some(id)) if !self.order.timestamps.is_empty() => {
                builder.add(|place| format!("{column} >= {place}"), time.clone());
                let later = builder.place(time.clone());
                builder.add(
                    |place| format!("({column} > {later} OR {id} > {place})"),
                    number.clone(),
                );
            }
            (Some(time), ..) if !self.order.timestamps.is_empty() => {
                builder.add(|place| format!("{column} > {place}"), time.clone());
            }
            (_, Some(number), Some(id)) if self.order.timestamps.is_empty() => {
                builder.add(|place| format!("{id} > {place}"), number.clone());
            }
            _ => {}
        }
    }

    /// The column that orders rows first.
    fn leading_column(&self) -> String {
        match (self.order.timestamps.as_slice(), &self.order.incrementing) {
            ([], Some(id)) => self.quoting.identifier(id),
            ([one], _) => self.quoting.identifier(one),
            (several, _) => format!(
                "COALESCE({})",
                self.quoting.list(several.iter().map(String::as_str))
            ),
        }
    }

    fn from(&self) -> String {
        match &self.rows {
            Rows::Table(table) => self.quoting.table(table),
            Rows::Query(query) => format!(
                "({}) AS {}",
                without_end(query),
                self.quoting.identifier("rows_")
            ),
        }
    }

    fn finish(&self, mut sql: String, parameters: Vec<Cell>) -> Statement {
        if !self.suffix.trim().is_empty() {
            sql = format!("{sql} {}", self.suffix.trim());
        }
        Statement { sql, parameters }
    }
}

fn has_word(sql: &str, words: &[&str]) -> bool {
    let mut all = sql.split(|character: char| !character.is_alphanumeric() && character != '_');
    all.any(|found| words.iter().any(|word| word.eq_ignore_ascii_case(found)))
}

/// The query without `;`, so that something can follow. What follows a comment begins a line.
fn without_end(query: &str) -> String {
    let query = query.trim().trim_end_matches(';').trim_end();
    let has_comment = query
        .lines()
        .last()
        .is_some_and(|line| line.contains("--") || line.contains('#'));
    if has_comment {
        format!("{query}\n")
    } else {
        query.to_owned()
    }
}

/// Collects conditions and their parameters.
struct Builder {
    dialect: Dialect,
    conditions: Vec<String>,
    parameters: Vec<Cell>,
}

impl Builder {
    fn new(dialect: Dialect) -> Self {
        Self {
            dialect,
            conditions: Vec::new(),
            parameters: Vec::new(),
        }
    }

    fn place(&mut self, value: Cell) -> String {
        self.parameters.push(value);
        placeholder(self.dialect, self.parameters.len())
    }

    fn add(&mut self, condition: impl FnOnce(String) -> String, value: Cell) {
        let place = self.place(value);
        self.conditions.push(condition(place));
    }

    fn conditions(&self) -> String {
        if self.conditions.is_empty() {
            return String::new();
        }
        format!(" WHERE {}", self.conditions.join(" AND "))
    }
}

/// The mark of the parameter with this number, from 1.
pub(crate) fn placeholder(dialect: Dialect, number: usize) -> String {
    match dialect {
        Dialect::Postgres => format!("${number}"),
        Dialect::Mysql | Dialect::Sqlite => "?".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(dialect: Dialect, timestamps: &[&str], incrementing: Option<&str>) -> Select {
        let order = Order {
            timestamps: timestamps.iter().map(|name| (*name).to_owned()).collect(),
            incrementing: incrementing.map(str::to_owned),
        };
        let rows = Rows::Table(TableName::parse(dialect, "public.users"));
        Select {
            quoting: Quoting {
                dialect,
                always: true,
            },
            rows,
            order,
            suffix: String::new(),
        }
    }

    #[track_caller]
    fn check(select: &Select, last: &Last, newest: &str, next: &str) {
        assert_eq!(select.newest(last, None).sql, newest);
        let statement = select.next(last, Cell::Integer(99));
        assert_eq!(statement.sql, next);
        let places = statement.sql.matches(['?', '$']).count();
        assert_eq!(places, statement.parameters.len());
        assert_eq!(statement.parameters.last(), Some(&Cell::Integer(99)));
    }

    #[test]
    fn statements_by_mode() {
        let last = Last {
            timestamp: Some(Cell::Instant(5)),
            incrementing: Some(Cell::Integer(7)),
        };
        let by_id = select(Dialect::Postgres, &[], Some("id"));
        check(
            &by_id,
            &Last::default(),
            r#"SELECT MAX("id") FROM "public"."users""#,
            r#"SELECT * FROM "public"."users" WHERE "id" <= $1 ORDER BY "id""#,
        );
        check(
            &by_id,
            &last,
            r#"SELECT MAX("id") FROM "public"."users" WHERE "id" > $1"#,
            r#"SELECT * FROM "public"."users" WHERE "id" > $1 AND "id" <= $2 ORDER BY "id""#,
        );

        let limited = by_id.newest(&Last::default(), Some(Cell::Integer(9))).sql;
        assert_eq!(
            limited,
            r#"SELECT MAX("id") FROM "public"."users" WHERE "id" <= $1"#
        );
        check(
            &select(Dialect::Mysql, &["changed", "created"], None),
            &last,
            "SELECT MAX(COALESCE(`changed`,`created`)) FROM `public`.`users` WHERE \
             COALESCE(`changed`,`created`) > ?",
            "SELECT * FROM `public`.`users` WHERE COALESCE(`changed`,`created`) > ? AND \
             COALESCE(`changed`,`created`) <= ? ORDER BY COALESCE(`changed`,`created`)",
        );
        check(
            &select(Dialect::Postgres, &["changed"], Some("id")),
            &last,
            r#"SELECT MAX("changed") FROM "public"."users" WHERE "changed" >= $1 AND ("changed" > $2 OR "id" > $3)"#,
            r#"SELECT * FROM "public"."users" WHERE "changed" >= $1 AND ("changed" > $2 OR "id" > $3) AND "changed" <= $4 ORDER BY "changed", "id""#,
        );
    }

    #[test]
    fn ordering_columns_are_found() {
        use crate::database::column::{Column, Kind};
        let column = |name: &str, optional| Column {
            name: name.to_owned(),
            kind: Kind::Int64,
            optional,
        };
        let table = |generated: Option<&str>| Table {
            columns: vec![
                column("ID", false),
                column("changed", true),
                column("created", false),
            ],
            generated: generated.map(str::to_owned),
            ..Table::default()
        };

        let check =
            |timestamps: &[&str], id: Option<&str>, generated, expected: Result<&str, &str>| {
                let order = select(Dialect::Postgres, timestamps, id).order;
                let found = order.resolve(true, &table(generated), true);
                let found =
                    found.map(|order| format!("{:?} {:?}", order.timestamps, order.incrementing));
                match (&found, expected) {
                    (Err(found), Err(expected)) => assert!(found.contains(expected), "{found}"),
                    (Ok(found), Ok(expected)) => assert_eq!(found, expected),
                    _ => panic!("{found:?}, expected {expected:?}"),
                }
            };
        check(&[], Some("id"), None, Ok(r#"[] Some("ID")"#));
        check(&[], None, Some("ID"), Ok(r#"[] Some("ID")"#));
        check(&[], None, None, Err("numbers its rows"));
        check(&["changed"], Some("id"), None, Err("`changed` is null"));
        check(
            &["changed", "created"],
            Some("id"),
            None,
            Ok(r#"["changed", "created"] Some("ID")"#),
        );
        check(&["updated"], Some("id"), None, Err("no column `updated`"));
    }

    #[test]
    fn queries_are_put_into_brackets() {
        let mut select = select(Dialect::Postgres, &[], Some("id"));
        select.rows = Rows::Query("SELECT * FROM users WHERE active ; ".to_owned());
        select.suffix = "LIMIT 10".to_owned();
        assert_eq!(
            select.all().sql,
            "SELECT * FROM users WHERE active LIMIT 10"
        );
        let commented = Select {
            rows: Rows::Query("SELECT 1 -- one".to_owned()),
            ..select.clone()
        };
        assert_eq!(commented.all().sql, "SELECT 1 -- one\n LIMIT 10");
        let next = select.next(&Last::default(), Cell::Integer(1)).sql;
        let expected = r#"SELECT * FROM (SELECT * FROM users WHERE active) AS "rows_" WHERE "id" <= $1 ORDER BY "id" LIMIT 10"#;
        assert_eq!(next, expected);
    }
}
