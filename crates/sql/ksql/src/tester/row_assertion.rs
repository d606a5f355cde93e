//! The assertion about the rows of a query, which only a server can check.
use query::{TokenKind, tokenize};

/// `ASSERT ROWS (query) VALUES (row), ...` or `ASSERT NO ROWS (query)`.
pub struct RowAssertion<'a> {
    pub query: &'a str,
    pub rows: Vec<&'a str>,
}

impl<'a> RowAssertion<'a> {
    pub fn parse(statement: &'a str) -> Option<Self> {
        // What is outside all parentheses, and the text within each outermost pair.
        let mut outline = Vec::new();
        let mut groups = Vec::new();
        let mut starts = Vec::new();
        for token in tokenize(statement).ok()? {
            match (token.kind, token.text.as_str()) {
                (TokenKind::Punctuation, "(") => starts.push(token.end),
                (TokenKind::Punctuation, ")") => {
                    let start = starts.pop()?;
                    if starts.is_empty() {
                        groups.push(&statement[start..token.start]);
                        outline.push("()".to_owned());
                    }
                }
                _ if starts.is_empty() => outline.push(token.text),
                _ => {}
            }
        }

        let (query, rows) = groups.split_first()?;
        let expected = match rows.len() {
            0 => "assert no rows () ;".to_owned(),
            count => format!("assert rows () values {} ;", vec!["()"; count].join(" , ")),
        };
        (outline.join(" ") == expected).then(|| Self {
            query,
            rows: rows.to_vec(),
        })
    }
}
