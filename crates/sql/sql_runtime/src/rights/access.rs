//! Checks the rights of the caller of a request. `required` says which ones are needed.
//!
//! Statements run with the server's own Kafka user. So each is checked after it is planned, when
//! its topics are known, and before anything is read or changed.
use super::required;
use crate::{context::shared_engine::SharedEngine, request::failure::Failure};
use sql_catalog::{
    catalog::relation::RelationId,
    engine::{Outcome, Response},
};
use sql_plan::text::{SourceNames, Statement};
use std::{collections::BTreeSet, sync::Arc};
use web::{Operation, Right};

/// The caller of a request, and the checks of their rights.
#[derive(Clone)]
pub struct Access {
    /// Says which topics are behind the names in a statement.
    engine: Arc<SharedEngine>,
    pub caller: web::Caller,
    /// Whether the statements are those of a deployment. That gives the caller no further right.
    pub applies_file: bool,
    /// The views to which later statements of that file give other queries.
    pub restated_views: Arc<BTreeSet<RelationId>>,
    /// What the grant of a view gives for this statement, beyond the ACLs.
    granted: Option<Arc<Right>>,
}

impl Access {
    pub fn new(engine: &Arc<SharedEngine>, caller: web::Caller) -> Self {
        Self {
            engine: Arc::clone(engine),
            caller,
            granted: None,
            applies_file: false,
            restated_views: Arc::default(),
        }
    }

    /// Returns the access for a statement that reads the topic of a granted view.
    pub fn with_granted_topic(&self, topic: &str) -> Self {
        Self {
            granted: Some(Arc::new(Operation::Read.on_topic(topic))),
            ..self.clone()
        }
    }

    pub fn for_file(&self) -> Self {
        Self {
            applies_file: true,
            ..self.clone()
        }
    }

    /// Returns the access of the server itself, which has every right.
    pub fn unrestricted(engine: &Arc<SharedEngine>) -> Self {
        Self::new(engine, web::Caller::unrestricted())
    }

    /// Fails unless the caller has all these rights. Without any, it still checks their login.
    pub async fn require(&self, mut rights: Vec<Right>) -> Result<(), Failure> {
        rights.retain(|right| Some(right) != self.granted.as_deref());

        // As in Kafka, Create on the cluster allows every topic.
        let creates = |right: &Right| right.operation == Operation::Create;
        if rights.iter().any(creates)
            && self.caller.has(&[Operation::Create.on_cluster()]).await? == [true]
        {
            rights.retain(|right| !creates(right));
        }
        Ok(self.caller.require(&rights).await?)
    }

    /// Whether the caller has all these rights.
    pub async fn has_all(&self, rights: &[Right]) -> Result<bool, Failure> {
        Ok(!self.caller.has(rights).await?.contains(&false))
    }

    pub async fn may_read_topic(&self, topic: &str) -> Result<bool, Failure> {
        Ok(self.caller.has(&[Operation::Read.on_topic(topic)]).await? == [true])
    }

    /// Checks that the caller may do what the engine has planned for a statement.
    pub async fn require_outcome(
        &self,
        statement: &Statement,
        outcome: &Outcome,
    ) -> Result<(), Failure> {
        let engine = self.engine.current();
        let mut needed = required::of_outcome(&engine, statement, outcome);
        needed.extend(required::of_protection(
            &engine,
            statement,
            outcome,
            self.caller.principal().as_deref(),
        ));
        self.require(needed).await
    }

    pub async fn is_administrator(&self) -> Result<bool, Failure> {
        Ok(self.caller.has(&[Operation::Alter.on_cluster()]).await? == [true])
    }

    /// Checks that the caller may insert rows into a stream or table.
    pub async fn require_insert(&self, target: &str) -> Result<(), Failure> {
        self.require(Vec::from_iter(required::on_source(
            &self.engine.current(),
            Operation::Write,
            target,
        )))
        .await
    }

    /// Checks that the caller may see the status of a command.
    pub async fn require_status(&self, command_id: &str) -> Result<(), Failure> {
        self.require(vec![required::of_status(
            &self.engine.current(),
            command_id,
        )])
        .await
    }

    /// Checks a request of another server for a page of a state store. The caller's credentials
    /// come with it.
    pub async fn require_stores(&self, query_id: &str) -> Result<(), Failure> {
        self.require(required::of_stores(&self.engine.current(), query_id))
            .await
    }

    /// Whether other servers would give the caller the pages of a query's state stores.
    pub async fn may_read_stores(&self, query_id: &str) -> Result<bool, Failure> {
        if self.caller.is_unrestricted() {
            return Ok(true);
        }

        let rights = required::of_stores(&self.engine.current(), query_id);
        self.has_all(&rights).await
    }

    /// Removes from a list what the caller may not see.
    pub async fn hide_items(&self, response: &mut Response) -> Result<(), Failure> {
        if self.caller.is_unrestricted() {
            return Ok(());
        }
        let items = required::of_items(&self.engine.current(), response);
        let mut granted = self.caller.has(&items.concat()).await?.into_iter();

        // Counting takes all answers of an item, so that the next item starts at its own.
        let mut visible = items.iter().map(|rights| {
            granted
                .by_ref()
                .take(rights.len())
                .filter(|has| !has)
                .count()
                == 0
        });
        required::retain_items(response, || visible.next() == Some(true));
        Ok(())
    }

    /// Returns the streams and tables that the caller may see, with their columns.
    pub async fn visible_names(&self) -> Result<Vec<SourceNames>, Failure> {
        let engine = self.engine.current();
        let mut names = self.engine.names();
        let right = |source: &SourceNames| {
            required::on_source(&engine, Operation::Describe, &source.name)
                .unwrap_or_else(|| Operation::Describe.on_cluster())
        };
        let rights: Vec<_> = names.iter().map(right).collect();
        let mut visible = self.caller.has(&rights).await?.into_iter();
        names.retain(|_| visible.next() == Some(true));
        Ok(names)
    }

    /// Returns those of the rights that the caller lacks.
    pub async fn missing_rights(
        &self,
        mut rights: Vec<web::Right>,
    ) -> Result<Vec<web::Right>, Failure> {
        let mut granted = self.caller.has(&rights).await?.into_iter();
        rights.retain(|_| granted.next() != Some(true));
        Ok(rights)
    }

    /// Returns the result of `current_user`, if the caller has logged in.
    pub fn user_name(&self) -> Option<String> {
        self.caller.principal().map(|principal| {
            principal
                .strip_prefix("User:")
                .unwrap_or(&principal)
                .to_owned()
        })
    }
}
