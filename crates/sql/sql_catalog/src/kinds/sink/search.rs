//! `INTO ELASTICSEARCH` and `INTO OPENSEARCH`.
use super::{
    DELIVERY_OPTIONS, Sink,
    derived::DerivedSettings,
    target::{Input, TargetKind},
};
use crate::{
    kinds::{CLASS, given::GivenOptions},
    options::{
        declared::{PASSWORD, URL, USER, options},
        statements::Statement,
        values::Text,
    },
};
use connect_api::config_def::Settings;
use query::Result;
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement =
    Statement::of_connector(&[&URL, &USER, &PASSWORD, &API_KEY], DELIVERY_OPTIONS);

options! {
    /// An API key of Elasticsearch in Base64, in place of a user and a password.
    API_KEY: Text = Text, "api_key";
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SearchIndex {
    pub url: String,
    pub user: Option<String>,
    pub password: Option<String>,
    pub api_key: Option<String>,
}

impl TargetKind for SearchIndex {
    fn read(options: &mut GivenOptions, _input: Input<'_>) -> Result<Self> {
        Ok(Self {
            url: options.require(&URL)?,
            user: options.take(&USER)?,
            password: options.take(&PASSWORD)?,
            api_key: options.take(&API_KEY)?,
        })
    }

    fn configure(&self, sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(
            CLASS,
            "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
        );
        settings.fix("connection.url", &self.url);
        settings.fix_if_set("connection.username", self.user.as_ref());
        settings.fix_if_set("connection.password", self.password.as_ref());
        settings.fix_if_set("connection.api.key", self.api_key.as_ref());

        settings.fix("key.ignore", "false");
        settings.fix("behavior.on.null.values", "delete");
        settings.fix("behavior.on.malformed.documents", "fail");
        settings.fix("drop.invalid.message", "false");
        settings.fix_documents(sink, "micros");
    }

    fn place(&self, _given: &Settings) -> Option<Vec<Option<String>>> {
        Some(vec![Some(self.url.clone())])
    }

    fn forget_tuning(&mut self) {
        self.password = None;
        self.api_key = None;
    }

    fn event_key(&self) -> &'static [&'static str] {
        &["_id"]
    }
}
