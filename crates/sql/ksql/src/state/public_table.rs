//! Shows the topic of each materialized view as a table of this dialect.
use super::{KsqlState, Result};
use ksql_plan::{
    catalogue::{Schema, Source, is_system_column},
    plan::DdlCommand,
    text::{ColumnRole, SourceKind, ViewStatement},
};
use ksql_topology::public::{PublicLayout, table_formats};
use sql_catalog::catalog::{definition::Definition, objects::Objects, relation::Relation};
use std::sync::Arc;

impl KsqlState {
    /// Keeps the catalogue in step with PostgreSQL's relations.
    pub(super) fn publish(
        &mut self,
        objects: &Objects,
        old_views: &[Arc<Relation>],
        new_views: &[&Relation],
    ) -> Result<()> {
        let mut removed_views = Vec::new();
        for old in old_views {
            let name = old.ksql_name();
            let new = objects.by_ksql_name(&name);
            if old.is_in_both_dialects && !new.is_some_and(|it| it.is_in_both_dialects) {
                removed_views.push(ViewStatement::Drop {
                    name,
                    if_exists: true,
                });
            } else if !old.is_plain()
                && new.is_none_or(|it| it.is_plain() || it.has_retention())
                && self.is_declared(&name)
            {
                self.catalogue
                    .apply(&DdlCommand::DropSource { source_name: name })?;
            }
        }

        // These views can read each other, so each round drops those that have no reader left.
        for _ in 0..removed_views.len() {
            removed_views.retain(|it| self.catalogue.apply_view(it).is_err());
        }
        if let Some(refused) = removed_views.first() {
            self.catalogue.apply_view(refused)?;
        }

        let changed = new_views.iter();
        for view in changed.filter(|it| !it.is_unlisted() && !it.has_retention()) {
            if let Some(definition) = view.definition() {
                self.catalogue
                    .publish(table_of(definition, &view.ksql_name()))?;
            }
            if let Some(next) = view.replacement() {
                self.catalogue
                    .clone()
                    .publish(table_of(&next.definition, &view.ksql_name()))?;
            }
        }
        Ok(())
    }
}

/// Returns the topic of a view as a table, in which names need no quotes either.
fn table_of(view: &Definition, name: &str) -> Source {
    let layout = PublicLayout::of(&view.plan);
    let mut schema = Schema::default();
    for (fields, role) in [
        (layout.key_fields(), ColumnRole::Key),
        (layout.value_fields(), ColumnRole::Value),
    ] {
        for field in fields {
            schema.push(unfolded(view, &field.name), field.kind, role.clone());
        }
    }

    Source {
        name: name.to_owned(),
        kind: SourceKind::Table,
        schema,
        topic: view.topic.clone(),
        formats: table_formats(view.formats),
        window: None,
        timestamp: None,
        read_only: true,
        derived: true,
    }
}

fn unfolded(view: &Definition, name: &str) -> String {
    let upper = name.to_ascii_uppercase();
    let has_twin =
        |other: &query::Column| other.name != name && other.name.eq_ignore_ascii_case(name);
    let stays = name.bytes().any(|byte| byte.is_ascii_uppercase())
        || is_system_column(&upper)
        || view.plan.columns().iter().any(has_twin);
    if stays { name.to_owned() } else { upper }
}
