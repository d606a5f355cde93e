//! Maps subjects to the ACLs of topics. `T-key` and `T-value` belong to the topic `T`, and any
//! other subject to a topic of its own name. The context makes no difference.
//!
//! Serializers make two more kinds of subjects. `T-RECORD` also belongs to the topic `T`. An
//! imported file of Protobuf also belongs to the topics whose schemas import it, and any producer
//! may bring a new one. A producer who sends the text of a stored one learns nothing from it, and
//! may then import it, too.

use super::Call;
use crate::{
    error::{ApiError, Result},
    state::Version,
    subject,
};
use std::{collections::HashSet, sync::Arc};
use web::{Denial, Operation, Right};

/// How many rights are looked up in one request to the cluster.
const BATCH: usize = 500;
/// A serializer references an import right after it has sent it, so few must be remembered.
const MAX_SENT_IMPORTS: usize = 4096;

/// A whole context belongs to the cluster.
fn on_subject(operation: Operation, subject: &str) -> Right {
    subject::topic_of(subject)
        .map_or_else(|| operation.on_cluster(), |topic| operation.on_topic(topic))
}

/// Returns what the route requires. If one of several rights is enough, only the handler decides.
pub(super) fn at_gate(operation: Operation, subject: &str) -> Vec<Right> {
    let has_others = subject::is_import(subject) || subject::topic_before_record(subject).is_some();
    Vec::from_iter((!has_others).then(|| on_subject(operation, subject)))
}

/// `web` responds with the denial itself.
impl From<Denial> for ApiError {
    fn from(denial: Denial) -> Self {
        Self::new(denial.status().as_u16().into(), denial.to_string())
    }
}

impl Call {
    pub(super) async fn require(&self, operation: Operation, subject: &str) -> Result<()> {
        if self.caller.is_unrestricted() {
            return Ok(());
        }
        let mut rights = vec![on_subject(operation, subject)];
        if self.caller.has(&rights).await? == [false]
            && let Some(others) = self.other_rights(operation, subject).await?
        {
            rights = others;
        }
        Ok(self.caller.require(&rights).await?)
    }

    /// Returns rights of the caller that count in place of the one on the subject's own name.
    async fn other_rights(
        &self,
        operation: Operation,
        subject: &str,
    ) -> Result<Option<Vec<Right>>> {
        let versions = self.state.versions(subject);
        let rights = match (subject::topic_before_record(subject), operation) {
            (Some(topic), _) => vec![operation.on_topic(topic)],
            _ if !subject::is_import(subject) => return Ok(None),
            (_, Operation::Describe) if self.may_read(versions).await? => Vec::new(),
            // A serializer registers an import before the schema that references it.
            (_, Operation::Describe) if self.importers(versions).is_empty() => {
                vec![Operation::Write.on_any_topic()]
            }
            (_, Operation::Write) if self.may_change_import(versions).await? => {
                vec![Operation::Write.on_any_topic()]
            }
            _ => return Ok(None),
        };
        Ok((!self.caller.has(&rights).await?.contains(&false)).then_some(rights))
    }

    /// Whether the caller is a producer who may not see this import.
    pub(super) async fn is_new_importer(&self, subject: &str) -> Result<bool> {
        let versions = self.state.versions(subject);
        Ok(subject::is_import(subject)
            && !versions.is_empty()
            && !self.may_describe_any(versions).await?
            && self.caller.has(&[Operation::Write.on_any_topic()]).await? == [true])
    }

    /// Lets the caller see an import whose text they have sent.
    pub(super) fn remember_import(&self, version: &Version) {
        let Some(principal) = self.caller.principal().filter(|_| !self.has_sent(version)) else {
            return;
        };
        let mut sent = self.shared.sent_imports.lock();
        sent.truncate(MAX_SENT_IMPORTS - 1);
        sent.push_front((principal, Arc::clone(&version.subject), version.id));
    }

    fn has_sent(&self, version: &Version) -> bool {
        subject::is_import(&version.subject)
            && self.caller.principal().is_some_and(|principal| {
                self.shared.sent_imports.lock().contains(&(
                    principal,
                    Arc::clone(&version.subject),
                    version.id,
                ))
            })
    }

    /// All subjects of a context share its ids, and new ones follow the highest.
    pub(super) async fn require_id(&self, id: i32) -> Result<()> {
        let limit = self.shared.settings.user_max_id;
        let right = Operation::AlterConfigs.on_cluster();
        if (limit > 0 && id.unsigned_abs() <= limit)
            || self.caller.has(std::slice::from_ref(&right)).await? == [true]
        {
            return Ok(());
        }
        let caller = &self.caller;
        Err(ApiError::new(
            40301,
            format!(
                "{caller} needs the right {right} to choose the id {id}, because \
                 `mainstem.registry.user.max.id` is {limit}"
            ),
        ))
    }

    /// Whether an import is new, or is in use only by subjects that the caller may write.
    async fn may_change_import(&self, versions: &[Arc<Version>]) -> Result<bool> {
        let importers = self.importers(versions);
        Ok(versions.is_empty()
            || !importers.is_empty()
                && !self
                    .has(Operation::Write, &importers)
                    .await?
                    .contains(&false))
    }

    /// Returns the subjects that reference these versions, also through other imports.
    fn importers<'a>(&'a self, versions: &'a [Arc<Version>]) -> Vec<&'a str> {
        let (mut open, mut seen, mut found): (Vec<_>, _, _) =
            (versions.iter().collect(), HashSet::new(), Vec::new());
        while let Some(version) = open.pop() {
            for referrer in self.state.referrers(version) {
                if !subject::is_import(&referrer.subject) {
                    found.push(&*referrer.subject);
                } else if seen.insert((&*referrer.subject, referrer.number)) {
                    open.push(referrer);
                }
            }
        }
        found
    }

    /// Returns the subject of the path, if the caller may do this with it.
    pub(super) async fn subject_for(&self, operation: Operation) -> Result<String> {
        let subject = self.subject();
        self.require(operation, &subject).await?;
        Ok(subject)
    }

    /// Leaves out the items whose subject the caller may not see.
    pub(super) async fn visible<T>(
        &self,
        items: Vec<T>,
        subject_of: fn(&T) -> &str,
    ) -> Result<Vec<T>> {
        if self.caller.is_unrestricted() {
            return Ok(items);
        }
        let subjects: Vec<_> = items.iter().map(subject_of).collect();
        let allowed = self.has(Operation::Describe, &subjects).await?;
        Ok(items
            .into_iter()
            .zip(allowed)
            .filter_map(|(item, is_allowed)| is_allowed.then_some(item))
            .collect())
    }

    async fn has(&self, operation: Operation, subjects: &[&str]) -> Result<Vec<bool>> {
        let mut allowed = Vec::new();
        for batch in subjects.chunks(BATCH) {
            let either = |subject: &&str| {
                let own = on_subject(operation, subject);
                [
                    subject::topic_before_record(subject)
                        .map_or_else(|| own.clone(), |topic| operation.on_topic(topic)),
                    own,
                ]
            };

            let rights: Vec<_> = batch.iter().flat_map(either).collect();
            allowed.extend(
                self.caller
                    .has(&rights)
                    .await?
                    .chunks(2)
                    .map(|pair| pair.contains(&true)),
            );
        }
        Ok(allowed)
    }

    /// Whether the caller may see one of these versions, or one whose schema needs them.
    pub(super) async fn may_read(&self, versions: &[Arc<Version>]) -> Result<bool> {
        Ok(self.may_describe_any(versions).await?
            || versions.iter().any(|version| self.has_sent(version)))
    }

    /// The same by the ACLs alone.
    async fn may_describe_any(&self, versions: &[Arc<Version>]) -> Result<bool> {
        if self.caller.is_unrestricted() {
            return Ok(true);
        }
        let (mut level, mut seen): (Vec<_>, _) = (versions.iter().collect(), HashSet::new());
        while !level.is_empty() {
            for batch in level.chunks(BATCH) {
                let subjects: Vec<_> = batch.iter().map(|version| &*version.subject).collect();
                if self
                    .has(Operation::Describe, &subjects)
                    .await?
                    .contains(&true)
                {
                    return Ok(true);
                }
            }

            let referrers = level
                .iter()
                .flat_map(|version| self.state.referrers(version));
            level = referrers
                .filter(|referrer| seen.insert((&*referrer.subject, referrer.number)))
                .collect();
        }
        Ok(false)
    }

    /// The message names no subject, because that would show it.
    pub(super) async fn require_reading(&self, versions: &[Arc<Version>]) -> Result<()> {
        if self.may_read(versions).await? {
            return Ok(());
        }
        let message = format!(
            "{} needs the right Describe on a topic whose subject has this schema",
            self.caller
        );
        Err(ApiError::new(40301, message))
    }
}
