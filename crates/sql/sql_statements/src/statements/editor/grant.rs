//! GRANT and REVOKE. A statement that changes less than it seems to gets a warning.
use super::{Editor, denied, not_owner, unsupported};
use postgres_wire::PUBLIC;
use query::{
    Result,
    definition::{Grant, Kind, Name},
};
use sql_catalog::{
    catalog::{
        objects::{EVERYBODY, Privileges},
        relation::Relation,
    },
    engine::{Engine, object_changes::missing_schema},
};
use sql_runtime::rights::{
    reads::topics_behind,
    roles::{principal_of, spelled_role},
};
use std::{collections::BTreeSet, fmt::Display, sync::Arc};
use web::Owner;

/// A role in a statement.
struct Grantee {
    /// The principal as it is written.
    written: String,
    /// Whom the cluster or its directory knows by that name. `None` if they cannot be asked.
    known: Option<Owner>,
}

impl Editor<'_> {
    pub(super) fn grant(&mut self, grant: &Grant) -> Result<String> {
        if self.roles.caller.is_none() {
            self.scope
                .client
                .warn("grants have no effect here, because no ACLs limit the users of this server");
        }

        let mut grantees = Vec::new();
        for role in &grant.roles {
            grantees.push(Grantee {
                written: principal_of(role),
                known: self.scope.execution.user_named(role)?,
            });
        }

        let mut names = grant.names.clone();
        for schema in &grant.whole_schemas {
            names.extend(self.relations_in(schema)?);
        }

        for name in &names {
            match grant.kind {
                _ if grant.is_default => self.grant_by_default(name, grant, &grantees)?,
                Kind::Schema => self.grant_schema(name, grant, &grantees)?,
                _ => self.grant_view(name, grant, &grantees)?,
            }
        }

        if grant.is_revoked && grant.kind != Kind::Schema && !grant.is_default {
            self.warn_of_remaining_readers(&names, &grantees)?;
        }
        Ok(if grant.is_revoked {
            "Revoked."
        } else {
            "Granted."
        }
        .to_owned())
    }

    /// Returns the tables, sources and views of a schema. The caller must own all of them.
    fn relations_in(&mut self, schema: &str) -> Result<Vec<Name>> {
        if !self.objects.has_schema(schema) {
            return Err(missing_schema(schema));
        }

        let mut names = Vec::new();
        for view in self
            .objects
            .relations
            .values()
            .filter(|it| it.schema == schema && !it.is_unlisted())
        {
            if !self.roles.owns(&view.privileges) {
                return Err(denied(format!(
                    "must be owner of all relations in schema {schema}"
                )));
            }
            names.push(view.full_name());
        }

        if names.is_empty() {
            self.warnings.push(format!("nothing has changed in schema {schema}, because it has no relation that can have grants"));
        }
        Ok(names)
    }

    fn grant_schema(&mut self, name: &Name, grant: &Grant, grantees: &[Grantee]) -> Result<()> {
        let is_public = name.name == PUBLIC && self.roles.is_administrator();
        let mut schema = if is_public {
            self.objects.public_schema()
        } else {
            self.own_schema(&name.name)?
        };

        for grantee in grantees {
            if grant.is_revoked {
                self.remove_grantee(name, &mut schema, grantee);
            } else {
                self.add_grantee(&mut schema, grantee);
            }
        }

        let schemas = if is_public {
            &mut self.objects.built_in_schemas
        } else {
            &mut self.objects.schemas
        };
        schemas.insert(name.name.clone(), Arc::new(schema));
        Ok(())
    }

    fn grant_by_default(&mut self, name: &Name, grant: &Grant, grantees: &[Grantee]) -> Result<()> {
        if name.name == PUBLIC {
            let message = "schema public has no owner, so it has no default privileges";
            return Err(
                unsupported(message).with_hint("Use a schema of your own, or grant each relation.")
            );
        }

        let mut schema = self.own_schema(&name.name)?;
        if let (Some(role), Some(owner)) = (&grant.for_role, schema.owner())
            && principal_of(role) != owner.principal()
        {
            let message = format!(
                "schema {name} has default privileges only for its owner {}",
                spelled_role(owner.principal())
            );
            return Err(unsupported(message).with_hint("Leave FOR ROLE out."));
        }

        let mut defaults = schema.defaults.take().unwrap_or_default();
        for grantee in grantees {
            if grant.is_revoked {
                self.remove_grantee(
                    &format!("the future tables of {name}"),
                    &mut defaults,
                    grantee,
                );
            } else {
                self.add_grantee(&mut defaults, grantee);
            }
        }

        schema.defaults = (!defaults.grantees.is_empty()).then_some(defaults);
        self.objects
            .schemas
            .insert(name.name.clone(), Arc::new(schema));
        Ok(())
    }

    /// Gives a new relation the default grants of its schema.
    pub(super) fn add_default_grants(&self, view: &mut Relation) {
        let Some(schema) = self.objects.schemas.get(&view.schema) else {
            return;
        };
        if !view.privileges.inherit(schema) {
            self.scope.client.warn(format!(
                "{} gets no default grants, because its schema has another owner",
                view.full_name()
            ));
        }
        self.date_grants(&mut view.privileges, &BTreeSet::new());
    }

    fn grant_view(&mut self, name: &Name, grant: &Grant, grantees: &[Grantee]) -> Result<()> {
        // A grant lends the rights of the view's owner, so owning the schema is not enough.
        let mut view = self.scope.visible(name)?;
        if !self.roles.owns(&view.privileges) {
            return Err(not_owner(view.keyword(), &view.name));
        }

        if grant.is_revoked {
            for grantee in grantees {
                self.remove_grantee(name, &mut view.privileges, grantee);
            }
        } else {
            self.require_lender(name, &view)?;
            let earlier = view.privileges.grantees.clone();
            for grantee in grantees {
                self.add_grantee(&mut view.privileges, grantee);
            }
            self.date_grants(&mut view.privileges, &earlier);
        }
        self.objects.put(view);
        Ok(())
    }

    /// Notes the time for all but the `earlier` grantees, so that repeating a grant changes nothing.
    fn date_grants(&self, privileges: &mut Privileges, earlier: &BTreeSet<String>) {
        // Without logins, a grant gives nothing that could be limited.
        if self.roles.caller.is_none() {
            return;
        }

        let now_ms = self.scope.client.now_ms();
        for principal in privileges.grantees.difference(earlier) {
            privileges.granted_at_ms.insert(principal.clone(), now_ms);
        }
    }

    fn require_lender(&self, name: &Name, view: &Relation) -> Result<()> {
        if self.roles.caller.is_none() {
            return Ok(());
        }
        let Some(owner) = view.privileges.owner() else {
            return Err(
                denied(format!("{name} has no owner whose rights it could lend"))
                    .with_hint("Give it one with ALTER VIEW ... OWNER TO."),
            );
        };

        let engine = self.scope.engine();
        let (Some(rules), Some(owners)) = (&self.roles.rules, self.scope.execution.owners()) else {
            return Ok(());
        };
        let owner = self
            .scope
            .client
            .control
            .wait(owners.present_in_grant(rules, &owner))?;
        let topics = topics_behind(engine, view);
        let grant = web::Grant {
            owner: &owner,
            grantees: &view.privileges.grantees,
            topics: &topics,
        };
        rules.check_lender(grant).map_err(|refusal| {
            denied(format!("{name} cannot be granted: {refusal}"))
                .with_hint("Ask the team of that topic for a view of its own.")
        })
    }

    fn add_grantee(&mut self, privileges: &mut Privileges, grantee: &Grantee) {
        let Grantee { written, known } = grantee;
        let account = known.as_ref().filter(|it| it.has_account());
        if let Some(account) = account {
            let principal = account.principal().to_owned();
            privileges
                .accounts
                .insert(principal.clone(), account.to_text());
            privileges.grantees.insert(principal);
            return;
        }

        // The holder of a token or a certificate has no account.
        let is_user = written.starts_with("User:") && written != EVERYBODY;
        if is_user
            && self.roles.caller.is_some()
            && account.is_none_or(|it| it.principal() != written)
        {
            self.warnings.push(format!(
                "no user {} is known, so the grant is for whoever logs in with exactly that name; \
                 a group is written as \"Group:NAME\"",
                spelled_role(written)
            ));
        }
        privileges.grantees.insert(written.clone());
    }

    fn remove_grantee(
        &mut self,
        name: &dyn Display,
        privileges: &mut Privileges,
        grantee: &Grantee,
    ) {
        let mut had_grant = privileges.revoke(&grantee.written);
        if let Some(known) = &grantee.known {
            had_grant |= privileges.revoke(known.principal());
        }
        if had_grant {
            return;
        }

        let mut warning = format!(
            "nothing was revoked, because {} has no grant on {name}",
            spelled_role(&grantee.written)
        );
        if !privileges.grantees.is_empty() {
            let others = Vec::from_iter(privileges.grantees.iter().map(|it| spelled_role(it)));
            warning += &format!("; it is granted to {}", others.join(", "));
        }
        self.warnings.push(warning);
    }

    /// It comes last, because the statement can also have revoked what a view reads.
    fn warn_of_remaining_readers(&mut self, names: &[Name], grantees: &[Grantee]) -> Result<()> {
        let edited = self.scope.with(&self.objects)?;
        for name in names {
            let view = edited.visible(name)?;
            for reader in grantees.iter().filter_map(|it| it.known.as_ref()) {
                self.warn_if_still_reading(edited.engine(), &view, reader);
            }
        }
        Ok(())
    }

    fn warn_if_still_reading(&mut self, engine: &Engine, view: &Relation, reader: &Owner) {
        let Some(reads) = self.roles.allowed_reads(engine, view, reader) else {
            return;
        };
        let way = match reads.grants.first() {
            Some(used) => format!(
                "the grant of {} to {}",
                used.view,
                spelled_role(&used.grantee)
            ),
            None => "ACLs".to_owned(),
        };
        self.warnings.push(format!(
            "{} still reads {}, through {way}",
            spelled_role(reader.principal()),
            view.full_name()
        ));
    }
}
