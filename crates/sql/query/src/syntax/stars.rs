//! Tells a query that asks for whatever columns a relation has from one that lists them.
use super::{
    parse_query,
    tree::{Body, CommonTable, Form, FromItem, Query, Select, Source},
};
use crate::{Catalog, Result};
use std::collections::BTreeSet;

/// Returns the names of the relations whose columns reach the result through `*` alone, each after
/// its qualifiers. Of a join, only the first relation counts. `None` if a branch lists its columns.
pub fn starred_relations(text: &str, catalog: &dyn Catalog) -> Result<Option<Vec<Vec<String>>>> {
    let query = parse_query(text, catalog)?;
    let mut search = Search::default();
    let has_stars = search.query(&query, &[]);
    Ok(has_stars.then_some(search.relations))
}

/// Its methods return whether they have found a `*` at each level.
#[derive(Default)]
struct Search {
    relations: Vec<Vec<String>>,
    /// The offsets of the common tables that were searched already.
    common_tables: BTreeSet<usize>,
}

impl Search {
    fn query<'a>(&mut self, query: &'a Query, outer: &[&'a CommonTable]) -> bool {
        let visible = Vec::from_iter(outer.iter().copied().chain(&query.with));
        match &query.body {
            Body::Select(select) => self.select(select, &visible),
            Body::SetOperation { sides, .. } => sides.iter().all(|it| self.query(it, &visible)),
            Body::Values(_) => false,
        }
    }

    fn select<'a>(&mut self, select: &'a Select, visible: &[&'a CommonTable]) -> bool {
        let Some(mut first) = select.from.first() else {
            return false;
        };
        while let Source::Join(join) = &first.source {
            first = &join.left;
        }

        let has_star = select.targets.iter().any(|(node, _)| match &node.form {
            Form::Star(path) if node.operands.is_empty() => {
                path.is_empty() || path.last() == name_of(first)
            }
            _ => false,
        });
        match &first.source {
            Source::Table(path) => has_star && self.relation(path, visible),
            Source::Subquery { query, .. } => has_star && self.query(query, visible),
            _ => false,
        }
    }

    fn relation(&mut self, path: &[String], visible: &[&CommonTable]) -> bool {
        let is_named = |table: &&CommonTable| matches!(path, [name] if *name == table.alias.name);
        let Some(index) = visible.iter().rposition(is_named) else {
            self.relations.push(path.to_vec());
            return true;
        };

        // A failure ends the whole search, so one that was searched has its stars.
        let table = visible[index];
        !self.common_tables.insert(table.alias.at) || self.query(&table.query, &visible[..index])
    }
}

fn name_of(item: &FromItem) -> Option<&String> {
    match (&item.alias, &item.source) {
        (Some(alias), _) => Some(&alias.name),
        (None, Source::Table(path)) => path.last(),
        (None, _) => None,
    }
}
