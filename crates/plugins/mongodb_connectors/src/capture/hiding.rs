//! Stops a task before it sends documents with a field that a misspelled rule should hide.
//!
//! A collection has no schema, and any document may lack a field. So the server is asked whether
//! one has it.

use super::{Format, Plan, requests};
use crate::{
    bson::Document,
    client::{Client, Cursor, Namespace, Request},
};
use connect_api::{Error, Result};
use database_connectors::cdc::names::Patterns;

/// A field that no document has takes a scan of its collection, which ends after this time.
const MAX_SEARCH_MS: i32 = 10_000;
const MAX_TIME_EXPIRED: i64 = 50;

/// An entry of `field.exclude.list`.
pub(crate) struct HiddenField {
    /// The entry as it is written.
    pub(crate) rule: String,
    pub(crate) collections: Patterns,
    /// With dots between its names.
    pub(crate) path: String,
}

/// Fails if a rule hides nothing, and forgets those that do. A rule whose collections are empty
/// stays for the next call.
pub(super) async fn check(client: &mut Client, plan: &mut Plan, format: &dyn Format) -> Result<()> {
    if plan.unconfirmed_rules.is_empty() {
        return Ok(());
    }

    let mut captured = requests::collections(client, &plan.scope).await?;
    captured.retain(|it| format.captures(it));
    for index in (0..plan.unconfirmed_rules.len()).rev() {
        if is_confirmed(client, &plan.unconfirmed_rules[index], &captured).await? {
            plan.unconfirmed_rules.remove(index);
        }
    }
    Ok(())
}

async fn is_confirmed(
    client: &mut Client,
    field: &HiddenField,
    captured: &[Namespace],
) -> Result<bool> {
    let is_meant = |namespace: &&Namespace| field.collections.matches(&namespace.to_string());
    let collections = Vec::from_iter(captured.iter().filter(is_meant));
    if collections.is_empty() {
        return Err(hides_nothing(field, "captured collection"));
    }

    // A document that arrives between the two searches must not count as one without the field.
    let mut has_documents = false;
    for namespace in collections {
        has_documents |= has_match(client, namespace, Document::default()).await?;

        let with_field = Document::of(field.path.as_str(), Document::of("$exists", true));
        if has_match(client, namespace, with_field).await? {
            return Ok(true);
        }
    }

    if has_documents {
        return Err(hides_nothing(field, "field of a recent document"));
    }
    Ok(false)
}

/// Searches the newest documents first, because only they may have a new field.
async fn has_match(client: &mut Client, namespace: &Namespace, filter: Document) -> Result<bool> {
    let request = Request::find_one(namespace, filter)
        .with("projection", Document::of("_id", 1))
        .with("hint", Document::of("$natural", -1))
        .with("maxTimeMS", MAX_SEARCH_MS);
    let response = client.send(request).await?;
    if response.int("code") == Some(MAX_TIME_EXPIRED) {
        return Ok(false);
    }
    Ok(!Cursor::new(response)?.batch.is_empty())
}

fn hides_nothing(field: &HiddenField, what: &str) -> Error {
    Error::new(format!(
        "`{}` in field.exclude.list matches no {what}, so it hides nothing; write it as \
         DATABASE.COLLECTION.PATH. If the field is rare or still to come, set \
         errors.missing.hidden.fields=ignore",
        field.rule
    ))
}
