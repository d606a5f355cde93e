//! Applies `ALTER QUERY`, unless it begins a rebuild.
use super::{Command, KsqlState, Result, apply::CommandResult};
use ksql_plan::text::{Alteration, Error, QueryAlteration, QuerySelection};
use sql_catalog::engine::{Catalog, settings};

/// The setting of Streams that ends the report of lost input, and its entry in a command.
pub const ACCEPTED_UNTIL: &str = "mainstem.accept.lost.input.until.ms";

impl KsqlState {
    /// Returns the id of the query that a statement alters, or else its target as it is.
    pub fn altered_id(&self, QueryAlteration { target, .. }: &QueryAlteration) -> String {
        let by_name = self
            .creating_query(target)
            .filter(|_| !self.queries.contains_key(target));
        by_name.unwrap_or_else(|| self.present_id(target).to_owned())
    }

    pub(super) fn apply_alteration(
        &mut self,
        catalog: &Catalog,
        alteration: &QueryAlteration,
        command: &Command,
    ) -> Result<CommandResult> {
        let id = self.altered_id(alteration);
        self.selected_ids(catalog, &QuerySelection::Id(id.clone()))?;
        if alteration.action == Alteration::CancelRebuild {
            return self.cancel_rebuild(&id);
        }

        let until = command
            .stored(ACCEPTED_UNTIL)
            .ok_or_else(|| Error::new("the command has no time"))?;
        let overrides = self.overrides.entry(id.clone()).or_default();
        settings::override_with(overrides, &[(ACCEPTED_UNTIL.to_owned(), until)].into());
        Ok(CommandResult {
            actions: self.restart(&id),
            ..CommandResult::new("Loss accepted.")
        })
    }
}
