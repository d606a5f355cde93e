//! Writes the changes that clients make to the audit log.
//!
//! The changes are noted before the handler runs, and written when the request ends, however it ends. So a client cannot hide a
//! change by closing its connection. A change that has certainly failed is not written.
mod access;
mod cluster;
mod data;

pub(super) use self::{access::*, cluster::*, data::*};
use super::request::RequestContext;
use protocol::{ErrorCode, Request};
use std::{collections::BTreeMap, fmt::Display};
use wire::Text;

/// Describes what the requests of one API change.
pub(crate) struct Auditor<R: Request> {
    /// It must leave out all secrets.
    pub changes: fn(&R) -> Vec<Change>,
    /// Enters what has become of each change.
    pub results: fn(&R::Response, &mut Vec<Change>),
}

#[derive(Debug)]
pub(crate) struct Change {
    /// The type and the name, such as `TOPIC:orders`.
    resource: String,
    detail: String,
    /// `None` until there is a response.
    result: Option<ErrorCode>,
}

/// The changes of one request. They are written when this is dropped.
#[derive(Debug)]
pub(crate) struct ChangeLog {
    context: RequestContext,
    pub changes: Vec<Change>,
}

impl ChangeLog {
    pub(super) fn new(context: &RequestContext, changes: Vec<Change>) -> Self {
        Self { context: context.clone(), changes }
    }

    /// For topics that another request than CreateTopics creates.
    pub(crate) fn of_automatic_creation<'a>(
        context: &RequestContext,
        names: impl IntoIterator<Item = &'a Text>,
    ) -> Self {
        Self::new(
            context,
            names.into_iter().map(|name| change(topic(name), "created automatically")).collect(),
        )
    }

    /// All other topics were created.
    pub(crate) fn set_creation_results(&mut self, failures: &[(Text, ErrorCode)]) {
        let failures: BTreeMap<_, _> = failures.iter().map(|(name, code)| (topic(name), *code)).collect();
        for change in &mut self.changes {
            change.result = Some(failures.get(&change.resource).copied().unwrap_or(ErrorCode::NONE));
        }
    }
}

impl Drop for ChangeLog {
    fn drop(&mut self) {
        for Change { resource, detail, result } in &self.changes {
            let is_certain = match *result {
                Some(ErrorCode::NONE) => true,
                // A controller that has lost its lead may have written the change before.
                None
                | Some(
                    ErrorCode::REQUEST_TIMED_OUT
                    | ErrorCode::NOT_CONTROLLER
                    | ErrorCode::UNKNOWN_SERVER_ERROR,
                ) => false,
                Some(_) => continue,
            };
            telemetry::audit::detailed_change(
                self.context.actor(),
                self.context.api_name(),
                resource,
                detail,
                is_certain,
            );
        }
    }
}

fn change(resource: String, detail: impl Into<String>) -> Change {
    Change { resource, detail: detail.into(), result: None }
}

fn topic(name: &str) -> String {
    format!("TOPIC:{name}")
}

fn group(id: &str) -> String {
    format!("GROUP:{id}")
}

fn partition(topic: &str, index: i32) -> String {
    format!("PARTITION:{topic}-{index}")
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// No changes if the request only validates.
fn unless(validate_only: bool, changes: impl Iterator<Item = Change>) -> Vec<Change> {
    if validate_only { Vec::new() } else { changes.collect() }
}

fn set_all(changes: &mut [Change], code: i16) {
    changes.iter_mut().for_each(|change| change.result = Some(ErrorCode(code)));
}

fn set_in_order(changes: &mut [Change], codes: impl Iterator<Item = i16>) {
    changes.iter_mut().zip(codes).for_each(|(change, code)| change.result = Some(ErrorCode(code)));
}

/// `code` is that of the whole response. A resource that is named twice has changed if one of its results says so.
fn set_by_resource(changes: &mut [Change], code: i16, results: impl Iterator<Item = (String, i16)>) {
    if code != ErrorCode::NONE.0 {
        return set_all(changes, code);
    }
    let mut codes = BTreeMap::new();
    for (resource, code) in results {
        let known = codes.entry(resource).or_insert(code);
        if code == ErrorCode::NONE.0 {
            *known = code;
        }
    }
    changes.iter_mut().for_each(|change| change.result = codes.get(&change.resource).copied().map(ErrorCode));
}
