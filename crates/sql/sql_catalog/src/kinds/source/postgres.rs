//! `FROM POSTGRES`.
use crate::{
    kinds::given::GivenOptions,
    options::{
        declared::{CONNECTIONS, PASSWORD, URL, USER, options},
        invalid,
        statements::Statement,
        values::{Choice, Text},
    },
};
use query::Result;
use serde::{Deserialize, Serialize};

pub(super) const CLASS: &str = "io.debezium.connector.postgresql.PostgresConnector";

pub const OPTIONS: Statement = Statement::of_connector(
    &[
        &URL,
        &USER,
        &PASSWORD,
        &CONNECTIONS,
        &PUBLICATION,
        &REPLICA_IDENTITY,
    ],
    &[],
);

options! {
    /// An existing publication, which then chooses the tables, columns and rows.
    PUBLICATION: Text = Text, "publication";
    /// With `full`, the source sets `REPLICA IDENTITY FULL` on the tables that it takes, also on
    /// later ones. By default it keeps their setting.
    REPLICA_IDENTITY: Choice<ReplicaIdentity> = Choice::of(&[
        ("keep", ReplicaIdentity::Keep),
        ("full", ReplicaIdentity::Full),
    ]), "replica_identity";
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Postgres {
    pub publication: Option<String>,
    pub replica_identity: Option<ReplicaIdentity>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ReplicaIdentity {
    Keep,
    Full,
}

impl Postgres {
    pub(super) fn read(options: &mut GivenOptions) -> Result<Self> {
        Ok(Self {
            publication: options.take(&PUBLICATION)?,
            replica_identity: options.take(&REPLICA_IDENTITY)?,
        })
    }

    pub(super) fn check(&self) -> Result<()> {
        if self.publication.is_some() && self.replica_identity == Some(ReplicaIdentity::Full) {
            return Err(
                invalid("a source with the option publication alters no table")
                    .with_hint("Leave replica_identity out, and set it in PostgreSQL."),
            );
        }
        Ok(())
    }

    pub(super) fn settings(&self) -> Vec<(&'static str, Option<String>)> {
        let identity = self
            .replica_identity
            .map(|it| REPLICA_IDENTITY.word_for(&it));
        vec![
            ("mainstem.source.publication", self.publication.clone()),
            (
                "mainstem.source.replica.identity",
                identity.map(str::to_owned),
            ),
        ]
    }
}
