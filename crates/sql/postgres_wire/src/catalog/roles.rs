//! The roles in the catalog: the session's user, and the owners and grantees of what it sees.
use super::{Context, ROLE_OID, table_oid};
use crate::TableReader;
use query::{Result, ScanRequest, Table, Value};
use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};

const EVERYBODY: &str = "PUBLIC";
/// Stands for the grantor of a right that an ACL gives.
const ACL: &str = "acl";

impl Context {
    pub(super) fn role_oid(&self, name: &str) -> u32 {
        if name == self.session.user {
            ROLE_OID
        } else {
            table_oid(&format!("role {name}"), 0)
        }
    }

    pub(super) fn roles(&self) -> &BTreeMap<u32, String> {
        self.roles.get_or_init(|| {
            // A query that lists the relations reports their error.
            let relations = self.public_relations().unwrap_or_default().iter();
            let schemas = self.schemas().into_iter();
            relations
                .filter_map(|it| self.database.view_details(&it.table))
                .flat_map(|it| it.grantees.into_iter().chain(it.owner))
                .chain(schemas.filter_map(|it| self.database.schema_owner(it)))
                .filter(|name| name != EVERYBODY)
                .chain([self.session.user.clone()])
                .map(|name| (self.role_oid(&name), name))
                .collect()
        })
    }

    /// These take a decision for each relation and role, so only a query that reads them gets them.
    pub(super) fn choose_access_lists(&self, request: &ScanRequest) {
        let table = &request.table;
        let is_read = request
            .columns
            .iter()
            .any(|it| table.columns[*it].name == "relacl");
        if is_read && !self.reads_access_lists.swap(true, Relaxed) {
            self.rows.lock().retain(|(oid, _)| *oid != table.oid);
        }
    }

    /// Returns `pg_class.relacl`.
    pub(super) fn access_list(&self, table: &Table) -> Result<Value> {
        if !self.reads_access_lists.load(Relaxed) {
            return Ok(Value::Null);
        }

        let readers = self.database.readers(table)?;
        Ok(readers.map_or(Value::Null, |all| {
            Value::array(Vec::from_iter(all.iter().map(access_item)))
        }))
    }
}

fn access_item(reader: &TableReader) -> Value {
    let role = if reader.role == EVERYBODY {
        ""
    } else {
        &reader.role
    };
    let grantor = reader.grantor.as_deref().unwrap_or(ACL);
    format!("{}=r/{}", quoted(role), quoted(grantor)).into()
}

fn quoted(name: &str) -> String {
    if name
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || it == '_')
    {
        return name.to_owned();
    }
    format!("\"{}\"", name.replace('"', "\"\""))
}
