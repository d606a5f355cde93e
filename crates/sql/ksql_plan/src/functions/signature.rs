//! What a function takes and returns, and whether arguments fit.
//!
//! Signatures are written as `(text STRING, from INTEGER, more STRING...) -> STRING`. One capital
//! letter stands for any type, the same one wherever the letter occurs. `(T) => R` is a lambda.
//! `DECIMAL` is one of any precision.
use crate::{eval::widened, text::SqlType};
use std::{collections::BTreeMap, fmt};

/// The type of a parameter or result, which can contain type variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParameterType {
    /// Exactly this type. Of a decimal, precision and scale are free.
    Exactly(SqlType),
    /// A type variable, such as `T`.
    Generic(char),
    /// An array with this element type.
    Array(Box<ParameterType>),
    /// A map with these key and value types.
    Map(Box<ParameterType>, Box<ParameterType>),
    /// A struct with these fields.
    Struct(Vec<(String, ParameterType)>),
    /// A lambda with these parameter types and this result type.
    Lambda(Vec<ParameterType>, Box<ParameterType>),
    /// A unit of time, such as DAYS.
    Unit,
    /// A value of any type, whatever the types of the others.
    Any,
}

/// A parameter of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// The name in help texts and error messages.
    pub name: String,
    /// The type that it accepts.
    pub kind: ParameterType,
}

/// The parameters and the return type of an overload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The parameters, in order.
    pub parameters: Vec<Parameter>,
    /// The parameter that may occur any number of times.
    pub repeated: Option<usize>,
    /// The return type.
    pub returns: ParameterType,
}

/// What a call gives to a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// The literal NULL, which fits any type.
    Null,
    /// An expression of this type.
    Value(SqlType),
    /// A unit of time, such as DAYS.
    Unit,
    /// A lambda with this many parameters.
    Lambda(usize),
}

impl Argument {
    pub(crate) fn kind(self) -> Option<SqlType> {
        match self {
            Self::Value(kind) => Some(kind),
            _ => None,
        }
    }
}

impl fmt::Display for Argument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Value(kind) => f.write_str(&kind.to_string().replace('`', "")),
            Self::Unit => f.write_str("INTERVALUNIT"),
            Self::Lambda(_) => f.write_str("LAMBDA"),
        }
    }
}

/// Types that the letters of a signature stand for in one call.
#[derive(Clone, Debug, Default)]
pub struct Generics(BTreeMap<char, SqlType>);

impl Generics {
    fn accepts(&mut self, parameter: &ParameterType, argument: &Argument, casts: bool) -> bool {
        match (parameter, argument) {
            (_, Argument::Null) => true,
            (ParameterType::Unit, Argument::Unit) | (ParameterType::Any, Argument::Value(_)) => {
                true
            }
            (ParameterType::Lambda(inputs, _), Argument::Lambda(count)) => inputs.len() == *count,
            (_, Argument::Value(kind)) => self.fits(parameter, kind, casts),
            _ => false,
        }
    }

    fn fits(&mut self, parameter: &ParameterType, kind: &SqlType, casts: bool) -> bool {
        match (parameter, kind) {
            (ParameterType::Generic(letter), _) => match self.0.get(letter) {
                Some(known) => known == kind,
                None => {
                    self.0.insert(*letter, kind.clone());
                    true
                }
            },
            (ParameterType::Array(item), SqlType::Array(kind)) => self.fits(item, kind, casts),
            (ParameterType::Map(key, value), SqlType::Map(key_kind, value_kind)) => {
                self.fits(key, key_kind, casts) && self.fits(value, value_kind, casts)
            }
            (ParameterType::Struct(fields), SqlType::Struct(kinds)) => {
                fields.len() == kinds.len()
                    && fields.iter().all(|(name, field)| {
                        let kind = kinds.iter().find(|kind| kind.name == *name);
                        kind.is_some_and(|kind| self.fits(field, &kind.kind, false))
                    })
            }
            (ParameterType::Exactly(SqlType::Decimal { .. }), SqlType::Decimal { .. }) => true,
            (ParameterType::Exactly(wanted), kind) => {
                wanted == kind || (casts && becomes(kind, wanted))
            }
            _ => false,
        }
    }

    /// The type that a parameter has in this call; `None` if nothing told it.
    pub fn resolve(&self, parameter: &ParameterType) -> Option<SqlType> {
        Some(match parameter {
            ParameterType::Exactly(kind) => kind.clone(),
            ParameterType::Generic(letter) => self.0.get(letter)?.clone(),
            ParameterType::Array(item) => SqlType::array(self.resolve(item)?),
            ParameterType::Map(key, value) => {
                SqlType::map(self.resolve(key)?, self.resolve(value)?)
            }
            ParameterType::Struct(fields) => {
                let field = |(name, kind): &(String, ParameterType)| {
                    Some(crate::text::Field {
                        name: name.clone(),
                        kind: self.resolve(kind)?,
                    })
                };
                SqlType::Struct(fields.iter().map(field).collect::<Option<Vec<_>>>()?.into())
            }
            ParameterType::Lambda(..) | ParameterType::Unit | ParameterType::Any => return None,
        })
    }

    /// The types of a lambda's parameters.
    pub(crate) fn parameters_of(&self, lambda: &ParameterType) -> Result<Vec<SqlType>, String> {
        let ParameterType::Lambda(inputs, _) = lambda else {
            return Ok(Vec::new());
        };
        let unknown = || {
            "The types of the lambda's parameters cannot be inferred from the other arguments."
                .to_owned()
        };
        inputs
            .iter()
            .map(|input| self.resolve(input).ok_or_else(unknown))
            .collect()
    }

    /// Notes the type that a lambda returns. It must be the one that other arguments have told.
    pub(crate) fn bind_result_of(
        &mut self,
        lambda: &ParameterType,
        kind: Option<&SqlType>,
    ) -> Result<(), ()> {
        match (lambda, kind) {
            (ParameterType::Lambda(_, result), Some(kind)) if !self.fits(result, kind, false) => {
                Err(())
            }
            _ => Ok(()),
        }
    }

    /// The type that an argument must be cast to, if it has another.
    pub(crate) fn wanted(
        &self,
        parameter: &ParameterType,
        kind: Option<&SqlType>,
    ) -> Option<SqlType> {
        match (parameter, kind) {
            (ParameterType::Exactly(SqlType::Decimal { .. }), Some(SqlType::Decimal { .. })) => {
                None
            }
            (ParameterType::Exactly(decimal @ SqlType::Decimal { .. }), Some(kind)) => widened(
                kind,
                &SqlType::Decimal {
                    precision: 1,
                    scale: 0,
                },
            )
            .or_else(|| Some(decimal.clone())),
            (ParameterType::Exactly(wanted), _) => Some(wanted.clone()),
            _ => None,
        }
    }
}

/// Whether a type becomes another without a cast. Literals of dates are written as text.
fn becomes(from: &SqlType, to: &SqlType) -> bool {
    let rank = |kind: &SqlType| match kind {
        SqlType::Integer => 1,
        SqlType::Bigint => 2,
        SqlType::Decimal { .. } => 3,
        SqlType::Double => 4,
        _ => 0,
    };
    (rank(from) > 0 && rank(from) < rank(to)) || (*from == SqlType::String && to.is_time())
}

impl Signature {
    pub(super) fn parse(text: &str) -> Self {
        let mut reader = Reader { rest: text };
        let mut repeated = None;
        let mut parameters = Vec::new();
        reader.expect("(");
        while !reader.take(")") {
            if !parameters.is_empty() {
                reader.expect(",");
            }
            let name = reader.word().to_owned();
            let kind = reader.kind();
            if reader.take("...") {
                repeated = Some(parameters.len());
            }
            parameters.push(Parameter { name, kind });
        }

        reader.expect("->");
        Self {
            parameters,
            repeated,
            returns: reader.kind(),
        }
    }

    /// The parameter that takes the argument at this place of a call with so many arguments.
    pub(crate) fn parameter(&self, index: usize, count: usize) -> &ParameterType {
        let extra = count.saturating_sub(self.parameters.len());
        let index = match self.repeated {
            Some(repeated) if count < self.parameters.len() && index >= repeated => index + 1,
            Some(repeated) if index > repeated => {
                (index - extra.min(index - repeated)).max(repeated)
            }
            _ => index,
        };
        &self.parameters[index.min(self.parameters.len() - 1)].kind
    }

    /// Whether the arguments fit, and what the letters stand for then.
    pub(super) fn accepts(&self, arguments: &[Argument], casts: bool) -> Option<Generics> {
        let count = arguments.len();
        let known = self.parameters.len();
        let fits = if self.repeated.is_some() {
            count + 1 >= known
        } else {
            count == known
        };
        let mut generics = Generics::default();
        let mut accepted = arguments.iter().enumerate();
        (fits
            && accepted.all(|(index, argument)| {
                generics.accepts(self.parameter(index, count), argument, casts)
            }))
        .then_some(generics)
    }

    /// Orders signatures that fit the same call: fixed length first, then more parameters, then
    /// fewer letters.
    pub(super) fn rank(&self) -> (bool, usize, std::cmp::Reverse<usize>) {
        let letters = self
            .parameters
            .iter()
            .filter(|parameter| parameter.kind.is_generic())
            .count();
        (
            self.repeated.is_none(),
            self.parameters.len(),
            std::cmp::Reverse(letters),
        )
    }
}

impl ParameterType {
    fn is_generic(&self) -> bool {
        match self {
            Self::Generic(_) => true,
            Self::Array(item) => item.is_generic(),
            Self::Map(key, value) => key.is_generic() || value.is_generic(),
            Self::Struct(fields) => fields.iter().any(|(_, field)| field.is_generic()),
            Self::Lambda(inputs, result) => {
                result.is_generic() || inputs.iter().any(Self::is_generic)
            }
            Self::Exactly(_) | Self::Unit | Self::Any => false,
        }
    }
}

/// Reads signatures that stand in our own tables, so a mistake ends the first test.
struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn take(&mut self, symbol: &str) -> bool {
        let rest = self.rest.trim_start();
        let found = rest.strip_prefix(symbol);
        self.rest = found.unwrap_or(rest);
        found.is_some()
    }

    fn expect(&mut self, symbol: &str) {
        assert!(
            self.take(symbol),
            "a signature lacks {symbol:?} before {:?}",
            self.rest
        );
    }

    fn word(&mut self) -> &'a str {
        let rest = self.rest.trim_start();
        let end = rest
            .find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .unwrap_or(rest.len());
        self.rest = &rest[end..];
        &rest[..end]
    }

    fn kind(&mut self) -> ParameterType {
        if self.take("(") {
            let mut inputs = vec![self.kind()];
            while self.take(",") {
                inputs.push(self.kind());
            }
            self.expect(")");
            self.expect("=>");
            return ParameterType::Lambda(inputs, Box::new(self.kind()));
        }

        let word = self.word();
        let inner = |reader: &mut Self| {
            reader.expect("<");
            let mut kinds = vec![reader.kind()];
            while reader.take(",") {
                kinds.push(reader.kind());
            }
            reader.expect(">");
            kinds
        };
        ParameterType::Exactly(match word {
            "ARRAY" => return ParameterType::Array(Box::new(inner(self).remove(0))),
            "MAP" => {
                let mut kinds = inner(self);
                let value = Box::new(kinds.remove(1));
                return ParameterType::Map(Box::new(kinds.remove(0)), value);
            }
            "STRUCT" => {
                let mut fields = Vec::new();
                self.expect("<");
                while !self.take(">") {
                    self.take(",");
                    fields.push((self.word().to_owned(), self.kind()));
                }
                return ParameterType::Struct(fields);
            }
            "UNIT" => return ParameterType::Unit,
            "ANY" => return ParameterType::Any,
            "BOOLEAN" => SqlType::Boolean,
            "INTEGER" => SqlType::Integer,
            "BIGINT" => SqlType::Bigint,
            "DECIMAL" => SqlType::Decimal {
                precision: 38,
                scale: 10,
            },
            "DOUBLE" => SqlType::Double,
            "STRING" => SqlType::String,
            "BYTES" => SqlType::Bytes,
            "TIME" => SqlType::Time,
            "DATE" => SqlType::Date,
            "TIMESTAMP" => SqlType::Timestamp,
            letter => {
                assert!(
                    letter.len() == 1,
                    "a signature has the unknown type {letter:?}"
                );
                return ParameterType::Generic(char::from(letter.as_bytes()[0]));
            }
        })
    }
}

impl fmt::Display for ParameterType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exactly(kind) => f.write_str(kind.base_name()),
            Self::Generic(letter) => write!(f, "{letter}"),
            Self::Array(item) => write!(f, "ARRAY<{item}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Struct(fields) => {
                let fields: Vec<String> = fields
                    .iter()
                    .map(|(name, kind)| format!("{name} {kind}"))
                    .collect();
                write!(f, "STRUCT<{}>", fields.join(", "))
            }
            Self::Lambda(inputs, result) => {
                let inputs: Vec<String> = inputs.iter().map(Self::to_string).collect();
                write!(f, "LAMBDA ({}) => {result}", inputs.join(", "))
            }
            Self::Unit => f.write_str("INTERVALUNIT"),
            Self::Any => f.write_str("ANY"),
        }
    }
}

impl Signature {
    /// How messages and DESCRIBE FUNCTION show it: `SUBSTRING(STRING text, INTEGER from)`.
    pub fn shown(&self, function: &str) -> String {
        let parameter = |(index, it): (usize, &Parameter)| {
            let dots = if self.repeated == Some(index) {
                "..."
            } else {
                ""
            };
            format!("{}{dots} {}", it.kind, it.name)
        };
        let parameters: Vec<String> = self.parameters.iter().enumerate().map(parameter).collect();
        format!("{function}({})", parameters.join(", "))
    }
}
