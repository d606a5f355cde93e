//! Parses `SUBSCRIBE`.
use super::{Name, Statement, Subscribe, SubscriptionStart};
use crate::{
    Error, Result,
    error::{error, fail},
    syntax::parser::Parser,
};

impl Parser<'_> {
    pub(super) fn subscribe(&mut self) -> Result<Statement> {
        self.eat("to");
        let (relation, query) = if self.eat("(") {
            let (relation, query) = self.subscribed_query()?;
            (relation, Some(query))
        } else {
            (self.object_name()?, None)
        };

        let mut snapshot = None;
        let mut after = None;
        for (name, value) in self.with_options()? {
            match (name.as_str(), value.parse::<bool>()) {
                ("snapshot", Ok(value)) => snapshot = Some(value),
                ("progress", Ok(true)) => {}
                ("progress", Ok(false)) => return Err(needs_progress()),
                ("after", _) => after = Some(value),
                _ => fail!(
                    INVALID_PARAMETER_VALUE,
                    "SUBSCRIBE takes snapshot, progress and after, and not {name} = {value}"
                ),
            }
        }

        let start = match (snapshot, after) {
            (None | Some(true), None) => SubscriptionStart::Snapshot,
            (Some(false), None) => SubscriptionStart::Now,
            (None | Some(false), Some(moment)) => SubscriptionStart::After(moment),
            _ => fail!(
                INVALID_PARAMETER_VALUE,
                "the options after and snapshot exclude each other"
            ),
        };
        Ok(Statement::Subscribe(Subscribe {
            relation,
            query,
            start,
        }))
    }

    /// Reads a query and its closing parenthesis. Returns the name after `FROM`, and the text.
    fn subscribed_query(&mut self) -> Result<(Name, String)> {
        let offset = self.at();
        let mut relation = None;
        let mut depth = 0;
        while !self.ends_after(0) {
            match (self.peek(0), self.peek(1)) {
                ("(", _) => depth += 1,
                (")", _) if depth == 0 => break,
                (")", _) => depth -= 1,
                ("distinct" | "as" | ".", "from") => self.position += 1,
                ("from", next) if depth == 0 && next != "(" && relation.is_none() => {
                    self.position += 1;
                    relation = Some(self.object_name()?);
                    continue;
                }
                _ => {}
            }
            self.position += 1;
        }

        let query = " ".repeat(offset) + self.text_since(offset);
        self.expect(")")?;
        Ok((relation.ok_or_else(needs_view)?, query))
    }
}

fn needs_progress() -> Error {
    error!(
        INVALID_PARAMETER_VALUE,
        "a subscription always has progress"
    )
    .with_hint("For the records of a view's topic, use SELECT * FROM name EMIT CHANGES.")
}

pub(crate) fn needs_view() -> Error {
    error!(
        FEATURE_NOT_SUPPORTED,
        "SUBSCRIBE takes only SELECT columns FROM relation WHERE condition"
    )
    .with_hint("Put joins, groups, subqueries, orders and limits into a materialized view, and subscribe to that.")
}
