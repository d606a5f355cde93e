//! Gives a persistent query or a function its owner.
use super::applications::Queries;
use crate::{
    context::catalog::SharedEngine,
    engine::Write,
    request::failure::Failure,
    rights::{access::Access, required},
    text::{QuerySelection, Statement},
};
use std::sync::Arc;
use web::{Denial, Judgement, Owner};

/// Decides with whose rights a query runs.
pub(crate) struct QueryOwners {
    pub engine: Arc<SharedEngine>,
    pub queries: Arc<dyn Queries>,
}

impl QueryOwners {
    /// Stores the owner in a command: the caller for a new query or function, and the named one for
    /// ALTER QUERY.
    pub(crate) async fn set_owner(
        &self,
        access: &Access,
        statement: &Statement,
        write: &mut Write,
    ) -> Result<(), Failure> {
        if let Some((id, principal)) = statement.as_owner_change() {
            write
                .command
                .set_owner(&self.new_owner(access, id, principal).await?);
        } else if (write.query().is_some() || statement.as_function_text().is_some())
            && let Some(owner) = access.caller.owner().await?
        {
            write.command.set_owner(&owner);
        }
        Ok(())
    }

    async fn new_owner(
        &self,
        access: &Access,
        id: &str,
        principal: &str,
    ) -> Result<Owner, Failure> {
        let Some(applications) = self.queries.applications() else {
            return Err(Failure::bad_request(
                "Queries have owners only on a Kafka cluster.",
            ));
        };

        let owner = applications
            .owners()
            .named(principal)
            .await
            .map_err(Denial::from)?;

        // Only a login shows the groups of a token, and that somebody is a super user of Apache
        // Kafka.
        let owner = access
            .caller
            .owner()
            .await?
            .filter(|caller| caller.principal() == owner.principal())
            .unwrap_or(owner);
        let needed =
            required::of_selected(&self.engine.current(), &QuerySelection::Id(id.to_owned()));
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
