//! Tries a graft on the result that it replaces. A row that failed in it could never come back.
use super::ViewCreator;
use crate::views::inputs::row_limits;
use incremental::{Screen, ViewPlan, decode_row};
use query::{Error, Result};
use sql_catalog::catalog::{definition::Definition, errors::system_error};
use sql_runtime::context::blocking::blocking;
use sql_views::results::{LoggedRow, ROW};
use streams::backend::{Backend, Order};
use tokio::task::yield_now;

/// The statement can be canceled after so many rows.
const PAGE_ROWS: usize = 4096;

/// How the check of some rows has ended.
enum Page {
    /// All have passed, and the next page begins at this key.
    Passed(Vec<u8>),
    Empty,
    Failed(Error),
}

impl ViewCreator<'_> {
    /// Returns the error of the first row in the result of `previous` for which a plan fails.
    pub(super) async fn failing_row(
        &self,
        previous: &Definition,
        plan: &ViewPlan,
    ) -> Result<Option<Error>> {
        let limits = row_limits::of_generation(self.context, previous);
        let screen = Screen::of_earlier_result(plan, limits);
        let Some(mut screen) = screen else {
            return Ok(None);
        };

        let content = self.context.copy(previous).latest().await?;
        let log = content.namespace.state.backend();
        let mut from = vec![ROW];
        loop {
            from = match blocking(|| check_page(log, from, previous.layout, &mut screen))? {
                Page::Passed(next) => next,
                Page::Empty => return Ok(None),
                Page::Failed(error) => return Ok(Some(error)),
            };
            yield_now().await;
        }
    }
}

fn check_page(log: &dyn Backend, from: Vec<u8>, layout: u64, screen: &mut Screen) -> Result<Page> {
    let entries = log.scan(from.into(), vec![ROW + 1].into(), Order::Ascending);
    let mut last_key = None;
    for entry in entries.take(PAGE_ROWS) {
        let (key, value) = entry.map_err(system_error)?;
        let logged = LoggedRow::read(&value)
            .filter(|it| it.layout == layout)
            .ok_or_else(|| system_error("the view has changed meanwhile; try again".to_owned()))?;

        let mut row = decode_row(logged.columns).map_err(system_error)?;
        if let Some(error) = screen.error_of(&mut row) {
            return Ok(Page::Failed(error));
        }
        last_key = Some(key);
    }
    Ok(last_key.map_or(Page::Empty, |key| Page::Passed([&key[..], &[0]].concat())))
}
