//! Reads expressions.
//!
//! Operators, from loose to tight: OR; AND; NOT; comparisons and predicates; `||`; `+ -`; `* / %`;
//! signs.
use super::{
    Arithmetic, Branch, Call, Comparison, Error, Expression, Location, Result, SqlType, TimeUnit,
    lexer::{Kind, Token},
    parser::{MAX_EXPRESSION_HEIGHT, Parser},
    split_pinned,
    standard::begins_match,
};

const OR: u8 = 1;
const AND: u8 = 2;
const NOT: u8 = 3;
const PREDICATE: u8 = 4;
const CONCATENATION: u8 = 5;
const SUM: u8 = 6;
const PRODUCT: u8 = 7;
const SIGN: u8 = 8;

const INVALID_NUMBER: &str = "Invalid numeric literal";

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Expression> {
        self.operators(OR)
    }

    /// An expression without AND, OR, NOT and comparisons, unless they are in brackets.
    pub(super) fn value(&mut self) -> Result<Expression> {
        self.operators(CONCATENATION)
    }

    /// Reads operands with the operators between them that bind at least as tightly as `lowest`.
    fn operators(&mut self, lowest: u8) -> Result<Expression> {
        self.nested(|parser| {
            let first = parser.prefixed(lowest)?;
            parser.operators_behind(first, lowest)
        })
    }

    fn operators_behind(&mut self, mut left: Expression, lowest: u8) -> Result<Expression> {
        let mut highest = PRODUCT;
        while let Some(level) = level(self.peek(), self.peek_at(1)) {
            if level < lowest || level > highest {
                break;
            }
            left = self.infix(left, level)?;
            // `a IS NULL + 1` is an error.
            highest = level;
        }
        Ok(left)
    }

    /// Reads an expression in brackets. Plans store `a + b + c` as `((a + b) + c)`, so brackets
    /// that open together are read in a loop.
    fn bracketed(&mut self) -> Result<Expression> {
        let mut open = 0;
        while self.take("(") {
            open += 1;
            if open > MAX_EXPRESSION_HEIGHT {
                return Err(self.too_large());
            }
        }
        let mut inner = self.expression()?;
        self.need(")")?;
        for _ in 1..open {
            inner = self.postfixed(inner)?;
            inner = self.operators_behind(inner, OR)?;
            self.need(")")?;
        }
        Ok(inner)
    }

    fn prefixed(&mut self, lowest: u8) -> Result<Expression> {
        if lowest <= NOT && self.take("NOT") {
            let value = self.operators(NOT)?;
            self.grow(self.height)?;
            return Ok(Expression::Not(Box::new(value)));
        }

        let number = self.peek_at(1).is_number();
        let negative = self.peek().is("-");
        if (negative && !number) || self.peek().is("+") {
            self.advance();
            let value = self.operators(SIGN)?;
            self.grow(self.height)?;
            return Ok(match negated(&value).filter(|_| negative) {
                Some(literal) => literal,
                None => Expression::Sign {
                    negative,
                    value: Box::new(value),
                },
            });
        }
        self.primary()
    }

    fn infix(&mut self, left: Expression, level: u8) -> Result<Expression> {
        let height = self.height;
        let left = Box::new(left);
        if level == PREDICATE {
            return self.predicate(*left);
        }

        let token = self.advance();
        let at = Location(token.at);
        let right = Box::new(self.operators(level + 1)?);
        self.grow(height.max(self.height))?;

        let operator = match token.text {
            "+" => Arithmetic::Add,
            "-" => Arithmetic::Subtract,
            "*" => Arithmetic::Multiply,
            "/" => Arithmetic::Divide,
            "%" => Arithmetic::Modulus,
            "||" => {
                let arguments = vec![*left, *right];
                return Ok(Expression::Call(Call {
                    name: "CONCAT".to_owned(),
                    arguments,
                    at,
                }));
            }
            _ => {
                return Ok(Expression::Logical {
                    or: level == OR,
                    left,
                    right,
                    at,
                });
            }
        };
        Ok(Expression::Arithmetic {
            operator,
            left,
            right,
            at,
        })
    }

    fn predicate(&mut self, value: Expression) -> Result<Expression> {
        let mut height = self.height;
        let at = Location(self.peek().at);
        let value = Box::new(value);
        let comparison = match self.peek().text {
            "=" => Some(Comparison::Equal),
            "<>" | "!=" => Some(Comparison::NotEqual),
            "<" => Some(Comparison::Less),
            "<=" => Some(Comparison::LessOrEqual),
            ">" => Some(Comparison::Greater),
            ">=" => Some(Comparison::GreaterOrEqual),
            _ => None,
        };

        if let Some(operator) = comparison {
            self.advance();
            let right = Box::new(self.value()?);
            self.grow(height.max(self.height))?;
            return Ok(Expression::Comparison {
                operator,
                left: value,
                right,
                at,
            });
        }

        let is = self.take("IS");
        let not = self.take("NOT");
        let words = if is {
            ["TRUE", "FALSE"]
        } else {
            ["ILIKE", "SIMILAR"]
        };
        let predicate = if words.iter().any(|word| self.peek().is(word)) {
            let predicate = self.standard_predicate(*value, at)?;
            height = self.height + 1;
            predicate
        } else if is {
            if self.take("NULL") {
                self.grow(height)?;
                return Ok(Expression::IsNull { value, not });
            }
            self.need("DISTINCT")?;
            self.need("FROM")?;
            let right = Box::new(self.value()?);
            height = height.max(self.height);
            Expression::Comparison {
                operator: Comparison::DistinctFrom,
                left: value,
                right,
                at,
            }
        } else if self.take("BETWEEN") {
            let from = Box::new(self.value()?);
            height = height.max(self.height);
            self.need("AND")?;
            let to = Box::new(self.value()?);
            height = height.max(self.height);
            Expression::Between { value, from, to }
        } else if self.take("IN") {
            self.need("(")?;
            let list = self.list(")", Self::expression)?;
            height = height.max(self.height);
            Expression::In { value, list }
        } else {
            self.need("LIKE")?;
            let pattern = Box::new(self.value()?);
            height = height.max(self.height);
            let escape = if self.take("ESCAPE") {
                Some(self.escape()?)
            } else {
                None
            };
            Expression::Like {
                value,
                pattern,
                escape,
            }
        };
        self.grow(height + usize::from(not))?;
        Ok(if not {
            Expression::Not(Box::new(predicate))
        } else {
            predicate
        })
    }

    pub(super) fn escape(&mut self) -> Result<char> {
        let at = self.peek().at;
        let text = self.string()?;
        let mut characters = text.chars();
        match (characters.next(), characters.next()) {
            (Some(character), None) => Ok(character),
            _ => Err(self.wrong(
                at,
                format!("{at}: Expected single character escape but got: {text}"),
            )),
        }
    }

    pub(super) fn primary(&mut self) -> Result<Expression> {
        let base = self.operand()?;
        self.postfixed(base)
    }

    fn postfixed(&mut self, mut base: Expression) -> Result<Expression> {
        loop {
            let at = Location(self.peek().at);
            if self.take("[") {
                let height = self.height;
                let index = Box::new(self.value()?);
                self.need("]")?;
                self.grow(height.max(self.height))?;
                base = Expression::Subscript {
                    base: Box::new(base),
                    index,
                    at,
                };
            } else if self.peek().is("->") && !self.peek_at(1).is("*") {
                self.advance();
                let height = self.height;
                let name = self.name()?;
                self.grow(height)?;
                base = Expression::Field {
                    base: Box::new(base),
                    name,
                    at,
                };
            } else if self.peek_at(1).is(":") && self.take_extension(":") {
                self.advance();
                let height = self.height;
                base = Expression::Cast {
                    value: Box::new(base),
                    kind: self.sql_type()?,
                };
                self.grow(height)?;
            } else {
                break;
            }
        }

        if self.peek().is("AT") {
            let message = "AT TIME ZONE is not supported.".to_owned();
            return Err(self
                .wrong(self.peek().at, message)
                .advise("Use CONVERT_TZ(timestamp, from, to)."));
        }
        Ok(base)
    }

    fn operand(&mut self) -> Result<Expression> {
        self.height = 1;
        let token = self.peek();
        match token.kind {
            Kind::String => return Ok(Expression::String(self.advance().unquoted())),
            Kind::Integer | Kind::Decimal | Kind::Float => return self.number(false),
            Kind::Symbol if token.is("-") && self.peek_at(1).is_number() => {
                self.advance();
                return self.number(true);
            }
            Kind::Symbol if token.is("(") => return self.bracketed(),
            Kind::Variable => {
                let advice =
                    "Give it one with DEFINE, or turn ksql.variable.substitution.enable on.";
                return Err(self
                    .wrong(token.at, format!("{} has no value.", token.text))
                    .advise(advice));
            }
            _ => {}
        }

        match token.text.to_ascii_uppercase().as_str() {
            _ if token.kind != Kind::Word => self.named(),
            "NULL" => Ok(self.constant(Expression::Null)),
            "TRUE" => Ok(self.constant(Expression::Boolean(true))),
            "FALSE" => Ok(self.constant(Expression::Boolean(false))),
            "DECIMAL" if self.peek_at(1).kind == Kind::String => self.decimal(),
            "INTERVAL" if matches!(self.peek_at(1).kind, Kind::String | Kind::Integer) => {
                self.interval_literal()
            }
            name @ ("LEFT" | "RIGHT") if self.peek_at(1).is("(") => {
                self.advance();
                self.advance();
                self.call(name.to_owned(), Location(token.at))
            }
            "CASE" => self.case(),
            "CAST" => self.cast(),
            "ARRAY" if self.peek_at(1).is("[") => self.array(),
            "MAP" if self.peek_at(1).is("(") => self.map(),
            "STRUCT" if self.peek_at(1).is("(") => self.structure(),
            _ => self.named(),
        }
    }

    fn constant(&mut self, value: Expression) -> Expression {
        self.advance();
        value
    }

    /// Reads `DECIMAL '1.5'`.
    fn decimal(&mut self) -> Result<Expression> {
        self.advance();
        let token = self.advance();
        let text = token.unquoted();
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let (sign, whole) = whole
            .strip_prefix('-')
            .map_or(("", whole), |whole| ("-", whole));
        let digits = [whole, fraction].concat();
        if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
            return Err(self.wrong(
                token.at,
                format!("{}: {} is not a decimal number.", token.at, token.text),
            ));
        }
        Ok(decimal_literal(sign, whole, fraction))
    }

    fn number(&mut self, negative: bool) -> Result<Expression> {
        let token = self.advance();
        let sign = if negative { "-" } else { "" };
        let text = format!("{sign}{}", token.text);
        match token.kind {
            Kind::Integer => text
                .parse()
                .map(integer_literal)
                .map_err(|_| self.bad_number(token, INVALID_NUMBER, &text)),
            Kind::Decimal => {
                let (whole, fraction) = token.text.split_once('.').unwrap_or((token.text, ""));
                Ok(decimal_literal(sign, whole, fraction))
            }
            _ => match text.parse::<f64>() {
                Ok(number) if number.is_finite() => Ok(Expression::Double(number)),
                _ => Err(self.bad_number(token, "Number overflows DOUBLE", &text)),
            },
        }
    }

    /// The place of a number in messages is one to the right, as in ksqlDB.
    fn bad_number(&self, token: Token<'_>, reason: &str, text: &str) -> Error {
        self.wrong(
            token.at,
            format!(
                "line {}:{}: {reason}: {text}",
                token.at.line,
                token.at.column + 1
            ),
        )
    }

    fn case(&mut self) -> Result<Expression> {
        self.advance();
        let mut height = 0;
        let operand = if self.at("WHEN") {
            None
        } else {
            Some(Box::new(self.value()?))
        };
        height = height.max(self.height);

        let mut branches = Vec::new();
        while self.take("WHEN") {
            let condition = self.expression()?;
            height = height.max(self.height);
            self.need("THEN")?;
            let result = self.expression()?;
            height = height.max(self.height);
            branches.push(Branch { condition, result });
        }

        if branches.is_empty() {
            return Err(self.unexpected());
        }
        let otherwise = if self.take("ELSE") {
            Some(Box::new(self.expression()?))
        } else {
            None
        };
        self.need("END")?;
        self.grow(height.max(self.height))?;
        Ok(Expression::Case {
            operand,
            branches,
            otherwise,
        })
    }

    fn cast(&mut self) -> Result<Expression> {
        self.advance();
        self.need("(")?;
        let value = Box::new(self.expression()?);
        let height = self.height;
        self.need("AS")?;
        let kind = self.sql_type()?;
        self.need(")")?;
        self.grow(height)?;
        Ok(Expression::Cast { value, kind })
    }

    fn array(&mut self) -> Result<Expression> {
        self.advance();
        self.advance();
        let items = self.optional_list("]", Self::expression)?;
        self.grow(self.height)?;
        Ok(Expression::Array(items))
    }

    fn map(&mut self) -> Result<Expression> {
        self.advance();
        self.advance();
        let entries = self.optional_list(")", |parser| {
            let key = parser.expression()?;
            let height = parser.height;
            parser.need(":=")?;
            let value = parser.expression()?;
            parser.height = parser.height.max(height);
            Ok((key, value))
        })?;
        self.grow(self.height)?;
        Ok(Expression::Map(entries))
    }

    fn structure(&mut self) -> Result<Expression> {
        self.advance();
        self.advance();
        let fields = self.optional_list(")", |parser| {
            let name = parser.name()?;
            parser.need(":=")?;
            Ok((name, parser.expression()?))
        })?;
        self.grow(self.height)?;
        Ok(Expression::Struct(fields))
    }

    /// A column, a call, or a typed literal such as `DATE '2024-02-29'`.
    fn named(&mut self) -> Result<Expression> {
        let token = self.peek();
        let at = Location(token.at);
        let name = self.name()?;
        if self.peek().is("(") {
            self.advance();
            return self.call(name, at).and_then(|call| self.over(call));
        }

        if self.peek().kind == Kind::String {
            let kind = match name.as_str() {
                "DATE" => SqlType::Date,
                "TIME" => SqlType::Time,
                "TIMESTAMP" => SqlType::Timestamp,
                _ => {
                    return Err(
                        self.wrong(token.at, format!("Unknown type: {name}, location:{at}"))
                    );
                }
            };
            let value = Box::new(Expression::String(self.advance().unquoted()));
            return Ok(Expression::Cast { value, kind });
        }

        if self.take(".") {
            let column = self.name()?;
            self.qualifiers.push((name.clone(), token.at));
            return Ok(Expression::Column {
                source: Some(name),
                name: column,
                at,
            });
        }

        if self.parameters.contains(&name) {
            return Ok(Expression::Parameter(name));
        }
        Ok(Expression::Column {
            source: None,
            name,
            at,
        })
    }

    fn call(&mut self, mut name: String, at: Location) -> Result<Expression> {
        if !self.is_stored() && split_pinned(&name).is_some() {
            return Err(self.wrong(
                at.0,
                "The name of a function cannot contain a definition.".to_owned(),
            ));
        }

        if matches!(name.as_str(), "COUNT" | "MIN" | "MAX") && self.peek().is("DISTINCT") {
            self.advance();
            if name == "COUNT" {
                "COUNT_DISTINCT_EXACT".clone_into(&mut name);
            }
        }

        if self.peek().is("*") && self.peek_at(1).is(")") {
            self.advance();
        }
        self.arguments_of(&name, at)
    }

    pub(super) fn argument(&mut self) -> Result<Expression> {
        let token = self.peek();
        let behind = self.peek_at(1);
        if token.kind == Kind::Word
            && !Self::is_name(token)
            && (behind.is(",") || behind.is(")"))
            && let Some(unit) = TimeUnit::named(token.text)
        {
            self.height = 1;
            return Ok(self.constant(Expression::Unit(unit)));
        }
        if self.at_lambda() {
            self.lambda()
        } else {
            self.expression()
        }
    }

    fn at_lambda(&self) -> bool {
        let mut ahead = 1;
        while self.peek().is("(") && Self::is_name(self.peek_at(ahead)) {
            let behind = self.peek_at(ahead + 1);
            if behind.is(")") {
                return self.peek_at(ahead + 2).is("=>");
            }
            if !behind.is(",") {
                return false;
            }
            ahead += 2;
        }
        self.peek_at(1).is("=>")
    }

    fn lambda(&mut self) -> Result<Expression> {
        let parameters = if self.take("(") {
            self.list(")", Self::name)?
        } else {
            vec![self.name()?]
        };
        self.need("=>")?;

        let at = self.peek().at;
        for parameter in &parameters {
            if !self.parameters.insert(parameter.clone()) {
                let message = format!(
                    "Reusing lambda arguments in nested lambda is not allowed: {parameter}"
                );
                return Err(self.wrong(at, message));
            }
        }

        let body = Box::new(self.expression()?);
        for parameter in &parameters {
            self.parameters.remove(parameter);
        }

        self.grow(self.height)?;
        Ok(Expression::Lambda { parameters, body })
    }

    /// Reads an integer with its sign.
    pub(super) fn integer<T: std::str::FromStr>(&mut self) -> Result<T> {
        let sign = if self.peek().is("-") {
            self.advance().text
        } else {
            ""
        };
        if !self.at_kind(Kind::Integer, "INTEGER_VALUE") {
            return Err(self.unexpected());
        }
        let token = self.advance();
        let text = format!("{sign}{}", token.text);
        text.parse()
            .map_err(|_| self.bad_number(token, INVALID_NUMBER, &text))
    }
}

fn integer_literal(number: i64) -> Expression {
    i32::try_from(number).map_or(Expression::Bigint(number), Expression::Integer)
}

fn decimal_literal(sign: &str, whole: &str, fraction: &str) -> Expression {
    Expression::Decimal(format!(
        "{sign}{:0>1}.{fraction}",
        whole.trim_start_matches('0')
    ))
}

/// The literal for a minus sign and a positive literal. `-(5)` is printed as `-5`, so it must be
/// the same.
fn negated(value: &Expression) -> Option<Expression> {
    match value {
        Expression::Integer(number) if *number >= 0 => Some(Expression::Integer(-number)),
        Expression::Bigint(number) if *number >= 0 => Some(integer_literal(-number)),
        Expression::Double(number) if number.is_sign_positive() => {
            Some(Expression::Double(-number))
        }
        Expression::Decimal(digits) if !digits.starts_with('-') => {
            Some(Expression::Decimal(format!("-{digits}")))
        }
        _ => None,
    }
}

/// How tightly an operator binds; `None` if the token is none.
fn level(token: Token<'_>, behind: Token<'_>) -> Option<u8> {
    if token.kind == Kind::Word {
        let is = |words: &[&str]| words.iter().any(|word| token.is(word));
        let negated = || ["BETWEEN", "IN", "LIKE"].iter().any(|word| behind.is(word));
        return match () {
            () if is(&["OR"]) => Some(OR),
            () if is(&["AND"]) => Some(AND),
            () if is(&["IS", "BETWEEN", "IN", "LIKE"]) || (is(&["NOT"]) && negated()) => {
                Some(PREDICATE)
            }
            () if begins_match(token, behind) => Some(PREDICATE),
            () => None,
        };
    }

    match token.text {
        _ if token.kind != Kind::Symbol => None,
        "=" | "<>" | "!=" | "<" | "<=" | ">" | ">=" => Some(PREDICATE),
        "||" => Some(CONCATENATION),
        "+" | "-" => Some(SUM),
        "*" | "/" | "%" => Some(PRODUCT),
        _ => None,
    }
}
