//! `INTO SNOWFLAKE`.
use super::{
    DELIVERY_OPTIONS, Sink,
    derived::DerivedSettings,
    target::{Input, TargetKind},
};
use crate::{
    kinds::{CLASS, given::GivenOptions},
    options::{
        declared::{DATABASE, SCHEMA, URL, USER, options},
        statements::Statement,
        values::Text,
    },
};
use connect_api::config_def::Settings;
use query::Result;
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement = Statement::of_connector(
    &[&URL, &USER, &PRIVATE_KEY, &DATABASE, &SCHEMA, &ROLE],
    DELIVERY_OPTIONS,
);

options! {
    /// The private key of Snowflake's user.
    PRIVATE_KEY: Text = Text, "private_key";
    /// The role of Snowflake's user.
    ROLE: Text = Text, "role";
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Snowflake {
    pub url: String,
    pub user: String,
    pub private_key: String,
    pub database: String,
    pub schema: String,
    pub role: Option<String>,
}

impl TargetKind for Snowflake {
    fn read(options: &mut GivenOptions, _input: Input<'_>) -> Result<Self> {
        Ok(Self {
            url: options.require(&URL)?,
            user: options.require(&USER)?,
            private_key: options.require(&PRIVATE_KEY)?,
            database: options.require(&DATABASE)?,
            schema: options.require(&SCHEMA)?,
            role: options.take(&ROLE)?,
        })
    }

    fn configure(&self, _sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(
            CLASS,
            "com.snowflake.kafka.connector.SnowflakeStreamingSinkConnector",
        );
        settings.fix("snowflake.url.name", &self.url);
        settings.fix("snowflake.user.name", &self.user);
        settings.fix("snowflake.private.key", &self.private_key);
        settings.fix("snowflake.database.name", &self.database);
        settings.fix("snowflake.schema.name", &self.schema);
        settings.fix_if_set("snowflake.role.name", self.role.as_ref());
        settings.fix_records("events", "json");
    }

    fn place(&self, _given: &Settings) -> Option<Vec<Option<String>>> {
        let parts = [&self.url, &self.database, &self.schema];
        Some(parts.map(|it| Some(it.clone())).into())
    }

    fn forget_tuning(&mut self) {
        self.private_key.clear();
    }

    fn is_columnar(&self) -> bool {
        true
    }
}
