//! Pure: the type that all values of a JSON file have in common.

use super::{NUMERIC_DECIMAL, number, value::MAX_DEPTH};
use crate::format::DECIMAL_PRECISION;
use schema::{
    data::{Schema, Text},
    json::{Dialect, Reader, Token},
};

/// Decimals have at least the precision that Spark and Hive allow, so that files differ less.
const USUAL_PRECISION: i32 = 38;
const MAX_PRECISION: i32 = 200;

#[derive(Clone, Default, PartialEq)]
pub(super) enum Shape {
    /// Only null was seen.
    #[default]
    Unknown,
    Boolean,
    Number(Numbers),
    String,
    Array(Box<Shape>),
    Object(Vec<(Text, Shape)>),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Numbers {
    are_longs: bool,
    are_doubles: bool,
    /// The most digits before and behind the point.
    digits: (i32, i32),
}

impl Numbers {
    const NONE: Self = Self {
        are_longs: true,
        are_doubles: true,
        digits: (0, 0),
    };

    fn with(self, text: &str) -> Option<Self> {
        let (whole, scale) = number::extent(text);
        let wider = Self {
            are_longs: self.are_longs && text.parse::<i64>().is_ok(),
            are_doubles: self.are_doubles && number::is_double(text),
            digits: (self.digits.0.max(whole), self.digits.1.max(scale)),
        };
        wider.has_type().then_some(wider)
    }

    pub(super) fn union(self, other: Self) -> Option<Self> {
        let wider = Self {
            are_longs: self.are_longs && other.are_longs,
            are_doubles: self.are_doubles && other.are_doubles,
            digits: (
                self.digits.0.max(other.digits.0),
                self.digits.1.max(other.digits.1),
            ),
        };
        wider.has_type().then_some(wider)
    }

    fn has_type(self) -> bool {
        self.are_doubles || self.digits.0 + self.digits.1 <= MAX_PRECISION
    }
}

/// Why a shape cannot hold a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Misfit {
    /// Also a text that is no JSON.
    OtherType,
    TooManyFields,
    /// It would have to change.
    TooNarrow,
}

impl From<schema::json::Error> for Misfit {
    fn from(_: schema::json::Error) -> Self {
        Self::OtherType
    }
}

impl Shape {
    /// Makes the shape fit a value too. After an error it is as it was.
    pub(super) fn widen(&mut self, json: &str, max_fields: usize) -> Result<(), Misfit> {
        // Few values change the shape, and only those need a copy of it.
        match self.visit(json, None) {
            Err(Misfit::TooNarrow) => {
                let mut wider = self.clone();
                wider
                    .visit(json, Some(max_fields.saturating_sub(self.fields())))
                    .map(|()| *self = wider)
            }
            outcome => outcome,
        }
    }

    /// Compares the shape with a value. With `room` for so many new fields, it also changes.
    pub(super) fn visit(&mut self, json: &str, room: Option<usize>) -> Result<(), Misfit> {
        let mut visitor = Visitor {
            reader: Reader::from_text(json, &Dialect::CONNECT),
            room,
        };
        visitor
            .visit(self, 0)
            .and_then(|()| Ok(visitor.reader.finish()?))
    }

    /// Like [`Shape::widen`], but adds only the names of an object's members.
    pub(super) fn widen_names(&mut self, json: &str, max_fields: usize) -> Result<(), Misfit> {
        let mut reader = Reader::from_text(json, &Dialect::CONNECT);
        let mut is_first = true;
        if *self == Self::Unknown {
            *self = Self::Object(Vec::new());
        }

        let (Token::Object, Self::Object(fields)) = (reader.token()?, self) else {
            return Err(Misfit::OtherType);
        };
        let known = fields.len();
        let mut add_all = || {
            let mut next = 0;
            let mut room = Some(max_fields.saturating_sub(known));
            while let Some(name) = reader.key(&mut is_first)? {
                next = find_or_add(fields, &name, next, &mut room)? + 1;
                reader.skip()?;
            }
            Ok(reader.finish()?)
        };
        add_all().inspect_err(|_| fields.truncate(known))
    }

    /// Whether a member or an element was always null.
    pub(super) fn has_unknown_part(&self) -> bool {
        let is_unknown = |part: &Self| *part == Self::Unknown || part.has_unknown_part();
        match self {
            Self::Array(items) => is_unknown(items),
            Self::Object(fields) => fields.iter().any(|(_, shape)| is_unknown(shape)),
            _ => false,
        }
    }

    pub(super) fn fields(&self) -> usize {
        match self {
            Self::Array(items) => items.fields(),
            Self::Object(fields) => fields.iter().map(|(_, shape)| 1 + shape.fields()).sum(),
            _ => 0,
        }
    }

    pub(super) fn schema(&self) -> Schema {
        let schema = match self {
            Self::Boolean => Schema::boolean(),
            Self::Number(Numbers {
                are_longs: true, ..
            }) => Schema::int64(),
            Self::Number(Numbers {
                are_doubles: true, ..
            }) => Schema::float64(),
            Self::Number(Numbers {
                digits: (whole, scale),
                ..
            }) => Schema::decimal(*scale)
                .with_parameter(
                    DECIMAL_PRECISION,
                    USUAL_PRECISION.max(whole + scale).to_string(),
                )
                .with_parameter(NUMERIC_DECIMAL, "true"),
            Self::Unknown | Self::String => Schema::string(),
            Self::Array(items) => Schema::array(items.schema()),
            Self::Object(fields) => {
                let builder = fields
                    .iter()
                    .fold(Schema::structure(), |builder, (name, shape)| {
                        builder.field(name.clone(), shape.schema())
                    });
                builder.build().expect("a shape has each name once")
            }
        };
        schema.optional()
    }
}

struct Visitor<'a> {
    reader: Reader<'a>,
    /// How many fields may be added. `None` if nothing may change.
    room: Option<usize>,
}

impl Visitor<'_> {
    fn visit(&mut self, shape: &mut Shape, depth: usize) -> Result<(), Misfit> {
        let token = self.reader.token()?;
        let mut is_first = true;
        if let Shape::Unknown = shape {
            *shape = match token {
                Token::Null => return Ok(()),
                _ if self.room.is_none() => return Err(Misfit::TooNarrow),
                _ if depth > MAX_DEPTH => return Err(Misfit::OtherType),
                Token::Boolean(_) => Shape::Boolean,
                Token::Number(_) => Shape::Number(Numbers::NONE),
                Token::String(_) => Shape::String,
                Token::Array => Shape::Array(Box::default()),
                Token::Object => Shape::Object(Vec::new()),
            };
        }

        match (shape, token) {
            (_, Token::Null)
            | (Shape::Boolean, Token::Boolean(_))
            | (Shape::String, Token::String(_)) => {}
            (Shape::Number(numbers), Token::Number(text)) => {
                let wider = numbers.with(text).ok_or(Misfit::OtherType)?;
                if wider != *numbers && self.room.is_none() {
                    return Err(Misfit::TooNarrow);
                }
                *numbers = wider;
            }
            (Shape::Array(items), Token::Array) => {
                while self.reader.element(&mut is_first)? {
                    self.visit(items, depth + 1)?;
                }
            }
            (Shape::Object(fields), Token::Object) => {
                let mut next = 0;
                while let Some(name) = self.reader.key(&mut is_first)? {
                    let index = find_or_add(fields, &name, next, &mut self.room)?;
                    self.visit(&mut fields[index].1, depth + 1)?;
                    next = index + 1;
                }
            }
            _ => return Err(Misfit::OtherType),
        }
        Ok(())
    }
}

/// Returns the index of a field, which is most likely `next`.
fn find_or_add(
    fields: &mut Vec<(Text, Shape)>,
    name: &str,
    next: usize,
    room: &mut Option<usize>,
) -> Result<usize, Misfit> {
    if let Some(index) = (next..fields.len())
        .chain(0..next)
        .find(|it| fields[*it].0.as_utf8() == name.as_bytes())
    {
        return Ok(index);
    }
    *room = Some(
        room.ok_or(Misfit::TooNarrow)?
            .checked_sub(1)
            .ok_or(Misfit::TooManyFields)?,
    );
    fields.push((name.into(), Shape::Unknown));
    Ok(fields.len() - 1)
}
