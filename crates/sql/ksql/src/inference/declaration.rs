//! Writes the CREATE STREAM for a topic, from its registered schemas or else from a sample. Calls
//! block on the registry.
use super::columns;
use crate::registry::sql_type;
use ksql_plan::{
    catalogue::{Format, FormatInfo, is_system_column},
    inferred::column_name,
    text::{Error, Field, SqlType, quoted_if_needed},
};
use ksql_topology::format::schema_codec;
use schema::{
    Codec, SchemaId,
    data::Schema,
    registry::{self, Registry},
};
use std::sync::Arc;
use streams::InputRecord;

/// `advised` replaces the type of values that have no registered schema.
pub(super) fn of(
    name: &str,
    topic: &str,
    sample: &[InputRecord],
    registry: Option<&Arc<dyn Registry>>,
    advised: Option<&SqlType>,
) -> Result<String, Error> {
    let mut key = Columns::default();
    let mut value = Columns::default();
    let mut properties = format!("KAFKA_TOPIC='{topic}'");
    for (part, is_key) in [("KEY", true), ("VALUE", false)] {
        let columns = if is_key { &mut key } else { &mut value };
        let parts = sample.iter().filter_map(|it| {
            if is_key {
                it.key.as_deref()
            } else {
                it.value.as_deref()
            }
        });

        let parts: Vec<&[u8]> = parts.collect();
        if let Some(registry) = registry
            && let Some(found) = registered(registry, topic, is_key, &parts, columns)?
        {
            properties += &found;
            continue;
        }

        if sample.is_empty() && !is_key && advised.is_none() {
            return Err(Error::new(format!(
                "{name} does not exist. The topic '{topic}' has neither records nor a schema \
                 yet, so declare its columns with CREATE SOURCE, or ksqlDB's CREATE STREAM."
            )));
        }

        let (format, kind) = match advised {
            Some(kind) if !is_key => (Format::Json, kind.clone()),
            _ => columns::infer(&parts),
        };
        properties += &format!(", {part}_FORMAT='{format}'");
        match kind {
            _ if is_key && parts.is_empty() => {}
            _ if is_key => columns.listed.push(field(ROWKEY, kind)),
            SqlType::Struct(fields) => columns.listed = fields.to_vec(),
            _ => {
                columns.listed.push(field("ROWVAL", kind));
                properties += if format == Format::Json {
                    UNWRAPPED
                } else {
                    ""
                };
            }
        }
    }

    resolve_clashes(&mut key, &mut value);
    let columns = Vec::from_iter(key.definitions(" KEY").chain(value.definitions("")));
    let columns = if columns.is_empty() {
        String::new()
    } else {
        format!(" ({})", columns.join(", "))
    };
    Ok(format!(
        "CREATE STREAM {}{columns} WITH ({properties});",
        quoted_if_needed(name)
    ))
}

const UNWRAPPED: &str = ", WRAP_SINGLE_VALUE=false";
const ROWKEY: &str = "ROWKEY";

/// The columns of the keys, or those of the values.
#[derive(Default)]
struct Columns {
    listed: Vec<Field>,
    /// What CREATE STREAM takes from a schema if none is listed. It turns their names to upper case.
    implied: Vec<Field>,
}

impl Columns {
    fn has(&self, name: &str) -> bool {
        if self.listed.is_empty() {
            return self
                .implied
                .iter()
                .any(|it| it.name.to_ascii_uppercase() == name);
        }
        self.listed.iter().any(|it| it.name == name)
    }

    fn definitions(&self, role: &str) -> impl Iterator<Item = String> {
        let definition =
            move |it: &Field| format!("{} {}{role}", quoted_if_needed(&it.name), it.kind);
        self.listed.iter().map(definition)
    }
}

fn field(name: &str, kind: SqlType) -> Field {
    Field {
        name: name.to_owned(),
        kind,
    }
}

/// Lists the fields of a schema in another case, if their usual names are reserved or taken.
fn resolve_clashes(key: &mut Columns, value: &mut Columns) {
    let names = || value.implied.iter().map(|it| it.name.as_str());
    let is_taken = |name: &str| {
        let upper = name.to_ascii_uppercase();
        is_system_column(&upper)
            || (upper == ROWKEY && key.has(ROWKEY))
            || names().any(|other| other != name && other.eq_ignore_ascii_case(name))
    };
    if names().any(is_taken) {
        let renamed = |it: &Field| field(&column_name(&it.name, names()), it.kind.clone());
        value.listed = value.implied.iter().map(renamed).collect();
    }

    // A key in Protobuf has a column for each field, and the value often repeats those.
    if key
        .implied
        .iter()
        .any(|it| value.has(&it.name.to_ascii_uppercase()))
    {
        let renamed = |it: &Field| field(&it.name.to_ascii_lowercase(), it.kind.clone());
        key.listed = key.implied.iter().map(renamed).collect();
    }
}

/// Returns the properties for keys or values that have a schema in the registry. Adds columns if
/// CREATE STREAM would infer others.
fn registered(
    registry: &Arc<dyn Registry>,
    topic: &str,
    is_key: bool,
    sample: &[&[u8]],
    columns: &mut Columns,
) -> Result<Option<String>, Error> {
    let ids = sample
        .iter()
        .rev()
        .filter_map(|bytes| SchemaId::split(bytes))
        .map(|(id, _)| id);
    let named = { ids }.find(|id| id.number().is_none_or(|number| number > 0));
    if named.is_none() && !sample.is_empty() {
        return Ok(None);
    }

    let part = if is_key { "KEY" } else { "VALUE" };
    let latest = found(registry.latest(&format!("{topic}-{}", part.to_lowercase())))?
        .map(|latest| latest.id);

    // Numbers of eight bytes begin like an id.
    let named = named
        .and_then(|id| id.number())
        .filter(|_| sample.iter().any(|bytes| bytes.len() != 8));
    let Some(id) = latest.or(named) else {
        return Ok(None);
    };
    let Some(definition) = found(registry.schema(id))? else {
        return Ok(None);
    };

    let format = match definition.format {
        registry::Format::Avro => Format::Avro,
        registry::Format::Json => Format::JsonSr,
        registry::Format::Protobuf => Format::Protobuf,
    };
    let mut properties = format!(", {part}_FORMAT='{format}'");
    let codec = schema_codec(
        &FormatInfo::plain(format),
        definition.format,
        registry,
        is_key,
    );
    let first = codec.schema(id)?;

    // One file of Protobuf has several messages, and a topic without a subject may have several
    // records.
    if format == Format::Protobuf || latest.is_none() {
        match &record_types(&codec, sample)?[..] {
            [only] if only.name() != first.name() => {
                let Some(SqlType::Struct(fields)) = sql_type(only, true) else {
                    return Ok(None);
                };
                columns.listed = fields.to_vec();
                return Ok(Some(properties));
            }
            [one, other, ..] => {
                let [one, other] = [one, other].map(|schema| schema.name().unwrap_or_default());
                return Err(Error::new(format!(
                    "The topic '{topic}' has records of several types, such as {one} and \
                     {other}. Declare the columns that you want with CREATE SOURCE, or \
                     ksqlDB's CREATE STREAM."
                )));
            }
            _ => {}
        }
    }

    if latest.is_none() {
        properties += &format!(", {part}_SCHEMA_ID={id}");
    } else if is_key && format != Format::Protobuf {
        columns
            .implied
            .extend(sql_type(&first, true).map(|kind| field(ROWKEY, kind)));
    } else {
        let fields = first.fields().into_iter().flatten();
        columns
            .implied
            .extend(fields.filter_map(|it| Some(field(&it.name, sql_type(&it.schema, true)?))));
    }

    if !is_key && first.fields().is_none() {
        properties += UNWRAPPED;
    }
    Ok(Some(properties))
}

/// Returns the last schema of each record type in the sample. The query reports what cannot be
/// read.
fn record_types(codec: &Codec, sample: &[&[u8]]) -> Result<Vec<Arc<Schema>>, schema::Error> {
    let mut types: Vec<Arc<Schema>> = Vec::new();
    for bytes in sample.iter().rev() {
        match codec.decode(&bytes.to_vec().into()) {
            Ok(data) => {
                let new = data
                    .schema
                    .filter(|schema| types.iter().all(|known| known.name() != schema.name()));
                types.extend(new);
            }
            Err(error @ schema::Error::Unreachable { .. }) => return Err(error),
            Err(schema::Error::Data(_)) => {}
            // Each further unknown id would be a request.
            Err(_) => break,
        }
    }
    Ok(types)
}

/// An outage of the registry is an error, and not a topic without a schema.
fn found<T>(result: Result<T, schema::Error>) -> Result<Option<T>, schema::Error> {
    match result {
        Err(schema::Error::NotFound(_)) => Ok(None),
        other => other.map(Some),
    }
}
