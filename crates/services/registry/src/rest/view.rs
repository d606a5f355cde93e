//! A stored schema as responses show it.

use super::Call;
use crate::{
    contract::{Metadata, Reference, RuleSet},
    error::Result,
    state::Version,
    subject,
};
use schema::Guid;
use serde::{Serialize, Serializer};
use std::{borrow::Cow, sync::Arc};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct View<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<i32>,
    #[serde(serialize_with = "as_text")]
    guid: Guid,
    schema_type: &'a str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    references: Cow<'a, [Reference]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
    pub(super) schema: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_id: Option<i32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) aliases: Vec<&'a str>,
    ts: i64,
    deleted: bool,
}

fn as_text<S: Serializer>(guid: &Guid, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(guid)
}

impl<'a> View<'a> {
    pub(super) fn of(version: &'a Version) -> Self {
        let contract = &version.schema.contract;
        Self {
            subject: Some(&version.subject),
            version: Some(version.number),
            id: Some(version.id),
            guid: version.schema.guid,
            schema_type: &contract.schema_type,
            references: Cow::Borrowed(&contract.references),
            metadata: contract.metadata.as_deref(),
            rule_set: contract.rule_set.as_deref(),
            schema: Cow::Borrowed(&contract.text),
            max_id: None,
            aliases: Vec::new(),
            ts: version.timestamp,
            deleted: version.is_deleted,
        }
    }
}

impl Call {
    /// Returns a version in the form that the parameters `format` and `referenceFormat` ask for.
    pub(super) async fn view<'a>(&self, version: &'a Arc<Version>) -> Result<View<'a>> {
        self.refuse(&["findTags"])?;
        let mut view = View::of(version);
        if let Some(format) = self.parameter("format").map(str::to_ascii_lowercase) {
            let version = Arc::clone(version);
            let state = self.shared.state();
            let formatted = self
                .shared
                .compute(&state, move |decider| decider.formatted(&version, &format));
            view.schema = formatted.await?.map_or(view.schema, Cow::Owned);
        }

        if self.parameter("referenceFormat") == Some("qualified") {
            for reference in view.references.to_mut() {
                reference.subject = subject::qualify(version.context(), &reference.subject);
            }
        }
        Ok(view)
    }
}
