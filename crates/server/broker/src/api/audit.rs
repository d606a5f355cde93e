//! Writes the changes that clients make to the audit log.
//!
//! The changes are noted before the handler runs, and written when the request ends, however it
//! ends. So a client cannot hide a change by closing its connection. A change that has certainly
//! failed is not written.
mod access;
mod cluster;
mod commits;
mod data;

pub(super) use self::{access::*, cluster::*, commits::OutsideCommit, data::*};
use super::request::RequestContext;
use base::CollectOrdered;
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
        Self {
            context: context.clone(),
            changes,
        }
    }

    /// For topics that another request than CreateTopics creates.
    pub(crate) fn of_automatic_creation<'a>(
        context: &RequestContext,
        names: impl IntoIterator<Item = &'a Text>,
    ) -> Self {
        Self::new(
            context,
            names
                .into_iter()
                .map(|name| change(topic(name), "created automatically"))
                .collect(),
        )
    }

    /// All other topics were created.
    pub(crate) fn set_creation_results(&mut self, failures: &[(Text, ErrorCode)]) {
        let failures: BTreeMap<_, _> = failures
            .iter()
            .map(|(name, code)| (topic(name), *code))
            .collect_map();
        for change in &mut self.changes {
            change.result = Some(
                failures
                    .get(&change.resource)
                    .copied()
                    .unwrap_or(ErrorCode::NONE),
            );
        }
    }
}

impl Drop for ChangeLog {
    fn drop(&mut self) {
        for Change {
            resource,
            detail,
            result,
        } in &self.changes
        {
            let Some(is_certain) = certainty(*result) else {
                continue;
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

/// Returns whether a change with this result has certainly happened. `None` if it has failed.
fn certainty(result: Option<ErrorCode>) -> Option<bool> {
    match result {
        Some(ErrorCode::NONE) => Some(true),
        // A controller that has lost its lead may have written the change before.
        None
        | Some(
            ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_CONTROLLER
            | ErrorCode::UNKNOWN_SERVER_ERROR,
        ) => Some(false),
        Some(_) => None,
    }
}

fn change(resource: String, detail: impl Into<String>) -> Change {
    Change {
        resource,
        detail: detail.into(),
        result: None,
    }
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
    items
        .into_iter()
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(", ")
}

/// No changes if the request only validates.
fn unless(validate_only: bool, changes: impl Iterator<Item = Change>) -> Vec<Change> {
    if validate_only {
        Vec::new()
    } else {
        changes.collect()
    }
}

fn set_all(changes: &mut [Change], code: i16) {
    changes
        .iter_mut()
        .for_each(|change| change.result = Some(ErrorCode(code)));
}

fn set_in_order(changes: &mut [Change], codes: impl Iterator<Item = i16>) {
    changes
        .iter_mut()
        .zip(codes)
        .for_each(|(change, code)| change.result = Some(ErrorCode(code)));
}

/// `code` is that of the whole response. A resource that is named twice has changed if one of its
/// results says so.
fn set_by_resource(
    changes: &mut [Change],
    code: i16,
    results: impl Iterator<Item = (String, i16)>,
) {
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
    changes
        .iter_mut()
        .for_each(|change| change.result = codes.get(&change.resource).copied().map(ErrorCode));
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::*;

    /// Returns resource, detail and result of each change.
    fn describe<R: Request>(
        auditor: &Auditor<R>,
        request: &R,
        response: &R::Response,
    ) -> Vec<String> {
        let mut changes = (auditor.changes)(request);
        (auditor.results)(response, &mut changes);
        let line = |change: &Change| {
            format!(
                "{} {} {:?}",
                change.resource,
                change.detail,
                change.result.map(|code| code.0)
            )
        };
        changes.iter().map(line).collect()
    }

    #[test]
    fn the_value_of_a_sensitive_or_unknown_setting_is_hidden() {
        use incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig};
        let keys = [
            "ssl.keystore.password",
            "listener.name.a.plain.sasl.jaas.config",
            "ssl.keystore.pasword",
            "log.retention.ms",
        ];
        let configs = keys.map(|key| AlterableConfig {
            name: key.into(),
            config_operation: 0,
            value: Some("7".into()),
        });
        let resource = AlterConfigsResource {
            resource_type: 4,
            resource_name: "1".into(),
            configs: configs.into(),
        };
        let mut request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            validate_only: false,
        };
        assert_eq!(
            describe(&INCREMENTAL_ALTER_CONFIGS, &request, &Default::default()),
            ["BROKER:1 set ssl.keystore.password=[hidden], set \
                 listener.name.a.plain.sasl.jaas.config=[hidden], set \
                 ssl.keystore.pasword=[hidden], set log.retention.ms=7 None"]
        );
        request.validate_only = true;
        assert!((INCREMENTAL_ALTER_CONFIGS.changes)(&request).is_empty());
    }

    #[test]
    fn users_and_tokens_are_named_without_their_secrets() {
        use alter_user_scram_credentials::{
            request::ScramCredentialUpsertion, response::AlterUserScramCredentialsResult,
        };
        let upsertion = |name: &str| ScramCredentialUpsertion {
            name: name.into(),
            mechanism: 2,
            salted_password: "secret".into(),
            ..Default::default()
        };
        let request = AlterUserScramCredentialsRequest {
            deletions: Vec::new(),
            upsertions: vec![upsertion("a"), upsertion("b")],
        };
        let result = |user: &str, error_code| AlterUserScramCredentialsResult {
            user: user.into(),
            error_code,
            error_message: None,
        };
        let response = AlterUserScramCredentialsResponse {
            results: vec![result("b", 93), result("a", 0)],
            ..Default::default()
        };
        assert_eq!(
            describe(&ALTER_USER_SCRAM_CREDENTIALS, &request, &response),
            [
                "USER:a set SCRAM-SHA-512 Some(0)",
                "USER:b set SCRAM-SHA-512 Some(93)"
            ]
        );

        let token = CreateDelegationTokenResponse {
            principal_type: "User".into(),
            principal_name: "a".into(),
            token_id: "id".into(),
            hmac: "secret".into(),
            ..Default::default()
        };
        assert_eq!(
            describe(&CREATE_DELEGATION_TOKEN, &Default::default(), &token),
            ["DELEGATION_TOKEN:id owner User:a Some(0)"]
        );
    }
}
