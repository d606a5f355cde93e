//! Gives a persistent query its owner, and checks the owner's rights while it runs.
use super::{Failure, Server, rights};
use crate::{
    engine::Write,
    text::{QuerySelection, Statement},
};
use web::{Denial, Judgement, Owner, Owners, Right};

/// Begins the error of a query that may not run. It quotes no record.
pub(super) const STOPPED: &str = "stopped until its owner's rights are confirmed";

impl Server {
    /// Stores the owner in a command: the caller for a new query or function, and the named one for ALTER QUERY.
    pub(super) async fn set_owner(
        &self,
        statement: &Statement,
        write: &mut Write,
    ) -> Result<(), Failure> {
        if let Some((id, principal)) = statement.as_owner_change() {
            write
                .command
                .set_owner(&self.new_owner(id, principal).await?);
        } else if (write.query().is_some() || statement.as_function_text().is_some())
            && let Some(owner) = self.1.owner().await?
        {
            write.command.set_owner(&owner);
        }
        Ok(())
    }

    async fn new_owner(&self, id: &str, principal: &str) -> Result<Owner, Failure> {
        let Some(applications) = self.0.parts.queries.applications() else {
            return Err(Failure::bad_request(
                "Queries have owners only on a Kafka cluster.",
            ));
        };

        let owner = applications
            .owners()
            .named(principal)
            .await
            .map_err(Denial::from)?;

        // Only a login shows the groups of a token, and that somebody is a super user of Apache Kafka.
        let owner = self
            .1
            .owner()
            .await?
            .filter(|caller| caller.principal() == owner.principal())
            .unwrap_or(owner);
        let needed = rights::of_selected(&self.engine(), &QuerySelection::Id(id.to_owned()));
        let message = |reason: &str| format!("The query {id} keeps its owner: {reason}");

        match applications.owners().check(&owner, &needed).await {
            Judgement::Allowed => Ok(owner),
            Judgement::Denied(reason) | Judgement::Unknown(reason) => {
                Err(Failure::bad_request(message(&reason)))
            }
            Judgement::Unavailable(reason) => Err(Failure::internal(message(&reason))),
        }
    }
}

/// The rights of one query. Without an owner, it has those of the server.
pub(super) struct OwnerRights {
    owners: Owners,
    /// In its stored form.
    owner: Option<String>,
    /// What the query needs to run.
    needed: Vec<Right>,
}

impl OwnerRights {
    pub(super) fn new(owners: Owners, owner: Option<String>, needed: Vec<Right>) -> Self {
        Self {
            owners,
            owner,
            needed,
        }
    }

    /// Returns the error of a query that may not start.
    pub(super) async fn check_start(&self) -> Result<(), String> {
        let advice = "The query goes on by itself; ALTER QUERY gives it another owner.";
        self.check_again(&self.needed)
            .await
            .map_err(|reason| format!("{STOPPED}: {reason}. {advice}"))
    }

    /// Checks rights that the statement has required. They count as present if this server cannot read ACLs.
    pub(super) async fn check_again(&self, rights: &[Right]) -> Result<(), String> {
        match self.judge(rights).await {
            Judgement::Allowed | Judgement::Unknown(_) => Ok(()),
            Judgement::Denied(reason) | Judgement::Unavailable(reason) => Err(reason),
        }
    }

    /// Checks a right that the statement has not required.
    pub(super) async fn check_further(&self, right: Right) -> Result<(), String> {
        match self.judge(&[right]).await {
            Judgement::Allowed => Ok(()),
            Judgement::Denied(reason)
            | Judgement::Unavailable(reason)
            | Judgement::Unknown(reason) => Err(reason),
        }
    }

    /// Waits until the owner has lost a right. An outage is no loss.
    pub(super) async fn until_lost(&self) {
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
