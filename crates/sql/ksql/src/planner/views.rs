//! CREATE VIEW, DROP VIEW and SHOW VIEWS. Their commands have no plan: each server reads the statement.
use super::{KsqlPlanner, Result};
use crate::state::{KsqlEngine, Outcome, Response, Write};
use ksql_plan::{
    plan::Planner,
    text::{Error, ViewStatement, quoted},
};
use sql_catalog::engine::{CommandId, Session};

impl KsqlPlanner<'_> {
    pub(super) fn prepare_view(
        &self,
        statement: &ViewStatement,
        text: &str,
        session: &Session,
    ) -> Result<Outcome> {
        let Some(name) = statement.name() else {
            let views = self
                .engine
                .ksql()
                .catalogue()
                .views()
                .map(|(name, query)| (name.to_owned(), query.to_string()));
            let others = self
                .engine
                .objects()
                .relations
                .values()
                .filter(|it| it.is_plain() && !it.is_in_both_dialects);
            let others = others.map(|it| (it.ksql_name(), it.query.text.clone()));
            return Ok(Outcome::Response(Response::Views(
                views.chain(others).collect(),
            )));
        };

        let mut catalogue = self.engine.ksql().catalogue().clone();
        let settings = self.engine.settings_for(session);
        let has_changed = catalogue.apply_view(statement)?;
        let (action, state) = if catalogue.view(name).is_some() {
            ("create", "already exists")
        } else {
            ("drop", "does not exist")
        };

        if !has_changed {
            return Ok(Outcome::Response(Response::Warning(format!(
                "View {} {state}.",
                quoted(name)
            ))));
        }

        let before = self.engine.ksql().planner(&settings);
        let mut changed = Vec::from_iter(catalogue.view(name).map(|query| (name, query)));
        let mut checked = 0;
        while let Some(&(view, query)) = changed.get(checked) {
            Planner {
                catalogue: &catalogue,
                ..before
            }
            .view(query)
            .map_err(|error| {
                if view == name {
                    error
                } else {
                    Error::new(format!("The view {view} would no longer work: {error}"))
                }
            })?;

            for reader in catalogue
                .views()
                .filter(|(_, query)| query.sources().iter().any(|source| source == view))
            {
                if changed.iter().all(|(known, _)| *known != reader.0) {
                    changed.push(reader);
                }
            }
            checked += 1;
        }

        let id = CommandId::new("view", &quoted(name), action);
        let command = self.engine.command(text, session, None);
        Ok(Outcome::Write(Box::new(Write {
            id,
            command,
            creates: None,
            deletes: None,
        })))
    }
}
