//! Parses expressions by the precedence of their operators.
use super::{
    TokenKind,
    parser::Parser,
    tree::{Form, Node, Quantifier, SubqueryKind},
};
use crate::{Result, Type, Value, error::fail};

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Precedence {
    Lowest,
    Or,
    And,
    Not,
    Is,
    Comparison,
    Pattern,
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
            Form::Number(text) if operator == "-" => {
                let negated = text
                    .strip_prefix('-')
                    .map_or_else(|| format!("-{text}"), str::to_owned);
                self.node(Form::Number(negated), Vec::new(), at)
            }
            _ => self.node(Form::Operator(operator), vec![operand], at),
        }
    }

    fn operator(&mut self) -> Result<String> {
        if !self.eat("operator (") {
            return Ok(self.advance());
        }
        self.eat("pg_catalog .");
        if self.kind(0) != Some(TokenKind::Operator) {
            return Err(self.unexpected());
        }
        let operator = self.advance();
        self.expect(")").map(|()| operator)
    }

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
                let mut operands = vec![left];
                while self.eat(word) {
                    operands.push(self.expression_above(precedence)?);
                }
                self.node(form, operands, at)
            }
            Precedence::Is => self.is_test(left),
            Precedence::Pattern => self.predicate(left),
            Precedence::TimeZone => {
                self.expect("at time zone")?;
                let zone = self.expression_above(precedence)?;
                self.call_of("timezone", vec![zone, left], at)
            }
            Precedence::Collate => {
                self.position += 1;
                let name = self.path()?.pop().unwrap_or_default();
                if !matches!(name.as_str(), "default" | "C" | "POSIX" | "ucs_basic") {
                    fail!(UNDEFINED_OBJECT @ at, "collation \"{name}\" does not exist: text is sorted as by \"C\"");
                }
                self.node(Form::Collate, vec![left], at)
            }
            Precedence::Cast => {
                self.position += 1;
                let (kind, modifier) = self.type_name()?;
                self.node(Form::Cast(kind, modifier), vec![left], at)
            }
            _ => {
                let operator = self.operator()?;
                self.right_operand(left, operator, precedence, at)
            }
        }
    }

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

        if precedence == Precedence::Comparison && self.precedence() == precedence {
            return Err(self.unexpected());
        }
        self.node(Form::Operator(operator), vec![left, right], at)
    }

    fn is_test(&mut self, left: Node) -> Result<Node> {
        let at = self.at();
        let mut operands = vec![left];
        if let Some(is_null) = self.choose(&[
            ("is null", true),
            ("isnull", true),
            ("is not null", false),
            ("notnull", false),
        ]) {
            return self.node(
                if is_null {
                    Form::IsNull
                } else {
                    Form::IsNotNull
                },
                operands,
                at,
            );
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
            let periods = [left, self.expression_above(Precedence::Pattern)?];
            if let Some(other) = periods
                .iter()
                .find(|it| !matches!(it.form, Form::Row) || it.operands.len() != 2)
            {
                fail!(SYNTAX_ERROR @ other.at, "each side of OVERLAPS must be a row of two values");
            }
            return self.call_of(
                "overlaps",
                periods.into_iter().flat_map(|it| it.operands).collect(),
                at,
            );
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

    pub(super) fn primary(&mut self) -> Result<Node> {
        let at = self.at();
        let form = match self.kind(0) {
            Some(TokenKind::Number) => Form::Number(self.advance()),
            Some(TokenKind::String) => Form::Literal(self.advance().into(), Type::Unknown),
            Some(TokenKind::Parameter) => {
                let text = self.advance();
                let Ok(number @ 1..) = text.parse::<u16>() else {
                    fail!(UNDEFINED_PARAMETER @ at, "there is no parameter ${text}")
                };
                Form::Parameter(usize::from(number) - 1)
            }
            _ if self.eat("null") => Form::Literal(Value::Null, Type::Unknown),
            _ if self.eat("true") => Form::Literal(Value::Bool(true), Type::Bool),
            _ if self.eat("false") => Form::Literal(Value::Bool(false), Type::Bool),
            _ if self.eat("(") => return self.parenthesized(at),
            _ if self.eat("case") => return self.case(at),
            _ if self.eat("exists (") => return self.subquery(SubqueryKind::Exists, at),
            _ if self.eat("array (") => return self.subquery(SubqueryKind::Array, at),
            _ if self.eat("array [") => return self.constructor(Form::Array, "]", at),
            _ if self.eat("row (") => return self.constructor(Form::Row, ")", at),
            _ => return self.name_or_call(),
        };
        self.node(form, Vec::new(), at)
    }

    pub(super) fn literal(&mut self, value: Value, kind: Type) -> Result<Node> {
        self.node(Form::Literal(value, kind), Vec::new(), self.at())
    }

    fn constructor(&mut self, form: Form, close: &str, at: usize) -> Result<Node> {
        if self.peek(0) == "[" {
            fail!(FEATURE_NOT_SUPPORTED @ at, "arrays with several dimensions are not supported");
        }
        let operands = if self.peek(0) == close {
            Vec::new()
        } else {
            self.list(Self::expression)?
        };
        self.expect(close)?;
        self.node(form, operands, at)
    }

    /// Reads what follows an opening parenthesis.
    fn parenthesized(&mut self, at: usize) -> Result<Node> {
        if self.is_at_query() {
            return self.subquery(SubqueryKind::Scalar, at);
        }
        let mut items = self.list(Self::expression)?;
        self.expect(")")?;
        if items.len() == 1 {
            Ok(items.remove(0))
        } else {
            self.node(Form::Row, items, at)
        }
    }

    fn subquery(&mut self, kind: SubqueryKind, at: usize) -> Result<Node> {
        let (query, below) = self.measured(Self::query)?;
        self.expect(")")?;
        Ok(Node {
            form: Form::Subquery(kind, Box::new(query)),
            operands: Vec::new(),
            at,
            height: self.height_above(below)?,
        })
    }

    fn case(&mut self, at: usize) -> Result<Node> {
        let has_subject = self.peek(0) != "when";
        let mut operands = if has_subject {
            vec![self.expression()?]
        } else {
            Vec::new()
        };

        while operands.len() < 2 || self.peek(0) == "when" {
            for word in ["when", "then"] {
                self.expect(word)?;
                operands.push(self.expression()?);
            }
        }

        operands.push(if self.eat("else") {
            self.expression()
        } else {
            self.literal(Value::Null, Type::Unknown)
        }?);
        self.expect("end")?;
        self.node(Form::Case { has_subject }, operands, at)
    }

    /// Reads the subscripts and the fields after a value.
    fn selectors(&mut self, mut node: Node) -> Result<Node> {
        while matches!(self.peek(0), "." | "[") {
            let at = node.at;
            let mut operands = vec![node];
            let form = if self.eat(". *") {
                Form::Star(Vec::new())
            } else if self.eat(".") {
                Form::Field(self.label()?)
            } else {
                self.position += 1;
                operands.push(self.subscript(":", i32::MIN)?);
                if self.eat(":") {
                    operands.push(self.subscript("]", i32::MAX)?);
                }
                self.expect("]")?;
                if operands.len() == 2 {
                    Form::Subscript
                } else {
                    Form::Slice
                }
            };

            if matches!(form, Form::Slice) && self.peek(0) == "[" {
                fail!(FEATURE_NOT_SUPPORTED @ at, "arrays with several dimensions are not supported");
            }
            node = self.node(form, operands, at)?;
        }
        Ok(node)
    }

    fn subscript(&mut self, end: &str, default: i32) -> Result<Node> {
        if self.peek(0) == end {
            self.literal(Value::Int(default.into()), Type::Int4)
        } else {
            self.expression()
        }
    }
}
