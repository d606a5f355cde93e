//! Adds the values of a failing row to the error that a view's reader gets.
use crate::views::{copy::error_of, run::service::MaterializedViews};
use query::{Error, Result};
use sql_catalog::catalog::{definition::Definition, errors::system_error};
use sql_views::results::{DetailedFailure, FAILURE};
use streams::backend::Order;

impl MaterializedViews {
    /// Returns the view's first error with the values of its row, for a caller who may read all sources.
    pub async fn detailed_error(&self, view: &Definition) -> Result<Option<Error>> {
        let content = self.context.copy(view).latest().await?;
        let log = content.namespace.state.backend();

        for entry in log.scan(
            vec![FAILURE].into(),
            vec![FAILURE + 1].into(),
            Order::Ascending,
        ) {
            let (key, json) = entry.map_err(system_error)?;
            let DetailedFailure { mut failure, row } =
                serde_json::from_slice(&json).map_err(system_error)?;
            if !failure.is_warning {
                failure
                    .message
                    .extend(row.map(|row| format!(", in the {row}")));
                return Ok(Some(error_of(view, &key, failure)));
            }
        }
        Ok(None)
    }
}
