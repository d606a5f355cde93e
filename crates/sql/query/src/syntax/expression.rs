//! Parses expressions by the precedence of their operators.
use super::{
    TokenKind,
    parser::Parser,
    tree::{Form, Node, Quantifier, SubqueryKind},
};
use crate::{Result, error::fail};

/// How tightly an operator binds, from the loosest to the tightest.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Precedence {
    Lowest,
    Or,
    And,
    Not,
    Is,
    Comparison,
    Pattern,
    /// Any operator without a level of its own, such as `||` and `->`.
    Other,
    Sum,
    Product,
    Power,
    TimeZone,
    Collate,
    Sign,
    Cast,
}

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Node> {
        self.expression_above(Precedence::Lowest)
    }

    /// Reads an expression if a phrase introduces one.
    pub(super) fn expression_after(&mut self, phrase: &str) -> Result<Option<Node>> {
        if self.eat(phrase) {
            self.expression().map(Some)
        } else {
            Ok(None)
        }
    }

    /// Reads an expression whose operators bind more tightly than `floor`.
    pub(super) fn expression_above(&mut self, floor: Precedence) -> Result<Node> {
        self.nested(|parser| {
            let mut left = parser.prefix()?;
            while parser.precedence() > floor {
                left = parser.infix(left)?;
            }
            Ok(left)
        })
    }

    /// The precedence of the next token as an infix or postfix operator.
    fn precedence(&self) -> Precedence {
        match (self.peek(0), self.peek(1)) {
            ("or", _) => Precedence::Or,
            ("and", _) => Precedence::And,
            ("is" | "isnull" | "notnull", _) => Precedence::Is,
            ("=" | "<>" | "<" | "<=" | ">" | ">=", _) => Precedence::Comparison,
            ("between" | "in" | "like" | "ilike" | "similar" | "overlaps", _)
            | ("not", "between" | "in" | "like" | "ilike" | "similar") => Precedence::Pattern,
            ("+" | "-", _) => Precedence::Sum,
            ("*" | "/" | "%", _) => Precedence::Product,
            ("^", _) => Precedence::Power,
            ("at", "time") => Precedence::TimeZone,
            ("collate", _) => Precedence::Collate,
            ("::", _) => Precedence::Cast,
            ("operator", "(") => Precedence::Other,
            _ if self.kind(0) == Some(TokenKind::Operator) => Precedence::Other,
            _ => Precedence::Lowest,
        }
    }

    /// Reads an operand with its prefix operators.
    fn prefix(&mut self) -> Result<Node> {
        let at = self.at();
        if self.eat("not") {
            let operand = self.expression_above(Precedence::Not)?;
            return self.node(Form::Not, vec![operand], at);
        }

        let floor = match self.precedence() {
            Precedence::Sum => Precedence::Sign,
            Precedence::Other => Precedence::Other,
            _ => return self.primary().and_then(|node| self.selectors(node)),
        };
        let operator = self.operator()?;
        let operand = self.expression_above(floor)?;

        match &operand.form {
            // The sign becomes part of the literal, so that -2147483648 is an `int4`.
            Form::Number(text) if operator == "-" => {
                let negated = text
                    .strip_prefix('-')
                    .map_or_else(|| format!("-{text}"), str::to_owned);
                self.node(Form::Number(negated), Vec::new(), at)
            }
            _ => self.node(Form::Operator(operator), vec![operand], at),
        }
    }

    /// Reads an operator, which may be written as `OPERATOR(pg_catalog.+)`.
    fn operator(&mut self) -> Result<String> {
        if !self.eat("operator (") {
            return Ok(self.advance());
        }
        self.eat("pg_catalog .");
        if self.kind(0) != Some(TokenKind::Operator) {
            return Err(self.unexpected());
        }
        let operator = self.advance();
        self.expect(")")?;
        Ok(operator)
    }

    /// Reads the operator after `left`, and its further operands.
    fn infix(&mut self, left: Node) -> Result<Node> {
        let at = self.at();
        let precedence = self.precedence();
        match precedence {
            Precedence::Or | Precedence::And => {
                let (word, form) = if precedence == Precedence::Or {
                    ("or", Form::Or)
                } else {
                    ("and", Form::And)
                };

                // A chain becomes one node, so that a long one does not make the tree high.
                let mut operands = vec![left];
                while self.eat(word) {
                    operands.push(self.expression_above(precedence)?);
                }
                self.node(form, operands, at)
            }
            Precedence::Is => self.postfix_test(left),
            Precedence::Pattern => self.predicate(left),
            Precedence::TimeZone => {
                self.expect("at time zone")?;
                let zone = self.expression_above(precedence)?;
                self.call_of("timezone", vec![zone, left], at)
            }
            Precedence::Collate => {
                self.expect("collate")?;
                let name = self.path()?.pop().unwrap_or_default();
                if !matches!(name.as_str(), "default" | "C" | "POSIX" | "ucs_basic") {
                    fail!(
                        UNDEFINED_OBJECT @ at,
                        "collation \"{name}\" does not exist: text is sorted as by \"C\""
                    );
                }
                self.node(Form::Collate, vec![left], at)
            }
            Precedence::Cast => {
                self.expect("::")?;
                let (kind, modifier) = self.type_name()?;
                self.node(Form::Cast(kind, modifier), vec![left], at)
            }
            _ => {
                let operator = self.operator()?;
                self.right_operand(left, operator, precedence, at)
            }
        }
    }

    /// Reads what follows a binary operator: an expression, or `ANY (...)` or `ALL (...)`.
    fn right_operand(
        &mut self,
        left: Node,
        operator: String,
        precedence: Precedence,
        at: usize,
    ) -> Result<Node> {
        if let Some(quantifier) = self.choose(&[
            ("any (", Quantifier::Any),
            ("some (", Quantifier::Any),
            ("all (", Quantifier::All),
        ]) {
            let right = self.parenthesized(at)?;
            return self.node(
                Form::Quantified(operator, quantifier),
                vec![left, right],
                at,
            );
        }

        let mut right = self.expression_above(precedence)?;
        if precedence == Precedence::Pattern && self.eat("escape") {
            let escape = self.expression_above(precedence)?;
            right = self.call_of("like_escape", vec![right, escape], at)?;
        }

        // Comparisons do not chain: `1 < 2 < 3` is an error.
        if precedence == Precedence::Comparison && self.precedence() == precedence {
            return Err(self.unexpected());
        }
        self.node(Form::Operator(operator), vec![left, right], at)
    }

    /// Reads `IS [NOT] NULL`, `TRUE`, `FALSE`, `UNKNOWN` or `DISTINCT FROM ...`.
    fn postfix_test(&mut self, left: Node) -> Result<Node> {
        let at = self.at();
        let mut operands = vec![left];

        if self.eat("is null") || self.eat("isnull") {
            return self.node(Form::IsNull, operands, at);
        }
        // This is not the negation of `IS NULL`: a record can be neither.
        if self.eat("is not null") || self.eat("notnull") {
            return self.node(Form::IsNotNull, operands, at);
        }

        self.expect("is")?;
        let is_negated = self.eat("not");
        let form = match self.choose(&[
            ("true", Some(true)),
            ("false", Some(false)),
            ("unknown", None),
        ]) {
            Some(truth) => Form::Is(truth),
            None => {
                self.expect("distinct from")?;
                operands.push(self.expression_above(Precedence::Is)?);
                Form::IsDistinct
            }
        };

        let test = self.node(form, operands, at)?;
        if is_negated {
            self.node(Form::Not, vec![test], at)
        } else {
            Ok(test)
        }
    }

    /// Reads `LIKE`, `SIMILAR TO`, `BETWEEN`, `IN` or `OVERLAPS`.
    fn predicate(&mut self, left: Node) -> Result<Node> {
        let at = self.at();
        if self.eat("overlaps") {
            return self.overlaps(left, at);
        }

        if let Some(operator) = self.choose(&[
            ("like", "~~"),
            ("ilike", "~~*"),
            ("not like", "!~~"),
            ("not ilike", "!~~*"),
        ]) {
            return self.right_operand(left, operator.to_owned(), Precedence::Pattern, at);
        }

        let is_negated = self.eat("not");
        let mut operands = vec![left];
        let form = if self.eat("between") {
            let is_symmetric = !self.eat("asymmetric") && self.eat("symmetric");
            operands.push(self.expression_above(Precedence::Is)?);
            self.expect("and")?;
            operands.push(self.expression_above(Precedence::Pattern)?);
            Form::Between { is_symmetric }
        } else if self.eat("similar to") {
            let mut arguments = vec![self.expression_above(Precedence::Pattern)?];
            if self.eat("escape") {
                arguments.push(self.expression_above(Precedence::Pattern)?);
            }
            operands.push(self.call_of("similar_to_escape", arguments, at)?);
            Form::Operator("~".to_owned())
        } else {
            self.refuse(&["similar"])?;
            self.expect("in (")?;
            if self.is_at_query() {
                operands.push(self.subquery(SubqueryKind::Scalar, at)?);
                Form::Quantified("=".to_owned(), Quantifier::Any)
            } else {
                operands.append(&mut self.list(Self::expression)?);
                self.expect(")")?;
                Form::In
            }
        };

        let test = self.node(form, operands, at)?;
        if is_negated {
            self.node(Form::Not, vec![test], at)
        } else {
            Ok(test)
        }
    }

    /// Turns `(a, b) OVERLAPS (c, d)` into a call with four arguments.
    fn overlaps(&mut self, left: Node, at: usize) -> Result<Node> {
        let right = self.expression_above(Precedence::Pattern)?;

        let mut arguments = Vec::new();
        for period in [left, right] {
            if !matches!(period.form, Form::Row) || period.operands.len() != 2 {
                fail!(
                    SYNTAX_ERROR @ period.at,
                    "each side of OVERLAPS must be a row of two values"
                );
            }
            arguments.extend(period.operands);
        }
        self.call_of("overlaps", arguments, at)
    }
}
