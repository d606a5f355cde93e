//! The position in the text, the tokens that could follow, and syntax errors.
//!
//! Each question "is the next token X?" at one place is remembered. So a token that fits none of
//! them can be reported with all that would have fitted.
use super::{
    Error, ParsedStatement, Position, Result, lexer,
    lexer::{Kind, Token},
    messages::nearest,
    subquery::NamedQuery,
    tree::extensions::MARK,
    unsupported,
};
use base::ColdSort;
use std::collections::HashSet;

/// How deep brackets, types and statements may be nested: each level takes room on the stack.
const MAX_DEPTH: usize = 100;
/// The same for stored text, which has brackets around each operation.
pub(super) const MAX_STORED_DEPTH: usize = 250;
/// How high an expression's tree may be. `a + b + c` is as high as it has operators.
pub(super) const MAX_EXPRESSION_HEIGHT: usize = 500;
/// Maximum number of tokens of a statement. Planning takes several hundred bytes of memory for
/// each.
const MAX_TOKENS: usize = 100_000;

pub(super) struct Parser<'a> {
    text: &'a str,
    tokens: Vec<Token<'a>>,
    cursor: usize,
    /// Where the current statement begins.
    start: usize,
    /// What was asked for at `expected_at`.
    expected: Vec<&'static str>,
    expected_at: usize,
    depth: usize,
    max_depth: usize,
    /// Height of the expression or type that was read last.
    pub(super) height: usize,
    pub(super) script: bool,
    /// Whether only the names of functions and types are put into upper case.
    pub(super) keeps_case: bool,
    /// Parameters of the lambdas around the current place.
    pub(super) parameters: HashSet<String>,
    /// Sources that columns are qualified with, and those that the statement reads.
    pub(super) qualifiers: Vec<(String, Position)>,
    pub(super) sources: Vec<String>,
    /// The queries of the WITH clauses around the current place.
    pub(super) named_queries: Vec<NamedQuery>,
    /// How many sources and subqueries the statement reads, with each name from WITH replaced.
    pub(super) relations: usize,
    /// How much text has replaced names from WITH.
    pub(super) replaced_bytes: usize,
}

impl<'a> Parser<'a> {
    /// Returns a parser for statements, unless one of them has too many tokens.
    pub(super) fn new(text: &'a str, script: bool) -> Result<Self> {
        let mut tokens = Vec::new();
        let mut start = 0;
        for token in lexer::tokens(text) {
            if tokens.len() - start == MAX_TOKENS {
                let message = format!(
                    "Error processing statement: Statement is too large to parse. It has more \
                     than {MAX_TOKENS} tokens."
                );

                return Err(Error {
                    at: token.at,
                    ..Error::new(message)
                }
                .advise("Put a long list of values into a table, and join with it."));
            }
            tokens.push(token);
            if token.is(";") {
                start = tokens.len();
            }
        }
        Ok(Self::with_tokens(text, tokens, script))
    }

    /// Returns a parser for a part of a stored plan. It has no limit: what was accepted once must
    /// be read for ever.
    pub(super) fn for_plan(text: &'a str) -> Self {
        Self {
            max_depth: MAX_STORED_DEPTH,
            ..Self::with_tokens(text, lexer::tokens(text).collect(), false)
        }
    }

    /// Whether the text comes from a plan.
    pub(super) fn is_stored(&self) -> bool {
        self.max_depth == MAX_STORED_DEPTH
    }

    /// Gives all tokens this position.
    pub(super) fn located(mut self, at: Position) -> Self {
        self.tokens.iter_mut().for_each(|token| token.at = at);
        self
    }

    fn with_tokens(text: &'a str, tokens: Vec<Token<'a>>, script: bool) -> Self {
        Self {
            text,
            tokens,
            cursor: 0,
            start: 0,
            expected: Vec::new(),
            expected_at: 0,
            depth: 0,
            max_depth: MAX_DEPTH,
            height: 0,
            script,
            keeps_case: false,
            parameters: HashSet::new(),
            qualifiers: Vec::new(),
            sources: Vec::new(),
            named_queries: Vec::new(),
            relations: 0,
            replaced_bytes: 0,
        }
    }

    pub(super) fn statements(&mut self) -> Result<Vec<ParsedStatement>> {
        let mut statements = Vec::new();
        while self.peek().kind != Kind::End {
            self.start = self.cursor;
            self.qualifiers.clear();
            self.sources.clear();
            (self.relations, self.replaced_bytes) = (0, 0);
            let first = self.peek();
            let statement = self.statement()?;
            self.need(";")?;
            self.check_qualifiers()?;
            let end = self.tokens[self.cursor - 1].start + 1;
            let text = self.text[first.start..end].to_owned();
            statements.push(ParsedStatement {
                statement,
                text,
                at: first.at,
            });
        }
        Ok(statements)
    }

    /// Reads one thing that must be the whole text.
    pub(super) fn only<T>(&mut self, read: fn(&mut Self) -> Result<T>) -> Result<T> {
        let value = read(self)?;
        if self.peek().kind == Kind::End {
            Ok(value)
        } else {
            Err(self.unexpected())
        }
    }

    fn check_qualifiers(&self) -> Result<()> {
        let unknown = |(name, _): &&(String, Position)| !self.sources.contains(name);
        let Some((name, at)) = self.qualifiers.iter().find(unknown) else {
            return Ok(());
        };
        let known = self.sources.iter().map(String::as_str);
        Err(self
            .wrong(
                *at,
                format!("'{name}' is not a valid stream/table name or alias."),
            )
            .suggest(nearest(name, known)))
    }

    pub(super) fn peek(&self) -> Token<'a> {
        self.tokens[self.cursor]
    }

    pub(super) fn peek_at(&self, ahead: usize) -> Token<'a> {
        self.tokens[(self.cursor + ahead).min(self.tokens.len() - 1)]
    }

    pub(super) fn advance(&mut self) -> Token<'a> {
        let token = self.peek();
        if token.kind != Kind::End {
            self.cursor += 1;
        }
        token
    }

    /// Whether the next token is this word or symbol.
    pub(super) fn at(&mut self, word: &'static str) -> bool {
        let found = self.peek().is(word);
        if !found {
            self.expect(word);
        }
        found
    }

    /// Notes that something would have fitted here.
    pub(super) fn expect(&mut self, what: &'static str) {
        if self.expected_at != self.cursor {
            self.expected_at = self.cursor;
            self.expected.clear();
        }
        if !self.expected.contains(&what) {
            self.expected.push(what);
        }
    }

    /// What would have fitted at the end of the text.
    pub(super) fn expected_at_end(self) -> Vec<&'static str> {
        let is_end = self
            .tokens
            .get(self.expected_at)
            .is_some_and(|token| token.kind == Kind::End);
        if is_end { self.expected } else { Vec::new() }
    }

    pub(super) fn take(&mut self, word: &'static str) -> bool {
        let found = self.at(word);
        if found {
            self.advance();
        }
        found
    }

    /// Takes all words if they stand here one after the other, otherwise none.
    pub(super) fn take_all(&mut self, words: &[&'static str]) -> bool {
        let found = words
            .iter()
            .enumerate()
            .all(|(ahead, word)| self.peek_at(ahead).is(word));
        if found {
            self.cursor += words.len();
        } else {
            self.expect(words[0]);
        }
        found
    }

    pub(super) fn need(&mut self, word: &'static str) -> Result<()> {
        if self.take(word) {
            Ok(())
        } else {
            Err(self.unexpected())
        }
    }

    pub(super) fn at_kind(&mut self, kind: Kind, name: &'static str) -> bool {
        let found = self.peek().kind == kind;
        if !found {
            self.expect(name);
        }
        found
    }

    pub(super) fn string(&mut self) -> Result<String> {
        if self.at_kind(Kind::String, "STRING") {
            Ok(self.advance().unquoted())
        } else {
            Err(self.unexpected())
        }
    }

    /// Whether a token can be a name: quoted, or a word that is not reserved.
    pub(super) fn is_name(token: Token<'_>) -> bool {
        match token.kind {
            Kind::Word => !lexer::is_reserved(token.text),
            Kind::QuotedName | Kind::DigitName => true,
            _ => false,
        }
    }

    /// Reads a name: in upper case unless it is quoted.
    pub(super) fn name(&mut self) -> Result<String> {
        let token = self.peek();
        if token.kind == Kind::QuotedName && token.text[1..].starts_with(MARK) {
            return Err(self.wrong(
                token.at,
                format!(
                    "{}: A name cannot begin with the character U+0000.",
                    token.at
                ),
            ));
        }

        if Self::is_name(token) {
            self.advance();
            return Ok(if token.kind == Kind::QuotedName {
                token.unquoted()
            } else if self.keeps_case && !self.peek().is("(") && self.peek().kind != Kind::String {
                token.text.to_owned()
            } else {
                token.text.to_ascii_uppercase()
            });
        }

        self.expect("IDENTIFIER");
        let word = token.text;
        if token.kind != Kind::Word || !Self::is_name(self.peek_at(1)) {
            return Err(self.unexpected());
        }
        if let Some(error) = self.unsupported_feature() {
            return Err(error);
        }

        let detail = format!(
            "\"{word}\" is a reserved keyword and it can't be used as an identifier. You can use \
             it as an identifier by escaping it as '{word}' "
        );
        Err(self.syntax_error(&detail).advise(&format!(
            "Write `{}` in backticks.",
            word.to_ascii_uppercase()
        )))
    }

    /// Reads one or more items with commas between them. Leaves the height of the highest.
    pub(super) fn separated<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = Vec::new();
        let mut height = 0;
        while items.is_empty() || self.take(",") {
            items.push(item(self)?);
            height = height.max(self.height);
        }
        self.height = height;
        Ok(items)
    }

    /// Reads such items and a closing symbol.
    pub(super) fn list<T>(
        &mut self,
        end: &'static str,
        item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let items = self.separated(item)?;
        self.need(end)?;
        Ok(items)
    }

    /// As [`list`](Self::list), but there may be no item.
    pub(super) fn optional_list<T>(
        &mut self,
        end: &'static str,
        item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.height = 0;
        if self.take(end) {
            Ok(Vec::new())
        } else {
            self.list(end, item)
        }
    }

    /// Reads one more level of nesting.
    pub(super) fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        if self.depth > self.max_depth {
            return Err(self.too_large());
        }
        let value = read(self);
        self.depth -= 1;
        value
    }

    /// Notes that an expression was put around parts of which the highest is `parts` high.
    pub(super) fn grow(&mut self, parts: usize) -> Result<()> {
        self.height = parts + 1;
        if self.height > MAX_EXPRESSION_HEIGHT {
            Err(self.too_large())
        } else {
            Ok(())
        }
    }

    pub(super) fn too_large(&self) -> Error {
        let message = "Error processing statement: Statement is too large to parse. This may be caused by \
             having too many nested expressions in the statement.";
        self.error(self.peek().at, message.to_owned())
    }

    pub(super) fn error(&self, at: Position, message: String) -> Error {
        let first = self.tokens[self.start.min(self.tokens.len() - 1)].start;
        let rest = self.tokens[self.cursor..]
            .iter()
            .find(|token| token.is(";"));
        let end = rest.map_or(self.text.len(), |token| token.start + 1);
        let statement = self.text[first..end.max(first)].trim_end().to_owned();
        Error {
            message,
            at,
            hint: None,
            statement,
        }
    }

    /// An error that ksqlDB finds when it looks at a statement that has no syntax error.
    pub(super) fn wrong(&self, at: Position, mut message: String) -> Error {
        message.insert_str(0, "Failed to prepare statement: ");
        self.error(at, message)
    }

    /// The next token fits nothing that was asked for.
    pub(super) fn unexpected(&self) -> Error {
        let token = self.peek();
        let expected = if self.expected_at == self.cursor {
            self.expected.as_slice()
        } else {
            &[]
        };
        let mut names: Vec<String> = expected.iter().map(|name| display_name(name)).collect();
        names.cold_sort();

        // ksqlDB leaves the line empty when much would have fitted.
        let expecting = match names.as_slice() {
            [only] => format!("Expecting {only}"),
            [_, _] => format!("Expecting {{{}}}", names.join(", ")),
            _ => String::new(),
        };
        if let Some(error) = self.unsupported_feature().filter(|_| expecting.is_empty()) {
            return error;
        }

        self.syntax_error(&expecting)
            .hint(self.hint(token, expected))
    }

    fn syntax_error(&self, detail: &str) -> Error {
        let at = self.peek().at;
        self.error(
            at,
            format!("line {}:{}: Syntax Error\n{detail}", at.line, at.column),
        )
    }

    /// The next token decides what kind of statement this is, and there is no such kind.
    pub(super) fn no_such_statement(&self) -> Error {
        let token = self.peek();
        let Position { line, column } = token.at;
        let near = if token.kind == Kind::Unclosed {
            &token.text[..1]
        } else {
            token.text
        };
        let message = format!("Syntax error at or near '{near}' at line {line}:{column}");
        self.error(token.at, message)
            .hint(self.hint(token, &self.expected))
    }

    /// Returns the error for a feature of other dialects that the next token belongs to.
    fn unsupported_feature(&self) -> Option<Error> {
        Some(self.syntax_error(&self.advice()?))
    }

    fn advice(&self) -> Option<String> {
        unsupported::advice(&self.tokens[self.start..], self.cursor - self.start)
    }

    fn hint(&self, token: Token<'_>, expected: &[&'static str]) -> Option<String> {
        if let Some(advice) = self.advice() {
            return Some(advice);
        }
        if token.kind == Kind::Unclosed {
            return Some(match &token.text[..1] {
                "/" => "The comment is never closed.".to_owned(),
                quote => format!("The quote {quote} is never closed."),
            });
        }

        let is_behind_source = |distance: usize| {
            self.cursor
                .checked_sub(distance)
                .is_some_and(|at| self.tokens[at].is("FROM") || self.tokens[at].is("JOIN"))
        };
        if (token.text.starts_with(['-', '.']) && is_behind_source(2))
            || (token.text.starts_with('\'') && is_behind_source(1))
        {
            return Some("Write the name in backticks, as in `my-topic`.".to_owned());
        }

        if token.kind == Kind::End && expected.contains(&";") {
            return Some("A statement must end with a semicolon.".to_owned());
        }
        if token.kind == Kind::Word
            && let Some(near) = nearest(token.text, keywords(expected))
        {
            return Some(format!("Did you mean {near}?"));
        }

        // `SELECT A FORM B`: the misspelled keyword was read as a name, and the error shows behind
        // it.
        let before = self
            .cursor
            .checked_sub(1)
            .map(|cursor| self.tokens[cursor])?;
        let near =
            nearest(before.text, keywords(expected)).filter(|_| before.kind == Kind::Word)?;
        Some(format!("Did you mean {near} instead of {}?", before.text))
    }
}

/// Leaves out the symbols and the kinds of tokens.
pub(super) fn keywords(expected: &[&'static str]) -> impl Iterator<Item = &'static str> {
    let is_word = |name: &&str| name.bytes().all(|byte| byte.is_ascii_uppercase());
    expected
        .iter()
        .copied()
        .filter(is_word)
        .filter(|name| !matches!(*name, "IDENTIFIER" | "STRING"))
}

/// How ksqlDB's messages name what they expect.
fn display_name(name: &str) -> String {
    match name {
        "IDENTIFIER" | "INTEGER_VALUE" => name.to_owned(),
        symbol => format!("'{symbol}'"),
    }
}
