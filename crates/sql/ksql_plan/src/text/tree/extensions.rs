//! The syntax that ksqlDB lacks: subqueries, ORDER BY, several rows in one INSERT, DELETE, and
//! ALTER QUERY.
//!
//! The types of the tree have only the fields and variants of ksqlDB's grammar. The
//! new syntax is kept in the nodes that exist, under names that begin with [`MARK`], which the
//! parser refuses in statements. Only this module knows that. Code that does not ask for the new
//! syntax meets an unknown source or function, and fails.
use super::{Call, Expression, InsertValues, Location, Query, Relation, SelectItem, Statement};
use crate::text::parser::Parser;

/// The first character of a name that stands for new syntax.
pub(crate) const MARK: char = '\0';

const ROW: &str = "\0ROW";
const DELETE: &str = "\0DELETE";
const OWNER_OF: &str = "\0OWNER OF ";
const ORDER_BY: &str = "\0ORDER BY";
const SORT_COLUMN: &str = "\0SORT COLUMN";

pub(super) fn node(name: &str, arguments: Vec<Expression>) -> Expression {
    Expression::Call(Call {
        name: name.to_owned(),
        arguments,
        at: Location::default(),
    })
}

pub(super) fn parts<'a>(expression: &'a Expression, name: &str) -> Option<&'a [Expression]> {
    match expression {
        Expression::Call(call) if call.name == name => Some(&call.arguments),
        _ => None,
    }
}

impl Statement {
    /// Returns `ALTER QUERY id OWNER TO 'principal'`.
    pub fn owner_change(query_id: &str, principal: String) -> Self {
        Self::AlterSystem {
            name: format!("{OWNER_OF}{query_id}"),
            value: principal,
        }
    }

    /// Returns the query id and the principal of ALTER QUERY.
    pub fn as_owner_change(&self) -> Option<(&str, &str)> {
        let Self::AlterSystem { name, value } = self else {
            return None;
        };
        Some((name.strip_prefix(OWNER_OF)?, value))
    }
}

/// What a statement writes to a stream or table.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum InsertedRows<'a> {
    /// INSERT INTO: one or more rows, with one expression for each column.
    Values(Vec<&'a [Expression]>),
    /// DELETE: a tombstone for each key that this condition names.
    Tombstones(&'a Expression),
}

impl InsertValues {
    /// Returns INSERT INTO with one or more rows.
    pub fn of_rows(target: String, columns: Vec<String>, mut rows: Vec<Vec<Expression>>) -> Self {
        let values = match rows.len() {
            1 => rows.remove(0),
            _ => rows.into_iter().map(|row| node(ROW, row)).collect(),
        };
        Self {
            target,
            columns,
            values,
        }
    }

    /// Returns `DELETE FROM target WHERE condition`.
    pub fn deletion(target: String, condition: Expression) -> Self {
        Self {
            target,
            columns: Vec::new(),
            values: vec![node(DELETE, vec![condition])],
        }
    }

    /// Returns what the statement writes.
    pub fn rows(&self) -> InsertedRows<'_> {
        if let Some([condition]) = self.values.first().and_then(|first| parts(first, DELETE)) {
            return InsertedRows::Tombstones(condition);
        }
        let rows: Option<Vec<&[Expression]>> =
            self.values.iter().map(|row| parts(row, ROW)).collect();
        InsertedRows::Values(
            rows.filter(|rows| !rows.is_empty())
                .unwrap_or_else(|| vec![&self.values]),
        )
    }
}

/// One key of ORDER BY.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SortKey {
    /// An expression, the alias of a selected column, or its position from 1.
    pub value: Expression,
    /// True for DESC.
    pub descending: bool,
    /// True for NULLS FIRST, which is the default of DESC.
    pub nulls_first: bool,
}

impl SortKey {
    fn of(item: &SelectItem) -> Option<Self> {
        let SelectItem::Expression { value, .. } = item else {
            return None;
        };
        let [
            value,
            Expression::Boolean(descending),
            Expression::Boolean(nulls_first),
        ] = parts(value, ORDER_BY)?
        else {
            return None;
        };

        Some(Self {
            value: value.clone(),
            descending: *descending,
            nulls_first: *nulls_first,
        })
    }

    pub(crate) fn into_item(self) -> SelectItem {
        let parts = vec![
            self.value,
            Expression::Boolean(self.descending),
            Expression::Boolean(self.nulls_first),
        ];
        SelectItem::Expression {
            value: node(ORDER_BY, parts),
            alias: None,
            at: Location::default(),
        }
    }

    /// Returns a selected column that has the value of this key.
    pub(crate) fn into_column(self, name: String) -> SelectItem {
        let value = node(SORT_COLUMN, vec![self.value]);
        SelectItem::Expression {
            value,
            alias: Some(name),
            at: Location::default(),
        }
    }

    /// Returns the value of a column that [`SortKey::into_column`] has made.
    pub(crate) fn in_column(column: &Expression) -> Option<&Expression> {
        parts(column, SORT_COLUMN)?.first()
    }
}

impl Query {
    /// Returns `SELECT * FROM relation`.
    pub(crate) fn all_of(from: Relation) -> Self {
        let at = from.at;
        Self {
            select: vec![SelectItem::All { source: None, at }],
            from,
            joins: Vec::new(),
            window: None,
            filter: None,
            group_by: None,
            partition_by: None,
            having: None,
            emit: None,
            limit: None,
            at,
        }
    }

    /// Returns the items between SELECT and FROM.
    pub fn projection(&self) -> &[SelectItem] {
        let end = self
            .select
            .iter()
            .position(|item| SortKey::of(item).is_some());
        &self.select[..end.unwrap_or(self.select.len())]
    }

    /// Returns the keys of ORDER BY.
    pub fn order_by(&self) -> Vec<SortKey> {
        self.select.iter().filter_map(SortKey::of).collect()
    }

    /// Returns what stands behind FROM and behind each JOIN.
    pub fn relations(&self) -> impl Iterator<Item = &Relation> {
        std::iter::once(&self.from).chain(self.joins.iter().map(|join| &join.right))
    }

    /// Whether the query has a subquery, WITH or UNION ALL.
    pub fn has_subquery(&self) -> bool {
        self.relations()
            .any(|relation| relation.subquery_text().is_some())
    }

    /// Returns the names of the streams and tables that the query and its subqueries read, each
    /// once.
    pub fn sources(&self) -> Vec<String> {
        let mut sources = Vec::new();
        for relation in self.relations() {
            let names = match relation.subquery() {
                Some(queries) => queries.iter().flat_map(Self::sources).collect(),
                None => vec![relation.name.clone()],
            };
            for name in names {
                if !sources.contains(&name) {
                    sources.push(name);
                }
            }
        }
        sources
    }

    /// Returns the name of the leftmost stream or table.
    pub fn first_source(&self) -> String {
        self.sources().into_iter().next().unwrap_or_default()
    }
}

impl Relation {
    /// Returns `(queries) alias`, with UNION ALL between the queries.
    pub fn of_queries(queries: &[Query], alias: String, at: Location) -> Self {
        // In a union, the last clauses of a query would belong to all queries.
        let text = |query: &Query| {
            if queries.len() > 1 {
                format!("({query})")
            } else {
                query.to_string()
            }
        };
        let texts: Vec<String> = queries.iter().map(text).collect();
        Self {
            name: format!("{MARK}{}", texts.join("\nUNION ALL\n")),
            alias,
            at,
        }
    }

    /// Returns the query of a subquery, or the queries of a UNION ALL. A name from WITH is replaced
    /// by its subquery.
    ///
    /// All their parts have the position of this relation.
    pub fn subquery(&self) -> Option<Vec<Query>> {
        Parser::for_plan(self.subquery_text()?)
            .located(self.at.0)
            .only(Parser::branches)
            .ok()
    }

    pub(crate) fn subquery_text(&self) -> Option<&str> {
        self.name.strip_prefix(MARK)
    }
}
