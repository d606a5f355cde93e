//! Pure: recognizes a query that has only followed the renames of columns in a database.
use query::{Token, TokenKind, tokenize};
use sql_catalog::catalog::relation::Input;

/// Whether a text is an earlier one, with the present names of renamed columns of its inputs.
pub(super) fn only_follows_renames(earlier: &str, text: &str, inputs: &[Input]) -> bool {
    let (Ok(old), Ok(new)) = (tokenize(earlier), tokenize(text)) else {
        return false;
    };

    let is_name = |token: &Token| matches!(token.kind, TokenKind::Word | TokenKind::QuotedName);
    let is_rename = |written: &Token, present: &Token| {
        let mut owners = inputs
            .iter()
            .filter(|it| it.columns.contains(&written.text))
            .peekable();
        // If either name can mean something else too, the edit may be meant.
        owners.peek().is_some()
            && owners.all(|it| it.renamed.get(&written.text) == Some(&present.text))
            && !old.iter().any(|it| is_name(it) && it.text == present.text)
    };
    let is_alike = |(one, other): (&Token, &Token)| {
        (one.kind == other.kind && one.text == other.text)
            || (is_name(one) && is_name(other) && is_rename(one, other))
    };

    old.len() == new.len() && old.iter().zip(&new).all(is_alike)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_catalog::catalog::relation::Target;

    fn input(columns: [&str; 2], renamed: &[(&str, &str)]) -> Input {
        let owned = |(old, new): &(&str, &str)| ((*old).to_owned(), (*new).to_owned());
        Input {
            schema: None,
            name: String::new(),
            target: Target::View(0),
            columns: columns.map(str::to_owned).into(),
            renamed: renamed.iter().map(owned).collect(),
        }
    }

    #[test]
    fn only_the_present_name_of_the_same_column_is_no_edit() {
        let inputs = [
            input(["id", "city"], &[("id", "code"), ("city", "town")]),
            input(["id", "amount"], &[]),
        ];
        for (earlier, text, expected) in [
            ("SELECT s.city AS city", "SELECT s.town AS city", true),
            ("SELECT s.city", "SELECT s.amount", false),
            ("SELECT 'city'", "SELECT 'town'", false),
            ("SELECT p.id", "SELECT p.code", false),
            ("SELECT city, p.town", "SELECT town, p.town", false),
            ("SELECT city", "SELECT town, 1", false),
        ] {
            assert_eq!(
                only_follows_renames(earlier, text, &inputs),
                expected,
                "{text}"
            );
        }
    }
}
