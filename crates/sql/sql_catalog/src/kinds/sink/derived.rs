//! The settings that a sink derives for its connector.
use super::Sink;
use connect_api::{
    config_def::Settings,
    table_sink::{RECORDS, VALUES},
};

#[derive(Default)]
pub(super) struct DerivedSettings {
    /// The statement can replace these by their own names.
    pub(super) preferred: Settings,
    pub(super) fixed: Settings,
}

impl DerivedSettings {
    pub(super) fn prefer(&mut self, key: &str, value: &str) {
        self.preferred.insert(key.to_owned(), value.to_owned());
    }

    pub(super) fn fix(&mut self, key: &str, value: &str) {
        self.fixed.insert(key.to_owned(), value.to_owned());
    }

    pub(super) fn fix_if_set(&mut self, key: &str, value: Option<impl AsRef<str>>) {
        if let Some(value) = value {
            self.fix(key, value.as_ref());
        }
    }

    /// Lets the connector get documents. `exact_values` are its [`VALUES`] unless it cuts times.
    pub(super) fn fix_documents(&mut self, sink: &Sink, exact_values: &str) {
        let is_exact = sink.defaults.has_exact_types;
        self.fix_records("documents", if is_exact { exact_values } else { "bson" });
    }

    /// Says in which [`RECORDS`] and [`VALUES`] the connector gets the rows.
    pub(super) fn fix_records(&mut self, records: &str, values: &str) {
        self.fix(RECORDS, records);
        self.fix(VALUES, values);
    }
}
