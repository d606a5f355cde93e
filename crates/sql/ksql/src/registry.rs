//! What a statement takes from a schema registry, and what it adds there.
//!
//! A statement may leave out the columns of a topic whose schema is registered: [`with_columns`]
//! adds them. Columns that a statement does declare are registered by [`register`], as ksqlDB does
//! it, before the first record comes.
use config::policy::Notice;
use ksql_plan::{
    catalogue::{Feature, Format, FormatInfo, Formats, READER_SCHEMA_ID, Schema, SourceProperties},
    plan::{DdlCommand, Plan, Settings},
    text::{
        Column, ColumnRole, Error, Field, Location, ParsedStatement, SourceKind, SqlType, Statement,
    },
};
use ksql_topology::format::{Codec, Topic, format_of, schema_codec};
use schema::{
    SchemaId,
    data::{Kind, Logical, Schema as DataSchema},
    registry::Registry,
};
use std::sync::Arc;

type Result<T> = std::result::Result<T, Error>;

/// Adds the columns of a CREATE STREAM or CREATE TABLE that the registry knows and the statement
/// does not name.
///
/// Statements that need none come back as they are.
pub fn with_columns(
    parsed: &ParsedStatement,
    settings: &Settings,
    registry: &Arc<dyn Registry>,
) -> Result<ParsedStatement> {
    let mut parsed = parsed.clone();
    if let Statement::CreateSource(create) = &mut parsed.statement {
        let properties = SourceProperties::read(&create.properties, false)?;
        let Some(topic) = &properties.topic else {
            return Ok(parsed);
        };

        for is_key in [true, false] {
            let (part, id, given) = if is_key {
                ("key", properties.key_schema_id, &properties.key_format)
            } else {
                (
                    "value",
                    properties.value_schema_id,
                    &properties.value_format,
                )
            };

            let info = given.clone().or(settings.format(part)?);
            let Some(info) = info.filter(|info| info.format.infers_schema()) else {
                continue;
            };

            let info = SourceProperties::with_options(&create.properties, part, info)?;
            let is_of_part = |column: &Column| match column.role {
                ColumnRole::Key | ColumnRole::PrimaryKey => is_key,
                ColumnRole::Value => !is_key,
                ColumnRole::Headers(_) => false,
            };
            if create.columns.iter().any(is_of_part) {
                continue;
            }

            let topic = Topic {
                registry: Some(registry),
                name: topic,
                is_key,
            };
            let is_debezium = create.properties.iter().any(|it| it.name == "ENVELOPE");
            let bare = is_key && !is_debezium && info.format.wraps_and_unwraps()
                || !is_key && properties.value_feature == Some(Feature::UnwrapSingles);
            let mut found = columns(topic, &info, id, bare, create.kind)?;
            if info.is_debezium() {
                found = changed_columns(&found, &create.columns)?;
            }

            let at = if is_key { 0 } else { create.columns.len() };
            create.columns.splice(at..at, found);
        }
    }
    Ok(parsed)
}

/// Returns the columns in the field `after` of Debezium's change events, without those of the key.
fn changed_columns(event: &[Column], key: &[Column]) -> Result<Vec<Column>> {
    let after = event
        .iter()
        .find(|column| column.name.eq_ignore_ascii_case("after"));
    let Some(
        after @ Column {
            kind: ksql_plan::text::SqlType::Struct(fields),
            ..
        },
    ) = after
    else {
        return Err(Error::new(
            "ENVELOPE needs a schema with the field `after` in the Schema Registry, or a list \
             of columns.",
        ));
    };

    let values = fields
        .iter()
        .filter(|field| key.iter().all(|column| column.name != field.name));
    Ok(values
        .map(|field| Column {
            name: field.name.clone(),
            kind: field.kind.clone(),
            ..after.clone()
        })
        .collect())
}

fn columns(
    topic: Topic<'_>,
    info: &FormatInfo,
    id: Option<i32>,
    bare: bool,
    kind: SourceKind,
) -> Result<Vec<Column>> {
    let Topic {
        registry: Some(registry),
        name,
        is_key,
    } = topic
    else {
        return Ok(Vec::new());
    };

    let Some(language) = format_of(info.format) else {
        return Ok(Vec::new());
    };
    let part = if is_key { "key" } else { "value" };
    let missing = |reason: &schema::Error| {
        Error::new(format!(
            "Schema for message {part}s on topic '{name}' does not exist in the Schema Registry."
        ))
        .hint(Some(reason.to_string()))
    };
    let found = match id {
        Some(id) => Ok(id),
        None => registry
            .latest(&format!("{name}-{part}"))
            .map(|latest| latest.id),
    };
    let id_found = match found {
        Ok(id) => id,
        // The planner says what a table needs.
        Err(schema::Error::NotFound(_)) if kind == SourceKind::Table && !is_key => {
            return Ok(Vec::new());
        }
        Err(error @ schema::Error::NotFound(_)) => return Err(missing(&error)),
        Err(error) => return Err(error.into()),
    };

    if let Some(found) = registry
        .schema(id_found)
        .ok()
        .filter(|found| found.format != language)
    {
        let (part, property) = if is_key {
            ("Key", "KEY")
        } else {
            ("Value", "VALUE")
        };
        return Err(Error::new(format!(
            "{part} schema is not in the expected format. You may want to set {property}_FORMAT \
             to '{}'.\ntopic: {name}\nexpected format: {}\nactual format from Schema Registry: \
             {}",
            found.format, language, found.format,
        )));
    }

    let codec = schema_codec(info, language, registry, is_key);
    let schema = codec.schema(id_found).map_err(|error| match error {
        schema::Error::NotFound(_) => missing(&error),
        schema::Error::Unreachable { .. } | schema::Error::Refused { .. } => error.into(),
        other => Error::new(format!(
            "The schema for message {part}s on topic '{name}' cannot be used: {other}"
        )),
    })?;

    let role = match (is_key, kind) {
        (false, _) => ColumnRole::Value,
        (true, SourceKind::Stream) => ColumnRole::Key,
        (true, SourceKind::Table) => ColumnRole::PrimaryKey,
    };

    // The names of a schema that is asked for by its id are kept as they are.
    let upper = id.is_none();
    let column = |name: String, kind| Column {
        name,
        kind,
        role: role.clone(),
        at: Location::default(),
    };

    if bare {
        let name = if is_key { "ROWKEY" } else { "ROWVAL" };
        let kind = sql_type(&schema, upper).ok_or_else(|| {
            Error::new(format!(
                "Unsupported type in the schema for message {part}s: {schema}"
            ))
        })?;
        return Ok(vec![column(name.to_owned(), kind)]);
    }

    let Some(fields) = schema.fields() else {
        return Err(Error::new(
            "Schema returned from schema registry is anonymous type. To use this schema with \
             ksqlDB, set 'WRAP_SINGLE_VALUE=false' in the WITH clause properties.",
        ));
    };

    // Columns of a type that SQL does not have are left out.
    let found = fields.iter().filter_map(|field| {
        Some(column(
            cased(&field.name, upper),
            sql_type(&field.schema, upper)?,
        ))
    });
    let found: Vec<Column> = found.collect();

    if found.is_empty() {
        return Err(Error::new(format!(
            "Schema for message {part}s on topic '{name}' cannot be used: Schema does not \
             include any columns with types that ksqlDB supports."
        )));
    }
    Ok(found)
}

/// Names the parts whose columns a statement has taken from the first of several messages. ksqlDB
/// refuses that.
pub fn message_notices(
    declared: &[Column],
    formats: &Formats,
    registry: &Arc<dyn Registry>,
) -> Vec<Notice> {
    /// The message indexes of an empty record of a file's second message.
    const SECOND_MESSAGE: [u8; 2] = [2, 2];
    let notice = |(part, info): (&str, &FormatInfo)| {
        let is_inferred = declared
            .iter()
            .all(|it| (it.role == ColumnRole::Value) == (part == "KEY"));
        (is_inferred
            && info.format == Format::Protobuf
            && !info.properties.contains_key("fullSchemaName"))
        .then_some(())?;

        let mut record = Vec::new();
        SchemaId::Id(info.reader_schema_id()?).write(&mut record);
        record.extend(SECOND_MESSAGE);
        schema_codec(info, format_of(info.format)?, registry, false)
            .decode(&record.into())
            .ok()?;

        let reason = format!(
            "the columns are those of its first message; {part}_SCHEMA_FULL_NAME chooses another"
        );
        Some(Notice::new("the rest of the schema", reason))
    };
    [
        ("KEY", &formats.key_format),
        ("VALUE", &formats.value_format),
    ]
    .into_iter()
    .filter_map(notice)
    .collect()
}

/// Stores with a new stream or table which schemas its topic has now.
pub fn note_reader_schemas(plan: &mut Plan, registry: &dyn Registry) -> Result<()> {
    let (Some(DdlCommand::CreateStream(create) | DdlCommand::CreateTable(create)), None) =
        (&mut plan.ddl_command, &plan.query_plan)
    else {
        return Ok(());
    };

    let Formats {
        key_format,
        value_format,
        ..
    } = &mut create.formats;
    for (part, info) in [("key", key_format), ("value", value_format)] {
        if !matches!(info.format, Format::Avro | Format::Protobuf) {
            continue;
        }
        let subject = format!("{}-{part}", create.topic_name);
        match registry.latest(&subject) {
            Ok(latest) => drop(
                info.properties
                    .insert(READER_SCHEMA_ID.to_owned(), latest.id.to_string()),
            ),
            Err(schema::Error::NotFound(_)) => {}
            // Unlike an outage, a missing right does not pass, and the records can be read without
            // the subject.
            Err(
                error @ schema::Error::Refused {
                    code: 401 | 403 | 40100..40400,
                    ..
                },
            ) => {
                tracing::warn!("the fields of {subject} are found only by their names: {error}");
            }
            Err(error) => {
                return Err(Error::new(format!(
                    "Could not get latest schema for subject {subject}: {error}"
                )));
            }
        }
    }
    Ok(())
}

/// Checks that the columns of a query are the first ones of the schemas that it names by their ids.
pub fn check_schema_ids(plan: &Plan, registry: &Arc<dyn Registry>) -> Result<()> {
    let (Some(create), Some(_)) = (plan.created(), &plan.query_plan) else {
        return Ok(());
    };
    let Formats {
        key_format,
        value_format,
        key_features,
        value_features,
    } = &create.formats;

    for (part, info, features, own) in [
        (
            "key",
            key_format,
            key_features,
            create.schema.key().collect::<Vec<_>>(),
        ),
        (
            "value",
            value_format,
            value_features,
            create.schema.value().collect(),
        ),
    ] {
        let Some(id) = info
            .properties
            .get("schemaId")
            .and_then(|id| id.parse().ok())
        else {
            continue;
        };

        if !info.format.infers_schema() {
            let part = part.to_uppercase();
            let format = info.format;
            return Err(Error::new(format!(
                "{part}_FORMAT should support schema inference when {part}_SCHEMA_ID is \
                 provided. Current format is {format}."
            )));
        }

        let topic = Topic {
            registry: Some(registry),
            name: &create.topic_name,
            is_key: part == "key",
        };
        let bare = features.contains(&Feature::UnwrapSingles);
        let registered = columns(topic, info, Some(id), bare, SourceKind::Stream)?;
        let differs = |(index, column): &(usize, &Column)| {
            registered
                .get(*index)
                .is_none_or(|it| it.kind != column.kind || !bare && it.name != column.name)
        };
        let changed: Vec<Column> = own
            .into_iter()
            .enumerate()
            .filter(differs)
            .map(|(_, it)| it.clone())
            .collect();

        if !changed.is_empty() {
            let registered = registered
                .into_iter()
                .map(|it| Column {
                    role: ColumnRole::Value,
                    ..it
                })
                .collect();
            return Err(Error::new(format!(
                "The following {part} columns are changed, missing or reordered: [{}]. Schema \
                 from schema registry is [{}]",
                Schema(changed),
                Schema(registered)
            )));
        }
    }
    Ok(())
}

fn cased(name: &str, upper: bool) -> String {
    if upper {
        name.to_uppercase()
    } else {
        name.to_owned()
    }
}

/// The type of a column that holds values of a schema.
pub fn sql_type(schema: &DataSchema, upper: bool) -> Option<SqlType> {
    Some(match (schema.logical(), schema.kind()) {
        (Some(Logical::Date), _) => SqlType::Date,
        (Some(Logical::Time), _) => SqlType::Time,
        (Some(Logical::Timestamp), _) => SqlType::Timestamp,
        (Some(Logical::Decimal { scale }), _) => {
            let precision = schema
                .parameter("connect.decimal.precision")
                .and_then(|text| text.parse().ok());
            let scale = u32::try_from(scale).ok()?;

            // JDBC sources give a `numeric` without a precision 127 places.
            let default = if scale > 64 { scale + 32 } else { 64 };
            SqlType::Decimal {
                precision: precision.unwrap_or(default),
                scale,
            }
        }
        (_, Kind::Boolean) => SqlType::Boolean,
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32) => SqlType::Integer,
        (_, Kind::Int64) => SqlType::Bigint,
        (_, Kind::Float32 | Kind::Float64) => SqlType::Double,
        (_, Kind::String) => SqlType::String,
        (_, Kind::Bytes) => SqlType::Bytes,
        (_, Kind::Array(items)) => SqlType::array(sql_type(items, upper)?),
        (_, Kind::Map(keys, values)) => {
            let is_scalar = !matches!(
                keys.kind(),
                Kind::Array(_) | Kind::Map(..) | Kind::Struct(_)
            );
            SqlType::map(
                is_scalar.then_some(SqlType::String)?,
                sql_type(values, upper)?,
            )
        }
        (_, Kind::Struct(fields)) => {
            let field = |field: &schema::data::Field| {
                Some(Field {
                    name: cased(&field.name, upper),
                    kind: sql_type(&field.schema, upper)?,
                })
            };
            let fields: Vec<Field> = fields.iter().filter_map(field).collect();
            SqlType::Struct(fields.into())
        }
    })
}

/// Registers the schemas of what a plan creates.
///
/// Topics of others keep the schema that they have. A query registers its own as a new version.
pub fn register(plan: &Plan, registry: &Arc<dyn Registry>) -> Result<()> {
    for codec in unregistered(plan, registry)? {
        codec.register().map_err(|error| {
            Error::new(format!(
                "Could not register schema for topic: {}",
                error.message
            ))
        })?;
    }
    Ok(())
}

/// What [`register`] has to register.
pub fn unregistered(plan: &Plan, registry: &Arc<dyn Registry>) -> Result<Vec<Codec>> {
    let mut found = Vec::new();
    let Some(create) = plan.created() else {
        return Ok(found);
    };

    let Formats {
        key_format,
        value_format,
        key_features,
        value_features,
    } = &create.formats;

    for (is_key, info, features, columns) in [
        (true, key_format, key_features, create.schema.key_fields()),
        (false, value_format, value_features, create.schema.fields()),
    ] {
        if columns.is_empty() || format_of(info.format).is_none() || value_format.is_debezium() {
            continue;
        }
        let topic = Topic {
            registry: Some(registry),
            name: &create.topic_name,
            is_key,
        };
        let subject = format!(
            "{}-{}",
            create.topic_name,
            if is_key { "key" } else { "value" }
        );
        match registry.latest(&subject) {
            Ok(_) if !create.derived => continue,
            Ok(_) | Err(schema::Error::NotFound(_)) => {}
            Err(error) => return Err(Error::new(error.to_string())),
        }

        let codec = Codec::for_topic(info, features, columns, topic);
        found.push(codec.map_err(|error| {
            Error::new(format!(
                "Could not register schema for topic: {}",
                error.message
            ))
        })?);
    }
    Ok(found)
}
