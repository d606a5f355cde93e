//! Pure: gives a value the form that its shape has on the way to a lake.
use super::{Member, Shape};
use crate::{
    Json, Type, Value, Zone,
    data::{
        json::{JsonKind, JsonView},
        messages::message_text,
    },
};
use base64::{Engine, prelude::BASE64_STANDARD};
use schema::{data::Decimal, infer::without_padding};

/// A value that its shape cannot hold.
#[derive(Debug, thiserror::Error)]
#[error("{place} {problem}; to deliver the column as it is, cast it to text")]
pub struct Misfit {
    place: String,
    problem: Problem,
}

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("is in no version of the topic's schema")]
    Undeclared,
    #[error("is {0:.80}, which does not have the type that the topic's schema declares")]
    OtherType(String),
    #[error("is {number:.80}, which does not fit decimal({precision}, {scale})")]
    Digits {
        number: String,
        precision: i32,
        scale: i32,
    },
}

impl Misfit {
    /// Whether it has a member that a later version of the schema may declare.
    pub fn is_undeclared(&self) -> bool {
        matches!(self.problem, Problem::Undeclared)
    }

    /// Returns the names from the column down to the value, with dots between them.
    pub fn place(&self) -> &str {
        &self.place
    }

    /// Says that the value is in a column or a member with this name.
    #[must_use]
    pub fn within(mut self, name: &str) -> Self {
        self.place = if self.place.is_empty() {
            name.to_owned()
        } else {
            format!("{name}.{}", self.place)
        };
        self
    }
}

impl From<Problem> for Misfit {
    fn from(problem: Problem) -> Self {
        Self {
            place: String::new(),
            problem,
        }
    }
}

/// Converts a `jsonb`, a `numeric` or an array of those.
pub(super) fn of_column(value: &Value, shape: &Shape) -> Result<Value, Misfit> {
    match (value, shape) {
        (Value::Jsonb(json), _) => of_json(json, shape),
        (Value::Numeric(number), &Shape::Decimal { precision, scale }) => {
            with_digits(number, precision, scale)
        }
        (Value::Array(elements), Shape::List { items }) => {
            let converted = elements.iter().map(|it| of_column(it, items));
            converted.collect::<Result<_, _>>().map(Value::Array)
        }
        _ => Ok(value.clone()),
    }
}

fn of_json(json: &Json, shape: &Shape) -> Result<Value, Misfit> {
    match (json.kind(), shape) {
        (JsonKind::Null, _) => Ok(Value::Null),
        (JsonKind::Object, Shape::Struct { members }) => {
            let mut values = vec![Value::Null; members.len()];
            for (key, part) in json.entries() {
                place_member(key, &part, members, &mut values).map_err(|it| it.within(key))?;
            }
            Ok(Value::array(values))
        }
        (JsonKind::Object, Shape::Map { values }) => {
            let mut parts = Vec::with_capacity(2 * json.member_count());
            for (key, part) in json.entries() {
                parts.push(Value::text(key));
                parts.push(of_json(&part, values)?);
            }
            Ok(Value::array(parts))
        }
        (JsonKind::Array, Shape::List { items }) => {
            let converted = json.items().map(|it| of_json(&it, items));
            converted.collect::<Result<_, _>>().map(Value::Array)
        }
        (_, &Shape::Decimal { precision, scale }) => {
            with_digits(&scalar(json, Type::Numeric)?.as_decimal(), precision, scale)
        }
        (_, &Shape::Scalar(kind)) => scalar(json, kind),
        _ => Err(other_type(json)),
    }
}

fn place_member(
    key: &str,
    json: &Json,
    members: &[Member],
    values: &mut [Value],
) -> Result<(), Misfit> {
    match members.iter().position(|it| it.key() == key) {
        Some(position) => values[position] = of_json(json, &members[position].shape)?,
        None if json.is_null() => {}
        None => return Err(Problem::Undeclared.into()),
    }
    Ok(())
}

/// Gives what a source's column of this type would have.
fn scalar(json: &Json, kind: Type) -> Result<Value, Misfit> {
    Ok(match (json.view(), kind) {
        (_, Type::Jsonb) => json.to_string().into(),
        (JsonView::String(text), Type::Text) => Value::text(text),
        (JsonView::Bool(truth), Type::Bool) => Value::Bool(truth),
        (JsonView::Number(number), Type::Numeric) => Value::numeric(number.decimal()),
        (JsonView::Number(number), Type::Float8) => Value::Float(number.decimal().to_f64()),
        (JsonView::Number(number), Type::Int4)
            if let Some(whole) = whole::<i32>(&number.decimal()) =>
        {
            Value::Int(whole.into())
        }
        (JsonView::Number(number), Type::Int8) if let Some(whole) = whole(&number.decimal()) => {
            Value::Int(whole)
        }
        _ => by_text(json, kind).ok_or_else(|| other_type(json))?,
    })
}

fn whole<T: TryFrom<i128>>(number: &Decimal) -> Option<T> {
    let digits = number.unscaled_i128().filter(|_| number.scale() == 0)?;
    T::try_from(digits).ok()
}

/// Reads times, bytes, and the messages and strings in which Protobuf has numbers.
fn by_text(json: &Json, kind: Type) -> Option<Value> {
    let parse = |text: &str| Value::parse(text, kind, &Zone::utc()).ok();
    match json.view() {
        JsonView::String(text) if kind == Type::Bytea && !text.starts_with("\\x") => {
            Some(Value::Bytes(BASE64_STANDARD.decode(text).ok()?.into()))
        }
        JsonView::String(text) => parse(text),
        // Such a time has no unit.
        JsonView::Number(_) if matches!(kind.category(), 'D' | 'T') => None,
        _ => {
            let text = json.to_string();
            let message = schema::json::Json::parse(&text).ok()?;
            match message_text(&message, kind) {
                Some(value) => parse(without_padding(&value)),
                None => parse(&text),
            }
        }
    }
}

fn with_digits(number: &Decimal, precision: i32, scale: i32) -> Result<Value, Misfit> {
    let scaled = number
        .with_scale(scale)
        .filter(|it| it.precision() <= precision as usize);
    let problem = || Problem::Digits {
        number: number.to_plain_string(),
        precision,
        scale,
    };
    Ok(Value::numeric(scaled.ok_or_else(problem)?))
}

fn other_type(json: &Json) -> Misfit {
    Problem::OtherType(json.to_string()).into()
}
