//! From Kafka Connect's schemas to Avro's.
use super::{
    DEFAULT_NAME, DEFAULT_PRECISION, ENUM, ENUM_DEFAULT, ENUM_DOC, FIELD_DEFAULT, FIELD_DOC,
    FIXED_SIZE, MAP_ENTRY, NAMESPACE, PRECISION, RECORD_DOC, UNION,
};
use crate::{
    Error,
    data::{Kind, Logical, Schema, Value},
    mapping::{Mapping, scrub_full_name},
    registry::Format,
};
use serde_json::{Map, Value as Json, json};
use std::collections::{HashMap, HashSet};

type Result<T> = std::result::Result<T, Error>;

/// Choices that Confluent's converter has settings for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// Whether Avro schemas have what only Kafka Connect needs, such as versions
    /// (`connect.meta.data`).
    pub connect_meta_data: bool,
    /// Whether enums stay enums, and members of unions have whole names
    /// (`enhanced.avro.schema.support`).
    pub enhanced: bool,
    /// Whether a map with optional strings as keys is a map of Avro (`allow.optional.map.keys`).
    pub optional_map_keys: bool,
}

impl Default for Style {
    fn default() -> Self {
        Self {
            connect_meta_data: true,
            enhanced: false,
            optional_map_keys: false,
        }
    }
}

/// Returns the text of an Avro schema for values of a schema of Kafka Connect.
pub fn from_connect(schema: &Schema, style: Style) -> Result<String> {
    generate(schema, style, Mapping::default())
}

/// Like [`from_connect`]. The names of fields must have been scrubbed already.
pub(crate) fn generate(schema: &Schema, style: Style, mapping: Mapping) -> Result<String> {
    let mut generator = Generator {
        style,
        mapping,
        named: HashMap::new(),
        anonymous: Vec::new(),
        field_types: HashSet::new(),
    };
    Ok(generator.schema(schema, "")?.to_string())
}

struct Generator {
    style: Style,
    mapping: Mapping,
    /// Types that were written already, by their full names. From then on the name is enough.
    named: HashMap<String, Kind>,
    /// The types without a name, in the order of their numbers.
    anonymous: Vec<Schema>,
    /// The names of the schemas that fields have had.
    field_types: HashSet<String>,
}

impl Generator {
    fn schema(&mut self, schema: &Schema, namespace: &str) -> Result<Json> {
        if schema.name() == Some(UNION) {
            let fields = schema.fields().into_iter().flatten();
            let members = fields.map(|field| self.required(&field.schema, namespace));
            let null = schema.is_optional().then(|| Ok(Json::from("null")));
            return null.into_iter().chain(members).collect();
        }
        let required = self.required(schema, namespace)?;
        Ok(match (schema.is_optional(), schema.default()) {
            (false, _) => required,
            (true, Some(_)) if !matches!(schema.kind(), Kind::Struct(_)) => {
                json!([required, "null"])
            }
            (true, _) => json!(["null", required]),
        })
    }

    /// The schema, as if it were not optional.
    fn required(&mut self, schema: &Schema, namespace: &str) -> Result<Json> {
        let name = self.type_name(schema);
        if let Some(name) = &name
            && let Some(reference) = self.reference(name, schema, namespace)?
        {
            return Ok(reference);
        }

        let mut type_ = Map::new();
        let namespace = name.as_ref().map_or(Ok(namespace), |name| {
            self.define(name, schema, namespace, &mut type_)
        })?;
        let kind = match schema.kind() {
            Kind::Int8 | Kind::Int16 | Kind::Int32 => "int",
            Kind::Int64 => "long",
            Kind::Float32 => "float",
            Kind::Float64 => "double",
            Kind::Boolean => "boolean",
            Kind::String if name.is_some() => {
                enumeration(schema, &mut type_);
                "enum"
            }
            Kind::String => "string",
            Kind::Bytes if name.is_some() => {
                type_.insert("size".to_owned(), fixed_size(schema).into());
                "fixed"
            }
            Kind::Bytes => "bytes",
            Kind::Array(items) => {
                type_.insert("items".to_owned(), self.schema(items, namespace)?);
                "array"
            }
            Kind::Map(keys, values) => {
                if self.is_avro_map(keys) {
                    type_.insert("values".to_owned(), self.schema(values, namespace)?);
                    "map"
                } else {
                    type_.insert(
                        "items".to_owned(),
                        self.entry(schema, (keys, values), namespace)?,
                    );
                    "array"
                }
            }
            Kind::Struct(fields) => {
                if let Some(doc) = schema.parameter(RECORD_DOC) {
                    type_.insert("doc".to_owned(), doc.into());
                }
                let field = |field: &crate::data::Field| {
                    let doc = schema.parameter(&format!("{FIELD_DOC}{}", field.name));
                    self.field(&field.name, &field.schema, doc, namespace)
                };
                type_.insert(
                    "fields".to_owned(),
                    fields.iter().map(field).collect::<Result<_>>()?,
                );
                "record"
            }
        };
        self.annotate(schema, &mut type_);
        if type_.is_empty() {
            return Ok(kind.into());
        }

        type_.shift_insert(0, "type".to_owned(), kind.into());
        Ok(type_.into())
    }

    /// Returns the full name of a record, an enum or a fixed type. Those without one are numbered.
    fn type_name(&mut self, schema: &Schema) -> Option<String> {
        let name = match schema.kind() {
            Kind::String if self.style.enhanced => Some(schema.parameter(ENUM)?),
            Kind::Bytes if fixed_size(schema).is_some() => schema.name(),
            Kind::Struct(_) => schema.name(),
            _ => return None,
        };
        if let Some(name) = name {
            return Some(self.scrubbed(name));
        }

        let required = schema.clone().with_optional(false);
        let known = self
            .anonymous
            .iter()
            .position(|it| self.mapping.confluent_text && *it == required);
        let index = known.unwrap_or_else(|| {
            self.anonymous.push(required);
            self.anonymous.len() - 1
        });
        let number = if index > 0 {
            (index + 1).to_string()
        } else {
            String::new()
        };
        Some(format!("{NAMESPACE}.{DEFAULT_NAME}{number}"))
    }

    fn scrubbed(&self, name: &str) -> String {
        if self.mapping.scrub_invalid_names {
            scrub_full_name(name, Format::Avro)
        } else {
            name.to_owned()
        }
    }

    /// Returns what stands for a type that was defined before.
    fn reference(&self, full: &str, schema: &Schema, namespace: &str) -> Result<Option<Json>> {
        let Some(known) = self.named.get(full) else {
            return Ok(None);
        };
        if known != schema.kind() {
            return Err(Error::schema(format!(
                "two different types have the name {full}"
            )));
        }
        let (inner, name) = full.rsplit_once('.').unwrap_or(("", full));
        Ok(Some(if inner == namespace { name } else { full }.into()))
    }

    /// Begins a named type, and returns its namespace.
    fn define<'a>(
        &mut self,
        full: &'a str,
        schema: &Schema,
        namespace: &str,
        type_: &mut Map<String, Json>,
    ) -> Result<&'a str> {
        let (inner, name) = full.rsplit_once('.').unwrap_or(("", full));
        inner
            .split('.')
            .filter(|part| !part.is_empty())
            .chain([name])
            .try_for_each(check)?;
        self.named.insert(full.to_owned(), schema.kind().clone());
        type_.insert("name".to_owned(), name.into());
        if inner != namespace {
            type_.insert("namespace".to_owned(), inner.into());
        }
        Ok(inner)
    }

    /// The record that stands for an entry of a map whose keys are not strings.
    fn entry(
        &mut self,
        map: &Schema,
        (key, value): (&Schema, &Schema),
        namespace: &str,
    ) -> Result<Json> {
        let mut type_ = Map::from_iter([("type".to_owned(), Json::from("record"))]);
        let name = self.scrubbed(map.name().unwrap_or(&format!("{NAMESPACE}.{MAP_ENTRY}")));
        if let Some(reference) = self.reference(&name, map, namespace)? {
            return Ok(reference);
        }
        let inner = self.define(&name, map, namespace, &mut type_)?;
        let fields = [
            self.field("key", key, None, inner)?,
            self.field("value", value, None, inner)?,
        ];
        type_.insert("fields".to_owned(), Json::from_iter(fields));
        if map.name().is_some() {
            type_.insert("connect.internal.type".to_owned(), MAP_ENTRY.into());
        }
        Ok(type_.into())
    }

    fn field(
        &mut self,
        name: &str,
        schema: &Schema,
        doc: Option<&str>,
        namespace: &str,
    ) -> Result<Json> {
        check(name)?;
        let is_repeated = schema
            .name()
            .is_some_and(|name| !self.field_types.insert(name.to_owned()));
        let mut field = json!({ "name": name, "type": self.schema(schema, namespace)? });
        if let Some(doc) = doc {
            field["doc"] = doc.into();
        }

        if let Some(value) = schema.default() {
            if !(self.mapping.confluent_text && self.has_entries(schema, value)) {
                field["default"] = self.default(schema, value, Floats::Widened);
            }
        } else if schema.is_optional() {
            field["default"] = Json::Null;
        }

        if is_repeated
            && self.mapping.confluent_text
            && self.style.connect_meta_data
            && self.type_name(schema).is_some()
            && let Some(parameters) = parameters(schema)
        {
            field["connect.parameters"] = parameters;
        }
        Ok(field)
    }

    fn is_avro_map(&self, keys: &Schema) -> bool {
        *keys.kind() == Kind::String && (!keys.is_optional() || self.style.optional_map_keys)
    }

    /// Whether a default has entries of a map as pairs. That is no valid default of a field.
    fn has_entries(&self, schema: &Schema, value: &Value) -> bool {
        match (schema.kind(), value) {
            (Kind::Map(keys, items), Value::Map(entries)) => entries
                .iter()
                .any(|(_, it)| !self.is_avro_map(keys) || self.has_entries(items, it)),
            (Kind::Array(items), Value::Array(values)) => {
                values.iter().any(|it| self.has_entries(items, it))
            }
            (Kind::Struct(fields), Value::Struct(values)) => fields
                .iter()
                .zip(values)
                .any(|(field, it)| self.has_entries(&field.schema, it)),
            _ => false,
        }
    }

    /// A default as Avro writes it: bytes are text with a character for each byte.
    fn default(&self, schema: &Schema, value: &Value, floats: Floats) -> Json {
        let default = |schema: &Schema, value: &Value| self.default(schema, value, floats);
        let latin = |bytes: &[u8]| {
            Json::from(
                bytes
                    .iter()
                    .map(|byte| char::from(*byte))
                    .collect::<String>(),
            )
        };

        match (schema.kind(), value) {
            (_, Value::Null) => Json::Null,
            (_, Value::Boolean(value)) => (*value).into(),
            (_, Value::Date(number) | Value::Time(number)) => (*number).into(),
            (_, Value::Timestamp(number)) => (*number).into(),
            (_, Value::Float32(number))
                if self.mapping.confluent_text && floats == Floats::Shortest =>
            {
                number.to_string().parse::<f64>().ok().into()
            }
            (_, Value::Float32(number)) => (*number).into(),
            (_, Value::Float64(number)) => (*number).into(),
            (_, Value::String(text)) => text.as_str().into(),
            (_, Value::Bytes(bytes)) => latin(bytes),
            (_, Value::Decimal(decimal)) => latin(&decimal.to_signed_bytes()),
            (Kind::Array(items), Value::Array(values)) => {
                values.iter().map(|it| default(items, it)).collect()
            }
            (Kind::Map(keys, items), Value::Map(entries))
                if self.is_avro_map(keys)
                    || !self.mapping.confluent_text && *keys.kind() == Kind::String =>
            {
                let entry = |(key, value): &(Value, Value)| {
                    (
                        key.as_str().unwrap_or_default().to_owned(),
                        default(items, value),
                    )
                };
                let mut entries: Vec<_> = entries.iter().map(entry).collect();
                if self.mapping.confluent_text {
                    java::sort_in_hash_order(&mut entries, |(key, _)| key.as_str());
                }
                Json::Object(entries.into_iter().collect())
            }
            (Kind::Map(keys, items), Value::Map(entries)) => entries
                .iter()
                .map(|(key, value)| json!([default(keys, key), default(items, value)]))
                .collect(),
            (Kind::Struct(fields), Value::Struct(values)) => {
                let mut values = fields.iter().zip(values);
                if schema.name() == Some(UNION) {
                    return values
                        .next()
                        .map_or(Json::Null, |(field, value)| default(&field.schema, value));
                }
                Json::Object(
                    values
                        .map(|(field, value)| {
                            (field.name.to_string(), default(&field.schema, value))
                        })
                        .collect(),
                )
            }
            (_, number) => number.as_i64().into(),
        }
    }

    /// Adds the properties that bring the schema of Kafka Connect back.
    fn annotate(&self, schema: &Schema, type_: &mut Map<String, Json>) {
        let mut add = |name: &str, value: Json| drop(type_.insert(name.to_owned(), value));
        let logical = schema.logical();
        if let Some(Logical::Decimal { scale }) = logical {
            add("scale", scale.into());
            let precision = schema
                .parameter(PRECISION)
                .and_then(|text| text.parse().ok());
            add("precision", precision.unwrap_or(DEFAULT_PRECISION).into());
        }

        if self.style.connect_meta_data {
            if let Some(doc) = schema.doc() {
                add("connect.doc", doc.into());
            }
            if let Some(version) = schema.version() {
                add("connect.version", version.into());
            }
            if let Some(parameters) = parameters(schema) {
                add("connect.parameters", parameters);
            }

            if let Some(value) = schema
                .default()
                .filter(|_| schema.parameter(FIELD_DEFAULT).is_none())
            {
                add(
                    "connect.default",
                    self.default(schema, value, Floats::Shortest),
                );
            }

            if let Some(name) = schema.name() {
                add("connect.name", name.into());
            }
            match schema.kind() {
                Kind::Int8 => add("connect.type", "int8".into()),
                Kind::Int16 => add("connect.type", "int16".into()),
                _ => {}
            }
        }

        let name = match logical {
            None => None,
            Some(Logical::Decimal { .. }) => Some("decimal"),
            Some(Logical::Date) => Some("date"),
            Some(Logical::Time) => Some("time-millis"),
            Some(Logical::Timestamp) => Some("timestamp-millis"),
        };

        if let Some(name) = name {
            add("logicalType", name.into());
        }
        for (name, value) in schema
            .parameters()
            .iter()
            .filter(|(name, _)| name.starts_with("avro"))
        {
            add(name, value.as_str().into());
        }
    }
}

fn fixed_size(schema: &Schema) -> Option<u64> {
    schema.parameter(FIXED_SIZE)?.parse().ok()
}

fn enumeration(schema: &Schema, type_: &mut Map<String, Json>) {
    let prefix = format!("{ENUM}.");
    let symbols = schema
        .parameters()
        .iter()
        .filter_map(|(name, _)| name.strip_prefix(&prefix));
    type_.insert("symbols".to_owned(), symbols.map(Json::from).collect());
    let short = schema
        .name()
        .and_then(|name| name.rsplit('.').next())
        .unwrap_or_default();
    for (property, parameter) in [("doc", ENUM_DOC), ("default", ENUM_DEFAULT)] {
        if let Some(text) = schema.parameter(&format!("{parameter}{short}")) {
            type_.insert(property.to_owned(), text.into());
        }
    }
}

/// Checks that Avro takes a name.
fn check(name: &str) -> Result<()> {
    let problem = match name.chars().next() {
        None => "Empty name",
        Some(first) if !first.is_ascii_alphabetic() && first != '_' => "Illegal initial character",
        _ if name
            .contains(|character: char| !character.is_ascii_alphanumeric() && character != '_') =>
        {
            "Illegal character in"
        }
        _ => return Ok(()),
    };
    Err(Error::schema(format!("{problem}: {name}")))
}

/// Confluent's converter prints a float in the default of a field as a double.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Floats {
    Shortest,
    Widened,
}

fn parameters(schema: &Schema) -> Option<Json> {
    let kept = schema
        .parameters()
        .iter()
        .filter(|(name, _)| name != FIELD_DEFAULT);
    let kept: Map<String, Json> = kept
        .map(|(name, value)| (name.to_string(), value.as_str().into()))
        .collect();
    (!kept.is_empty()).then(|| kept.into())
}
