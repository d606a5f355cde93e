//! Reads a JSONPath.

use super::{Condition, Operand, Segment, Selector, operator::OPERATORS};
use crate::{Error, Result};
use java::regex::AnchoredPattern;
use schema::data::{Decimal, Value};

/// Maximum number of segments, and of nested conditions. Each takes room on the stack.
const MAX_DEPTH: usize = 64;

pub(super) fn path(text: &str) -> Result<Vec<Segment>> {
    let mut parser = Parser { rest: text.trim() };
    let mut segments = Vec::new();
    if !parser.eat("$") && !parser.eat("@") && !parser.rest.starts_with('[') {
        segments.push(Segment::Child(parser.name()?));
    }

    while !parser.rest.is_empty() {
        if segments.len() >= MAX_DEPTH {
            return Err(parser.expected("a shorter path"));
        }
        let descends = parser.eat("..");
        if descends {
            // Each further one would multiply the time for a record.
            if segments
                .iter()
                .any(|segment| matches!(segment, Segment::Descendants))
            {
                return Err(parser.expected("at most one `..`"));
            }
            segments.push(Segment::Descendants);
        }

        let has_dot = descends || parser.eat(".");
        segments.push(parser.segment(has_dot)?);
    }
    Ok(segments)
}

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn segment(&mut self, has_dot: bool) -> Result<Segment> {
        if !self.eat("[") {
            if !has_dot {
                return Err(
                    self.expected("`.`, `[` or a condition such as `[?(@.field == 'value')]`")
                );
            }
            return Ok(if self.eat("*") {
                Segment::Wildcard
            } else {
                Segment::Child(self.name()?)
            });
        }

        let segment = if self.eat("?") {
            Segment::Filter(self.condition(0)?)
        } else if self.eat("*") {
            Segment::Wildcard
        } else {
            Segment::Child(self.subscript()?)
        };
        self.require("]")?;
        Ok(segment)
    }

    fn name(&mut self) -> Result<Selector> {
        match self.take(|it| !it.is_whitespace() && !".[]()<>=!&|*,'\"".contains(it)) {
            "" => Err(self.expected("the name of a field")),
            name => Ok(Selector::Name(name.to_owned())),
        }
    }

    fn subscript(&mut self) -> Result<Selector> {
        match self.scalar()? {
            Value::String(name) => Ok(Selector::Name(name.to_string())),
            other => other
                .to_string()
                .parse()
                .map(Selector::Index)
                .map_err(|_| self.expected("a name or an index")),
        }
    }

    fn condition(&mut self, depth: usize) -> Result<Condition> {
        let mut alternatives = Vec::new();
        while alternatives.is_empty() || self.eat("||") {
            let mut terms = Vec::new();
            while terms.is_empty() || self.eat("&&") {
                terms.push(self.term(depth)?);
            }
            alternatives.push(Condition::All(terms));
        }
        Ok(Condition::Any(alternatives))
    }

    fn term(&mut self, depth: usize) -> Result<Condition> {
        if depth >= MAX_DEPTH {
            return Err(self.expected("fewer nested conditions"));
        }
        if self.eat("!") {
            return Ok(Condition::Not(Box::new(self.term(depth + 1)?)));
        }

        if self.eat("(") {
            let inner = self.condition(depth + 1)?;
            self.require(")")?;
            return Ok(inner);
        }

        let left = self.operand()?;
        if self.eat("=~") {
            return Ok(Condition::Pattern(left, Box::new(self.pattern()?)));
        }

        match OPERATORS.iter().find(|(symbol, _)| self.eat(symbol)) {
            Some((_, operator)) => Ok(Condition::Comparison(left, *operator, self.operand()?)),
            None if matches!(left, Operand::Field { .. }) => Ok(Condition::Exists(left)),
            None => Err(self.expected("an operator")),
        }
    }

    fn operand(&mut self) -> Result<Operand> {
        let is_from_root = self.eat("$");
        if !is_from_root && !self.eat("@") {
            return self.literal().map(Operand::Literal);
        }

        let mut selectors = Vec::new();
        loop {
            if self.eat(".length()") || self.eat(".size()") {
                return Ok(Operand::Length(Box::new(Operand::Field {
                    is_from_root,
                    selectors,
                })));
            } else if self.eat("[") || self.eat(".[") {
                selectors.push(self.subscript()?);
                self.require("]")?;
            } else if self.eat(".") {
                selectors.push(self.name()?);
            } else {
                return Ok(Operand::Field {
                    is_from_root,
                    selectors,
                });
            }
        }
    }

    fn literal(&mut self) -> Result<Value> {
        if !self.eat("[") {
            return self.scalar();
        }
        let mut items = Vec::new();
        while !self.eat("]") {
            if !items.is_empty() {
                self.require(",")?;
            }
            items.push(self.scalar()?);
        }
        Ok(Value::array(items))
    }

    fn scalar(&mut self) -> Result<Value> {
        for (word, value) in [
            ("null", Value::Null),
            ("true", true.into()),
            ("false", false.into()),
        ] {
            if self.eat(word) {
                return Ok(value);
            }
        }

        if let Some(quote) = ["'", "\""].into_iter().find(|quote| self.eat(quote)) {
            return unescape(self.until(quote)?)
                .map(Value::string)
                .ok_or_else(|| self.expected("valid escapes"));
        }

        let error = self.expected("a text in quotes, a number, true, false or null");
        let digits = self.take(|it| it.is_ascii_digit() || "+-.eE".contains(it));
        digits
            .parse::<Decimal>()
            .map(Value::from)
            .map_err(|_| error)
    }

    fn pattern(&mut self) -> Result<AnchoredPattern> {
        self.require("/")?;
        let text = self.until("/")?;
        let flags = self.take(|it| "imsx".contains(it));
        let text = if flags.is_empty() {
            text.to_owned()
        } else {
            format!("(?{flags}){text}")
        };
        AnchoredPattern::new(&text).map_err(|error| Error::new(format!("Invalid regex: {error}")))
    }

    /// Returns the text before a delimiter that is not escaped, and passes over both.
    fn until(&mut self, delimiter: &str) -> Result<&'a str> {
        let mut is_escaped = false;
        for (index, character) in self.rest.char_indices() {
            if !is_escaped && let Some(rest) = self.rest[index..].strip_prefix(delimiter) {
                return Ok(&std::mem::replace(&mut self.rest, rest)[..index]);
            }
            is_escaped = !is_escaped && character == '\\';
        }
        Err(self.expected(&format!("a closing {delimiter}")))
    }

    fn take(&mut self, belongs: fn(char) -> bool) -> &'a str {
        let (taken, rest) = self
            .rest
            .split_at(self.rest.find(|it| !belongs(it)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Passes over white space, and over a token in any case if it comes next.
    fn eat(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        let is_next = self
            .rest
            .get(..token.len())
            .is_some_and(|next| next.eq_ignore_ascii_case(token));
        if is_next {
            self.rest = &self.rest[token.len()..];
        }
        is_next
    }

    fn require(&mut self, token: &str) -> Result<()> {
        if self.eat(token) {
            Ok(())
        } else {
            Err(self.expected(&format!("`{token}`")))
        }
    }

    fn expected(&self, what: &str) -> Error {
        match self.rest {
            "" => Error::new(format!("the JSONPath needs {what} at its end")),
            rest => Error::new(format!("the JSONPath needs {what} at `{rest:.30}`")),
        }
    }
}

fn unescape(text: &str) -> Option<String> {
    let mut units = Vec::new();
    let mut rest = text.chars();
    while let Some(mut character) = rest.next() {
        if character == '\\' {
            character = match rest.next()? {
                'u' => {
                    units.push(
                        u16::from_str_radix(&rest.by_ref().take(4).collect::<String>(), 16).ok()?,
                    );
                    continue;
                }
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            };
        }
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}
