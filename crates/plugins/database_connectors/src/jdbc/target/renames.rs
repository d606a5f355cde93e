//! Moves a copy to the name that its table has got in the source's database. It thus keeps its
//! indexes and grants, and no outdated copy stays under the old name.

use super::{
    Connection, Result,
    definitions::plain,
    state::{Custody, State},
};
use crate::database::{address::Dialect, driver::Write, names::TableName};
use connect_api::table_sink::TableLayout;

impl Connection {
    /// Does nothing if the new name is taken, or the sink has not created the earlier table.
    pub(super) async fn follow_rename(&mut self, layout: &TableLayout) -> Result<()> {
        let name = self.sql.name(&layout.name);
        if layout.former_names.is_empty() || self.database.describe(&name).await?.is_some() {
            return Ok(());
        }

        for former in &layout.former_names {
            let Some(mut state) = self.own_state(former, &layout.owner).await? else {
                continue;
            };
            // The source has read the table again, into another log.
            state.bookmark = None;
            state.layout.name.clone_from(&layout.name);

            let earlier = self.sql.name(former);
            if (&earlier.schema, &earlier.catalog) != (&name.schema, &name.catalog) {
                // If the schema is missing after this, the rename says so.
                self.provide_namespace(&name).await;
            }

            // MySQL commits before it renames, and a state without its table does no harm.
            let mut writes = vec![state.write(&self.sql)];
            writes.extend(self.rename_statements(&earlier, &name));
            return self.write_all(writes).await;
        }
        Ok(())
    }

    async fn own_state(&mut self, table: &str, owner: &str) -> Result<Option<State>> {
        let name = self.sql.name(table);
        if self.database.describe(&name).await?.is_none() {
            return Ok(None);
        }

        let state = self.state_of(table).await?;
        Ok(state.filter(|it| it.layout.owner == owner && it.custody != Custody::Adopted))
    }

    fn rename_statements(&self, old: &TableName, new: &TableName) -> Vec<Write> {
        let quoting = self.sql.quoting;
        if quoting.dialect == Dialect::Mysql {
            let [old, new] = [old, new].map(|it| quoting.table(it));
            return vec![plain(format!("RENAME TABLE {old} TO {new}"))];
        }

        // The others change the name and the schema in separate statements.
        let mut statements = Vec::new();
        let mut present = old.clone();
        if old.name != new.name {
            let table = quoting.table(old);
            let name = quoting.identifier(&new.name);
            statements.push(plain(format!("ALTER TABLE {table} RENAME TO {name}")));
            present.name.clone_from(&new.name);
        }
        if old.schema != new.schema {
            let table = quoting.table(&present);
            let schema = quoting.identifier(new.schema.as_deref().unwrap_or("public"));
            statements.push(plain(format!("ALTER TABLE {table} SET SCHEMA {schema}")));
        }
        statements
    }
}
