//! `INTO MONGODB`.
use super::{
    DELIVERY_OPTIONS, Sink,
    derived::DerivedSettings,
    target::{Input, TargetKind},
};
use crate::{
    kinds::{CLASS, given::GivenOptions},
    options::{
        declared::{DATABASE, URL},
        statements::Statement,
    },
};
use connect_api::{config_def::Settings, table_sink::KEY_FIELD};
use query::Result;
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement = Statement::of_connector(&[&URL, &DATABASE], DELIVERY_OPTIONS);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Mongodb {
    pub url: String,
    pub database: String,
}

impl TargetKind for Mongodb {
    fn read(options: &mut GivenOptions, _input: Input<'_>) -> Result<Self> {
        Ok(Self {
            url: options.require(&URL)?,
            database: options.require(&DATABASE)?,
        })
    }

    fn configure(&self, sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(CLASS, "com.mongodb.kafka.connect.MongoSinkConnector");
        settings.fix("connection.uri", &self.url);
        settings.fix("database", &self.database);

        settings.fix(
            "document.id.strategy",
            "com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInKeyStrategy",
        );
        settings.fix("document.id.strategy.overwrite.existing", "true");
        settings.fix("delete.on.null.values", "true");
        settings.fix(KEY_FIELD, "_id");
        settings.fix_documents(sink, "millis");
    }

    fn place(&self, _given: &Settings) -> Option<Vec<Option<String>>> {
        Some(vec![Some(self.url.clone()), Some(self.database.clone())])
    }

    fn event_key(&self) -> &'static [&'static str] {
        &["_id"]
    }

    fn has_only_milliseconds(&self) -> bool {
        true
    }
}
