//! Checks the rights of a persistent query's owner while the query runs.
use web::{Judgement, Owner, Owners, Right};

/// Begins the error of a query that may not run. It quotes no record.
const STOPPED: &str = "stopped until its owner's rights are confirmed";

/// The rights of one query. Without an owner, it has those of the server.
pub(crate) struct OwnerRights {
    owners: Owners,
    /// In its stored form.
    owner: Option<String>,
    /// What the query needs to run.
    needed: Vec<Right>,
}

impl OwnerRights {
    pub(crate) fn new(owners: Owners, owner: Option<String>, needed: Vec<Right>) -> Self {
        Self {
            owners,
            owner,
            needed,
        }
    }

    /// Returns the error of a query that may not start.
    pub(crate) async fn check_start(&self) -> Result<(), String> {
        let advice = "The query goes on by itself; ALTER QUERY gives it another owner.";
        self.check_again(&self.needed)
            .await
            .map_err(|reason| format!("{STOPPED}: {reason}. {advice}"))
    }

    /// Checks rights that the statement has required. They count as present if this server cannot
    /// read ACLs.
    pub(crate) async fn check_again(&self, rights: &[Right]) -> Result<(), String> {
        match self.judge(rights).await {
            Judgement::Allowed | Judgement::Unknown(_) => Ok(()),
            Judgement::Denied(reason) | Judgement::Unavailable(reason) => Err(reason),
        }
    }

    /// Checks a right that the statement has not required.
    pub(crate) async fn check_further(&self, right: Right) -> Result<(), String> {
        match self.judge(&[right]).await {
            Judgement::Allowed => Ok(()),
            Judgement::Denied(reason)
            | Judgement::Unavailable(reason)
            | Judgement::Unknown(reason) => Err(reason),
        }
    }

    /// Waits until the owner has lost a right. An outage is no loss.
    pub(crate) async fn until_lost(&self) {
        if self.owner.is_none() {
            return std::future::pending().await;
        }
        while !matches!(self.judge(&self.needed).await, Judgement::Denied(_)) {
            tokio::time::sleep(Owners::INTERVAL).await;
        }
    }

    async fn judge(&self, rights: &[Right]) -> Judgement {
        match self.owner.as_deref().map(Owner::parse) {
            None => Judgement::Allowed,
            Some(None) => Judgement::Denied("the owner in its command cannot be read".to_owned()),
            Some(Some(owner)) => Box::pin(self.owners.check(&owner, rights)).await,
        }
    }
}
