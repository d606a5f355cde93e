//! Parses `DECLARE`, `FETCH` and `MOVE`.
use super::Tokens;
use crate::{
    error::{codes, unsupported},
    settings::{invalid_value, parse_duration},
};
use query::{Error, Result};
use std::time::Duration;

pub(crate) struct Declare {
    pub name: String,
    pub is_binary: bool,
    /// Whether the cursor outlives its transaction.
    pub has_hold: bool,
}

impl Declare {
    pub(super) fn parse(tokens: &mut Tokens<'_>) -> Result<Self> {
        let name = tokens.name()?;
        let mut is_binary = false;
        while !tokens.eat("cursor") {
            if tokens.is_any("scroll") {
                return Err(unsupported("SCROLL").at(tokens.offset));
            }
            is_binary |= tokens.is_any("binary");
            if !tokens.eat_any("binary asensitive insensitive") {
                tokens.require("no scroll")?;
            }
        }

        let has_hold = !tokens.eat("without hold") && tokens.eat("with hold");
        tokens.require("for")?;
        Ok(Self {
            name,
            is_binary,
            has_hold,
        })
    }
}

pub(crate) struct Fetch {
    pub cursor: String,
    pub count: u64,
    /// How long to wait for that many rows of a subscription.
    pub timeout: Option<Duration>,
    pub is_move: bool,
}

impl Fetch {
    pub(super) fn parse(tokens: &mut Tokens<'_>, is_move: bool) -> Result<Self> {
        tokens.eat_any("next forward");
        if tokens.is_any("prior backward -") {
            return Err(Error::new(
                codes::NOT_IN_PREREQUISITE_STATE,
                "cursor can only scan forward",
            ));
        }

        if tokens.is_any("first last absolute relative") {
            return Err(unsupported(&format!("the direction {}", tokens.peek())).at(tokens.offset));
        }
        let count = if tokens.is_any("all") {
            Some(u64::MAX)
        } else {
            tokens.peek().parse().ok()
        };
        if count.is_some() {
            tokens.next();
        }

        tokens.eat_any("from in");
        let cursor = tokens.name()?;
        let mut timeout = None;
        if tokens.eat("with ( timeout") {
            tokens.eat("=");
            let value = tokens.value()?;
            timeout = Some(parse_duration(&value).ok_or_else(|| invalid_value("timeout", &value))?);
            tokens.require(")")?;
        }

        Ok(Self {
            cursor,
            count: count.unwrap_or(1),
            timeout,
            is_move,
        })
    }
}
