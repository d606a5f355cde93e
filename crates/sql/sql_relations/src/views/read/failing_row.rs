//! Finds the error for which a view withholds its result, and the values of its row.
use crate::views::{
    copy::{HintNames, OMITTED_NAME, error_of, unreadable_input},
    inputs::skip_choice::source_names,
    progress::Progress,
    run::service::MaterializedViews,
};
use query::{Error, Result};
use sql_catalog::catalog::{definition::Definition, errors::system_error, relation::Relation};
use sql_views::results::{DetailedFailure, FAILURE};
use streams::backend::Order;

impl MaterializedViews {
    /// Returns the view's first error for a caller who may read all sources. It has the values of
    /// its row, and the names in its hint.
    pub async fn detailed_error(
        &self,
        relation: &Relation,
        view: &Definition,
    ) -> Result<Option<Error>> {
        Box::pin(self.first_error(view, Some(relation))).await
    }

    /// Returns the error that keeps changes from the topic of a view or a sink, without its row.
    pub async fn withholding_error(&self, view: &Definition) -> Result<Option<Error>> {
        let progress = Box::pin(Progress::of(&self.context, view)).await?;
        if !progress.max(|report| report.is_withholding) {
            return Ok(None);
        }
        Box::pin(self.first_error(view, None)).await
    }

    /// `shown` is the definition's relation, if the caller may see the details.
    async fn first_error(
        &self,
        view: &Definition,
        shown: Option<&Relation>,
    ) -> Result<Option<Error>> {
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
                let row = row.filter(|_| shown.is_some());
                failure
                    .message
                    .extend(row.map(|row| format!(", in the {row}")));
                let names =
                    shown.map_or_else(HintNames::omitted, |it| self.hint_names(it, view, &key));
                return Ok(Some(error_of(view, &key, failure, &names)));
            }
        }
        Ok(None)
    }

    /// `key` is that of the failure in the result log.
    fn hint_names(&self, relation: &Relation, view: &Definition, key: &[u8]) -> HintNames {
        let engine = self.context.engine.current();
        let source = if let Some(index) = unreadable_input(view, key) {
            source_names(&engine, view).into_iter().nth(index)
        } else {
            // A failure of a trunk or of a view below does not say which source it comes from.
            let mut sources = engine.objects().with_inputs(vec![relation]);
            sources.retain(|_, it| it.source().is_some());
            let only = sources.values().next().filter(|_| sources.len() == 1);
            only.map(|it| it.full_name().to_string())
        };

        HintNames {
            view: relation.full_name().to_string(),
            source: source.unwrap_or_else(|| OMITTED_NAME.to_owned()),
        }
    }
}
