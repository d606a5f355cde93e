//! What `pg_catalog` has only for views: their dependencies, indexes and comments on columns.
use super::{
    CONSTRAINT, Context, INDEX,
    rows::{Cell, RowBuilder},
    table_oid,
};
use crate::{Index, Relation, ViewDetails};
use query::{Result, Table, Value, definition::Kind, quote_identifier};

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
                &zeros,
            ]);
        }
        "pg_indexes" => {
            rows.columns("schemaname tablename indexname indexdef");
            rows.add(&[
                &table.schema,
                &table.name,
                &index.name,
                &definition(table, index),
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

fn definition(table: &Table, index: &Index) -> String {
    let unique = if index.is_unique { "UNIQUE " } else { "" };
    let [name, schema, relation] =
        [&index.name, &table.schema, &table.name].map(|it| quote_identifier(it));
    let columns = column_names(table, index).join(", ");
    format!("CREATE {unique}INDEX {name} ON {schema}.{relation} USING btree ({columns})")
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
        Ok(self.public_relations()?.iter().find_map(|relation| {
            let table = &*relation.table;
            let details = self.database.view_details(table)?;
            let index = details
                .indexes
                .iter()
                .find(|it| index_oid(table, it) == oid)?;
            match options {
                [Value::Int(number @ 1..), _] => column_names(table, index)
                    .into_iter()
                    .nth(*number as usize - 1),
                _ => Some(definition(table, index)),
            }
        }))
    }
}
