//! Lets INSERT, DELETE and subscriptions have names as the catalog shows them, which is how tools
//! write them.
use crate::{Database, command::Tokens};

/// Removes the schema, and gives quoted names the case that they have in ksqlDB's dialect. All
/// offsets stay.
pub(crate) fn unfold(statement: &str, database: &dyn Database) -> String {
    let mut tokens = Tokens::new(statement);
    let mut unfolded = statement.to_owned();
    if !tokens.is_any("insert delete select with") {
        return unfolded;
    }

    let mut quoted = Vec::new();
    let mut follows_keyword = false;
    let has_quotes = statement.contains('"');
    while !tokens.is_at_end() {
        let start = tokens.offset;
        if tokens.eat("public .") || tokens.eat("\"public\" .") {
            unfolded.replace_range(start..tokens.offset, &" ".repeat(tokens.offset - start));
            continue;
        }

        if follows_keyword && has_quotes {
            // The engine reports what is wrong with the name.
            let _ = tokens
                .clone()
                .names(".")
                .and_then(|names| match &names[..] {
                    [schema, name] => database.table_in(schema, name),
                    _ => database.table(&names[0]),
                });
        }

        follows_keyword = tokens.is_any("into from join");
        quoted.extend(
            tokens
                .next()
                .filter(|token| token.starts_with('"'))
                .map(|token| start..start + token.len()),
        );
    }

    for range in quoted {
        if database.is_folded(statement[range.clone()].trim_matches('"')) {
            unfolded[range].make_ascii_uppercase();
        }
    }
    unfolded
}
