//! `INTO HTTP`.
use super::{
    DELIVERY_OPTIONS, Sink,
    derived::DerivedSettings,
    target::{Input, TargetKind},
};
use crate::{
    kinds::{CLASS, given::GivenOptions},
    options::{
        declared::{URL, options},
        statements::Statement,
        values::{Choice, Text},
    },
};
use connect_api::table_sink::TABLE_FIELD;
use query::Result;
use serde::{Deserialize, Serialize};

pub const OPTIONS: Statement = Statement::of_connector(&[&URL, &HEADERS, &SEND], DELIVERY_OPTIONS);

options! {
    /// The headers of each request, as in `'Name: value|Other: value'`.
    HEADERS: Text = Text, "headers";
    /// Whether the requests have all changes, or each new row as an alert.
    SEND: Choice<Payload> = Choice::of(&[
        ("changes", Payload::Changes),
        ("new_rows", Payload::NewRows),
    ]), "send", default "changes";
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Http {
    pub url: String,
    pub headers: Option<String>,
    pub send: Payload,
    /// Whether each row says of which table it is.
    pub names_tables: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Payload {
    Changes,
    NewRows,
}

impl TargetKind for Http {
    fn read(options: &mut GivenOptions, input: Input<'_>) -> Result<Self> {
        Ok(Self {
            url: options.require(&URL)?,
            headers: options.take(&HEADERS)?,
            send: options.take_or_default(&SEND)?,
            names_tables: input.is_whole_schema,
        })
    }

    fn configure(&self, _sink: &Sink, settings: &mut DerivedSettings) {
        settings.fix(CLASS, "io.confluent.connect.http.HttpSinkConnector");
        settings.fix("http.api.url", &self.url);
        settings.fix_if_set("headers", self.headers.as_ref());
        settings.fix("request.body.format", "json");
        settings.fix("behavior.on.error", "fail");
        settings.fix_if_set(TABLE_FIELD, self.names_tables.then_some("_table"));

        match self.send {
            Payload::Changes => {
                settings.fix_records("events", "json");
                settings.prefer("batch.max.size", "500");
            }
            Payload::NewRows => {
                settings.fix_records("alerts", "json");
                settings.prefer("batch.json.as.array", "false");
            }
        }
    }
}
