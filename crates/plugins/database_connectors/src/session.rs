//! A connection for connectors of other crates that keep a few rows of text in a database.

use crate::database::{
    address::{self, Address, Dialect},
    cell::Cell,
    driver::{self, Database, ErrorClass, Statement, Write},
    parameters,
};
use connect_api::{
    Error, Result,
    config_def::{Settings, Verdict},
};
use std::{fmt, time::Duration};

/// A server that takes longer for one statement counts as unavailable.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Iceberg's manual shows MySQL's properties for TLS, and people copy them for PostgreSQL. They
/// become its `sslmode`, unless the URL or a property has one.
fn translate_mysql_tls(address: &Address, properties: &mut Settings) {
    let mut take = |name: &str| {
        properties
            .remove(name)
            .is_some_and(|value| !value.eq_ignore_ascii_case("false"))
    };
    let mode = match (take("useSSL"), take("verifyServerCertificate")) {
        (_, true) => "verify-full",
        (true, false) if address.flag("ssl") != Some(true) && !properties.contains_key("ssl") => {
            "require"
        }
        _ => return,
    };
    properties
        .entry("sslmode".to_owned())
        .or_insert_with(|| mode.to_owned());
}

/// Connects when it is first used, and again after an error. Statements have `?` for parameters.
pub struct Session {
    address: Address,
    connection: Option<Box<dyn Database>>,
}

#[derive(Clone, Copy)]
enum Kind {
    Query,
    Change,
    Definition,
}

impl Session {
    /// Takes a JDBC URL and the properties of its driver, with `user` and `password`.
    pub fn new(url: &str, mut properties: Settings) -> Result<Self> {
        let mut address = Address::parse(url).map_err(|error| Error::new(error.to_string()))?;
        address.user = properties.remove("user").or(address.user);
        address.password = properties.remove("password").or(address.password);
        if address.dialect == Dialect::Postgres {
            translate_mysql_tls(&address, &mut properties);
        }
        address.parameters.extend(properties);

        for (name, value) in &address.parameters {
            if let Verdict::Refused(refusal) = parameters::judge(address.dialect, name, value) {
                return Err(Error::new(refusal.to_string()));
            }
        }
        address.require_resources()?;
        Ok(Self {
            address,
            connection: None,
        })
    }

    /// Whether a JDBC URL names a database for which there is no driver.
    pub fn lacks_driver(url: &str) -> bool {
        matches!(Address::parse(url), Err(address::Error::Unsupported(_)))
    }

    /// Returns the first column of the first row, unless that is null.
    pub async fn text(&mut self, sql: &str, parameters: &[&str]) -> Result<Option<String>> {
        self.run(Kind::Query, sql, parameters).await
    }

    /// Changes rows. A row whose key is taken is left out.
    pub async fn change(&mut self, sql: &str, parameters: &[&str]) -> Result<()> {
        self.run(Kind::Change, sql, parameters).await.map(drop)
    }

    /// Creates a table.
    pub async fn define(&mut self, sql: &str) -> Result<()> {
        self.run(Kind::Definition, sql, &[]).await.map(drop)
    }

    async fn run(&mut self, kind: Kind, sql: &str, parameters: &[&str]) -> Result<Option<String>> {
        let mut statement = Statement {
            sql: sql.to_owned(),
            parameters: parameters
                .iter()
                .map(|it| Cell::Text((*it).into()))
                .collect(),
        };
        if self.address.dialect == Dialect::Postgres {
            for number in 1..=parameters.len() {
                statement.sql = statement.sql.replacen('?', &format!("${number}"), 1);
            }
        }

        match tokio::time::timeout(TIMEOUT, Box::pin(self.send(kind, statement))).await {
            Ok(Ok(text)) => Ok(text),
            Ok(Err(error)) if error.class == ErrorClass::Duplicate => Ok(None),
            Ok(Err(error)) if error.is_retriable() => Err(Error::retriable(error.message)),
            Ok(Err(error)) => Err(Error::new(error.message)),
            Err(_) => Err(Error::retriable("the database does not respond")),
        }
    }

    async fn send(
        &mut self,
        kind: Kind,
        statement: Statement,
    ) -> std::result::Result<Option<String>, driver::Error> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => driver::connect(&self.address, true).await?,
        };

        let mut rows = Vec::new();
        match kind {
            Kind::Query => rows = connection.query(&statement).await?,
            Kind::Definition => connection.define(&statement.sql).await?,
            Kind::Change => {
                let write = Write::new(statement.sql, statement.parameters);
                connection.write(&[], &[write]).await?;
            }
        }

        self.connection = Some(connection);
        let first = rows.first().and_then(|row| row.first());
        Ok(first
            .filter(|cell| **cell != Cell::Null)
            .map(Cell::to_string))
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Session").field(&self.address).finish()
    }
}
