//! Checks the rights of a persistent query's owner, and the readers of its dead letters, while the
//! query runs.
use web::{Judgement, Owner, Owners, Right};

/// Begins the error of a query that may not run. It quotes no record.
const STOPPED: &str = "stopped until its owner's rights are confirmed";

/// A dead letter queue whose readers must all be allowed to read the sources of its query.
pub struct ProtectedQueue {
    pub topic: String,
    pub sources: Vec<String>,
}

impl ProtectedQueue {
    pub async fn judge(&self, owners: &Owners) -> Judgement {
        owners
            .check_dead_letter_readers(&self.topic, &self.sources)
            .await
    }
}

/// The rights of one query. Without an owner, it has those of the server.
pub struct OwnerRights {
    owners: Owners,
    /// In its stored form.
    owner: Option<String>,
    /// What the query needs to run.
    needed: Vec<Right>,
    queue: Option<ProtectedQueue>,
}

impl OwnerRights {
    pub fn new(owners: Owners, owner: Option<String>, needed: Vec<Right>) -> Self {
        Self {
            owners,
            owner,
            needed,
            queue: None,
        }
    }

    pub fn with_queue(self, queue: Option<ProtectedQueue>) -> Self {
        Self { queue, ..self }
    }

    /// Returns the error of a query that may not start.
    pub async fn check_start(&self) -> Result<(), String> {
        let advice = "The query goes on by itself; ALTER QUERY gives it another owner.";
        self.check_again(&self.needed)
            .await
            .map_err(|reason| format!("{STOPPED}: {reason}. {advice}"))?;

        match self.judge_queue().await {
            Judgement::Allowed => Ok(()),
            Judgement::Denied(reason)
            | Judgement::Unavailable(reason)
            | Judgement::Unknown(reason) => Err(format!(
                "stopped to protect its dead letters: {reason}. The query goes on by itself."
            )),
        }
    }

    /// Checks rights that the statement has required. They count as present if this server cannot
    /// read ACLs.
    pub async fn check_again(&self, rights: &[Right]) -> Result<(), String> {
        match self.judge(rights).await {
            Judgement::Allowed | Judgement::Unknown(_) => Ok(()),
            Judgement::Denied(reason) | Judgement::Unavailable(reason) => Err(reason),
        }
    }

    /// Checks a right that the statement has not required.
    pub async fn check_further(&self, right: Right) -> Result<(), String> {
        match self.judge(&[right]).await {
            Judgement::Allowed => Ok(()),
            Judgement::Denied(reason)
            | Judgement::Unavailable(reason)
            | Judgement::Unknown(reason) => Err(reason),
        }
    }

    /// Waits until the owner has lost a right, or the queue has a further reader. An
    /// outage is no loss.
    pub async fn until_lost(&self) {
        if self.owner.is_none() && self.queue.is_none() {
            return std::future::pending().await;
        }
        while !matches!(self.judge(&self.needed).await, Judgement::Denied(_))
            && !matches!(
                self.judge_queue().await,
                Judgement::Denied(_) | Judgement::Unknown(_)
            )
        {
            tokio::time::sleep(Owners::INTERVAL).await;
        }
    }

    async fn judge_queue(&self) -> Judgement {
        match &self.queue {
            Some(queue) => queue.judge(&self.owners).await,
            None => Judgement::Allowed,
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
