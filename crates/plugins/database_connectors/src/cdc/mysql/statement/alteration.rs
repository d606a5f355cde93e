//! Pure: reads which columns a statement renames, and whether it is on the short list of those whose
//! effect on rows the catalog shows.

use super::{is_keyword, moved_tables, without_variables, words};
use crate::cdc::{
    names::TableId,
    shape::{Alteration, Reach},
};

type Word = (String, bool);

const INDEXES: &str = "INDEX KEY UNIQUE FULLTEXT SPATIAL CONSTRAINT FOREIGN CHECK PRIMARY";

/// `table` is the one that the statement defines, and `database` the default of its session.
pub(in crate::cdc::mysql) fn alteration(table: TableId, database: &str, sql: &str) -> Alteration {
    let words = words(without_variables(sql), usize::MAX);
    let is = |index: usize, keywords: &str| is_keyword(words.get(index), keywords);
    let mut found = Alteration {
        table,
        moved: moved_tables(database, sql),
        ..Alteration::default()
    };

    if is(0, "RENAME ALTER") {
        found.renamed_tables = found.moved.as_chunks().0.to_vec();
    }
    if is(0, "ALTER") {
        let mut name = (1..)
            .find(|it| !is(*it, "ONLINE IGNORE TABLE IF EXISTS"))
            .unwrap_or(0);
        if is(name + 1, ".") {
            name += 2;
        }
        for clause in clauses(words.get(name + 1..).unwrap_or_default()) {
            found.reach = found.reach.max(read_clause(clause, &mut found.renamed));
        }
    } else if !((1..5).any(|it| is(it, "INDEX")) || is(0, "CREATE") && is(2, "IF")) {
        found.reach = Reach::Rows;
    }

    // The log can have duplicates, although the catalog has the same key again by now.
    let names_key = words
        .iter()
        .any(|(word, _)| word.eq_ignore_ascii_case("PRIMARY"));
    if names_key && is(0, "ALTER DROP") {
        found.reach = Reach::Rows;
    }

    // IGNORE deletes duplicates. The words lack executable comments, and do not know escapes.
    if is(1, "IGNORE") || is(2, "IGNORE") || ["/*!", "/*M!", "\\"].iter().any(|it| sql.contains(it))
    {
        found.reach = Reach::Rows;
    }
    found
}

fn clauses(words: &[Word]) -> impl Iterator<Item = &[Word]> {
    let mut depth = 0;
    words.split(move |word| {
        depth += i32::from(is_keyword(Some(word), "(")) - i32::from(is_keyword(Some(word), ")"));
        depth == 0 && is_keyword(Some(word), ",")
    })
}

fn read_clause(words: &[Word], renamed: &mut Vec<(String, String)>) -> Reach {
    let is = |index: usize, keywords: &str| is_keyword(words.get(index), keywords);
    let identity = |index: usize| {
        words
            .get(index)
            .map_or_else(String::new, |(word, _)| word.to_lowercase())
    };
    let name = (1..).find(|it| !is(*it, "COLUMN IF EXISTS")).unwrap_or(0);

    let new_identity = match () {
        () if (0..words.len()).any(|it| is(it, "PARTITION VERSIONING")) => return Reach::Rows,
        () if is(0, "ALGORITHM LOCK") || is(0, "ADD DROP RENAME ALTER") && is(1, INDEXES) => {
            return Reach::Indexes;
        }
        () if is(0, "ADD MODIFY ALTER") => return Reach::Columns,
        () if is(0, "DROP") => String::new(),
        () if is(0, "CHANGE") => identity(name + 1),
        () if is(0, "RENAME") && is(1, "COLUMN") => identity(name + 2),
        () => return Reach::Rows,
    };
    renamed.push((identity(name), new_identity));
    Reach::Columns
}
