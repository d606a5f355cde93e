//! Parses the names of types, and literals that start with one.
use super::{
    TokenKind,
    parser::Parser,
    tree::{Form, Node},
};
use crate::{
    Interval, Result, SqlState, Type, Value,
    data::interval,
    error::{error, fail},
};

const SQL_NAMES: &[(&str, Type)] = &[
    ("boolean", Type::Bool),
    ("smallint", Type::Int2),
    ("int", Type::Int4),
    ("integer", Type::Int4),
    ("bigint", Type::Int8),
    ("real", Type::Float4),
    ("float", Type::Float8),
    ("double precision", Type::Float8),
    ("decimal", Type::Numeric),
    ("dec", Type::Numeric),
    ("character varying", Type::Varchar),
    ("char varying", Type::Varchar),
    ("character", Type::Bpchar),
    ("char", Type::Bpchar),
    // The names in the statements that define streams.
    ("string", Type::Text),
    ("double", Type::Float8),
    ("bytes", Type::Bytea),
];

const UNSUPPORTED: &[&str] = &[
    "timetz",
    "bit",
    "varbit",
    "money",
    "inet",
    "cidr",
    "macaddr",
    "xml",
    "point",
    "jsonpath",
    "tsvector",
    "tsquery",
    "int4range",
    "int8range",
    "numrange",
    "tsrange",
    "tstzrange",
    "daterange",
];

impl Parser<'_> {
    pub(super) fn type_name(&mut self) -> Result<(Type, i32)> {
        let at = self.at();
        let has_default_length = matches!(self.peek(0), "char" | "character");
        let mut kind = self.base_type()?;
        if kind == Type::Numeric && [self.peek(0), self.peek(2), self.peek(3)] == ["(", ",", "-"] {
            fail!(FEATURE_NOT_SUPPORTED @ at, "a negative scale is not supported");
        }

        let numbers = if self.peek(0) == "(" {
            self.list_in_parentheses(Self::small_number)?
        } else {
            Vec::new()
        };
        let modifier = match (kind, numbers.as_slice()) {
            (Type::Bpchar, []) if has_default_length => 5,
            (_, []) | (Type::Float8, [25..=53]) => -1,
            (Type::Float8, [1..=24]) => {
                kind = Type::Float4;
                -1
            }
            (Type::Numeric, [precision @ 1..=1000]) => (precision << 16) + 4,
            (Type::Numeric, [precision @ 1..=1000, scale @ 0..=1000]) => {
                (precision << 16) + scale + 4
            }
            (Type::Varchar | Type::Bpchar, [length @ 1..=10_485_760]) => length + 4,
            (Type::Time | Type::Timestamp | Type::TimestampTz, [precision]) => *precision.min(&6),
            (Type::Interval, _) => {
                fail!(FEATURE_NOT_SUPPORTED @ at, "the precision of an interval cannot be set")
            }
            _ => fail!(INVALID_PARAMETER_VALUE @ at, "invalid type modifier for type {kind}"),
        };

        if kind == Type::Timestamp && self.eat("with time zone") {
            kind = Type::TimestampTz;
        } else if matches!(kind, Type::Time | Type::Timestamp) && !self.eat("without time zone") {
            self.refuse(&["with time zone"])?;
        } else if kind == Type::Interval {
            self.refuse(&["year", "month", "day", "hour", "minute", "second"])?;
        }

        let mut is_array = self.eat("array");
        while self.eat("[") {
            self.position += usize::from(self.kind(0) == Some(TokenKind::Number));
            self.expect("]")?;
            is_array = true;
        }

        if is_array {
            kind = kind.array().ok_or_else(|| {
                error!(UNDEFINED_OBJECT, "type \"{kind}[]\" does not exist").at(at)
            })?;
        }
        Ok((kind, modifier))
    }

    fn base_type(&mut self) -> Result<Type> {
        if let Some(kind) = self.choose(SQL_NAMES) {
            return Ok(kind);
        }
        let at = self.at();
        let path = self.path()?.join(".");
        match path.strip_prefix("pg_catalog.").unwrap_or(&path) {
            "information_schema.sql_identifier" => Ok(Type::Name),
            "information_schema.character_data" | "information_schema.yes_or_no" => {
                Ok(Type::Varchar)
            }
            "information_schema.cardinal_number" => Ok(Type::Int4),
            name if UNSUPPORTED.contains(&name) => {
                fail!(FEATURE_NOT_SUPPORTED @ at, "type {name} is not supported")
            }
            name => Type::from_name(name)
                .ok_or_else(|| error!(UNDEFINED_OBJECT, "type \"{path}\" does not exist").at(at)),
        }
    }

    pub(super) fn small_number(&mut self) -> Result<i32> {
        let unexpected = self.unexpected();
        (self.kind(0) == Some(TokenKind::Number))
            .then(|| self.advance().parse().ok())
            .flatten()
            .ok_or(unexpected)
    }

    /// Reads a literal such as `DATE '2020-01-01'`, if one comes next.
    pub(super) fn typed_literal(&mut self) -> Result<Option<Node>> {
        let start = self.position;
        let at = self.at();
        let is_certain = self.kind(1) == Some(TokenKind::String);
        if !is_certain
            && self.peek(0) != "pg_catalog"
            && !matches!(
                self.peek(1),
                "(" | "with" | "without" | "precision" | "varying"
            )
        {
            return Ok(None);
        }

        let (kind, modifier) = match self.type_name() {
            Ok((kind, _)) if is_certain => (kind, -1),
            Ok(kind) if self.kind(0) == Some(TokenKind::String) => kind,
            Err(error) if is_certain || error.code() == SqlState::FEATURE_NOT_SUPPORTED => {
                return Err(error);
            }
            _ => {
                self.position = start;
                return Ok(None);
            }
        };

        let text_at = self.at();
        let text = self.advance();
        let mut form = Form::Literal(Value::text(&text), Type::Unknown);
        if kind == Type::Interval
            && let Some((unit, length)) = interval::unit(self.peek(0))
            && unit == self.peek(0)
            && matches!(
                unit,
                "year" | "month" | "day" | "hour" | "minute" | "second"
            )
        {
            self.position += 1;
            self.refuse(&["to", "("])?;
            let interval = Interval::parse(&text, unit).map_err(|error| error.at(text_at))?;
            form = Form::Literal(
                Value::Interval(if unit == "second" {
                    interval
                } else {
                    interval.truncated(length)
                }),
                kind,
            );
        }

        let literal = self.node(form, Vec::new(), text_at)?;
        self.node(Form::Cast(kind, modifier), vec![literal], at)
            .map(Some)
    }
}
