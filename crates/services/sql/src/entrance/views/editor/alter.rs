//! Changes the names, owners, comments and grants of schemas and views.
use super::{Editor, denied, not_owner, require_column, require_kind, unsupported};
use crate::{
    engine::objects::{Privileges, View},
    rights::roles::principal_of,
};
use query::{
    Result,
    definition::{Alteration, Grant, Kind, Name, TEMPORARY},
};
use std::sync::Arc;

impl Editor<'_> {
    pub(super) fn alter(&mut self, kind: Kind, name: &Name, alteration: &Alteration) -> Result<()> {
        if let Some(connector) = self.connector_named(kind, name) {
            return self.alter_connector(&connector, alteration);
        }

        match (kind, alteration) {
            (Kind::Schema, Alteration::Owner(role)) => {
                let mut schema = self.own_schema(&name.name)?;
                schema.owner = self.new_owner(role)?;
                self.objects
                    .schemas
                    .insert(name.name.clone(), Arc::new(schema));
                Ok(())
            }
            (Kind::Schema, _) => Err(unsupported("only the owner of a schema can be changed")),
            (Kind::Index, _) => Err(unsupported("an index can only be created and dropped")),
            _ => {
                let view = self.scope.visible(name)?;
                self.require_manager(&view)?;
                if kind != Kind::Table {
                    require_kind(&view, kind)?;
                }
                self.alter_view(view, alteration)
            }
        }
    }

    fn alter_view(&mut self, mut view: View, alteration: &Alteration) -> Result<()> {
        match alteration {
            Alteration::Rename(name) => {
                self.claim(&view.schema, name)?;
                self.objects.leave_ksql(&mut view);
                view.name.clone_from(name);
            }
            Alteration::Schema(schema) if view.is_temporary() || schema == TEMPORARY => {
                return Err(unsupported(
                    "cannot move objects into or out of temporary schemas",
                ));
            }
            Alteration::Columns(_) if view.source.is_some() => {
                return Err(unsupported("the columns of a source cannot change")
                    .with_hint("Create another source over the same topic."));
            }
            Alteration::Columns(actions) => self.alter_columns(&mut view, actions)?,
            Alteration::Schema(schema) => {
                self.refuse_for_stored(&view.full_name(), "SET SCHEMA")?;
                self.claim(schema, &view.name)?;
                self.objects.leave_ksql(&mut view);
                view.schema.clone_from(schema);
            }
            Alteration::Owner(role) => {
                view.privileges.owner = self.new_owner(role)?;
                view.leave_foreign_family();
            }
            Alteration::Comment { column: None, text } => view.notes.comment.clone_from(text),
            Alteration::Comment {
                column: Some(column),
                text,
            } => {
                require_column(&view, column)?;
                view.notes
                    .column_comments
                    .insert(column.clone(), text.clone());
                view.notes
                    .column_comments
                    .retain(|_, text| !text.is_empty());
            }
        }
        self.objects.put(view);
        Ok(())
    }

    pub(super) fn grant(&mut self, grant: &Grant) -> Result<String> {
        if self.roles.caller.is_none() {
            self.scope
                .client
                .warn("grants have no effect here, because no ACLs limit the users of this server");
        }

        for name in &grant.names {
            if grant.kind == Kind::Schema {
                let mut schema = self.own_schema(&name.name)?;
                change_grantees(&mut schema, grant);
                self.objects
                    .schemas
                    .insert(name.name.clone(), Arc::new(schema));
                continue;
            }

            // A grant lends the rights of the view's owner, so owning the schema is not enough.
            let mut view = self.scope.visible(name)?;
            if !self.roles.owns(&view.privileges) {
                return Err(not_owner(view.kind, &view.name));
            }
            if view.privileges.owner.is_none() && self.roles.caller.is_some() && !grant.is_revoked {
                return Err(
                    denied(format!("{name} has no owner whose rights it could lend"))
                        .with_hint("Give it one with ALTER VIEW ... OWNER TO."),
                );
            }
            change_grantees(&mut view.privileges, grant);
            self.objects.put(view);
        }
        Ok(if grant.is_revoked {
            "Revoked."
        } else {
            "Granted."
        }
        .to_owned())
    }
}

fn change_grantees(privileges: &mut Privileges, grant: &Grant) {
    for principal in grant.roles.iter().map(|role| principal_of(role)) {
        if grant.is_revoked {
            privileges.grantees.remove(&principal);
        } else {
            privileges.grantees.insert(principal);
        }
    }
}
