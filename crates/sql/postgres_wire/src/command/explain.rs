//! The options of `EXPLAIN`.
use super::{QUERY_STARTS, Tokens};
use crate::error::unsupported;
use query::Result;

/// These choose the details that PostgreSQL prints. Plans here always have the same.
const DETAILS: &str = "buffers costs settings summary timing verbose wal";

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Explain {
    Plan,
    /// Also runs the query.
    Analyze,
}

impl Explain {
    /// Takes the options before the query.
    pub(super) fn parse(tokens: &mut Tokens<'_>) -> Result<Self> {
        let mut ahead = tokens.clone();
        let is_analyzed = if ahead.eat("(") && !ahead.is_any(QUERY_STARTS) {
            *tokens = ahead;
            list_has_analyze(tokens)?
        } else {
            let is_analyzed = tokens.eat_any("analyze analyse");
            tokens.eat("verbose");
            is_analyzed
        };
        Ok(if is_analyzed {
            Self::Analyze
        } else {
            Self::Plan
        })
    }
}

fn list_has_analyze(tokens: &mut Tokens<'_>) -> Result<bool> {
    let mut is_analyzed = false;
    loop {
        if tokens.eat_any("analyze analyse") {
            is_analyzed = switch(tokens);
        } else if tokens.eat_any(DETAILS) {
            switch(tokens);
        } else {
            tokens.require("format")?;
            if !tokens.eat("text") {
                let what = format!("EXPLAIN in the format {}", tokens.peek());
                return Err(unsupported(&what).at(tokens.offset));
            }
        }

        if !tokens.eat(",") {
            return tokens.require(")").map(|()| is_analyzed);
        }
    }
}

/// Takes the value of an option. Without one, the option is on.
fn switch(tokens: &mut Tokens<'_>) -> bool {
    tokens.eat_any("true on 1") || !tokens.eat_any("false off 0")
}
