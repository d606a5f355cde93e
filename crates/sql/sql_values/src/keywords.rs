//! The words that cannot be used as every kind of name.
use std::{collections::HashSet, sync::LazyLock};

/// These name neither a column nor a table.
const RESERVED: &str = "\
    all analyse analyze and any array as asc asymmetric authorization binary both case cast \
    check collate collation column concurrently constraint create cross current_catalog \
    current_date current_role current_schema current_time current_timestamp current_user default \
    deferrable desc distinct do else end except false fetch for foreign freeze from full grant \
    group having ilike in initially inner intersect into is isnull join lateral leading left \
    like limit localtime localtimestamp natural not notnull null offset on only or order outer \
    overlaps placing primary references returning right select session_user similar some \
    symmetric table tablesample then to trailing true union unique user using variadic verbose \
    when where window with";

/// These may name a column, but PostgreSQL quotes them.
const QUOTED: &str = "\
    between bigint bit boolean char character coalesce dec decimal exists extract float greatest \
    grouping inout int integer interval least national nchar none normalize nullif numeric out \
    overlay position precision real row setof smallint substring time timestamp treat trim \
    values varchar";

/// These need `AS` to name a column of the result.
pub const NEED_AS: &str = "\
    array as create except fetch filter for from grant group having intersect into limit offset \
    on order over overlaps returning to union where window with within without";

/// Returns the words that are names only in quotes.
pub fn reserved_words() -> impl Iterator<Item = &'static str> {
    RESERVED.split(' ')
}

/// Whether a word is a name only in quotes.
pub fn is_reserved(word: &str) -> bool {
    static WORDS: LazyLock<HashSet<&str>> = LazyLock::new(|| reserved_words().collect());
    WORDS.contains(word)
}

/// Puts a name in quotes if it needs them, as `quote_ident` does.
pub fn quote_identifier(name: &str) -> String {
    let is_plain = matches!(name.as_bytes(), [b'a'..=b'z' | b'_', ..])
        && name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if is_plain && !is_reserved(name) && !QUOTED.split(' ').any(|word| word == name) {
        return name.to_owned();
    }
    format!("\"{}\"", name.replace('"', "\"\""))
}
