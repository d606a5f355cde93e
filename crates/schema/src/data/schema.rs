//! What a value is: a type, whether it may be absent, and what it is called.

use super::{Error, Text, Value};
use base::ColdSort;
use std::{fmt, sync::Arc};

/// Names of the schemas with which Kafka Connect marks logical types.
pub mod names {
    /// The name of the logical type Decimal.
    pub const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
    /// The name of the logical type Date.
    pub const DATE: &str = "org.apache.kafka.connect.data.Date";
    /// The name of the logical type Time.
    pub const TIME: &str = "org.apache.kafka.connect.data.Time";
    /// The name of the logical type Timestamp.
    pub const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";
    /// The name of strings that hold JSON; see [`Schema::json`](super::Schema::json).
    pub const JSON: &str = "mainstem.Json";
    /// The parameter of a decimal's schema that holds its scale.
    pub const SCALE: &str = "scale";
}

/// The type of a value, its name and version, and what stands for an absent one.
///
/// Schemas are built by value and then shared: `Schema::string().optional().into()`.
#[derive(Clone, PartialEq, Eq)]
pub struct Schema {
    kind: Kind,
    optional: bool,
    version: Option<i32>,
    logical: Option<Logical>,
    /// What most schemas of fields do not have.
    more: Option<Box<Details>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Details {
    name: Option<Text>,
    doc: Option<Text>,
    default: Option<Value>,
    parameters: Vec<(Text, Text)>,
}

/// Kafka Connect's types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A signed integer of 8 bits.
    Int8,
    /// A signed integer of 16 bits.
    Int16,
    /// A signed integer of 32 bits.
    Int32,
    /// A signed integer of 64 bits.
    Int64,
    /// A floating-point number of 32 bits.
    Float32,
    /// A floating-point number of 64 bits.
    Float64,
    /// True or false.
    Boolean,
    /// A UTF-8 string.
    String,
    /// A sequence of bytes.
    Bytes,
    /// An array, with the schema of its elements.
    Array(Arc<Schema>),
    /// A map, with the schemas of its keys and values.
    Map(Arc<Schema>, Arc<Schema>),
    /// A struct with these fields.
    Struct(Fields),
}

impl Kind {
    /// The name in Java's `Schema.Type`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Int8 => "INT8",
            Self::Int16 => "INT16",
            Self::Int32 => "INT32",
            Self::Int64 => "INT64",
            Self::Float32 => "FLOAT32",
            Self::Float64 => "FLOAT64",
            Self::Boolean => "BOOLEAN",
            Self::String => "STRING",
            Self::Bytes => "BYTES",
            Self::Array(_) => "ARRAY",
            Self::Map(..) => "MAP",
            Self::Struct(_) => "STRUCT",
        }
    }

    /// Returns whether the type is no array, map or struct.
    pub fn is_primitive(&self) -> bool {
        !matches!(self, Self::Array(_) | Self::Map(..) | Self::Struct(_))
    }
}

/// A type with a meaning beyond its representation. It has a [`Value`] of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    /// A decimal number, represented as bytes.
    Decimal {
        /// The number of digits after the decimal point.
        scale: i32,
    },
    /// Days since 1970-01-01, represented as INT32.
    Date,
    /// Milliseconds since midnight, represented as INT32.
    Time,
    /// Milliseconds since 1970-01-01 in UTC, represented as INT64.
    Timestamp,
}

impl Schema {
    fn of(kind: Kind) -> Self {
        Self {
            kind,
            optional: false,
            version: None,
            logical: None,
            more: None,
        }
    }

    /// Returns the schema of a required INT8.
    pub fn int8() -> Self {
        Self::of(Kind::Int8)
    }

    /// Returns the schema of a required INT16.
    pub fn int16() -> Self {
        Self::of(Kind::Int16)
    }

    /// Returns the schema of a required INT32.
    pub fn int32() -> Self {
        Self::of(Kind::Int32)
    }

    /// Returns the schema of a required INT64.
    pub fn int64() -> Self {
        Self::of(Kind::Int64)
    }

    /// Returns the schema of a required FLOAT32.
    pub fn float32() -> Self {
        Self::of(Kind::Float32)
    }

    /// Returns the schema of a required FLOAT64.
    pub fn float64() -> Self {
        Self::of(Kind::Float64)
    }

    /// Returns the schema of a required BOOLEAN.
    pub fn boolean() -> Self {
        Self::of(Kind::Boolean)
    }

    /// Returns the schema of a required STRING.
    pub fn string() -> Self {
        Self::of(Kind::String)
    }

    /// Returns the schema of required BYTES.
    pub fn bytes() -> Self {
        Self::of(Kind::Bytes)
    }

    /// Returns the schema of a required array.
    pub fn array(items: impl Into<Arc<Schema>>) -> Self {
        Self::of(Kind::Array(items.into()))
    }

    /// Returns the schema of a required map.
    pub fn map(keys: impl Into<Arc<Schema>>, values: impl Into<Arc<Schema>>) -> Self {
        Self::of(Kind::Map(keys.into(), values.into()))
    }

    /// Begins a struct. Its fields keep the order in which they are added.
    pub fn structure() -> StructBuilder {
        StructBuilder { fields: Vec::new() }
    }

    /// A number with `scale` digits behind its point.
    pub fn decimal(scale: i32) -> Self {
        Self::bytes()
            .with_name(names::DECIMAL)
            .with_version(1)
            .with_parameter(names::SCALE, scale.to_string())
    }

    /// Returns the schema of a required [`Logical::Date`].
    pub fn date() -> Self {
        Self::int32().with_name(names::DATE).with_version(1)
    }

    /// Returns the schema of a required [`Logical::Time`].
    pub fn time() -> Self {
        Self::int32().with_name(names::TIME).with_version(1)
    }

    /// Returns the schema of a required [`Logical::Timestamp`].
    pub fn timestamp() -> Self {
        Self::int64().with_name(names::TIMESTAMP).with_version(1)
    }

    /// Returns the schema of an optional string that holds JSON, with bytes in Base64.
    ///
    /// It stands for what no other schema can describe: a type inside itself, or a value of any
    /// type.
    pub fn json() -> Self {
        Self::string().with_name(names::JSON).optional()
    }

    /// Returns whether the values are strings that hold JSON; see [`Schema::json`].
    pub fn is_json(&self) -> bool {
        matches!(self.kind, Kind::String) && self.name() == Some(names::JSON)
    }

    /// Another type with the name, version, doc and parameters of this schema. It is required and
    /// has no default.
    pub fn with_kind(&self, kind: Kind) -> Self {
        let more = self.more.as_ref().map(|more| {
            Box::new(Details {
                default: None,
                ..(**more).clone()
            })
        });
        let mut schema = Self {
            kind,
            optional: false,
            version: self.version,
            logical: None,
            more,
        };
        schema.logical = schema.find_logical();
        schema.forget_empty()
    }

    /// Allows null.
    pub fn optional(self) -> Self {
        self.with_optional(true)
    }

    /// Sets whether null is allowed.
    pub fn with_optional(mut self, optional: bool) -> Self {
        self.optional = optional;
        self
    }

    /// Sets or removes the version.
    pub fn with_version(mut self, version: impl Into<Option<i32>>) -> Self {
        self.version = version.into();
        self
    }

    /// Names the schema. The names in [`names`] give it their meaning.
    pub fn with_name(mut self, name: impl Into<Text>) -> Self {
        self.more().name = Some(name.into());
        self.logical = self.find_logical();
        self
    }

    /// Sets the documentation.
    pub fn with_doc(mut self, doc: impl Into<Text>) -> Self {
        self.more().doc = Some(doc.into());
        self
    }

    /// Sets a parameter, in place of an older one with this name.
    pub fn with_parameter(mut self, name: impl Into<Text>, value: impl Into<Text>) -> Self {
        let name = name.into();
        let value = value.into();
        let parameters = &mut self.more().parameters;
        match parameters.iter_mut().find(|(known, _)| *known == name) {
            Some((_, old)) => *old = value,
            None => parameters.push((name, value)),
        }
        self.logical = self.find_logical();
        self
    }

    /// Adds parameters whose names it does not have yet.
    pub(crate) fn with_new_parameters(
        mut self,
        parameters: impl IntoIterator<Item = (Text, Text)>,
    ) -> Self {
        self.more().parameters.extend(parameters);
        self
    }

    /// Sets what stands for an absent value.
    pub fn with_default(mut self, value: impl Into<Value>) -> Result<Self, Error> {
        let value = value.into();
        self.validate(&value)
            .map_err(|error| Error::InvalidDefault(error.into()))?;
        self.more().default = Some(value).filter(|value| !value.is_null());
        Ok(self)
    }

    /// The same schema without a default.
    pub fn without_default(mut self) -> Self {
        if let Some(more) = &mut self.more {
            more.default = None;
        }
        self.forget_empty()
    }

    fn more(&mut self) -> &mut Details {
        self.more.get_or_insert_default()
    }

    /// Equal schemas must have equal fields.
    fn forget_empty(mut self) -> Self {
        self.more = self.more.filter(|more| **more != Details::default());
        self
    }

    fn find_logical(&self) -> Option<Logical> {
        let logical = match (self.name()?, &self.kind) {
            (names::DATE, Kind::Int32) => Logical::Date,
            (names::TIME, Kind::Int32) => Logical::Time,
            (names::TIMESTAMP, Kind::Int64) => Logical::Timestamp,
            (names::DECIMAL, Kind::Bytes) => Logical::Decimal {
                scale: self.parameter(names::SCALE)?.parse().ok()?,
            },
            _ => return None,
        };
        Some(logical)
    }

    /// Returns the type.
    pub fn kind(&self) -> &Kind {
        &self.kind
    }

    /// The meaning that the schema's name gives to its type.
    pub fn logical(&self) -> Option<Logical> {
        self.logical
    }

    /// Returns whether null is allowed.
    pub fn is_optional(&self) -> bool {
        self.optional
    }

    /// Returns the name, if the schema has one.
    pub fn name(&self) -> Option<&str> {
        self.more.as_ref()?.name.as_deref()
    }

    /// Returns the version, if the schema has one.
    pub fn version(&self) -> Option<i32> {
        self.version
    }

    /// Returns the documentation, if the schema has any.
    pub fn doc(&self) -> Option<&str> {
        self.more.as_ref()?.doc.as_deref()
    }

    /// Returns the default value, which is never null.
    pub fn default(&self) -> Option<&Value> {
        self.more.as_ref()?.default.as_ref()
    }

    /// Returns the names and values of all parameters, in the order in which they were set.
    pub fn parameters(&self) -> &[(Text, Text)] {
        self.more.as_ref().map_or(&[], |more| &more.parameters)
    }

    /// Returns the value of a parameter.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters()
            .iter()
            .find(|(known, _)| *known == name)
            .map(|(_, value)| value.as_str())
    }

    /// The fields of a struct; `None` for any other type.
    pub fn fields(&self) -> Option<&Fields> {
        match &self.kind {
            Kind::Struct(fields) => Some(fields),
            _ => None,
        }
    }

    /// The field of a struct with this name.
    pub fn field(&self, name: &str) -> Option<&Field> {
        self.fields()?.named(name)
    }

    /// Whether both are the same schema. Cheap for schemas that are shared.
    pub fn same(left: &Arc<Self>, right: &Arc<Self>) -> bool {
        Arc::ptr_eq(left, right) || left == right
    }
}

impl fmt::Debug for Schema {
    /// As Java prints it: `Schema{INT32}`, `Schema{name:STRUCT}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => write!(f, "Schema{{{name}:{}}}", self.kind.name()),
            None => write!(f, "Schema{{{}}}", self.kind.name()),
        }
    }
}

/// A named part of a struct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// The name, unique within its struct.
    pub name: Text,
    /// The position of its value in [`Value::Struct`].
    pub index: usize,
    /// The schema of its values.
    pub schema: Arc<Schema>,
}

/// The fields of a struct, by position and by name.
#[derive(Clone, Debug)]
pub struct Fields {
    list: Arc<[Field]>,
    /// Positions in the order of the names. Empty when there are so few that looking at all is
    /// quicker.
    by_name: Arc<[u32]>,
}

impl Fields {
    const MAX_LINEAR_SEARCH: usize = 8;

    fn new(list: Vec<(Text, Arc<Schema>)>) -> Result<Self, Error> {
        let list: Arc<[Field]> = (list.into_iter().enumerate())
            .map(|(index, (name, schema))| Field {
                name,
                index,
                schema,
            })
            .collect();

        let mut by_name: Vec<u32> = (0..).take(list.len()).collect();
        let name = |index: u32| &list[index as usize].name;
        by_name.cold_sort_by(|&left, &right| name(left).cmp(name(right)));
        if let Some(pair) = by_name
            .windows(2)
            .find(|pair| name(pair[0]) == name(pair[1]))
        {
            return Err(Error::DuplicateField(name(pair[0]).to_string()));
        }

        if list.len() <= Self::MAX_LINEAR_SEARCH {
            by_name.clear();
        }
        Ok(Self {
            list,
            by_name: by_name.into(),
        })
    }

    /// Returns the field with this name.
    pub fn named(&self, name: &str) -> Option<&Field> {
        if self.by_name.is_empty() {
            return self.list.iter().find(|field| field.name == name);
        }
        let position = self
            .by_name
            .binary_search_by(|&index| {
                self.list[index as usize]
                    .name
                    .as_utf8()
                    .cmp(name.as_bytes())
            })
            .ok()?;
        self.list.get(self.by_name[position] as usize)
    }
}

impl std::ops::Deref for Fields {
    type Target = [Field];
    fn deref(&self) -> &[Field] {
        &self.list
    }
}

impl<'a> IntoIterator for &'a Fields {
    type Item = &'a Field;
    type IntoIter = std::slice::Iter<'a, Field>;
    fn into_iter(self) -> Self::IntoIter {
        self.list.iter()
    }
}

impl PartialEq for Fields {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.list, &other.list) || self.list == other.list
    }
}

impl Eq for Fields {}

/// Collects the fields of a struct.
#[derive(Clone, Debug)]
#[must_use]
pub struct StructBuilder {
    fields: Vec<(Text, Arc<Schema>)>,
}

impl StructBuilder {
    /// Adds fields of another struct.
    pub fn fields<'a>(mut self, fields: impl IntoIterator<Item = &'a Field>) -> Self {
        self.fields.extend(
            fields
                .into_iter()
                .map(|field| (field.name.clone(), Arc::clone(&field.schema))),
        );
        self
    }

    /// Adds a field.
    pub fn field(mut self, name: impl Into<Text>, schema: impl Into<Arc<Schema>>) -> Self {
        self.fields.push((name.into(), schema.into()));
        self
    }

    /// Fails when two fields have the same name.
    pub fn build(self) -> Result<Schema, Error> {
        Ok(Schema::of(Kind::Struct(Fields::new(self.fields)?)))
    }

    /// Builds a struct with the name, version, doc and parameters of another schema.
    pub fn build_like(self, other: &Schema) -> Result<Schema, Error> {
        Ok(other.with_kind(Kind::Struct(Fields::new(self.fields)?)))
    }
}
