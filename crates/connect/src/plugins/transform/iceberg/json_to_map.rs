//! `JsonToMapTransform` parses JSON, and makes maps of strings of its objects. So keys that are
//! data add no columns.

use crate::{
    Error, Result,
    config_def::{Config, Key, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::{
    data::{Data, Decimal, Kind, Schema, Text, Value},
    json::{self, Dialect, Reader, Token, Writer},
};

/// A longer integer stays a string.
const MAX_DIGITS: usize = 1000;

pub(super) fn keys() -> Vec<Key> {
    vec![keys::flag(
        "json.root",
        false,
        "Whether the whole object becomes one map, in the field `payload`.",
    )]
}

pub(super) struct JsonToMap {
    starts_at_root: bool,
}

impl JsonToMap {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            starts_at_root: config.boolean("json.root"),
        }
    }
}

impl Transformation for JsonToMap {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn apply(&mut self, record: Record) -> Result<Option<Record>> {
        let text = match &record.value.value {
            Value::Null => return Ok(Some(record)),
            Value::String(text) => text,
            _ => {
                return Err(Error::new(
                    "JsonToMapTransform needs a string; set value.converter=StringConverter",
                ));
            }
        };

        // This dialect has the lowest maximum depth, which bounds the recursion.
        let mut reader = Reader::from_text(text, &Dialect::SQL);
        let root = parse(&mut reader).and_then(|root| reader.finish().map(|()| root));
        let root = root.map_err(|error| Error::new(format!("the value is no JSON: {error}")))?;
        let entries = root
            .as_map()
            .ok_or_else(|| Error::new("the value is no JSON object"))?;
        let fields = if self.starts_at_root {
            vec![("payload", map_schema(false), &root)]
        } else {
            entries
                .iter()
                .filter_map(|(name, value)| Some((name.as_str()?, schema_of(value)?, value)))
                .collect()
        };

        let mut all = Schema::structure();
        let mut values = Vec::new();
        for (name, schema, value) in fields {
            values.push(convert(value, &schema));
            all = all.field(name, schema.optional());
        }

        Ok(Some(Record {
            value: Data::new(all.build()?, Value::Struct(values.into())),
            ..record
        }))
    }
}

fn parse(reader: &mut Reader<'_>) -> std::result::Result<Value, json::Error> {
    let mut is_first = true;
    Ok(match reader.token()? {
        Token::Null => Value::Null,
        Token::Boolean(flag) => flag.into(),
        Token::String(text) => Value::string(&*text),
        Token::Number(text) => number(text).unwrap_or_else(|| Value::string(text)),
        Token::Array => {
            let mut items = Vec::new();
            while reader.element(&mut is_first)? {
                items.push(parse(reader)?);
            }
            Value::Array(items.into())
        }
        Token::Object => {
            let mut entries = Vec::new();
            while let Some(name) = reader.key(&mut is_first)? {
                entries.push((Value::string(&*name), parse(reader)?));
            }
            Value::unique_map(entries.into())
        }
    })
}

/// Returns a number in the smallest type that Apache's class knows. A fraction is a double.
fn number(text: &str) -> Option<Value> {
    if text.contains(['.', 'e', 'E']) {
        return text
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
            .map(Value::Float64);
    }

    let integer = text
        .parse()
        .map(Value::Int32)
        .or_else(|_| text.parse().map(Value::Int64));
    integer.ok().or_else(|| {
        (text.len() <= MAX_DIGITS)
            .then_some(text)?
            .parse::<Decimal>()
            .ok()
            .map(Value::from)
    })
}

fn map_schema(has_nulls: bool) -> Schema {
    Schema::map(
        Schema::string().with_optional(has_nulls),
        Schema::string().with_optional(has_nulls),
    )
}

/// Returns `None` for nulls and empty values, which are left out.
fn schema_of(value: &Value) -> Option<Schema> {
    Some(match value {
        Value::Boolean(_) => Schema::boolean(),
        Value::Int32(_) => Schema::int32(),
        Value::Int64(_) => Schema::int64(),
        Value::Float64(_) => Schema::float64(),
        Value::Decimal(_) => Schema::decimal(0),
        Value::String(_) => Schema::string(),
        Value::Map(entries) if !entries.is_empty() => map_schema(false),
        Value::Array(items) => Schema::array(item_schema(items)?.optional()),
        _ => return None,
    })
}

/// Items of different types become strings.
fn item_schema(items: &[Value]) -> Option<Schema> {
    let (first, others) = items.split_first()?;
    if first.is_null()
        || others
            .iter()
            .any(|it| std::mem::discriminant(it) != std::mem::discriminant(first))
    {
        return Some(Schema::string());
    }

    let schema = schema_of(first);
    match first {
        Value::Map(_) => Some(map_schema(true)),
        Value::Array(_) if others.iter().any(|it| schema_of(it) != schema) => {
            Some(Schema::array(Schema::string().optional()))
        }
        _ => schema,
    }
}

fn convert(value: &Value, schema: &Schema) -> Value {
    match (schema.kind(), value) {
        (Kind::Array(inner), Value::Array(items)) => {
            Value::array(items.iter().map(|it| convert(it, inner)))
        }
        (Kind::Map(_, inner), Value::Map(entries)) => Value::Map(
            entries
                .iter()
                .map(|(name, it)| (name.clone(), convert(it, inner)))
                .collect(),
        ),
        (Kind::String, _) if value.as_str().is_none() => {
            let mut text = String::new();
            print(value, &mut Writer::new(&mut text, &Dialect::SQL));
            Value::String(Text::from(text))
        }
        _ => value.clone(),
    }
}

fn print(value: &Value, out: &mut Writer<'_, String>) {
    let separator = |index: usize| if index == 0 { "" } else { "," };
    match value {
        Value::Array(items) => {
            out.raw("[");
            for (index, item) in items.iter().enumerate() {
                out.raw(separator(index));
                print(item, out);
            }
            out.raw("]");
        }
        Value::Map(entries) => {
            out.raw("{");
            for (index, (name, item)) in entries.iter().enumerate() {
                out.raw(separator(index));
                out.key(name.as_str().unwrap_or_default());
                print(item, out);
            }
            out.raw("}");
        }
        scalar => out.scalar(scalar),
    }
}
