//! Maps subjects to the ACLs of topics. `T-key` and `T-value` belong to the topic `T`, and any other subject to a topic of its
//! own name. The context makes no difference.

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

/// A whole context belongs to the cluster.
pub(super) fn on_subject(operation: Operation, subject: &str) -> Right {
    subject::topic_of(subject).map_or_else(|| operation.on_cluster(), |topic| operation.on_topic(topic))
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
        Ok(self.caller.require(&[on_subject(operation, subject)]).await?)
    }

    /// Returns the subject of the path, if the caller may do this with it.
    pub(super) async fn subject_for(&self, operation: Operation) -> Result<String> {
        let subject = self.subject();
        self.require(operation, &subject).await?;
        Ok(subject)
    }

    /// Leaves out the items whose subject the caller may not see.
    pub(super) async fn visible<T>(&self, items: Vec<T>, subject_of: fn(&T) -> &str) -> Result<Vec<T>> {
        if self.caller.is_unrestricted() {
            return Ok(items);
        }
        let rights = items.iter().map(|item| on_subject(Operation::Describe, subject_of(item))).collect();
        let allowed = self.has(rights).await?;
        Ok(items
            .into_iter()
            .zip(allowed)
            .filter_map(|(item, is_allowed)| is_allowed.then_some(item))
            .collect())
    }

    async fn has(&self, rights: Vec<Right>) -> Result<Vec<bool>> {
        let mut allowed = Vec::new();
        for batch in rights.chunks(BATCH) {
            allowed.extend(self.caller.has(batch).await?);
        }
        Ok(allowed)
    }

    /// Whether the caller may see one of these versions, or one whose schema needs them.
    pub(super) async fn may_read(&self, versions: &[Arc<Version>]) -> Result<bool> {
        if self.caller.is_unrestricted() {
            return Ok(true);
        }
        let (mut level, mut seen): (Vec<_>, _) = (versions.iter().collect(), HashSet::new());
        while !level.is_empty() {
            for batch in level.chunks(BATCH) {
                let rights =
                    batch.iter().map(|version| on_subject(Operation::Describe, &version.subject)).collect();
                if self.has(rights).await?.contains(&true) {
                    return Ok(true);
                }
            }
            let referrers = level.iter().flat_map(|version| self.state.referrers(version));
            level = referrers.filter(|referrer| seen.insert((&*referrer.subject, referrer.number))).collect();
        }
        Ok(false)
    }

    /// The message names no subject, because that would show it.
    pub(super) async fn require_reading(&self, versions: &[Arc<Version>]) -> Result<()> {
        if self.may_read(versions).await? {
            return Ok(());
        }
        let message =
            format!("{} needs the right Describe on a topic whose subject has this schema", self.caller);
        Err(ApiError::new(40301, message))
    }
}
