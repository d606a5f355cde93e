//! `INTO FIRESTORE`.
use super::{
    DELIVERY_OPTIONS, Sink,
    derived::DerivedSettings,
    target::{Input, TargetKind},
};
use crate::{
    kinds::{CLASS, given::GivenOptions},
    options::{
        declared::{CREDENTIALS, URL, options},
        statements::Statement,
        values::Text,
    },
};
use connect_api::config_def::Settings;
use query::Result;
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement =
    Statement::of_connector(&[&PROJECT, &URL, &CREDENTIALS], DELIVERY_OPTIONS);

options! {
    /// The project in Google Cloud.
    PROJECT: Text = Text, "project";
}

const PROJECT_SETTING: &str = "gcp.firebase.project.id";
const URL_SETTING: &str = "firestore.url";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Firestore {
    pub project: Option<String>,
    pub url: Option<String>,
    pub credentials: Option<String>,
}

impl TargetKind for Firestore {
    fn read(options: &mut GivenOptions, _input: Input<'_>) -> Result<Self> {
        Ok(Self {
            project: options.take(&PROJECT)?,
            url: options.take(&URL)?,
            credentials: options.take(&CREDENTIALS)?,
        })
    }

    fn configure(&self, sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(CLASS, "io.mainstem.connect.firebase.FirestoreSinkConnector");
        settings.fix_if_set(PROJECT_SETTING, self.project.as_ref());
        settings.fix_if_set(URL_SETTING, self.url.as_ref());
        settings.fix_if_set("gcp.firebase.credentials.json", self.credentials.as_ref());
        settings.fix_documents(sink, "micros");
    }

    fn place(&self, given: &Settings) -> Option<Vec<Option<String>>> {
        let project = self.project.as_ref().or(given.get(PROJECT_SETTING));
        let url = self.url.as_ref().or(given.get(URL_SETTING));
        Some(vec![project.cloned(), url.cloned()])
    }
}
