//! Reads what stands around a SELECT: WITH, UNION ALL, subqueries, and the clauses that belong to a
//! whole query.
use super::{Emit, Location, Query, Relation, Result, SortKey, lexer::Kind, parser::Parser};

/// Maximum number of sources and subqueries of a statement. A name from WITH counts with all that
/// its query reads.
const MAX_RELATIONS: usize = 200;
/// Maximum length of all the text that replaces names from WITH.
const MAX_REPLACED_BYTES: usize = 1 << 20;
/// The alias of a subquery that has none.
const SUBQUERY: &str = "SUBQUERY";

/// A query of a WITH clause.
pub(super) struct NamedQuery {
    /// The subquery, with the name as its alias.
    relation: Relation,
    /// How many sources and subqueries it reads.
    relations: usize,
}

impl Parser<'_> {
    /// Whether a query begins here.
    pub(super) fn at_query(&mut self) -> bool {
        let in_brackets = self.peek().is("(")
            && ["SELECT", "WITH"]
                .iter()
                .any(|word| self.peek_at(1).is(word));
        self.at("SELECT") || in_brackets || (self.peek().is("WITH") && !self.peek_at(1).is("("))
    }

    /// Reads a query. One that is kept running emits changes, even if it does not say so.
    pub(super) fn query(&mut self, persistent: bool) -> Result<Query> {
        let mut branches = self.branches()?;
        let mut query = if branches.len() == 1 {
            branches.remove(0)
        } else {
            all_of(&branches)
        };
        query.emit = query.emit.or(persistent.then_some(Emit::Changes));
        Ok(query)
    }

    /// Reads a WITH clause and the queries that UNION ALL combines.
    ///
    /// ORDER BY, EMIT and LIMIT at the end belong to all of them. The result is then one query with
    /// these clauses.
    pub(super) fn branches(&mut self) -> Result<Vec<Query>> {
        let outer = self.named_queries.len();
        if self.peek().is("WITH") {
            self.advance();
            self.separated(|parser| parser.named_query(outer))?;
        }

        let mut branches = self.branch()?;
        let mut emit = None;
        loop {
            let sort_keys = if self.take_all(&["ORDER", "BY"]) {
                self.separated(Self::sort_key)?
            } else {
                Vec::new()
            };
            emit = self.emit()?.or(emit);

            let limit = self.limit()?;
            let is_unlimited = sort_keys.is_empty() && limit.is_none();
            if is_unlimited && emit != Some(Emit::Final) && self.take_all(&["UNION", "ALL"]) {
                branches.extend(self.branch()?);
                continue;
            }

            self.named_queries.truncate(outer);
            if is_unlimited && emit.is_none() {
                return Ok(branches);
            }

            let has_own = |query: &Query| {
                query.limit.is_some()
                    || !query.order_by().is_empty()
                    || (query.emit, emit) == (Some(Emit::Final), Some(Emit::Changes))
            };
            let mut query = match branches.as_slice() {
                [only] if !has_own(only) => branches.remove(0),
                _ => all_of(&branches),
            };
            query
                .select
                .extend(sort_keys.into_iter().map(SortKey::into_item));
            return Ok(vec![Query {
                emit: emit.or(query.emit),
                limit,
                ..query
            }]);
        }
    }

    fn branch(&mut self) -> Result<Vec<Query>> {
        if !self.peek().is("(") {
            return Ok(vec![self.select()?]);
        }
        self.in_brackets()
    }

    fn in_brackets(&mut self) -> Result<Vec<Query>> {
        self.need("(")?;
        // A query takes more of the stack than a bracket in an expression.
        let branches =
            self.nested(|parser| parser.nested(|parser| parser.nested(Self::branches)))?;
        self.need(")")?;
        Ok(branches)
    }

    /// Reads `name AS (query)`. The names before `outer` belong to other WITH clauses.
    fn named_query(&mut self, outer: usize) -> Result<()> {
        let at = Location(self.peek().at);
        let name = self.name()?;
        if self.named_queries[outer..]
            .iter()
            .any(|known| known.relation.alias == name)
        {
            return Err(self.wrong(
                at.0,
                format!("{at}: WITH has two queries with the name {name}."),
            ));
        }

        self.need("AS")?;
        let before = self.relations;
        let branches = self.in_brackets()?;
        let relation = Relation::of_queries(&branches, name, at);
        self.named_queries.push(NamedQuery {
            relation,
            relations: self.relations - before,
        });
        Ok(())
    }

    pub(super) fn sort_key(&mut self) -> Result<SortKey> {
        let value = self.expression()?;
        let descending = !self.take("ASC") && self.take("DESC");
        let nulls_first = self.take_all(&["NULLS", "FIRST"])
            || (!self.take_all(&["NULLS", "LAST"]) && descending);
        Ok(SortKey {
            value,
            descending,
            nulls_first,
        })
    }

    fn emit(&mut self) -> Result<Option<Emit>> {
        if !self.take("EMIT") {
            return Ok(None);
        }
        if self.take("FINAL") {
            return Ok(Some(Emit::Final));
        }
        self.need("CHANGES").map(|()| Some(Emit::Changes))
    }

    pub(super) fn relation(&mut self) -> Result<Relation> {
        let at = Location(self.peek().at);
        let mut relation = if let Some(windows) = self.window_table_function()? {
            windows
        } else if self.peek().is("(") {
            let branches = self.in_brackets()?;
            Relation::of_queries(&branches, SUBQUERY.to_owned(), at)
        } else {
            let name = self.name()?;
            match self
                .named_queries
                .iter()
                .rev()
                .find(|known| known.relation.alias == name)
            {
                Some(named) => {
                    self.relations += named.relations;
                    self.replaced_bytes += named.relation.name.len();
                    named.relation.clone()
                }
                None => Relation {
                    alias: name.clone(),
                    name,
                    at,
                },
            }
        };
        self.relations += 1;

        if self.relations > MAX_RELATIONS {
            let message = format!(
                "{at}: A statement can read at most {MAX_RELATIONS} sources and subqueries."
            );
            return Err(self.wrong(at.0, message));
        }

        if self.replaced_bytes > MAX_REPLACED_BYTES {
            let message = format!(
                "{at}: The queries of WITH add more than {MAX_REPLACED_BYTES} bytes to the \
                 statement."
            );
            return Err(self.wrong(at.0, message));
        }

        self.sources.push(relation.alias.clone());
        self.alias(&mut relation)?;
        Ok(relation)
    }

    pub(super) fn alias(&mut self, relation: &mut Relation) -> Result<()> {
        if self.take("AS") || (!self.at_clause() && Self::is_name(self.peek())) {
            relation.alias = self.name()?;
            self.sources.push(relation.alias.clone());
        }
        Ok(())
    }

    /// Whether a clause begins here with a word that can also be a name. Who completes a statement
    /// means the clause.
    fn at_clause(&self) -> bool {
        let word = self.peek();
        let next = self.peek_at(1);
        let starts = [
            ("EMIT", "CHANGES"),
            ("EMIT", "FINAL"),
            ("PARTITION", "BY"),
            ("ORDER", "BY"),
            ("UNION", "ALL"),
            ("FOR", "SYSTEM_TIME"),
        ];
        self.at_qualify()
            || starts.iter().any(|(first, second)| {
                word.is(first) && (next.is(second) || next.kind == Kind::End)
            })
    }
}

/// Returns `SELECT * FROM (branches)`.
fn all_of(branches: &[Query]) -> Query {
    let at = branches[0].at;
    Query {
        emit: branches
            .iter()
            .any(|branch| branch.emit.is_some())
            .then_some(Emit::Changes),
        ..Query::all_of(Relation::of_queries(branches, SUBQUERY.to_owned(), at))
    }
}
