//! Pure: chooses the rules by which the stored options of a relation are read.
use super::{
    connector_feed,
    options::{Given, ViewOptions},
    retention,
    sink_options::parse_kafka_sink,
};
use crate::catalog::relation::Relation;
use query::{Error, Result, SqlState};

impl ViewOptions {
    pub(crate) fn of(view: &Relation) -> Result<Self> {
        let with = &view.query.options;
        Self::check_unique(with)?;
        if view.is_kafka_sink() {
            return parse_kafka_sink(with);
        }
        if view.feeds_connector() {
            return connector_feed::parse_options(with);
        }

        let mut options = Self::default();
        for (name, value) in with {
            options.set(Given { name, value })?;
        }
        if options.accepts_loss && options.keeps_history == Some(true) {
            let message = "keep_history and accept_loss exclude each other";
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
                .with_hint("Remove one of them."));
        }

        match options.retention_ms {
            Some(retention_ms) => retention::with_sink(options, view, retention_ms),
            None => Ok(options),
        }
    }
}
