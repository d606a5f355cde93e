//! Checks the rights of the caller for whom a handle on the server acts. `rights` says which ones are needed.
//!
//! Statements run with the server's own Kafka user. So each is checked after it is planned, when its topics are known, and before
//! anything is read or changed.
use super::{Failure, FailureKind, Server, owner::STOPPED, rights};
use crate::{
    engine::{Outcome, Response, client_config, find_setting},
    text::{SourceNames, Statement},
};
use axum::{extract::FromRequestParts, http::request::Parts};
use config::policy::Refusals;
use std::{collections::BTreeMap, convert::Infallible, sync::Arc};
use web::{Denial, Dialect, Operation, Right, Security, SecuritySettings};

/// Returns the TLS and the login of the REST API, from the settings of a server's file. It reads the files that they name.
pub fn open_security(settings: &BTreeMap<String, String>) -> Result<Security, Refusals> {
    let client::Config {
        bootstrap,
        tls,
        sasl,
        ..
    } = client_config(settings)?;
    let read = SecuritySettings::read(Dialect::Ksql, settings);
    let opened =
        read.and_then(|read| read.open_with_cluster(&bootstrap, tls.as_ref(), sasl.as_ref()));
    opened.map_err(|refusal| Refusals(vec![refusal]))
}

/// `web` responds with the status of the denial, which no [`FailureKind`] has.
impl From<Denial> for Failure {
    fn from(denial: Denial) -> Self {
        let kind = if denial.status().is_server_error() {
            FailureKind::ServerError
        } else {
            FailureKind::BadRequest
        };
        Self::new(kind, denial.to_string())
    }
}

/// A handler gets the server as a handle that acts for the caller of its request.
impl FromRequestParts<Server> for Server {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, server: &Server) -> Result<Self, Infallible> {
        Ok(server.acting_for(web::Caller::from_request_parts(parts, server).await?))
    }
}

impl Server {
    /// Reads the files of the REST API's security. From now on, requests to other servers use it, too.
    pub(crate) fn open_security(&self) -> Result<Security, Refusals> {
        let opened = open_security(&self.0.parts.settings)?;
        Ok(self.0.security.get_or_init(|| opened).clone())
    }

    pub(crate) fn security(&self) -> Security {
        self.0.security.get().cloned().unwrap_or_default()
    }

    pub(super) fn acting_for(&self, caller: web::Caller) -> Self {
        Self(Arc::clone(&self.0), caller)
    }

    pub(super) async fn require(&self, mut rights: Vec<Right>) -> Result<(), Failure> {
        // As in Kafka, Create on the cluster allows every topic.
        let creates = |right: &Right| right.operation == Operation::Create;
        if rights.iter().any(creates)
            && self.1.has(&[Operation::Create.on_cluster()]).await? == [true]
        {
            rights.retain(|right| !creates(right));
        }
        Ok(self.1.require(&rights).await?)
    }

    pub(super) async fn require_outcome(
        &self,
        statement: &Statement,
        outcome: &Outcome,
    ) -> Result<(), Failure> {
        let engine = self.engine();
        let mut needed = rights::of_outcome(&engine, statement, outcome);
        needed.extend(rights::of_protection(
            &engine,
            statement,
            outcome,
            self.1.principal().as_deref(),
        ));
        self.require(needed).await
    }

    pub(super) async fn is_administrator(&self) -> Result<bool, Failure> {
        Ok(self.1.has(&[Operation::Alter.on_cluster()]).await? == [true])
    }

    /// Checks that the caller may insert rows into a stream or table.
    pub(crate) async fn require_insert(&self, target: &str) -> Result<(), Failure> {
        self.require(Vec::from_iter(rights::on_source(
            &self.engine(),
            Operation::Write,
            target,
        )))
        .await
    }

    /// Checks that the caller may see the status of a command.
    pub(crate) async fn require_status(&self, command_id: &str) -> Result<(), Failure> {
        self.require(vec![rights::of_status(&self.engine(), command_id)])
            .await
    }

    /// Checks that the caller may close a SELECT or PRINT: their own, or any with Alter on the cluster.
    pub(crate) async fn require_close(&self, query_id: &str) -> Result<(), Failure> {
        if self.0.selects.is_of_other_caller(query_id, &self.1) {
            self.require(vec![Operation::Alter.on_cluster()]).await?;
        }
        Ok(())
    }

    /// Checks a request of another server for a page of a state store. The caller's credentials come with it.
    pub(super) async fn require_stores(&self, query_id: &str) -> Result<(), Failure> {
        self.require(rights::of_stores(&self.engine(), query_id))
            .await
    }

    /// Whether other servers would give the caller the pages of a query's state stores.
    pub(super) async fn may_read_stores(&self, query_id: &str) -> Result<bool, Failure> {
        Ok(self.1.is_unrestricted()
            || !self
                .1
                .has(&rights::of_stores(&self.engine(), query_id))
                .await?
                .contains(&false))
    }

    /// Removes from a list what the caller may not see.
    pub(super) async fn hide_items(&self, response: &mut Response) -> Result<(), Failure> {
        if self.1.is_unrestricted() {
            return Ok(());
        }
        let items = rights::of_items(&self.engine(), response);
        let mut granted = self.1.has(&items.concat()).await?.into_iter();
        let mut visible = items.iter().map(|rights| {
            granted
                .by_ref()
                .take(rights.len())
                .filter(|has| !has)
                .count()
                == 0
        });
        rights::retain_items(response, || visible.next() == Some(true));
        Ok(())
    }

    /// The error of a query can quote a record, so only those see it who may read its sources.
    pub(super) async fn hide_errors(&self, response: &mut Response) -> Result<(), Failure> {
        for (id, error) in response.query_errors() {
            if !error.starts_with(STOPPED) && !self.may_read_stores(id).await? {
                "[hidden]; the reason needs Read on the sources of the query".clone_into(error);
            }
        }
        Ok(())
    }

    /// Returns the streams and tables that the caller may see, with their columns.
    pub(crate) async fn visible_names(&self) -> Result<Vec<SourceNames>, Failure> {
        let engine = self.engine();
        let mut names = self.names();
        let right = |source: &SourceNames| {
            rights::on_source(&engine, Operation::Describe, &source.name)
                .unwrap_or_else(|| Operation::Describe.on_cluster())
        };
        let rights: Vec<_> = names.iter().map(right).collect();
        let mut visible = self.1.has(&rights).await?.into_iter();
        names.retain(|_| visible.next() == Some(true));
        Ok(names)
    }

    /// Returns the credentials for requests to Connect: those of the server's file, or else the caller's.
    pub(super) fn credentials_for_connect(&self) -> Result<Option<web::Credentials>, Failure> {
        let setting = |name| find_setting(&self.0.parts.settings, name);
        if !setting("ksql.connect.basic.auth.credentials.source")
            .is_some_and(|it| it.eq_ignore_ascii_case("FILE"))
        {
            return Ok(self.1.credentials().cloned());
        }

        let key = "ksql.connect.basic.auth.credentials.file";
        let failed = |reason: String| {
            Failure::internal(format!("The file in {key} cannot be used: {reason}"))
        };
        let bytes = std::fs::read(setting(key).unwrap_or_default())
            .map_err(|error| failed(error.to_string()))?;
        let mut file =
            config::read_properties(&bytes).map_err(|error| failed(error.to_string()))?;
        let (user, password) = file
            .remove("username")
            .zip(file.remove("password"))
            .ok_or_else(|| failed("it needs the keys `username` and `password`".to_owned()))?;
        Ok(Some(web::Credentials::Password { user, password }))
    }
}
