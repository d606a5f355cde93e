//! Replaces the rows of a table with those of its staging table.
//!
//! That happens in the transaction of all tables, so no reader sees the new rows beside older ones
//! of other tables.

use super::{
    Connection, Result, Round,
    state::{self, State},
};
use crate::database::{address::Dialect, driver::Write};
use connect_api::table_sink::TableLayout;

impl Connection {
    /// Does what no transaction can: MySQL commits each change of a table's definition.
    pub(super) async fn prepare_swap(mut self, layout: &TableLayout) -> Result<Self> {
        if self.sql.quoting.dialect == Dialect::Mysql
            && let Some(migration) = self.round.migration.take()
        {
            let earlier = std::mem::take(&mut self.round.state);
            let mut next = earlier.with_layout(layout);
            Box::pin(self.alter(&migration, &earlier, &mut next)).await?;
            self.round.state = next;
        }
        Ok(self)
    }

    /// Swaps the rows within an open transaction, and returns the table's state afterwards.
    /// Returns `None` if another task has written the table since this round.
    pub(super) async fn swap(
        &mut self,
        layout: &TableLayout,
        round: &Round,
    ) -> Result<Option<State>> {
        let mut select = state::select(&self.sql, &layout.name);
        if self.sql.quoting.dialect != Dialect::Sqlite {
            select.sql += " FOR UPDATE";
        }
        let rows = self.query(select).await?;
        let stored = rows
            .first()
            .and_then(|row| State::read(&layout.name, &row[0]).ok());
        if !stored.is_some_and(|it| it.bookmark.is_none() && it.layout == round.state.layout) {
            return Ok(None);
        }

        self.round = round.clone();
        if let Some(migration) = &round.migration {
            let mut next = round.state.with_layout(layout);
            Box::pin(self.alter_in_transaction(migration, &mut next)).await?;
            self.round.state = next;
        } else {
            for write in self.sql.replace_rows(layout, round.quirks) {
                self.query(write).await?;
            }
        }

        if self.sql.quoting.dialect != Dialect::Mysql {
            let removal = self.staging_removal(layout);
            self.query(removal).await?;
        }
        Ok(Some(self.round.state.clone()))
    }

    /// Returns the statement that drops the staging table. In MySQL, it must follow the commit.
    pub(super) fn staging_removal(&self, layout: &TableLayout) -> Write {
        self.sql.drop_table(&self.sql.staging_name(layout))
    }
}
