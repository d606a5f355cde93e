//! The routes below `/schemas`.

use super::{Call, reply, text, view::View};
use crate::{
    error::{ApiError, Result},
    state::Version,
    subject,
};
use axum::response::Response;
use base::ColdSort;
use schema::Guid;
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};

pub(super) async fn types(_: &Call) -> Result<Response> {
    reply(&json!(["JSON", "PROTOBUF", "AVRO"]))
}

pub(super) async fn list(call: &Call) -> Result<Response> {
    call.refuse(&["resourceType", "associationType", "lifecycle"])?;
    let prefix = call.in_context(call.parameter("subjectPrefix").unwrap_or_default());
    let with_deleted = call.flag("deleted")?;
    let is_latest_only = call.flag("latestOnly")?;
    let mut subjects = call.state.subjects_with_prefix(&prefix);
    let mut aliases = BTreeMap::<String, Vec<&str>>::new();

    if call.flag("aliases")? {
        for (alias, target) in call
            .state
            .aliases()
            .filter(|(alias, _)| subject::has_prefix(alias, &prefix))
        {
            aliases.entry(target).or_default().push(alias);
        }
        let others = aliases
            .keys()
            .filter(|target| !subject::has_prefix(target, &prefix));
        subjects.extend(
            others
                .map(|target| call.state.versions(target))
                .filter(|versions| !versions.is_empty()),
        );
    }

    let subjects = call
        .visible(subjects, |versions| &versions[0].subject)
        .await?;
    let has_rule = |version: &&Arc<Version>| {
        let rule_set = version.schema.contract.rule_set.as_ref();
        call.parameter("ruleType")
            .is_none_or(|wanted| rule_set.is_some_and(|rules| rules.has_type(wanted)))
    };
    let versions = subjects.into_iter().flat_map(|versions| {
        let is_shown = move |version: &Arc<Version>| with_deleted || !version.is_deleted;
        let first = if is_latest_only {
            versions.iter().rposition(is_shown).unwrap_or(0)
        } else {
            0
        };
        versions[first..]
            .iter()
            .filter(move |version| is_shown(version))
    });

    let views = call
        .page(
            versions.filter(has_rule),
            call.shared.settings.limits.schemas,
        )?
        .into_iter()
        .map(|version| {
            let mut view = View::of(version);
            view.aliases = aliases.get(&*version.subject).cloned().unwrap_or_default();
            view
        });
    reply(&views.collect::<Vec<_>>())
}

/// Returns the versions with the id of the path, and the subject that the query names.
async fn with_id(call: &Call) -> Result<(&[Arc<Version>], String)> {
    let given = call.segment("{id}").unwrap_or_default();
    let named = subject::normalize(&call.in_context(call.parameter("subject").unwrap_or_default()));
    let subject = call.state.alias_target(&named).unwrap_or(named);
    let versions = given
        .parse()
        .map_or(&[][..], |id| call.state.find_id(id, &subject));
    if versions.is_empty() {
        return Err(ApiError::id_not_found(given));
    }
    call.require_reading(versions).await?;
    Ok((versions, subject))
}

pub(super) async fn by_id(call: &Call) -> Result<Response> {
    let (versions, subject) = with_id(call).await?;
    let name = subject::split(&subject).1;
    let is_named = |version: &&Arc<Version>| subject::split(&version.subject).1 == name;
    let named = if name.is_empty() {
        None
    } else {
        versions.iter().rfind(is_named)
    };
    let version = named
        .or_else(|| versions.iter().find(|version| !version.is_deleted))
        .unwrap_or(&versions[0]);
    let mut view = call.view(version).await?;
    view.id = None;

    // Clients take the context of references from the subject.
    let is_in_context =
        version.context() != subject::DEFAULT_CONTEXT && call.caller.is_unrestricted();
    if named.is_none() && !is_in_context {
        (view.subject, view.version) = (None, None);
    }

    view.max_id = call
        .flag("fetchMaxId")?
        .then(|| call.state.max_id(version.context()));
    reply(&view)
}

pub(super) async fn text_by_id(call: &Call) -> Result<Response> {
    let (versions, _) = with_id(call).await?;
    Ok(text(call.view(&versions[0]).await?.schema.into_owned()))
}

/// Returns the versions with the id of the path that a list may show, in the order of their
/// subjects.
async fn users(call: &Call) -> Result<Vec<&Arc<Version>>> {
    let ((versions, _), with_deleted) = (with_id(call).await?, call.flag("deleted")?);
    let mut versions: Vec<_> = versions
        .iter()
        .filter(|version| with_deleted || !version.is_deleted)
        .collect();
    versions.cold_sort_by_key(|&version| (&version.subject, version.number));
    call.visible(versions, |version| &version.subject).await
}

pub(super) async fn subjects(call: &Call) -> Result<Response> {
    let mut subjects: Vec<&str> = users(call)
        .await?
        .into_iter()
        .map(|version| &*version.subject)
        .collect();
    subjects.dedup();
    reply(&call.page(subjects, call.shared.settings.limits.subjects)?)
}

pub(super) async fn versions(call: &Call) -> Result<Response> {
    let versions = call.page(users(call).await?, call.shared.settings.limits.versions)?;
    reply(
        &versions
            .iter()
            .map(|it| json!({ "subject": *it.subject, "version": it.number }))
            .collect::<Value>(),
    )
}

/// Returns the versions with the GUID of the path, for each context in which the caller may read
/// them.
async fn with_guid(call: &Call) -> Result<Vec<&[Arc<Version>]>> {
    let given = call.segment("{guid}").unwrap_or_default();
    let found = given
        .parse::<Guid>()
        .map_or_else(|_| Vec::new(), |guid| call.state.with_guid(guid));
    let first = *found.first().ok_or_else(|| ApiError::id_not_found(given))?;
    let mut readable = Vec::new();
    for versions in found {
        if call.may_read(versions).await? {
            readable.push(versions);
        }
    }

    if readable.is_empty() {
        call.require_reading(first).await?;
        readable.push(first);
    }
    Ok(readable)
}

pub(super) async fn by_guid(call: &Call) -> Result<Response> {
    let mut view = call.view(&with_guid(call).await?[0][0]).await?;
    (view.subject, view.version, view.id) = (None, None, None);
    reply(&view)
}

pub(super) async fn ids(call: &Call) -> Result<Response> {
    let found = match with_guid(call).await {
        Err(error) if error.status() == 404 => Vec::new(),
        found => found?,
    };
    reply(
        &found
            .iter()
            .map(|it| json!({ "context": it[0].context(), "id": it[0].id }))
            .collect::<Value>(),
    )
}
