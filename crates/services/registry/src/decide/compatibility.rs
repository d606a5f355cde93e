//! Checks a new schema against the earlier versions of its subject.

use super::{Decider, Proposal, register::Candidate};
use crate::{
    error::{ApiError, Result},
    record::Fields,
    state::{LATEST, Version},
};
use schema::{ParsedSchema, Policy};
use serde_json::Value;
use std::sync::Arc;

/// Maximum number of differences, and of bytes of the old schema, that a message shows.
const MAX_DIFFERENCES: usize = 100;
const MAX_QUOTED_BYTES: usize = 10 << 10;

/// A compatibility level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Level(&'static str);

impl Level {
    pub(crate) const BACKWARD: Self = Self("BACKWARD");
    pub(crate) const NAMES: [&str; 7] = [
        "NONE",
        "BACKWARD",
        "BACKWARD_TRANSITIVE",
        "FORWARD",
        "FORWARD_TRANSITIVE",
        "FULL",
        "FULL_TRANSITIVE",
    ];

    pub(crate) fn parse(name: &str) -> Result<Self> {
        Self::NAMES
            .into_iter()
            .find(|known| known.eq_ignore_ascii_case(name))
            .map(Self)
            .ok_or_else(|| {
                let names = Self::NAMES.join(", ");
                ApiError::new(
                    42203,
                    format!("Invalid compatibility level '{name}'. Valid values are {names}"),
                )
            })
    }

    pub(crate) fn name(self) -> &'static str {
        self.0
    }

    fn new_reads_old(self) -> bool {
        self.0.starts_with("BACKWARD") || self.0.starts_with("FULL")
    }

    fn old_reads_new(self) -> bool {
        self.0.starts_with("FORWARD") || self.0.starts_with("FULL")
    }

    /// Returns how many of the newest versions are checked.
    fn depth(self) -> usize {
        match self.0 {
            "NONE" => 0,
            name if name.ends_with("_TRANSITIVE") => usize::MAX,
            _ => 1,
        }
    }
}

pub(super) fn parse_policy(name: &str) -> Result<Policy> {
    match name.to_ascii_uppercase().as_str() {
        "STRICT" => Ok(Policy::Strict),
        "LENIENT" => Ok(Policy::Lenient),
        _ => Err(ApiError::unsupported(format!(
            "the compatibilityPolicy '{name}'; use STRICT or LENIENT"
        ))),
    }
}

impl Decider<'_> {
    /// Returns why a schema is incompatible with one version, or with those that the level names.
    pub(crate) fn test(&self, proposal: &Proposal, number: Option<i32>) -> Result<Vec<String>> {
        let subject = &proposal.subject;
        let earlier: Vec<_> =
            match number.map(|number| (number, self.state.version(subject, number, false))) {
                None => self.state.live_versions(subject).collect(),
                Some((_, Some(version))) => vec![version],
                Some((LATEST, None)) => Vec::new(),
                Some((number, None)) => return Err(ApiError::version_not_found(number)),
            };
        let config = self.effective_config(subject);
        let mut candidate =
            self.candidate(subject, proposal, proposal.request.contract(), &config)?;
        self.validate(subject, &candidate, &config)?;
        // The compatibility group is in the metadata, which a registration would inherit.
        self.inherit(subject, &mut candidate.contract, &config)?;
        self.incompatibilities(&candidate, &earlier, &config)
    }

    /// `earlier` has the oldest version first.
    pub(super) fn incompatibilities(
        &self,
        candidate: &Candidate,
        earlier: &[&Arc<Version>],
        config: &Fields,
    ) -> Result<Vec<String>> {
        let text = |name: &str| config.get(name).and_then(Value::as_str);
        let level =
            text("compatibilityLevel").map_or(Ok(self.rules.default_level), Level::parse)?;
        let policy = text("compatibilityPolicy").map_or(Ok(Policy::Strict), parse_policy)?;
        let contracts = earlier
            .last()
            .map(|last| &last.schema.contract)
            .into_iter()
            .chain([&candidate.contract]);

        if config.get("validateFields") == Some(&Value::Bool(true))
            && contracts
                .into_iter()
                .any(|contract| contract.property("confluent:reserved").is_some())
        {
            return Err(ApiError::unsupported(
                "reserved fields; set validateFields to false in the config",
            ));
        }

        let is_in_group = |version: &&&Arc<Version>| {
            let group = text("compatibilityGroup");
            group.is_none_or(|name| {
                version.schema.contract.property(name) == candidate.contract.property(name)
            })
        };

        for version in earlier.iter().rev().filter(is_in_group).take(level.depth()) {
            let old = &version.schema.contract;
            let mut messages = if old.schema_type == candidate.contract.schema_type {
                differences(
                    &candidate.parsed,
                    &self.parse_stored(version)?,
                    level,
                    policy,
                )
            } else {
                vec!["Incompatible because of different schema type".to_owned()]
            };

            if messages.is_empty() {
                continue;
            }
            let quoted = &old.text[..old.text.floor_char_boundary(MAX_QUOTED_BYTES)];
            let rest = if quoted.len() < old.text.len() {
                "..."
            } else {
                ""
            };
            messages.extend([
                format!("{{oldSchemaVersion: {}}}", version.number),
                format!("{{oldSchema: '{quoted}{rest}'}}"),
                format!(
                    "{{validateFields: 'false', compatibility: '{}'}}",
                    level.name()
                ),
            ]);
            return Ok(messages);
        }
        Ok(Vec::new())
    }
}

fn differences(
    new: &ParsedSchema,
    old: &ParsedSchema,
    level: Level,
    policy: Policy,
) -> Vec<String> {
    let directions = [
        (
            level.old_reads_new(),
            old,
            new,
            "The old schema (the reader) cannot read data of the new one (the writer)",
        ),
        (
            level.new_reads_old(),
            new,
            old,
            "The new schema (the reader) cannot read data of the old one (the writer)",
        ),
    ];

    let mut messages = Vec::new();
    for (_, reader, writer, direction) in directions.into_iter().filter(|direction| direction.0) {
        messages.extend(
            reader
                .incompatibilities(writer, policy)
                .iter()
                .take(MAX_DIFFERENCES)
                .map(|it| {
                    format!(
                        "{{errorType:'{}', description:'{direction}, at path '{}': {}', \
                 additionalInfo:'{}'}}",
                        it.kind, it.path, it.description, it.advice
                    )
                }),
        );
    }
    messages
}
