//! From the [`Tree`] of an Avro schema to its [`Node`]s, which have Kafka Connect's schemas.
use super::{
    ALIASES, DEFAULT_NAME, DEFAULT_PRECISION, ENUM, ENUM_DEFAULT, ENUM_DOC, FIELD_DEFAULT,
    FIELD_DOC, FIXED_SIZE, LOGICAL_TYPE, MAP_ENTRY, NAMESPACE, Node, PRECISION, RECORD_DOC, Shape,
    Style, UNION,
    tree::{self, NodeId, Tree},
};
use crate::{
    Error,
    data::{Decimal, Kind, Logical, Schema, Text, Value},
    document::{Content, Json, Members},
};
use std::{collections::HashMap, sync::Arc};

type Result<T> = std::result::Result<T, Error>;

/// Maximum number of nodes and maximum depth, after expanding named types.
const MAX_NODES: usize = 200_000;
const MAX_DEPTH: usize = 200;

/// What schemas get beyond those of Confluent's `AvroData`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Extras {
    None,
    /// The parameters [`ALIASES`] and [`LOGICAL_TYPE`].
    Annotations,
    /// Those, and the defaults of fields that can be null.
    AnnotationsAndDefaults,
}

pub(super) fn convert(tree: &Arc<Tree>, style: Style, extras: Extras) -> Result<Node> {
    if matches!(tree[tree.root].kind, tree::Kind::Null) {
        return Err(Error::schema(
            "null stands alone, and Kafka Connect has no such type",
        ));
    }
    Converter {
        tree,
        named: HashMap::new(),
        style,
        extras,
    }
    .node(tree.root, Usage::default())
}

struct Converter<'a> {
    tree: &'a Arc<Tree>,
    /// `None` while a type is being converted.
    named: HashMap<NodeId, Option<Node>>,
    style: Style,
    extras: Extras,
}

/// What the field or union that uses a type says about it.
#[derive(Clone, Copy, Default)]
struct Usage<'a> {
    optional: bool,
    default: Option<&'a Json>,
}

impl Converter<'_> {
    fn node(&mut self, id: NodeId, usage: Usage<'_>) -> Result<Node> {
        let tree = self.tree;
        let made = match (&tree[id].kind, self.named.get(&id)) {
            (tree::Kind::Union(members), _) => return self.union(members, usage),
            (_, Some(Some(known))) => Ok(known.clone()),
            (_, Some(None)) => node(
                Shape::Json(Arc::clone(tree), id),
                Schema::json().with_optional(false),
                &[],
            ),
            (_, None) => self.define(id),
        };
        self.with_usage(made?, usage)
    }

    fn define(&mut self, id: NodeId) -> Result<Node> {
        let type_ = &self.tree[id];
        if type_.name.is_some() {
            self.named.insert(id, None);
        }

        let made = match &type_.kind {
            tree::Kind::Record { fields, .. } => self.record(type_, fields),
            tree::Kind::Array(items) => self
                .node(*items, Usage::default())
                .and_then(|items| array(&items)),
            tree::Kind::Map(values) => self
                .node(*values, Usage::default())
                .and_then(|values| map(&values)),
            _ => leaf(type_, self.style),
        };

        let made = annotated(
            made?,
            &type_.properties,
            type_.name.as_ref().map(|name| &*name.full),
            self.style,
        )?;
        let made = self.with_annotation(
            made,
            LOGICAL_TYPE,
            type_.properties.text("logicalType").unwrap_or_default(),
        );
        if let Some(slot) = self.named.get_mut(&id) {
            *slot = Some(made.clone());
        }
        Ok(made)
    }

    fn record(&mut self, type_: &tree::Node, fields: &[tree::Field]) -> Result<Node> {
        let mut nodes = Vec::with_capacity(fields.len());
        for field in fields {
            let usage = Usage {
                optional: false,
                default: field.default.as_ref(),
            };
            let node = self
                .node(field.type_, usage)
                .map_err(|error| error.in_field(&field.name))?;
            let node = if self.extras == Extras::AnnotationsAndDefaults {
                self.with_usage(node, usage)?
            } else {
                node
            };
            let node = if self.style.connect_meta_data {
                with_parameters_of(field, node)
            } else {
                node
            };
            nodes.push(self.with_annotation(node, ALIASES, &field.aliases.join(",")));
        }
        record(type_, fields, &nodes, self.style)
    }

    fn with_annotation(&self, mut node: Node, name: &str, value: &str) -> Node {
        if self.extras != Extras::None && !value.is_empty() {
            node.schema = Schema::clone(&node.schema)
                .with_parameter(name, value)
                .into();
        }
        node
    }

    fn union(&mut self, members: &[NodeId], usage: Usage<'_>) -> Result<Node> {
        let tree = self.tree;
        let is_null = |id: &NodeId| matches!(tree[*id].kind, tree::Kind::Null);
        let mut nodes = Vec::with_capacity(members.len());
        for member in members {
            nodes.push(match members.len() {
                1 => self.node(*member, Usage::default())?,
                _ if is_null(member) => node(Shape::Null, Schema::string(), &[])?,
                _ => self.node(
                    *member,
                    Usage {
                        optional: true,
                        default: None,
                    },
                )?,
            });
        }
        self.join(members, &nodes, usage)
    }

    /// Makes a union from the nodes of its members.
    fn join(&self, members: &[NodeId], nodes: &[Node], usage: Usage<'_>) -> Result<Node> {
        let is_null = |node: &Node| matches!(*node.shape, Shape::Null);
        let like = |value: &Node, shape| {
            Ok(Node {
                schema: Arc::clone(&value.schema),
                ..node(shape, Schema::string(), &[value])?
            })
        };

        match nodes {
            [only] => return like(only, Shape::Union(nodes.into())),
            [first, second] if is_null(first) != is_null(second) => {
                let (null, value) = if is_null(first) {
                    (0, second)
                } else {
                    (1, first)
                };
                return like(
                    value,
                    Shape::Optional {
                        null,
                        value: value.clone(),
                    },
                );
            }
            _ => {}
        }

        let mut structure = Schema::structure();
        for (member, node) in members.iter().zip(nodes).filter(|(_, node)| !is_null(node)) {
            let member = &self.tree[*member];
            let name = if self.style.enhanced {
                member.full_name()
            } else {
                member.short_name()
            };
            structure = structure.field(name, Arc::clone(&node.schema));
        }

        let optional = nodes.iter().any(is_null);
        let structure = structure.build().map_err(|error| {
            Error::schema(format!(
                "{error}; with `enhanced.avro.schema.support=true`, the members of a union have \
                 full names"
            ))
        })?;
        let schema = structure.with_name(UNION).with_optional(optional);
        let node = node(
            Shape::Union(nodes.into()),
            schema,
            &nodes.iter().collect::<Vec<_>>(),
        )?;
        self.with_usage(node, Usage { optional, ..usage })
    }

    /// Adds what the usage says: whether the value is optional, and its default.
    fn with_usage(&self, mut node: Node, usage: Usage<'_>) -> Result<Node> {
        if !usage.optional && usage.default.is_none() {
            return Ok(node);
        }
        let mut schema = Schema::clone(&node.schema);
        if usage.default.is_some() && self.style.connect_meta_data && schema.default().is_none() {
            schema = schema.with_parameter(FIELD_DEFAULT, "true");
        }
        let optional = usage.optional || schema.is_optional();
        schema = schema.with_optional(optional);
        if let Some(value) = usage.default.and_then(|json| default(&node, json)) {
            // A default of another type is ignored, as in Java.
            schema = schema.clone().with_default(value).unwrap_or(schema);
        }
        node.schema = schema.into();
        Ok(node)
    }
}

fn node(shape: Shape, schema: Schema, parts: &[&Node]) -> Result<Node> {
    let node_count = parts
        .iter()
        .fold(1, |sum: usize, part| sum.saturating_add(part.node_count));
    let depth = parts
        .iter()
        .map(|part| part.depth)
        .max()
        .unwrap_or_default()
        + 1;
    if node_count > MAX_NODES || depth > MAX_DEPTH {
        return Err(Error::schema(format!(
            "it has more than {MAX_NODES} nodes or {MAX_DEPTH} levels after expanding its named \
             types"
        )));
    }

    Ok(Node {
        shape: shape.into(),
        schema: schema.into(),
        is_entry: false,
        node_count,
        depth,
    })
}

fn record(
    type_: &tree::Node,
    fields: &[tree::Field],
    nodes: &[Node],
    style: Style,
) -> Result<Node> {
    let mut structure = Schema::structure();
    for (field, node) in fields.iter().zip(nodes) {
        structure = structure.field(&*field.name, Arc::clone(&node.schema));
    }

    let mut schema = structure.build()?;
    let own = doc(type_).map(|doc| (RECORD_DOC.into(), doc.into()));
    let of_field = |field: &tree::Field| {
        Some((
            format!("{FIELD_DOC}{}", field.name).into(),
            field.doc.as_deref()?.into(),
        ))
    };
    let docs: Vec<(Text, Text)> = own
        .into_iter()
        .chain(fields.iter().filter_map(of_field))
        .collect();
    if style.connect_meta_data && !docs.is_empty() {
        schema = schema.with_new_parameters(docs);
    }

    node(
        Shape::Record(nodes.into()),
        schema,
        &nodes.iter().collect::<Vec<_>>(),
    )
}

/// A field that uses a named type again can have other parameters for it.
fn with_parameters_of(field: &tree::Field, mut node: Node) -> Node {
    if let Some(parameters) = field
        .properties
        .get("connect.parameters")
        .and_then(Json::as_object)
    {
        let texts = parameters
            .iter()
            .filter_map(|(name, value)| Some((name, value.as_str()?)));
        node.schema = texts
            .fold(Schema::clone(&node.schema), |schema, (name, value)| {
                schema.with_parameter(name, value)
            })
            .into();
    }
    node
}

fn doc(type_: &tree::Node) -> Option<&str> {
    type_.name.as_ref()?.doc.as_deref()
}

fn array(items: &Node) -> Result<Node> {
    let Some((key, value)) = entries(items) else {
        return node(
            Shape::Array(items.clone()),
            Schema::array(Arc::clone(&items.schema)),
            &[items],
        );
    };
    let schema = Schema::map(Arc::clone(&key.schema), Arc::clone(&value.schema));
    node(
        Shape::Entries(key.clone(), value.clone()),
        schema,
        &[key, value],
    )
}

fn map(values: &Node) -> Result<Node> {
    node(
        Shape::Map(values.clone()),
        Schema::map(Schema::string(), Arc::clone(&values.schema)),
        &[values],
    )
}

/// Converts a type that has no types inside.
fn leaf(type_: &tree::Node, style: Style) -> Result<Node> {
    let properties = &type_.properties;
    let (shape, schema) = match &type_.kind {
        tree::Kind::Boolean => (Shape::Boolean, Schema::boolean()),
        tree::Kind::Int => (Shape::Int, int(properties)?),
        tree::Kind::Long if is_logical(properties, "timestamp-millis") => {
            (Shape::Long, Schema::timestamp())
        }
        tree::Kind::Long => (Shape::Long, Schema::int64()),
        tree::Kind::Float => (Shape::Float, Schema::float32()),
        tree::Kind::Double => (Shape::Double, Schema::float64()),
        tree::Kind::Bytes => (Shape::Bytes, bytes(properties)?),
        tree::Kind::String => (Shape::String, Schema::string()),
        tree::Kind::Fixed(size) => (
            Shape::Fixed(*size),
            bytes(properties)?.with_parameter(FIXED_SIZE, size.to_string()),
        ),
        tree::Kind::Enum { symbols, default } => enumeration(type_, symbols, *default, style),
        _ => (Shape::Null, Schema::string().optional()),
    };
    node(shape, schema, &[])
}

fn is_logical(properties: &Members, name: &str) -> bool {
    properties
        .text("logicalType")
        .is_some_and(|it| it.eq_ignore_ascii_case(name))
}

fn int(properties: &Members) -> Result<Schema> {
    if properties.get("logicalType").is_some() {
        return Ok(if is_logical(properties, "date") {
            Schema::date()
        } else if is_logical(properties, "time-millis") {
            Schema::time()
        } else {
            Schema::int32()
        });
    }

    match properties.text("connect.type") {
        None => Ok(Schema::int32()),
        Some("int8") => Ok(Schema::int8()),
        Some("int16") => Ok(Schema::int16()),
        Some(other) => Err(Error::schema(format!(
            "`connect.type` of an int is {other}"
        ))),
    }
}

fn bytes(properties: &Members) -> Result<Schema> {
    if !is_logical(properties, "decimal") {
        return Ok(Schema::bytes());
    }
    let number = |name: &str| properties.get(name).and_then(Json::as_number::<i64>);
    let scale = i32::try_from(number("scale").unwrap_or_default())
        .map_err(|_| Error::schema("the scale of a decimal is too large"))?;
    let schema = Schema::decimal(scale);

    match properties.get("precision") {
        None => Ok(schema),
        Some(precision) => match precision.as_number::<i64>() {
            Some(DEFAULT_PRECISION) => Ok(schema),
            Some(precision) => Ok(schema.with_parameter(PRECISION, precision.to_string())),
            None => Err(Error::schema(format!(
                "the precision of a decimal is {precision}"
            ))),
        },
    }
}

fn enumeration(
    type_: &tree::Node,
    symbols: &[Box<str>],
    default: Option<usize>,
    style: Style,
) -> (Shape, Schema) {
    let mut schema = Schema::string();
    for (text, parameter) in [
        (doc(type_), ENUM_DOC),
        (default.map(|index| &*symbols[index]), ENUM_DEFAULT),
    ] {
        if let (Some(text), true) = (text, style.connect_meta_data) {
            schema = schema.with_parameter(format!("{parameter}{}", type_.short_name()), text);
        }
    }
    let symbols: Box<[Text]> = symbols.iter().map(|symbol| Text::from(&**symbol)).collect();
    let parameter = |symbol: &Text| (format!("{ENUM}.{symbol}").into(), symbol.clone());
    let schema = schema
        .with_parameter(ENUM, type_.full_name())
        .with_new_parameters(symbols.iter().map(parameter));
    (Shape::Enum(symbols), schema)
}

/// Key and value of a record that stands for an entry of a map.
fn entries(items: &Node) -> Option<(&Node, &Node)> {
    let Shape::Record(nodes) = &*items.shape else {
        return None;
    };
    let fields = items.schema.fields()?;
    match (&**nodes, &**fields) {
        ([key, value], [first, second])
            if items.is_entry && first.name == "key" && second.name == "value" =>
        {
            Some((key, value))
        }
        _ => None,
    }
}

/// Adds the properties that Kafka Connect writes into a schema, and the name.
fn annotated(
    mut node: Node,
    properties: &Members,
    full: Option<&str>,
    style: Style,
) -> Result<Node> {
    let mut schema = Schema::clone(&node.schema);
    if let (Some(doc), true) = (properties.text("connect.doc"), style.connect_meta_data) {
        schema = schema.with_doc(doc);
    }

    if let Some(version) = properties.get("connect.version") {
        let number = version.as_number::<i32>();
        let number =
            number.ok_or_else(|| Error::schema(format!("`connect.version` is {version}")))?;
        schema = schema.with_version((number >= 0).then_some(number));
    }

    let parameters = properties
        .get("connect.parameters")
        .and_then(Json::as_object);
    for (name, value) in parameters
        .into_iter()
        .flat_map(Members::iter)
        .filter(|_| style.connect_meta_data)
    {
        let value = value.as_str();
        let value =
            value.ok_or_else(|| Error::schema(format!("the parameter {name} is not a string")))?;
        schema = schema.with_parameter(name, value);
    }

    for (name, value) in properties
        .iter()
        .filter(|(name, _)| name.starts_with("avro"))
    {
        let value = value
            .as_str()
            .map_or_else(|| value.to_compact_text(), str::to_owned);
        schema = schema.with_parameter(name, value);
    }

    let is_decimal = matches!(schema.logical(), Some(Logical::Decimal { .. }));
    let name = match properties.get("connect.name") {
        Some(name) => Some(
            name.as_str()
                .ok_or_else(|| Error::schema(format!("`connect.name` is {name}")))?,
        ),
        None => full.filter(|_| !is_decimal),
    };

    let anonymous = format!("{NAMESPACE}.{DEFAULT_NAME}");
    if let Some(name) = name.filter(|name| !name.starts_with(&anonymous)) {
        if schema.name().is_some_and(|known| known != name) {
            return Err(Error::schema(format!(
                "{name} is also called {}",
                schema.name().unwrap_or_default()
            )));
        }
        schema = schema.with_name(name);
    }

    node.is_entry = full == Some(&format!("{NAMESPACE}.{MAP_ENTRY}"))
        || properties.text("connect.internal.type") == Some(MAP_ENTRY);
    node.schema = schema.into();
    if let Some(value) = properties
        .get("connect.default")
        .and_then(|json| default(&node, json))
    {
        let schema = Schema::clone(&node.schema);
        node.schema = schema.clone().with_default(value).unwrap_or(schema).into();
    }
    Ok(node)
}

/// The value of a default. `None` if it is not of the type.
fn default(node: &Node, json: &Json) -> Option<Value> {
    let latin = |text: &str| {
        text.chars()
            .map(|character| u8::try_from(character).ok())
            .collect::<Option<Vec<u8>>>()
    };
    Some(match (&*node.shape, &json.content) {
        (Shape::Boolean, Content::Boolean(value)) => Value::Boolean(*value),
        (Shape::Int | Shape::Long, _) => integer(&node.schema, json.as_number()?)?,
        (Shape::Float, Content::Number(text) | Content::String(text)) => {
            Value::Float32(text.parse().ok()?)
        }
        (Shape::Double, Content::Number(text) | Content::String(text)) => {
            Value::Float64(text.parse().ok()?)
        }
        (Shape::String | Shape::Enum(_), Content::String(text)) => (&**text).into(),
        (Shape::Bytes | Shape::Fixed(_), Content::String(text)) => match node.schema.logical() {
            Some(Logical::Decimal { scale }) => {
                Decimal::from_signed_bytes(&latin(text)?, scale).into()
            }
            _ => latin(text)?.into(),
        },
        (Shape::Array(items), Content::Array(values)) => Value::Array(
            values
                .iter()
                .map(|value| default(items, value))
                .collect::<Option<_>>()?,
        ),
        (Shape::Map(values), Content::Object(entries)) => {
            let entry = |(name, value): (&str, &Json)| Some((name.into(), default(values, value)?));
            Value::Map(entries.iter().map(entry).collect::<Option<_>>()?)
        }
        (Shape::Entries(keys, values), Content::Array(entries)) => {
            let entry = |entry: &Json| match entry.as_array()? {
                [key, value] => Some((default(keys, key)?, default(values, value)?)),
                _ => None,
            };
            Value::Map(entries.iter().map(entry).collect::<Option<_>>()?)
        }
        (Shape::Record(nodes), Content::Object(values)) => {
            let fields = node.schema.fields()?;
            let field = |(field, node): (&crate::data::Field, &Node)| match values
                .get(field.name.as_str())
            {
                None => Some(field.schema.default().cloned().unwrap_or_default()),
                Some(json) if json.is_null() => Some(Value::Null),
                Some(json) => default(node, json),
            };
            Value::Struct(
                fields
                    .iter()
                    .zip(nodes.iter())
                    .map(field)
                    .collect::<Option<_>>()?,
            )
        }
        (Shape::Optional { .. }, Content::Null) => Value::Null,
        (Shape::Optional { value, .. }, _) => default(value, json)?,
        (Shape::Union(members), _) => match (&**members, node.schema.fields()) {
            ([only], _) => default(only, json)?,
            // A default is one of the first member.
            ([first, ..], Some(fields)) if !matches!(*first.shape, Shape::Null) => {
                let mut row = vec![Value::Null; fields.len()];
                *row.first_mut()? = default(first, json)?;
                Value::Struct(row.into())
            }
            _ => return None,
        },
        _ => return None,
    })
}

/// An integer as the value that the schema says.
pub(super) fn integer(schema: &Schema, number: i64) -> Option<Value> {
    Some(match (schema.logical(), schema.kind()) {
        (Some(Logical::Date), _) => Value::Date(number.try_into().ok()?),
        (Some(Logical::Time), _) => Value::Time(number.try_into().ok()?),
        (Some(Logical::Timestamp), _) => Value::Timestamp(number),
        (_, Kind::Int8) => Value::Int8(number.try_into().ok()?),
        (_, Kind::Int16) => Value::Int16(number.try_into().ok()?),
        (_, Kind::Int32) => Value::Int32(number.try_into().ok()?),
        _ => Value::Int64(number),
    })
}
