//! Pure: gives a value the form that its shape has in an event.
use crate::{
    decoding::values::{Conventions, value_of},
    source::RecordFormat,
};
use query::{Json, JsonKind, JsonView, Type, Value};
use schema::data::Decimal;
use table::events::{Member, Shape};

/// A value that its shape cannot hold.
#[derive(Debug, thiserror::Error)]
#[error("{place} {problem}; to deliver the column as it is, cast it to text")]
pub(super) struct Misfit {
    /// The names from the column down to the value, with dots between them.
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
    pub(super) fn place(&self) -> &str {
        &self.place
    }

    /// Says that the value is in a column or a member with this name.
    pub(super) fn within(mut self, name: &str) -> Self {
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

/// Converts a `jsonb`, a `numeric` or an array of those. `format` is that of its source.
pub(super) fn of_column(
    value: &Value,
    shape: &Shape,
    format: RecordFormat,
) -> Result<Value, Misfit> {
    match (value, shape) {
        (Value::Jsonb(json), _) => of_json(json, shape, format),
        (Value::Numeric(number), &Shape::Decimal { precision, scale }) => {
            with_digits(number, precision, scale)
        }
        (Value::Array(elements), Shape::List { items }) => {
            let converted = elements.iter().map(|it| of_column(it, items, format));
            converted.collect::<Result<_, _>>().map(Value::Array)
        }
        _ => Ok(value.clone()),
    }
}

fn of_json(json: &Json, shape: &Shape, format: RecordFormat) -> Result<Value, Misfit> {
    match (json.kind(), shape) {
        (JsonKind::Null, _) => Ok(Value::Null),
        (JsonKind::Object, Shape::Struct { members }) => {
            let mut values = vec![Value::Null; members.len()];
            for (key, part) in json.entries() {
                place_member(key, &part, members, &mut values, format)
                    .map_err(|it| it.within(key))?;
            }
            Ok(Value::array(values))
        }
        (JsonKind::Object, Shape::Map { values }) => {
            let mut parts = Vec::with_capacity(2 * json.member_count());
            for (key, part) in json.entries() {
                parts.push(Value::text(key));
                parts.push(of_json(&part, values, format)?);
            }
            Ok(Value::array(parts))
        }
        (JsonKind::Array, Shape::List { items }) => {
            let converted = json.items().map(|it| of_json(&it, items, format));
            converted.collect::<Result<_, _>>().map(Value::Array)
        }
        (_, &Shape::Decimal { precision, scale }) => with_digits(
            &scalar(json, Type::Numeric, format)?.as_decimal(),
            precision,
            scale,
        ),
        (_, &Shape::Scalar(kind)) => scalar(json, kind, format),
        _ => Err(other_type(json)),
    }
}

fn place_member(
    key: &str,
    json: &Json,
    members: &[Member],
    values: &mut [Value],
    format: RecordFormat,
) -> Result<(), Misfit> {
    match members.iter().position(|it| it.key == key) {
        Some(position) => values[position] = of_json(json, &members[position].shape, format)?,
        None if json.is_null() => {}
        None => return Err(Problem::Undeclared.into()),
    }
    Ok(())
}

/// Gives what a source's column of this type would have.
fn scalar(json: &Json, kind: Type, format: RecordFormat) -> Result<Value, Misfit> {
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
        _ => by_text(json, kind, format).ok_or_else(|| other_type(json))?,
    })
}

fn whole<T: TryFrom<i128>>(number: &Decimal) -> Option<T> {
    let digits = number.unscaled_i128().filter(|_| number.scale() == 0)?;
    T::try_from(digits).ok()
}

/// Reads times, bytes, and the messages and strings in which Protobuf has numbers.
fn by_text(json: &Json, kind: Type, format: RecordFormat) -> Option<Value> {
    let conventions = if format == RecordFormat::Protobuf {
        Conventions::Protobuf
    } else {
        Conventions::Plain
    };

    let text = json.to_string();
    value_of(&schema::json::Json::parse(&text).ok()?, kind, conventions).ok()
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

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(json: &str) -> Result<Value, Misfit> {
        let member = |name: &str, shape| Member {
            name: name.to_owned(),
            key: name.to_owned(),
            shape,
        };
        let price = Shape::Decimal {
            precision: 4,
            scale: 2,
        };
        let members = vec![
            member("price", price),
            member("count", Shape::Scalar(Type::Int8)),
        ];
        let items = Box::new(Shape::Struct { members });

        let document = Value::Jsonb(Json::parse(json).unwrap());
        of_column(&document, &Shape::List { items }, RecordFormat::Protobuf)
    }

    #[test]
    fn members_are_in_the_order_of_their_schema() {
        let price = Value::numeric(Decimal::new(150, 2));
        let expected = vec![
            Value::array(vec![price, Value::Int(7)]),
            Value::array(vec![Value::Null, Value::Null]),
        ];
        let found = convert(r#"[{"count": "7", "price": 1.5}, {"gone": null}]"#);
        assert_eq!(found.unwrap(), Value::array(expected));
    }

    #[test]
    fn nothing_is_dropped_or_rounded() {
        for (json, expected) in [
            (r#"[{"new": 1}]"#, "new is in no version"),
            (
                r#"[{"price": 1.555}]"#,
                "price is 1.555, which does not fit",
            ),
            (r#"[{"price": 100}]"#, "price is 100, which does not fit"),
            (
                r#"[{"count": 1.5}]"#,
                "count is 1.5, which does not have the type",
            ),
        ] {
            let message = convert(json).unwrap_err().to_string();
            assert!(message.starts_with(expected), "{message}");
        }
    }
}
