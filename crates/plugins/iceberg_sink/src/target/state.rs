//! The property that a table has about its sink. This is a stored format.

use crate::{catalog, plan::Plan, spec::metadata::Metadata, table::Table};
use connect_api::{
    Error, Result,
    config_def::Settings,
    table_sink::{TableLayout, is_owner},
};
use serde::{Deserialize, Serialize};

pub(super) const PROPERTY: &str = "mainstem.sink";

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct State {
    pub layout: TableLayout,
    /// The field id of each column in the layout.
    pub field_ids: Vec<i32>,
    /// `None` until a copy is complete.
    pub bookmark: Option<String>,
    /// That of the snapshot which has set it. A rollback keeps the properties.
    pub sequence: i64,
}

impl State {
    pub(super) fn read(metadata: &Metadata) -> Option<Self> {
        serde_json::from_str(metadata.property(PROPERTY)?).ok()
    }

    /// Returns `None` if no table has this name, or no sink has written it.
    pub(super) fn load(plan: &Plan, name: &str) -> Result<Option<Self>> {
        if catalog::check_name(name, &*plan.catalog).is_err() {
            return Ok(None);
        }

        let table = Table::load(&plan.catalog, name, &plan.options(name).branch)?;
        Ok(table.and_then(|it| Self::read(it.metadata())))
    }

    /// Returns the state of a table, unless that is somebody else's.
    pub(super) fn of_own(table: &Table, is_own: impl Fn(&str) -> bool) -> Result<Self> {
        let owner = match Self::read(table.metadata()) {
            Some(state) if is_own(&state.layout.owner) => return Ok(state),
            Some(state) => state.layout.owner,
            None => "no sink".to_owned(),
        };
        Err(Error::new(format!(
            "the table {} exists, and belongs to {owner}; drop it, \
             or choose another table or namespace",
            table.name
        )))
    }

    pub(super) fn to_text(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// Returns the topic whose rows a sink has put into a table.
pub(crate) fn topic(metadata: &Metadata) -> Option<String> {
    Some(State::read(metadata)?.layout.topic)
}

/// Fails if the catalog cannot be reached, or somebody else has a table of this name.
pub(crate) fn check_vacancy(plan: &Plan, settings: &Settings, name: &str) -> Result<()> {
    // A wrong name stops only its own table.
    if catalog::check_name(name, &*plan.catalog).is_ok()
        && let Some(table) = Table::load(&plan.catalog, name, &plan.options(name).branch)?
    {
        State::of_own(&table, |owner| is_owner(settings, owner))?;
    }
    Ok(())
}
