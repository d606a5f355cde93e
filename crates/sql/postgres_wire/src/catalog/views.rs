//! What `pg_catalog` has only for views: their dependencies, indexes and comments on columns.
use super::{
    CONSTRAINT, Context, INDEX,
    rows::{Cell, RowBuilder},
    table_oid,
};
use crate::{Index, Relation, ViewDetails};
use query::{Direction, Result, Table, Value, definition::Kind, quote_identifier};

pub(super) fn add_details(
    name: &str,
    relation: &Relation,
    details: &ViewDetails,
    rows: &mut RowBuilder<'_>,
) {
    let table = &*relation.table;
    // In PostgreSQL, a view's rule has its dependencies. A view has no constraint, whose OID is free.
    let rule = table.oid + CONSTRAINT;

    match name {
        "pg_rewrite" if details.kind != Kind::Table => {
            rows.columns("oid ev_class rulename=_RETURN ev_type=1 ev_enabled=O is_instead=t");
            rows.add(&[&rule, &table.oid]);
        }
        "pg_depend" if details.kind != Kind::Table => {
            rows.columns("classid=2618 objid refclassid=1259 refobjid deptype");
            rows.add(&[&rule, &table.oid, &"i"]);
            for input in &details.inputs {
                rows.add(&[&rule, input, &"n"]);
            }
        }
        "pg_description" => {
            rows.columns("objoid classoid=1259 objsubid description");
            for (column, number) in table.columns.iter().zip(1_i32..) {
                if let Some(comment) = details.comments.get(&column.name) {
                    rows.add(&[&table.oid, &number, comment]);
                }
            }
        }
        _ => {
            for index in &details.indexes {
                add_index(name, relation, index, rows);
            }
        }
    }
}

fn add_index(name: &str, relation: &Relation, index: &Index, rows: &mut RowBuilder<'_>) {
    let table = &*relation.table;
    let oid = index_oid(table, index);
    let width = index.columns.len();

    match name {
        "pg_class" => {
            rows.columns("oid relname relnamespace relnatts relkind=i relam=403 relreplident=n");
            rows.add(&[&oid, &index.name, &relation.namespace(), &width]);
        }
        "pg_index" => {
            let numbers = Value::array(Vec::from_iter(
                index.columns.iter().map(|it| (it + 1).value()),
            ));
            let zeros = Value::array(vec![Value::Int(0); width]);
            let options = Value::array(index.directions.iter().copied().map(option_bits).collect());
            let classes = Value::array(vec![Value::Int(10_000); width]);
            rows.columns("indisprimary=f indimmediate=t indisvalid=t indisready=t indislive=t");
            rows.columns(
                "indexrelid indrelid indisunique indnatts indnkeyatts indkey indcollation indclass \
                 indoption",
            );
            rows.add(&[
                &oid,
                &table.oid,
                &index.is_unique,
                &width,
                &width,
                &numbers,
                &zeros,
                &classes,
                &options,
            ]);
        }
        "pg_indexes" => {
            rows.columns("schemaname tablename indexname indexdef");
            rows.add(&[
                &table.schema,
                &table.name,
                &index.name,
                &definition(relation, index, true),
            ]);
        }
        _ => {}
    }
}

fn index_oid(table: &Table, index: &Index) -> u32 {
    table_oid(&index.name, table.oid) + INDEX
}

fn column_names(table: &Table, index: &Index) -> Vec<String> {
    index
        .columns
        .iter()
        .map(|it| quote_identifier(&table.columns[*it].name))
        .collect()
}

fn definition(relation: &Relation, index: &Index, is_qualified: bool) -> String {
    let unique = if index.is_unique { "UNIQUE " } else { "" };
    let name = quote_identifier(&index.name);
    let table = relation.name_in_schema(&relation.table.name, is_qualified);

    let mut columns = column_names(&relation.table, index);
    for (column, direction) in columns.iter_mut().zip(&index.directions) {
        *column += match (direction.is_descending, direction.nulls_first) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, true) => " DESC",
            (true, false) => " DESC NULLS LAST",
        };
    }
    let columns = columns.join(", ");
    format!("CREATE {unique}INDEX {name} ON {table} USING btree ({columns})")
}

/// Returns an element of `pg_index.indoption`.
fn option_bits(direction: Direction) -> Value {
    Value::Int(i64::from(direction.is_descending) | (i64::from(direction.nulls_first) << 1))
}

impl Context {
    /// Returns the result of `col_description`.
    pub(super) fn column_comment(&self, oid: u32, number: i64) -> Result<Option<String>> {
        Ok(self.public_relation(oid)?.and_then(|relation| {
            let column = relation
                .table
                .columns
                .get(usize::try_from(number - 1).ok()?)?;
            self.database
                .view_details(&relation.table)?
                .comments
                .remove(&column.name)
        }))
    }

    /// Returns the result of `pg_get_indexdef` for an index of `CREATE INDEX`.
    pub(super) fn recorded_index(&self, oid: u32, options: &[Value]) -> Result<Option<String>> {
        Ok(self
            .index_with_oid(oid)?
            .and_then(|(relation, index)| match options {
                [Value::Int(number @ 1..), _] => column_names(&relation.table, &index)
                    .into_iter()
                    .nth(*number as usize - 1),
                _ => Some(definition(
                    relation,
                    &index,
                    self.qualifies(relation, options),
                )),
            }))
    }

    pub(super) fn index_with_oid(&self, oid: u32) -> Result<Option<(&Relation, Index)>> {
        self.find_index(|table, index| index_oid(table, index) == oid)
    }

    pub(super) fn index_named(&self, schema: &str, name: &str) -> Result<Option<u32>> {
        let found = self.find_index(|table, index| table.schema == schema && index.name == name)?;
        Ok(found.map(|(relation, index)| index_oid(&relation.table, &index)))
    }

    fn find_index(
        &self,
        is_wanted: impl Fn(&Table, &Index) -> bool,
    ) -> Result<Option<(&Relation, Index)>> {
        Ok(self.public_relations()?.iter().find_map(|relation| {
            let table = &*relation.table;
            let mut indexes = self.database.view_details(table)?.indexes.into_iter();
            Some((relation, indexes.find(|it| is_wanted(table, it))?))
        }))
    }
}
