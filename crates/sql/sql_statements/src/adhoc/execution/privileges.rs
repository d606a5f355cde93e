//! What the catalog says about the rights of others. It is the decision that their queries get.
use super::Execution;
use postgres_wire::{TOPICS, TableReader};
use query::{Result, Table};
use sql_catalog::catalog::relation::Target;
use sql_runtime::rights::{
    reads::topics_behind,
    roles::{principal_of, role_of},
};
use std::collections::BTreeSet;
use web::{Judgement, Operation, Owner};

impl Execution {
    /// Returns a role with its groups. `None` if no ACLs limit it, or the directory is down.
    pub(crate) fn user_named(&self, role: &str) -> Result<Option<Owner>> {
        let (Some(rules), Some(owners)) = (&self.roles()?.rules, self.owners()) else {
            return Ok(None);
        };
        let principal = principal_of(role);
        let listed = self.control.wait(owners.listed(rules, &principal))?;
        Ok(listed.ok())
    }

    pub(super) fn owner_of_schema(&self, schema: &str) -> Option<String> {
        let owner = self.engine.objects().schemas.get(schema)?.owner()?;
        Some(role_of(owner.principal()))
    }

    /// Returns the grantees whose grants work, and the principals that ACLs let read.
    pub(super) fn readers_of(&self, table: &Table) -> Result<Option<Vec<TableReader>>> {
        let (Some(rules), Some(topics)) = (&self.roles()?.rules, self.topics_behind(table)) else {
            return Ok(None);
        };
        let privileges = self.view_of(table).map(|it| &it.privileges);
        let owner = privileges.and_then(|it| it.owner());
        let grantees = privileges.map(|it| it.grantees.clone()).unwrap_or_default();

        let mut principals = grantees.clone();
        principals.extend(owner.iter().map(|it| it.principal().to_owned()));
        if self.may_see_acls()? {
            let named = topics.iter().flat_map(|it| rules.named_readers(it));
            principals.extend(named.map(str::to_owned));
        } else if privileges.is_none() {
            return Ok(None);
        }

        let mut readers = Vec::new();
        for principal in principals {
            let user = self
                .user_named(&principal)?
                .unwrap_or_else(|| rules.principal(&principal));
            if self.lets_read(&user, table, &topics)? {
                let grantor = owner.as_ref().filter(|_| grantees.contains(&principal));
                readers.push(TableReader {
                    role: role_of(&principal),
                    grantor: grantor.map(|it| role_of(it.principal())),
                });
            }
        }
        Ok(Some(readers))
    }

    /// Answers only the relation's owner, and those who may read the ACLs.
    pub(super) fn is_reader(&self, role: &str, table: &Table) -> Result<Option<bool>> {
        let roles = self.roles()?;
        let is_owner = self
            .view_of(table)
            .is_some_and(|it| roles.owns(&it.privileges));
        if !is_owner && !self.may_see_acls()? {
            return Ok(None);
        }

        match self.user_named(role)?.zip(self.topics_behind(table)) {
            Some((user, topics)) => self.lets_read(&user, table, &topics).map(Some),
            None => Ok(None),
        }
    }

    fn may_see_acls(&self) -> Result<bool> {
        Ok(self.has(&[Operation::Describe.on_cluster()])? == [true])
    }

    fn lets_read(&self, user: &Owner, table: &Table, topics: &BTreeSet<String>) -> Result<bool> {
        let roles = self.roles()?;
        if let Some(view) = self.view_of(table) {
            return Ok(roles.allowed_reads(&self.engine, view, user).is_some());
        }

        let rights = Vec::from_iter(topics.iter().map(|it| Operation::Read.on_topic(it)));
        Ok(roles
            .rules
            .as_ref()
            .is_some_and(|it| it.check(user, &rights) == Judgement::Allowed))
    }

    /// Returns `None` for a table of the system.
    fn topics_behind(&self, table: &Table) -> Option<BTreeSet<String>> {
        if let Some(view) = self.view_of(table) {
            return Some(topics_behind(&self.engine, view));
        }
        if table.schema == TOPICS {
            return Some([table.name.clone()].into());
        }

        let declared = self.runner.guest.tables(&self.engine);
        let found = declared.values().find(|it| it.table.oid == table.oid)?;
        let target = Target::Declared(found.name.clone());
        Some(self.engine.topics_of(&target).into_iter().collect())
    }
}
