//! What a sink asks about its collections, and the creation of time series.

use crate::{
    bson::{Bson, Document},
    client::{Client, Cursor, Namespace, Request, check},
};
use base::hex::to_hex;
use connect_api::{Error, Result, config_def::Config};

const NAMESPACE_EXISTS: i64 = 48;

/// Returns `None` if the user may not list collections, and an empty document if there is no such
/// collection.
async fn describe(client: &mut Client, namespace: &Namespace) -> Result<Option<Document>> {
    let command = Document::of("listCollections", 1).with(
        "filter",
        Document::of("name", namespace.collection.as_str()),
    );
    let Ok(cursor) = Cursor::new(
        client
            .send(Request::new(&namespace.database, command))
            .await?,
    ) else {
        return Ok(None);
    };
    Ok(Some(cursor.first()?.unwrap_or_default()))
}

/// Returns the UUID of a collection, which is empty if there is no such collection. `None` is
/// unknown.
pub(super) async fn id_of(client: &mut Client, namespace: &Namespace) -> Result<Option<String>> {
    Ok(describe(client, namespace).await?.and_then(|description| {
        match description.find("info.uuid") {
            Some(Bson::Binary(_, id)) => Some(to_hex(id)),
            _ => description.0.is_empty().then(String::new),
        }
    }))
}

/// Returns whether the collation of a collection takes different texts for equal, such as `aB` and
/// `Ab`.
pub(super) async fn merges_texts(client: &mut Client, namespace: &Namespace) -> Result<bool> {
    let description = describe(client, namespace).await?.unwrap_or_default();
    Ok(description
        .document("options.collation")
        .is_some_and(|collation| {
            collation.int("strength").is_some_and(|level| level < 3)
                || collation.text("alternate") == Some("shifted")
                || collation.is_true("numericOrdering")
        }))
}

/// Returns whether an encoded update would change a field of a document that exists.
pub(super) async fn would_overwrite(
    client: &mut Client,
    namespace: &Namespace,
    statement: &[u8],
) -> Result<bool> {
    let mut statement = Document::decode(statement)?;
    let (Some(filter), Some(mut update)) =
        (statement.take_document("q"), statement.take_document("u"))
    else {
        return Ok(false);
    };

    let Ok(cursor) = Cursor::new(client.send(Request::find_one(namespace, filter)).await?) else {
        return Ok(false);
    };
    let Some(stored) = cursor.first()? else {
        return Ok(false);
    };

    let mut fields = update.take_document("$set").unwrap_or(update);
    fields.remove("_modifiedTS");
    let old = Document(
        fields
            .0
            .iter()
            .filter_map(|(name, _)| Some((name.clone(), stored.find(name)?.clone())))
            .collect(),
    );
    Ok(old.encode()? != fields.encode()?)
}

/// Creates the collection if it must be a time series. A write would create a plain one.
pub(super) async fn prepare(
    client: &mut Client,
    namespace: &Namespace,
    config: &Config,
) -> Result<()> {
    let Some(time_field) = config.non_empty_string("timeseries.timefield") else {
        return Ok(());
    };
    match describe(client, namespace)
        .await?
        .filter(|found| !found.0.is_empty())
    {
        Some(found) if found.text("type") == Some("timeseries") => return Ok(()),
        Some(_) => {
            return Err(Error::new(format!(
                "`{namespace}` exists and is no time series; choose another collection"
            )));
        }
        None => {}
    }

    let mut options = Document::of("timeField", time_field);
    if let Some(field) = config.non_empty_string("timeseries.metafield") {
        options.set("metaField", field.into());
    }
    if let Some(granularity) = config.non_empty_string("timeseries.granularity") {
        options.set("granularity", granularity.to_ascii_lowercase().into());
    }

    let mut command =
        Document::of("create", namespace.collection.as_str()).with("timeseries", options);
    if let seconds @ 1.. = config.int("timeseries.expire.after.seconds") {
        command.set("expireAfterSeconds", seconds.into());
    }

    let response = client
        .send(Request::new(&namespace.database, command))
        .await?;
    if response.int("code") == Some(NAMESPACE_EXISTS) {
        Ok(())
    } else {
        check(response).map(drop)
    }
}
