//! The grammar of paths.
use super::{
    lexer::Lexer,
    tree::{Accessor, Arithmetic, Comparison, LAST_LEVEL, Node, Path, Predicate},
};
use crate::{
    Json, JsonKind, Result,
    data::numeric::{self, Rounding},
    error::fail,
};
use std::cmp::Ordering;

const MAX_PATH_BYTES: usize = 32 << 10;
/// Each bracket, accessor and arithmetic operator is a level, and takes room on the stack.
const MAX_DEPTH: usize = 64;

const COMPARISONS: &[(&str, Comparison)] = &[
    ("==", Ordering::is_eq),
    ("!=", Ordering::is_ne),
    ("<>", Ordering::is_ne),
    ("<=", Ordering::is_le),
    (">=", Ordering::is_ge),
    ("<", Ordering::is_lt),
    (">", Ordering::is_gt),
];
const SUMS: &[(&str, Arithmetic)] = &[
    ("+", |left, right| Ok(numeric::add(left, right))),
    ("-", |left, right| Ok(numeric::subtract(left, right))),
];
const PRODUCTS: &[(&str, Arithmetic)] = &[
    ("*", numeric::multiply),
    ("/", numeric::divide),
    ("%", numeric::remainder),
];

pub(super) fn parse(text: &str) -> Result<Path> {
    if text.len() > MAX_PATH_BYTES {
        fail!(
            PROGRAM_LIMIT_EXCEEDED,
            "a JSON path has more than {MAX_PATH_BYTES} bytes"
        );
    }
    let mut parser = Parser {
        tokens: Lexer { rest: text },
        depth: 0,
        open_filters: 0,
        open_subscripts: 0,
    };
    if parser.tokens.peek().is_empty() {
        fail!(INVALID_TEXT_REPRESENTATION, "a JSON path cannot be empty");
    }

    let is_lax = parser.tokens.eat("lax") || !parser.tokens.eat("strict");
    let root = parser.disjunction()?;
    if !parser.tokens.peek().is_empty() {
        return Err(parser.tokens.unexpected());
    }
    Ok(Path { is_lax, root })
}

struct Parser<'a> {
    tokens: Lexer<'a>,
    /// The levels on the way to the present token.
    depth: usize,
    open_filters: usize,
    open_subscripts: usize,
}

impl Parser<'_> {
    fn disjunction(&mut self) -> Result<Node> {
        self.descend()?;
        self.connected("||", Predicate::Or, |parser| {
            parser.connected("&&", Predicate::And, Self::condition)
        })
    }

    fn connected(
        &mut self,
        symbol: &str,
        connect: fn(Vec<Predicate>) -> Predicate,
        operand: fn(&mut Self) -> Result<Node>,
    ) -> Result<Node> {
        let start = self.depth;
        let first = operand(self)?;
        if !self.tokens.peek().starts_with(symbol) {
            return Ok(first);
        }

        // The operands lie side by side, so only the deepest counts.
        let mut operands = vec![self.require_predicate(first)?];
        while self.tokens.eat(symbol) {
            let deepest = std::mem::replace(&mut self.depth, start);
            let next = operand(self)?;
            operands.push(self.require_predicate(next)?);
            self.depth = self.depth.max(deepest);
        }
        Ok(Node::Predicate(Box::new(connect(operands))))
    }

    fn condition(&mut self) -> Result<Node> {
        let is_negated = self.tokens.eat("!");
        let mut predicate = if self.tokens.eat("exists") {
            let path = self.parenthesized()?;
            Predicate::Exists(self.require_value(path)?)
        } else if is_negated {
            let inner = self.parenthesized()?;
            self.require_predicate(inner)?
        } else {
            return self.comparison();
        };

        if is_negated {
            predicate = Predicate::Not(Box::new(predicate));
        }
        Ok(Node::Predicate(Box::new(predicate)))
    }

    fn comparison(&mut self) -> Result<Node> {
        let left = self.sum()?;
        let predicate = if let Some(comparison) = self.tokens.choose(COMPARISONS) {
            Predicate::Compare(comparison, [self.require_value(left)?, self.value()?])
        } else if self.tokens.eat("is") {
            self.tokens.expect("unknown")?;
            Predicate::IsUnknown(Box::new(self.require_predicate(left)?))
        } else if self.tokens.eat("starts") {
            self.tokens.expect("with")?;
            let prefix = self.primary()?;
            match &prefix {
                Node::Variable(_) => {}
                Node::Literal(literal) if literal.kind() == JsonKind::String => {}
                _ => return Err(self.tokens.unexpected()),
            }
            Predicate::StartsWith([self.require_value(left)?, prefix])
        } else if self.tokens.eat("like_regex") {
            Predicate::LikeRegex {
                text: self.require_value(left)?,
                pattern: self.tokens.string()?,
                flags: self.regex_flags()?,
            }
        } else {
            return Ok(left);
        };
        Ok(Node::Predicate(Box::new(predicate)))
    }

    /// Reads XQuery's flags, and returns PostgreSQL's.
    fn regex_flags(&mut self) -> Result<String> {
        let mut flags = if self.tokens.eat("flag") {
            self.tokens.string()?
        } else {
            String::new()
        };
        if let Some(flag) = flags.chars().find(|it| !"imqsx".contains(*it)) {
            fail!(SYNTAX_ERROR, "like_regex has no flag \"{flag}\"");
        }
        if flags.contains('x') && !flags.contains('q') {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "the flag \"x\" of like_regex is not supported"
            );
        }

        let newlines = match (flags.contains('s'), flags.contains('m')) {
            (false, false) => "p",
            (false, true) => "n",
            (true, false) => "s",
            (true, true) => "w",
        };
        flags.retain(|it| matches!(it, 'i' | 'q'));
        Ok(flags + newlines)
    }

    fn value(&mut self) -> Result<Node> {
        let node = self.sum()?;
        self.require_value(node)
    }

    fn sum(&mut self) -> Result<Node> {
        self.arithmetic(SUMS, |parser| parser.arithmetic(PRODUCTS, Self::signed))
    }

    fn arithmetic(
        &mut self,
        operators: &[(&str, Arithmetic)],
        operand: fn(&mut Self) -> Result<Node>,
    ) -> Result<Node> {
        let mut left = operand(self)?;
        while let Some(operator) = self.tokens.choose(operators) {
            self.descend()?;
            let right = operand(self)?;
            let operands = [self.require_value(left)?, self.require_value(right)?];
            left = Node::Arithmetic(operator, Box::new(operands));
        }
        Ok(left)
    }

    fn signed(&mut self) -> Result<Node> {
        if let Some(is_minus) = self.tokens.choose(&[("-", true), ("+", false)]) {
            self.descend()?;
            let operand = self.signed()?;
            return Ok(Node::Sign {
                is_minus,
                operand: Box::new(self.require_value(operand)?),
            });
        }

        // Brackets do not end a chain of accessors.
        let (start, mut accessors) = match self.primary()? {
            Node::Access(start, accessors) => (*start, accessors),
            start => (start, Vec::new()),
        };
        while self.tokens.peek().starts_with(['.', '[', '?']) {
            accessors.push(self.accessor()?);
        }
        Ok(if accessors.is_empty() {
            start
        } else {
            Node::Access(Box::new(start), accessors)
        })
    }

    fn primary(&mut self) -> Result<Node> {
        let tokens = &mut self.tokens;
        Ok(if tokens.eat("$") {
            tokens.name()?.map_or(Node::Document, Node::Variable)
        } else if self.open_filters > 0 && tokens.eat("@") {
            Node::Current
        } else if self.open_subscripts > 0 && tokens.eat("last") {
            Node::LastIndex
        } else if tokens.eat("null") {
            Node::Literal(Json::null())
        } else if let Some(truth) = tokens.choose(&[("true", true), ("false", false)]) {
            Node::Literal(Json::boolean(truth))
        } else if tokens.peek().starts_with('"') {
            Node::Literal(Json::string(&tokens.string()?))
        } else if tokens.peek().starts_with('(') {
            self.parenthesized()?
        } else {
            Node::Literal(Json::number(&tokens.number()?))
        })
    }

    fn accessor(&mut self) -> Result<Accessor> {
        self.descend()?;
        if self.tokens.eat("?") {
            self.open_filters += 1;
            let condition = self.parenthesized()?;
            self.open_filters -= 1;
            return self.require_predicate(condition).map(Accessor::Filter);
        }
        if self.tokens.eat("[") {
            let accessor = self.subscripts()?;
            self.tokens.expect("]")?;
            return Ok(accessor);
        }

        self.tokens.expect(".")?;
        if self.tokens.eat("**") {
            self.descendants()
        } else if self.tokens.eat("*") {
            Ok(Accessor::AllMembers)
        } else {
            self.member_or_method()
        }
    }

    fn subscripts(&mut self) -> Result<Accessor> {
        if self.tokens.eat("*") {
            return Ok(Accessor::AllElements);
        }

        self.open_subscripts += 1;
        let mut ranges = Vec::new();
        while ranges.is_empty() || self.tokens.eat(",") {
            let first = self.value()?;
            let last = self.tokens.eat("to").then(|| self.value()).transpose()?;
            ranges.push((first, last));
        }
        self.open_subscripts -= 1;
        Ok(Accessor::Elements(ranges))
    }

    fn descendants(&mut self) -> Result<Accessor> {
        if !self.tokens.eat("{") {
            return Ok(Accessor::Descendants(0..=LAST_LEVEL));
        }
        let first = self.level()?;
        let last = if self.tokens.eat("to") {
            self.level()?
        } else {
            first
        };
        self.tokens.expect("}")?;
        Ok(Accessor::Descendants(first..=last))
    }

    fn level(&mut self) -> Result<usize> {
        if self.tokens.eat("last") {
            return Ok(LAST_LEVEL);
        }
        let digits = self.tokens.number()?.to_plain_string();
        digits.parse().map_err(|_| self.tokens.unexpected())
    }

    fn member_or_method(&mut self) -> Result<Accessor> {
        if self
            .tokens
            .peek()
            .starts_with(|it: char| it.is_ascii_digit())
        {
            return Err(self.tokens.unexpected());
        }
        let name = self
            .tokens
            .name()?
            .ok_or_else(|| self.tokens.unexpected())?;
        if !self.tokens.eat("(") {
            return Ok(Accessor::Member(name));
        }

        let method = match name.to_ascii_lowercase().as_str() {
            "type" => Accessor::Type,
            "size" => Accessor::Size,
            "double" => Accessor::Double,
            "abs" => Accessor::Numeric(|it| Ok(numeric::abs(it))),
            "floor" => Accessor::Numeric(|it| numeric::round(it, 0, Rounding::Floor)),
            "ceiling" => Accessor::Numeric(|it| numeric::round(it, 0, Rounding::Ceiling)),
            "keyvalue" => fail!(
                FEATURE_NOT_SUPPORTED,
                ".keyvalue() is not supported: use jsonb_each"
            ),
            "datetime" => fail!(
                FEATURE_NOT_SUPPORTED,
                ".datetime() is not supported: cast the item in SQL"
            ),
            _ => fail!(SYNTAX_ERROR, "jsonpath has no method .{name}()"),
        };
        self.tokens.expect(")")?;
        Ok(method)
    }

    fn parenthesized(&mut self) -> Result<Node> {
        self.tokens.expect("(")?;
        let node = self.disjunction()?;
        self.tokens.expect(")")?;
        Ok(node)
    }

    fn require_predicate(&self, node: Node) -> Result<Predicate> {
        match node {
            Node::Predicate(predicate) => Ok(*predicate),
            _ => Err(self.tokens.unexpected()),
        }
    }

    fn require_value(&self, node: Node) -> Result<Node> {
        match node {
            Node::Predicate(_) => Err(self.tokens.unexpected()),
            value => Ok(value),
        }
    }

    fn descend(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            fail!(
                STATEMENT_TOO_COMPLEX,
                "a JSON path has more than {MAX_DEPTH} levels"
            );
        }
        Ok(())
    }
}
