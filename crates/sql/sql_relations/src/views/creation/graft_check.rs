//! Tries a graft on the result that it replaces. A row that failed in it could never come back.
use crate::views::service::MaterializedViews;
use incremental::{Screen, decode_row};
use query::{Error, Result};
use sql_catalog::catalog::{definition::Definition, errors::system_error};
use sql_runtime::context::blocking::blocking;
use sql_topology::view::results::{LoggedRow, ROW};
use streams::backend::{Backend, Order};
use tokio::task::yield_now;

/// The statement can be canceled after so many rows.
const PAGE_ROWS: usize = 4096;

impl MaterializedViews {
    /// Refuses a revision that would drop rows which only the result of the `previous` one has.
    pub(super) async fn check_graft(
        &self,
        previous: &Definition,
        revised: &Definition,
    ) -> Result<()> {
        let screen = Screen::of_earlier_result(&revised.plan, self.context.max_memory_bytes);
        let Some(mut screen) = screen else {
            return Ok(());
        };

        let content = self.context.copy(previous).latest().await?;
        let log = content.namespace.state.backend();
        let mut cursor = Some(vec![ROW]);
        while let Some(from) = cursor {
            cursor = blocking(|| check_page(log, from, previous.layout, &mut screen))?;
            yield_now().await;
        }
        Ok(())
    }
}

/// Returns the key at which the next page begins, unless this one is empty.
fn check_page(
    log: &dyn Backend,
    from: Vec<u8>,
    layout: u64,
    screen: &mut Screen,
) -> Result<Option<Vec<u8>>> {
    let entries = log.scan(from.into(), vec![ROW + 1].into(), Order::Ascending);
    let mut last_key = None;
    for entry in entries.take(PAGE_ROWS) {
        let (key, value) = entry.map_err(system_error)?;
        let logged = LoggedRow::read(&value)
            .filter(|it| it.layout == layout)
            .ok_or_else(|| system_error("the view has changed meanwhile; try again".to_owned()))?;

        let mut row = decode_row(logged.columns).map_err(system_error)?;
        if let Some(error) = screen.error_of(&mut row) {
            return Err(refusal(&error));
        }
        last_key = Some(key);
    }
    Ok(last_key.map(|key| [&key[..], &[0]].concat()))
}

fn refusal(error: &Error) -> Error {
    let message = format!(
        "the new query fails for a row of the view, which would be lost: {}",
        error.message()
    );
    Error::new(error.code(), message).with_hint(
        "The view is unchanged. Guard the expression with CASE, or leave such rows out with WHERE.",
    )
}
