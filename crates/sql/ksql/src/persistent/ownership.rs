//! Gives a persistent query or a function its owner.
//!
//! A replacement keeps the owner if its author is an administrator or may act for that group.
//! Otherwise it is new work, so that nobody runs a query with the rights of another.
use super::applications::Queries;
use crate::{
    rights::required,
    runtime::failure_policy::FailurePolicy,
    state::{KsqlEngine, Write, flows::sink_topic},
};
use ksql_plan::text::{QuerySelection, Statement};
use sql_catalog::engine::{
    DEAD_LETTER_TOPIC, Ownership, Session, SinkOrigin, find_setting, to_text,
};
use sql_runtime::{
    context::shared_engine::SharedEngine, request::failure::Failure, rights::access::Access,
    runtime::applications::ApplicationHost,
};
use std::sync::Arc;
use web::{Denial, Judgement, Operation, Owner};

/// Decides with whose rights a query runs.
pub struct QueryOwners {
    pub engine: Arc<SharedEngine>,
    pub queries: Arc<dyn Queries>,
}

impl QueryOwners {
    /// Stores the owner in a command that has one, and returns it.
    pub(crate) async fn set_owner(
        &self,
        access: &Access,
        statement: &Statement,
        write: &mut Write,
    ) -> Result<Option<Owner>, Failure> {
        let owner = if let Some((id, principal)) = statement.as_owner_change() {
            Some(self.new_owner(access, id, principal).await?)
        } else if write.query().is_some() {
            Box::pin(self.admit_queue(write)).await?;
            self.query_owner(access, write).await?
        } else if statement.as_function_text().is_some() {
            access.caller.owner().await?
        } else {
            None
        };

        if let Some(owner) = &owner {
            write.command.set_owner(owner);
        }
        Ok(owner)
    }

    /// Refuses at once the dead letter queue with which a query would not start.
    async fn admit_queue(&self, write: &Write) -> Result<(), Failure> {
        let (Some(query), Some(applications)) = (write.query(), self.queries.applications()) else {
            return Ok(());
        };
        let session = Session {
            properties: to_text(&write.command.streams_properties),
            ..Session::default()
        };
        let settings = self.engine.current().settings_for(&session);
        let Some(queue) = FailurePolicy::new(&settings.0, &query.physical_plan).protected_queue()
        else {
            return Ok(());
        };

        // An ACL that was just added must count.
        let owners = applications.owners();
        owners.fresh_rules().await.map_err(Denial::from)?;

        let message = |reason: &str| format!("The query cannot run: {reason}.");
        match queue.judge(owners).await {
            Judgement::Allowed => Ok(()),
            Judgement::Denied(reason) | Judgement::Unknown(reason) => {
                Err(Failure::bad_request(message(&reason)))
            }
            Judgement::Unavailable(reason) => Err(Failure::internal(message(&reason))),
        }
    }

    /// Returns the first who may run a query: the owner of the one that it replaces, the caller's
    /// team, or else the caller.
    async fn query_owner(&self, access: &Access, write: &Write) -> Result<Option<Owner>, Failure> {
        let caller = access.caller.owner().await?;
        let (Some(user), Some(query), Some(applications)) =
            (&caller, write.query(), self.queries.applications())
        else {
            return Ok(caller);
        };

        let engine = self.engine.current();
        let present = engine.ksql().replaced_owner(write);
        if present.as_ref().map(Owner::principal) == Some(user.principal()) {
            // The new login can have other groups than the stored one.
            return Ok(caller);
        }

        let settings = to_text(&write.command.streams_properties);
        let ownership = Ownership {
            owner: None,
            sink: SinkOrigin::Unknown,
            dead_letter_topic: find_setting(&settings, DEAD_LETTER_TOPIC),
        };
        let mut needed = required::of_running(&query.physical_plan, &ownership);
        let is_administrator = access.is_administrator().await?;
        let rules = applications.owners().fresh_rules().await;
        let rules = rules.map_err(Denial::from)?;

        if let Some(owner) = present
            && (is_administrator || rules.may_act_for(user, owner.principal()))
            && rules.check(
                &Box::pin(applications.owners().present(&owner)).await,
                &needed,
            ) == Judgement::Allowed
        {
            return Ok(Some(owner));
        }

        match sink_topic(&query.physical_plan) {
            Some(sink) if engine.gives_work_to_teams() && !is_administrator => {
                needed.push(Operation::Alter.on_topic(sink));
                Ok(rules.team_of(user, &needed).or(caller))
            }
            _ => Ok(caller),
        }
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

        let caller = access.caller.owner().await?;
        let rules = applications.owners().rules().await.map_err(Denial::from)?;
        let is_own_group = caller
            .as_ref()
            .is_some_and(|it| rules.may_act_for(it, principal));
        let rights = if is_own_group && !access.is_administrator().await? {
            required::of_hand_over(
                &self.engine.current(),
                id,
                access.caller.principal().as_deref(),
            )
        } else {
            vec![Operation::Alter.on_cluster()]
        };
        access.require(rights).await?;

        // Only a login shows the groups of a token, and that somebody is a super user of Apache
        // Kafka.
        let owner = caller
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
