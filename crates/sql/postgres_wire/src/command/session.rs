//! Parses the statements about settings and transactions.
use super::{Command, Tokens};
use crate::error::unsupported;
use query::{Result, quote_identifier};

/// What follows `SHOW` in ksqlDB's dialect.
const LISTINGS: &str = "streams tables views topics queries properties functions types variables connectors \
     connector source sink";

pub(crate) struct Assignment {
    pub name: String,
    /// `None` is the default.
    pub value: Option<String>,
    /// Whether it ends with the transaction.
    pub is_local: bool,
}

pub(crate) enum Transaction {
    Begin {
        tag: &'static str,
        modes: Vec<Assignment>,
    },
    End {
        is_commit: bool,
        is_chained: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
}

/// Parses what follows the first word. Returns `None` for a statement of another kind.
pub(super) fn parse(first: &str, tokens: &mut Tokens<'_>) -> Result<Option<Command>> {
    Ok(Some(match first {
        "set" if tokens.peek().starts_with('\'') => return Ok(None),
        "show" if tokens.is_any(LISTINGS) || tokens.eat("all topics") => return Ok(None),
        "set" => Command::Set(assignments(tokens)?),
        "show" => Command::Show((!tokens.eat("all")).then(|| setting(tokens)).transpose()?),
        "reset" => Command::Reset((!tokens.eat("all")).then(|| setting(tokens)).transpose()?),
        "discard" if tokens.eat("all") => Command::DiscardAll,
        "discard" if tokens.eat("plans") => Command::NoEffect("DISCARD PLANS"),
        "discard" if tokens.eat("sequences") => Command::NoEffect("DISCARD SEQUENCES"),
        "discard" if tokens.eat_any("temp temporary") => Command::DiscardTemporary,
        "unlisten" if tokens.next().is_some() => Command::NoEffect("UNLISTEN"),
        _ => return Ok(transaction(first, tokens)?.map(Command::Transaction)),
    }))
}

fn transaction(first: &str, tokens: &mut Tokens<'_>) -> Result<Option<Transaction>> {
    let savepoint = |tokens: &mut Tokens<'_>| {
        tokens.eat("savepoint");
        tokens.name()
    };
    let has_noun = !matches!(first, "savepoint" | "release") && tokens.eat_any("work transaction");
    Ok(Some(match first {
        "begin" => Transaction::Begin {
            tag: "BEGIN",
            modes: modes(tokens, "")?,
        },
        "start" if has_noun => Transaction::Begin {
            tag: "START TRANSACTION",
            modes: modes(tokens, "")?,
        },
        "savepoint" => Transaction::Savepoint(tokens.name()?),
        "release" => Transaction::Release(savepoint(tokens)?),
        "rollback" if tokens.eat("to") => Transaction::RollbackTo(savepoint(tokens)?),
        "commit" | "end" | "rollback" | "abort" => Transaction::End {
            is_commit: matches!(first, "commit" | "end"),
            is_chained: !tokens.eat("and no chain") && tokens.eat("and chain"),
        },
        _ => return Ok(None),
    }))
}

/// Parses the modes of a transaction as settings, whose names have a prefix.
fn modes(tokens: &mut Tokens<'_>, prefix: &str) -> Result<Vec<Assignment>> {
    const MODES: [(&str, &str, &str); 8] = [
        (
            "isolation level read uncommitted",
            "isolation",
            "read uncommitted",
        ),
        (
            "isolation level read committed",
            "isolation",
            "read committed",
        ),
        (
            "isolation level repeatable read",
            "isolation",
            "repeatable read",
        ),
        ("isolation level serializable", "isolation", "serializable"),
        ("read only", "read_only", "on"),
        ("read write", "read_only", "off"),
        ("deferrable", "deferrable", "on"),
        ("not deferrable", "deferrable", "off"),
    ];

    let mut modes = Vec::new();
    while !tokens.is_at_end() && modes.len() < MODES.len() {
        let found = MODES.iter().find(|(words, ..)| tokens.eat(words));
        let &(_, name, value) = found.ok_or_else(|| tokens.unexpected())?;
        let name = format!("{prefix}transaction_{name}");
        modes.push(Assignment {
            name,
            value: Some(value.to_owned()),
            is_local: false,
        });
        tokens.eat(",");
    }
    Ok(modes)
}

fn setting(tokens: &mut Tokens<'_>) -> Result<String> {
    const PHRASES: [(&str, &str); 6] = [
        ("time zone", "timezone"),
        ("transaction isolation level", "transaction_isolation"),
        ("session authorization", "session_authorization"),
        ("authorization", "session_authorization"),
        ("names", "client_encoding"),
        ("schema", "search_path"),
    ];
    match PHRASES.iter().find(|(words, _)| tokens.eat(words)) {
        Some(&(_, name)) => Ok(name.to_owned()),
        None => Ok(tokens.names(".")?.join(".")),
    }
}

fn assignments(tokens: &mut Tokens<'_>) -> Result<Vec<Assignment>> {
    if tokens.eat("session characteristics as transaction") {
        return modes(tokens, "default_");
    }
    let is_local = !tokens.eat("session") && tokens.eat("local");
    if tokens.eat("transaction") {
        return modes(tokens, "");
    }

    let name = setting(tokens)?;
    tokens.eat_any("to =");
    if tokens.eat("default") || (name == "timezone" && tokens.eat("local")) {
        return Ok(vec![Assignment {
            name,
            value: None,
            is_local,
        }]);
    }

    let mut value = String::new();
    if name == "timezone" && tokens.eat("interval") {
        // The offsets of POSIX count westward.
        let at = tokens.offset;
        let offset = tokens.value()?;
        tokens.eat("hour to minute");
        if !offset.contains(':') {
            return Err(unsupported("an offset that is not written as '+HH:MM'").at(at));
        }
        let sign = if offset.starts_with('-') { '+' } else { '-' };
        value = format!("UTC{sign}{}", offset.trim_start_matches(['+', '-']));
        return Ok(vec![Assignment {
            name,
            value: Some(value),
            is_local,
        }]);
    }

    loop {
        let item = tokens.value()?;
        value += &if name == "search_path" {
            quote_identifier(&item)
        } else {
            item
        };
        if !tokens.eat(",") {
            return Ok(vec![Assignment {
                name,
                value: Some(value),
                is_local,
            }]);
        }
        value += ", ";
    }
}
