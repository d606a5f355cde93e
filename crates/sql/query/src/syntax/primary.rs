//! Parses the operands of operators: literals, parentheses, constructors, `CASE` and subscripts.
use super::{
    TokenKind,
    parser::Parser,
    tree::{Form, Node, SubqueryKind},
};
use crate::{Result, Type, Value, error::fail};

impl Parser<'_> {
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

    /// Builds a literal that the text leaves out, such as a default. It consumes no token.
    pub(super) fn literal(&mut self, value: Value, kind: Type) -> Result<Node> {
        self.node(Form::Literal(value, kind), Vec::new(), self.at())
    }

    /// Reads the items of `ARRAY[...]` or `ROW(...)`, and the closing symbol.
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
    pub(super) fn parenthesized(&mut self, at: usize) -> Result<Node> {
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

    /// Reads a query and its closing parenthesis.
    pub(super) fn subquery(&mut self, kind: SubqueryKind, at: usize) -> Result<Node> {
        let (query, below) = self.measured(Self::query)?;
        self.expect(")")?;
        Ok(Node {
            form: Form::Subquery(kind, Box::new(query)),
            operands: Vec::new(),
            at,
            height: self.height_above(below)?,
        })
    }

    /// Reads what follows `CASE`. It needs at least one `WHEN`, and `ELSE` defaults to NULL.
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
    pub(super) fn selectors(&mut self, mut node: Node) -> Result<Node> {
        while matches!(self.peek(0), "." | "[") {
            let at = node.at;
            let mut operands = vec![node];
            let form = if self.eat(". *") {
                Form::Star(Vec::new())
            } else if self.eat(".") {
                Form::Field(self.label()?)
            } else {
                self.expect("[")?;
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
                fail!(
                    FEATURE_NOT_SUPPORTED @ at,
                    "arrays with several dimensions are not supported"
                );
            }
            node = self.node(form, operands, at)?;
        }
        Ok(node)
    }

    /// Reads one bound of a slice, which is omitted if `end` comes next.
    fn subscript(&mut self, end: &str, default: i32) -> Result<Node> {
        if self.peek(0) == end {
            self.literal(Value::Int(default.into()), Type::Int4)
        } else {
            self.expression()
        }
    }
}
