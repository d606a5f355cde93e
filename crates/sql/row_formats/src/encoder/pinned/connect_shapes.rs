//! Pure: the shapes of a message of Protobuf or of a JSON Schema, from their schemas in Connect's model.
use super::{
    row_mapping::Mismatch,
    shape::{Digits, Field, Scalar, Shape, ShapeId, Shapes},
};
use schema::{
    data::{Kind, Logical, Schema},
    json_schema::JsonSchema,
    protobuf::{MessageSelector, Nulls, Protobuf},
    registry::{Definition, Format},
};
use std::sync::Arc;

/// The names and parameters that Confluent's converters give to Connect's schemas.
const PROTOBUF_ONEOF: &str = "io.confluent.connect.protobuf.Union";
const PROTOBUF_ENUM: &str = "io.confluent.connect.protobuf.Enum";
const JSON_ONE_OF: &str = "io.confluent.connect.json.OneOf";
const PRECISION: &str = "connect.decimal.precision";

/// Google's messages that have a form of their own in JSON.
const SPECIAL_MESSAGES: [&str; 3] = ["Any", "Duration", "FieldMask"];

/// The schemas that a schema refers to, with their names.
type References = [(String, Arc<Definition>)];

pub(super) fn of_protobuf(
    text: &str,
    used: &References,
    message: Option<&str>,
) -> Result<Shapes, Mismatch> {
    let selector = message.map_or(MessageSelector::At(&[0]), MessageSelector::Named);
    let parsed = Protobuf::parse(text, texts(used), selector, Nulls::Wrapper)?;

    let mut shapes = Shapes::new(Format::Protobuf);
    let mut fields = fields_of(parsed.schema(), &mut shapes);
    // For a `google.protobuf.Value`, JSON's null would be a value.
    for field in &mut fields {
        field.omits_null = true;
    }
    shapes.root = shapes.add(Shape::Record(fields));
    Ok(shapes)
}

pub(super) fn of_json_schema(text: &str, used: &References) -> Result<Shapes, Mismatch> {
    let parsed = JsonSchema::parse(text, texts(used))?;
    let schema = parsed.schema();
    let mut shapes = Shapes::new(Format::Json);

    let mut root = match shape_of(schema, &mut shapes) {
        Shape::Document => Shape::Any,
        shape => shape,
    };
    if let Shape::Record(fields) = &mut root {
        // Connect's model does not tell these from other fields. The validation of each row finds
        // the nested ones.
        let document: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
        let required = document["required"]
            .as_array()
            .map_or(&[][..], Vec::as_slice);
        for field in fields {
            field.is_required = required.iter().any(|it| *it == field.name);
            // Connect's model has each of these as optional, even if it cannot be null.
            field.omits_null |=
                !field.is_required && matches!(shapes[field.shape], Shape::Document);
        }
    }
    shapes.root = shapes.add(root);
    Ok(shapes)
}

fn texts(used: &References) -> impl Iterator<Item = (&str, &str)> {
    used.iter().map(|(name, schema)| (&**name, &*schema.text))
}

fn add(schema: &Schema, shapes: &mut Shapes) -> ShapeId {
    let shape = shape_of(schema, shapes);
    shapes.add(shape)
}

fn shape_of(schema: &Schema, shapes: &mut Shapes) -> Shape {
    let is_protobuf = shapes.format == Format::Protobuf;
    let name = schema.name().unwrap_or_default();

    match schema.kind() {
        _ if schema.is_json() => Shape::Document,
        Kind::Array(items) => Shape::Array(add(items, shapes)),
        Kind::Map(_, values) => Shape::Map(add(values, shapes)),
        Kind::Struct(_) if is_protobuf && SPECIAL_MESSAGES.contains(&name) => Shape::Any,
        Kind::Struct(fields) if !is_protobuf && (name == JSON_ONE_OF || fields.is_empty()) => {
            Shape::Any
        }
        Kind::Struct(_) => Shape::Record(fields_of(schema, shapes)),
        _ if schema.parameter(PROTOBUF_ENUM).is_some() => Shape::Scalar(Scalar::OpenEnum),
        _ if is_protobuf => Shape::Scalar(protobuf_scalar(schema)),
        _ => Shape::Scalar(json_scalar(schema)),
    }
}

fn fields_of(record: &Schema, shapes: &mut Shapes) -> Vec<Field> {
    let mut fields = Vec::new();
    for field in record.fields().into_iter().flat_map(|all| all.iter()) {
        let schema = &*field.schema;
        if schema
            .name()
            .is_some_and(|it| it.starts_with(PROTOBUF_ONEOF))
        {
            fields.extend(fields_of(schema, shapes));
            continue;
        }

        fields.push(Field {
            name: field.name.to_string(),
            shape: add(schema, shapes),
            is_required: false,
            omits_null: shapes.format == Format::Json && !schema.is_optional(),
        });
    }
    fields
}

fn protobuf_scalar(schema: &Schema) -> Scalar {
    match (schema.logical(), schema.kind()) {
        (Some(Logical::Decimal { scale }), _) => {
            let precision = schema.parameter(PRECISION).and_then(|it| it.parse().ok());
            let is_declared = precision.is_some() || scale != 0;
            Scalar::Decimal(is_declared.then_some(Digits { precision, scale }))
        }
        (Some(Logical::Date), _) => Scalar::Date,
        (Some(Logical::Time), _) => Scalar::Time(1),
        (Some(Logical::Timestamp), _) => Scalar::Timestamp(1),
        (None, Kind::Int8 | Kind::Int16 | Kind::Int32) => Scalar::INT,
        // The encoder knows whether it has a sign.
        (None, Kind::Int64) => Scalar::Integer(i64::MIN.into()..=u64::MAX.into()),
        (None, Kind::Float32) => Scalar::Float,
        (None, Kind::Float64) => Scalar::Double,
        (None, Kind::Boolean) => Scalar::Boolean,
        (None, Kind::Bytes) => Scalar::Bytes,
        (None, _) => Scalar::Text,
    }
}

fn json_scalar(schema: &Schema) -> Scalar {
    const MILLI: i128 = 1_000_000;

    match (schema.logical(), schema.kind()) {
        (Some(Logical::Date), _) => Scalar::Date,
        (Some(Logical::Time), _) => Scalar::Time(MILLI),
        (Some(Logical::Timestamp), _) => Scalar::Timestamp(MILLI),
        (Some(Logical::Decimal { .. }), _) | (_, Kind::Float32 | Kind::Float64) => Scalar::Number,
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64) => {
            Scalar::Integer(i128::MIN..=i128::MAX)
        }
        (_, Kind::Boolean) => Scalar::Boolean,
        (_, Kind::Bytes) => Scalar::Bytes,
        _ => Scalar::Text,
    }
}
