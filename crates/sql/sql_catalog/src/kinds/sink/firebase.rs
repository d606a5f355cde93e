//! `INTO FIREBASE`: the Realtime Database.
use super::{
    DELIVERY_OPTIONS, Sink,
    derived::DerivedSettings,
    target::{Input, TargetKind},
};
use crate::{
    kinds::{CLASS, given::GivenOptions},
    options::{
        declared::{CREDENTIALS, URL},
        statements::Statement,
    },
};
use connect_api::config_def::Settings;
use query::Result;
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement = Statement::of_connector(&[&URL, &CREDENTIALS], DELIVERY_OPTIONS);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Firebase {
    pub url: String,
    pub credentials: Option<String>,
}

impl TargetKind for Firebase {
    fn read(options: &mut GivenOptions, _input: Input<'_>) -> Result<Self> {
        Ok(Self {
            url: options.require(&URL)?,
            credentials: options.take(&CREDENTIALS)?,
        })
    }

    fn configure(&self, _sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(CLASS, "io.confluent.connect.firebase.FirebaseSinkConnector");
        settings.fix("gcp.firebase.database.reference", &self.url);
        settings.fix_if_set("gcp.firebase.credentials.json", self.credentials.as_ref());
        settings.fix("insert.mode", "set");
        settings.fix_records("documents", "json");
    }

    fn place(&self, _given: &Settings) -> Option<Vec<Option<String>>> {
        Some(vec![Some(self.url.clone())])
    }
}
