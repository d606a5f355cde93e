//! Opens a table that others may write too, for a sink with `primary_key`.
//!
//! A copy is only a round with all rows. Each sink has a state of its own for such a table.

use super::{
    Connection, Result, Round, fit,
    state::{self, Custody, State},
};
use crate::database::driver::Error;
use connect_api::{
    config_def::Settings,
    table_sink::{
        APPENDS, COLUMNS, ColumnType, DECIMALS, TableLayout, TargetColumn, Type, is_owner,
        primary_key,
    },
};

/// Returns the columns that `CREATE SINK` asks about, if it has only one table.
pub(super) fn announced_columns(settings: &Settings) -> Option<Vec<TargetColumn>> {
    serde_json::from_str(settings.get(COLUMNS)?).ok()
}

impl Connection {
    /// Returns why the sink with these settings cannot write a table. It changes nothing.
    pub(super) async fn examine_shared(
        &mut self,
        settings: &Settings,
        name: &str,
    ) -> Result<Option<String>> {
        let Some(columns) = announced_columns(settings) else {
            return Ok(None);
        };
        let mut layout = TableLayout {
            name: name.to_owned(),
            columns,
            ..TableLayout::default()
        };
        if let Err(missing) = layout.choose_key(&primary_key(settings)) {
            return Ok(Some(format!("the sink has no column {missing}")));
        }

        let writes_floats = settings.get(DECIMALS).is_some_and(|it| it == "number");
        for (position, column) in layout.columns.iter_mut().enumerate() {
            if writes_floats && column.kind() == Type::Numeric && !layout.key.contains(&position) {
                column.column_type = ColumnType::Sql(Type::Float8);
            }
        }

        self.sql.check_names(&layout)?;
        let Some(table) = self.database.describe(&self.sql.name(name)).await? else {
            return Ok(None);
        };

        // Only a sink of changing rows can take over from its own copy.
        if let Some(copy) = self.copy_in(name).await?
            && (settings.contains_key(APPENDS) || !is_owner(settings, &copy.layout.owner))
        {
            return Ok(Some(copy.obstacle_to_sharing()));
        }

        let layout = fit::layout_for(&layout, Some(&table));
        self.obstacle_to_sharing(&layout, &table).await
    }

    /// The bookmark outlasts other columns, because only it tells which rows have left since.
    pub(super) async fn open_shared(&mut self, layout: &TableLayout) -> Result<Option<String>> {
        let name = self.sql.name(&layout.name);
        let mut stored = None;
        if self.database.describe(&name).await?.is_some() {
            stored = self.state_of(&layout.name).await?;
            if stored.is_none() {
                stored = Box::pin(self.give_up_copy(layout)).await?;
            }
        } else {
            self.provide_state_table().await?;
        }
        if let Some(other) = stored.as_ref().filter(|it| it.layout.owner != layout.owner) {
            return Err(Error::permanent(format!(
                "the table `{name}` is written by {}; give this sink another name",
                other.layout.owner
            )));
        }

        let state = State {
            bookmark: stored.as_ref().and_then(|it| it.bookmark.clone()),
            ..State::new(layout, Custody::Adopted)
        };
        if stored.is_none_or(|it| it.layout != *layout) {
            let write = state.write(&self.sql);
            self.write_all(vec![write]).await?;
        }

        let table = Box::pin(self.provide_shared_table(layout)).await?;
        let quirks = self.quirks(&name).await?;
        let limits = self.limits(layout).await?;
        self.round = Round {
            state,
            table: Some(table),
            quirks,
            limits,
            ..Round::default()
        };
        Ok(self.round.state.bookmark.clone())
    }

    /// Returns the state of the sink that keeps a copy in an existing table.
    pub(super) async fn copy_in(&mut self, table: &str) -> Result<Option<State>> {
        let states = self.sql.name(state::TABLE);
        if self.database.describe(&states).await?.is_none() {
            return Ok(None);
        }

        let select = state::select_row(&self.sql, table);
        let rows = self.query(select).await?;
        let Some(copy) = rows.first().and_then(|row| State::read("", &row[0]).ok()) else {
            return Ok(None);
        };

        let name = self.sql.name(table);
        let is_current = copy.custody == Custody::Adopted || self.has_mark(&name).await?;
        Ok(is_current.then_some(copy))
    }

    /// Returns the states of the sinks with `primary_key` that write a table.
    pub(super) async fn sharers_of(&mut self, table: &str) -> Result<Vec<State>> {
        let select = state::select_sharers(&self.sql, table);
        let rows = self.query(select).await?;
        let states = rows.iter().filter_map(|row| State::read("", &row[0]).ok());
        Ok(states.filter(|it| it.layout.name == table).collect())
    }

    /// Moves the state that the sink has had without `primary_key`, and returns it. Otherwise a later
    /// copy would take the table for its own, and delete the rows that others have written since.
    async fn give_up_copy(&mut self, layout: &TableLayout) -> Result<Option<State>> {
        let select = state::select_row(&self.sql, &layout.name);
        let rows = self.query(select).await?;
        let found = rows.first().and_then(|row| State::read("", &row[0]).ok());
        let Some(mut own) = found.filter(|it| it.layout.owner == layout.owner) else {
            return Ok(None);
        };

        own.custody = Custody::Adopted;
        let removal = state::delete_row(&self.sql, &layout.name);
        let writes = vec![removal, own.write(&self.sql)];
        self.write_all(writes).await?;
        Ok(Some(own))
    }
}
