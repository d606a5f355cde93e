//! The system relations, and what the catalog says about any relation.
use super::{is_system_schema, namespace_oid};
use crate::Relation;
use query::{Column, Table, Type, quote_identifier};
use std::sync::{Arc, LazyLock};

/// System tables have lower OIDs than this, and system views higher ones.
const FIRST_VIEW_OID: u32 = 10_000;

pub(super) fn system_relations() -> &'static [Relation] {
    static ALL: LazyLock<Vec<Relation>> = LazyLock::new(|| {
        let lines = include_str!("relations.txt")
            .lines()
            .filter(|line| !line.starts_with('#'));
        lines
            .map(|line| parse(line).expect("the list of relations is valid"))
            .collect()
    });
    &ALL
}

fn parse(line: &str) -> Option<Relation> {
    let mut words = line.split(' ');
    let oid = words.next()?.parse().ok()?;
    let (schema, name) = words.next()?.split_once('.')?;
    let column = |word: &str| {
        word.split_once(':')
            .and_then(|(name, kind)| Some(Column::new(name, Type::from_name(kind)?)))
    };
    let mut columns: Vec<Column> = words.map(column).collect::<Option<_>>()?;
    let listed_columns = columns.len();

    if oid < FIRST_VIEW_OID {
        let system = [("tableoid", Type::Oid), ("xmin", Type::Xid)];
        columns.extend(system.map(|(name, kind)| Column {
            is_hidden: true,
            ..Column::new(name, kind)
        }));
    }

    let key = Vec::from_iter((columns[0].name == "oid").then_some(0));
    let table = Arc::new(Table {
        oid,
        schema: schema.to_owned(),
        name: name.to_owned(),
        columns,
        key,
    });
    Some(Relation {
        view: is_system_view(&table).then(String::new),
        table,
        listed_columns,
        comment: String::new(),
        may_select: true,
        may_insert: false,
    })
}

pub(super) fn is_system_view(table: &Table) -> bool {
    table.oid >= FIRST_VIEW_OID
}

impl Relation {
    pub(super) fn columns(&self) -> &[Column] {
        &self.table.columns[..self.listed_columns]
    }

    pub(super) fn namespace(&self) -> u32 {
        namespace_oid(&self.table.schema)
    }

    /// Whether the catalog lists a primary key and its index.
    pub(super) fn has_key(&self) -> bool {
        !is_system_schema(&self.table.schema) && !self.table.key.is_empty()
    }

    pub(super) fn key_name(&self) -> String {
        format!("{}_pkey", self.table.name)
    }

    pub(super) fn key_columns(&self) -> impl Iterator<Item = &Column> {
        self.table
            .key
            .iter()
            .map(|index| &self.table.columns[*index])
    }

    pub(super) fn key_list(&self) -> String {
        Vec::from_iter(
            self.key_columns()
                .map(|column| quote_identifier(&column.name)),
        )
        .join(", ")
    }

    /// Quotes its own name, or that of one of its indexes.
    pub(super) fn name_in_schema(&self, name: &str, is_qualified: bool) -> String {
        let name = quote_identifier(name);
        if is_qualified {
            format!("{}.{name}", quote_identifier(&self.table.schema))
        } else {
            name
        }
    }

    pub(super) fn index_definition(&self, is_qualified: bool) -> String {
        let index = quote_identifier(&self.key_name());
        let table = self.name_in_schema(&self.table.name, is_qualified);
        format!(
            "CREATE UNIQUE INDEX {index} ON {table} USING btree ({})",
            self.key_list()
        )
    }
}
