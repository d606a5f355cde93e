//! `ALTER QUERY` with `REBUILD`, `CANCEL REBUILD` and `ACCEPT LOSS`.
//!
//! [`Statement`] has no variant for such a statement, so it holds its text, as of a view.
use super::{
    Expression, Property, Query, Result, Statement, format, parser::Parser, quoted_if_needed,
};
use std::fmt;

const ALTER_QUERY: &str = "\0ALTER QUERY";

/// A statement that changes a persistent query.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct QueryAlteration {
    /// The id of the query, or the name of the stream or table that it has created.
    pub target: String,
    /// What happens to the query.
    pub action: Alteration,
}

/// What `ALTER QUERY` does.
#[derive(Clone, Debug, PartialEq)]
pub enum Alteration {
    /// Builds the query again beside the running one, and then swaps them.
    Rebuild(Box<RebuildClause>),
    /// Discards the new query of a rebuild.
    CancelRebuild,
    /// Ends the report of input that was deleted unread.
    AcceptLoss,
}

/// `REBUILD [FROM 'time'] [ACCEPT LOSS] [WITH (...)] [AS query]`
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct RebuildClause {
    /// The time from which streams are read. Without one, they are read from their beginning.
    pub from: Option<String>,
    /// Whether the sources may lack records that the old query has counted.
    pub accepts_loss: bool,
    /// The properties that replace those of the old statement.
    pub properties: Vec<Property>,
    /// The new text. Without one, the old text is planned again.
    pub query: Option<Query>,
}

impl Statement {
    /// Returns the statement if it is a [`QueryAlteration`].
    pub fn as_alteration(&self) -> Option<QueryAlteration> {
        match self {
            Self::AlterSystem { name, value } if name == ALTER_QUERY => {
                Parser::for_plan(value).only(Parser::stored_alteration).ok()
            }
            _ => None,
        }
    }
}

impl Parser<'_> {
    /// Reads what follows `ALTER QUERY target`.
    pub(super) fn alteration(&mut self, target: String) -> Result<Statement> {
        let action = self.alteration_action()?;
        Ok(Statement::AlterSystem {
            name: ALTER_QUERY.to_owned(),
            value: QueryAlteration { target, action }.to_string(),
        })
    }

    fn stored_alteration(&mut self) -> Result<QueryAlteration> {
        self.need("ALTER")?;
        self.need("QUERY")?;
        Ok(QueryAlteration {
            target: self.name()?,
            action: self.alteration_action()?,
        })
    }

    fn alteration_action(&mut self) -> Result<Alteration> {
        if self.take("CANCEL") {
            return self.need("REBUILD").map(|()| Alteration::CancelRebuild);
        }
        if self.take("ACCEPT") {
            return self.need("LOSS").map(|()| Alteration::AcceptLoss);
        }

        self.need("REBUILD")?;
        Ok(Alteration::Rebuild(Box::new(RebuildClause {
            from: self.take("FROM").then(|| self.string()).transpose()?,
            accepts_loss: self.take_all(&["ACCEPT", "LOSS"]),
            properties: self.with()?,
            query: self.take("AS").then(|| self.query(true)).transpose()?,
        })))
    }
}

impl fmt::Display for QueryAlteration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ALTER QUERY {} ", quoted_if_needed(&self.target))?;
        match &self.action {
            Alteration::Rebuild(clause) => write!(f, "{clause}"),
            Alteration::CancelRebuild => f.write_str("CANCEL REBUILD"),
            Alteration::AcceptLoss => f.write_str("ACCEPT LOSS"),
        }
    }
}

impl fmt::Display for RebuildClause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("REBUILD")?;
        if let Some(time) = &self.from {
            write!(f, " FROM {}", Expression::String(time.clone()))?;
        }
        if self.accepts_loss {
            f.write_str(" ACCEPT LOSS")?;
        }
        f.write_str(&format::with(&self.properties))?;
        self.query
            .iter()
            .try_for_each(|query| write!(f, " AS {query}"))
    }
}
