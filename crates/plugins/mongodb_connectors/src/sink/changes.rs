//! `change.data.capture.handler`: the writes that repeat a change event. An event without writes,
//! such as a drop, is skipped.

use super::{
    documents::{Documents, Side},
    ids::object_id,
    write::Write,
};
use crate::{
    bson::{Bson, Document, read_json},
    settings::class,
};
use connect_api::{Error, Result, config_def::Config, placeholder::is_placeholder};
use schema::data::{Data, Value};

pub(super) type Handler = fn(Document, &mut Documents<'_>) -> Result<Vec<Write>>;

const CLASSES: &[(&str, Handler)] = &[
    ("mongodb.ChangeStreamHandler", change_stream),
    ("debezium.mongodb.ChangeStreamHandler", debezium_document),
    ("debezium.mongodb.MongoDbHandler", debezium_document),
    ("debezium.rdbms.RdbmsHandler", debezium_row),
    ("debezium.rdbms.mysql.MysqlHandler", debezium_row),
    ("debezium.rdbms.postgres.PostgresHandler", debezium_row),
    ("qlik.rdbms.RdbmsHandler", qlik_row),
];

pub(super) fn handler(config: &Config) -> Result<Option<Handler>> {
    const KEY: &str = "change.data.capture.handler";
    config
        .non_empty_string(KEY)
        .map(|name| class(KEY, name, "sink.cdc", CLASSES))
        .transpose()
}

fn missing(field: &str) -> Error {
    Error::new(format!(
        "the event has no valid `{field}`; check change.data.capture.handler and the converters"
    ))
}

/// Takes a document, which may be a JSON text.
fn part(event: &mut Document, name: &str) -> Result<Option<Document>> {
    match event.remove(name) {
        None | Some(Bson::Null) => Ok(None),
        Some(Bson::Document(document)) => Ok(Some(document)),
        Some(Bson::String(json)) => read_json::document(&json).map(Some),
        Some(_) => Err(missing(name)),
    }
}

fn required(event: &mut Document, name: &str) -> Result<Document> {
    part(event, name)?.ok_or_else(|| missing(name))
}

fn change_stream(mut event: Document, _: &mut Documents<'_>) -> Result<Vec<Write>> {
    match event
        .text("operationType")
        .ok_or_else(|| missing("operationType"))?
    {
        "delete" => Ok(vec![Write::Delete(required(&mut event, "documentKey")?)]),
        "insert" | "replace" | "update" => {
            upsert(required(&mut event, "documentKey")?, event, "fullDocument")
        }
        _ => Ok(Vec::new()),
    }
}

fn debezium_document(mut event: Document, documents: &mut Documents<'_>) -> Result<Vec<Write>> {
    let id = read_json::value(
        documents
            .get(Side::Key)?
            .text("id")
            .ok_or_else(|| missing("id"))?,
    )?;
    let filter = Document::of("_id", id);

    // Debezium 1 sent the entry of the oplog.
    match (part(&mut event, "patch")?, event.text("op")) {
        (_, Some("d")) => Ok(vec![Write::Delete(filter)]),
        (None, Some("c" | "r" | "u")) => upsert(filter, event, "after"),
        (Some(document), Some("u")) if document.get("_id").is_some() => {
            Ok(vec![Write::Replace { filter, document }])
        }
        (Some(mut operators), Some("u")) => {
            operators.remove("$v");
            let is_valid = operators.get("$set").or(operators.get("$unset")).is_some();
            if is_valid {
                Ok(vec![Write::Update {
                    filter,
                    operators,
                    upsert: false,
                }])
            } else {
                Err(missing("patch"))
            }
        }
        _ => Err(missing("op")),
    }
}

/// Writes the whole document in the field `name`, or else applies the description of the update.
fn upsert(filter: Document, mut event: Document, name: &str) -> Result<Vec<Write>> {
    if let Some(document) = part(&mut event, name)? {
        return Ok(vec![Write::Replace { filter, document }]);
    }
    let mut update = part(&mut event, "updateDescription")?.ok_or_else(|| missing(name))?;
    let ambiguous = part(&mut update, "disambiguatedPaths")?.unwrap_or_default();
    if let Some((path, _)) = ambiguous
        .0
        .iter()
        .find(|(path, _)| ambiguous.items(path).len() != path.split('.').count())
    {
        return Err(Error::new(format!(
            "a name in the path `{path}` has a dot; let the source send whole documents"
        )));
    }

    let mut truncations = Document::default();
    for array in update
        .items("truncatedArrays")
        .iter()
        .filter_map(Bson::as_document)
    {
        let (path, size) = array
            .text("field")
            .zip(array.int("newSize").or(array.int("size")))
            .ok_or_else(|| missing("truncatedArrays"))?;
        truncations.set(
            path,
            Document::of("$each", Bson::Array(Vec::new()))
                .with("$slice", size)
                .into(),
        );
    }

    let removed = update
        .items("removedFields")
        .iter()
        .filter_map(Bson::as_str)
        .map(|path| (path.into(), Bson::from("")));
    let removed = Document(removed.collect());
    let changes = Document::of(
        "$set",
        part(&mut update, "updatedFields")?.unwrap_or_default(),
    )
    .with("$unset", removed);
    let mut writes = Vec::new();

    // One update cannot both shorten an array and change its items.
    for mut operators in [Document::of("$push", truncations), changes] {
        operators.0.retain(|(_, fields)| {
            fields
                .as_document()
                .is_some_and(|fields| !fields.0.is_empty())
        });
        if !operators.0.is_empty() {
            writes.push(Write::Update {
                filter: filter.clone(),
                operators,
                upsert: false,
            });
        }
    }
    Ok(writes)
}

fn debezium_row(mut event: Document, documents: &mut Documents<'_>) -> Result<Vec<Write>> {
    let (is_new, is_delete) = match event.text("op") {
        None if event.get("ddl").is_some() => return Ok(Vec::new()),
        Some("c" | "r") => (true, false),
        Some(operation @ ("u" | "d")) => (false, operation == "d"),
        _ => return Err(missing("op")),
    };
    let key = documents.take(Side::Key)?;
    let filter = match (key.0.is_empty(), is_new) {
        (false, _) => Document::of("_id", key.clone()),
        (true, true) => Document::of("_id", object_id()),
        (true, false) => required(&mut event, "before")?,
    };
    if is_delete {
        return Ok(vec![Write::Delete(filter)]);
    }

    let mut document = required(&mut event, "after")?;
    document.0.retain(|(name, _)| key.get(name).is_none());

    // PostgreSQL leaves out a large value that has not changed. The stored one must stay.
    let columns = document.0.len();
    let row = documents.source.record.value.get("after");
    document.0.retain(|(name, value)| {
        is_new
            || !row.and_then(|row| row.get(name)).map_or_else(
                || is_placeholder(Data::schemaless(plain_value(value)).view()),
                is_placeholder,
            )
    });
    Ok(vec![if document.0.len() == columns {
        Write::Replace { filter, document }
    } else {
        Write::Update {
            filter,
            operators: Document::of("$set", document),
            upsert: true,
        }
    }])
}

/// Converts a column of an event that has come as a JSON text, as far as it can be a placeholder.
fn plain_value(value: &Bson) -> Value {
    match value {
        Bson::String(text) => Value::String(text.clone()),
        Bson::Binary(_, bytes) => bytes.to_vec().into(),
        Bson::Boolean(truth) => Value::Boolean(*truth),
        Bson::Array(items) => Value::Array(items.iter().map(plain_value).collect()),
        Bson::Document(map) => Value::Map(
            map.0
                .iter()
                .map(|(key, item)| (Value::String(key.clone()), plain_value(item)))
                .collect(),
        ),
        other => other.as_i64().into(),
    }
}

/// Qlik Replicate can leave out each of the wrappers `message`, `headers` and `data`.
fn qlik_row(mut event: Document, documents: &mut Documents<'_>) -> Result<Vec<Write>> {
    let mut message = event.take_document("message").unwrap_or(event);
    let operation = ["headers.operation", "operation", "headers_operation"]
        .iter()
        .find_map(|path| message.text(path));
    let operation = operation.unwrap_or_default().to_ascii_lowercase();
    let before = part(&mut message, "beforeData")?;
    let data = part(&mut message, "data")?;

    if data.is_none()
        && before.is_none()
        && message.get("headers").is_some()
        && documents.get(Side::Key)?.0.is_empty()
    {
        return Err(missing("data"));
    }

    let mut row = data
        .or_else(|| before.clone().filter(|_| operation == "delete"))
        .unwrap_or(message);
    let key = documents.take(Side::Key)?;
    let by_key = (!key.0.is_empty()).then(|| Document::of("_id", key));
    Ok(vec![match operation.as_str() {
        "insert" | "refresh" | "read" => Write::Replace {
            filter: by_key.unwrap_or_else(|| Document::of("_id", object_id())),
            document: row,
        },
        "update" => {
            row.0.retain(|column| {
                before
                    .as_ref()
                    .is_none_or(|before| !before.0.contains(column))
            });
            let filter = by_key.or(before).ok_or_else(|| missing("beforeData"))?;
            if row.0.is_empty() {
                return Ok(Vec::new());
            }
            Write::Update {
                filter,
                operators: Document::of("$set", row),
                upsert: true,
            }
        }
        "delete" => Write::Delete(by_key.unwrap_or(row)),
        _ => return Err(missing("operation")),
    }])
}
