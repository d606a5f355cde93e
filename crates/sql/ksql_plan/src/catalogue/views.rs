//! Views: names for subqueries. A query takes the definitions that they have when it is planned.
use super::Catalogue;
use crate::text::{Error, Query, Relation, ViewStatement, quoted};
use std::sync::Arc;

/// Maximum number of queries around a view.
const MAX_DEPTH: usize = 16;
/// Maximum number of sources and subqueries of a query with its views, and the maximum length of
/// their text.
const MAX_RELATIONS: usize = 200;
const MAX_BYTES: usize = 1 << 20;

impl Catalogue {
    /// Returns the definition of a view.
    pub fn view(&self, name: &str) -> Option<&Query> {
        self.views.get(name).map(|query| &**query)
    }

    /// Returns all views, ordered by name.
    pub fn views(&self) -> impl Iterator<Item = (&str, &Query)> {
        self.views
            .iter()
            .map(|(name, query)| (name.as_str(), &**query))
    }

    /// Applies CREATE VIEW or DROP VIEW. Returns whether that has changed something.
    pub fn apply_view(&mut self, statement: &ViewStatement) -> Result<bool, Error> {
        let exists = statement
            .name()
            .is_some_and(|name| self.views.contains_key(name));
        match statement {
            ViewStatement::Create {
                if_not_exists: true,
                ..
            } if exists => return Ok(false),
            ViewStatement::Create {
                name,
                query,
                or_replace,
                ..
            } => {
                if self.sources.contains_key(name) || (exists && !or_replace) {
                    return Err(Error::new(format!(
                        "Cannot add view '{name}': A stream, table or view with the same name \
                         already exists"
                    )));
                }
                self.views
                    .insert(name.clone(), Arc::new(Query::clone(query)));
            }
            ViewStatement::Drop { name, .. } if exists => {
                self.check_no_view_reads(name)?;
                self.views.remove(name);
            }
            ViewStatement::Drop {
                name,
                if_exists: false,
            } => {
                return Err(Error::new(format!("View {} does not exist.", quoted(name))));
            }
            ViewStatement::Drop { .. } | ViewStatement::List => return Ok(false),
        }
        Ok(true)
    }

    pub(super) fn check_no_view_reads(&self, name: &str) -> Result<(), Error> {
        let Some((view, _)) = self
            .views()
            .find(|(_, query)| query.sources().iter().any(|source| source == name))
        else {
            return Ok(());
        };
        Err(Error::new(format!(
            "Cannot drop {name}, because the view {view} reads it."
        ))
        .advise("Drop the view first."))
    }

    /// Returns a query with a subquery in the place of each view.
    pub fn without_views(&self, query: &Query) -> Result<Query, Error> {
        let mut query = query.clone();
        if !self.views.is_empty()
            && query
                .sources()
                .iter()
                .any(|name| self.views.contains_key(name))
        {
            self.expand(&mut query, 0, &mut (0, 0))?;
        }
        Ok(query)
    }

    /// `used` counts the relations and the bytes so far.
    fn expand(
        &self,
        query: &mut Query,
        depth: usize,
        used: &mut (usize, usize),
    ) -> Result<(), Error> {
        for relation in std::iter::once(&mut query.from)
            .chain(query.joins.iter_mut().map(|join| &mut join.right))
        {
            let view = self.view(&relation.name);
            *used = (
                used.0 + 1,
                used.1 + view.map_or(0, |view| view.to_string().len()),
            );
            if depth > MAX_DEPTH || used.0 > MAX_RELATIONS || used.1 > MAX_BYTES {
                return Err(Error::new(format!(
                    "A view cannot read itself. With its views, a query can be {MAX_DEPTH} deep, \
                     and have {MAX_RELATIONS} sources and subqueries and {MAX_BYTES} bytes."
                )));
            }

            let Some(mut queries) = view
                .map(|view| vec![view.clone()])
                .or_else(|| relation.subquery())
            else {
                continue;
            };

            queries
                .iter_mut()
                .try_for_each(|query| self.expand(query, depth + 1, used))?;
            *relation = Relation::of_queries(&queries, relation.alias.clone(), relation.at);
        }
        Ok(())
    }
}
