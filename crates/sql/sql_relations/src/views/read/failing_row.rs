//! Finds the error for which a view withholds its result, and the values of its row.
use crate::views::{copy::error_of, progress::Progress, run::service::MaterializedViews};
use query::{Error, Result};
use sql_catalog::catalog::{definition::Definition, errors::system_error};
use sql_views::results::{DetailedFailure, FAILURE};
use streams::backend::Order;

impl MaterializedViews {
    /// Returns the view's first error with the values of its row, for a caller who may read all sources.
    pub async fn detailed_error(&self, view: &Definition) -> Result<Option<Error>> {
        Box::pin(self.first_error(view, true)).await
    }

    /// Returns the error that keeps changes from the topic of a view or a sink, without its row.
    pub async fn withholding_error(&self, view: &Definition) -> Result<Option<Error>> {
        let progress = Box::pin(Progress::of(&self.context, view)).await?;
        if !progress.max(|report| report.is_withholding) {
            return Ok(None);
        }
        Box::pin(self.first_error(view, false)).await
    }

    async fn first_error(&self, view: &Definition, shows_row: bool) -> Result<Option<Error>> {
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
                let row = row.filter(|_| shows_row);
                failure
                    .message
                    .extend(row.map(|row| format!(", in the {row}")));
                return Ok(Some(error_of(view, &key, failure)));
            }
        }
        Ok(None)
    }
}
