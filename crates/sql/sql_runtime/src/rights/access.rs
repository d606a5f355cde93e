//! Checks the rights of the caller of a request.
//!
//! Statements run with the server's own Kafka user. So each is checked after it is planned, when
//! its topics are known, and before anything is read or changed.
use crate::{context::shared_engine::SharedEngine, request::failure::Failure};
use sql_catalog::{catalog::relation::RelationId, engine::Engine};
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

    /// Returns the present engine, which says which topics are behind a name.
    pub fn engine(&self) -> Arc<Engine> {
        self.engine.current()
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

    pub async fn is_administrator(&self) -> Result<bool, Failure> {
        Ok(self.caller.has(&[Operation::Alter.on_cluster()]).await? == [true])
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
