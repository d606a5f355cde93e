//! The routes below `/subjects` and `/compatibility`.

use super::{Call, change::Outcome, reply};
use crate::{
    decide::{Decision, Proposal, SchemaRequest},
    error::{ApiError, Result},
    server::Decide,
    state::{Version, parse_version},
    subject::{self, ANY_CONTEXT},
};
use axum::response::Response;
use base::CollectOrdered;
use serde_json::{Value, json};
use std::{collections::BTreeSet, slice, sync::Arc};
use web::Operation;

pub(super) async fn list(call: &Call) -> Result<Response> {
    let given = call.parameters("subjectPrefix").next();
    let prefix = call.in_context(given.unwrap_or(if call.context.is_some() {
        ""
    } else {
        ANY_CONTEXT
    }));
    let with_deleted = call.flag("deleted")?;
    let is_deleted_only = call.flag("deletedOnly")?;
    let is_shown = |versions: &&[Arc<Version>]| match versions
        .iter()
        .rev()
        .all(|version| version.is_deleted)
    {
        true => with_deleted || is_deleted_only,
        false => !is_deleted_only,
    };

    let found = call
        .state
        .subjects_with_prefix(&prefix)
        .into_iter()
        .filter(is_shown);
    let subjects: Vec<&str> = found.map(|versions| &*versions[0].subject).collect();
    let subjects = call.visible(subjects, |subject| subject).await?;
    reply(&call.page(subjects, call.shared.settings.limits.subjects)?)
}

pub(super) async fn versions(call: &Call) -> Result<Response> {
    let subject = call.subject_for(Operation::Describe).await?;
    let is_deleted_only = call.flag("deletedOnly")?;
    let as_negative = call.flag("deletedAsNegative")?;
    let with_deleted = call.flag("deleted")? || is_deleted_only || as_negative;
    if !call.state.has_subject(&subject, with_deleted) {
        return Err(ApiError::subject_not_found(&subject));
    }

    let numbers =
        call.state
            .versions(&subject)
            .iter()
            .filter_map(|version| match version.is_deleted {
                true if as_negative => Some(-version.number),
                true => with_deleted.then_some(version.number),
                false => (as_negative || !is_deleted_only).then_some(version.number),
            });
    reply(&call.page(numbers, call.shared.settings.limits.versions)?)
}

fn number(call: &Call) -> Result<Option<i32>> {
    call.segment("{version}")
        .as_deref()
        .map(parse_version)
        .transpose()
}

/// Returns the version that the path names. Whoever may read a schema may read those that it
/// references.
async fn named_version(call: &Call, with_deleted: bool) -> Result<&Arc<Version>> {
    let subject = call.subject();
    let number = number(call);
    let found = number.as_ref().ok().copied().flatten().and_then(|number| {
        call.state
            .in_all_contexts(&subject)
            .iter()
            .find_map(|subject| call.state.version(subject, number, with_deleted))
    });
    if let Some(version) = found
        && call.may_read(slice::from_ref(version)).await?
    {
        return Ok(version);
    }

    call.require(Operation::Describe, &subject).await?;
    let missing = ApiError::version_not_found(number?.unwrap_or_default());
    found.ok_or_else(|| call.state.not_found(&subject, with_deleted, missing))
}

pub(super) async fn version(call: &Call) -> Result<Response> {
    reply(
        &call
            .view(named_version(call, call.flag("deleted")?).await?)
            .await?,
    )
}

pub(super) async fn text(call: &Call) -> Result<Response> {
    let version = named_version(call, call.flag("deleted")?).await?;
    Ok(super::text(call.view(version).await?.schema.into_owned()))
}

pub(super) async fn referrers(call: &Call) -> Result<Response> {
    call.subject_for(Operation::Describe).await?;
    let version = named_version(call, true).await?;
    let with_deleted = call.flag("deleted")?;
    let referrers = call
        .state
        .referrers(version)
        .into_iter()
        .filter(|it| with_deleted || !it.is_deleted);
    let ids: BTreeSet<_> = referrers
        .map(|referrer| (referrer.context(), referrer.id))
        .collect_set();
    reply(&call.page(
        ids.into_iter().map(|(_, id)| id),
        call.shared.settings.limits.schemas,
    )?)
}

pub(super) async fn with_metadata(call: &Call) -> Result<Response> {
    let subject = call.subject_for(Operation::Describe).await?;
    let with_deleted = call.flag("deleted")?;
    if call.parameters("key").count() != call.parameters("value").count() {
        return Err(ApiError::new(
            400,
            "Each parameter `key` needs a parameter `value`",
        ));
    }

    let found = call.state.versions(&subject).iter().rfind(|version| {
        let contract = &version.schema.contract;
        let mut wanted = call.parameters("key").zip(call.parameters("value"));
        (with_deleted || !version.is_deleted)
            && contract.metadata.is_some()
            && wanted.all(|(key, value)| contract.property(key) == Some(value))
    });

    let version = found.ok_or_else(|| {
        call.state
            .not_found(&subject, with_deleted, ApiError::schema_not_found())
    })?;
    reply(&call.view(version).await?)
}

/// A reference would show its schema, so the caller must be allowed to read that.
async fn proposal(call: &Call, operation: Operation) -> Result<Arc<Proposal>> {
    proposal_for(call, call.subject_for(operation).await?).await
}

async fn proposal_for(call: &Call, subject: String) -> Result<Arc<Proposal>> {
    if call
        .parameter("format")
        .is_some_and(|format| ["logical", "ignore_extensions"].contains(&format))
    {
        call.refuse(&["format"])?;
    }

    let request: SchemaRequest = call.json()?;
    for reference in request
        .references
        .iter()
        .filter(|_| !call.caller.is_unrestricted())
    {
        let target = subject::qualify(subject::context_of(&subject), &reference.subject);
        let version = call.state.version(&target, reference.version, true);
        if !call.may_read(version.map_or(&[], slice::from_ref)).await? {
            call.require(Operation::Describe, &target).await?;
        }
    }

    Ok(Arc::new(Proposal {
        subject,
        request,
        normalize: call.flag("normalize")?,
    }))
}

pub(super) async fn look_up(call: &Call) -> Result<Response> {
    let proposal = proposal(call, Operation::Describe).await?;
    let with_deleted = call.flag("deleted")?;
    let found = call.shared.compute(&call.state, move |decider| {
        decider.look_up(&proposal, with_deleted).cloned()
    });
    let version = found.await?;
    reply(&call.view(&version).await?)
}

/// Notes that a producer has sent an import that others have registered. Returns the leader's
/// response, if that is another server.
async fn note_shared_import(call: &Call) -> Result<Option<Response>> {
    let proposal = proposal_for(call, call.subject()).await?;
    if !proposal.request.has_text() {
        return Ok(None);
    }

    let known = call.shared.compute(&call.state, move |decider| {
        Ok(decider.registered(&proposal)?.cloned())
    });
    let Ok(Some(version)) = known.await else {
        return Ok(None);
    };

    call.remember_import(&version);
    // The leader will check the reference, so it must see this request, too.
    let unchanged: Decide = Arc::new(|_| {
        Ok(Decision {
            records: Vec::new(),
            response: Value::Null,
        })
    });
    Ok(match call.change(unchanged).await? {
        Outcome::Forwarded(response) => Some(response),
        Outcome::Written(_) => None,
    })
}

pub(super) async fn register(call: &Call) -> Result<Response> {
    if call.is_new_importer(&call.subject()).await?
        && let Some(response) = Box::pin(note_shared_import(call)).await?
    {
        return Ok(response);
    }

    // Each producer sends its imports again, which changes nothing.
    let is_import = subject::is_import(&call.subject());
    let operation = if is_import {
        Operation::Describe
    } else {
        Operation::Write
    };
    let proposal = proposal(call, operation).await?;
    let is_forced = call.flag("force")?;
    if is_forced {
        // It does what the level NONE does.
        call.require(Operation::AlterConfigs, &proposal.subject)
            .await?;
    }

    let asked = Arc::clone(&proposal);
    let known = call
        .shared
        .compute(&call.state, move |decider| {
            Ok(decider.registered(&asked)?.cloned())
        })
        .await;
    let version = match known {
        Ok(Some(version)) => version,
        // The leader may know the reference already.
        Err(error) if !error.is_missing_reference => return Err(error),
        Ok(None) | Err(_) => {
            let subject = proposal.subject.clone();
            if is_import {
                call.require(Operation::Write, &subject).await?;
            }
            if let Some(id) = proposal.request.id() {
                call.require_id(id).await?;
            }

            let decide: Decide = Arc::new(move |decider| {
                Ok(decider.register(&proposal, is_forced)?.map(Value::from))
            });
            let change = match call.change(decide).await? {
                Outcome::Written(change) => change,
                Outcome::Forwarded(response) => return Ok(response),
            };
            let number = change
                .response
                .as_i64()
                .and_then(|number| number.try_into().ok());
            let version = number.and_then(|number| change.state.version(&subject, number, false));
            version.cloned().ok_or_else(|| {
                ApiError::store("the schema was not read back; repeat the request")
            })?
        }
    };

    let mut view = call.view(&version).await?;
    view.subject = None;
    reply(&view)
}

pub(super) async fn test(call: &Call) -> Result<Response> {
    let proposal = proposal(call, Operation::Describe).await?;
    let number = number(call)?;
    let is_verbose = call.flag("verbose")?;
    let messages = match call
        .shared
        .compute(&call.state, move |decider| decider.test(&proposal, number))
        .await
    {
        Err(error) if is_verbose && error.is_invalid_schema() => vec![error.message],
        messages => messages?,
    };

    let mut response = json!({ "is_compatible": messages.is_empty() });
    if is_verbose {
        response["messages"] = messages.into();
    }
    reply(&response)
}

pub(super) async fn delete(call: &Call) -> Result<Response> {
    let subject = call.subject_for(Operation::Delete).await?;
    let is_permanent = call.flag("permanent")?;
    call.respond_to_change(move |decider| {
        Ok(decider
            .delete_subject(&subject, is_permanent)?
            .map(Value::from))
    })
    .await
}

pub(super) async fn delete_version(call: &Call) -> Result<Response> {
    let subject = call.subject_for(Operation::Delete).await?;
    let is_permanent = call.flag("permanent")?;
    let number = number(call)?.unwrap_or_default();
    call.respond_to_change(move |decider| {
        Ok(decider
            .delete_version(&subject, number, is_permanent)?
            .map(Value::from))
    })
    .await
}

pub(super) async fn edit_tags(call: &Call) -> Result<Response> {
    call.subject_for(Operation::Write).await?;
    Err(ApiError::unsupported(
        "editing tags; register a version that has them in its schema or its metadata",
    ))
}
