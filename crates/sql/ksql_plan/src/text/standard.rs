//! Reads the expressions of standard SQL that ksqlDB lacks, into calls and operators that it has.
//!
//! None of their words is reserved: each counts only where a name would be a syntax error.
use super::{
    Arithmetic, Branch, Call, Comparison, Expression, Location, Result,
    lexer::{Kind, Token},
    parser::Parser,
};

/// Ends the name of an aggregate function whose first argument is the condition of its FILTER
/// clause.
pub(crate) const FILTERED: &str = " FILTER";

/// Aggregate functions that skip a NULL, so that CASE does the work of FILTER.
const SKIP_NULLS: &str = "AVG CORRELATION COUNT COUNT_DISTINCT COUNT_DISTINCT_EXACT MAX MIN STDDEV_SAMP STDDEV_SAMPLE \
     SUM TOPK TOPKDISTINCT";

/// The fields of EXTRACT that are no units.
const FIELDS: [&str; 5] = ["DOW", "DOY", "EPOCH", "ISODOW", "ISOYEAR"];

/// A length of time. Months have no fixed number of milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interval {
    Months(i64),
    Milliseconds(i64),
}

const UNITS: [(&str, Interval); 9] = [
    ("YEAR", Interval::Months(12)),
    ("QUARTER", Interval::Months(3)),
    ("MONTH", Interval::Months(1)),
    ("WEEK", Interval::Milliseconds(604_800_000)),
    ("DAY", Interval::Milliseconds(86_400_000)),
    ("HOUR", Interval::Milliseconds(3_600_000)),
    ("MINUTE", Interval::Milliseconds(60_000)),
    ("SECOND", Interval::Milliseconds(1000)),
    ("MILLISECOND", Interval::Milliseconds(1)),
];

impl Interval {
    /// Returns the name and the length of a unit that is written in any case, singular or plural.
    pub(crate) fn unit(word: &str) -> Option<(&'static str, Self)> {
        let singular = word.strip_suffix(['s', 'S']).unwrap_or(word);
        UNITS
            .iter()
            .copied()
            .find(|(name, _)| name.eq_ignore_ascii_case(singular))
    }

    /// Returns the name of a field of EXTRACT.
    pub(crate) fn field(word: &str) -> Option<&'static str> {
        let other = || {
            FIELDS
                .into_iter()
                .find(|name| name.eq_ignore_ascii_case(word))
        };
        Self::unit(word).map(|(name, _)| name).or_else(other)
    }

    pub(crate) fn times(self, count: i64) -> Option<Self> {
        match self {
            Self::Months(months) => months.checked_mul(count).map(Self::Months),
            Self::Milliseconds(length) => length.checked_mul(count).map(Self::Milliseconds),
        }
    }

    /// Reads numbers with their units, such as `1 hour 2.5 minutes`.
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let mut sum = None;
        while let Some(number) = words.next() {
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            let divisor = 10_i64.checked_pow(fraction.len().try_into().ok()?)?;
            let part = Self::unit(words.next()?)?
                .1
                .times([whole, fraction].concat().parse().ok()?)?;
            let add = |sum: i64, part: i64| {
                sum.checked_add(part / divisor)
                    .filter(|_| part % divisor == 0)
            };
            sum = Some(match (sum.or(part.times(0))?, part) {
                (Self::Months(sum), Self::Months(part)) => Self::Months(add(sum, part)?),
                (Self::Milliseconds(sum), Self::Milliseconds(part)) => {
                    Self::Milliseconds(add(sum, part)?)
                }
                _ => return None,
            });
        }
        sum
    }
}

impl Expression {
    /// Returns the text between the quotes of an INTERVAL literal.
    pub(super) fn interval_text(&self) -> Option<&str> {
        match self {
            Self::Call(call) if call.name == "INTERVAL" => match &call.arguments[..] {
                [Self::String(text)] => Some(text),
                _ => None,
            },
            _ => None,
        }
    }

    pub(crate) fn interval(&self) -> Option<Interval> {
        Interval::parse(self.interval_text()?)
    }

    /// Returns the length of an INTERVAL literal, unless it counts months.
    pub fn interval_ms(&self) -> Option<i64> {
        if let Interval::Milliseconds(length) = self.interval()? {
            Some(length)
        } else {
            None
        }
    }

    /// Returns the call that a name such as CURRENT_DATE stands for, where no column has that name.
    pub fn as_clock(&self) -> Option<Self> {
        let Self::Column {
            source: None,
            name,
            at,
        } = self
        else {
            return None;
        };
        matches!(
            name.to_uppercase().as_str(),
            "CURRENT_DATE" | "CURRENT_TIME" | "CURRENT_TIMESTAMP" | "LOCALTIMESTAMP"
        )
        .then(|| call(name, Vec::new(), *at))
    }
}

fn call(name: &str, arguments: Vec<Expression>, at: Location) -> Expression {
    Expression::Call(Call {
        name: name.to_owned(),
        arguments,
        at,
    })
}

fn text(value: &str) -> Expression {
    Expression::String(value.to_owned())
}

/// Whether these tokens begin ILIKE or SIMILAR TO, and no alias.
pub(super) fn begins_match(token: Token<'_>, behind: Token<'_>) -> bool {
    let is_pattern = || behind.kind == Kind::String || behind.is("(") || Parser::is_name(behind);
    (token.is("ILIKE") && is_pattern())
        || (token.is("SIMILAR") && behind.is("TO"))
        || (token.is("NOT") && (behind.is("ILIKE") || behind.is("SIMILAR")))
}

impl Parser<'_> {
    /// Takes a word without noting it as expected, so that syntax errors stay ksqlDB's.
    pub(super) fn take_extension(&mut self, word: &'static str) -> bool {
        self.peek().is(word) && self.take(word)
    }

    /// Reads an operand beside those that were read before.
    fn further_value(&mut self) -> Result<Expression> {
        let height = self.height;
        let value = self.value()?;
        self.height = self.height.max(height);
        Ok(value)
    }

    /// Reads `INTERVAL '5' MINUTE`, `INTERVAL 5 MINUTES` or `INTERVAL '5 minutes'`.
    pub(super) fn interval_literal(&mut self) -> Result<Expression> {
        let at = self.advance().at;
        let token = self.advance();
        let mut length = if token.kind == Kind::String {
            token.unquoted()
        } else {
            token.text.to_owned()
        };

        if !length.contains(char::is_alphabetic) && self.peek().kind == Kind::Word {
            length = format!("{length} {}", self.advance().text);
            // Flink wants the number of digits, as in `DAY(3)`.
            if self.take_extension("(") {
                self.integer::<u8>()?;
                self.need(")")?;
            }
        }

        if Interval::parse(&length).is_none() {
            return Err(self
                .wrong(at, format!("{at}: '{length}' is not an interval."))
                .advise(
                    "Write INTERVAL '5' MINUTE or INTERVAL '1 hour 30 minutes'. Months and years \
                 need an interval of their own.",
                ));
        }

        Ok(call(
            "INTERVAL",
            vec![text(&length.to_uppercase())],
            Location(at),
        ))
    }

    /// Reads the rest of IS TRUE, IS FALSE, ILIKE or SIMILAR TO.
    pub(super) fn standard_predicate(
        &mut self,
        value: Expression,
        at: Location,
    ) -> Result<Expression> {
        let word = self.advance();
        if word.is("TRUE") || word.is("FALSE") {
            let left = Box::new(value);
            let right = Box::new(Expression::Boolean(word.is("TRUE")));
            let differs = Expression::Comparison {
                operator: Comparison::DistinctFrom,
                left,
                right,
                at,
            };
            return Ok(Expression::Not(Box::new(differs)));
        }

        if word.is("SIMILAR") {
            self.need("TO")?;
        }
        let pattern = self.further_value()?;
        let escape = if self.take("ESCAPE") {
            Some(self.escape()?)
        } else {
            None
        };

        if word.is("SIMILAR") {
            return Ok(call(
                "SIMILAR_TO",
                vec![value, pattern, text(&escape.unwrap_or('\\').to_string())],
                at,
            ));
        }

        if escape.is_some_and(char::is_alphabetic) {
            return Err(self.wrong(
                word.at,
                "The escape character of ILIKE cannot be a letter.".to_owned(),
            ));
        }

        let [value, pattern] = [value, pattern].map(|part| Box::new(call("LCASE", vec![part], at)));
        Ok(Expression::Like {
            value,
            pattern,
            escape,
        })
    }

    /// Reads the arguments of a call and its closing bracket. Some functions have words between
    /// them.
    pub(super) fn arguments_of(&mut self, name: &str, at: Location) -> Result<Expression> {
        self.height = 0;
        let expression = match self.with_leading_word(name, at)? {
            Some(expression) => expression,
            None if self.at(")") => call(name, Vec::new(), at),
            None => {
                let arguments = self.separated(Self::argument)?;
                self.with_trailing_words(name, arguments, at)?
            }
        };
        self.need(")")?;
        self.grow(self.height)?;
        self.filter_clause(expression)
    }

    fn with_leading_word(&mut self, name: &str, at: Location) -> Result<Option<Expression>> {
        let first = self.peek();
        let second = self.peek_at(1);
        let unit = Interval::unit(first.text)
            .filter(|_| second.is(","))
            .map(|(unit, _)| unit);
        let sides = [
            ("BOTH", "BTRIM"),
            ("LEADING", "LTRIM"),
            ("TRAILING", "RTRIM"),
        ];
        let side = sides.iter().find(|(side, _)| first.is(side));
        let has_operand = second.kind == Kind::String || second.is("FROM") || Self::is_name(second);
        Ok(Some(match (name, unit, side) {
            ("EXTRACT", ..) if second.is("FROM") => {
                let field = text(&self.advance().text.trim_matches('\'').to_uppercase());
                self.advance();
                call("DATE_PART", vec![field, self.value()?], at)
            }
            ("TIMESTAMPDIFF", Some(unit), _)
            | ("TIMESTAMPADD", Some(unit @ ("YEAR" | "QUARTER" | "MONTH" | "WEEK")), _) => {
                self.advance();
                self.advance();
                let first = self.value()?;
                self.need(",")?;

                let second = self.further_value()?;
                if name == "TIMESTAMPDIFF" {
                    return Ok(Some(call(name, vec![text(unit), first, second], at)));
                }

                let combine = |left, operator, right| Expression::Arithmetic {
                    operator,
                    left: Box::new(left),
                    right: Box::new(right),
                    at,
                };
                let one = call("INTERVAL", vec![text(&format!("1 {unit}"))], at);
                self.grow(self.height)?;
                combine(
                    second,
                    Arithmetic::Add,
                    combine(first, Arithmetic::Multiply, one),
                )
            }
            ("TRIM", _, Some((_, function))) if has_operand => {
                self.advance();
                let characters = if self.peek().is("FROM") {
                    text(" ")
                } else {
                    self.value()?
                };
                self.need("FROM")?;
                call(function, vec![self.further_value()?, characters], at)
            }
            ("POSITION", ..) if !first.is(")") => {
                let mut arguments = self.separated(Self::value)?;
                if arguments.len() > 1 || !self.take("IN") {
                    return Ok(Some(call(name, arguments, at)));
                }
                arguments.insert(0, self.further_value()?);
                call("STRPOS", arguments, at)
            }
            _ => return Ok(None),
        }))
    }

    fn with_trailing_words(
        &mut self,
        name: &str,
        mut arguments: Vec<Expression>,
        at: Location,
    ) -> Result<Expression> {
        let name = match name {
            _ if arguments.len() != 1 => name,
            "SUBSTRING" if self.take_extension("FROM") => {
                arguments.push(self.further_value()?);
                if self.take("FOR") {
                    arguments.push(self.further_value()?);
                }
                "SUBSTR"
            }
            "TRIM" if self.take_extension("FROM") => {
                arguments.insert(0, self.further_value()?);
                "BTRIM"
            }
            "FLOOR" if self.take_extension("TO") => {
                arguments.insert(0, text(&self.advance().text.to_uppercase()));
                "DATE_TRUNC"
            }
            "TRY_CAST" if self.take("AS") => {
                let height = self.height;
                let value = Box::new(arguments.remove(0));
                arguments.push(Expression::Cast {
                    value,
                    kind: self.sql_type()?,
                });
                self.grow(height)?;
                "TRY"
            }
            _ => name,
        };
        Ok(call(name, arguments, at))
    }

    /// Reads `FILTER (WHERE condition)`, if it follows a call.
    fn filter_clause(&mut self, mut expression: Expression) -> Result<Expression> {
        if let Expression::Call(Call {
            name, arguments, ..
        }) = &mut expression
            && self.peek_at(1).is("(")
            && self.take_extension("FILTER")
        {
            let height = self.height;
            self.advance();
            self.need("WHERE")?;
            let mut first = self.expression()?;
            self.need(")")?;
            self.grow(height.max(self.height + 1))?;

            if SKIP_NULLS.split(' ').any(|known| known == name.as_str()) {
                let result = if arguments.is_empty() {
                    Expression::Integer(1)
                } else {
                    arguments.remove(0)
                };
                let branches = vec![Branch {
                    condition: first,
                    result,
                }];
                first = Expression::Case {
                    operand: None,
                    branches,
                    otherwise: None,
                };
            } else {
                name.push_str(FILTERED);
            }
            arguments.insert(0, first);
        }
        Ok(expression)
    }
}
